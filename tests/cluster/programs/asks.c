/* Tasks that ask their application. */
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

#include "asks.h"

static px_err ask_once (px_task *task, const ask_order *order, unsigned char *question)
{
    const void *answer;
    size_t size;
    PX_TRY (px_task_ask (task, question, order->question_size, &answer, &size));
    bool is_right = (uintptr_t)answer % 8 == 0 && size == order->answer_size &&
                    ask_is_filled (answer, size, order->seed + 1, 0);
    return is_right ? PX_OK : PX_EMALFORMED;
}

/* Ask as the order says. The result is the first error of px_task_ask (). */
static px_err ask (px_task *task, const void *input, size_t input_size)
{
    ask_order order;
    memcpy (&order, input, sizeof order);
    unsigned char *question = malloc (order.question_size + 1);
    if (!question)
        return PX_ENOMEM;
    ask_fill (question, order.question_size, order.seed);
    if (order.question_size >= sizeof order)
        memcpy (question, &order, sizeof order);
    px_err err = PX_OK;
    for (uint64_t i = 0; i < order.n && err == PX_OK; i++)
        err = ask_once (task, &order, question);
    free (question);
    uint64_t result = err;
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (ask)

typedef struct series {
    uint64_t n, n_asked, n_right;
} series;

static int next_number (void *context, const void **bytes, size_t *size)
{
    series *of = context;
    *bytes = &of->n_asked;
    *size = sizeof of->n_asked;
    return ++of->n_asked <= of->n;
}

static void take_number (void *context, const void *answer, size_t size)
{
    series *of = context;
    of->n_right += size == sizeof (uint64_t) && *(const uint64_t *)answer == of->n_right + 1;
}

/* Ask the numbers from 1 to `n`, `depth` at a time, and expect each one back. */
static px_err ask_series (px_task *task, const void *input, size_t input_size)
{
    const ask_order *order = input;
    series own = {.n = order->n};
    px_err err =
        px_task_ask_pipelined (task, (unsigned)order->depth, next_number, take_number, &own);
    uint64_t result = err == PX_OK && own.n_right != own.n ? PX_EMALFORMED : err;
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (ask_series)

static void take_seed (void *context, const void *answer, size_t size)
{
    ((series *)context)->n_right = size ? *(const unsigned char *)answer : 0;
}

/* Wait for the application, then ask one shared question, and return the first byte of its answer. */
static px_err ask_shared (px_task *task, const void *input, size_t input_size)
{
    const void *answer;
    size_t size;
    series own = {.n = 1};
    PX_TRY (px_task_ask (task, "", 0, &answer, &size));
    PX_TRY (px_task_ask_shared (task, 1, next_number, take_seed, &own));
    return px_task_return (task, &own.n_right, sizeof own.n_right);
}
PX_TASK (ask_shared)

/* Return the sum of what ASK_MANY such subtasks have got. */
static px_err ask_many_shared (px_task *task, const void *input, size_t input_size)
{
    uint64_t seeds[ASK_MANY] = {0}, sum = 0;
    PX_TRY (px_map (task, "asks.shared", ask_shared, (uint64_t[ASK_MANY]){0}, sizeof *seeds,
                    ASK_MANY, seeds, sizeof *seeds));
    for (size_t i = 0; i < ASK_MANY; i++)
        sum += seeds[i];
    return px_task_return (task, &sum, sizeof sum);
}
PX_TASK (ask_many_shared)

/* Run ask () in one subtask, `depth` levels below this one. */
static px_err ask_below (px_task *task, const void *input, size_t input_size)
{
    ask_order order;
    uint64_t result;
    memcpy (&order, input, sizeof order);
    px_task_fn *next = --order.depth ? ask_below : ask;
    PX_TRY (px_map (task, "asks.below", next, &order, sizeof order, 1, &result, sizeof result));
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (ask_below)

/* The same by ASK_MANY subtasks with seeds of their own. */
static px_err ask_many (px_task *task, const void *input, size_t input_size)
{
    ask_order orders[ASK_MANY];
    uint64_t results[ASK_MANY], result = PX_OK;
    for (uint64_t i = 0; i < ASK_MANY; i++) {
        memcpy (&orders[i], input, sizeof *orders);
        orders[i].seed += 2 * i;
    }
    PX_TRY (px_map (task, "asks.many", ask, orders, sizeof *orders, ASK_MANY, results,
                    sizeof *results));
    for (int i = 0; i < ASK_MANY; i++)
        result = result ? result : results[i];
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (ask_many)

/* The same by a subtask of a subtask. */
static px_err ask_many_below (px_task *task, const void *input, size_t input_size)
{
    uint64_t result;
    PX_TRY (px_map (task, "asks.top", ask_many, input, input_size, 1, &result, sizeof result));
    return px_task_return (task, &result, sizeof result);
}
PX_TASK (ask_many_below)
