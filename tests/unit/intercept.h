/* Run a function in a child process, and decide the fate of each of its system calls. Calls that only manage memory and
 * signals, or that cannot fail, are not intercepted. This uses seccomp user notification (Linux 5.5). */
#ifndef PXT_INTERCEPT_H
#define PXT_INTERCEPT_H

#include <stdbool.h>
#include <stdint.h>

typedef struct intercepted {
    int index, number; /* from 0 on; SYS_ */
    const unsigned long long *arguments;
} intercepted;

/* Any other fate is an errno. */
enum {
    FATE_RUN = 0,
    FATE_SKIP = -1, /* the call returns 0 */
    FATE_KILL = -2, /* the process dies before the call, or halfway through a write */
};
enum { INTERCEPT_KILLED = -1, INTERCEPT_UNAVAILABLE = 77 };

/* Return what `function` returns, from 0 to 76. The child waits while `decide` runs. */
int intercept (int (*function) (void), int (*decide) (const intercepted *call));

#endif
