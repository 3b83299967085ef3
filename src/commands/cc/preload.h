/* The interface between px_make.so (tools/libexec/px_make.c) and the starter of a dry run of make (dry_run.h). */
#ifndef PXI_COMMANDS_CC_PRELOAD_H
#define PXI_COMMANDS_CC_PRELOAD_H

#define PRELOAD_LIBRARY "px_make.so"
#define PRELOAD_VARIABLE "PEEREXEC_DRY_RUN" /* "0", which the library changes to "1" */

/* The descriptors of the dry run. */
enum {
    /* A socket. Instead of starting a command, the library sends one byte, and receives the command's exit code. */
    PRELOAD_CONTROL_FD = 3,
    PRELOAD_REPLAY_FD, /* a file with the standard output of that command */
    PRELOAD_LOG_FD,    /* a file that is also the standard output of make */
    PRELOAD_LIBRARY_FD,
};

/* A record of the log is this byte, a letter, and a text that ends with a newline. */
#define PRELOAD_RECORD "\1"
#define PRELOAD_COMMAND "C" /* the command that make wanted to start */
#define PRELOAD_PIPE "P"    /* the name of a pipe or device that make wanted to read */

#endif
