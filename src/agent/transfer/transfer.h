/* Programs, large files (peerexec/file.h) and data that travel between peers. The loop's thread makes all calls, except
 * where stated. */
#ifndef PXI_AGENT_TRANSFER_TRANSFER_H
#define PXI_AGENT_TRANSFER_TRANSFER_H

#include <stdbool.h>

#include <peerexec/ask.h>
#include <peerexec/file.h>

#include "agent/types.h"
#include "base/bytes.h"
#include "core/action.h"
#include "core/event.h"
#include "exec/port.h"
#include "module/load.h"
#include "net/transport.h"
#include "core/idle.h"

typedef struct pxi_agent_run pxi_agent_run;
typedef struct pxi_cache pxi_cache;
typedef struct pxi_delivery pxi_delivery;

/* Return false if out of memory. */
bool pxi_travel_init (pxi_agent *agent);
/* Wait until the threads of this folder have ended. After this call nothing here posts to the agent. */
void pxi_travel_stop (pxi_agent *agent);
void pxi_travel_fini (pxi_agent *agent);

/* ---- programs.c: programs of other peers, and this peer's own that others take --------------- */

/* Choose the cache directory. Log a warning if there is none. */
void pxi_programs_open (pxi_agent *agent);
/* Return a module whose tasks this peer can run now: its own, or a program that was brought. NULL = none. */
const pxi_module *pxi_programs_find (const pxi_agent *agent, uint64_t key);
/* Return the next program after `at` (NULL: the first one) whose tasks are known, or with `own` the next one that was
 * given to pxi_programs_add (); NULL = there is none. */
const pxi_module *pxi_programs_next (const pxi_agent *agent, const pxi_module *at, bool own);
/* A BRING is about to leave. True: it need not, since the program lies on the disk, or another peer of this host gets
 * it. The core is told which. */
bool pxi_programs_near (pxi_agent *agent, const pxi_part_message *bring);
/* Find the program of a root from the journal, here, among the journal's copies or in this installation. Return false
 * if it is gone. If an executor has to tell its tasks first, the core hears whether it can be run. */
bool pxi_programs_restore (pxi_agent *agent, const pxi_cache *copies, uint64_t key);
/* Add a module of this peer's own, with its tasks, and take it; NULL inside = this peer has the module of this key. */
void pxi_programs_add (pxi_agent *agent, uint64_t key, pxi_module **module_p);
/* Return whether jobs or executors use it. */
bool pxi_programs_is_used (const pxi_agent *agent, uint64_t key);
/* Nothing uses it, and the owner does not want it: take no jobs of it. */
void pxi_programs_forget (pxi_agent *agent, uint64_t key);
/* Open the file that this peer runs a program from; -1 = it cannot be opened. */
int pxi_programs_open_file (const pxi_module *module);
/* PXI_DO_PROGRAM: write the part. When all have come, start an executor. The core hears whether it can be run. */
void pxi_programs_take (pxi_agent *agent, const pxi_action *action);
/* An executor is ready: if it is the first of a brought program, its tasks are known now. */
void pxi_programs_ready (pxi_agent *agent, const pxi_agent_process *process);
/* Return the part of a module's file that a PROGRAM names, for another peer, and set file_bytes there. The reference is
 * the caller's; NULL = the part cannot be read. */
pxi_bytes *pxi_programs_give (pxi_agent *agent, pxi_part_message *program);

/* ---- files.c: large files that tasks here wait for ------------------------------------------- */

/* Look for what peers have left here that were killed. */
void pxi_files_begin (pxi_agent *agent);
/* Take the question of a task, or its word that it no longer waits. */
void pxi_files_ask (pxi_agent *agent, pxi_agent_executor *executor, pxi_note_file *note);
/* Forget what a task has asked for; token 0 = all tasks of the executor, which is gone. */
void pxi_files_forget (pxi_agent *agent, uint64_t executor, uint64_t token);
/* Return whether this is the key of a file that is being fetched. */
bool pxi_files_want (const pxi_agent *agent, uint64_t key);
/* A part has come. True: it is of a file, and the core hears of it when it is on the disk. */
bool pxi_files_take (pxi_agent *agent, const pxi_message *message, pxi_bytes *part);
/* PXI_DO_PROGRAM. False: it is of no file. */
bool pxi_files_heard (pxi_agent *agent, const pxi_action *action);
/* Look after files that come, and those that nobody uses. */
void pxi_files_alarm (pxi_agent *agent, void *unused);

/* ---- offers.c: large files that this peer gives ---------------------------------------------- */

/* Return whether this is the key of a file that this peer offers. */
bool pxi_offers_has (const pxi_agent *agent, uint64_t key);
/* A PROGRAM is about to leave. True: it is a part of a file, and leaves when the disk has given it. */
bool pxi_offers_give (pxi_agent *agent, const pxi_action *action);
/* A branch is closed: withdraw its large broadcast data as soon as no subtask needs it. */
void pxi_offers_close_branch (pxi_agent *agent, uint64_t branch);
/* Another peer delivers a file, or has got one that a task here delivers. False: malformed. */
bool pxi_offers_given (pxi_agent *agent, pxi_link link, uint64_t from, const pxi_bytes *body);
bool pxi_offers_arrived (pxi_agent *agent, pxi_link link, uint64_t from, const pxi_bytes *body);
/* On any thread but the loop's. Offer takes `fd` in every case, and sets the peer of the file. PX_ENOMEM. */
px_err pxi_agent_offer (pxi_agent *agent, int fd, const char *path, px_file *file);
/* PX_ESTALE: the file is not offered. */
px_err pxi_agent_withdraw (pxi_agent *agent, const px_file *file);

/* ---- deliveries.c: files that tasks have delivered to a job. Any thread ---------------------- */

/* As px_job_take_file (). */
px_err pxi_root_take_file (pxi_root *root, const px_file *file, const char *to, char *why);
void pxi_deliveries_free (pxi_delivery *first);

/* ---- dialog.c, asks.c, questions.c: questions of tasks to their application ------------------ */

/* Take a message of the kind PXI_DIALOG, with its envelope. Return false if it is malformed. */
bool pxi_dialog_receive (pxi_agent *agent, pxi_link link, uint64_t from, pxi_bytes *const *frames,
                         uint32_t n_frames);
/* Take the question of a task, or its notice that it no longer waits. */
void pxi_asks_take (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_note_ask *note);
/* Forget the question of a task; token 0 = of all tasks of the executor, which is gone. */
void pxi_asks_forget (pxi_agent *agent, uint64_t executor, uint64_t token);
/* A large message moves on the link to this peer: it is alive, though its replies may have to wait. */
void pxi_asks_heard (pxi_agent *agent, uint64_t peer);
/* Take an executor's answer to a PXI_CMD_CHECK; token 0 = it is gone, and answers none. */
void pxi_questions_checked (pxi_agent *agent, uint64_t executor, const pxi_note_ask *answer);
/* On any thread but the loop's: as px_peer_question (), px_question_answer () and px_peer_questions_end (). */
px_err pxi_questions_next (pxi_agent *agent, uint64_t deadline_ns, px_question **next);
/* `owned` is `bytes` if that is to be freed, or else NULL. */
px_err pxi_questions_answer (px_question *shown, const void *bytes, size_t size, void *owned);
void pxi_questions_end (pxi_agent *agent);
/* Have the core note a stall when the question is answered. */
void pxi_questions_note_stall (px_question *shown, const pxi_stall *stall);
/* Return the tasks of a job whose answers the application defers for a px_idle_cause. For the loop's thread. */
pxi_stall pxi_questions_deferred (const pxi_agent *agent, const pxi_root *root);
/* Answer without a copy. Takes the reference of `answer`; NULL = an empty one. */
void pxi_questions_answer_bytes (px_question *shown, px_err err, pxi_bytes *answer);

/* ---- data.c: the bytes of results that stay -------------------------------------------------- */

/* Keep the bytes of a result, and put their receipt in their place. `sum` 0 = not known. False = out of memory. */
bool pxi_data_keep (pxi_agent *agent, pxi_bytes **value, uint64_t sum, pxi_stayed *stayed);
/* Do so for a run that has ended, and add its payloads to the event. */
bool pxi_data_finished (pxi_agent *agent, const pxi_agent_run *run, pxi_outcome *outcome,
                        pxi_event *event);
/* Return a part of the bytes of a data, whose reference is the caller's. NULL = out of memory, or no blob. */
pxi_bytes *pxi_data_part (const pxi_agent *agent, uint64_t blob, uint64_t offset, uint64_t size);
/* Take the question of a task, or its word that it no longer waits. */
void pxi_data_ask (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_note_read *read);
void pxi_data_answer (pxi_agent *agent, const pxi_action *action); /* PXI_DO_READ */
void pxi_data_spill (pxi_agent *agent, const pxi_action *action);  /* PXI_DO_SPILL */

/* ---- relayed.c: replies that peers pass on to each other ------------------------------------- */

/* Call these for each message with bytes that leaves, and each message that arrives. `bytes` may be NULL. */
void pxi_relayed_send (pxi_agent *agent, const pxi_message *reply, const pxi_bytes *bytes);
void pxi_relayed_receive (pxi_agent *agent, pxi_message *message, pxi_bytes *bytes);
void pxi_relayed_apply (pxi_agent *agent, const pxi_action *action); /* PXI_DO_PIECE */

/* ---- transfers.c: large messages on their way, which may no longer be wanted ----------------- */

/* After a message was sent: remember it if it is large and carries one attempt, or one result. */
void pxi_transfers_note (pxi_agent *agent, const pxi_message *message);
/* A CANCEL goes to `peer`, or has come from it (result): stop what it names. */
void pxi_transfers_cancel (pxi_agent *agent, uint64_t peer, bool result,
                           const pxi_cancel_message *cancel);

#endif
