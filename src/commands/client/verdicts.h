/* Decide whether the failure of a command on another host is the command's, or the host's. There is no clock, process
 * or file.
 *
 * A host that surely is at fault is barred: it gets no more commands. Of other failures, the first one of each host and
 * exit status is tried here. If it fails here in the same way, such failures of that host are final. If not, they all
 * run again here, and the host is barred as long as it has had no success.
 *
 * A transient fault bars no host: the host itself pauses (protocol/outage.h). */
#ifndef PXI_COMMANDS_CLIENT_VERDICTS_H
#define PXI_COMMANDS_CLIENT_VERDICTS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "commands/protocol/outage.h"
#include "commands/protocol/protocol.h"

typedef enum verdict {
    VERDICT_FINAL, /* the end counts */
    VERDICT_MOVE,  /* start the command at any other host; this was no try */
    VERDICT_TRIAL, /* start it here, and tell verdicts_tried () how it ends */
    VERDICT_HERE,  /* start it here */
    VERDICT_WAIT,  /* ask again after the next trial */
} verdict;

typedef struct verdict_case {
    const char *host;
    int status;          /* as a shell has it; 0 = success */
    command_fault fault; /* FAULT_NONE, FAULT_SURE or FAULT_MAYBE */
    const char *why;     /* for people: the fault, or else the command's last words */
    bool is_transient;   /* the fault is */
    bool may_move;       /* the command may start again */
    bool may_try;        /* it may do so here */
} verdict_case;

typedef struct verdict_host {
    char name[PX_NAME_SIZE_MAX + 1];
    char why[LIMITS_WHY_SIZE];  /* of its fault, or of its first failure that was no command's */
    char differs[NAME_MAX + 1]; /* a program that has another version there; "" = none */
    uint64_t n_successes, n_redone;
    outage outage;
    char transient[LIMITS_WHY_SIZE]; /* its last transient fault; "" = it had none */
    bool is_broken;                  /* it is at fault */
    bool is_reported;                /* as broken, before the end of the run */
    int redone_status;               /* of the first failure that was no command's; 0 = none */
    uint32_t n_trials;               /* that have not ended */
    uint32_t n_doubts;               /* those among them that may show a fault */
    uint64_t trial_ns;               /* when the first of them began */
    uint8_t states[256];             /* by exit status */
} verdict_host;

/* Zeros: nothing is known. */
typedef struct verdicts {
    verdict_host *hosts;
    size_t n;
} verdicts;

/* Return what is known of a host. NULL: out of memory. */
verdict_host *verdicts_host (verdicts *in, const char *name);
verdict verdicts_judge (verdicts *in, const verdict_case *ended, uint64_t now_ns);
/* Count a transient fault. Return true if it is the host's first one. */
bool verdicts_pause (verdicts *in, const char *name, const char *why, uint64_t now_ns);
/* A trial has ended here with this status; -1 = it could not start. */
void verdicts_tried (verdicts *in, const char *host, int status, int status_here);
/* A host that has only failed so far would take all commands during a long trial. So it is barred meanwhile. */
bool verdicts_bar (const verdict_host *host, uint64_t now_ns);
void verdicts_free (verdicts *of);

#endif
