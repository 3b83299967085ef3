/* The memory of a sandbox. It lies at fixed addresses, because the library's variables belong to the snapshot. */
#ifndef PXI_SNAPSHOT_SANDBOX_STATE_H
#define PXI_SNAPSHOT_SANDBOX_STATE_H

#include <signal.h>
#include <sys/syscall.h>
#include <ucontext.h>

#include "snapshot/item_stack.h"
#include "snapshot/sandbox/sandbox.h"

#define STATE_ADDRESS (PXI_SANDBOX_BEGIN + 0x30000000)
#define THUNK_ADDRESS (PXI_SANDBOX_BEGIN + 0x3f000000)
#define DIRTY_ADDRESS (PXI_SANDBOX_BEGIN + 0x40000000)
#define RESULT_ADDRESS (PXI_SANDBOX_BEGIN + 0x60000000)
/* As a number or a pair of numbers, an address of the heap is an unlikely result. */
#define HEAP_ADDRESS (PXI_SANDBOX_BEGIN + 0xb7300000)
#define POOL_ADDRESS (PXI_SANDBOX_END - (UINT64_C (1) << 36)) /* of the buffers for OpenBLAS */
#define HEAP_LIMIT (POOL_ADDRESS - 2 * PXI_ITEM_STACK_MAX)    /* a large stack may follow */

enum { SIZE_CLASSES = 160, TRACED_WRITES = 32, SIGNAL_STACK_SIZE = 256 << 10 };

/* Memory that grows in place. */
typedef struct area {
    uintptr_t begin, end, mapped_end, limit;
} area;

enum { WATCHED_STATES = 1 << 14 }; /* a loop with a long back-off has many states */

typedef struct watch {
    uint64_t epoch; /* a part of each hash, so that states repeat only within one epoch */
    int64_t item;   /* of the last sample */
    int64_t
        repeats_since_ns; /* time of the first repetition of registers in this epoch; 0 = none */
    int64_t next_hash_ns;
    uint32_t n_paused; /* samples of this epoch at the instruction PAUSE */
    struct watched_state {
        uint64_t registers, memory; /* hashes; no memory = the registers have not repeated */
    } states[WATCHED_STATES];
} watch;

enum { JUMP_SIZE = 12 };

/* The bytes that a patch has replaced, from the first call of the original function on. */
typedef struct saved_code {
    uint8_t bytes[JUMP_SIZE];
    bool is_read, is_writable;
} saved_code;

typedef struct sandbox {
    const pxi_snapshot_plan *plan;
    const pxi_sandbox_start *start;
    pxi_loop_chunk chunk;
    int64_t item, item_end; /* those that are running; equal between items */
    int outer_frames;       /* frames of a backtrace that belong to the sandbox */
    bool is_ready, is_tracing;
    pxi_stop *stop; /* that is being reported; NULL = none */
    area result;    /* a pxi_chunk_result and its notes */
    pxi_chunk_note *last_note;
    area dirty; /* addresses of the first write to each page in this chunk */
    pxi_item_trace writes[TRACED_WRITES]; /* the first of these writes */
    const pxi_patch *called;              /* the allocator's function that was called last */
    void *owned;                          /* the tree of owned.c */
    saved_code saved[PXI_ALLOCATOR_PATCHES_MAX];
    area heap;
    void *free_blocks[SIZE_CLASSES];
    uint64_t n_blocks; /* in use */
    uint32_t n_buffers,
        used_buffers;     /* of the pool: the number mapped, and a bit for each in use */
    uint64_t signal_mask; /* as items see it */
    watch watch;
    char signal_stack[SIGNAL_STACK_SIZE];
} sandbox;

#define SANDBOX ((sandbox *)STATE_ADDRESS)

/* ---- calls.c ---- */
/* Make a system call that the filter allows. An error is a negative errno. */
long pxi_sandbox_syscall (long number, long a, long b, long c, long d, long e, long f);
/* Exit with the errno if `result` is one. Else return it. */
long pxi_sandbox_need (long result);
#define CALL_WITH(number, a, b, c, d, e, f, ...)                                                   \
    pxi_sandbox_syscall (number, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))
#define CALL(...) CALL_WITH (__VA_ARGS__, 0, 0, 0, 0, 0, 0, 0)
#define NEED(...) pxi_sandbox_need (CALL (__VA_ARGS__))

void pxi_sandbox_handle (int signal, void (*handler) (int, siginfo_t *, void *));
/* Have all other system calls raise SIGSYS, and emulate or stop them. */
void pxi_sandbox_filter_calls (void);

/* ---- emulate.c ---- */
/* Give the sandbox the signal mask and GS base of the loop's caller. */
void pxi_sandbox_inherit (void);
/* Answer an item's system call, which has four arguments. False: the item must stop. */
bool pxi_sandbox_emulate (long number, const long *arguments, long *result);
/* Return the time of one of the worker's clocks. */
int64_t pxi_sandbox_clock_ns (clockid_t clock);

/* ---- watch.c ---- */
/* Call pxi_watch_sample () regularly from now on. */
void pxi_watch_start (void);
/* Stop if the item that a signal has interrupted waits for another thread. */
void pxi_watch_sample (const ucontext_t *context);
/* Forget the earlier samples, because the sandbox gets new input. */
void pxi_watch_reset (void);

/* ---- main.c ---- */
/* Extend an area by `size` bytes, and return their address. The sandbox exits if there is no memory. */
void *pxi_sandbox_grow (area *of, uint64_t size);
/* Add a note to the result, and return its bytes. */
void *pxi_sandbox_note (pxi_chunk_note_kind kind, uint64_t where, uint64_t size);
/* Record the running items and the frames of a signal, or without `context` those of the caller. */
void pxi_sandbox_trace (pxi_item_trace *trace, const ucontext_t *context);
/* Replace the chunk's result by a stop, and exit. */
_Noreturn void pxi_sandbox_report (pxi_stop *stop);
/* Do the same, after filling in the trace as above. */
_Noreturn void pxi_sandbox_stop (pxi_stop *stop, const ucontext_t *context);

/* ---- cpu.c ---- */
/* Make libc's string functions and the dynamic linker work on this CPU. */
void pxi_cpu_adapt (const pxi_dispatch *dispatch);
/* After SIGILL, perform and skip an instruction of the dynamic linker. False: it is another instruction. */
bool pxi_cpu_emulate (const pxi_dispatch *dispatch, ucontext_t *context);
/* Tell the worker that this CPU lacks the instruction at an address, and exit. */
_Noreturn void pxi_cpu_refuse (const pxi_dispatch *dispatch, uintptr_t address);

/* ---- patch.c ---- */
/* Change code or a constant of the snapshot. The audit does not see that. */
void pxi_sandbox_overwrite (uintptr_t address, const void *bytes, size_t size);
/* Replace all functions that the plan lists. */
void pxi_patch_all (void);
/* Make a SIGTRAP continue in the replacement of its function. False: no patch has raised the signal. */
bool pxi_patch_breakpoint (ucontext_t *context);
/* Call the original of the allocator's function that was called last. */
size_t pxi_patch_call_original (const void *memory, uintptr_t second);

/* ---- heap.c: an alignment is a power of two, or 0 for that of malloc () ---- */
void *pxi_heap_allocate (size_t alignment, size_t size);
void *pxi_heap_allocate_zeros (size_t alignment, size_t size);
/* Return the usable size of a block; 0 = the block is not from this heap. */
size_t pxi_heap_room (const void *memory);
/* Return the usable size of a block of the snapshot that an item is freeing or resizing, according to the allocator
 * whose function the item has called; 0 = unknown. */
size_t pxi_heap_old_size (const void *memory);
/* These two accept NULL, and stop at a block of the snapshot. */
void pxi_heap_release (void *memory);
void *pxi_heap_resize (void *memory, size_t alignment, size_t size, bool adds_zeros);

/* ---- owned.c ---- */
/* Find the heap blocks and mappings of the libraries that are scratch. */
void pxi_owned_search (void);
/* Return the one that contains an address, or zeros. */
pxi_extent pxi_owned_find (uintptr_t address);

/* ---- audit.c ---- */
/* Return the region that contains an address; NULL = none does. */
const pxi_region *pxi_audit_region (uintptr_t address);
/* Let the running items write to a page, and record that they did. False: the program could not write there. */
bool pxi_audit_fault (uintptr_t address, const ucontext_t *context);
void pxi_audit_open_ignored (void);
void pxi_audit_begin (void);
/* Stop if the bytes point to memory that an item has allocated. `output` is their place in the program, or 0. */
void pxi_audit_pointers (const void *bytes, size_t size, uintptr_t output);
/* Add the chunk's changes of its outputs to the result, and undo them. Stop if anything else has changed. */
void pxi_audit_end (void);

#endif
