/* Try a program on this host, before a cluster does: --px-try of programs, and peer-run --try. */
#ifndef PXI_API_TRY_H
#define PXI_API_TRY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include <peerexec/peer.h>

#include "base/findings.h"

enum { PXI_TRY_PEERS = 3 }; /* that help in the second run: one is lost, one is late */

typedef enum pxi_try_role {
    PXI_TRY_LEADS, /* the process that the user has started */
    PXI_TRY_ALONE, /* the run without other peers */
    PXI_TRY_HELPED /* the run with other peers, and these */
} pxi_try_role;

/* Return what this process is for. One that another process has started for a trial ends with that one. */
pxi_try_role pxi_try_begin (void);
/* Return whether this run with other peers repeats their subtasks. Only a program that repeats them in its own process
 * asks, and gets a further run without repeats. */
bool pxi_try_repeats (void);
/* Return how many slots each peer of the run with other peers has. */
uint32_t pxi_try_slots (void);

/* Run this program again, alone and with other peers, and print what is not ready for a cluster. `name` begins the
 * report, and `with` is the option by which a file travels. Return the exit code. */
int pxi_try (const char *name, char *const *argv, const char *with);

/* The functions below are for PXI_TRY_HELPED. */

/* Note a failure or a warning of a job, if it says why a task cannot run on other hosts. */
void pxi_try_note_failure (const px_failure *failure);
/* Have executors that are started from now on note what tasks do. px_try.so lies beside their program. */
void pxi_try_watch (const char *executor);

typedef struct pxi_trouble {
    px_peer *peer; /* that has submitted the job */
    pid_t lost, late;
    _Atomic bool over;
    bool begun;
    pthread_t thread;
} pxi_trouble;

/* Kill one helping peer and hold up another, once a subtask was done elsewhere. */
void pxi_trouble_begin (pxi_trouble *trouble, px_peer *peer, pid_t lost, pid_t late);
/* Before the peer is closed. */
void pxi_trouble_end (pxi_trouble *trouble);

#endif
