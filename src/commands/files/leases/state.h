/* The inside of leases.h.
 *
 *     locks.c         takes and releases file locks
 *     reservations.c  reserves the names of new directories
 *     versions.c      keeps files open, so that a command can read on after they were replaced
 *
 * All functions are called with the mutex held. */
#ifndef PXI_COMMANDS_FILES_LEASES_STATE_H
#define PXI_COMMANDS_FILES_LEASES_STATE_H

#include <pthread.h>

#include "base/list.h"
#include "commands/files/facts.h"
#include "commands/files/leases.h"

enum { VERSIONS_MAX = 4 /* of one lease */ };

/* A file that an attempt has locked at some time, with flock () or with fcntl (). */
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

struct lease {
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

struct leases {
    pthread_mutex_t lock;
    pxi_list all;
    size_t n_fds; /* of all leases */
};

/* ---- ../leases.c ----------------------------------------------------------------------------- */

/* Return true if leases may open another descriptor. */
bool leases_have_room (const leases *of);

/* ---- locks.c ---------------------------------------------------------------------------------- */

/* Carry out a RECORD_LOCK, and add the reply unless it releases a lock. */
void locks_serve (leases *all, lease *of, const lease_client *by, facts *with,
                  const record *request);
/* Lock all files that an attempt has ever locked, as a whole. False: one is busy, and the attempt holds none. */
bool locks_retake (leases *all, lease *of);
/* Release the locks of an attempt. Return the path of one of them; NULL = it had none. */
const char *locks_drop (leases *all, lease *of);

/* ---- reservations.c --------------------------------------------------------------------------- */

/* Carry out a RECORD_RESERVATION. A refusal adds the reserved directory. */
void reservations_serve (leases *all, lease *of, facts *with, const record *request);
/* Add the directories that other commands have reserved, where the reply from offset `begin` on says that they are
 * missing. */
void reservations_show (leases *all, uint64_t serial, facts *with, size_t begin);
/* Return true if an attempt has seen a reservation of a command that may still commit before it. */
bool reservations_are_pending (const leases *all, const lease *of);
/* End the reservations that an attempt has waited for in vain, so that its next attempt can make the directories. */
void reservations_revoke (leases *all, const lease *of);

/* ---- versions.c ------------------------------------------------------------------------------- */

/* Keep the file of a RECORD_WANT_BLOCK open. */
void versions_keep (leases *all, lease *of, facts *with, const record *want);
/* Return a new descriptor of a file that has lost its name, but not its content. -1 = there is none. */
int versions_open (const lease *of, const file_state *wanted);
void versions_drop (leases *all, lease *of);

#endif
