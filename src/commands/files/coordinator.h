/* The submitter's side of protocol/questions.h. Threads of the coordinator answer the questions of attempts: they serve
 * files, grant claims, receive large outputs, and decide which result of a command counts. Any thread may call these
 * functions.
 *
 * The coordinator knows each start of a command, or each piece for a persistent worker, by a ticket with its serial
 * number. */
#ifndef PXI_COMMANDS_FILES_COORDINATOR_H
#define PXI_COMMANDS_FILES_COORDINATOR_H

#include <peerexec/job.h>

#include "commands/files/commit.h"
#include "commands/files/inbox.h"
#include "commands/files/recall.h"
#include "commands/protocol/protocol.h"
#include "commands/protocol/questions.h"
#include "commands/host/system.h"

#define COORDINATOR_TICK_NS UINT64_C (1000000000)

enum { COORDINATOR_BATCH_MAX = 32 /* results that are staged at once; each needs descriptors */ };

typedef struct coordinator coordinator;

typedef struct coordinator_plan {
    px_peer *peer; /* whose jobs have the coordinator as their question_context */
    /* Take the results that count, as a worker sent them. False: their log was not committed. NULL = results come as
     * those of subtasks. */
    bool (*finish) (void *context, uint64_t serial, const void *results, size_t size);
    void *context;
    const exports *job;   /* whose directories may get marks (marks.h); NULL = none do */
    const char *own_peer; /* that has the slots of this process; NULL = none */
    uint32_t claims_max;  /* commands that run in place on this host at once; 0 = any number */
    bool is_ordered; /* a command starts in place only in its turn, and listings are validated */
    bool
        is_persistent; /* `finish` commits, and the worker gets the new state of the files that it wrote */
    bool has_driver; /* commits serve coordinator_take_accesses (), and note their temporaries.h */
    void (*wake) (
        void *context); /* asks for a coordinator_tick (), or announces output; may be NULL */
    /* Notified when a command starts again after a publication from `before`; NULL = there are no live files. */
    void (*note_resumed) (void *context, uint64_t number, const char *peer, const char *before);
    /* Notified of each heartbeat of an attempt whose command has no result yet; may be NULL. */
    void (*note_heartbeat) (void *context, const question_head *head, const char *peer);
    /* Notified when an attempt starts in place on a remote host; may be NULL. */
    void (*note_claim) (void *context, uint64_t serial, uint64_t attempt, const char *peer,
                        const px_reason *no_root);
    system_note_fn *note_system; /* of news about a host's system software; may be NULL */
} coordinator_plan;

typedef struct coordinator_ticket {
    uint64_t serial, number;
    /* Both outlive the ticket and the questions that are being answered. NULL = no files are served. */
    const exports *job;
    recall *earlier;
    exports_names names; /* they are copied */
    const char *
        aborted_at; /* the path at which an earlier attempt aborted, which is copied; NULL = none */
    bool is_local;  /* only this host may run it */
    bool is_private;     /* its exports are for `own_peer` only, so no other peer gets an answer */
    bool refuses_claims; /* no attempt may run in place */
    bool allows_direct;  /* its first attempt in a virtual root may return a direct result */
} coordinator_ticket;

/* The outcome of a commit. */
typedef struct coordinator_verdict {
    commit_answer answer;
    int error; /* errno of COMMIT_FAILED */
    commit_extent extent;
    bool is_temporary; /* it aborted at a file in a temporary directory that is not exported */
    reason why;        /* unless it is done */
} coordinator_verdict;

typedef struct coordinator_accesses {
    text summary; /* of the log that was committed (accesses.h); `failed` = it is not known */
    bool is_own;  /* the attempt ran on `own_peer`, whatever its result claims */
} coordinator_accesses;

/* The progress of a command, as far as its questions show it. */
typedef struct coordinator_progress {
    bool is_in_place;
    bool is_expected; /* it has ended, and its outputs are not overdue */
    char peer[PX_NAME_SIZE_MAX +
              1];  /* of its last attempt that was not in place; "" = none is known */
    char file[64]; /* base name of the file that the last chunk was for; "" = none */
    uint64_t size; /* of its large log; 0 = none is known */
} coordinator_progress;

/* NULL: errno says why. */
coordinator *coordinator_open (const coordinator_plan *plan);
/* Stop answering. Call this before the peer is closed. */
void coordinator_close (coordinator **of);

/* False: out of memory. */
bool coordinator_add (coordinator *to, const coordinator_ticket *added);
/* Return the live_chunks that have arrived since the last call. The caller frees them. `from` may be NULL. */
text coordinator_take_output (coordinator *from);
/* Accept a result that came without a QUESTION_FINISH. False: that of another attempt counts. */
bool coordinator_accept (coordinator *by, uint64_t serial);
/* Return true if any attempt has asked to run in place. */
bool coordinator_has_claims (coordinator *of);
/* Further questions about this ticket get REPLY_DONE. */
void coordinator_remove (coordinator *from, uint64_t serial);
/* Answer the questions that no longer have to wait. Call this when the turn has changed, by the time that it returns,
 * and every COORDINATOR_TICK_NS while there are tickets. `turn` is the number of the first command that is not
 * committed; 0 = none may start. */
uint64_t coordinator_tick (coordinator *of, uint64_t turn);
/* Let attempts keep their claims and locks for longer, as the detection time of some peer exceeds the default by so
 * much. `of` may be NULL. */
void coordinator_set_excess (coordinator *of, uint64_t excess_ns);
/* `of` may be NULL. */
coordinator_progress coordinator_progress_of (coordinator *of, uint64_t serial);
/* Return a result in a block of its own, followed by both outputs, its files and its note, which are at `more`. A large
 * log stays a px_file. `by` may be NULL. NULL: errno says why. */
command_result *coordinator_receive (coordinator *by, const command_result *told, const char *more);
/* Take the large log whose px_file is at `files`. NULL: `found` says why. */
upload *coordinator_take_log (coordinator *from, uint64_t serial, const void *files,
                              coordinator_verdict *found);
/* Prepare the commit of a result that is about to be committed, so that a batch shares its syncs. `more` is as for
 * coordinator_receive (). `by` may be NULL. */
void coordinator_stage (coordinator *by, uint64_t serial, const command_result *told,
                        const char *more);
/* Commit the log in the files of a result: its bytes, or with `is_large` a px_file. */
void coordinator_commit (coordinator *by, uint64_t serial, const void *files, size_t size,
                         bool is_large, coordinator_verdict *found);
/* Return what a driver is told of a finished attempt. The caller frees the summary's bytes. */
coordinator_accesses coordinator_take_accesses (coordinator *from, uint64_t serial);
/* Like coordinator_commit (), without changing anything. The log can be committed later. */
void coordinator_validate (coordinator *by, uint64_t serial, const void *files, size_t size,
                           bool is_large, coordinator_verdict *found);

#endif
