/* One call (call.h), from its command to its exit status. */
#ifndef PXI_COMMANDS_CC_CLIENT_H
#define PXI_COMMANDS_CC_CLIENT_H

#include "commands/cc/call.h"
#include "commands/files/origin.h"

/* Calls with the same of these share a dispatcher. */
typedef struct call_cluster {
    const char *const *join;                      /* NULL last */
    const char *key, *cluster, *need, *transport; /* NULL = not given */
    uint64_t slots; /* of this host; 0 = those of its peerd, or its processors */
} call_cluster;

typedef struct call_plan {
    call_kind kind;           /* CALL_HERE: no dispatcher is asked */
    const char *const *words; /* NULL last */
    const origin *origin;
    call_cluster cluster;
} call_plan;

/* Return the exit status of the command, as a shell has it; -1 = it has not run, and the cause was said. */
int call_run (const call_plan *plan);
/* The same for gcc or clang, which need no shared directory. */
int call_compile (const char *const *words, const call_cluster *cluster);

#endif
