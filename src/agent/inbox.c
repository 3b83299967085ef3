/* A stack that is taken as a whole and turned over: many producers push with one compare-and-swap (Treiber, 1986; no
 * pop, so no ABA), the one consumer swaps it for an empty one.
 *
 * * A sender pushes a letter, then sets due_ns. The reader clears due_ns, then takes the letters. So no letter stays
 * beyond its time. At worst, the reader looks once for a letter that it has taken already. */
#include "agent/inbox.h"

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"
#include "base/delay.h"
#include "base/tsan.h"

void pxi_inbox_init (pxi_inbox *inbox)
{
    atomic_init (&inbox->newest, NULL);
    atomic_init (&inbox->due_ns, UINT64_MAX);
}

/* After the exchange, the reader may have freed the letter. */
void pxi_inbox_push (pxi_inbox *inbox, pxi_letter *letter, uint64_t due_ns)
{
    pxi_letter *next = atomic_load_explicit (&inbox->newest, memory_order_relaxed);
    pxi_tsan_release (inbox);
    do {
        letter->next = next;
    } while (!atomic_compare_exchange_weak (&inbox->newest, &next, letter));
    PXI_DELAY ("inbox.pushed");
    uint64_t before_ns = atomic_load (&inbox->due_ns);
    while (due_ns < before_ns && !atomic_compare_exchange_weak (&inbox->due_ns, &before_ns, due_ns))
        continue;
}

uint64_t pxi_inbox_due_ns (const pxi_inbox *inbox)
{
    return atomic_load (&inbox->due_ns);
}

pxi_letter *pxi_inbox_take (pxi_inbox *inbox)
{
    uint64_t due_ns = atomic_load_explicit (&inbox->due_ns, memory_order_relaxed);
    bool due = due_ns == 0 || (due_ns != UINT64_MAX && due_ns <= pxi_clock_ns ());
    return due ? pxi_inbox_take_all (inbox) : NULL;
}

pxi_letter *pxi_inbox_take_all (pxi_inbox *inbox)
{
    atomic_store (&inbox->due_ns, UINT64_MAX);
    PXI_DELAY ("inbox.take");
    pxi_letter *newest = atomic_exchange (&inbox->newest, NULL);
    pxi_tsan_acquire (inbox);
    pxi_letter *oldest = NULL;
    while (newest) {
        pxi_letter *next = newest->next;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    return oldest;
}
