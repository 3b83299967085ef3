/* One attempt of a command, as it talks to the submitter: see protocol/questions.h. */
#ifndef PXI_COMMANDS_WORKER_ATTEMPT_H
#define PXI_COMMANDS_WORKER_ATTEMPT_H

#include <peerexec/idle.h>

#include "commands/protocol/questions.h"
#include "commands/worker/work.h"

/* Ask a question, and return the kind of its reply. `records` may be NULL, and is valid until the next question. */
reply_kind attempt_ask (work *of, question_kind kind, const void *bytes, size_t size,
                        record_reader *records);
/* Find the file systems that this host shares with the submitter, for the setup. False: there was no reply. */
bool attempt_find_mounts (work *of);
/* Find out whether this peer can run commands of the job in a virtual root. If not, write why. */
vroot_support attempt_probe_root (const command_plan *plan, const command_place *place,
                                  px_reason *why);
/* Replace the mode that this host would choose by the one that holds for the run. False: there was no reply. */
bool attempt_agree_on_mode (work *of, file_mode *mode);
/* Return true if this attempt is a speculative one, and an earlier one still runs. */
bool attempt_has_twin (work *of);
/* Tell the submitter that `n` commands cannot start yet, unless this process has just done so. */
void attempt_tell_waiting (work *of, px_idle_cause cause, uint32_t n);
/* Empty `question`, and add its head. */
void attempt_begin_question (work *of, question_kind kind, text *question);
/* Wait until the command may start in place. */
reply_kind attempt_claim (work *of);
/* Let the next attempt of this process claim the command. Call it when the task ends. */
void attempt_end (work *of);
/* Give the attempt a virtual root: of->root if that is left from an earlier piece, or else a new one. REPLY_GO without
 * a root: errno says why there is none. */
reply_kind attempt_open_root (work *of);
/* Return true if the attempt can ask for files. Otherwise it has only snapshots. */
bool attempt_can_ask (const work *of);
/* Return true if a command in copy mode is observed. */
bool attempt_is_observed (const work *of);
/* Begin a transaction in of->copy, which is made if it is missing. False: errno says why. */
bool attempt_open_copy (work *of);
/* Return true if the submitter expects heartbeats, and can still be asked. */
bool attempt_has_heartbeats (const work *of);
/* Ask a QUESTION_HEARTBEATS. */
void attempt_send_heartbeats (work *by, const text *beats, record_reader *conflicts);
/* Tell the submitter that the command has ended, so that it waits for the files even after Ctrl-C. */
void attempt_announce_end (work *of);
/* Ask a QUESTION_PUBLISH. */
reply_kind attempt_publish (work *of, const text *question, record_reader *reply);
/* Return an empty file for a log. -1: errno says why there is none. */
int attempt_open_log (void);
/* Return a file with the log of the virtual root, or of the copy. -1: errno says why there is none. */
int attempt_write_log (work *of);
/* Hand in the results that the task has made. The task then returns a receipt in their place. `reply` may be NULL. */
px_err attempt_finish (work *of, const void *results, size_t size, reply_kind *reply,
                       record_reader *written);
/* Have the task return a receipt only, since the submitter has a result. */
px_err attempt_leave (work *of);
/* Send requests for files. The context is the work. False: the submitter is lost, or does not want this attempt. */
bool attempt_look (void *context, const text *requests, record_reader *reply);

#endif
