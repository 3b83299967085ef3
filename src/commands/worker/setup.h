/* The surroundings of a job's commands on this host, and what the host lacks for them. They are found out once. */
#ifndef PXI_COMMANDS_WORKER_SETUP_H
#define PXI_COMMANDS_WORKER_SETUP_H

#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>

#include "commands/worker/work.h"

struct setup {
    place_host host;
    bool is_own;           /* this peer has the slots of peer-run */
    bool is_same_host;     /* as peer-run, which is still there */
    bool is_like_here;     /* as in command_result */
    variables environment; /* outside a virtual root */
    variables rooted;      /* inside one */
    struct rlimit limits[PLACE_LIMITS];
    sigset_t ignored;           /* signals that commands would inherit as ignored */
    char refusal[PX_WHY_SIZE];  /* why this host runs no commands; "" = it does */
    char differs[NAME_MAX + 1]; /* a program that has another version here; "" = none */
    char no_root
        [PX_WHY_SIZE]; /* why a virtual root has failed, if copy mode takes its place; "" = none has */
    atomic_uint n_running;   /* commands of the job */
    atomic_uint running_max; /* that fit into --job-memory together; 0 = not known */
    /* setup.c's own: */
    uint64_t nonce;
    uint32_t n_users;
    bool has_looked; /* for the programs */
    struct setup *next;
};

/* Find the setup of the job, and decide whether the command runs in place. False: out of memory. */
bool setup_take (work *of);
/* Give the command the variables of its job, of its notes, and its own numbers. False: out of memory. */
bool setup_list_environment (work *of);
void setup_release (setup *of);
/* Return true if this host may run commands of the job, and decide on copy mode. `why` says why it may not, or else why
 * it has no virtual root. */
bool setup_allows (work *of, char why[PX_WHY_SIZE]);
/* Have this host run no further commands of the job. Return false if it goes on in copy mode instead. */
bool setup_refuse (work *of, const char *why);

#endif
