/* A call of a function that hooks.c watches. */
#ifndef PXI_EXEC_PURITY_CALLS_H
#define PXI_EXEC_PURITY_CALLS_H

#include "exec/purity/hooked.h"
#include "exec/purity/state.h"

enum { PXI_HOOK_ARGUMENTS = 7 };

typedef struct pxi_hooked_call {
    const pxi_hook *hook;
    pxi_user user;
    long arguments[PXI_HOOK_ARGUMENTS];
    long result;             /* if the function is not called */
    char paths[2][PATH_MAX]; /* that it gets instead of the task's */
} pxi_hooked_call;

/* Return whether the function is to be called. Calls that cannot fail are made even if their run is refused. */
bool pxi_hooked_call_use (pxi_hooked_call *one);
/* Return whether this number for syscall () is one that takes a path. */
bool pxi_hooked_call_has_path (long number);

#endif
