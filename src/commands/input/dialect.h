/* Finds the separator and the header row of a table, which spreadsheets save in many ways. */
#ifndef PXI_COMMANDS_INPUT_DIALECT_H
#define PXI_COMMANDS_INPUT_DIALECT_H

#include "commands/input/sources.h"

enum { DIALECT_ROWS_MAX = 32 }; /* rows in which the header is searched */

typedef struct dialect {
    const sources_plan *plan;
    /* Return a row of the file without consuming it. `csv` is as in sources_plan. May block. The text is valid until
     * the next call. NULL = there is no such row, or it is malformed. */
    const char *(*peek) (void *context, size_t row, char csv);
    void *context;
    char csv;         /* result: the separator of --csv */
    size_t n_skipped; /* result: rows above the table */
} dialect;

/* Set the results. False: `why` says how the table contradicts the options. Otherwise `why` is a warning or "". */
bool dialect_detect (dialect *of, char why[PX_WHY_SIZE]);

#endif
