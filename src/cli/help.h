/* The texts of --help and -h, which are made from a tool's table of options. */
#ifndef PXI_CLI_HELP_H
#define PXI_CLI_HELP_H

#include "cli/options.h"

/* Print --help: the examples, the usage, all options under their headings, and the epilogue. */
void help_print (const option_table *table);
/* Print -h: the first examples, the usage, and as many of the main options as fit on a screen of 24 x 80. */
void help_print_short (const option_table *table);
/* Print -h of a tool with commands, whose names `commands` lists. */
void help_print_commands (const option_table *table, const char *commands);
/* List the main options on standard error. */
void help_tell_main_options (const option_table *table);
/* Print only the beginning of --help, up to the purpose. */
void help_print_head (const option_table *table);

#endif
