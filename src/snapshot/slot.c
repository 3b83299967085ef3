/* Numbers belong to no thread, because items run on the team, on the pool's fibers, and in any number of the program's
 * own threads. An item takes a free number when it first asks for one, so programs that never ask never wait.
 *
 * There is one number more than a loop has threads. A serial loop in another thread therefore always makes progress,
 * even if each item of the parallel loop waits for such a thread. */
#include "snapshot/slot.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/affinity.h"
#include "base/number.h"
#include "base/thread.h"
#include "base/tsan.h"
#include "core/limits.h"
#include "exec/state.h"

/* The state of a thread or fiber. From NUMBERED on, it is NUMBERED plus the number. */
enum { OUTSIDE, UNNUMBERED, NUMBERED };
#define EXPLAINED_NS (10 * PXI_SECOND) /* a longer wait may be a deadlock */

static _Atomic uint32_t count, n_waiting;
static atomic_bool is_taken[PXI_CPUS_MAX + 1];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t freed;
static bool has_condition, has_explained; /* under the lock */

/* Items call pxi_slot_number () too often for a lookup by the dynamic linker. */
static _Thread_local __attribute__ ((tls_model ("initial-exec"))) struct {
    uint32_t state;
    uint32_t last_number; /* is tried first, so that a buffer stays in the cache of one CPU */
} thread;

/* NULL = the thread runs no task. */
static pxi_fiber *own_fiber (void)
{
    return (pxi_fiber *)(void *)px_call_stack_inline ();
}

/* The state of a task belongs to its fiber, which may wait, and continue in another thread. */
static uint32_t *own_state (void)
{
    pxi_fiber *fiber = own_fiber ();
    return fiber ? &fiber->loop_slot : &thread.state;
}

static bool try_to_take (uint32_t *number)
{
    for (uint32_t i = 0, n = count; i < n; i++) {
        *number = (thread.last_number + i) % n;
        if (!is_taken[*number] && !atomic_exchange (&is_taken[*number], true))
            return true;
    }
    return false;
}

static uint32_t await_number (void)
{
    const uint64_t until_ns = pxi_clock_ns () + EXPLAINED_NS;
    uint32_t number;
    pthread_mutex_lock (&lock);
    if (!has_condition)
        pxi_wait_init_condition (&freed);
    has_condition = true;
    n_waiting++;
    while (!try_to_take (&number)) {
        if (!pxi_wait (&lock, &freed, has_explained ? PX_FOREVER : until_ns) && !has_explained) {
            has_explained = true;
            fprintf (stderr,
                     "%s: px_loop_slot () is waiting, because loops in other threads or tasks use "
                     "all %u slot numbers. If their items wait for this loop, run fewer loops at "
                     "once, or use thread-local buffers\n",
                     program_invocation_name, (unsigned)count);
        }
    }
    n_waiting--;
    pthread_mutex_unlock (&lock);
    return number;
}

static __attribute__ ((noinline)) uint32_t take (pxi_threads_fn *count_threads)
{
    uint32_t number;
    pxi_slots_count (count_threads);
    if (!try_to_take (&number))
        number = await_number ();
    pxi_tsan_acquire (&is_taken[number]);
    return thread.last_number = number;
}

static void give_back (uint32_t number)
{
    pxi_tsan_release (&is_taken[number]);
    is_taken[number] = false;
    if (!n_waiting)
        return;
    pthread_mutex_lock (&lock);
    pthread_cond_broadcast (&freed);
    pthread_mutex_unlock (&lock);
}

void pxi_slot_call (pxi_stack_choice choice, pxi_items_fn *function, void *context)
{
    uint32_t *state = own_state ();
    if (*state != OUTSIDE) {
        function (context);
        return;
    }
    *state = UNNUMBERED;
    pxi_item_stack_call (choice, function, context);
    if (*state >= NUMBERED)
        give_back (*state - NUMBERED);
    *state = OUTSIDE;
}

typedef struct units {
    pxi_loop *loop;
    uint64_t begin, end;
} units;

static void run_units (void *context)
{
    const units *of = context;
    pxi_loop_run (of->loop, of->begin, of->end);
}

void pxi_slot_run_chunk (pxi_loop *loop, uint64_t begin, uint64_t end)
{
    pxi_slot_call (PXI_STACK_SEPARATE, run_units, &(units){loop, begin, end});
}

bool pxi_slot_is_in_item (void)
{
    return *own_state () != OUTSIDE;
}

uint32_t pxi_slot_number (pxi_threads_fn *count_threads)
{
    uint32_t *state = own_state ();
    if (*state == UNNUMBERED)
        *state = NUMBERED + take (count_threads);
    return *state == OUTSIDE ? 0 : *state - NUMBERED;
}

uint32_t pxi_slots_count (pxi_threads_fn *count_threads)
{
    const pxi_fiber *fiber = own_fiber ();
    if (!count)
        pxi_slots_fix (fiber ? fiber->pool->config.slots : count_threads ());
    return count;
}

void pxi_slots_fix (uint32_t n_threads)
{
    uint32_t none = 0;
    if (!count)
        atomic_compare_exchange_strong (&count, &none,
                                        (uint32_t)pxi_min (n_threads, PXI_CPUS_MAX) + 1);
}

void pxi_slots_after_fork (void)
{
    pthread_mutex_init (&lock, NULL);
    has_condition = false;
    n_waiting = 0;
    for (uint32_t number = 0; number < count; number++)
        is_taken[number] = *own_state () == NUMBERED + number;
}

/* The buffers of items that were running at the snapshot are half written. If those items had all numbers, an item
 * that asks for one waits, and so stops. */
void pxi_slot_enter_sandbox (void)
{
    uint32_t number = 0;
    while (number < count && is_taken[number])
        number++;
    thread.state = number < count ? NUMBERED + number : UNNUMBERED;
}
