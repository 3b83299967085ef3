/* The best value so far, as tasks see it. The call stands in the innermost functions of searches, so in the common way
 * it finds the name in the first place of the table, reads one word that seldom changes, and compares. */
#include <assert.h>
#include <math.h>

#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/wait.h"
#include "exec/watch.h"

static_assert (PX_BESTS_MAX == PXI_BESTS_MAX && PX_BEST_NAME_SIZE_MAX == PXI_BEST_NAME_SIZE - 1,
               "the header says what a table takes");

void pxi_best_begin (pxi_pool *pool)
{
    if (!pool->config.bests)
        pool->config.bests = &pool->bests;
}

/* Rare paths are functions of their own, so that the common path keeps its registers. */
#define RARE __attribute__ ((noinline))

/* The lowest number of the caller's type that `best` may rule out: never `best` itself. */
RARE static double beyond (double best, size_t precision)
{
    if (precision == sizeof (float))
        return (double)nextafterf ((float)best, INFINITY);
    double next = nextafter (best, INFINITY);
    return precision == 0 && best + 1 > next ? best + 1 : next;
}

/* A search finds a better value a few times only, and each one spares others work: the agent is told. */
RARE static double offer (pxi_pool *pool, const char *name, double value, size_t precision)
{
    double best;
    if (pxi_bests_lower (pool->config.bests, name, value, &best)) {
        pxi_notice notice = {.kind = PXI_NOTE_BETTER};
        notice.wait_ns = SOON_NS; /* the task goes on, so its thread will not run the loop next */
        pool->config.notify (pool->config.notify_context, &notice);
        pxi_waiters_wake_all (pool);
    }
    return best < value ? beyond (best, precision) : value;
}

double px_best_at (px_task *task, const char *name, double value, size_t precision)
{
    double best;
    pxi_pool *pool = task->fiber->pool;
    pxi_fiber_bind (task->fiber);
    if (!pxi_bests_peek (pool->config.bests, name, value, &best))
        return offer (pool, name, value, precision);
    if (best >= value)
        return value;
    return precision == 0 && best + 1 > best ? best + 1 : beyond (best, precision);
}
