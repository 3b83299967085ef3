/* Lines that a tool prints for people, on standard error or in a log file. The caller never waits for the reader, so a
 * stopped terminal, a full pipe or a slow disk delays neither a peer nor the answer to a signal. Lines wait in a
 * bounded queue; dropped lines are counted. When the program ends, the reader has one second for the queued lines. */
#ifndef PXI_CLI_SAY_H
#define PXI_CLI_SAY_H

#include <stdbool.h>

#include <peerexec/peer.h>

/* Print a line as it is. */
void say (const char *format, ...) PX_PRINTF (1, 2);
/* Print a line with time, level and scope: for px_peer_options.log. Lines for journald have its prefix <N> for the
 * level, and no time. */
void say_log (void *context, px_log_level level, const char *scope, const char *text);
/* Drop all further lines of say_log () above this level. */
void say_up_to (px_log_level level);
/* Print an error that ends the program, on standard error and in the log file if there is one. */
void say_error (const char *program, const char *text);
/* Append all further lines to this file. False: the file cannot be opened, errno says why. `path` must stay valid. */
bool say_to_file (const char *path);
/* Open the log file again, because it was renamed or removed. If that fails, a warning and all further lines go to the
 * old file. Without a log file the call does nothing. */
void say_reopen (void);
/* Replace closed standard files, and outputs that have lost their reader, with /dev/null. Otherwise a socket could get
 * the free descriptor number, and a task that prints would be killed by the closed pipe. */
void say_mend_files (void);

#endif
