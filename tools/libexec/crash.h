/* Notes which task takes px_exec down, and where, for its peer. */
#ifndef TOOLS_LIBEXEC_CRASH_H
#define TOOLS_LIBEXEC_CRASH_H

#include <signal.h>
#include "agent/process/verdict.h"

#include "libexec/library.h"

/* The signal for a thread whose task has run too long. */
#define CRASH_TIME_SIGNAL SIGXCPU

/* Catch the signals of this process. `page` has a pxi_verdict behind it. False: errno says why. */
bool crash_catch (const library_functions *library, px_executor_page *page);
/* To be called on each thread that runs tasks. */
void crash_thread_begin (void);

#endif
