/* Standard output, and the files that a tool writes at its end: what is lost is said, and the exit code is not 0. */
#ifndef PXI_CLI_OUTPUT_H
#define PXI_CLI_OUTPUT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdio.h>

#include <peerexec/error.h>

/* Have the end of the program write what waits in standard output, and close it. If that fails, or something was lost
 * before, a line says why, and `code` takes the place of exit code 0. A reader that has gone is no reason for a line.
 * options_parse () calls this. */
void output_check_at_end (int code);
/* Open a file to be written until the program ends, which looks at it in the same way. `path` must stay valid; "-" is
 * standard output. NULL: errno says why. */
FILE *output_open (const char *path);
/* Write what waits in standard output. False: some of it is lost, which the end of the program will say. */
bool output_send (void);
/* Write what waits in standard output or error. False: some of what was written since the last call is lost, and errno
 * says why. Then the caller says it, and the end of the program does not. */
bool output_flush (FILE *stream);
/* Print a message of one line on standard error, in which nothing acts on the terminal, whatever its names and texts
 * are: line breaks in them are shown as \n. */
void output_tell (const char *format, ...) PX_PRINTF (1, 2);
/* The same for a message of several lines. It does not end with an empty one, even if its last text does. */
void output_tell_lines (const char *format, ...) PX_PRINTF (1, 2);
/* Pass such messages of this thread to a function instead; NULL = print them again. */
void output_divert (void (*take) (void *context, const char *message), void *context);
/* Print "PROGRAM: WHAT: WHY" in the same way. Return false. */
bool output_complain (const char *what, const char *why);
/* Write a JSON text and a newline to a file, which appears whole or not at all; "-" = `standard`. Takes `root`, which
 * may be NULL. False: errno says why. */
bool output_json (const char *path, FILE *standard, json_t *root, size_t flags);

#endif
