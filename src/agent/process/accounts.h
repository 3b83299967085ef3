/* The Unix accounts of px_peer_options.task_group: the tasks of each user of the cluster run under one of their own. */
#ifndef PXI_AGENT_PROCESS_ACCOUNTS_H
#define PXI_AGENT_PROCESS_ACCOUNTS_H

#include <limits.h>
#include <stdbool.h>

#include <peerexec/peer.h>

#include "agent/types.h"

struct pxi_agent_job;

typedef struct pxi_unix_account {
    char login[PX_USER_SIZE];
    char user[PX_USER_SIZE]; /* of the cluster, who has it now; "" = nobody */
    uint64_t home;           /* a random number that names its home directory */
    uint64_t used_ns;
} pxi_unix_account;

/* Read the members of the group, if one is set. PX_EINVAL, PX_ENOMEM, with `why`. */
px_err pxi_accounts_open (pxi_agent *agent, char *why);
/* Open the directory with the homes of the accounts, unless it is open. Without it, tasks have no home. */
void pxi_accounts_open_homes (pxi_agent *agent);
/* Return the login for code that belongs to no job; NULL = that of the peer. */
const char *pxi_accounts_for_programs (const pxi_agent *agent);
const char *pxi_accounts_for_devices (const pxi_agent *agent);
/* Return the account of the job's user, after assigning one if need be. NULL: all are in use, and `why` says so. */
const pxi_unix_account *pxi_accounts_for_job (pxi_agent *agent, const struct pxi_agent_job *job,
                                              char *why);
/* Return whether an account is there for a further user. */
bool pxi_accounts_have_spare (const pxi_agent *agent);
/* Write the path of an account's home directory, which px_exec creates. */
void pxi_accounts_home (const pxi_agent *agent, const pxi_unix_account *account,
                        char path[PATH_MAX]);

#endif
