/* The users of the cluster, as this peer knows them: their names, their weights, and the slot time that they have
 * had. */
#ifndef PXI_AGENT_USERS_H
#define PXI_AGENT_USERS_H

#include <peerexec/peer.h>

#include "agent/types.h"
#include "core/core.h"

enum { PXI_WEIGHTS_MAX = 64, PXI_USERS_TOLD = 32 };

typedef struct pxi_weights {
    pxi_weight all[PXI_WEIGHTS_MAX];
    uint32_t n;
} pxi_weights;

typedef struct pxi_users {
    char own[PX_USER_SIZE]; /* of this process; does not change */
    pxi_weights weights;
    uint32_t n_known; /* so far; `known` is a ring */
    struct {
        uint32_t id;
        char name[PX_USER_SIZE];
    } known[PXI_USERS_MAX];
} pxi_users;

typedef struct pxi_user_usage {
    char name[PX_USER_SIZE]; /* "" = jobs that name no user */
    pxi_user_look look;
} pxi_user_usage;

/* Return the pxi_job_owner.user of a name. */
uint32_t pxi_users_id (const char *name, size_t size);
/* Parse px_peer_options.shares. PX_EINVAL with `why`. */
px_err pxi_users_read_weights (const char *const *shares, pxi_weights *weights, char *why);
/* Write the name of the user of this process. */
void pxi_users_find_own (char name[PX_USER_SIZE]);
/* Return whether the tools show the inputs of a user's tasks to the user of this process. */
bool pxi_users_may_watch (const char *name);
/* Remember the name of a job's user. */
void pxi_users_note (pxi_agent *agent, const char *name);
/* Fill in the users who have had the most slot time here, and return how many. */
uint32_t pxi_users_read (const pxi_agent *agent, pxi_user_usage *usage, uint32_t n_max);

#endif
