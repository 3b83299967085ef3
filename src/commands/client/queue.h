/* The commands that are to run, in their order: numbered inputs, without those that have run before. */
#ifndef PXI_COMMANDS_CLIENT_QUEUE_H
#define PXI_COMMANDS_CLIENT_QUEUE_H

#include <peerexec/peer.h>

#include "commands/client/joblog.h"
#include "commands/client/printer.h"
#include "commands/template/template.h"
#include "commands/input/sources.h"

typedef struct queue queue;

typedef struct queue_item {
    uint64_t number; /* from 1 on */
    inputs inputs;
} queue_item;

typedef struct queue_plan {
    sources *sources; /* NULL = there are none but the commands of queue_add () */
    joblog *log;      /* its commands are skipped; NULL = none */
    /* Return a command as the log has it, which the caller frees. NULL: the log knows commands by their numbers. */
    char *(*line_of) (const void *context, const queue_item *item);
    const void *context;
    const results *results; /* those that have results are skipped; NULL = none */
    bool not_empty;         /* commands are skipped whose inputs are blank */
    bool is_shuffled;       /* numbers in the log do not identify commands */
} queue_plan;

typedef enum queue_answer {
    QUEUE_ITEM,
    QUEUE_LATER, /* the next inputs have not come yet */
    QUEUE_END,
    QUEUE_FAILED,
} queue_answer;

/* NULL: out of memory. */
queue *queue_new (const queue_plan *plan);
/* False: a thread waits for an input, and the sources are its own until the process ends. */
bool queue_free (queue **of);

/* Take a command. False: out of memory, and it is freed. */
bool queue_add (queue *to, queue_item *added);
/* Read inputs until a command is found in the log. If none is, the log knows commands by their numbers. */
queue_answer queue_find_logged (queue *of, char why[PX_WHY_SIZE]);
/* Read all inputs now. */
queue_answer queue_read_all (queue *of, char why[PX_WHY_SIZE]);
/* Have a thread read the inputs: all of them, or the next few megabytes. It calls `news` when there is something
 * again after queue_next () has found nothing. False: errno says why. */
bool queue_read_ahead (queue *of, bool all, void (*news) (void *context), void *context);

/* The caller frees the inputs. */
queue_answer queue_next (queue *of, queue_item *next, char why[PX_WHY_SIZE]);
/* Return how many commands are known, with those that are skipped. `is_whole`: there will be no more. */
uint64_t queue_count (queue *of, bool *is_whole);
uint64_t queue_skipped (const queue *of);
template_values queue_values (const queue_item *of, uint32_t slot);

#endif
