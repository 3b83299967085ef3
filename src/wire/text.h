/* Text that came from elsewhere: it ends up on terminals and in logs, so it holds no control
 * characters and is UTF-8 (RFC 3629: shortest form, no surrogates). */
#ifndef PXI_WIRE_TEXT_H
#define PXI_WIRE_TEXT_H

#include <stdbool.h>
#include <stddef.h>

#include <peerexec/job.h>

/* UTF-8 without control characters; newline and tab neither. */
bool pxi_text_valid (const void *data, size_t size);

#define PXI_JOB_NAME_WANTED "expected 1 to 55 bytes of UTF-8 text without control characters"
bool pxi_text_is_job_name (const char *name);

/* Return how many bytes at `at` are printable ASCII or tabs, or that of one other character; 0 = none that a terminal
 * shows as it is. */
size_t pxi_text_shown (const char *at, size_t left);

/* Copy at most size_max bytes, cut between characters; what is not valid becomes '?' (newline and tab stay). `text` has
 * room for size_max + 1; ends with a NUL. Returns the bytes written without it. */
size_t pxi_text_clean (char *text, size_t size_max, const void *data, size_t size);

/* ---- what tasks have printed ------------------------------------------------------------------ */

/* Return the lines, each with its task and peer before it, for the caller to free; NULL: out of memory. Control
 * characters, and bytes that are no text, are shown as in C ("\x1b"): they would act on the terminal. `program` begins
 * the line which says that bytes are missing. */
char *pxi_show (const px_output *output, const char *program, size_t *size);

#endif
