/* The data that a submitter, a worker and a sandbox exchange. All three run code of the same build: the worker's module
 * comes from the submitter's library, and the sandbox's code from the snapshot. So this format needs no version. */
#ifndef PXI_SNAPSHOT_FORMAT_H
#define PXI_SNAPSHOT_FORMAT_H

#include <stdint.h>

#include <peerexec/peer.h>

#define PXI_LOOP_MODULE "px-loop"

/* A snapshot is compared page by page, and sent in aligned segments. */
enum { PXI_PAGE = 4096, PXI_SEGMENT_PAGES = 256, PXI_SEGMENT = PXI_PAGE * PXI_SEGMENT_PAGES };

/* The input of a subtask, which a worker passes on to a sandbox. */
typedef struct pxi_loop_chunk {
    uint64_t snapshot; /* counted from 1 */
    uint64_t index;    /* among the chunks of that snapshot */
    uint64_t begin, end;
    uint64_t step; /* items of one call of px_loop.run, which a stop names */
    double work_s, result_bytes;
    uint64_t is_validated; /* other items may write the same rows or elements */
} pxi_loop_chunk;

/* ---- questions of a worker; the answer is empty if the snapshot is gone ----------------------- */

/* An empty question says that the worker has the whole snapshot. */
#define PXI_ASK_LAYOUT UINT64_MAX

typedef struct pxi_snapshot_question {
    uint64_t snapshot;
    uint64_t address; /* of a segment, or PXI_ASK_LAYOUT */
    uint64_t version; /* of the segment that the worker has; 0 = none */
} pxi_snapshot_question;

enum { PXI_REGION_EXCLUDED = 8, PXI_REGION_SHARED = 16, PXI_REGION_WITHHELD = 32 };

typedef struct pxi_region {
    uint64_t begin, end;
    uint64_t flags; /* PROT_ bits, or the reason why the snapshot does not contain the region */
} pxi_region;

/* A segment that is not all zeros. Its version is the last snapshot in which it changed. */
typedef struct pxi_segment {
    uint64_t address, version;
} pxi_segment;

enum { PXI_CPU_WORDS = 6 };

/* The regions follow this struct, and then the segments, both in ascending order. */
typedef struct pxi_layout {
    uint64_t entry, plan, thread_pointer;
    uint64_t clock_ns; /* the submitter's monotonic clock */
    uint64_t size_bytes, changed_bytes;
    uint64_t n_regions, n_segments;
    uint32_t cpu[PXI_CPU_WORDS]; /* snapshot/cpu.h */
} pxi_layout;

typedef enum pxi_page_state { PXI_PAGE_SAME, PXI_PAGE_ZERO, PXI_PAGE_SENT } pxi_page_state;

/* The answer for a segment. The pages that are sent follow it. */
typedef struct pxi_segment_pages {
    uint8_t states[PXI_SEGMENT_PAGES];
} pxi_segment_pages;

/* ---- the sandbox ------------------------------------------------------------------------------ */

/* Addresses that programs do not use. The loader is at the beginning. */
#define PXI_SANDBOX_BEGIN UINT64_C (0x2a5b00000000)
#define PXI_SANDBOX_STACK (PXI_SANDBOX_BEGIN + 0x10000000)
#define PXI_SANDBOX_STACK_END (PXI_SANDBOX_BEGIN + 0x20000000)
#define PXI_SANDBOX_END (PXI_SANDBOX_BEGIN + (UINT64_C (1) << 40))

enum { PXI_SANDBOX_FD_SOCKET = 3, PXI_SANDBOX_FD_IMAGE = 4 };

/* The second argument of pxi_layout.entry, after the plan. */
typedef struct pxi_sandbox_start {
    int64_t clock_offset_ns; /* of the submitter's monotonic clock */
    uint64_t n_regions;
    pxi_region regions[];
} pxi_sandbox_start;

/* ---- results ---------------------------------------------------------------------------------- */

/* The result of a subtask. Notes follow it. A sandbox exits after any outcome but PXI_CHUNK_DONE. */
typedef struct pxi_chunk_result {
    uint64_t size; /* in bytes, with this struct */
    uint64_t run_ns;
    enum {
        PXI_CHUNK_DONE,
        PXI_CHUNK_ENDS_LOOP,
        PXI_CHUNK_STOPPED,
        PXI_CHUNK_LACKS_INSTRUCTION
    } outcome;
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
    PXI_CHUNK_OBJECTS, /* such objects, by px_loop.pack */
    PXI_CHUNK_ELEMENTS, /* a pxi_element_run for each run of changed elements on the page at `where` */
    PXI_CHUNK_READ,     /* `size` bytes at `where` must not have changed; the note has no bytes */
    PXI_CHUNK_CHECKSUM, /* of the old rows and elements since the previous one, in the output at `where` */
    PXI_CHUNK_STOP, /* a pxi_stop */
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

#endif
