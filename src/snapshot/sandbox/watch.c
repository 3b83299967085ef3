/* Stops an item that waits for another thread by spinning or polling, as for a spin lock that was held at the snapshot.
 *
 * A sandbox has one thread. If its registers and memory return to an earlier state, and it has learnt nothing from a
 * system call in between, it will repeat these steps forever. An item that makes progress never does that, however long
 * it runs. So the state is sampled by a timer and before each sleep. Hashing all memory is slow, and is done only when
 * the registers and the top of the stack have repeated.
 *
 * A loop that counts its attempts never repeats a state. It is recognised only by the time that it spends in the
 * instruction PAUSE, which has no other use than waiting. */
#include "snapshot/sandbox/state.h"

#if defined(__x86_64__) /* other architectures have no snapshots: see absent.c */

#include <sys/mman.h>

#include "base/number.h"
#include "snapshot/probe.h"

enum {
    SAMPLE_US = 10000,        /* of CPU time; a sample takes a few microseconds */
    PATIENCE_NS = 500000000,  /* shorter items never pay for a hash of all memory */
    PAUSED_SAMPLES_MAX = 300, /* far longer than any back-off */
    HASH_COST_RATIO = 20      /* of the time between two hashes of all memory to that of one */
};

static uint64_t mix (uint64_t hash, uint64_t word)
{
    hash = (hash ^ word) * UINT64_C (0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

static uint64_t mix_bytes (uint64_t hash, const void *bytes, size_t size)
{
    for (size_t i = 0; i < size / sizeof hash; i++)
        hash = mix (hash, ((const uint64_t *)bytes)[i]);
    return hash;
}

static uint64_t mix_page (uint64_t hash, uintptr_t page)
{
    return pxi_probe_read (page) ? hash : mix_bytes (hash, (const void *)page, PXI_PAGE);
}

/* Return the page where the used part of the stack begins, which includes the red zone. */
static uintptr_t stack_page (const mcontext_t *context)
{
    enum { RED_ZONE = 128 };
    return ((uintptr_t)context->gregs[REG_RSP] - RED_ZONE) & -(uintptr_t)PXI_PAGE;
}

/* Pages that are not resident have not been written lately, and reading them would allocate memory. */
static uint64_t mix_resident (uint64_t hash, uintptr_t begin, uintptr_t end)
{
    uint8_t states[PXI_PAGE];
    for (size_t n; begin < end; begin += n * PXI_PAGE) {
        n = pxi_min ((end - begin) / PXI_PAGE, sizeof states);
        const bool has_states = CALL (SYS_mincore, begin, n * PXI_PAGE, states) == 0;
        for (size_t i = 0; i < n; i++) {
            if (!has_states || (states[i] & 1))
                hash = mix_page (hash, begin + i * PXI_PAGE);
        }
    }
    return hash;
}

static void mix_opened (void *hash, pxi_extent pages)
{
    *(uint64_t *)hash = mix_resident (*(uint64_t *)hash, pages.begin, pages.end);
}

static uint64_t mix_memory (uint64_t hash, const mcontext_t *context)
{
    const pxi_extent stack = SANDBOX->stack;
    const uintptr_t page = stack_page (context);
    pxi_pager_each_opened (mix_opened, &hash);
    hash = mix_resident (hash, SANDBOX->heap.begin, SANDBOX->heap.mapped_end);
    return mix_resident (hash, page > stack.begin && page < stack.end ? page : stack.begin,
                         stack.end);
}

/* The kernel saves the vector registers in the format of XSAVE, and notes its size in an unused part. */
static uint64_t mix_registers (uint64_t hash, const mcontext_t *context)
{
    enum { LEGACY_SIZE = 512, NOTE_AT = 464 };
    const struct _fpx_sw_bytes *note = (const void *)((const char *)context->fpregs + NOTE_AT);
    const uintptr_t stack = stack_page (context);
    hash = mix_bytes (hash, context->gregs, (REG_EFL + 1) * sizeof (greg_t));
    hash = mix_bytes (hash, context->fpregs,
                      note->magic1 == FP_XSTATE_MAGIC1 ? note->xstate_size : LEGACY_SIZE);
    return mix_page (mix_page (hash, stack), stack + PXI_PAGE);
}

static bool has_repeated (watch *self, const mcontext_t *context)
{
    const uint64_t registers = mix_registers (self->epoch, context);
    struct watched_state *seen = &self->states[registers % WATCHED_STATES];
    if (seen->registers != registers) {
        *seen = (struct watched_state){registers, 0};
        return false;
    }
    const int64_t began_ns = pxi_sandbox_clock_ns (CLOCK_MONOTONIC);
    if (!self->repeats_since_ns)
        self->repeats_since_ns = began_ns;
    if (began_ns < self->repeats_since_ns + PATIENCE_NS || began_ns < self->next_hash_ns)
        return false;
    const uint64_t before = seen->memory;
    seen->memory = mix_memory (registers, context);
    self->next_hash_ns =
        began_ns + HASH_COST_RATIO * (pxi_sandbox_clock_ns (CLOCK_MONOTONIC) - began_ns);
    return seen->memory == before;
}

/* An interrupt during a slow instruction arrives after it. */
static bool has_paused (const mcontext_t *context)
{
    const uint8_t *next = (const uint8_t *)context->gregs[REG_RIP];
    return !pxi_probe_read ((uintptr_t)next - 2) && next[-2] == 0xf3 && next[-1] == 0x90;
}

void pxi_watch_reset (void)
{
    SANDBOX->watch.epoch++;
    SANDBOX->watch.n_paused = 0;
    SANDBOX->watch.repeats_since_ns = 0;
}

void pxi_watch_sample (const ucontext_t *context)
{
    watch *self = &SANDBOX->watch;
    if (SANDBOX->item == SANDBOX->item_end)
        return;
    if (self->item != SANDBOX->item)
        pxi_watch_reset ();
    self->item = SANDBOX->item;
    self->n_paused += has_paused (&context->uc_mcontext);
    if (self->n_paused > PAUSED_SAMPLES_MAX || has_repeated (self, &context->uc_mcontext))
        pxi_sandbox_stop (&(pxi_stop){.kind = PXI_STOP_CALL, .number = SYS_sched_yield}, context);
}

static void on_timer (int signal, siginfo_t *info, void *context)
{
    pxi_watch_sample (context);
}

void pxi_watch_start (void)
{
    const struct itimerval timer = {{0, SAMPLE_US}, {0, SAMPLE_US}};
    pxi_sandbox_handle (SIGVTALRM, on_timer);
    NEED (SYS_setitimer, ITIMER_VIRTUAL, &timer);
}

#endif
