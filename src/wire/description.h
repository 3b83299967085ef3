/* The description of a job: its name, counts, last errors and resource usage, in a struct of fixed size. Its one
 * encoding is JSON (agent/description.h). All texts are valid UTF-8 without control characters, except for newlines and
 * tabs in a detail. */
#ifndef PXI_WIRE_DESCRIPTION_H
#define PXI_WIRE_DESCRIPTION_H

#include <stdbool.h>

#include <peerexec/report.h>

enum {
    PXI_DESCRIBED_MAX = 4, /* tasks in each list */
    PXI_ERROR_SIZE = 96,
    PXI_DETAIL_SIZE = 2001,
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

/* A px_report without pointers. Executors send it up to the NUL of its detail, so fields must stay where they are. */
typedef struct pxi_task_report {
    pxi_task_counts counts;
    pxi_task_error ended;
} pxi_task_report;

typedef struct pxi_description {
    char name[PX_JOB_NAME_SIZE];
    uint64_t
        part_of; /* number of the job of the same origin that lists this one's work; 0 = none */
    bool is_reported; /* the counts are the job's own; otherwise they count subtasks */
    pxi_task_counts counts;
    uint64_t running, queued;
    uint64_t ended_s;                        /* Unix time; 0 = the job has not ended, */
    uint64_t code;                           /* and the px_err of its outcome */
    uint64_t n_measured, cpu_ns, cpu_max_ns; /* tasks with a known usage, their sum and maximum */
    pxi_task_usage heaviest[PXI_DESCRIBED_MAX]; /* by memory, the largest first */
    pxi_task_usage latest[PXI_DESCRIBED_MAX];   /* the newest first */
    pxi_task_error errors[PXI_DESCRIBED_MAX];   /* the newest first */
    char unused[2 * PX_BYSTANDER_WHY_SIZE]; /* why hosts were not used, once the job has ended */
} pxi_description;

/* Copy a report, and return how many bytes of `to` are used; 0 = the report is invalid. */
size_t pxi_task_report_fill (pxi_task_report *to, const px_report *report);
/* Add a finished task, whose texts may hold any bytes. The counts stay as they are. */
void pxi_description_add (pxi_description *to, const pxi_task_error *ended);
/* Set the counts, and make them consistent. */
void pxi_description_count (pxi_description *to, pxi_task_counts counts);
/* Take the counts of a report, and its task if it has one. */
void pxi_description_take (pxi_description *to, const pxi_task_report *report);
/* Copy text as one line. `from` has a NUL, or at least `size` - 1 bytes. */
void pxi_description_line (char *to, size_t size, const char *from);

#endif
