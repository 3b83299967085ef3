/* The resources of running attempts on the submitter: file locks, reserved directory names, and open files.
 * An attempt holds them under one lease, which expires when it stops sending heartbeats, so a lost host leaves no lock
 * behind. leases/state.h describes the inside. Any thread; no call waits for a lock on a file. */
#ifndef PXI_COMMANDS_FILES_LEASES_H
#define PXI_COMMANDS_FILES_LEASES_H

#include "commands/files/exports.h"

typedef struct leases leases;
typedef struct lease lease;

/* An attempt that asks a question. */
typedef struct lease_client {
    uint64_t serial, attempt;
    uint64_t now_ns, age_ns; /* by the coordinator's clock; the latter since its command was sent */
    uint64_t excess_ns;      /* by which its lease is longer than usual */
    bool is_ordered;         /* -j 1 */
    bool is_ahead;           /* of a command that must commit first */
    bool has_claimant;       /* another attempt of its command runs in place */
} lease_client;

/* NULL: out of memory. */
leases *leases_new (void);
void leases_free (leases **of);

/* Note that an attempt is alive. */
void leases_renew (leases *of, const lease_client *by);
/* Release what silent attempts have. */
void leases_expire (leases *of, uint64_t now_ns);
/* Release what any attempt of a command has. */
void leases_revoke (leases *of, uint64_t serial);

/* Add the replies to all requests, as serve_requests () does, and to RECORD_LOCK and RECORD_RESERVATION. */
void leases_serve (leases *of, const lease_client *by, const exports *command, const void *requests,
                   size_t size, text *to);
/* Take the locks of a finished attempt again. Return false if it should ask again later, because a lock is busy or a
 * reserved directory does not exist yet. The wait is bounded: in the end, the commit finds a conflict. */
bool leases_settle (leases *of, const lease_client *by);
/* Return the settled attempt of a command, which then keeps everything until leases_leave (). NULL = there is none. */
lease *leases_enter (leases *of, uint64_t serial);
/* Return true if a settled lease holds the locks on a file. `context` is the lease, or NULL. */
bool leases_hold (const void *context, const file_state *file);
/* Return true if a running attempt has a lock on a file. */
bool leases_has_lock (leases *of, const lease_client *by, const file_state *file);
/* Release what the command has, after its commit. `entered` may be NULL. */
void leases_leave (leases *of, uint64_t serial, lease *entered);

#endif
