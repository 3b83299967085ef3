/* The options that decide when commands start and stop (policy/control.h), as the input of a detached job has them. */
#ifndef PXI_COMMANDS_PROTOCOL_CONTROL_LIMITS_H
#define PXI_COMMANDS_PROTOCOL_CONTROL_LIMITS_H

#include <stdint.h>

typedef enum halt_when { HALT_NEVER, HALT_SOON, HALT_NOW } halt_when;
typedef enum halt_what { HALT_FAIL, HALT_SUCCESS, HALT_DONE } halt_what;

typedef struct halt_rule {
    halt_when when;
    halt_what what;
    bool is_percent;
    uint64_t value;
} halt_rule;

typedef struct control_limits {
    halt_rule halt;
    uint64_t total;           /* commands, if halt.is_percent */
    uint32_t slots;           /* commands that run at once, for now */
    uint32_t slots_max;       /* at most ever; 0 = slots */
    uint32_t tries;           /* of each command; 0 = until it is successful */
    uint64_t timeout_ns;      /* 0 = none */
    uint32_t timeout_percent; /* 0 = none */
    uint64_t delay_ns;        /* from one start to the next */
    /* CONTROL_KILL follows so much later, if commands have the limit themselves */
    uint64_t slack_ns;
} control_limits;

#endif
