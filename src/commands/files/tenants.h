/* The resources of running attempts on the submitter: file locks, reserved directory names, and open files.
 * An attempt with any of these is a tenant. It loses everything when it stays silent, so a lost host leaves no lock
 * behind. tenants/state.h describes the inside. Any thread; no call waits for a lock on a file. */
#ifndef PXI_COMMANDS_FILES_TENANTS_H
#define PXI_COMMANDS_FILES_TENANTS_H

#include "commands/files/exports.h"

typedef struct tenants tenants;
typedef struct tenant tenant;

/* An attempt that asks a question. */
typedef struct tenant_visit {
    uint64_t serial, attempt;
    uint64_t now_ns, age_ns; /* by the desk's clock; the latter since its command was sent */
    uint64_t excess_ns;      /* by which its lease is longer than usual */
    bool is_ordered;         /* -j 1 */
    bool is_ahead;           /* of a command that must commit first */
    bool has_claimant;       /* another attempt of its command runs in place */
} tenant_visit;

/* NULL: out of memory. */
tenants *tenants_new (void);
void tenants_free (tenants **of);

/* Note that an attempt is alive. */
void tenants_renew (tenants *of, const tenant_visit *by);
/* Release what silent attempts have. */
void tenants_expire (tenants *of, uint64_t now_ns);
/* Release what any attempt of a command has. */
void tenants_evict (tenants *of, uint64_t serial);

/* Add the replies to all requests, as serve_requests () does, and to RECORD_LOCK and RECORD_RESERVATION. */
void tenants_serve (tenants *of, const tenant_visit *by, const exports *command,
                    const void *requests, size_t size, text *to);
/* Take the locks of a finished attempt again. Return false if it should ask again later, because a lock is busy or a
 * reserved directory does not exist yet. The wait is bounded: in the end, the commit finds a conflict. */
bool tenants_settle (tenants *of, const tenant_visit *by);
/* Return the settled attempt of a command, which then keeps everything until tenants_leave (). NULL = there is none. */
tenant *tenants_enter (tenants *of, uint64_t serial);
/* Return true if a settled tenant holds the locks on a file. `context` is the tenant, or NULL. */
bool tenants_hold (const void *context, const file_state *file);
/* Return true if a running attempt has a lock on a file. */
bool tenants_has_lock (tenants *of, const tenant_visit *by, const file_state *file);
/* Release what the command has, after its commit. `entered` may be NULL. */
void tenants_leave (tenants *of, uint64_t serial, tenant *entered);

#endif
