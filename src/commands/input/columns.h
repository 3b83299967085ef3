/* --colsep: inputs are rows of a table. {1}, {2}, ... are the columns, without blanks around them. */
#ifndef PXI_COMMANDS_INPUT_COLUMNS_H
#define PXI_COMMANDS_INPUT_COLUMNS_H

#include <stdbool.h>

#include <peerexec/peer.h>

#include "commands/input/sources.h"

enum { COLUMNS_MAX = 1000 /* of a command's inputs */ };

typedef struct columns columns;

/* `separator` is an extended regular expression, in which \t is a tab. NULL: `why` says what is wrong. */
columns *columns_new (const char *separator, char why[PX_WHY_SIZE]);
void columns_free (columns **of);
/* Append the columns of a row to `to`. If `csv` is not 0, it is the separator: columns may then stand in quotes, and
 * keep their blanks. With neither `by` nor `csv`, the row is one column. False: `why` says what is wrong. */
bool columns_add (const columns *by, char csv, const char *row, inputs *to, char why[PX_WHY_SIZE]);

/* --header: the first input of each source is its name, or a row with names of columns. {NAME} is then the same as {1},
 * also as {NAME.}, {NAME/}, {NAME//} and {NAME/.}. */

/* Return the text with numbers in place of names. The caller frees it. NULL: out of memory. */
char *header_replace (const char *text, const inputs *names);

/* -I: return the text with {} in place of `mark`. A {} that is there stays text. The caller frees it. NULL: out of
 * memory. */
char *mark_replace (const char *text, const char *mark);

#endif
