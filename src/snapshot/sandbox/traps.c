/* Acts on the instructions that code/traps.h has found. Each gets a breakpoint once its page is mapped.
 *
 * An item that depends on its thread stops. So does one that reads the outputs of other items while it holds a lock,
 * because it would not see their changes. For that time, the pages with such outputs are inaccessible. Any other access
 * to these pages is executed as a single step.
 *
 * No access goes unchecked. If an item takes too many locks to follow them, the rest of its chunk is watched
 * continuously, as if it always held one. If watching is too slow in either way, the item runs freely and stops at its
 * end, so that one which spins is still reported as waiting. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <string.h>

#include "base/number.h"

enum { BREAKPOINT = 0xcc, TRAP_FLAG = 0x100 };
/* Steps may take a fixed time and a part of the sandbox's CPU time: before the items are watched continuously, and
 * before they stop. */
enum {
    FOLLOWING_NS = 100000000,
    FOLLOWING_PARTS = 16,
    WATCHING_NS = 250000000,
    WATCHING_PARTS = 4
};
enum { FEW_LOCKS = 16 };     /* of an item, which are always followed */
enum { SIGNALS_NS = 10000 }; /* of a step, outside of the handlers that time it */

typedef struct breakpoint {
    const pxi_trap *trap;
    uintptr_t at;
    bool is_set, is_lock;
    uint8_t code; /* that it replaces */
} breakpoint;

/* ---- breakpoints ------------------------------------------------------------------------------ */

static void set (breakpoint *one, bool is_set)
{
    if (one->is_set == is_set)
        return;
    if (is_set)
        one->code = *(const uint8_t *)one->at;
    pxi_sandbox_overwrite (one->at, is_set ? &(uint8_t){BREAKPOINT} : &one->code, 1);
    one->is_set = is_set;
}

/* Call it during a step. */
static bool has_time (int64_t free_ns, int64_t n_parts)
{
    return SANDBOX->locks.spent_ns < free_ns + SANDBOX->locks.step_ns / n_parts;
}

void pxi_traps_update (void)
{
    locks *self = &SANDBOX->locks;
    if (self->is_stepping || self->is_updating ||
        SANDBOX->breakpoints.end == SANDBOX->breakpoints.begin)
        return;
    self->is_updating = true;
    const bool follows_locks = !self->is_continuous && !self->has_given_up;
    EACH_IN (breakpoint, at, &SANDBOX->breakpoints) {
        if ((!at->is_lock || follows_locks) && pxi_pager_is_mapped (at->at))
            set (at, true);
    }
    self->is_updating = false;
}

static bool has_outputs (void)
{
    for (const pxi_loop *loop = SANDBOX->loop; loop; loop = loop->outer) {
        PXI_EACH_MEMORY (at, &loop->def) {
            if (at->kind != PX_MEMORY_SCRATCH)
                return true;
        }
    }
    return false;
}

/* Serial code shares a variable only with the caller's thread. If other local threads run items too, a sandbox is like
 * one of them. */
static bool is_exempt (const pxi_trap *trap)
{
    if (trap->kind > PXI_TRAP_CALLERS_VARIABLE)
        return false;
    for (const pxi_loop *loop = SANDBOX->loop; loop; loop = loop->outer) {
        PXI_EACH_MEMORY (at, &loop->def) {
            if (at->kind == PX_MEMORY_SCRATCH &&
                loop->thread + trap->distance - (uintptr_t)at->address < at->size)
                return true;
        }
        if (!loop->outer && !loop->is_ordered && trap->kind == PXI_TRAP_CALLERS_VARIABLE)
            return true;
    }
    return false;
}

void pxi_traps_start (void)
{
    const pxi_snapshot_plan *plan = SANDBOX->plan;
    const bool watches_locks = plan->n_traps && has_outputs ();
    SANDBOX->locks.is_updating = true;
    for (size_t i = 0; i < plan->n_traps; i++) {
        const pxi_trap *trap = &plan->traps[i];
        const breakpoint one = {trap, trap->at, .is_lock = trap->kind >= PXI_TRAP_LOCK};
        if (one.is_lock ? watches_locks : !is_exempt (trap))
            *(breakpoint *)pxi_sandbox_grow (&SANDBOX->breakpoints, sizeof one) = one;
    }
    SANDBOX->locks.is_updating = false;
    pxi_traps_update ();
}

/* ---- outputs ---------------------------------------------------------------------------------- */

typedef void output_fn (pxi_extent bytes, void *context);

/* Visit the outputs of all items of the loop, and of the loops around it. */
static void each_output (output_fn *visit, void *context)
{
    pxi_extent row;
    for (const pxi_loop *loop = SANDBOX->loop; loop; loop = loop->outer) {
        PXI_EACH_MEMORY (at, &loop->def) {
            if (at->kind == PX_MEMORY_ANYWHERE)
                visit (pxi_memory_array (at), context);
            for (pxi_rows rows = pxi_rows_of (at, loop->def.begin, loop->def.end);
                 pxi_rows_next (&rows, &row);)
                visit (row, context);
        }
    }
}

static void select_pages (pxi_extent bytes, void *unused)
{
    pxi_pager_select (bytes, true);
}

/* The whole pages of the chunk's rows are nobody else's. */
static void select_foreign_pages (void)
{
    each_output (select_pages, NULL);
    EACH_IN (const declared_row, row, &SANDBOX->rows)
        pxi_pager_select ((pxi_extent){PXI_PAGE_OF (row->bytes.begin + PXI_PAGE - 1),
                                       PXI_PAGE_OF (row->bytes.end)},
                          false);
}

static void clear_if_within (pxi_extent bytes, void *address_p)
{
    uintptr_t *address = address_p;
    if (*address >= bytes.begin && *address < bytes.end)
        *address = 0;
}

static bool is_foreign (uintptr_t address)
{
    EACH_IN (const declared_row, row, &SANDBOX->rows) {
        if (address >= row->bytes.begin && address < row->bytes.end)
            return false;
    }
    each_output (clear_if_within, &address);
    return !address;
}

/* Return the elements of the arrays with PX_MEMORY_ANYWHERE that contain an address, or an empty extent. */
static pxi_extent element_at (uintptr_t address)
{
    pxi_extent all = {address, address};
    PXI_EACH_MEMORY (at, &SANDBOX->loop->def) {
        if (at->kind != PX_MEMORY_ANYWHERE || address < pxi_memory_array (at).begin ||
            address >= pxi_memory_array (at).end)
            continue;
        const uintptr_t begin = address - (address - (uintptr_t)at->address) % at->size;
        all = (pxi_extent){pxi_min (all.begin, begin), pxi_max (all.end, begin + at->size)};
    }
    return all;
}

static bool has_changed (pxi_extent bytes)
{
    for (uintptr_t at = bytes.begin, end; at < bytes.end; at = end) {
        end = pxi_min (PXI_PAGE_OF (at) + PXI_PAGE, bytes.end);
        if (pxi_audit_find_change ((pxi_extent){at, end}) < end)
            return true;
    }
    return false;
}

/* The submitter validates the elements that an item changes, so it may read these. */
static void check_elements (void)
{
    area *read = &SANDBOX->locks.read;
    EACH_IN (const uintptr_t, address, read) {
        if (!has_changed (element_at (*address)))
            pxi_audit_stop (PXI_STOP_LOCKED, *address, NULL);
    }
    read->end = read->begin;
}

static void check_read (uintptr_t address, const ucontext_t *context)
{
    if (!is_foreign (address))
        return;
    if (element_at (address).end == address)
        pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_LOCKED, .address = address}, context);
    *(uintptr_t *)pxi_sandbox_grow (&SANDBOX->locks.read, sizeof address) = address;
}

/* ---- critical sections ------------------------------------------------------------------------ */

static void hide (bool is_hidden)
{
    if (SANDBOX->locks.is_hidden != is_hidden)
        pxi_pager_hide (is_hidden);
    SANDBOX->locks.is_hidden = is_hidden;
}

void pxi_traps_end_section (void)
{
    locks *self = &SANDBOX->locks;
    const bool was_continuous = self->is_continuous;
    self->depth = 0;
    self->is_continuous = false;
    hide (false);
    if (was_continuous)
        pxi_traps_update ();
}

void pxi_traps_end_item (void)
{
    const locks *self = &SANDBOX->locks;
    if ((!self->depth || self->is_continuous) && self->read.end == self->read.begin &&
        !self->has_given_up)
        return;
    pxi_traps_end_section ();
    check_elements ();
    if (self->has_given_up)
        pxi_sandbox_report (&SANDBOX->locks.unwatched);
}

static void prepare_step (void)
{
    SANDBOX->locks.step_ns = pxi_sandbox_clock_ns (CLOCK_THREAD_CPUTIME_ID);
    SANDBOX->locks.is_stepping = true;
    hide (false);
}

static void begin_step (ucontext_t *context)
{
    locks *self = &SANDBOX->locks;
    if (!self->has_given_up && SANDBOX->item != SANDBOX->item_end &&
        !has_time (WATCHING_NS, WATCHING_PARTS)) {
        self->has_given_up = true;
        self->unwatched.kind = PXI_STOP_UNWATCHED;
        pxi_sandbox_trace (&self->unwatched.trace, context);
    }
    context->uc_mcontext.gregs[REG_EFL] |= TRAP_FLAG;
}

static void end_step (ucontext_t *context)
{
    locks *self = &SANDBOX->locks;
    context->uc_mcontext.gregs[REG_EFL] &= ~(greg_t)TRAP_FLAG;
    self->is_stepping = false;
    pxi_traps_update ();
    hide ((self->depth > 0 || self->is_continuous) && !self->has_given_up);
    self->spent_ns += pxi_sandbox_clock_ns (CLOCK_THREAD_CPUTIME_ID) - self->step_ns + SIGNALS_NS;
}

/* The section of a barrier ends only with its item. */
static void count_lock (pxi_trap_kind kind)
{
    sandbox *all = SANDBOX;
    locks *self = &all->locks;
    if (kind == PXI_TRAP_UNLOCK || all->item == all->item_end) {
        self->depth -= self->depth > 0;
        return;
    }
    if (self->selected != all->chunk.begin + 1)
        select_foreign_pages ();
    self->selected = all->chunk.begin + 1;
    self->depth++;
    self->n_taken = self->item == all->item ? self->n_taken + 1 : 1;
    self->item = all->item;
    self->is_continuous |= self->n_taken > FEW_LOCKS && !has_time (FOLLOWING_NS, FOLLOWING_PARTS);
}

static bool meet_breakpoint (ucontext_t *context)
{
    greg_t *next = &context->uc_mcontext.gregs[REG_RIP];
    EACH_IN (breakpoint, at, &SANDBOX->breakpoints) {
        if (!at->is_set || at->at + 1 != (uintptr_t)*next)
            continue;
        --*next;
        prepare_step ();
        if (!at->is_lock) {
            pxi_stop stop = {PXI_STOP_THREAD, at->trap->kind, .address = at->trap->user};
            memcpy (stop.path, at->trap->name, sizeof at->trap->name);
            pxi_sandbox_stop (&stop, context);
        }
        count_lock (at->trap->kind);
        set (at, false);
        begin_step (context);
        return true;
    }
    return false;
}

bool pxi_traps_handle (int signal, const siginfo_t *info, bool is_write, ucontext_t *context)
{
    locks *self = &SANDBOX->locks;
    const uintptr_t address = (uintptr_t)info->si_addr;
    if (signal == SIGTRAP && self->is_stepping && info->si_code == TRAP_TRACE) {
        end_step (context);
        return true;
    }
    if (signal != SIGSEGV || !self->is_hidden)
        return signal == SIGTRAP && meet_breakpoint (context);
    prepare_step ();
    if (!is_write && address)
        check_read (address, context);
    begin_step (context);
    return true;
}

#endif
