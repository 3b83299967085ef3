/* One call (call.h), from its command to its exit status. */
#ifndef PXI_COMMANDS_CC_CLIENT_H
#define PXI_COMMANDS_CC_CLIENT_H

#include "commands/cc/call.h"
#include "commands/files/origin.h"

/* Calls with the same of these share a dispatcher. */
typedef struct call_cluster {
    const char *const *join;                                 /* NULL last */
    const char *key, *cluster, *need, *software, *transport; /* NULL = not given */
    uint64_t slots; /* of this host; 0 = those of its peerd, or its processors */
} call_cluster;

typedef struct call_plan {
    call_kind kind;           /* CALL_HERE: no dispatcher is asked */
    const char *const *words; /* NULL last */
    const origin *origin;
    call_cluster cluster;
} call_plan;

typedef struct call_recipe {
    const char *script;      /* the command as shell text */
    const char *const *with; /* NULL last */
    uint32_t flags, make;    /* as in call_packet */
} call_recipe;

/* Return true if this process is part of a call that has a slot for all that it starts. */
bool call_is_inside (void);
/* Complete interrupted commits. False: the command must not run, and the cause was printed. */
bool call_recover (void);
/* Return the exit status of the command, as a shell has it; -1 = it has not run, and the cause was said. */
int call_run (const call_plan *plan);
/* The same for a command of peer-sh. If a signal kills it on this host, this process dies of the same one. */
int call_run_recipe (const call_plan *plan, const call_recipe *recipe);
/* The same for gcc or clang, which need no shared directory. */
int call_compile (const char *const *words, const call_cluster *cluster);

#endif
