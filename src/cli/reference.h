/* The option table of a tool as data: `TOOL --help=json`. Man pages and completion are made from it
 * (packaging/reference), so they say what the tool does. */
#ifndef PXI_CLI_REFERENCE_H
#define PXI_CLI_REFERENCE_H

#include "cli/options.h"

/* Print a table as a line of JSON. */
void reference_print (const option_table *table);
/* Print one of a tool's commands, also as a line. `takes`: the options that it takes, with blanks between them; NULL =
 * `TOOL NAME --help=json` says it. */
void reference_print_command (const char *name, const char *text, const char *takes);

#endif
