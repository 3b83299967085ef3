/* Jobs that may last longer than the peer to which they were submitted, and jobs of other peers: their start time,
 * copies on disk, outcomes, progress, and lists of them. The loop's thread makes all calls, except where stated. */
#ifndef PXI_AGENT_FAILOVER_FAILOVER_H
#define PXI_AGENT_FAILOVER_FAILOVER_H

#include "agent/description.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "core/action.h"
#include "core/event.h"
#include "exec/port.h"
#include "net/transport.h"

struct json_t;

/* Return false if out of memory. */
bool pxi_lasting_init (pxi_agent *agent);
void pxi_lasting_fini (pxi_agent *agent);

/* ---- starts.c: roots that wait for the start time of their job ------------------------------- */

/* Return whether the root is held back. pxi_jobs_run () is called when it begins. */
bool pxi_starts_hold (pxi_agent *agent, pxi_agent_job *job, const pxi_action *run);
/* Have a root that is held back end as one that was stopped. False: it is not. */
bool pxi_starts_stop (pxi_agent *agent, const pxi_action *stop);
void pxi_starts_alarm (pxi_agent *agent, void *job);
/* Return the start time that the root waits for, as Unix time; 0 = it does not wait. */
uint64_t pxi_starts_at_ns (const pxi_agent_job *job);
void pxi_starts_forget (pxi_agent *agent, pxi_agent_job *job);

/* ---- journal.c: what is on disk of jobs that outlive their peer ------------------------------ */

/* Open the journal, if there is to be one. Errors as of pxi_journal_open (), and of the cluster's key. */
px_err pxi_recorder_open (pxi_agent *agent, char *why);
/* Tell the core what the journal has, and start to write. PX_ESYSTEM. */
px_err pxi_recorder_restore (pxi_agent *agent, char *why);
/* Write what waits for it, and close. After the loop's end. */
void pxi_recorder_close (pxi_agent *agent);
/* The transport calls this when the key file has changed: the journal belongs to its first key from now on. */
void pxi_recorder_rekey (void *agent);
/* PXI_DO_RECORD. */
void pxi_recorder_write (pxi_agent *agent, const pxi_action *action);
/* Hand the entries of a step, and of the steps that it has caused, to the journal's thread. */
void pxi_recorder_flush (pxi_agent *agent);
/* Send a HEIR once all that was written before is on disk, or has failed. */
void pxi_recorder_confirm (pxi_agent *agent, const pxi_action *send);

/* ---- durability.c ---------------------------------------------------------------------------- */

/* A job has an heir: warn if it would not survive a power cut. False: that is not clear yet, so call again. */
bool pxi_durability_check (pxi_agent *agent, pxi_root *root, bool may_wait);

/* ---- outcomes.c: jobs that other peers may end ----------------------------------------------- */

/* Make the blob for the heirs of a root that has ended, and set its size in the event. 0 = the job has no heirs. */
uint64_t pxi_outcomes_put (pxi_agent *agent, const pxi_agent_run *root, pxi_event *finished);
/* Take what executors say of the subtasks of a root that has heirs. */
void pxi_outcomes_keep (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_kept *kept);
void pxi_outcomes_recall (pxi_agent *agent, const pxi_agent_executor *executor,
                          const pxi_note_kept *kept);
/* Bring the outcome to this pxi_root, wherever the job ends. Takes the reference. */
void pxi_outcomes_await (pxi_agent *agent, void *root);
bool pxi_outcomes_are_awaited (const pxi_agent *agent, const pxi_root *root);
/* The application no longer waits. */
void pxi_outcomes_forget (pxi_agent *agent, const pxi_root *root);
/* The job has ended. Takes the references of the outcome. `message` as in pxi_root_finish (). */
void pxi_outcomes_tell (pxi_agent *agent, pxi_job_id job, pxi_outcome *outcome,
                        const char *message);
/* The job has ended at another peer. */
void pxi_outcomes_hear (pxi_agent *agent, const pxi_action *action);
/* No more is heard of a job that was submitted elsewhere, without copies. With PX_ECANCELLED, only those applications
 * hear it that have cancelled the job; otherwise only the others. */
void pxi_outcomes_end_attached (pxi_agent *agent, pxi_job_id job, px_err code, const char *message);
/* Return the next root of this job whose outcome is awaited; NULL = none. `after` is NULL at first. */
pxi_root *pxi_outcomes_next (const pxi_agent *agent, pxi_job_id job, const pxi_root *after);
void pxi_outcomes_alarm (pxi_agent *agent, void *unused);
/* The peer closes: tell all applications that still wait. */
void pxi_outcomes_end (pxi_agent *agent);

/* ---- retention.c: outcomes that are held, have expired or were evicted ----------------------- */

/* The sequence number of a PXI_JOB_ASK whose sender also wants the answer of retention.c, and of a PXI_JOB_TOLD that
 * is such an answer. */
enum { PXI_RETENTION_SEQUENCE = 1 };

/* Remember why the core has dropped an outcome, given its PXI_DO_FORGET or its entry in the journal. */
void pxi_retention_dropped (pxi_agent *agent, const pxi_action *forget);
void pxi_retention_restore (pxi_agent *agent, const pxi_entry *entry);
/* Another peer asks, or answers. False: malformed. */
bool pxi_retention_answers (pxi_agent *agent, pxi_link link, const pxi_bytes *body);
bool pxi_retention_hears (pxi_agent *agent, uint64_t from, const pxi_bytes *body);
/* Return whether a peer has dropped the outcome that the application waits for, and no other peer has it. */
bool pxi_retention_is_gone (const pxi_agent *agent, pxi_root *root);
/* Write why no peer has the outcome. `root` may be NULL. */
void pxi_retention_explain (pxi_agent *agent, const pxi_root *root, char why[PX_WHY_SIZE]);

/* ---- cancel.c: jobs whose root runs elsewhere ------------------------------------------------ */

/* Ask the peer that runs the root to cancel the job. */
void pxi_cancel_elsewhere (pxi_agent *agent, pxi_root *root);
/* Another peer asks, or tells that it has cancelled a job without copies. False: malformed. */
bool pxi_cancel_receives (pxi_agent *agent, pxi_link link, const pxi_bytes *body);
bool pxi_cancel_hears (pxi_agent *agent, const pxi_bytes *body);
/* Carry out an administrator's question, and return the answer; NULL = it is another question, or out of memory. */
pxi_bytes *pxi_cancel_answer (pxi_agent *agent, pxi_link link, const pxi_bytes *question);

/* ---- follow.c: progress of jobs whose root runs elsewhere ------------------------------------ */

void pxi_follow_ask (pxi_agent *agent, pxi_root *root);
/* Ask how far the jobs are that this peer works for: somebody looks at it. */
void pxi_follow_masters (pxi_agent *agent);
/* Another peer asks, or answers. False: malformed. */
bool pxi_follow_answers (pxi_agent *agent, pxi_link link, const pxi_bytes *body);
bool pxi_follow_hears (pxi_agent *agent, uint64_t from, const pxi_bytes *body);

/* ---- periodic.c ------------------------------------------------------------------------------ */

/* Return the start that would follow this occurrence if it ended now. */
uint32_t pxi_periodic_next_s (pxi_job_id job, const pxi_schedule *schedule);
/* PXI_DO_RECUR */
void pxi_periodic_recur (pxi_agent *agent, const pxi_action *action);
/* Return whether it is too late to begin this occurrence. */
bool pxi_periodic_is_missed (const pxi_agent *agent, pxi_job_id job);

/* ---- tell.c: messages beside the protocol ---------------------------------------------------- */

/* Send a message with this body, and take the body; NULL = out of memory. Return whether the message may arrive.
 * `address` and `link` as of pxi_transport_send (). */
bool pxi_tell (pxi_agent *agent, const pxi_address *address, pxi_link link, uint32_t kind,
               uint64_t sequence, pxi_bytes *body);
/* Send some words to `only` this peer; 0 = to all in reach. */
void pxi_tell_peers (pxi_agent *agent, uint64_t only, uint32_t kind, const uint64_t *words,
                     uint32_t n);
/* The same to a peer that may be in no view, but has sent something. */
void pxi_tell_peer (pxi_agent *agent, uint64_t peer, uint32_t kind, const uint64_t *words,
                    uint32_t n);
void pxi_tell_back (pxi_agent *agent, pxi_link link, uint32_t kind, const uint64_t *words,
                    uint32_t n);

/* ---- roster.c: the jobs that this peer knows, for lists of all jobs of the cluster ----------- */

/* The parts of a job's specification that lists show. */
typedef struct pxi_roster_terms {
    char user[PX_USER_SIZE]; /* "" = not known */
    int32_t priority;
    pxi_job_label label;
    uint32_t every_s; /* 0 = the job is not periodic */
    uint32_t next_s;
    pxi_last_run last;
} pxi_roster_terms;

typedef struct pxi_roster_entry {
    pxi_job_id job;
    const char *has; /* a word that agent/monitor/status.h lists */
    char name[PXI_FULL_NAME_SIZE];
    pxi_submitter submitter; /* all 0 = not known */
    uint64_t age_ms;         /* since it was submitted; 0 = not known */
    uint64_t starts_s;       /* Unix time that the root waits for; 0 = none */
    bool runs;               /* the root runs here: `done` and `known` count its subtasks */
    uint64_t done, known;
    pxi_roster_terms terms;
} pxi_roster_entry;

/* This peer gets the root of a job, which may have copies. */
void pxi_roster_note (pxi_agent *agent, pxi_job_id job, const pxi_attempt *root);
/* The journal has the outcome of a job. */
void pxi_roster_note_outcome (pxi_agent *agent, pxi_job_id job);
/* The job is about to leave this peer. */
void pxi_roster_closes (pxi_agent *agent, const pxi_agent_job *job);
/* Peers have gone: jobs that this one did for them may be lost. */
void pxi_roster_look (pxi_agent *agent);
/* `host` has refused this peer's version. Log each job that is not taken over for such a reason, once. */
void pxi_roster_log_waits (pxi_agent *agent, const char *host);
/* Fill in at most `n_max` entries, first of jobs that are worked on here. Return how many there are. */
uint32_t pxi_roster_read (pxi_agent *agent, pxi_roster_entry *entries, uint32_t n_max);
/* Return the same of one job that is worked on here. */
pxi_roster_entry pxi_roster_of (pxi_agent *agent, const pxi_agent_job *job);
/* Describe a job whose root or outcome is here. False: nothing is known. */
bool pxi_roster_describe (pxi_agent *agent, pxi_job_id job, pxi_description *to);
/* Return an array, described in agent/monitor/status.h. */
struct json_t *pxi_roster_report (pxi_agent *agent, bool with_details, uint64_t *n_left_out);

#endif
