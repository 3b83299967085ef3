/* The set-up of a sandbox, its loop over chunks, and its results.
 *
 * Until the first handlers are installed and glibc is adapted to this CPU, no function of another library may be
 * called, since binding it writes to the snapshot. */
#include "snapshot/sandbox/state.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>

#include "base/number.h"
#include "snapshot/locals.h"
#include "snapshot/probe.h"
#include "snapshot/slot.h"

enum { GROWTH = 1 << 20 };

static void map (uintptr_t address, size_t size)
{
    NEED (SYS_mmap, address, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED,
          -1);
}

void *pxi_sandbox_grow (area *of, uint64_t size)
{
    const uintptr_t begin = of->end;
    if (size > of->limit - begin)
        pxi_sandbox_need (-ENOMEM);
    of->end += size;
    if (of->end > of->mapped_end) {
        const size_t more = (of->end - of->mapped_end + GROWTH - 1) / GROWTH * GROWTH;
        map (of->mapped_end, more);
        of->mapped_end += more;
    }
    return (void *)begin;
}

/* ---- results ---------------------------------------------------------------------------------- */

static void begin_result (void)
{
    SANDBOX->result.end = SANDBOX->result.begin;
    SANDBOX->last_note = NULL;
    pxi_sandbox_grow (&SANDBOX->result, sizeof (pxi_chunk_result));
}

/* Text, elements and addresses continue the previous note if they can, because they come in small pieces. */
void *pxi_sandbox_note (pxi_chunk_note_kind kind, uint64_t where, uint64_t size)
{
    pxi_chunk_note *note = SANDBOX->last_note;
    uint64_t before = 0;
    if ((kind == PXI_CHUNK_TEXT || kind == PXI_CHUNK_ELEMENTS || kind == PXI_CHUNK_UNDECLARED) &&
        note && note->kind == kind && note->where == where) {
        before = note->size;
        SANDBOX->result.end = (uintptr_t)note;
    }
    note = pxi_sandbox_grow (&SANDBOX->result, pxi_chunk_note_size (kind, before + size));
    *note = (pxi_chunk_note){kind, (uint32_t)(before + size), where};
    SANDBOX->last_note = note;
    return (char *)(note + 1) + before;
}

static void send_result (uint32_t outcome, uint64_t run_ns)
{
    const area *bytes = &SANDBOX->result;
    pxi_chunk_result *result = (pxi_chunk_result *)bytes->begin;
    result->size = bytes->end - bytes->begin;
    result->run_ns = run_ns;
    result->outcome = outcome;
    result->inner_ns = SANDBOX->inner_ns;
    pxi_sandbox_write (result, result->size);
    if (outcome != PXI_CHUNK_DONE)
        CALL (SYS_exit_group, 0);
}

void pxi_sandbox_trace (pxi_item_trace *trace, const ucontext_t *context)
{
    enum { FRAMES_MAX = 2 * PXI_STOP_FRAMES };
    void *frames[FRAMES_MAX];
    trace->item = SANDBOX->item;
    trace->end = SANDBOX->item_end;
    trace->frames[0] = context ? (uint64_t)context->uc_mcontext.gregs[REG_RIP]
                               : (uintptr_t)__builtin_return_address (0);
    trace->n_frames = 1;
    if (SANDBOX->is_tracing)
        return;
    SANDBOX->is_tracing = true;
    int n = SANDBOX->plan->backtrace (frames, FRAMES_MAX), at = 0;
    SANDBOX->is_tracing = false;
    n -= n < FRAMES_MAX ? SANDBOX->outer_frames : 0;
    while (at < n && (uintptr_t)frames[at] != trace->frames[0])
        at++;
    while (++at < n && trace->n_frames < PXI_STOP_FRAMES)
        trace->frames[trace->n_frames++] = (uintptr_t)frames[at] - 1; /* within the call */
}

void pxi_sandbox_report (pxi_stop *stop)
{
    pxi_traps_end_section ();
    begin_result ();
    memcpy (pxi_sandbox_note (PXI_CHUNK_STOP, 0, sizeof *stop), stop, sizeof *stop);
    if (stop->kind == PXI_STOP_WRITE)
        pxi_objects_note_undeclared ();
    send_result (PXI_CHUNK_STOPPED, 0);
    __builtin_unreachable ();
}

/* If the unwinder crashes on a damaged stack, the first stop is reported without its outer frames. */
void pxi_sandbox_stop (pxi_stop *stop, const ucontext_t *context)
{
    pxi_traps_end_section ();
    if (!SANDBOX->stop) {
        SANDBOX->stop = stop;
        pxi_sandbox_trace (&stop->trace, context);
    }
    pxi_sandbox_report (SANDBOX->stop);
}

/* ---- signals ---------------------------------------------------------------------------------- */

/* Compilers emit ud2 and ud1 to trap on purpose. */
static bool is_trap (const uint8_t *instruction)
{
    instruction += instruction[0] == 0x67;
    return instruction[0] == 0x0f && (instruction[1] == 0x0b || instruction[1] == 0xb9);
}

static __attribute__ ((noinline)) void crash (int signal, uintptr_t address, void *context)
{
    const pxi_region *region = signal == SIGSEGV ? pxi_pager_region (address) : NULL;
    pxi_stop stop = {.kind = PXI_STOP_CRASH, .number = (uint32_t)signal, .address = address};
    if (region && region->flags >= PXI_REGION_EXCLUDED) {
        stop.kind = PXI_STOP_EXCLUDED;
        stop.number = (uint32_t)region->flags;
    }
    if (region && region->flags == PXI_REGION_WITHHELD)
        memcpy (stop.path, (const char *)region->begin - PXI_PAGE, sizeof stop.path);
    pxi_sandbox_stop (&stop, context);
}

static void on_fault (int signal, siginfo_t *info, void *context)
{
    enum { IS_WRITE = 2 };
    const greg_t *registers = ((const ucontext_t *)context)->uc_mcontext.gregs;
    if (pxi_probe_recover (signal, context))
        return;
    const uintptr_t address = (uintptr_t)info->si_addr;
    const bool is_missing = signal == SIGSEGV && info->si_code == SEGV_MAPERR;
    const bool is_write = (is_missing || (signal == SIGSEGV && info->si_code == SEGV_ACCERR)) &&
                          (registers[REG_ERR] & IS_WRITE);
    if (SANDBOX->is_ready && pxi_traps_handle (signal, info, is_write, context))
        return;
    if (is_write && pxi_audit_fault (address, context))
        return;
    if (!is_write && is_missing && pxi_pager_map ((pxi_extent){address, address + 1})) {
        if (SANDBOX->is_ready && (pxi_pager_region (address)->flags & PROT_EXEC))
            pxi_traps_update ();
        return;
    }
    if (signal == SIGILL && pxi_cpu_emulate (&SANDBOX->plan->dispatch, context))
        return;
    if (signal == SIGTRAP && pxi_patch_breakpoint (context))
        return;
    if (signal == SIGILL && !is_trap (info->si_addr))
        pxi_cpu_refuse (&SANDBOX->plan->dispatch, address);
    crash (signal, address, context);
}

/* ---- set-up ----------------------------------------------------------------------------------- */

/* The submitter prints what the stream had buffered. Another of its threads may have held the lock. */
static void unbuffer (FILE *stream)
{
    __fsetlocking (stream, FSETLOCKING_BYCALLER);
    __fpurge (stream);
    setvbuf (stream, NULL, _IONBF, 0);
}

/* Items may allocate any amount. If memory runs out, the kernel should kill a sandbox, and not the peer. */
static void prefer_being_killed (void)
{
    static const char most[] = "1000";
    const long fd = CALL (SYS_open, "/proc/self/oom_score_adj", O_WRONLY);
    if (fd >= 0) {
        CALL (SYS_write, fd, most, sizeof most - 1);
        CALL (SYS_close, fd);
    }
}

static area list_area (unsigned index)
{
    const uintptr_t begin = LISTS_ADDRESS + index * LIST_SIZE;
    return (area){begin, begin, begin, begin + LIST_SIZE};
}

static void set_up (const pxi_snapshot_plan *plan, const pxi_sandbox_start *start)
{
    static const int signals[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP};
    sandbox *self = SANDBOX;
    map (STATE_ADDRESS, sizeof *self);
    pxi_sandbox_read (&self->chunk, sizeof self->chunk); /* it precedes the replies to requests */
    self->plan = plan;
    self->start = start;
    self->dirty = (area){DIRTY_ADDRESS, DIRTY_ADDRESS, DIRTY_ADDRESS, RESULT_ADDRESS};
    self->result = (area){RESULT_ADDRESS, RESULT_ADDRESS, RESULT_ADDRESS, HEAP_ADDRESS};
    const uintptr_t heap = pxi_max (start->inherited.heap.end, HEAP_ADDRESS);
    self->heap = (area){heap, heap, heap, HEAP_LIMIT};
    self->rows = list_area (0);
    self->objects.blocks = list_area (1);
    self->objects.parts = list_area (2);
    self->objects.pointees = list_area (3);
    self->segments = list_area (4);
    self->sites = list_area (5);
    self->levels = list_area (6);
    self->received = list_area (7);
    self->breakpoints = list_area (8);
    self->locks.read = list_area (9);
    pxi_inner_start_clock ();
    const stack_t stack = {.ss_sp = self->signal_stack, .ss_size = sizeof self->signal_stack};
    NEED (SYS_sigaltstack, &stack);
    for (size_t i = 0; i < sizeof signals / sizeof *signals; i++)
        pxi_sandbox_handle (signals[i], on_fault);
    self->loop = self->innermost =
        start->inherited.loop ? (const pxi_loop *)start->inherited.loop : plan->loop;
    pxi_cpu_adapt (&plan->dispatch);
    pxi_patch_all ();
    prefer_being_killed ();
    pxi_sandbox_filter_calls ();
    pxi_sandbox_inherit ();
    pxi_watch_start ();
    begin_result ();
    pxi_owned_search ();
    unbuffer (stdout);
    unbuffer (stderr);
    if (!start->inherited.loop) {
        pxi_slot_enter_sandbox (plan->loop);
        pxi_locals_write (plan->loop->locals);
    }
    self->is_ready = true;
    pxi_traps_start ();
}

/* ---- chunks ----------------------------------------------------------------------------------- */

typedef struct packing {
    px_packing base;
    pxi_chunk_note_kind kind;
    uint64_t where;
    pxi_extent bytes;
} packing;

static void *reserve (px_packing *base, int is_broadcast, size_t size)
{
    packing *to = (packing *)base;
    void *bytes = pxi_sandbox_note (to->kind, to->where, size);
    to->bytes = (pxi_extent){(uintptr_t)bytes, (uintptr_t)bytes + size};
    return bytes;
}

bool pxi_sandbox_pack (pxi_chunk_note_kind kind, uint64_t where, int64_t begin, int64_t end,
                       void *total, pxi_extent *packed)
{
    const px_loop *def = &SANDBOX->loop->def;
    packing to = {.base.reserve = reserve, .kind = kind, .where = where};
    const bool is_packed = !def->pack (def->context, begin, end, total, &to.base);
    *packed = to.bytes;
    return is_packed;
}

static __attribute__ ((noinline)) bool run_items (const px_loop *def, int64_t begin, int64_t end,
                                                  void *total)
{
    void *frames[PXI_STOP_FRAMES];
    sandbox *self = SANDBOX;
    bool goes_on = true;
    if (!self->outer_frames)
        self->outer_frames = SANDBOX->plan->backtrace (frames, PXI_STOP_FRAMES);
    for (self->item = begin; goes_on && self->item < end; self->item = self->item_end) {
        self->item_end =
            self->item + (int64_t)pxi_min (self->chunk.step, (uint64_t)(end - self->item));
        goes_on = !def->run (def->context, self->item, self->item_end, total);
        pxi_traps_end_item ();
    }
    pxi_traps_end_section ();
    return goes_on;
}

/* Run units that have one total. False: a function has ended the loop. */
static bool run_units (const pxi_loop *loop, uint64_t unit, uint64_t end_unit)
{
    const px_loop *def = &loop->def;
    const int64_t begin = pxi_loop_item (loop, unit), end = pxi_loop_item (loop, end_unit);
    pxi_extent packed = {0, 0};
    void *total = def->make_total ? def->make_total (def->context) : NULL;
    if (!run_items (def, begin, end, total) ||
        (pxi_loop_packs_units (def) &&
         !pxi_sandbox_pack (PXI_CHUNK_PACKED, unit, begin, end, total, &packed)) ||
        (total && def->survey && !pxi_objects_check_total (def, begin, end, total, packed)))
        return false;
    if (total)
        def->free_total (def->context, total);
    if (!def->survey || SANDBOX->objects.parts.end == SANDBOX->objects.parts.begin)
        pxi_outputs_check_pointers ((const void *)packed.begin, packed.end - packed.begin, false);
    return true;
}

static int64_t work_ns (void)
{
    return pxi_sandbox_clock_ns (CLOCK_MONOTONIC) + SANDBOX->work_offset_ns;
}

static void run_chunk (const pxi_loop *loop, const pxi_loop_chunk *chunk)
{
    const uint64_t step = loop->def.make_total ? 1 : chunk->end - chunk->begin;
    const int64_t began_ns = work_ns ();
    SANDBOX->share_ns = began_ns - SANDBOX->work_offset_ns;
    SANDBOX->inner_ns = 0;
    SANDBOX->n_first_siblings = chunk->n_siblings;
    pxi_watch_reset ();
    pxi_traps_update ();
    begin_result ();
    const int64_t begin = pxi_loop_item (loop, chunk->begin),
                  end = pxi_loop_item (loop, chunk->end);
    bool goes_on = true;
    pxi_objects_begin (&loop->def, begin, end);
    pxi_outputs_begin (begin, end);
    fesetenv (&loop->modes);
    for (uint64_t unit = chunk->begin; goes_on && unit < chunk->end; unit += step)
        goes_on = run_units (loop, unit, unit + step);
    if (!goes_on || !pxi_objects_end (&loop->def, begin, end)) {
        begin_result ();
        send_result (PXI_CHUNK_ENDS_LOOP, 0);
    }
    pxi_audit_reset ();
    pxi_tally_flush ();
    pxi_outputs_add_checksums ();
    send_result (PXI_CHUNK_DONE, (uint64_t)(work_ns () - began_ns));
}

static void run_chunks (void *unused)
{
    for (;;) {
        run_chunk (SANDBOX->loop, &SANDBOX->chunk);
        pxi_sandbox_read (&SANDBOX->chunk, sizeof SANDBOX->chunk);
    }
}

/* If there is no memory for a stack like the submitter's, an item that needs it crashes, and runs on the submitter. */
static void map_item_stack (void)
{
    enum { USUAL_SIZE = 256 << 20 };
    const pxi_inherited *inherited = &SANDBOX->start->inherited;
    const uintptr_t end = inherited->loop ? inherited->stack_floor : ITEM_STACK_END;
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED | MAP_NORESERVE;
    size_t size = pxi_max (pxi_item_stack_size (), USUAL_SIZE);
    if (CALL (SYS_mmap, end - size, size, pxi_item_stack_protection (), flags, -1) < 0) {
        size = USUAL_SIZE;
        NEED (SYS_mmap, end - size, size, PROT_READ | PROT_WRITE, flags, -1);
    }
    SANDBOX->stack = (pxi_extent){end - size, end};
}

void pxi_sandbox_main (const pxi_snapshot_plan *plan, const pxi_sandbox_start *start)
{
    set_up (plan, start);
    map_item_stack ();
    pxi_item_stack_switch (NULL, run_chunks, (void *)SANDBOX->stack.end);
    __builtin_unreachable ();
}
