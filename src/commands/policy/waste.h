/* Decides what the user is told about discarded work, and when, without flooding the terminal.
 *
 *   - An abort with new advice is reported at once, up to WASTE_ADVICE_MAX times in a run.
 *   - A long loss is reported at once. After WASTE_BURST such lines, there is one in each WASTE_PERIOD_NS.
 *   - All other losses are summed up by cause: at the end, and in a long run whenever they have become large.
 *
 * Nothing here does I/O or reads a clock. One thread at a time. */
#ifndef PXI_COMMANDS_POLICY_WASTE_H
#define PXI_COMMANDS_POLICY_WASTE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "commands/policy/reasons.h"

enum { WASTE_ADVICE_MAX = 5, WASTE_BURST = 5, WASTE_WHY_SIZE = 400 };
#define WASTE_LONG_NS UINT64_C (3000000000)
#define WASTE_PERIOD_NS UINT64_C (60000000000)

typedef enum waste_cause {
    WASTE_ABORT,
    WASTE_CONFLICT,
    WASTE_LOST, /* with its host */
    /* These are routine or have warnings of their own, so their sums are reported only from WASTE_LONG_NS on. */
    WASTE_TWIN,    /* another attempt finished first */
    WASTE_FAILURE, /* for which the host may be to blame */
    WASTE_CAUSES
} waste_cause;

/* A discarded attempt. */
typedef struct waste_loss {
    waste_cause cause;
    const char *subject; /* such as "command 3 (make)" */
    const char *host;
    const char *why;      /* a sentence about the command */
    const reason *reason; /* of an abort, with that sentence */
    bool runs_locally;    /* the command's next attempt does */
    bool runs_in_place;   /* it does so on a host that shares its files */
    uint64_t run_ns;
} waste_loss;

/* Losses of one cause that were not reported yet. */
typedef struct waste_sum {
    uint64_t n, run_ns;
    char why[WASTE_WHY_SIZE]; /* of the last one */
} waste_sum;

/* All 0 at first, except for the first two fields. */
typedef struct waste {
    void (*tell) (void *context, const char *line); /* has no program name and no newline */
    void *context;
    uint64_t advice[WASTE_ADVICE_MAX]; /* hashes of what was given */
    size_t n_advice;
    uint64_t paid_ns; /* each line moves this time on by a period */
    waste_sum sums[WASTE_CAUSES];
} waste;

/* Return true if the advice in the reason of an abort is new, and is to be given now. */
bool waste_take_advice (waste *in, const reason *why);
void waste_add (waste *to, const waste_loss *loss, uint64_t now_ns);
/* Say at the end that `n` commands or tasks (`noun`) have run locally, and why, with the aborts that are left. */
void waste_tell_local (waste *by, uint64_t n, const char *noun, const char *why);
/* Report the losses that are left. */
void waste_finish (waste *of);

#endif
