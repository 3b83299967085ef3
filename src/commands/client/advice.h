/* Warnings about mistakes that show only while commands run. Each is printed once. */
#ifndef PXI_COMMANDS_CLIENT_ADVICE_H
#define PXI_COMMANDS_CLIENT_ADVICE_H

#include "commands/client/queue.h"
#include "commands/protocol/protocol.h"
#include "commands/support/table.h"

struct run;

typedef struct run_advice {
    table scripts;      /* that were reported for their line ends */
    table matched;      /* the patterns of --return that have matched a file */
    int64_t start_ns;   /* Unix time before the first command */
    uint32_t n_checked; /* successful remote commands for which --return was checked */
    bool has_checked_variables;
} run_advice;

/* Check the scripts that the command line names. */
void advice_open (struct run *in);
/* Check a command whose end counts. `result` is NULL if it was cancelled. */
void advice_take_end (struct run *in, const queue_item *item, const command_result *result);
/* Print the warnings that had to wait for the last command. */
void advice_finish (struct run *in);
void advice_close (run_advice *of);

#endif
