/* The work of an executor's threads over the last minutes, in a table of fixed size.
 *
 * A table may lie in memory that an executor process shares with its peer, so it has no pointers and no locks, and
 * zeroed memory is an empty table. A thread writes to its own lane, and only when it has read the clock anyway: short
 * tasks that follow each other share a bar, so a million of them in a second cost what ten do. Readers copy, and
 * believe nothing. */
#ifndef PXI_BASE_ACTIVITY_H
#define PXI_BASE_ACTIVITY_H

#include <stdbool.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum {
    /* of one lane: they cover five minutes if a bar is one second long */
    PXI_BARS_MAX = 320,
    PXI_KINDS_MAX = 57, /* tasks of a module, in its order, that are counted */
    PXI_INPUT_WORDS = 34,
    PXI_MISHAPS_MAX = 8,        /* last failures of tasks */
    PXI_MISHAP_TEXT_SIZE = 200, /* with the NUL */
    PXI_MISHAP_SUMMARY_SIZE = 32,
    PXI_NUMBERS_MAX = 16, /* branch points */
    PXI_NUMBER_NAME_SIZE = 64,
};

/* A task on a thread, or several short ones that followed each other. Times are of the monotonic clock. */
typedef struct pxi_bar {
    _Atomic uint64_t begin_ms, n; /* n: how many have ended */
    _Atomic uint32_t length_ms, task;
} pxi_bar;

/* Subtasks of one task: those of branches that this thread has looked after, wherever they ran, and those that were
 * spawned and ran here. */
typedef struct pxi_kind_count {
    _Atomic uint64_t known, done, failed;
    _Atomic uint64_t n_timed, timed_ns; /* of those that ran here, the ones that were timed */
} pxi_kind_count;

typedef struct pxi_lane {
    pxi_kind_count kinds[PXI_KINDS_MAX]; /* of the present job */
    _Atomic uint64_t input_size,
        input[PXI_INPUT_WORDS]; /* the beginning of the running subtask's input */
    _Atomic uint32_t is_used;   /* in the present job: 1 + the number of that subtask */
    _Atomic uint32_t task;
    _Atomic uint64_t since_ms; /* since then the thread runs `task`; 0 = it runs none */
    _Atomic uint64_t n_bars;   /* so far; the last one may still grow */
    pxi_bar bars[PXI_BARS_MAX];
} pxi_lane;

#define PXI_MISHAP_SHOWN UINT32_MAX /* in place of an attempt: from px_task_show_failure () */

typedef struct pxi_mishap {
    _Atomic uint64_t at_ms;
    _Atomic uint32_t task, attempt;
    _Atomic uint64_t number; /* of px_task_show_unit_failure (), like `summary`; 0 = none */
    char summary[PXI_MISHAP_SUMMARY_SIZE];
    char text[PXI_MISHAP_TEXT_SIZE];
} pxi_mishap;

typedef struct pxi_point_number {
    char name[PXI_NUMBER_NAME_SIZE];
    _Atomic int32_t number; /* in force */
} pxi_point_number;

typedef struct pxi_activity {
    pxi_point_number numbers[PXI_NUMBERS_MAX]; /* of the present job */
    _Atomic uint32_t n_numbers;
    _Atomic uint32_t is_written; /* a thread writes to `mishaps`: others do without */
    _Atomic uint32_t n_mishaps;  /* so far, of all jobs that have had the table */
    pxi_mishap mishaps[PXI_MISHAPS_MAX];
    pxi_lane lanes[]; /* one for each thread */
} pxi_activity;

static inline size_t pxi_activity_size (uint32_t n_lanes)
{
    return offsetof (pxi_activity, lanes) + n_lanes * sizeof (pxi_lane);
}

/* Forget what was counted for the last job. Nobody may use the table meanwhile. */
void pxi_activity_begin_job (pxi_activity *table, uint32_t n_lanes);
/* End the bars that are still open, which an executor leaves behind if it crashes or is killed. Nobody may write to the
 * table meanwhile. */
void pxi_activity_end_job (pxi_activity *table, uint32_t n_lanes, uint64_t now_ns);

/* ---- writing: each lane by its own thread ------------------------------------------------------- */

/* A thread's own copy of its last bar, so that it never reads the table. */
typedef struct pxi_pen {
    pxi_lane *lane; /* NULL = nothing is written */
    uint64_t begin_ms, end_ms, n;
    /* the task that most looks have found, and by how many: Boyer and Moore, 1991 */
    uint32_t task, n_for;
} pxi_pen;

/* The thread runs this task from now on. */
void pxi_pen_runs (pxi_pen *pen, uint32_t task, uint64_t now_ns);
/* Count for a task. Numbers that are over PXI_KINDS_MAX are not counted. */
static inline pxi_kind_count *pxi_pen_kind (const pxi_pen *pen, uint32_t task)
{
    return pen->lane && task < PXI_KINDS_MAX ? &pen->lane->kinds[task] : NULL;
}
/* Only the lane's thread adds, so no two do so at once. */
static inline void pxi_count_add (_Atomic uint64_t *to, uint64_t n)
{
    atomic_store_explicit (to, atomic_load_explicit (to, memory_order_relaxed) + n,
                           memory_order_relaxed);
}
/* The thread has spent this time with tasks, of which `n` have ended and `task` is a sample. */
void pxi_pen_spent (pxi_pen *pen, uint32_t task, uint64_t begin_ns, uint64_t end_ns, uint64_t n);
/* The thread runs nothing. */
void pxi_pen_rests (pxi_pen *pen);

/* ---- reading: any thread ------------------------------------------------------------------------ */

typedef struct pxi_bar_look {
    uint64_t begin_ms, end_ms; /* end_ms 0 = it still runs */
    uint64_t n;
    uint32_t task;
} pxi_bar_look;

/* Copy the bars that are open or have ended after `since_ms`, the oldest first, and return how many: PXI_BARS_MAX + 1
 * at most. All make sense, whatever the table has. */
uint32_t pxi_lane_read (const pxi_lane *lane, uint64_t since_ms, uint64_t now_ms,
                        pxi_bar_look *bars);

#endif
