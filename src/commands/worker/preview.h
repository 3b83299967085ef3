/* Collects the new output of running commands into a QUESTION_OUTPUT (protocol/live_output.h). The attempt that asks
 * cannot serve its own command meanwhile, so the questions are limited in size and in their share of the time. Output
 * beyond that arrives later, or with the result. */
#ifndef PXI_COMMANDS_WORKER_PREVIEW_H
#define PXI_COMMANDS_WORKER_PREVIEW_H

#include "commands/protocol/live_output.h"

/* The output of one request. Zeros: none is sent. */
typedef struct preview {
    int fds[LIVE_STREAMS]; /* files that collect the streams; 0 = none */
    uint64_t base;         /* offset at which this request's output begins in them */
    uint64_t n_sent[LIVE_STREAMS];
    uint64_t n_losses; /* of the sender, when n_sent was last raised */
} preview;

/* The questions of one run in this process. Only one is under way at a time, so chunks arrive in order. */
typedef struct preview_sender {
    bool is_sending;
    uint64_t resume_ns; /* the earliest time of the next question */
    uint64_t n_losses;  /* questions without a reply */
} preview_sender;

bool preview_may_send (const preview_sender *sender, uint64_t now_ns);
/* Add the unsent output of a request to a question, which begins empty. Return true if there is any. */
bool preview_add (const preview_sender *sender, preview *from, uint64_t serial, text *question);
/* Note the end of a question. After a loss, each request sends its output again. */
void preview_note_sent (preview_sender *sender, bool has_arrived, uint64_t began_ns,
                        uint64_t now_ns);

#endif
