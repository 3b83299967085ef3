/* Decides whether a worker may run a task, from what is known about one of its variables. No I/O. */
#ifndef PXI_MODULE_VARIABLES_VERDICT_H
#define PXI_MODULE_VARIABLES_VERDICT_H

#include <stdbool.h>

/* In the order of their weight. Values are on the wire. */
typedef enum pxi_verdict_kind {
    PXI_VERDICT_SAME,
    PXI_VERDICT_UNSURE, /* the worker may run the task to build a table, but the result does not count */
    PXI_VERDICT_UNLISTED, /* the worker has to watch other variables, and ask again */
    PXI_VERDICT_DIFFERS,
} pxi_verdict_kind;

typedef struct pxi_circumstances {
    bool is_homeless; /* the submitter runs no subtasks, so it builds no tables */
    bool
        has_processes; /* each slot is a process, so variables can be the working memory of tasks */
    bool is_once;      /* the subtask must not start twice, so it cannot be tried out */
    bool is_exhausted; /* too many runs at the worker have not counted */
} pxi_circumstances;

typedef struct pxi_evidence {
    /* From the machine code. */
    bool
        may_be_written; /* by the task; with its address, or a block that it points to, that is not certain */
    bool
        is_read_outside; /* by other code than the task's. Needed only if the worker has changed it */
    /* From the submitter. */
    bool is_built;  /* it was changed only while jobs ran */
    bool is_opaque; /* on either side, so it cannot be compared */
    /* From the worker. */
    bool is_changed, is_changed_again; /* again: after a run that had left it alone */
    bool is_building;                  /* it has yet to build another variable of the task */
    /* The submitter's value is the worker's: now, in the parts without unused bytes, and before its first task. */
    bool is_equal, is_nearly_equal, was_equal;
} pxi_evidence;

pxi_verdict_kind pxi_verdict_of (const pxi_circumstances *of, const pxi_evidence *evidence);

#endif
