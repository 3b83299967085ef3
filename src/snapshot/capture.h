/* The snapshots of this process. Each is a child process, which the kernel keeps unchanged by copying on write, so
 * nothing is read until a worker asks for it. The child grows by each page that the program rewrites, so a thread kills
 * it before memory runs out. Any thread may call these functions. */
#ifndef PXI_SNAPSHOT_CAPTURE_H
#define PXI_SNAPSHOT_CAPTURE_H

#include <sys/types.h>

#include "base/bytes.h"
#include "snapshot/code/traps.h"
#include "snapshot/loop.h"
#include "snapshot/spread.h"
#include "snapshot/trial.h"

typedef struct pxi_capture pxi_capture;

enum { PXI_READERS_MAX = 64 };

typedef struct pxi_snapshot {
    pxi_capture *capture;
    uint64_t number;
    uint64_t fork_ns;     /* CPU time that it took */
    _Atomic double share; /* the answer to PXI_ASK_SHARE */
    atomic_bool is_void;  /* see withhold.h */
    atomic_bool has_read_files;
    atomic_bool is_spare;        /* no loop runs in it any more */
    atomic_bool is_evicted;      /* its child was killed because memory ran short */
    _Atomic uint32_t n_workers;  /* that its loop expects */
    pxi_spread *spread;          /* the answerer's; NULL = none yet */
    _Atomic uint32_t n_readers;  /* workers that have asked for its layout */
    _Atomic uint64_t sent_bytes; /* of its pages, besides the program's runtime */
    /* Workers that may want to read ahead after the loop. Only the agent's loop writes these. */
    struct pxi_reader {
        _Atomic uint64_t peer; /* 0 = unused */
        atomic_bool is_stalled, wants_more;
    } readers[PXI_READERS_MAX];
    /* Under the capture's lock. */
    struct pxi_snapshot *next;
    uint32_t n_users;
    atomic_bool is_dropped;
    pid_t child;
    int socket;
} pxi_snapshot;

/* NULL: errno says why there is none. */
pxi_capture *pxi_capture_new (void);
/* Call it when the peer is closed, and all snapshots are dropped. */
void pxi_capture_free (pxi_capture **capture);

/* Take a snapshot for a loop. NULL: `why`, of PX_WHY_SIZE bytes, says why there is none, or is empty if there are too
 * many at the moment. */
pxi_snapshot *pxi_capture_take (pxi_capture *capture, const pxi_loop *loop, const pxi_traps *traps,
                                char *why);
/* End the snapshot. NULL is fine. */
void pxi_snapshot_drop (pxi_snapshot *snapshot);

/* Return why a snapshot has ended before it was dropped; NULL = it has not. */
const char *pxi_snapshot_loss (const pxi_snapshot *snapshot);

/* Wait until the children of dropped snapshots have exited. Until then, each page that the program writes is copied. */
void pxi_capture_await_exits (pxi_capture *capture);

/* Return a snapshot, which the caller releases. NULL = it was dropped. Neither function blocks. */
pxi_snapshot *pxi_snapshot_acquire (pxi_capture *capture, uint64_t number);
void pxi_snapshot_release (pxi_snapshot *snapshot);
/* Pass a question with its pages to the child, and set the child's CPU time. NULL = there is no answer. */
pxi_bytes *pxi_snapshot_ask (pxi_snapshot *snapshot, const pxi_snapshot_question *question,
                             uint64_t *cpu_ns);
/* Return whether the mapped files that workers have read are unchanged. If not, set an address in one of them. */
bool pxi_snapshot_check_files (pxi_snapshot *snapshot, uint64_t *address);
/* Start a trial in the snapshot, or without a limit return the state of the last one. */
pxi_trial_state pxi_snapshot_try (pxi_snapshot *snapshot, pxi_trial trial);

#endif
