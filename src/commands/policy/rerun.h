/* The policy that decides whether a command runs again, where, and whether its host is to blame. peer-run, the
 * dispatcher of peer-cc and the root of a detached job differ only in the places that they can offer. There is no I/O.
 *
 * - After a conflict, a command runs once more on any host, and then locally. After an abort, it runs locally at once.
 * - A host that surely is at fault is barred: it gets no more commands. A transient fault only pauses it (outage.h).
 * - Of other failures, the first one of each host and exit status gets a local trial. If that fails in the same way,
 *   such failures of that host are final. If not, they all run again locally, and the host is barred as long as it has
 *   had no success. */
#ifndef PXI_COMMANDS_POLICY_RERUN_H
#define PXI_COMMANDS_POLICY_RERUN_H

#include <limits.h>

#include "commands/policy/outage.h"
#include "commands/protocol/protocol.h"

typedef enum rerun_place {
    RERUN_NEVER, /* the end counts */
    RERUN_WAIT,  /* ask again after the next trial */
    RERUN_ANYWHERE,
    RERUN_HERE,     /* in place on the submitter. If it is a trial, call rerun_tried () */
    RERUN_ISOLATED, /* on the submitter, with --isolate */
    RERUN_IN_PLACE, /* on a host that shares the user's files */
    RERUN_LARGER,   /* on a host with more memory */
} rerun_place;

/* Why the files of an attempt cannot be committed. */
typedef enum rerun_discard {
    DISCARD_NONE,
    DISCARD_CONFLICT,
    DISCARD_ABORT,
    DISCARD_TEMPORARY, /* an abort at a temporary file */
    DISCARD_SOFTWARE,  /* the host lacks system software, and will borrow the submitter's */
} rerun_discard;

/* The earlier attempts of one command. All 0 at first. */
typedef struct rerun_history {
    uint32_t n_conflicts, n_borrows;
    bool was_sent_in_place, needs_temporary;
    bool has_moved; /* away from a host that was at fault, and it has not run since */
    bool is_trial;
} rerun_history;

/* The end of an attempt. */
typedef struct rerun_case {
    const command_result *result;
    rerun_discard discard;
    command_fault fault; /* as far as the caller has confirmed it */
    const char *why;     /* for people: the fault, or else the command's last words */
    bool is_once;
    bool is_unwanted;  /* it starts again only if its files were discarded, as after --halt */
    bool has_no_trial; /* not even to check its host */
    bool has_no_tries; /* --retries is used up */
    bool is_here_idle; /* a local slot is not taken by other reruns */
    uint32_t n_rivals; /* commands that may each cause one further conflict */
    /* Return true if the command can start in this place. The last call is for the chosen place, if there is any. */
    bool (*can_start) (void *context, rerun_place place);
    void *context;
} rerun_case;

typedef struct rerun_host {
    char name[PX_NAME_SIZE_MAX + 1];
    char why[LIMITS_WHY_SIZE];  /* of its fault, or of its first failure that was no command's */
    char differs[NAME_MAX + 1]; /* a program that has another version there; "" = none */
    char transient[LIMITS_WHY_SIZE]; /* its last transient fault; "" = it had none */
    uint64_t n_successes, n_failures, n_redone;
    outage outage;
    uint32_t mode;       /* RESULT_HAD_ROOT or RESULT_WAS_COPIED, of its first result */
    bool is_broken;      /* it is at fault */
    bool is_reported;    /* the caller has told the user about it */
    int redone_status;   /* of the first failure that was no command's; 0 = none */
    uint32_t n_trials;   /* that have not ended */
    uint32_t n_doubts;   /* those among them that may show a fault */
    uint64_t trial_ns;   /* when the first of them began */
    uint8_t states[256]; /* by exit status */
    uint32_t n_in_a_row; /* for rerun_blame () */
    uint64_t blamed_kind;
} rerun_host;

/* Zeros: nothing is known. */
typedef struct rerun_policy {
    rerun_host *hosts;
    size_t n;
    bool tries_all; /* each failure runs again locally; call rerun_blame () if it succeeds there */
} rerun_policy;

/* Return what is known of a host, until the next call. NULL: out of memory, or with `adds` false, nothing is known. */
rerun_host *rerun_find (rerun_policy *in, const char *name, bool adds);
rerun_place rerun_judge (rerun_policy *in, rerun_history *of, const rerun_case *ended,
                         uint64_t now_ns);
/* Count a transient fault. Return true if it is the host's first one. */
bool rerun_pause (rerun_policy *in, const char *name, const char *why, uint64_t now_ns);
/* The trial of a remote failure has ended with this status; -1 = it could not start. */
void rerun_tried (rerun_policy *in, const command_result *failed, int status_here);
/* With `tries_all`, return true if a host has failed too often. Failures of one `kind` count once, unless that is 0. */
bool rerun_blame (rerun_policy *in, const char *name, uint64_t kind);
/* Without local trials, bar the hosts that have only failed while another one has had a success. */
void rerun_compare (rerun_policy *in);
/* A host that has only failed so far would take all commands during a long trial. So it is barred meanwhile. */
bool rerun_bars (const rerun_host *host, uint64_t now_ns);
void rerun_free (rerun_policy *of);

/* Return true if a host is not worth waiting for. `host` may be NULL. */
static inline bool rerun_has_given_up (const rerun_host *host)
{
    return host && (host->is_broken || host->outage.is_long);
}

#endif
