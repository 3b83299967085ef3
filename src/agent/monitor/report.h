/* The beginning of answers to all questions about a peer. The loop reads it, and any thread writes it. */
#ifndef PXI_AGENT_MONITOR_REPORT_H
#define PXI_AGENT_MONITOR_REPORT_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

#include "agent/types.h"
#include "agent/users.h"
#include "base/bytes.h"
#include "core/core.h"

struct json_t;

/* A member of a JSON object. As all calls of jansson, those that make values may return NULL: then it is left out. */
typedef struct pxi_report_member {
    const char *name;
    struct json_t *value;
} pxi_report_member;

/* Add members to an object, up to one without a name. Return the object. */
struct json_t *pxi_report_set (struct json_t *object, const pxi_report_member *members);
#define PXI_SET(object, ...) pxi_report_set (object, (const pxi_report_member[]){__VA_ARGS__, {0}})

/* The host and the user of a peer. */
typedef struct pxi_identity {
    char host[65], user[33];
    uint64_t
        host_id; /* the same for all peers of one running system and network namespace; 0 = not read yet */
} pxi_identity;

typedef struct pxi_report_head {
    char name[PXI_NAME_SIZE], address[64];
    uint64_t id, incarnation, age_ms;
    uint32_t anchor;
    bool host_busy, draining, files_short;
    bool guest;       /* it is there for jobs of its own */
    bool shares_host; /* its slots are the processors of its host */
    pxi_identity where;
    uint64_t links;
    px_stats stats;
    pxi_resources_look resources;
    uint32_t n_users;
    pxi_user_usage users[PXI_USERS_TOLD];
    char why[PX_WHY_SIZE];
    bool is_held_up;     /* `why` names an obstacle */
    char full_disk[128]; /* a directory of the peer whose disk is full; "" = none */
} pxi_report_head;

void pxi_report_read (pxi_agent *agent, pxi_report_head *head);
/* Return an object with these members. */
struct json_t *pxi_report_begin (const pxi_report_head *head);
struct json_t *pxi_report_job_id (pxi_job_id job);
struct json_t *pxi_report_peer (const pxi_peer_look *look);
/* Return only what is needed to ask the peer. */
struct json_t *pxi_report_address (const pxi_peer_look *look);
/* Return that of all peers. */
struct json_t *pxi_report_addresses (pxi_agent *agent);
/* Return the list `mismatches`. Loop thread only. */
struct json_t *pxi_report_mismatches (const pxi_agent *agent);
/* The body of an answer to a status question with this body; NULL = out of memory. */
pxi_bytes *pxi_report_make (pxi_agent *agent, const pxi_bytes *question, bool is_alone,
                            bool is_trusted);
/* Return the answer as text, and free it. NULL = out of memory, or the text has more than size_max bytes. */
pxi_bytes *pxi_report_pack (struct json_t *answer, size_t size_max);

#endif
