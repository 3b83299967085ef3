#include "commands/worker/redeem.h"

#include <stdlib.h>

#include <peerexec/ask.h>

#include "commands/protocol/questions.h"

typedef struct redemption {
    record_reader unasked, untaken; /* the rest of the reply */
    text question;
    redeem_take_fn *take;
    void *context;
} redemption;

uint32_t redeem_flag (void)
{
    return px_task_ask_shared ? WANT_GRANT : 0;
}

/* The question names no command and no attempt, so it is the same on all hosts. */
static int ask_next (void *context, const void **bytes, size_t *size)
{
    redemption *of = context;
    record grant;
    do {
        if (!record_next (&of->unasked, &grant))
            return 0;
    } while (grant.kind != RECORD_GRANT);
    grant.state.n_links = 0;
    of->question.size = 0;
    text_add (&of->question, (const char *)&(question_head){.kind = QUESTION_BLOCK},
              sizeof (question_head));
    record_add (&of->question, &grant);
    *bytes = of->question.bytes;
    *size = of->question.size;
    return !of->question.failed;
}

/* Pass on the records up to the next grant, and this block in its place. */
static void take_block (void *context, const void *block, size_t size)
{
    redemption *of = context;
    for (record told; record_next (&of->untaken, &told); of->take (of->context, &told)) {
        if (told.kind == RECORD_GRANT) {
            of->take (of->context, &(record){RECORD_BLOCK, size ? 0 : BLOCK_UNREDEEMED, told.offset,
                                             told.state, told.path, block, size});
            return;
        }
    }
    of->untaken.at = of->untaken.end;
}

/* After an error the plain request fails, too, and reports it. */
void redeem_each (px_task *task, record_reader reply, redeem_take_fn *take, void *context)
{
    redemption made = {reply, reply, .take = take, .context = context};
    if (px_task_ask_shared)
        px_task_ask_shared (task, PX_ASK_AHEAD_MAX, ask_next, take_block, &made);
    free (made.question.bytes);
    while (made.untaken.at != made.untaken.end)
        take_block (&made, NULL, 0);
}
