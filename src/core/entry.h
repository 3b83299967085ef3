/* Entries of a peer's journal about jobs with copies (PXI_DO_RECORD). The core hears them again at the next start
 * (PXI_EV_RESTORE). */
#ifndef PXI_CORE_ENTRY_H
#define PXI_CORE_ENTRY_H

#include "core/message.h"

/* The values are in files (store/journal.h). */
typedef enum pxi_entry_kind {
    /* this peer runs the root, or is its heir: root, need, n_copies, runner, limit_ns, waits, version */
    PXI_ENTRY_ROOT = 1,
    PXI_ENTRY_RESULT = 2, /* of a subtask of the root: name, blob, size_bytes, run_ns */
    /* the job has ended, and its root is no longer needed: blob, size_bytes, run_ns, limit_ns (for which the
     * outcome is kept; 0 = not known) */
    PXI_ENTRY_OUTCOME = 3,
    PXI_ENTRY_GONE = 4, /* other peers have the root, and this one no longer keeps it */
    /* The driver writes and reads the next three kinds itself. Releases before 0.4 read them as PXI_ENTRY_GONE. */
    /* an outcome in a file of its own (store/outcomes.h): as above, with its checksum as name.digest[0] */
    PXI_ENTRY_OUTCOME_FILE = 5,
    PXI_ENTRY_EXPIRED = 6, /* the outcome is gone: limit_ns (for which that is remembered) */
    PXI_ENTRY_EVICTED = 7, /* the same, for lack of space */
    /* the core's tombstone of a cancelled job or series: job, with all bits of its origin inverted */
    PXI_ENTRY_CANCELLED = 8,
} pxi_entry_kind;

typedef struct pxi_entry {
    pxi_entry_kind kind;
    pxi_job_id job;
    pxi_attempt root; /* its input is root.blob */
    const char *need; /* of hosts; NULL = none */
    uint32_t n_copies;
    uint64_t runner;   /* peer that runs the root */
    uint64_t limit_ns; /* time that is left for the job; 0 = any */
    bool waits;        /* the root has not begun: it waits for the start time of its job */
    uint16_t version;  /* of the protocol under which the root has run last */
    pxi_request_name name;
    uint64_t blob;
    uint32_t size_bytes;
    uint64_t run_ns;
} pxi_entry;

#endif
