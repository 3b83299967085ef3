/* The data that a submitter, a worker and a sandbox exchange. All three run code of the same build: the worker's module
 * comes from the submitter's library, and the sandbox's code from the snapshot. So this format needs no version. */
#ifndef PXI_SNAPSHOT_FORMAT_H
#define PXI_SNAPSHOT_FORMAT_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/job.h>
#include <peerexec/peer.h>

/* A snapshot is compared and sent page by page. Tables of pages have an entry for each aligned segment. */
enum { PXI_PAGE = 4096, PXI_SEGMENT_PAGES = 256, PXI_SEGMENT = PXI_PAGE * PXI_SEGMENT_PAGES };
#define PXI_PAGE_OF(address) ((address) & -(uint64_t)PXI_PAGE)
#define PXI_SEGMENT_OF(address) ((address) & -(uint64_t)PXI_SEGMENT)
#define PXI_PAGE_INDEX(address) ((address) / PXI_PAGE % PXI_SEGMENT_PAGES)

/* Bytes of the process. */
typedef struct pxi_extent {
    uintptr_t begin, end;
} pxi_extent;

/* The input of a subtask, which a worker passes on to a sandbox. */
typedef struct pxi_loop_chunk {
    uint64_t snapshot; /* of the submitter, counted from 1 */
    uint64_t index;    /* among the chunks of its branch */
    uint64_t begin, end;
    uint64_t step; /* items of one call of px_loop.run, which a stop names */
    double work_s, result_bytes;
    uint64_t is_validated; /* other items may write the same rows or elements */
    uint64_t site;         /* equal for all calls of one loop in the code */
    double share; /* slots of the cluster for each unfinished chunk of the submitter's branch */
    double n_siblings; /* chunks into which the branches of workers have divided one of those */
} pxi_loop_chunk;

/* ---- questions of a worker; the answer is empty if the snapshot is gone ----------------------- */

typedef enum pxi_question_kind {
    PXI_ASK_LAYOUT,  /* for a pxi_layout */
    PXI_ASK_PAGES,   /* for a pxi_page_state byte of each page, then the sent ones (page_pack.h) */
    PXI_ASK_SHARED,  /* the same as a shared question, which gets no pxi_referral instead */
    PXI_ASK_SHARE,   /* for a pxi_share */
    PXI_ASK_STALLED, /* only reports that the worker's chunks mostly wait for pages */
    PXI_ASK_RUNNING, /* only reports that they no longer do */
    PXI_ASK_MORE,    /* only reports that the worker wants to read ahead after the loop */
    PXI_ASK_FILES,   /* by the submitter, for the address of a mapped file that has changed, or 0 */
    PXI_ASK_TRIAL,   /* by the submitter, for the pxi_trial_state of the request's trial */
} pxi_question_kind;

typedef struct pxi_share {
    double share;           /* the current value of pxi_loop_chunk.share */
    uint64_t has_idle_slot; /* on the submitter, which would take any chunk that is waiting */
} pxi_share;

typedef struct pxi_page_sum {
    uint64_t address, sum; /* snapshot/page_sum.h; 0 = the worker has no copy */
} pxi_page_sum;

/* Most compared pages are equal, so a question names more pages than its answer may contain. */
enum { PXI_QUESTION_PAGES = 16 * PXI_SEGMENT_PAGES, PXI_ANSWER_PAGES = PXI_SEGMENT_PAGES };

/* A pxi_page_sum for each page follows it. */
typedef struct pxi_snapshot_question {
    uint64_t snapshot;
    uint32_t kind, n_pages;
    uint64_t signature; /* in PXI_ASK_LAYOUT: of the libraries that the worker knows; 0 = none */
    uint64_t trip_us;   /* in PXI_ASK_PAGES: the time of a question, under the current load */
    uint64_t
        has_started; /* in PXI_ASK_PAGES: the worker has the runtime that every sandbox needs */
} pxi_snapshot_question;

static inline size_t pxi_question_size (const pxi_snapshot_question *question)
{
    return sizeof *question + question->n_pages * sizeof (pxi_page_sum);
}

/* These are added to an address in a question. */
enum {
    PXI_COMPARE_ONLY = 1,
    PXI_IN_LIBRARY = 2,
    PXI_HAS_CHANGED = 4, /* the worker has had an earlier version */
};

/* With fewer workers, relaying saves the submitter too little. */
enum { PXI_CROWD_MIN = 3 };

typedef enum pxi_page_state {
    PXI_PAGE_SAME,
    PXI_PAGE_ZERO,
    PXI_PAGE_SENT,
    PXI_PAGE_CHANGED, /* but the answer is full, or the page was only to be compared */
    PXI_PAGE_UNREADABLE,
} pxi_page_state;

/* An answer without pages (spread.h). Shared questions follow it, after which the worker asks for what is left. */
typedef struct pxi_referral {
    uint64_t mark; /* PXI_REFERRAL_MARK, none of whose bytes is a pxi_page_state */
} pxi_referral;

#define PXI_REFERRAL_MARK UINT64_MAX

enum {
    PXI_REGION_FILE =
        8, /* beside PROT_READ: a shared mapping, of which only touched pages are sent */
    PXI_REGION_EXCLUDED = 16,
    PXI_REGION_SHARED = 32,
    PXI_REGION_WITHHELD = 64
};

typedef struct pxi_region {
    uint64_t begin, end;
    uint64_t flags; /* PROT_ bits, or the reason why the snapshot does not contain the region */
} pxi_region;

/* Return the one of `n` ascending regions that contains an address; NULL = none does. */
static inline const pxi_region *pxi_region_find (const pxi_region *first, size_t n,
                                                 uint64_t address)
{
    for (const pxi_region *end = first + n; first < end;) {
        const pxi_region *middle = first + (end - first) / 2;
        if (address < middle->begin)
            end = middle;
        else if (address >= middle->end)
            first = middle + 1;
        else
            return middle;
    }
    return NULL;
}

enum { PXI_CPU_WORDS = 6, PXI_BASE_EXTENTS = 6 };
enum { PXI_SNAPSHOTS_MAX = 64 }; /* that the submitter has at once; each is a process */

/* Pages that equal a part of a system library (system_files.h). */
typedef struct pxi_library {
    pxi_extent pages;
    uint64_t offset; /* in the file */
    uint64_t name; /* of the file's contents (page_sum.h); 0 = it is no system library after all */
    bool is_runtime; /* of C or another language (libraries.h) */
    char path[127];
} pxi_library;

enum { PXI_LIBRARIES_MAX = 512 };

/* The regions follow this struct, and then the libraries, both in ascending order. */
typedef struct pxi_layout {
    uint64_t entry, plan, thread_pointer;
    uint64_t clock_ns;                 /* the submitter's monotonic clock */
    pxi_extent base[PXI_BASE_EXTENTS]; /* pages without which a sandbox cannot fetch others */
    uint64_t live[PXI_SNAPSHOTS_MAX];  /* the earlier snapshots that are still in use, and zeros */
    uint64_t n_regions;
    uint64_t signature;   /* equal for snapshots whose libraries have the same pages; never 0 */
    uint32_t n_libraries; /* 0 if the question has had that signature */
    uint32_t n_workers;   /* hosts that may read the snapshot */
    uint32_t cpu[PXI_CPU_WORDS]; /* snapshot/cpu.h */
} pxi_layout;

/* ---- the sandbox ------------------------------------------------------------------------------ */

/* Addresses that programs do not use, nor the shadow memory of ThreadSanitizer in tests/stress/snapshots.c. The loader
 * is at the beginning. */
#define PXI_SANDBOX_BEGIN UINT64_C (0x4a5b00000000)
#define PXI_SANDBOX_STACK (PXI_SANDBOX_BEGIN + 0x10000000)
#define PXI_SANDBOX_STACK_END (PXI_SANDBOX_BEGIN + 0x10800000)
#define PXI_SANDBOX_END (PXI_SANDBOX_BEGIN + (UINT64_C (1) << 40))

enum { PXI_REQUEST_BYTES_MAX = 16 * PXI_SEGMENT }; /* of PXI_SANDBOX_NEEDS_PAGES */
enum { PXI_SANDBOX_FD_SOCKET = 3, PXI_SANDBOX_FD_IMAGE = 4 };

/* A worker stores pages in one sparse file. Each layer of that file can hold one version of every page. */
enum { PXI_LAYER_NONE = 0, PXI_LAYERS_MAX = 1024, PXI_LAYER_UNREADABLE };

static inline int64_t pxi_layer_offset (unsigned layer, uint64_t address)
{
    return (int64_t)(((uint64_t)(layer - 1) << 47) + address);
}

/* The memory of a sandbox that the sandboxes of its inner loop inherit. All 0 = the loop is the submitter's. */
typedef struct pxi_inherited {
    uint64_t loop; /* address of the pxi_loop */
    pxi_region heap, stack;
    /* The inner stack ends here. The gap stays unmapped, since it has live frames if a coroutine called the loop. */
    uint64_t stack_floor;
} pxi_inherited;

/* The second argument of pxi_layout.entry, after the plan. */
typedef struct pxi_sandbox_start {
    int64_t clock_offset_ns; /* of the submitter's monotonic clock */
    pxi_extent base[PXI_BASE_EXTENTS];
    pxi_inherited inherited;
    uint64_t n_regions;
    pxi_region regions[];
} pxi_sandbox_start;

/* An inner loop that becomes a branch. The worker replies with its tuned grain, or with 0 if it has no memory. The
 * sandbox then sends the pages that it may have changed, as ascending extents, each with its bytes. Its chunks follow a
 * PXI_SANDBOX_CONTINUES, whose index is their number. */
typedef struct pxi_inner_loop {
    pxi_inherited inherited;
    uint64_t depth, grain, n_pages;
    char point[PX_POINT_SIZE_MAX + 1];
} pxi_inner_loop;

/* ---- results ---------------------------------------------------------------------------------- */

typedef enum pxi_chunk_outcome {
    /* A sandbox exits after any of these but the first. */
    PXI_CHUNK_DONE,
    PXI_CHUNK_ENDS_LOOP,
    PXI_CHUNK_STOPPED,
    PXI_CHUNK_LACKS_INSTRUCTION,
    /* Requests of a running sandbox. */
    PXI_SANDBOX_NEEDS_PAGES, /* the reply has the layer of each page of their first segment, in 2 bytes */
    PXI_SANDBOX_NEEDS_SHARE, /* the reply is a pxi_share */
    PXI_SANDBOX_BRANCHES, /* a pxi_inner_loop follows; the replies are results, until one has size 0 */
    PXI_SANDBOX_CONTINUES, /* it has taken such a result, and wants more */
    PXI_SANDBOX_CANCELS,   /* the same, and it wants no more */
} pxi_chunk_outcome;

/* The result of a subtask, or a request. Notes follow it. */
typedef struct pxi_chunk_result {
    uint64_t size;      /* in bytes, with this struct */
    uint64_t index;     /* of the chunk */
    uint64_t run_ns;    /* without waiting for pages, and with the work of inner branches */
    uint64_t wait_ns;   /* for pages */
    uint64_t inner_ns;  /* of long inner loops that were not allowed to run in parallel */
    uint64_t new_bytes; /* that the worker has fetched for the first time */
    pxi_extent pages;   /* of PXI_SANDBOX_NEEDS_PAGES */
    uint32_t outcome;
    char peer[PX_NAME_SIZE_MAX + 1 + 4];
} pxi_chunk_result;

/* The result with PXI_CHUNK_LACKS_INSTRUCTION, which the worker does not pass on. */
typedef struct pxi_cpu_refusal {
    pxi_chunk_result head;
    char library[32]; /* that contains the instruction; "" = none does */
} pxi_cpu_refusal;

typedef enum pxi_chunk_note_kind {
    PXI_CHUNK_TEXT,   /* `where` is the stream */
    PXI_CHUNK_PACKED, /* by px_loop.pack; `where` is the first unit */
    PXI_CHUNK_CHANGE, /* `size` bytes of an output at the address `where`, then a bit for each changed one */
    PXI_CHUNK_STORAGE, /* the same for objects that own memory, and for that memory */
    PXI_CHUNK_OBJECTS, /* such objects, by px_loop.pack; `where` is 1 if they need unpack_moved */
    PXI_CHUNK_ELEMENTS, /* a pxi_element_run for each run of changed elements on the page at `where` */
    PXI_CHUNK_READ,     /* `size` bytes at `where` must not have changed; the note has no bytes */
    PXI_CHUNK_CHECKSUM, /* of the old rows and elements since the previous one, in the output at `where` */
    PXI_CHUNK_STOP,       /* a pxi_stop */
    PXI_CHUNK_LEVEL,      /* a pxi_level_note */
    PXI_CHUNK_INNER_STOP, /* a pxi_inner_stop */
    PXI_CHUNK_UNDECLARED, /* after a PXI_STOP_WRITE: addresses of changed bytes that are no output */
} pxi_chunk_note_kind;

/* `size` new bytes follow it. */
typedef struct pxi_element_run {
    uint16_t offset, size;
} pxi_element_run;

/* The bytes of a note follow it, padded to a multiple of 8. */
typedef struct pxi_chunk_note {
    uint32_t kind, size;
    uint64_t where;
} pxi_chunk_note;

static inline uint64_t pxi_chunk_note_size (uint32_t kind, uint64_t size)
{
    const uint64_t mask =
        kind == PXI_CHUNK_CHANGE || kind == PXI_CHUNK_STORAGE ? (size + 7) / 8 : 0;
    const uint64_t bytes = kind == PXI_CHUNK_READ ? 0 : size + mask;
    return sizeof (pxi_chunk_note) + (bytes + 7) / 8 * 8;
}

typedef enum pxi_stop_kind {
    PXI_STOP_WRITE,   /* to `address`, which is no output */
    PXI_STOP_FREE,    /* of memory at `address` that existed before the loop */
    PXI_STOP_POINTER, /* to new memory, in the output at `address` */
    PXI_STOP_OMITTED, /* change of a member that is not serialized, at `address` if that is not 0 */
    PXI_STOP_MOVED, /* of the memory at `address`, which existed before the loop, within or between objects */
    PXI_STOP_CONFLICT, /* with another item, in the output at `address`; only the submitter finds it */
    PXI_STOP_EXCLUDED, /* use of `address`, whose region has the flags `number`; `path` names a variable */
    PXI_STOP_CALL,  /* system call `number`, with the first argument `address`, and maybe a path */
    PXI_STOP_CRASH, /* signal `number` at `address` */
    PXI_STOP_ALLOCATION, /* the function at `address` has invalid arguments, or is refused if `number` is 1 */
    PXI_STOP_BUSY, /* items of another loop may be writing `address`; only the submitter finds it */
    PXI_STOP_FILE, /* mapped at `address` has changed; only the submitter finds it */
    PXI_STOP_THREAD, /* the trap of kind `number`, with its name in `path` and its user at `address` */
    PXI_STOP_LOCKED,    /* read of another item's output at `address`, under a lock */
    PXI_STOP_UNWATCHED, /* the search for such reads takes too long */
    PXI_STOP_FLAG,      /* it waits for a change since the snapshot; only the submitter finds it */
    PXI_STOP_FAILURE,   /* of an inner branch, for the reason in `path` */
} pxi_stop_kind;

enum { PXI_STOP_FRAMES = 24, PXI_STOP_PATH_SIZE = 256 };

/* Where an item was. */
typedef struct pxi_item_trace {
    int64_t item, end;                          /* it was one of these; none if they are equal */
    uint64_t n_frames, frames[PXI_STOP_FRAMES]; /* the innermost first */
} pxi_item_trace;

typedef struct pxi_stop {
    uint32_t kind, number;
    uint64_t address;
    pxi_item_trace trace;
    char path[PXI_STOP_PATH_SIZE];
} pxi_stop;

/* Why an inner loop has continued in the sandbox of its outer item. */
typedef struct pxi_inner_stop {
    pxi_stop stop;
    void (*code) (void);
    char point[PX_POINT_SIZE_MAX + 1], peer[PX_NAME_SIZE_MAX + 1];
} pxi_inner_stop;

/* The work of one host for an inner loop. */
typedef struct pxi_level_note {
    uint64_t depth, n_calls, n_items;
    char point[PX_POINT_SIZE_MAX + 1], parent[PX_POINT_SIZE_MAX + 1];
    char peer[PX_NAME_SIZE_MAX + 1]; /* "" = that of the result */
} pxi_level_note;

#endif
