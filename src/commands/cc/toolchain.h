/* A compiler of this host, as it describes itself: its programs, its folders of headers, and what -march=native
 * means. */
#ifndef PXI_COMMANDS_CC_TOOLCHAIN_H
#define PXI_COMMANDS_CC_TOOLCHAIN_H

#include "base/backoff.h"
#include "commands/cc/compiler.h"
#include "commands/files/recall.h"
#include "commands/host/programs.h"

enum { TOOLCHAIN_PROGRAMS_MAX = 4 };

typedef struct toolchain {
    const char *programs[TOOLCHAIN_PROGRAMS_MAX + 1]; /* as the driver, cc1 and as; NULL last */
    text folders;       /* each with a NUL byte, also those that are missing here */
    const char *native; /* options of cc1 that stand for this processor; NULL = none are known */
    recall *earlier;    /* the files that it has read on other hosts; NULL = unknown */
    /* toolchain.c's own: */
    text key, said;
    pxi_backoff backoff; /* of the next question, if the compiler has not answered */
    struct toolchain *next;
} toolchain;

/* Ask the compiler, unless it is among the `known`. NULL: it does not answer as gcc and clang do. */
const toolchain *toolchain_find (toolchain **known, const program_search *in, const char *compiler,
                                 const compilation *of);
void toolchain_free_all (toolchain **known);

#endif
