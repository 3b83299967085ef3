/* The inside of tenants.h.
 *
 *     locks.c         takes and releases file locks
 *     reservations.c  reserves the names of new directories
 *     versions.c      keeps files open, so that a command can read on after they were replaced
 *
 * All functions are called with the mutex held. */
#ifndef PXI_COMMANDS_FILES_TENANTS_STATE_H
#define PXI_COMMANDS_FILES_TENANTS_STATE_H

#include <pthread.h>

#include "base/list.h"
#include "commands/files/facts.h"
#include "commands/files/tenants.h"

enum { VERSIONS_MAX = 4 /* of one tenant */ };

/* A file that a tenant has locked at some time, with flock () or with fcntl (). */
typedef struct locked_file {
    char *path;
    file_state state; /* inode 0 = the command has created it, and it is still missing here */
    bool is_whole, was_granted, is_exclusive;
} locked_file;

/* An open file description that holds the locks of one owner. */
typedef struct lock_holder {
    size_t file; /* index of the locked_file */
    uint64_t owner;
    int fd;
} lock_holder;

struct tenant {
    pxi_list in_all;
    uint64_t serial, attempt;
    uint64_t expires_ns;
    uint64_t finished_ns; /* when it first wanted to settle; 0 = it still runs */
    bool is_settled, is_entered;
    const char *lost;       /* the path of a lock that it has lost; NULL = none */
    text files, holders;    /* arrays of locked_file and lock_holder */
    text reserved, awaited; /* of RECORD_RESERVATION */
    struct {
        file_state state; /* mode 0 = unused */
        int fd;
    } versions[VERSIONS_MAX];
    size_t n_versions; /* so far; the oldest one is dropped */
};

struct tenants {
    pthread_mutex_t lock;
    pxi_list all;
    size_t n_fds; /* of all tenants */
};

/* ---- ../tenants.c ----------------------------------------------------------------------------- */

/* Return true if tenants may open another descriptor. */
bool tenants_have_room (const tenants *of);

/* ---- locks.c ---------------------------------------------------------------------------------- */

/* Carry out a RECORD_LOCK, and add the reply unless it releases a lock. */
void locks_serve (tenants *all, tenant *of, const tenant_visit *by, facts *with,
                  const record *request);
/* Lock all files that a tenant has ever locked, as a whole. False: one is busy, and the tenant holds none. */
bool locks_retake (tenants *all, tenant *of);
/* Release the locks of a tenant. Return the path of one of them; NULL = it had none. */
const char *locks_drop (tenants *all, tenant *of);

/* ---- reservations.c --------------------------------------------------------------------------- */

/* Carry out a RECORD_RESERVATION. A refusal adds the reserved directory. */
void reservations_serve (tenants *all, tenant *of, facts *with, const record *request);
/* Add the directories that other commands have reserved, where the reply from offset `begin` on says that they are
 * missing. */
void reservations_show (tenants *all, uint64_t serial, facts *with, size_t begin);
/* Return true if a tenant has seen a reservation of a command that may still commit before it. */
bool reservations_are_pending (const tenants *all, const tenant *of);
/* End the reservations that a tenant has waited for in vain, so that its next attempt can make the directories. */
void reservations_revoke (tenants *all, const tenant *of);

/* ---- versions.c ------------------------------------------------------------------------------- */

/* Keep the file of a RECORD_WANT_BLOCK open. */
void versions_keep (tenants *all, tenant *of, facts *with, const record *want);
/* Return a new descriptor of a file that has lost its name, but not its content. -1 = there is none. */
int versions_open (const tenant *of, const file_state *wanted);
void versions_drop (tenants *all, tenant *of);

#endif
