/* libpeerexec, which px_exec loads after it has started: see px_exec.c. */
#ifndef TOOLS_LIBEXEC_LIBRARY_H
#define TOOLS_LIBEXEC_LIBRARY_H

#include <limits.h>
#include <stdbool.h>

#include <peerexec/executor.h>

typedef struct library_functions {
    __typeof__ (px_executor_serve_host) *serve_host;
    __typeof__ (px_executor_current) *current;
    __typeof__ (px_executor_printing) *printing;
    __typeof__ (px_executor_item) *item;
    __typeof__ (px_stack_overflow) *stack_overflow;
    __typeof__ (px_err_text) *err_text;
} library_functions;

/* A peer puts paths that begin so first into LD_PRELOAD and LD_LIBRARY_PATH: they lead to descriptors of px_exec. */
#define LIBRARY_GIVEN "/proc/"
/* The variable with the directory that the bootstrap script of peer-up has put first into LD_LIBRARY_PATH. */
#define LIBRARY_UPLOADED "PEEREXEC_HOST_LIB"

/* Remove both kinds of paths from this variable, so that programs that tasks start have the host's own environment. */
void library_forget (const char *variable);

/* Write the path of the library number `index` that is preloaded for the shipped program or module at `program`.
 * False: there is no such library. */
bool library_preloaded (const char *program, unsigned index, char path[PATH_MAX]);

/* Find the file of the library without loading it. False: it lies in no folder that the linker's path names. */
bool library_find (char path[PATH_MAX]);
/* Find them, for modules too: they call the library without being linked with it. False: `dlerror ()` says why. */
bool library_load (library_functions *found);

#endif
