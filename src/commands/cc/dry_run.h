/* A second make that tells which shell the real make would use, if its command line did not set SHELL to peer-sh.
 *
 * The real make discards the makefiles' own values. The dry run has its arguments and environment without that setting,
 * and prints SHELL for each command. It starts no command and writes no file (preload.h). While the makefiles are read,
 * both makes advance together: the dry run waits at each $(shell ...) for the result of the real make's call. After
 * that, it goes through all recipes of the goals at once. docs/design/commands.md has the reasons. */
#ifndef PXI_COMMANDS_CC_DRY_RUN_H
#define PXI_COMMANDS_CC_DRY_RUN_H

#include "base/child.h"
#include "commands/cc/choices.h"
#include "commands/cc/make.h"

typedef struct dry_run {
    pxi_child make;
    int control, replay, log, errors; /* descriptors */
    choices chosen;
    text doubt; /* why the shell of no further command is known, and what to do */
} dry_run;

typedef enum dry_run_answer {
    DRY_RUN_KNOWN = 'k',
    DRY_RUN_WAITS = 'w', /* the same, and dry_run_resume () must follow */
    DRY_RUN_UNKNOWN = 'u',
} dry_run_answer;

/* Start the dry run in the current directory. A failure shows in dry_run_ask (). `real` must outlive it. */
void dry_run_start (dry_run *made, const make_process *real);
/* Add the shell for the real make's next command, which this may change. With DRY_RUN_UNKNOWN, the shell is a guess or
 * empty, and a NUL byte, the cause and a remedy follow. */
dry_run_answer dry_run_ask (dry_run *of, char *command, text *to);
/* Pass on the standard output and the exit code of that command. */
void dry_run_resume (dry_run *of, const char *output, size_t size, uint8_t code);
void dry_run_end (dry_run *of);

#endif
