/* The k-th stand-in occupies its slot while at least k members are running. The root task stands in for the last slot,
 * so it is the first to continue. */
#include "snapshot/stragglers.h"

#include "base/number.h"
#include "base/thread.h"

void pxi_stragglers_init (pxi_stragglers *of)
{
    *of = (pxi_stragglers){0};
    pxi_wait_init (&of->lock, &of->changed);
}

void pxi_stragglers_begin (pxi_stragglers *of, uint32_t slots)
{
    pthread_mutex_lock (&of->lock);
    of->slots = of->n = slots;
    of->n_stand_ins = 0;
    pthread_mutex_unlock (&of->lock);
}

void pxi_stragglers_leave (pxi_stragglers *of, uint32_t n)
{
    pthread_mutex_lock (&of->lock);
    of->n = (uint32_t)pxi_above (of->n, n);
    pthread_cond_broadcast (&of->changed);
    pthread_mutex_unlock (&of->lock);
}

static bool wait_for (pxi_stragglers *of, uint32_t n_max, uint64_t deadline_ns)
{
    pthread_mutex_lock (&of->lock);
    while (of->n > n_max && pxi_wait (&of->lock, &of->changed, deadline_ns))
        continue;
    const bool is_reached = of->n <= n_max;
    pthread_mutex_unlock (&of->lock);
    return is_reached;
}

bool pxi_stragglers_wait_until (pxi_stragglers *of, uint64_t deadline_ns)
{
    return wait_for (of, 0, deadline_ns);
}

void pxi_stragglers_await (pxi_stragglers *of, uint32_t n_max)
{
    if (of)
        wait_for (of, n_max, PX_FOREVER);
}

void pxi_stragglers_stand_in (pxi_stragglers *of)
{
    pthread_mutex_lock (&of->lock);
    const uint32_t n_before = of->n_stand_ins++;
    pthread_cond_broadcast (&of->changed);
    pthread_mutex_unlock (&of->lock);
    pxi_stragglers_await (of, n_before);
}

/* If the pool has fewer slots at the moment, this waits for members to pause instead. */
void pxi_stragglers_await_stand_ins (pxi_stragglers *of)
{
    pthread_mutex_lock (&of->lock);
    while (of->n_stand_ins < pxi_min (of->n, of->slots - 1))
        pthread_cond_wait (&of->changed, &of->lock);
    pthread_mutex_unlock (&of->lock);
}

void pxi_stragglers_await_slot (pxi_stragglers *of)
{
    if (of)
        pxi_stragglers_await (of, of->slots - 1);
}
