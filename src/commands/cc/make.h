/* The conventions of GNU make for its SHELL, as far as peer-sh needs them. */
#ifndef PXI_COMMANDS_CC_MAKE_H
#define PXI_COMMANDS_CC_MAKE_H

#include <sys/types.h>

#include "base/digest.h"
#include "commands/support/text.h"
#include "commands/host/variables.h"

#define MAKE_DEFAULT_SHELL "PEEREXEC_SHELL" /* the variable that replaces /bin/sh */
#define MAKE_REMEDY "Name the shell yourself, as in make SHELL='peer-sh --shell /bin/bash'"

/* How the parent process was started, with the user's setting of SHELL taken out. */
typedef struct make_process {
    pid_t pid;
    char name[PXI_DIGEST_HEX_SIZE]; /* unique for one reading of the makefiles by one process */
    text arguments, makefiles;      /* all words, and the values of -f; each with a NUL byte */
    variables environment;
    text shell;       /* the value of that setting; empty = there is none */
    bool reads_input; /* -f - */
} make_process;

/* Return true if the parent process is make. The next functions are only for that case. */
bool make_is_parent (void);
/* Return true if standard output is that of make itself. Otherwise make collects it, for $(shell) or --output-sync. */
bool make_shares_output (void);
/* Return true for $(shell), for which make itself waits, and which often asks about this host. */
bool make_calls_function (void);
/* `outer_shell` has run the recipe that started this make; NULL = none. False: the result is incomplete. The
 * caller frees it in both cases. */
bool make_process_read (make_process *to, const char *outer_shell);
void make_process_free (make_process *of);
/* Add the first usual shell that the text of a makefile assigns to SHELL, whatever conditionals surround it. Return
 * true if it is certain that no makefile sets SHELL. */
bool make_guess_shell (const make_process *of, text *to);

/* Return true if make takes this value of SHELL for a POSIX shell. */
bool make_knows_shell (const char *shell);
/* Add the words of a value of SHELL, each with a NUL byte, and return their number. Single quotes, backslashes and
 * leading assignments work as in make. */
size_t make_split_shell (const char *shell, text *to);
/* Remove the blanks and the prefixes @, - and + from each line of a recipe. With .ONESHELL, make does that only for
 * shells whose names it knows. */
void make_strip_prefixes (char *recipe);

/* Return true if this process has inherited the pipe of a jobserver, which make passes only to recursive recipes. */
bool make_has_passed_jobserver (void);
/* Add "MAKEFLAGS=VALUE" for a remote host, without the variables that look like secrets. */
void make_add_flags (text *to);

#endif
