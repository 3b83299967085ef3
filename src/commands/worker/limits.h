/* --load, --memfree and --delay: a host that is busy or short of memory starts no command, and there is time between
 * two starts. Each host looks at itself. */
#ifndef PXI_COMMANDS_WORKER_LIMITS_H
#define PXI_COMMANDS_WORKER_LIMITS_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/protocol/protocol.h"

typedef struct limits_host {
    uint64_t n_running, n_processors, memory;
} limits_host;

/* Return true if a command may start on this host. If not, `why` is for people. */
bool limits_allow (const command_limits *limits, const limits_host *host,
                   char why[LIMITS_WHY_SIZE]);

typedef enum limits_turn {
    LIMITS_START, /* the command may start now, and it will */
    LIMITS_SOON,  /* another one has just started, and goes on */
    LIMITS_OVER,  /* the host is over a limit */
} limits_turn;

/* Look at this host as limits_allow () does. Any thread. */
bool limits_are_met (const command_limits *limits, char why[LIMITS_WHY_SIZE]);
/* Ask for a command that is to start on this host. Commands start one after the other, so that each one sees what those
 * before it need. After LIMITS_SOON, ask again at *until_ns, or when a command has ended. Any thread. */
limits_turn limits_take_turn (const command_limits *limits, uint64_t *until_ns);
/* Note that a command has ended, so that the next one does not wait to see what it needs. */
void limits_end_turn (void);

#endif
