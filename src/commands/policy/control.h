/* Decide what to do next with many commands: start one, start one again, end one, or wait. There is no clock,
 * process or file: the driver asks control_next () until the answer is to wait or that all is done, and tells what
 * has happened.
 *
 * A command that fails is started up to `tries` times; only its last end counts. A command whose time is up is
 * ended, and has failed. A time limit in per cent is of the median time of successful commands, as in GNU parallel,
 * but only once there are three: a single quick one says little. */
#ifndef PXI_COMMANDS_POLICY_CONTROL_H
#define PXI_COMMANDS_POLICY_CONTROL_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/protocol/control_limits.h"

/* --halt: when no more commands are started, and the exit status of the whole. Both follow GNU parallel's rules.
 *
 *     never                all commands run
 *     soon,fail=3          start none after the third failure; wait for those that run
 *     now,success=1        the same after the first success, and end those that run
 *     now,done=50%         percentages are of all commands, so all inputs have to be read before the first one starts
 *
 * The exit status is fixed at the moment when the rule applies, or when all commands have ended:
 *
 *     fail=1               that of the command that failed; 128 + its signal; 255 if its time was up
 *     success=N, N%        0 if so many were successful
 *     a percentage         failed commands in per cent of all, rounded up
 *     else                 the number of failed commands; 101 = more than 100 */

#define HALT_WANTED                                                                                \
    "expected never, or WHEN,CONDITION such as soon,fail=3: WHEN is soon or now, and CONDITION "   \
    "is fail=, success= or done= with N or N%"

/* Also read the older forms 0, 1, 2, -1, -2 and N%. False: the text is no rule; HALT_WANTED says what is. */
bool halt_read (const char *text, halt_rule *rule);

typedef struct halt_tally {
    halt_rule rule;
    uint64_t total; /* commands; needed only for percentages */
    uint64_t failed, successful;
    bool applies; /* the rule, from now on */
    int exit_code;
} halt_tally;

/* Count a command. `status` is its exit status as a shell has it, 0 = success. */
void halt_count (halt_tally *tally, int status);

enum { CONTROL_SLOTS_MAX = 65536 };

typedef struct control control;

/* Read a time as units_read_time (), or "300%". */
bool control_read_timeout (const char *text, control_limits *limits);

typedef enum control_act {
    /* the next command, then control_begin (); or control_no_more () if there is none */
    CONTROL_START,
    CONTROL_AGAIN, /* start `number` again, then control_begin () */
    CONTROL_KILL,  /* `number`; control_end () when it has died. Said once */
    CONTROL_WAIT,  /* for the end of a command, at most until `until_ns`; 0 = without a limit */
    CONTROL_DONE,
} control_act;

typedef struct control_step {
    control_act act;
    uint64_t number, until_ns;
} control_step;

typedef struct control_death {
    int exit_code, signal;
    bool is_last; /* it must not be started again */
} control_death;

typedef enum control_end_kind {
    CONTROL_FINAL,   /* this end counts: show the output, write the log */
    CONTROL_REPEATS, /* it will be started again */
    CONTROL_DROPPED, /* ended by --halt now: it neither failed nor was successful */
} control_end_kind;

/* NULL: out of memory. */
control *control_new (const control_limits *limits);
void control_free (control **of);
control_step control_next (control *of, uint64_t now_ns);
void control_begin (control *of, uint64_t number, uint64_t now_ns);
void control_no_more (control *of);
/* So many commands may run at once from now on, if it is more than before. */
void control_allow (control *of, uint32_t slots);
/* Start no new command while so many are unfinished. 0 lifts the limit. */
void control_throttle (control *of, uint32_t unfinished_max);
/* Return the time limit for a command that starts now; 0 = none. */
uint64_t control_timeout (const control *of);
/* A command whose time was up has the exit code -1 in `death`: it gets it here, or had it before. */
control_end_kind control_end (control *of, uint64_t number, control_death *death, uint64_t now_ns);
/* Return true if this end of the command would be CONTROL_FINAL. */
bool control_counts (control *of, uint64_t number, const control_death *death);
/* A command has to run once more, in place of this end, even if no others start any more. */
void control_redo (control *of, uint64_t number);
/* The same as a further try, also if the command has none left. */
void control_retry (control *of, uint64_t number);
/* A command that was to start again will not: the end that it had before follows. */
void control_revive (control *of, uint64_t number);
/* Return true if a command that fails now would be started again. */
bool control_has_tries (control *of, uint64_t number);
/* Return true if --halt applies. */
bool control_halts (const control *of);
/* Do as if --halt now applied. */
void control_halt_now (control *of);
/* A command has not started: it will be started again, and this start does not count. */
void control_return (control *of, uint64_t number);
/* The same for one that is not started again. It has neither failed nor succeeded. */
void control_drop (control *of, uint64_t number);
int control_exit_code (const control *of);

/* How many commands are in flight: those that run, and those that wait behind them, so that no slot waits for peer-run.
 * One behind each is enough for long commands. Short ones travel together if more of them wait, which costs less than
 * half as much. Large inputs and outputs are an exception, since all of them are in memory. */

/* Means of the last commands. */
typedef struct window {
    uint64_t n;
    uint64_t run_ns, size; /* bytes of input and output */
} window;

/* A command has ended. */
void window_add (window *to, uint64_t run_ns, uint64_t size);
/* Return how many commands may be in flight with so many slots: at least `slots`, at most `most`. */
uint32_t window_size (const window *of, uint32_t slots, uint32_t most);
/* Return how many of them may be one subtask: their results then arrive together. */
uint32_t window_batch (const window *of);

#endif
