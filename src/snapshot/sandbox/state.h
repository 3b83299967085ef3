/* The memory of a sandbox. It lies at fixed addresses, because the library's variables belong to the snapshot. */
#ifndef PXI_SNAPSHOT_SANDBOX_STATE_H
#define PXI_SNAPSHOT_SANDBOX_STATE_H

#include <signal.h>
#include <sys/syscall.h>
#include <ucontext.h>

#include "snapshot/item_stack.h"
#include "snapshot/balance.h"
#include "snapshot/payoff.h"
#include "snapshot/sandbox/sandbox.h"

#define STATE_ADDRESS (PXI_SANDBOX_BEGIN + 0x30000000)
#define THUNK_ADDRESS (PXI_SANDBOX_BEGIN + 0x3f000000)
#define DIRTY_ADDRESS (PXI_SANDBOX_BEGIN + 0x40000000)
#define RESULT_ADDRESS (PXI_SANDBOX_BEGIN + 0x60000000)
/* As a number or a pair of numbers, an address of the heap is an unlikely result. */
#define HEAP_ADDRESS (PXI_SANDBOX_BEGIN + 0xb7300000)
#define POOL_ADDRESS (PXI_SANDBOX_END - (UINT64_C (1) << 36)) /* of the buffers for OpenBLAS */
#define LIST_SIZE (UINT64_C (1) << 34)
#define IDENTITY_ADDRESS (POOL_ADDRESS - LIST_SIZE)       /* of the values of pthread_self () */
#define LISTS_ADDRESS (IDENTITY_ADDRESS - 10 * LIST_SIZE) /* of the other areas */
#define ITEM_STACK_END LISTS_ADDRESS /* the stacks of inner sandboxes continue it */
#define HEAP_LIMIT (ITEM_STACK_END - 2 * PXI_ITEM_STACK_MAX)

enum { SIZE_CLASSES = 160, TRACED_WRITES = 32, SIGNAL_STACK_SIZE = 256 << 10 };

/* Memory that grows in place. */
typedef struct area {
    uintptr_t begin, end, mapped_end, limit;
} area;

/* Walk over an area that holds an array, also while it grows. */
#define EACH_IN(type, at, list)                                                                    \
    for (type *at = (type *)(list)->begin; (uintptr_t)at < *(volatile uintptr_t *)&(list)->end;    \
         at++)

/* A page that items can write to without a further fault. */
typedef struct dirty_page {
    uintptr_t written;           /* address of the first write, if it is known */
    const pxi_item_trace *trace; /* of that write; NULL = none */
    bool is_kept;     /* it stays open for the next chunk, which will probably write to it too */
    bool is_restored; /* the next search for changes can skip it */
} dirty_page;

typedef struct declared_row {
    pxi_extent bytes;
    const px_memory *memory;
} declared_row;

/* The critical sections of items. */
typedef struct locks {
    uint32_t depth;    /* locks that the item is known to hold */
    uint64_t selected; /* 1 plus the first unit of the chunk whose foreign pages are selected */
    int64_t spent_ns, step_ns; /* CPU time of all steps, and at the beginning of this one */
    area read;                 /* addresses in elements of PX_MEMORY_ANYWHERE, in this item */
    int64_t item;              /* that took the last lock */
    uint64_t n_taken;          /* by that item */
    pxi_stop unwatched;        /* where the item was when watching had become too slow */
    bool has_given_up;
    bool is_continuous; /* the items are watched without regard to their locks */
    bool is_hidden, is_stepping, is_updating;
} locks;

typedef struct objects {
    area blocks; /* of old memory that the chunk's objects own, in ascending order */
    area parts;  /* that the last survey has reported */
    /* the parts that serialize () has reached through a pointer, in ascending order */
    area pointees;
    size_t n_seen, seen_bytes; /* the position of the rehearsal in these parts */
    bool is_listing;           /* the objects are being destroyed, to find their blocks */
    bool is_checking;          /* they are being destroyed after they were serialized */
    bool is_rebuilt;           /* they have freed a block, or point to a new one */
    uintptr_t moved; /* old memory whose value the rehearsal has put elsewhere; 0 = none */
} objects;

enum { WATCHED_STATES = 1 << 14 }; /* a loop with a long back-off has many states */

typedef struct watch {
    uint64_t epoch; /* a part of each hash, so that states repeat only within one epoch */
    int64_t item;   /* of the last sample */
    /* time of the first repetition of registers in this epoch; 0 = none */
    int64_t repeats_since_ns;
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

/* An inner loop in the program's code. */
typedef struct inner_site {
    struct inner_site *next; /* in its bucket */
    uint64_t id;
    pxi_level_note *tally;
    double item_ns; /* in the last call; 0 = unknown */
    uint64_t sizes; /* for pxi_payoff_is_new_size () */
    pxi_payoff payoff;
    bool is_recursive, has_given_up;
} inner_site;

enum { SEGMENT_BUCKETS = 1024, SITE_BUCKETS = 64 };

typedef struct sandbox {
    const pxi_snapshot_plan *plan;
    const pxi_sandbox_start *start;
    const pxi_loop *loop;      /* of its chunks */
    const pxi_loop *innermost; /* whose items are running */
    pxi_extent stack;          /* of its items */
    pxi_loop_chunk chunk;
    pxi_chunk_result request;
    area segments; /* the table of pager.c */
    struct pxi_sandbox_segment *buckets[SEGMENT_BUCKETS];
    uint64_t n_mappings; /* made since the clean pages were last unmapped */
    /* the work of inner branches, less the time of waiting for them and for pages */
    int64_t work_offset_ns;
    /* Inner loops. */
    area sites, levels, received;
    inner_site *site_buckets[SITE_BUCKETS];
    int64_t began_ns, share_ns,
        share_trip_ns; /* its start; when it got chunk.share, and how long that took */
    uint64_t began_ticks, inner_ns, n_warnings;
    double tick_ns;
    pxi_balance balance;     /* of all of them */
    double booked_ns;        /* time of work up to which that has counted */
    pxi_share share;         /* the last reply */
    double n_first_siblings; /* chunk.n_siblings at the start of the chunk */
    bool is_branching;
    /* The running chunk. */
    int64_t item, item_end; /* those that are running; equal between items */
    int outer_frames;       /* frames of a backtrace that belong to the sandbox */
    bool is_ready, is_tracing;
    bool is_muted;  /* printed text is dropped */
    pxi_stop *stop; /* that is being reported; NULL = none */
    area result;    /* a pxi_chunk_result and its notes */
    pxi_chunk_note *last_note;
    area dirty;                           /* a dirty_page for each page */
    pxi_item_trace writes[TRACED_WRITES]; /* the first faults of this chunk */
    uint64_t n_faults;                    /* in this chunk */
    pxi_extent opened;                    /* by the last fault */
    uintptr_t old_page; /* the page whose bytes from the snapshot are in old_bytes; 0 = none */
    uint8_t old_bytes[PXI_PAGE];
    area rows; /* of the chunk's items */
    objects objects;
    const pxi_patch *called; /* the allocator's function that was called last */
    void *owned;             /* the tree of owned.c */
    saved_code saved[PXI_ALLOCATOR_PATCHES_MAX];
    area heap;
    void *free_blocks[SIZE_CLASSES];
    uint64_t n_blocks; /* in use */
    /* of the pool: the number mapped, and a bit for each in use */
    uint32_t n_buffers, used_buffers;
    uint64_t signal_mask; /* as items see it */
    uintptr_t thread;     /* and their pthread_self () */
    uint32_t thread_id;
    area breakpoints;
    locks locks;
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

/* ---- pager.c ---- */
/* Exchange bytes with the worker, which must be in the sandbox's own memory or mapped. */
void pxi_sandbox_write (const void *bytes, size_t size);
void pxi_sandbox_read (void *to, size_t size);
void pxi_sandbox_request (pxi_chunk_outcome kind);
/* Return the region of the snapshot that contains an address; NULL = none does. */
const pxi_region *pxi_pager_region (uintptr_t address);
/* Map the missing pages of these bytes read-only. They stay until the next call, or for as long as they are marked.
 * False: they are not all in one region and readable. */
bool pxi_pager_map (pxi_extent bytes);
typedef enum pxi_page_use {
    PXI_PAGES_OPENED,   /* items may change them, and inner sandboxes inherit that */
    PXI_PAGES_CLOSED,   /* they keep these changes, but are read-only again */
    PXI_PAGES_RESTORED, /* they equal the snapshot again */
    PXI_PAGES_PATCHED,
} pxi_page_use;
void pxi_pager_mark (pxi_extent bytes, pxi_page_use use);
void pxi_pager_each_opened (void (*visit) (void *context, pxi_extent pages), void *context);
bool pxi_pager_is_mapped (uintptr_t address);
/* Choose the pages for the next function, which makes those that are mapped inaccessible, or undoes that. */
void pxi_pager_select (pxi_extent bytes, bool is_selected);
void pxi_pager_hide (bool is_hidden);
/* Copy bytes of the snapshot from the worker's file, and zeros for pages that cannot be read. */
void pxi_pager_read (void *to, uintptr_t address, size_t size);

/* ---- inner.c and branch.c ---- */
typedef struct pxi_inner_round {
    uint64_t grain;
    double unit_ns; /* estimate; 0 = none */
    /* Results. */
    uint64_t n_units, work_ns, elapsed_ns;
    bool has_stopped;
    pxi_inner_stop stop;
} pxi_inner_round;

void pxi_inner_start_clock (void);
/* Return false while a result is applied, and on a stack that an item has made. */
bool pxi_inner_can_branch (void);
/* Return the size of the pages that an inner snapshot would add. */
uint64_t pxi_inner_changed_bytes (void);
/* Run the loop's work as a branch of this worker. What is left remains in loop->work. */
void pxi_inner_branch (pxi_loop *loop, pxi_inner_round *round);

/* ---- tally.c ---- */
/* Return the counters of a host for an inner loop; "" = this host. */
pxi_level_note *pxi_tally_of (const pxi_loop *loop, const char *peer);
void pxi_tally_warn (const pxi_inner_stop *stop);
/* Count a result of the loop, with the loops inside it. */
void pxi_tally_merge (const pxi_chunk_result *result, const pxi_loop *loop, uint64_t n_items);
/* Add the counts to the result, and reset them. */
void pxi_tally_flush (void);

/* ---- emulate.c ---- */
/* Give the sandbox ids of its own, and the signal mask and GS base of the loop's caller. */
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

/* ---- traps.c ---- */
void pxi_traps_start (void);
/* Set the breakpoints that are due, after code has been mapped. */
void pxi_traps_update (void);
/* Return whether a signal belongs to a breakpoint or a critical section. The instruction is then tried again. */
bool pxi_traps_handle (int signal, const siginfo_t *info, bool is_write, ucontext_t *context);
/* Stop watching the item's critical section, if it has one. */
void pxi_traps_end_section (void);
/* Do the same, unless the chunk is watched continuously. Stop if the item has read elements under a lock that it has
 * not changed, or was not watched to its end. */
void pxi_traps_end_item (void);

/* ---- main.c ---- */
/* Extend an area by `size` bytes, and return their address. The sandbox exits if there is no memory. */
void *pxi_sandbox_grow (area *of, uint64_t size);
/* Add a note to the result, and return its bytes. */
void *pxi_sandbox_note (pxi_chunk_note_kind kind, uint64_t where, uint64_t size);
/* Add what px_loop.pack makes of a total or of objects as a note, and set its bytes. False: it has failed. */
bool pxi_sandbox_pack (pxi_chunk_note_kind kind, uint64_t where, int64_t begin, int64_t end,
                       void *total, pxi_extent *packed);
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
/* The same, also for a block of an enclosing sandbox. */
size_t pxi_heap_any_room (const void *memory);
/* Return the usable size of a block of the snapshot that an item is freeing or resizing, according to the allocator
 * whose function the item has called; 0 = unknown. */
size_t pxi_heap_old_size (const void *memory);
/* Visit the pages of the heap in ascending order, except those of large free blocks. */
void pxi_heap_each_used (void (*visit) (void *context, pxi_extent pages), void *context);
/* These two accept NULL, and stop at a block of the snapshot. */
void pxi_heap_release (void *memory);
void *pxi_heap_resize (void *memory, size_t alignment, size_t size, bool adds_zeros);

/* ---- owned.c ---- */
/* Find the heap blocks and mappings of the libraries that are scratch. */
void pxi_owned_search (void);
/* Return the one that contains an address, or zeros. */
pxi_extent pxi_owned_find (uintptr_t address);

/* ---- audit.c ---- */
/* Let the running items write to a page, and record that they did. False: the program could not write there. */
bool pxi_audit_fault (uintptr_t address, const ucontext_t *context);
bool pxi_audit_is_writable (pxi_extent bytes);
/* Let items write to the whole pages of a row without faults, or restore and protect these pages. */
void pxi_audit_open (pxi_extent row);
void pxi_audit_close (pxi_extent row);
/* Return the snapshot's bytes from an address to the end of its page. They are valid until the next call below. */
const uint8_t *pxi_audit_before (uintptr_t address);
/* These two take a part of one page. The first returns the first byte that differs from the snapshot, or the end. */
uintptr_t pxi_audit_find_change (pxi_extent piece);
void pxi_audit_restore (pxi_extent piece);
/* `change` reaches from a changed byte that is not ignored to the end of its page. `trace` may be NULL. Return the
 * address, after that byte, from which to search on. */
typedef uintptr_t pxi_change_fn (pxi_extent change, const pxi_item_trace *trace);
void pxi_audit_each_change (pxi_change_fn *visit);
/* Protect and forget the dirty pages, except those that are kept. */
void pxi_audit_reset (void);
/* Return the first aligned word among the bytes that points into the sandbox's heap; NULL = none does. */
const void *pxi_audit_find_pointer (const void *bytes, size_t size);
/* Stop because of what one of the chunk's items has done. `trace` may be NULL. */
_Noreturn void pxi_audit_stop (pxi_stop_kind kind, uintptr_t address, const pxi_item_trace *trace);

/* ---- outputs.c ---- */
void pxi_outputs_begin (int64_t begin, int64_t end);
/* Stop if the bytes point to memory that an item has allocated. `is_output`: they are at their place in the program. */
void pxi_outputs_check_pointers (const void *bytes, size_t size, bool is_output);
/* Note that the result relies on the old values of these bytes. */
void pxi_outputs_note_read (pxi_extent bytes);
/* End the rows and elements of the output at an address. */
void pxi_outputs_note_checksum (uintptr_t output);
/* Add a note with the changes in a part of one page. */
void pxi_outputs_note_change (pxi_chunk_note_kind kind, pxi_extent bytes);
/* Add the chunk's changes of its rows and elements to the result, and undo them. */
void pxi_outputs_collect (void);
/* Complete the result, after all changes have been undone. */
void pxi_outputs_add_checksums (void);

/* ---- objects.c: false means that a function of the loop has failed ---- */
/* Find the memory that the objects of the chunk's items own. */
void pxi_objects_begin (const px_loop *def, int64_t begin, int64_t end);
/* Return whether a block of the snapshot may be freed. If so, the next function notes that, and returns its size. */
bool pxi_objects_may_free (uintptr_t address);
size_t pxi_objects_free (const void *memory);
/* Stop if a block of the heap that is being freed has contents that serialization has missed. */
void pxi_objects_check_block (const void *memory, size_t size);
/* Stop unless unpacking gives the same total. */
bool pxi_objects_check_total (const px_loop *def, int64_t begin, int64_t end, void *total,
                              pxi_extent packed);
/* Add the addresses of changed bytes that belong to no output to the result. */
void pxi_objects_note_undeclared (void);
/* Add the changes of all outputs to the result. Stop if anything else has changed. */
bool pxi_objects_end (const px_loop *def, int64_t begin, int64_t end);

#endif
