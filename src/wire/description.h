/* The description of a job: its name, counts, last errors and resource usage, in a struct of fixed size. Its one
 * encoding is JSON (agent/description.h). All texts are valid UTF-8 without control characters, except for newlines and
 * tabs in a detail. */
#ifndef PXI_WIRE_DESCRIPTION_H
#define PXI_WIRE_DESCRIPTION_H

#include <stdbool.h>

#include <peerexec/attach.h>
#include <peerexec/report.h>

enum {
    PXI_DESCRIBED_MAX = 4, /* tasks in each list */
    PXI_ERROR_SIZE = 96,
    PXI_DETAIL_SIZE = 2001,
    PXI_INPUT_SIZE = 201,
    PXI_REASON_SIZE = 512,
    PXI_LOOP_LEVELS_MAX = 16, /* with their hosts, about 10 KB of JSON */
    PXI_LOOP_HOSTS_MAX = 8,   /* hosts that a level lists by name */
};

typedef struct pxi_task_counts {
    uint64_t known, done, failed; /* failed <= done <= known */
    uint64_t is_total;            /* `known` is final */
} pxi_task_counts;

typedef struct pxi_task_usage {
    uint64_t number;                       /* from 1; 0 = no task */
    uint64_t run_ns, cpu_ns, memory_bytes; /* 0 = not known */
    char peer[PX_NAME_SIZE_MAX + 1];
} pxi_task_usage;

typedef struct pxi_task_error {
    pxi_task_usage task;
    uint64_t at_s;                /* Unix time */
    char summary[PXI_ERROR_SIZE]; /* "" = no error */
    char detail[PXI_DETAIL_SIZE]; /* may hold secrets */
} pxi_task_error;

typedef struct pxi_task_running {
    pxi_task_usage task;        /* run_ns 0 = no task; number 0 = the task has no number */
    char input[PXI_INPUT_SIZE]; /* may hold secrets */
    bool is_straggler;          /* it has run far longer than all finished tasks */
} pxi_task_running;

/* A subtask can name the unit of work that it runs. At PXI_LABEL_AT, its input then has PXI_LABEL, the number, a blank,
 * the unit's input and a NUL byte. */
#define PXI_LABEL "#px-unit "
enum { PXI_LABEL_AT = 16 };

/* A px_report without pointers. Executors send it up to the NUL of its detail, so fields must stay where they are. */
typedef struct pxi_task_report {
    pxi_task_counts counts;
    pxi_task_error ended;
} pxi_task_report;

typedef struct pxi_loop_host {
    char peer[PX_NAME_SIZE_MAX + 1];
    uint64_t n_calls; /* calls of the loop of which this host was the master */
    uint64_t n_items;
} pxi_loop_host;

/* A parallel loop at one place in the tree of a program's loops, summed over its calls. */
typedef struct pxi_loop_level {
    char point[PX_POINT_SIZE_MAX + 1];
    uint64_t depth; /* number of enclosing loops */
    uint64_t n_calls, n_items;
    uint64_t n_remote_items;                 /* items that the submitter did not run */
    uint64_t n_hosts;                        /* including those that are not listed */
    pxi_loop_host hosts[PXI_LOOP_HOSTS_MAX]; /* masters first, then by items, the most first */
} pxi_loop_level;

typedef struct pxi_description {
    char name[PX_JOB_NAME_SIZE];
    uint64_t
        part_of; /* number of the job of the same origin that lists this one's work; 0 = none */
    bool is_reported; /* the counts are the job's own; otherwise they count subtasks */
    pxi_task_counts counts;
    uint64_t running, queued;
    uint64_t ended_s; /* Unix time; 0 = the job has not ended, */
    uint64_t code;    /* and the px_err of its outcome */
    /* Why the job is not faster, or after its end, why it has failed. Neither quotes a task. */
    char why[PXI_REASON_SIZE];
    char busy[PXI_DESCRIBED_MAX]
             [PX_NAME_SIZE_MAX + 1]; /* peers whose other work holds the job up */
    /* Not encoded: the run time of the longest finished task, and the time stamp of the last one. 0 = not known. */
    uint64_t run_max_ns, advanced_ns;
    uint64_t n_measured, cpu_ns, cpu_max_ns; /* tasks with a known usage, their sum and maximum */
    pxi_task_usage heaviest[PXI_DESCRIBED_MAX];  /* by memory, the largest first */
    pxi_task_usage latest[PXI_DESCRIBED_MAX];    /* the newest first */
    pxi_task_error errors[PXI_DESCRIBED_MAX];    /* the newest first */
    pxi_task_running longest[PXI_DESCRIBED_MAX]; /* by run time, the longest first */
    char unused[2 * PX_BYSTANDER_WHY_SIZE];    /* why hosts were not used, once the job has ended */
    uint64_t n_loops, n_loops_cut;             /* levels in `loops`, and those that are left out */
    pxi_loop_level loops[PXI_LOOP_LEVELS_MAX]; /* each is followed by its inner loops */
} pxi_description;

/* Return the word for a state, such as "running". */
static inline const char *pxi_job_state_word (px_job_state state)
{
    static const char *const words[] = {
        [PX_JOB_WAITING] = "waiting", [PX_JOB_RUNNING] = "running",
        [PX_JOB_LOST] = "lost",       [PX_JOB_DONE] = "done",
        [PX_JOB_FAILED] = "failed",   [PX_JOB_CANCELLED] = "cancelled"};
    return words[state];
}

/* Copy a report, and return how many bytes of `to` are used; 0 = the report is invalid. */
size_t pxi_task_report_fill (pxi_task_report *to, const px_report *report);
/* Add a finished task, whose texts may hold any bytes. The counts stay as they are. */
void pxi_description_add (pxi_description *to, const pxi_task_error *ended);
/* Add a running task, unless it has only just started. Its texts may hold any bytes. */
void pxi_description_add_running (pxi_description *to, const px_running *task);
/* Mark the running tasks that are stragglers, if no finished task has taken more than `usual_ns`. */
void pxi_description_mark_stragglers (pxi_description *to, uint64_t usual_ns);
/* Return the state of a job that has ended. */
px_job_state pxi_description_state (const pxi_description *of);
/* Set `why` of a job that has ended with its `code`. `message` is the library's explanation; NULL or "" = none. */
void pxi_description_explain_end (pxi_description *to, const char *message);
/* Set the counts, and make them consistent. */
void pxi_description_count (pxi_description *to, pxi_task_counts counts);
/* Take the counts of a report, and its task if it has one. */
void pxi_description_take (pxi_description *to, const pxi_task_report *report);
/* Copy text as one line. `from` has a NUL, or at least `size` - 1 bytes. */
void pxi_description_line (char *to, size_t size, const char *from);

/* Return the number of entries in `hosts`. */
size_t pxi_loop_level_n_listed (const pxi_loop_level *level);
/* Copy the entry with this index. The hosts that are not listed follow as one entry, named like "9 more hosts". Return
 * false after the end. */
bool pxi_loop_level_host (const pxi_loop_level *level, size_t index, pxi_loop_host *to);

#endif
