/* The surroundings of a job's commands on this host, and what the host lacks for them. They are found out once. */
#ifndef PXI_COMMANDS_WORKER_SETUP_H
#define PXI_COMMANDS_WORKER_SETUP_H

#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>

#include "commands/policy/outage.h"
#include "commands/protocol/questions.h"
#include "commands/worker/mounts.h"
#include "commands/worker/work.h"

struct setup {
    place_host host;
    bool is_own;           /* this peer has the slots of peer-run */
    bool is_same_host;     /* as peer-run, which is still there */
    bool is_like_here;     /* as in command_result */
    variables environment; /* outside a virtual root */
    variables rooted;      /* inside one */
    mounts mounts;
    px_reason no_root; /* why this host has no virtual root; none = it has one, or needs none */
    struct rlimit limits[PLACE_LIMITS];
    sigset_t ignored;           /* signals that commands would inherit as ignored */
    px_reason refusal;          /* why this host runs no commands; none = it does */
    char differs[NAME_MAX + 1]; /* a program that has another version here; "" = none */
    system_use system;          /* that the options and this host allow */
    char lack[LIMITS_WHY_SIZE]; /* what all commands need and have to borrow; "" = nothing */
    input_history inputs;
    preview_sender previews; /* under the lock of watch.c */
    atomic_uint n_running;   /* commands of the job */
    atomic_uint running_max; /* that fit into --job-memory together; 0 = not known */
    atomic_bool has_run;     /* a command has ended without a fault of this host */
    /* When this host last gave a command back for --load or --memfree; 0 = it has started one since. */
    _Atomic uint64_t limited_ns;
    /* setup.c's own: */
    uint64_t nonce;
    uint32_t n_users;
    bool has_mounts, has_mode;
    file_mode mode;
    outage outage;
    px_reason fault; /* the last one of the outage */
    bool has_looked; /* for the programs */
    struct setup *next;
};

/* Find the setup of the job, and decide whether the command runs in place. False: out of memory. */
bool setup_take (work *of);
/* Give the command the variables of its job, of its notes, and its own numbers. False: out of memory. */
bool setup_list_environment (work *of);
void setup_release (setup *of);

typedef enum setup_answer {
    SETUP_READY,
    SETUP_REFUSES,
    SETUP_FAULT,    /* a transient one */
    SETUP_UNWANTED, /* the submitter does not want this attempt */
    SETUP_UNSHARED, /* the command can only run in place, but of->unshared is not shared */
} setup_answer;

/* Decide whether this host runs the command, and in which file mode. `why` says why it does not, or else why it has no
 * virtual root. */
setup_answer setup_admit (work *of, px_reason *why);
/* Return true if a command that aborts here could run again in place on this host. */
bool setup_shares (const work *of);
/* Refuse the commands of the job for a while, after a transient fault. The command's result reports that. */
void setup_pause (work *of, const px_reason *why);
/* Note that a command has ended without a fault of this host. */
void setup_recover (work *of);

#endif
