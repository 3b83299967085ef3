/* The shells that a dry run of make (dry_run.h) has chosen for its commands, read from its log. No I/O. */
#ifndef PXI_COMMANDS_CC_CHOICES_H
#define PXI_COMMANDS_CC_CHOICES_H

#include "commands/template/shell.h"

/* Further letters of records (preload.h). Each record has the value of SHELL. */
#define CHOICES_SHELL "S"    /* for the command that follows */
#define CHOICES_OVERRIDE "O" /* the same, but the real make does not pass that command to peer-sh */
#define CHOICES_READ "R"     /* make has read all makefiles */
/* The output of a $(shell ...) in a recipe, which is not known yet. It matches any text. */
#define CHOICES_UNKNOWN "\2"

typedef struct choices {
    text log;
    const char *own_shell; /* SHELL in the real make, set by the caller */
    size_t n_scanned;      /* bytes of the log */
    /* Offsets in the log of the last value of SHELL, of its value after all makefiles, of the last command, and of the
     * name of a pipe; 0 = none. */
    size_t shell_at, global_at, command_at, pipe_at;
    unsigned n_read; /* records of the kind CHOICES_READ; only 1 is right */
    bool varies;     /* some recipe has, or may have, another shell than the global one */
} choices;

/* Take note of what was added to the log, which must end with a whole record. */
void choices_scan (choices *of);
/* The same when the dry run has ended. `is_complete`: it has reached all recipes. */
void choices_end (choices *of, bool is_complete);
/* Add the shell of the dry run's last command. False: `command` of the real make is not that command. */
bool choices_find_last (const choices *of, const char *command, text *to);
/* After choices_end (): add the shell for a command of the real make. False: the log does not tell, and
 * the global shell was added. */
bool choices_find (const choices *of, const char *command, text *to);

#endif
