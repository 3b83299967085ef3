/* A subtask `command.run` at its host: what all files of this folder know of it. */
#ifndef PXI_COMMANDS_WORKER_WORK_H
#define PXI_COMMANDS_WORKER_WORK_H

#include <peerexec/bulletin.h>
#include <peerexec/resources.h>

#include "base/list.h"
#include "commands/protocol/driven.h"
#include "commands/policy/pacing.h"
#include "commands/protocol/place.h"
#include "commands/host/programs.h"
#include "commands/protocol/protocol.h"
#include "commands/host/variables.h"
#include "commands/worker/copy/copy.h"
#include "commands/worker/drain.h"
#include "commands/worker/preview.h"
#include "commands/worker/root/root.h"

enum { RUN_SLOTS_MAX = 4096 /* of one host */ };

typedef struct setup setup;

/* The state of publish.c. */
typedef struct publishing {
    uint64_t sequence;   /* of the last question */
    uint64_t due_ns;     /* the earliest time of the next one; 0 = nothing has changed yet */
    uint64_t waiting_ns; /* since when it waits for a file to be closed; 0 = it does not */
} publishing;

/* The state of gate.c. */
typedef struct gated {
    pacing_task task;
    pxi_list in_queue;
    bool is_paced, is_small, is_running, is_sending, has_finished;
    pid_t pid;                    /* of the program that is being measured; 0 = none */
    uint64_t watch;               /* identifies that measurement */
    uint64_t watched_ns, cost_ns; /* its beginning, and the duration of a sample */
    uint64_t peak_mib, files_mib;
    uint64_t runnable_ns, sampled_ns; /* threads times time, and time */
    uint64_t n_kills; /* 1 + those by the kernel when the program became large; 0 = it has not */
} gated;

typedef struct work {
    px_task *task;
    const command_plan *plan;
    const char **words;  /* of the template */
    command_place place; /* without a folder, the command needs a virtual root or a copy */
    setup *setup;
    vroot *root;          /* NULL = the command runs in place, or in copy mode */
    bool is_copied;       /* it runs in copy mode, */
    copy_tree *copy;      /* in this directory; NULL = not yet */
    bool is_shared;       /* it runs in place on a remote host that shares the start directory */
    char *unshared;       /* a path that prevents that; NULL = none */
    char *spool_variable; /* that names this host's copy of --spool then; NULL = none */
    const char *notes, *notes_end;
    const command_request *request; /* the first one, for a program that stays */
    size_t size;                    /* of the request with all that follows */
    char **environment;             /* of the command; the strings are not its own */
    char number[2][48];             /* PARALLEL_SEQ or PEER_VARIABLE, and PARALLEL_JOBSLOT */
    px_resources needs;
    uint32_t n_granted; /* CPUs that the peer has reserved; 0 = it has reserved nothing */
    uint32_t slot;      /* commands/worker/slots.h; 0 = none yet */
    uint64_t gpus;      /* a bit for each reserved GPU, */
    text gpu_variable;  /* and CUDA_VISIBLE_DEVICES=... */
    driven_task driven; /* the head of the request; zero unless the plan is driven */
    int store;          /* commands/worker/store.h; 0 = none */
    drain *drain;       /* of the running program; NULL = none */
    command_result result;
    int error;          /* the errno of LAUNCH_HOST_FAULT, if the virtual root has no fault */
    bool is_unwanted;   /* the submitter has answered REPLY_DONE */
    bool may_be_direct; /* see protocol/questions.h */
    bool is_lost;       /* this host shuts down: the result does not count */
    text note;          /* of the result */
    struct {
        pid_t pid;                   /* of the program that works for it; 0 = none */
        uint64_t since_ns, total_ns; /* that it stands still; since_ns 0 = it runs */
        pxi_list in_running;
    } suspension;
    struct {
        preview preview;
        uint64_t running, started_ns; /* as for question_head. The rest is watch.c's own */
        pxi_list in_waiting;
        uint64_t tick_ns, beat_ns, printed_ns, n_beats, validated_beat;
        bool beats, has_ticked, follows, is_cancelled;
    } watch;
    struct {
        unsigned chunk_shift; /* chunks have CHUNK_UNIT times 2 to this power */
    } outflow;
    publishing publishing;
    gated gate;
    /* attempt.c's own: */
    char **live;           /* the patterns of --live; NULL = none */
    text used;             /* as in vroot_plan */
    bool borrows_on_trial; /* for a miss of an earlier run; run.c restarts it if it fails */
    uint64_t attempt;
    pxi_list in_claims; /* zero unless it has asked for the claim */
    int64_t submitter_ns;
    px_err err; /* of the first question without a reply */
} work;

/* Read the plan and the piece. False: they are none, or there is no memory. work_close () follows in any case. */
bool work_open (work *made, px_task *task, const void *piece, size_t size);
/* Read the head of a driven piece's only request, and return where its values begin. */
const char *work_read_driven (const void *piece, size_t size, driven_task *head);
/* Return the resources that a piece needs, with at least one CPU. */
px_resources work_read_needs (const command_plan *plan, const void *piece, size_t size);
/* Read the estimate among these notes, if they have one. */
void work_read_estimate (const char *notes, size_t size, estimate *read);
void work_close (work *of);
/* Return the text of the next note of one of these kinds, behind `after`, which is NULL at first. NULL = none. */
const char *work_note (const work *of, const char *kinds, const char *after);
/* Return the inputs behind the request, NULL last. The caller frees the pointers. NULL: out of memory, or these are no
 * inputs. */
char **work_inputs (const work *of, size_t *n);
/* Return the command's words, NULL last, which the caller frees. NULL: out of memory, or something is no command. */
char **work_words (const work *of);
/* Return the directory of --workdir for this command, which the caller frees. NULL: as for work_words (). */
char *work_directory (const work *of);
/* Fill in the patterns of an option, such as --return, as absolute paths, for text_free_all (). NULL: as above. */
char **work_patterns (const work *of, const char *const *given);
/* Unpack the snapshots of a request, whose bytes end at `end`, into of->copy. Return what copy_unpack () does. */
px_err work_unpack (work *of, const command_request *request, const char *end);
/* Return the slot of the persistent worker that the piece is for, if that is in this process; else 0. */
static inline uint32_t work_wanted_slot (const work *of)
{
    const driven_worker *worker = &of->driven.worker;
    return worker->peer == px_task_peer_id (of->task) && worker->slot <= RUN_SLOTS_MAX
               ? worker->slot
               : 0;
}

/* Return true if this host has killed the command, which is no failure of its own. */
static inline bool work_is_aborted (const work *of)
{
    return vroot_is_aborted (of->root) || copy_is_aborted (of->copy);
}

static inline program_search work_search (const work *of)
{
    return (program_search){of->environment, of->place.folder};
}

/* Return the latest orders of the root. */
static inline command_orders work_orders (const work *of)
{
    command_orders orders = {0};
    px_task_bulletin (of->task, &orders, sizeof orders);
    return orders;
}

/* Return true if the root has last asked to kill the command with this number. */
static inline bool work_is_killed (const work *of, uint64_t number)
{
    return number && work_orders (of).killed == number;
}

/* lead.c: return true if this process runs the root of a detached job. */
bool work_has_root (void);
/* Return when the time of a command is up that has started at `start_ns`; UINT64_MAX = never. */
uint64_t work_deadline_ns (const work *of, const command_request *request, uint64_t start_ns);

/* suspend.c: from now on this program works for the task, and may be suspended by suspend_look (). */
void suspend_watch (work *of, pid_t pid);
void suspend_look (work *of);
/* suspend.c: continue the program. suspension.total_ns stays. */
void suspend_unwatch (work *of);
/* Return how long to wait for a program with this deadline. Time does not count while it is suspended. */
static inline uint64_t suspend_deadline_ns (const work *of, uint64_t until_ns)
{
    return of->suspension.since_ns ? UINT64_MAX : until_ns;
}

/* run.c: the task. */
px_err run (px_task *task, const void *input, size_t input_size);
/* run.c: return the RESULT_ flags that describe copy mode on this host. */
uint32_t work_copy_flags (const work *of);
/* run.c: give the command back after a fault of this host, and pause. The fault is that of of->root, or else the errno
 * `error`. */
px_err work_give_back (work *of, int error);
/* server.c: have the program of this slot answer all requests, one after the other. The task returns their results. */
px_err server_answer (work *of);
/* server.c: return true if a task needs a program that is ready, and this host has none for it. */
bool server_must_decline (work *of);
/* server.c: answer such a task at once. It has a slot, which the answer names. */
px_err server_decline (work *of);
/* server.c: return true if this slot has a program without a task. */
bool server_is_idle (uint32_t slot);
/* server.c: return true if the program of this slot keeps suspended tasks. */
bool server_has_suspended (uint32_t slot);
/* The same for such a task that waits for the first of its subtasks, or with a timeout. */
bool server_is_impatient (uint32_t slot);

#endif
