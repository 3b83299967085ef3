/* Progress and results of the commands, host by host: --bar and --eta while they run, --json at the end. */
#ifndef PXI_COMMANDS_CLIENT_REPORT_H
#define PXI_COMMANDS_CLIENT_REPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/job.h>

#include "commands/template/template.h"

typedef struct report report;

/* Show a bar, or the expected end as text, on standard error: if it is a terminal, in one line there. NULL: out of
 * memory. */
report *report_new (bool bar, bool eta);
void report_free (report **of);

/* Note that a command has started, for the first time or again. */
void report_begin (report *to, const template_values *of);
/* Note that a command has ended for good on this peer; ":" = this host. */
void report_end (report *to, const char *peer, uint64_t run_ns, bool has_failed);
/* Note why a peer starts no commands now. */
void report_limit (report *to, const char *peer, const char *why);

/* Show how far the commands are, if it is time for a new line. `n_commands` are known, of which n_skipped were not run.
 * `is_whole`: there will be no more. Return when the next line is due. */
uint64_t report_show (report *of, uint64_t n_commands, uint64_t n_skipped, bool is_whole);
/* Clear the line on the terminal, for what commands print. */
void report_hide (report *of);
/* Show the end. */
void report_finish (report *of, uint64_t n_commands, uint64_t n_skipped);

/* Write all as one JSON object; `path` "-" = standard error. False: errno says why. */
bool report_write (const report *of, const char *path, int exit_code,
                   const px_bystander *bystanders, size_t n_bystanders);

#endif
