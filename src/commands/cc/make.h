/* The conventions of GNU make for its SHELL, as far as peer-sh needs them. */
#ifndef PXI_COMMANDS_CC_MAKE_H
#define PXI_COMMANDS_CC_MAKE_H

#include "commands/protocol/shell.h"

/* Return true if the parent process is make. The next three functions are only for that case. */
bool make_is_parent (void);
/* Return true if standard output is that of make itself. Otherwise make collects it, for $(shell) or --output-sync. */
bool make_shares_output (void);
/* Add the shell that the makefile asks for, with its options. SHELL on the command line has overridden it. */
void make_find_shell (text *to);
/* Remove the blanks and the prefixes @, - and + from each line of a recipe. With .ONESHELL, make does that only for
 * shells whose names it knows. */
void make_strip_prefixes (char *recipe);

/* Return true if this process has inherited the pipe of a jobserver, which make passes only to recursive recipes. */
bool make_has_passed_jobserver (void);
/* Add "MAKEFLAGS=VALUE" for a remote host, without the variables that look like secrets. */
void make_add_flags (text *to);

#endif
