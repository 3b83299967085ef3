/* Numbers belong to no thread, because items run on the team, on the pool's fibers, and in any number of the program's
 * own threads. An item takes a free number when it first asks for one, so programs that never ask never wait.
 *
 * There is one number more than a loop has threads. A serial loop in another thread therefore always makes progress,
 * even if each item of the parallel loop waits for such a thread.
 *
 * If an outer item has a number, an inner item that asks for one may want that item's buffer, or a buffer that no other
 * item uses. Both are right if inner items borrow the outer number one at a time. */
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
static atomic_bool is_taken[PXI_CPUS_MAX + 1], was_asked;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t freed;
static bool has_condition, has_explained; /* under the lock */

/* Items call pxi_slot_number () too often for a lookup by the dynamic linker. */
static _Thread_local __attribute__ ((tls_model ("initial-exec"))) struct {
    pxi_item_scope scope;
    bool is_sandbox;
    uint32_t last_number; /* is tried first, so that a buffer stays in the cache of one CPU */
} thread;

/* NULL = the thread runs no task. */
static pxi_fiber *own_fiber (void)
{
    return (pxi_fiber *)(void *)px_call_stack_inline ();
}

/* The state of a task belongs to its fiber, which may wait, and continue in another thread. */
static pxi_item_scope *own_scope (void)
{
    pxi_fiber *fiber = own_fiber ();
    return fiber ? &fiber->loop_scope : &thread.scope;
}

static pxi_slot_loan *loan_of (const pxi_item_scope *scope)
{
    return scope->loop ? scope->loop->loan : NULL;
}

static bool try_to_take (pxi_slot_loan *loan, uint32_t *number)
{
    if (loan) {
        *number = loan->number;
        return !atomic_exchange (&loan->is_taken, true);
    }
    for (uint32_t i = 0, n = count; i < n; i++) {
        *number = (thread.last_number + i) % n;
        if (!is_taken[*number] && !atomic_exchange (&is_taken[*number], true))
            return true;
    }
    return false;
}

static uint32_t await_number (pxi_slot_loan *loan)
{
    const uint64_t until_ns = pxi_clock_ns () + EXPLAINED_NS;
    uint32_t number;
    pthread_mutex_lock (&lock);
    if (!has_condition)
        pxi_wait_init_condition (&freed);
    has_condition = true;
    n_waiting++;
    while (!try_to_take (loan, &number)) {
        if (!pxi_wait (&lock, &freed, has_explained || loan ? PX_FOREVER : until_ns) &&
            !has_explained) {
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

static __attribute__ ((noinline)) uint32_t take (pxi_slot_loan *loan, pxi_threads_fn *count_threads)
{
    uint32_t number;
    pxi_slots_count (count_threads);
    if (!was_asked)
        was_asked = true;
    if (!try_to_take (loan, &number))
        number = await_number (loan);
    pxi_tsan_acquire (&is_taken[number]);
    return thread.last_number = number;
}

static void give_back (pxi_slot_loan *loan, uint32_t number)
{
    pxi_tsan_release (&is_taken[number]);
    *(loan ? &loan->is_taken : &is_taken[number]) = false;
    if (!n_waiting)
        return;
    pthread_mutex_lock (&lock);
    pthread_cond_broadcast (&freed);
    pthread_mutex_unlock (&lock);
}

/* Garbage collectors and interpreters expect a thread to stay on its stack, and a task stays on its own. */
void pxi_slot_call (const pxi_loop *loop, pxi_items_fn *function, void *context)
{
    pxi_item_scope *scope = own_scope ();
    const pxi_item_scope outer = *scope;
    const bool keeps_number = !loop && outer.state != OUTSIDE;
    *scope = (pxi_item_scope){keeps_number ? outer.state : UNNUMBERED, loop};
    if (outer.state != OUTSIDE || own_fiber ())
        function (context);
    else
        pxi_item_stack_call (function, context);
    if (!keeps_number && scope->state >= NUMBERED)
        give_back (loan_of (scope), scope->state - NUMBERED);
    *scope = (pxi_item_scope){keeps_number ? scope->state : outer.state, outer.loop};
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

void pxi_slot_run (pxi_loop *loop, uint64_t begin, uint64_t end)
{
    pxi_slot_call (loop, run_units, &(units){loop, begin, end});
}

const pxi_loop *pxi_slot_loop (void)
{
    return own_scope ()->loop;
}

pxi_slot_loan *pxi_slot_lend (pxi_slot_loan *loan)
{
    const pxi_item_scope *scope = own_scope ();
    *loan = (pxi_slot_loan){.number = scope->state - NUMBERED};
    return scope->state >= NUMBERED ? loan : loan_of (scope);
}

bool pxi_slot_is_in_sandbox (void)
{
    return thread.is_sandbox;
}

bool pxi_slot_is_in_item (void)
{
    return own_scope ()->state != OUTSIDE;
}

uint32_t pxi_slot_number (pxi_threads_fn *count_threads)
{
    pxi_item_scope *scope = own_scope ();
    if (scope->state == UNNUMBERED)
        scope->state = NUMBERED + take (loan_of (scope), count_threads);
    return scope->state == OUTSIDE ? 0 : scope->state - NUMBERED;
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
    own_scope ()->loop = NULL; /* its inner loops have no team here */
    for (uint32_t number = 0; number < count; number++)
        is_taken[number] = own_scope ()->state == NUMBERED + number;
}

bool pxi_slot_reserve (pxi_loop *loop)
{
    uint32_t number;
    if (loop->loan)
        return true;
    if (!try_to_take (NULL, &number))
        return !was_asked;
    loop->reserved_slot = number + 1;
    return true;
}

void pxi_slot_release (pxi_loop *loop)
{
    if (loop->reserved_slot)
        give_back (NULL, loop->reserved_slot - 1);
    loop->reserved_slot = 0;
}

/* The buffers of items that were running at the snapshot are half written. If those items had all numbers, an item
 * that asks for one waits, and so stops. */
void pxi_slot_enter_sandbox (const pxi_loop *loop)
{
    uint32_t number = 0;
    while (number < count && is_taken[number] && number + 1 != loop->reserved_slot)
        number++;
    if (loop->loan)
        number = loop->loan->is_taken ? count : loop->loan->number;
    thread.scope = (pxi_item_scope){number < count ? NUMBERED + number : UNNUMBERED, loop};
    thread.is_sandbox = true;
}

pxi_extent pxi_slot_variable (void)
{
    return (pxi_extent){(uintptr_t)&thread, (uintptr_t)(&thread + 1)};
}
