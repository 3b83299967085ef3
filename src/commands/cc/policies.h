/* The export policies of recent calls, by directory, environment and programs. A policy takes milliseconds to make, and
 * most calls of a build share a few. */
#ifndef PXI_COMMANDS_CC_POLICIES_H
#define PXI_COMMANDS_CC_POLICIES_H

#include "commands/files/exports.h"

typedef struct policy {
    exports *job;
    uint32_t n_calls; /* that use it */
    uint64_t idle_ns; /* when the last one gave it back */
    text key;
    struct policy *next; /* the one that was used before it */
} policy;

/* Return the policy of a plan, whose words are programs. NULL: out of memory. */
policy *policies_acquire (policy **known, const exports_plan *plan, bool is_compiler);
void policies_release (policy **of);
void policies_free (policy **known);

#endif
