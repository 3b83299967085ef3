/* A thread can switch to a separate stack while it runs items. The size of that stack does not depend on how
 * the thread was created. Its large guard catches frames that would jump over a single
 * page. Stacks are reused, and never unmapped. There is no lock, so a child of fork () can go on using them. */
#include "snapshot/item_stack.h"

#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <ucontext.h>
#include <unistd.h>

#include "base/number.h"
#include "base/tsan.h"
#include "exec/stacks.h"

#define UNLIMITED_SIZE ((size_t)4 << 30) /* 256 threads then take 1 TiB of address space */
/* A multiple of all page sizes, and more than a function touches below its stack pointer. */
#define GRAIN ((size_t)64 << 10)
#define BLANKS " \t"

typedef struct stack {
    _Alignas(64) atomic_bool is_used;
    struct stack *next;
    char *low;
    size_t size;
} stack;

static stack *_Atomic stacks;
static _Atomic size_t size = PXI_ITEM_STACK_MIN;
static _Atomic uint32_t n_sharing = 1; /* threads that need a stack */
static atomic_int protection = PROT_READ | PROT_WRITE;

/* A signal handler reads this, so it must need no allocation. */
static _Thread_local __attribute__ ((tls_model ("initial-exec"))) struct {
    bool is_prepared;
    uintptr_t low, high; /* of the thread's own stack */
    uintptr_t item_low;  /* of the stack of the running item; 0 = none runs */
    stack *last;         /* is tried first, since this CPU has it in its cache */
} thread;

/* NOLINTBEGIN(bugprone-reserved-identifier): the interface of AddressSanitizer, if the program has it */
void __sanitizer_start_switch_fiber (void **fake, const void *low, size_t size)
    __attribute__ ((weak));
void __sanitizer_finish_switch_fiber (void *fake, const void **low, size_t *size)
    __attribute__ ((weak));
/* NOLINTEND(bugprone-reserved-identifier) */

#if defined(__x86_64__)
#define STACK_POINTER(machine) ((uintptr_t)(machine).gregs[REG_RSP])
#define SWITCH                                                                                     \
    "  pushq %rbp\n  .cfi_def_cfa_offset 16\n  .cfi_offset rbp, -16\n"                             \
    "  movq %rsp, %rbp\n  .cfi_def_cfa_register rbp\n"                                             \
    "  movq %rdx, %rsp\n  call *%rsi\n"                                                            \
    "  leave\n  .cfi_def_cfa rsp, 8\n  ret\n"
#else
#define STACK_POINTER(machine) ((uintptr_t)(machine).sp)
#define SWITCH                                                                                     \
    "  stp x29, x30, [sp, #-16]!\n  .cfi_def_cfa_offset 16\n"                                      \
    "  .cfi_offset x29, -16\n  .cfi_offset x30, -8\n"                                              \
    "  mov x29, sp\n  .cfi_def_cfa_register x29\n"                                                 \
    "  mov sp, x2\n  blr x1\n  mov sp, x29\n"                                                      \
    "  ldp x29, x30, [sp], #16\n  .cfi_def_cfa sp, 0\n"                                            \
    "  .cfi_restore x29\n  .cfi_restore x30\n  ret\n"
#endif
__asm__(".pushsection .text\n.balign 16\n"
        ".globl pxi_item_stack_switch\n.hidden pxi_item_stack_switch\n"
        ".type pxi_item_stack_switch,%function\n"
        "pxi_item_stack_switch:\n  .cfi_startproc\n" SWITCH "  .cfi_endproc\n"
        ".size pxi_item_stack_switch,.-pxi_item_stack_switch\n.popsection\n");

/* ---- the size --------------------------------------------------------------------------------- */

bool pxi_item_stack_parse (const char *text, size_t *size_bytes)
{
    static const char units[] = "bBkKmMgG";
    uint64_t n = 0;
    text += strspn (text, BLANKS);
    for (text += *text == '+'; *text >= '0' && *text <= '9' && n <= PXI_ITEM_STACK_MAX; text++)
        n = 10 * n + (uint64_t)(*text - '0');
    text += strspn (text, BLANKS);
    const char *unit = *text ? strchr (units, *text) : NULL;
    const long shift = unit ? (unit - units) / 2 * 10 : 10;
    text += unit != NULL;
    if (!n || n > PXI_ITEM_STACK_MAX >> shift || text[strspn (text, BLANKS)])
        return false;
    *size_bytes = n << shift;
    return true;
}

size_t pxi_item_stack_size_for (uint64_t limit_bytes, uint64_t share_bytes)
{
    if (limit_bytes > PXI_ITEM_STACK_MAX)
        limit_bytes = pxi_min (UNLIMITED_SIZE, share_bytes);
    return pxi_max (limit_bytes, PXI_ITEM_STACK_MIN);
}

/* Under a limit such as `ulimit -v`, stacks and guards leave most of the address space to the program. */
static uint64_t share_bytes (void)
{
    return pxi_stacks_room () / 16 / n_sharing;
}

size_t pxi_item_stack_guard (void)
{
    return pxi_min (share_bytes (), PXI_STACK_GUARD - GRAIN) / GRAIN * GRAIN + GRAIN;
}

/* gfortran calls internal procedures through code on the stack. */
static int needs_code (struct dl_phdr_info *object, size_t info_size, void *context)
{
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        if (object->dlpi_phdr[i].p_type == PT_GNU_STACK && (object->dlpi_phdr[i].p_flags & PF_X))
            return 1;
    }
    return 0;
}

/* Add a stack that is in use. NULL = there is no memory. */
static stack *add_stack (size_t size_bytes)
{
    const size_t guard = pxi_item_stack_guard ();
    stack *added = aligned_alloc (_Alignof(stack), sizeof *added);
    char *map = mmap (NULL, guard + size_bytes, PROT_NONE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_STACK, -1, 0);
    if (!added || map == MAP_FAILED || mprotect (map + guard, size_bytes, protection) != 0) {
        if (map != MAP_FAILED)
            munmap (map, guard + size_bytes);
        free (added);
        return NULL;
    }
    madvise (map + guard, size_bytes, MADV_NOHUGEPAGE); /* else the first touch may take 2 MiB */
    *added = (stack){.is_used = true, .next = stacks, .low = map + guard, .size = size_bytes};
    while (!atomic_compare_exchange_weak (&stacks, &added->next, added))
        continue;
    return added;
}

static bool raise_to (size_t size_bytes)
{
    size_bytes = (size_bytes + GRAIN - 1) / GRAIN * GRAIN;
    if (size_bytes <= size)
        return true;
    stack *first = add_stack (size_bytes);
    if (!first)
        return false;
    first->is_used = false;
    size = size_bytes;
    return true;
}

bool pxi_item_stack_raise (size_t least_bytes, uint32_t n_threads)
{
    struct rlimit limit = {0};
    n_sharing = n_threads;
    if (dl_iterate_phdr (needs_code, NULL))
        protection |= PROT_EXEC;
    getrlimit (RLIMIT_STACK, &limit);
    const bool is_mapped = raise_to (least_bytes);
    raise_to (pxi_item_stack_size_for (limit.rlim_cur, share_bytes ()));
    return is_mapped;
}

size_t pxi_item_stack_size (void)
{
    return size;
}

int pxi_item_stack_protection (void)
{
    return protection;
}

/* ---- calls ------------------------------------------------------------------------------------ */

static pthread_key_t signal_stack_key;
static bool has_key;

static void free_signal_stack (void *own)
{
    stack_t now;
    if (sigaltstack (NULL, &now) == 0 && now.ss_sp == own)
        pxi_signal_stack_end ();
}

static void make_key (void)
{
    has_key = pthread_key_create (&signal_stack_key, free_signal_stack) == 0;
}

/* Find the thread's stack, and give it one for signal handlers unless it has one. */
static void prepare_thread (void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_attr_t attributes;
    stack_t now;
    thread.is_prepared = true;
    if (pthread_getattr_np (pthread_self (), &attributes) == 0) {
        void *low;
        size_t own_size;
        pthread_attr_getstack (&attributes, &low, &own_size);
        pthread_attr_destroy (&attributes);
        thread.low = (uintptr_t)low;
        thread.high = thread.low + own_size;
    }
    pthread_once (&once, make_key);
    if (!has_key || sigaltstack (NULL, &now) != 0 || !(now.ss_flags & SS_DISABLE))
        return;
    pxi_signal_stack_begin ();
    if (sigaltstack (NULL, &now) == 0)
        pthread_setspecific (signal_stack_key, now.ss_sp);
}

/* The loop's callers may have used up to 1 MiB of the thread's stack. */
static bool is_own_stack_enough (void)
{
    const uintptr_t here = (uintptr_t)__builtin_frame_address (0);
    return here < thread.high && here > thread.low + size - PXI_ITEM_STACK_MIN / 8;
}

static bool try_to_use (stack *of)
{
    return of && of->size == size && !of->is_used && !atomic_exchange (&of->is_used, true);
}

static stack *find_stack (void)
{
    if (try_to_use (thread.last))
        return thread.last;
    stack *found = stacks;
    while (found && !try_to_use (found))
        found = found->next;
    return thread.last = found ? found : add_stack (size);
}

typedef struct watched_call {
    pxi_items_fn *function;
    void *context;
} watched_call;

static void call_watched (void *argument)
{
    const watched_call *call = argument;
    const void *low;
    size_t size_before;
    __sanitizer_finish_switch_fiber (NULL, &low, &size_before);
    call->function (call->context);
    __sanitizer_start_switch_fiber (NULL, low, size_before);
}

static void call_on (const stack *of, pxi_items_fn *function, void *context)
{
    void *fake;
    if (!__sanitizer_start_switch_fiber) {
        pxi_item_stack_switch (context, function, of->low + of->size);
        return;
    }
    __sanitizer_start_switch_fiber (&fake, of->low, of->size);
    pxi_item_stack_switch (&(watched_call){function, context}, call_watched, of->low + of->size);
    __sanitizer_finish_switch_fiber (fake, NULL, NULL);
}

void pxi_item_stack_call (pxi_items_fn *function, void *context)
{
    if (!thread.is_prepared)
        prepare_thread ();
    stack *used = is_own_stack_enough () ? NULL : find_stack ();
    thread.item_low = used ? (uintptr_t)used->low : thread.low;
    if (used) {
        pxi_tsan_acquire (used);
        call_on (used, function, context);
        pxi_tsan_release (used);
        atomic_store_explicit (&used->is_used, false, memory_order_release);
    } else {
        function (context);
    }
    thread.item_low = 0;
}

/* A large frame may end far below the guard, but it lies above the stack pointer. */
bool pxi_item_stack_has_overflowed (const void *address, const void *signal_context)
{
    const uintptr_t pointer = STACK_POINTER (((const ucontext_t *)signal_context)->uc_mcontext);
    return thread.item_low && (uintptr_t)address < thread.item_low + GRAIN &&
           (uintptr_t)address + GRAIN >= pointer;
}

pxi_extent pxi_item_stack_variable (void)
{
    return (pxi_extent){(uintptr_t)&thread, (uintptr_t)(&thread + 1)};
}
