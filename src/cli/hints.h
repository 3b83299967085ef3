/* Advice for a word that a tool does not know: the option that was probably meant, or what to do instead. */
#ifndef PXI_CLI_HINTS_H
#define PXI_CLI_HINTS_H

#include "cli/options.h"

enum { HINT_SIZE = 160 };

/* Return `hint`, with "; " and the advice for an unknown option or configuration key; "" = there is none. `dashes`
 * goes before the names that are suggested. */
const char *hint_for_option (const option_table *table, const char *word, const char *dashes,
                             char hint[HINT_SIZE]);
/* Return the same for an argument of a tool that takes only options. There is always some advice. */
const char *hint_for_argument (const option_table *table, const char *word, char hint[HINT_SIZE]);

#endif
