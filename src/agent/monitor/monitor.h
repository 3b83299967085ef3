/* The state of this peer as people see it: its work, the cluster's members, traces of jobs, and why something does not
 * happen. The loop's thread makes all calls, except where stated. */
#ifndef PXI_AGENT_MONITOR_MONITOR_H
#define PXI_AGENT_MONITOR_MONITOR_H

#include <peerexec/job.h>

#include "agent/types.h"
#include "core/action.h"
#include "core/core.h"
#include "exec/port.h"
#include "module/load.h"
#include "net/transport.h"
#include "wire/description.h"
#include "wire/reason.h"

typedef struct pxi_sheet pxi_sheet;

enum { PXI_DETAILED_MAX = 32 /* finished jobs whose errors keep their details */ };
enum { PXI_LANES_MAX = 256 /* of a sheet: further threads tell nothing */ };

/* Return false if out of memory. */
bool pxi_look_init (pxi_agent *agent);
/* Wait until the thread that answers questions has ended. After this call nothing here posts to the agent. */
void pxi_look_stop (pxi_agent *agent);
void pxi_look_fini (pxi_agent *agent);
/* Take a PXI_STATUS that another agent has sent. Its sequence number says what it is; unknown ones are ignored. */
void pxi_monitor_receive (pxi_agent *agent, pxi_link link, uint64_t from, uint64_t sequence,
                          const pxi_bytes *body);

/* backlog.c: px_peer_backlog (). Not for the loop's thread. */
uint64_t pxi_backlog_collect (pxi_agent *agent, uint64_t deadline_ns);

/* longest.c: add the running subtasks of a job whose root runs here to its description. */
void pxi_longest_describe (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to);

/* finished.c: copy the description of a finished job, with details if this peer still has them; false = none. */
bool pxi_finished_describe (const pxi_agent *agent, pxi_job_id job, pxi_description *to);

/* ---- summaries.c: descriptions of jobs that run elsewhere, and the ends of jobs -------------- */

/* Send the description of a job whose root runs here to a peer that has asked. */
void pxi_summaries_send (pxi_agent *agent, pxi_link link, const pxi_agent_job *job);
/* Bring n_lost of a job, or of the job that it is a part of, up to date while the core still knows it. */
void pxi_summaries_count_lost (pxi_agent *agent, pxi_agent_job *job);
/* Tell the daemons of an application's running job if that is due, so that they notice if the application dies. */
void pxi_summaries_announce (pxi_agent *agent, pxi_agent_job *job);
/* Peers have gone: end the jobs that those which are lost have announced. */
void pxi_summaries_look (pxi_agent *agent, const pxi_peer_look *looks, uint32_t n);
/* Have a job listed as finished, here and at the daemons. `begun_ns` is the start of its root. */
void pxi_summaries_publish (pxi_agent *agent, const pxi_agent_job *job,
                            const pxi_description *ended, uint64_t begun_ns);
/* Do so for an application's root that is about to get its outcome, if it has no copies. */
void pxi_summaries_end_root (pxi_agent *agent, pxi_root *root, uint32_t code,
                             const pxi_bytes *chain);
/* Copy the last description that this peer has received; false = none. */
bool pxi_summaries_describe (const pxi_agent *agent, pxi_job_id job, pxi_description *to);

/* ---- activity.c: the work of this peer over the last minutes --------------------------------- */

/* Answer the question if it is about the activity of this peer. False: it is about something else. */
bool pxi_activity_asked (pxi_agent *agent, pxi_link link, uint64_t sequence,
                         const pxi_bytes *question, bool is_alone);

/* ---- sheets.c: the tables in which executors tell of their work (base/activity.h) ------------ */

/* `memory`: of `size` bytes, with the table at `offset`, and unmapped with the sheet; NULL = make a table. Return NULL
 * if there is no memory; then `memory` is still the caller's. */
pxi_sheet *pxi_sheet_new (void *memory, size_t size, size_t offset, uint32_t n_lanes);
void pxi_sheet_release (pxi_sheet *sheet); /* any thread; NULL is fine */
/* Return the table of a sheet, and for how many threads it has room. NULL is fine. */
struct pxi_activity *pxi_sheet_table (const pxi_sheet *sheet, uint32_t *n_lanes);

/* Return a sheet for an executor that begins or resumes work for its job. `sheet` is that of the executor's process;
 * NULL = it has none. NULL if there is no memory: then the executor tells nothing. */
pxi_sheet *pxi_sheets_lend (pxi_agent *agent, const pxi_agent_executor *executor, pxi_sheet *sheet);
/* Return the job that this one is a part of (px_job_options.part_of), or else the job itself. */
pxi_job_id pxi_sheets_owner (pxi_agent *agent, pxi_job_id job);
/* The executor has ended. NULL is fine. */
void pxi_sheets_return (pxi_agent *agent, pxi_sheet *sheet);
/* Keep a failure that no executor could tell. */
void pxi_sheets_fail (pxi_agent *agent, pxi_job_id job, const char *task, uint32_t attempt,
                      const char *message);

/* ---- members.c: members of the cluster that this peer has met in the last day ---------------- */

/* Return what the core knows of other peers, for the caller to free (). NULL = out of memory: *n is 0. */
pxi_peer_look *pxi_members_read (pxi_agent *agent, uint32_t *n);
/* Return whether a member has spoken from this address, so that it had the key. */
bool pxi_members_was_at (const pxi_agent *agent, const char *address);
/* Keep what the core tells of the peers that it knows now. */
void pxi_members_look (pxi_agent *agent, const pxi_peer_look *looks, uint32_t n);
/* A peer has come with a higher incarnation. */
void pxi_members_restarted (pxi_agent *agent, uint64_t id);
/* Forget the members that were removed from the cluster, or all. */
void pxi_members_forget (pxi_agent *agent, bool only_removed);

/* ---- bystanders.c: peers that do not help with a job ----------------------------------------- */

/* Keep why a peer cannot run a program, or what it has instead of what a job needs: `module` is then the key of the
 * need. */
void pxi_reasons_note (pxi_agent *agent, uint64_t peer, uint64_t module, px_reason reason);
/* NULL = no reason is known. */
const px_reason *pxi_reasons_find (const pxi_agent *agent, uint64_t peer, uint64_t module);
/* In place of a module's key: the reason says why the peer's host is paused. */
#define PXI_REASON_PAUSED UINT64_MAX
/* Return the frame of a PXI_REASON; NULL: out of memory. */
pxi_bytes *pxi_reasons_encode (const px_reason *reason);
/* Keep the reason in such a frame. False: it is malformed. */
bool pxi_reasons_receive (pxi_agent *agent, uint64_t peer, uint64_t module, const pxi_bytes *frame);
/* Return the bystanders of a job, for the caller to free (). It may be NULL. *n_there: all peers in reach. */
pxi_unused *pxi_bystanders_look (pxi_agent *agent, const pxi_root *root, uint32_t *n,
                                 uint32_t *n_there);
/* Return whether the log should name the bystanders of a finished job. It names a host of another version once. */
bool pxi_bystanders_are_news (pxi_agent *agent, const pxi_root *root);
/* Write the bystanders of a job in one line; "" = all peers help, the job needs no help, or `root` is NULL. */
void pxi_bystanders_read (pxi_agent *agent, const pxi_root *root, char *text, size_t size);
/* Name the bystanders of a root that runs here with their reasons, or only those that cannot run its program. */
void pxi_bystanders_name (pxi_agent *agent, const pxi_agent_job *job, bool only_unable, char *text,
                          size_t size);

/* ---- why.c: why results are not known -------------------------------------------------------- */

/* Return why the request is to be computed. */
px_answer pxi_why (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_agent_ask *ask);
/* The request was computed: remember whether other jobs will find its result. */
void pxi_why_settled (pxi_agent *agent, const pxi_agent_executor *executor,
                      const pxi_agent_ask *ask, const pxi_note_settled *settled);
/* The job has ended: if kept results were of no use, the log says why. */
void pxi_why_tell (pxi_agent *agent, pxi_root *root);

/* ---- tracing.c: records of traced jobs ------------------------------------------------------- */

/* The job's specification is known now. */
void pxi_tracing_begin (pxi_agent *agent, pxi_agent_job *job);
void pxi_tracing_end (pxi_agent *agent, pxi_agent_job *job);
void pxi_tracing_sends (pxi_agent *agent, const pxi_action *action);
void pxi_tracing_hears (pxi_agent *agent, const pxi_message *message);
/* The subtask is done or takeable again, after n_attempts: those still open are lost. */
void pxi_tracing_settle (pxi_agent *agent, uint64_t subtask, uint32_t n_attempts);
void pxi_tracing_run_begins (pxi_agent *agent, const pxi_agent_run *run);
/* Call this before the result of the run is sent. */
void pxi_tracing_run_ended (pxi_agent *agent, const pxi_agent_run *run, pxi_result result);
/* Take records of another peer. False: malformed. */
bool pxi_tracing_receives (pxi_agent *agent, const pxi_bytes *body);

#endif
