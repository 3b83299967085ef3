/* Mistakes in the scripts that a shell command starts, as far as its text shows them (recipe.h). */
#ifndef PXI_COMMANDS_CC_SCRIPTS_H
#define PXI_COMMANDS_CC_SCRIPTS_H

#include "commands/support/text.h"
#include "commands/support/table.h"

/* Return a warning about a script that cannot work because its lines end with CRLF; NULL = there is none. The caller
 * frees it. Each script is added to `reported`, and is not reported again. */
char *scripts_warn_of_line_ends (const char *command, table *reported);
/* Add the names of the batch system's variables that this process has, that a script mentions, and that remote commands
 * do not get. `sent` is as for variables_get (). */
void scripts_list_withheld (const char *command, char *const *sent, text *to);

#endif
