/* The data of this folder, and what its files call in each other. */
#ifndef PXI_AGENT_MONITOR_STATE_H
#define PXI_AGENT_MONITOR_STATE_H

#include <stdatomic.h>

#include "agent/errands.h"
#include "agent/failover/failover.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/root.h"
#include "base/activity.h"
#include "base/list.h"
#include "base/map.h"

enum {
    PXI_ACTIVITY_SIZE_MAX = 64 << 10, /* bytes of an answer, whatever runs */
    PXI_ACTIVITY_JOBS_MAX = 64,       /* read in one pass */
    PXI_ACTIVITY_SHEETS_MAX = 128,
    PXI_ACTIVITY_GONE_MAX = 32,
    PXI_ACTIVITY_WINDOW_MS = 300 * 1000, /* bars are told for so long */
    PXI_ACTIVITY_SHARE_MS = 1000,        /* short tasks share a bar of this length */
    PXI_FAILURES_KEPT = 32,
    PXI_MEMBERS_MAX = 256,
    PXI_RESTARTS_MAX = 16,
    PXI_HISTORY_KINDS_MAX = 128, /* names of tasks */
    PXI_HISTORY_BARS_MAX = 640,  /* of one slot */
    PXI_REASONS_MAX = 64,
    PXI_ASKED_TASKS_MAX = 256,   /* for further ones the answer is that nobody has asked before */
    PXI_TRACED_SENT_MAX = 65536, /* attempts in flight, of all jobs together */
    PXI_TRACED_LATE_MAX = 4,
    PXI_OWNERS_MAX = 8, /* of a sheet; older bars have no known job */
};

/* Sequence numbers of PXI_STATUS between agents. The values are on the wire. */
enum { PXI_MONITOR_SUMMARY = 1, PXI_MONITOR_BACKLOG_ASK = 2, PXI_MONITOR_BACKLOG = 3 };

/* ---- finished.c ------------------------------------------------------------------------------ */

typedef struct pxi_finished_head {
    pxi_job_id job;
    uint64_t ended_ms; /* when this peer learned of the end */
    char user[PX_USER_SIZE], name[PX_JOB_NAME_SIZE];
    bool is_presumed; /* its submitter does not respond, but may come back */
} pxi_finished_head;

typedef void pxi_described_fn (void *context, pxi_job_id job, const pxi_description *description);

/* Keep a job in place of an earlier record of it. Takes `entry`, which has no details. */
void pxi_finished_add (pxi_agent *agent, const pxi_finished_head *head, struct json_t *entry,
                       const pxi_description *description);
void pxi_finished_remove (pxi_agent *agent, pxi_job_id job);
/* Return NULL if the job is not known. */
const pxi_finished_head *pxi_finished_find (const pxi_agent *agent, pxi_job_id job);
/* Call `visit` for each recent job, with its description in `buffer`. */
void pxi_finished_visit (const pxi_agent *agent, pxi_description *buffer, pxi_described_fn *visit,
                         void *context);
/* Return `finished` of an answer about activity (agent/monitor/status.h). */
struct json_t *pxi_finished_recent (const pxi_agent *agent);
/* Return an answer to PXI_STATUS_FINISHED. */
struct json_t *pxi_finished_history (const pxi_agent *agent, bool with_details);
void pxi_finished_fini (pxi_agent *agent);

/* ---- summaries.c, backlog.c ------------------------------------------------------------------ */

void pxi_summaries_receive (pxi_agent *agent, const pxi_bytes *body);
/* Return `descriptions` of an answer to PXI_STATUS_ERRORS, for the jobs whose id has this prefix. */
struct json_t *pxi_summaries_errors (pxi_agent *agent, const char *prefix, bool with_details);
void pxi_summaries_fini (pxi_agent *agent);

typedef struct pxi_backlog_source {
    uint64_t peer, n_queued;
    bool is_awaited;
} pxi_backlog_source;

typedef struct pxi_backlog {
    uint64_t exporter,
        until_ns; /* the peer that counts the tasks queued here, and the end of its lease */
    /* The peers that this one has asked last. The loop writes under agent->lock. */
    pxi_backlog_source *sources;
    uint32_t n_sources, n_awaited;
} pxi_backlog;

void pxi_backlog_answer (pxi_agent *agent, pxi_link link, uint64_t from);
void pxi_backlog_receive (pxi_agent *agent, uint64_t from, const pxi_bytes *body);

/* ---- sheets.c -------------------------------------------------------------------------------- */

/* The last bar of a lane that the answering thread has read. */
typedef struct pxi_lane_place {
    uint32_t slot; /* that its last bar was put onto, from 1; 0 = none */
    bool runs;     /* a task ran, and `n_open` had ended in the same bar */
    uint64_t n_open;
    uint64_t begin_ms, end_ms, n; /* of the last bar that had ended; end_ms 0 = there is none */
} pxi_lane_place;

/* The last jobs that have had a sheet, as of pxi_sheets_owner (), the latest first. */
typedef struct pxi_sheet_owners {
    struct {
        pxi_job_id job;
        uint64_t from_ms;
    } all[PXI_OWNERS_MAX];
} pxi_sheet_owners;

/* A table in which an executor tells of its work. It outlives its executor, so that what has ended is still told. The
 * loop lends sheets to executors; the thread that answers questions reads them, while tasks write. */
typedef struct pxi_sheet {
    atomic_uint references;
    void *memory; /* shared with a process; NULL = `table` was malloc ()ed */
    size_t size;
    pxi_activity *table;
    uint32_t n_lanes, n_names;
    char (*names)[PXI_FULL_NAME_SIZE]; /* of tasks, by index: one module only ever has the table */
    /* The loop's. */
    pxi_list in_agent;
    uint64_t module;           /* key */
    pxi_job_id job;            /* origin 0 = it is not lent */
    uint64_t from_ms, idle_ms; /* since when it is, or is not */
    uint32_t n_mishaps;        /* that have been read */
    pxi_sheet_owners owners;
    /* The answering thread's. */
    pxi_lane_place *places;
    uint64_t read_ms;
} pxi_sheet;

/* A failure of a task here. */
typedef struct pxi_failure_note {
    char task[PXI_FULL_NAME_SIZE];
    pxi_job_id job, owner;
    uint32_t attempt;
    uint64_t at_ms;  /* 0 = its job has succeeded after all */
    uint64_t number; /* of its unit; 0 = none */
    char summary[PXI_MISHAP_SUMMARY_SIZE], message[PXI_MISHAP_TEXT_SIZE];
} pxi_failure_note;

typedef struct pxi_sheets {
    pxi_list all; /* the one used last comes last */
    uint32_t n;
    uint32_t n_failures; /* so far */
    pxi_failure_note failures[PXI_FAILURES_KEPT];
} pxi_sheets;

pxi_sheet *pxi_sheet_acquire (pxi_sheet *sheet);
/* Keep what executors have said of failures since the last time. */
void pxi_sheets_read_failures (pxi_agent *agent);
/* Forget the failed attempts of a job that has succeeded; also those of px_task_show_failure () if `is_reported`. */
void pxi_sheets_forget_failures (pxi_agent *agent, pxi_job_id job, bool is_reported);
void pxi_sheets_fini (pxi_agent *agent);

/* ---- members.c ------------------------------------------------------------------------------- */

/* Programs that are there for their own jobs only come and go, and are no members. */
typedef struct pxi_member {
    uint64_t id; /* 0 = a free place */
    char name[PXI_NAME_SIZE], address[64];
    uint64_t heard_ns;
    bool is_there, left;                     /* left: it has said so */
    uint32_t n_restarts;                     /* since this peer has met it */
    uint64_t restarted_ns[PXI_RESTARTS_MAX]; /* the last ones */
    uint64_t warned_ns; /* when the log last said that it restarts again and again; 0 = never */
} pxi_member;

/* Copy those that are not there, the latest first, and return how many. */
uint32_t pxi_members_gone (const pxi_agent *agent, pxi_member *gone, uint32_t n_max);

/* ---- activity.c, activity_text.c ------------------------------------------------------------- */

typedef struct pxi_activity_job {
    pxi_roster_entry entry;
    pxi_job_id owner;      /* pxi_sheets_owner () */
    char why[PX_WHY_SIZE]; /* it is not faster; "" = not known here */
    char bystanders[512];  /* as of px_job_bystanders (), in one line; "" = none */
} pxi_activity_job;

typedef struct pxi_sheet_look {
    pxi_sheet *sheet;
    pxi_job_id job;   /* that has it; origin 0 = none */
    uint64_t from_ms; /* what began earlier is of other jobs */
    uint64_t idle_ms; /* since when no job has it */
    pxi_sheet_owners owners;
} pxi_sheet_look;

/* The data that the loop reads for one answer, in one pass whose length is bounded. Another thread makes the text. */
typedef struct pxi_activity_look {
    pxi_report_head head;
    uint64_t now_ms, since_ms; /* since_ms: only what is newer is told; 0 = everything */
    pxi_link link;             /* of who asks */
    uint64_t sequence;
    uint32_t n_peers, n_known; /* those that the answer names; all */
    pxi_peer_look *peers;
    uint32_t n_jobs, n_jobs_there; /* n_jobs_there: also those for which there was no room */
    uint32_t n_roots;              /* all that run or wait here, without parts of other jobs */
    pxi_activity_job jobs[PXI_ACTIVITY_JOBS_MAX];
    struct json_t *descriptions, *finished; /* finished NULL = it has not changed */
    uint32_t n_sheets;
    pxi_sheet_look sheets[PXI_ACTIVITY_SHEETS_MAX];
    uint32_t n_failures;
    pxi_failure_note failures[PXI_FAILURES_KEPT]; /* the newest first */
    struct json_t *mismatches;
    uint32_t n_gone;
    pxi_member gone[PXI_ACTIVITY_GONE_MAX];
    uint32_t n_executors;
    pid_t executors[PXI_ACTIVITY_SHEETS_MAX]; /* processes */
    uint64_t distribution_ns;     /* processor time that distribution has taken so far */
    struct pxi_history **history; /* only the thread that answers uses it */
} pxi_activity_look;

/* Return the text of an answer; NULL = out of memory. Any thread. */
pxi_bytes *pxi_activity_write (const pxi_activity_look *look);

/* ---- usage.c: the resources that a peer takes of its host. Any thread ------------------------ */

typedef struct pxi_memory_usage {
    uint64_t total_bytes, available_bytes; /* of the host, or of this peer's control group */
    /* resident, of executors and of what their tasks have started */
    uint64_t jobs_bytes;
} pxi_memory_usage;

pxi_memory_usage pxi_usage_memory (const pid_t *executors, uint32_t n);

/* Readings of the processor time that distribution has taken. */
typedef struct pxi_distribution {
    uint64_t at_ns[2], used_ns[2]; /* the older one first */
} pxi_distribution;

/* Return the share of the time of all slots since a reading that is at least some seconds old, in thousandths. */
uint32_t pxi_usage_distribution (pxi_distribution *last, uint64_t now_ns, uint64_t used_ns,
                                 uint32_t slots);

/* ---- history.c: the tasks that ran on each slot over the last minutes ------------------------ */

typedef struct pxi_slot_bar {
    uint64_t begin_ms, end_ms; /* end_ms 0 = it still runs */
    uint64_t n;
    pxi_job_id job, owner;
    int32_t kind; /* index in `kinds`; -1 = not known */
} pxi_slot_bar;

typedef struct pxi_slot_history {
    uint32_t n, n_room;
    pxi_slot_bar *bars; /* the oldest first */
} pxi_slot_history;

/* Threads of pools come and go, and several jobs may share the slots. So bars of their lanes are put onto slots here,
 * and stay where they are. Only the thread that answers questions uses it. */
typedef struct pxi_history {
    pxi_distribution distribution;
    uint64_t taken_ms; /* time of the last pxi_history_take () */
    uint32_t n_kinds;
    char kinds[PXI_HISTORY_KINDS_MAX][PXI_FULL_NAME_SIZE];
    uint32_t n_slots;
    pxi_slot_history slots[];
} pxi_history;

pxi_history *pxi_history_new (uint32_t n_slots); /* NULL = out of memory */
void pxi_history_free (pxi_history *history);    /* NULL is fine */
/* Add what the sheets have that is new. */
void pxi_history_take (pxi_history *history, const pxi_activity_look *look);
/* Return the index of a task's full name; -1 = it is empty, or there is no room. */
int32_t pxi_history_kind (pxi_history *history, const char *name);

/* ---- all ------------------------------------------------------------------------------------- */

/* Why peers cannot run programs. */
typedef struct pxi_reasons {
    struct {
        uint64_t peer, module;
        uint64_t noted_ns;
        px_reason reason;
    } latest[PXI_REASONS_MAX];
    uint32_t n; /* so far */
} pxi_reasons;

struct pxi_look {
    pxi_identity identity;
    uint32_t networked_disks; /* report.c: a bit for each directory that is on a file server */
    pxi_errands answers;      /* to questions about the activity */
    uint32_t n_answers;       /* that are not given yet */
    pxi_sheets sheets;
    pxi_list summaries, finished;
    uint64_t n_evicted;     /* finished jobs for which there was no room */
    uint64_t throttled_ns;  /* time up to which the allowance for short jobs is used */
    uint64_t n_unpublished; /* short jobs since the last published one */
    uint64_t finished_ms;   /* last change among those of finished jobs */
    pxi_backlog backlog;
    pxi_member *members;  /* PXI_MEMBERS_MAX; NULL = none is known yet */
    pxi_history *history; /* NULL = nobody has asked */
    pxi_reasons reasons;
    pxi_map asked_tasks; /* why.c */
    pxi_list all_asked_tasks;
    pxi_map traced_sent;                        /* of traced jobs: attempts away */
    pxi_root *traced_late[PXI_TRACED_LATE_MAX]; /* traced and over: what comes late is added */
    uint32_t n_tracing, n_traced_late;
    struct pxi_sampler *sampler;         /* NULL = peer-bench does not measure this peer */
    struct pxi_idle_totals *idle_totals; /* NULL = there is no --px-report */
    struct pxi_levels *_Atomic levels;   /* of the job of loops; NULL = there is none */
};

void pxi_why_fini (pxi_agent *agent);
void pxi_tracing_fini (pxi_agent *agent);

#endif
