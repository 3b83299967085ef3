/* The user's cluster, for the commands that measure it: the options that name it, and the hosts of -S. */
#ifndef BENCH_PEER_BENCH_TARGET_H
#define BENCH_PEER_BENCH_TARGET_H

#include "cli/cluster.h"
#include "cli/logins.h"
#include "peer-bench/interrupt.h"

typedef struct target {
    struct asked asked;
    struct login_options logins;
    pxi_up up;
} target;

/* `at` is the offset of a target in the command's settings. */
#define TARGET_ENTRIES(at)                                                                         \
    ASKED_ENTRIES ((at) + offsetof (target, asked)),                                               \
        LOGIN_ENTRIES ((at) + offsetof (target, logins))
#define JSON_ENTRY(at)                                                                             \
    {                                                                                              \
        TEXT (                                                                                     \
            "json", at, "FILE",                                                                    \
            "write the results as JSON; if FILE is - or omitted, print JSON instead of the table") \
    }

extern const option_letter target_letters[];

/* As options_parse (), but --json may be given without a file. */
options_end target_parse (const option_table *table, int argc, char **argv, void *settings,
                          int *first);
/* Begin to watch for Ctrl-C, and start the hosts of -S, whose cluster file becomes asked.cluster. Wait for them until
 * the deadline. Return 0, or an exit code after printing why. */
int target_open (target *of, const char *program, uint64_t deadline_ns);
/* Release these hosts. */
void target_close (target *of);

#endif
