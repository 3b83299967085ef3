/* The resident buffers of one task, and the devices that they are on (docs/design/devices.md).
 *
 * The task directs everything by steps (device/step.h), and nobody else touches this state. Each buffer has a replica
 * in the task's memory, and a log has the operations since the replicas were made. Extents are updated before the steps
 * that make them true. So most failures break the state: all storages are then dropped, and the log is replayed.
 *
 * Functions return PX_EAGAIN after a device has failed. The caller starts over, and that device is then left out. */
#ifndef PXI_EXEC_RESIDENT_STATE_H
#define PXI_EXEC_RESIDENT_STATE_H

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/number.h"
#include "device/step.h"
#include "exec/resident/buffers.h"
#include "exec/resident/extents.h"

/* A step that was sent. Its resident result exists until the last reference is released. */
typedef struct pxi_sent {
    pxi_item *item;
    uint32_t device, n_references;
    pxi_step_kind kind;
    uint64_t sent_ns, read_size, storage_size;
    bool is_refused;  /* it has failed without running its kernel, and the storages are intact */
    uint64_t run_ns;  /* of its kernel, after it has ended; 0 = not measured */
    const void *text; /* that its kernel has printed, once it is fetched */
    uint64_t text_size;
    struct pxi_sent
        *needs[PX_KERNEL_ARGS_MAX]; /* the storages of a trial, which may outlast its buffers */
} pxi_sent;

/* Bytes that their writer has put into a resident result, for other devices to fetch. */
typedef struct pxi_export {
    pxi_region region;
    uint64_t offset; /* in the result */
    pxi_sent *step;
} pxi_export;

typedef struct pxi_buffer {
    uint64_t id, size;
    uint32_t element_size;
    px_element element;
    pxi_list in_all;
    bool is_freed;     /* by the program */
    int64_t n_entries; /* of the log that refer to it */
    uint64_t n_writes;
    char *replica; /* NULL = zeros */
    char *next_replica;
    pxi_extents extents;
    struct pxi_storage {
        uint64_t id;
        pxi_sent *step; /* that has opened it; NULL = there is none */
    } storages[PXI_BALANCE_DEVICES];
    pxi_export *exports;
    uint32_t n_exports;
    uint64_t halo,
        next_halo; /* bytes beside their rows that launches read before its last change, and since */
    uint64_t placed;              /* number of the split that its homes follow */
    uint64_t longest, longest_ns; /* the kernel of its longest recent launch, and its time */
    pxi_bytes *shadow;  /* if it mirrors an array of the program: its contents; NULL = not known */
    const void *array;  /* where that array was last, */
    uint64_t parameter; /* and for which parameter of which kernel */
    pxi_list in_mirrors;
} pxi_buffer;

/* A kernel, with launches of about one size. */
typedef struct pxi_resident_kernel {
    uint64_t key;
    pxi_list in_all;
    pxi_balance balance;
    uint64_t refused; /* devices that cannot run it */
    uint64_t crashed; /* devices that have died while running it, since its last new launch */
    char refusal[PXI_TEXT_MAX];
    uint64_t n_launches;
    uint64_t transfers_ns, kernels_ns, n_moves; /* those of pxi_resident after its last launch */
    struct pxi_use {
        uint64_t n_chunks, n_trials;
        uint64_t at_launch, at_ns; /* n_launches and balance.spent_ns at the last chunk or trial */
    } uses[PXI_BALANCE_DEVICES];
    /* The last launch outside of a batch. `n_left` later ones may go to its device in batches. */
    struct pxi_steady {
        uint32_t device, n_left;
        int32_t number;
        uint64_t key, run_ns;
    } steady;
    uint64_t range_sum,
        range_key; /* the last checksum of a range, and the result of pxi_queue_batch_key () for it */
} pxi_resident_kernel;

typedef struct pxi_resident_device {
    pxi_who who;
    bool is_listed;  /* the agent has named its peer in the last answer */
    bool is_ready;   /* it has answered a greeting since it was last lost */
    bool has_served; /* it has run a new launch since it was last lost */
    uint32_t units, n_losses, n_stale;
    uint64_t awaited_until_ns; /* if it was lost after it had served */
    uint64_t memory_size, alloc_size_max;
    uint64_t lag_ns, retry_ns;
    uint64_t
        queue_ns;   /* time of its last repeated greeting, which waits behind the work of others */
    bool is_probed; /* no trial has been considered since that greeting */
    uint64_t full_since_ns,
        full_until_ns;          /* others hold the memory that it needs; 0 = they do not */
    pxi_sent *pending;          /* a greeting or a trial; NULL = none */
    pxi_resident_kernel *tried; /* of that trial; NULL = its outcome is ignored */
    uint64_t tried_items;
    bool keeps_timings; /* that trial adds to the earlier times, instead of replacing them */
} pxi_resident_device;

typedef enum pxi_operation_kind {
    PXI_OP_LAUNCH,
    PXI_OP_WRITE,
    PXI_OP_READ,
    PXI_OP_FREE
} pxi_operation_kind;

/* An operation in the log. */
typedef struct pxi_operation {
    pxi_list in_log;
    pxi_operation_kind kind;
    bool has_run;
    bool is_queued;      /* the program has gone on without its outcome, and it has not run yet */
    bool is_in_replicas; /* it need not be replayed */
    pxi_buffer *buffer;
    pxi_region region;
    pxi_bytes
        *bytes;   /* WRITE: the values. LAUNCH: a pxi_kernel_call, with its scalars and its point */
    void *to;     /* READ */
    uint64_t sum; /* READ: checksum of what the program got */
} pxi_operation;

/* Bytes that one place needs from another. */
typedef struct pxi_move {
    pxi_buffer *buffer;
    pxi_span span;
    uint8_t from, to;
    char *memory;             /* at the host; NULL = zeros */
    const pxi_sent *exported; /* NULL = they have yet to be read from their device */
    uint64_t offset;          /* in the result of that step */
    size_t order;
} pxi_move;

typedef struct pxi_moves {
    pxi_move *all;
    size_t n, room;
    uint64_t size; /* sum of pxi_move_size () */
} pxi_moves;

/* Return the bytes that a move takes in a step. */
static inline uint64_t pxi_move_size (const pxi_move *move)
{
    return move->from == PXI_HOST && !move->memory ? 0 : move->span.size;
}

typedef struct pxi_resident {
    px_task *task;
    const px_range_def *def; /* of the last launch: steps are subtasks of its task */
    pxi_map by_id;
    pxi_list buffers, mirrors,
        kernels; /* the last used mirror is first, and the last used kernel last */
    uint32_t n_mirrors, n_kernels;
    uint64_t live_bytes;
    pxi_resident_device devices[PXI_BALANCE_DEVICES];
    uint32_t n_devices;
    uint64_t began_ns, listed_ns;
    uint64_t transfers_ns, kernels_ns, n_moves; /* sums so far */
    pxi_list log, to_run;                       /* entries that have been applied, and the others */
    struct pxi_since {
        uint64_t bytes, ns, n_launches, n_writes, due_ns;
        const void *source; /* of the last launch */
    } since;                /* the last replicas */
    uint64_t id;
    uint32_t n_queued; /* entries of to_run */
    uint64_t
        queue_device; /* as a set: that of the last queued launch, if later ones may follow it in batches */
    uint64_t freed_bytes; /* of buffers that queued launches may still need */
    px_err
        queue_err; /* of a queued launch. It lasts, since any thread may rely on those that were dropped */
    bool is_broken;
    bool lacks_devices; /* a launch has waited for one in vain */
    px_err ruin;        /* the contents cannot be restored; PX_OK = they can */
} pxi_resident;

/* A launch in progress. */
typedef struct pxi_resident_launch {
    pxi_resident *all;
    const pxi_kernel_call *call;
    pxi_resident_kernel *kernel;
    const px_data *source; /* NULL = that of the definition */
    uint64_t group_rows;   /* rows that stay together */
    pxi_balance_look look;
    pxi_split split;
} pxi_resident_launch;

/* Queued launches that go to one device in one step. All 0 at first. */
typedef struct pxi_queue_batch {
    uint32_t device, n_launches, limit_s;
    pxi_moves ahead;
    pxi_bytes *steps; /* room for PXI_STEP_BYTES_MAX */
    size_t size;
} pxi_queue_batch;

/* ---- buffers.c ---- */
pxi_resident *pxi_resident_of (const px_task *task); /* NULL = it has made no buffer */
/* Return the state of a task, which is made if it has none. NULL = out of memory. */
pxi_resident *pxi_resident_begin (px_task *task);
/* Make a buffer of zeros. NULL = out of memory. */
pxi_buffer *pxi_buffer_make (pxi_resident *all, uint64_t id, uint64_t size);
/* Take a buffer from the program. It is destroyed when the log no longer needs it. */
void pxi_buffer_release (pxi_resident *all, pxi_buffer *buffer);
uint64_t pxi_resident_new_id (const pxi_resident *all);
void pxi_buffer_drop_exports (pxi_buffer *buffer);
/* Take a buffer off all devices, so that it has the contents of its replica. */
void pxi_buffer_drop_storages (pxi_resident *all, pxi_buffer *buffer);
void pxi_buffer_destroy (pxi_resident *all, pxi_buffer *buffer);

/* ---- lineage.c ---- */
/* Log an operation, and carry it out after the queued ones, unless it is queued itself. Takes entry.bytes. */
px_err pxi_resident_apply (pxi_resident *all, pxi_operation entry);
/* Run queued launches until at most `n_left` remain. After an error, none does, and all->queue_err has it. */
px_err pxi_resident_run_queued (pxi_resident *all, uint32_t n_left);
/* Run all queued launches, and return all->queue_err. */
px_err pxi_resident_wait (pxi_resident *all);
void pxi_resident_clear_log (pxi_resident *all);

/* ---- steps.c ---- */
typedef struct pxi_step_spec {
    pxi_step_kind kind;
    uint32_t device;
    const pxi_move *writes, *reads;
    size_t n_writes, n_reads;
    bool stays;
    const pxi_buffer *opens;
    const pxi_resident_launch *launch; /* NULL = it runs no kernel */
    pxi_span rows;
    const pxi_queue_batch *batch; /* of a queue */
} pxi_step_spec;

/* Write a step that runs a whole launch as part of a queue, and return its size. 0 = it needs more than `room`. */
size_t pxi_step_put_queued (const pxi_resident_launch *launch, uint32_t device, void *to,
                            size_t room);
px_err pxi_sent_begin (pxi_resident *all, const pxi_step_spec *spec, pxi_sent **sent);
bool pxi_sent_has_ended (const pxi_sent *sent);
/* Wait for a step, and draw the conclusions from its failure. `kernel` is what the device may refuse, or NULL. */
px_err pxi_sent_wait (pxi_resident *all, pxi_sent *sent, pxi_resident_kernel *kernel);
/* Return the result of a step that has succeeded. If it stays, that is a px_data. */
const void *pxi_sent_result (const pxi_sent *sent);
bool pxi_sent_has_text (const pxi_sent *sent);
/* Get the text that a step's kernel has printed. The step holds it. PX_EAGAIN: its host was lost. */
px_err pxi_sent_fetch_text (pxi_sent *sent);
/* Print the fetched text, and release it. */
void pxi_sent_print (pxi_sent *sent, const pxi_kernel_call *call);
void pxi_sent_release (pxi_sent **sent_p);

/* ---- devices.c ---- */
/* Find further devices, take the outcomes of greetings and trials, and update launch->look. Does not wait for them. */
px_err pxi_resident_look (pxi_resident_launch *launch);
/* Wait for the greeting or trial of a device. */
px_err pxi_resident_settle (pxi_resident *all, uint32_t device);
/* Stop using a device. `is_lost`: until it answers a greeting again. */
void pxi_resident_drop (pxi_resident *all, uint32_t device, bool is_lost);
/* Disregard the outcomes of a kernel's pending trials. */
void pxi_resident_ignore_trials (pxi_resident *all, const pxi_resident_kernel *kernel);
/* Return the record of a call's kernel. NULL = out of memory. */
pxi_resident_kernel *pxi_resident_kernel_of (pxi_resident *all, const pxi_kernel_call *call);

/* ---- moves.c ---- */
enum { PXI_WINDOW_REGIONS = 5 };
/* Write the regions of an argument that some rows use. The first is their own part. */
void pxi_moves_window (const pxi_launch *launch, const pxi_launch_layout *layout, uint32_t index,
                       pxi_region regions[PXI_WINDOW_REGIONS]);
/* Estimate the time to give a device what these rows need. */
uint64_t pxi_moves_cost_ns (const pxi_resident_launch *launch, uint32_t device, pxi_span rows);
/* Estimate the time to copy bytes between two places. */
uint64_t pxi_moves_copy_ns (const pxi_resident *all, uint32_t from, uint32_t to, uint64_t size);
/* Give a set of devices storages for the buffers of a launch. */
px_err pxi_moves_open (const pxi_resident_launch *launch, uint64_t devices);
/* List what a device lacks for these rows. Moves that fit into the kernel's own step go to `along`, unless it is
 * NULL. */
px_err pxi_moves_list (const pxi_resident_launch *launch, uint32_t device, pxi_span rows,
                       pxi_moves *ahead, pxi_moves *along);
/* List what a device lacks of a whole buffer. */
bool pxi_moves_list_all (pxi_buffer *buffer, uint32_t device, pxi_moves *moves);
/* List the copies of a region to the host, where its planes are `pitch` apart. Bytes of the host are copied at once. */
px_err pxi_moves_gather (pxi_buffer *buffer, pxi_region region, char *to, uint64_t pitch,
                         pxi_moves *moves);
bool pxi_moves_add (pxi_moves *moves, pxi_move move);

/* ---- transfer.c ---- */
/* Carry out and free a list of moves, unless `err` is an error, which is then returned. */
px_err pxi_moves_run (pxi_resident *all, pxi_moves *moves, px_err err);

/* ---- place.c ---- */
/* Choose launch->split. It stays empty if no device can run the launch. */
px_err pxi_resident_place (pxi_resident_launch *launch);
pxi_span pxi_resident_rows (const pxi_resident_launch *launch, const pxi_split *split,
                            uint32_t part);

/* ---- launch.c ---- */
/* Run a launch on the devices. PX_EEND: it has to run on the replicas instead. */
px_err pxi_resident_run (pxi_resident *all, const pxi_kernel_call *call);

/* ---- batch.c ---- */
/* Return the name by which a device knows the compiled kernel of a launch. */
uint64_t pxi_queue_batch_key (const pxi_resident_launch *launch);
/* Note how a launch has run. `step` is that of its first chunk. */
void pxi_queue_batch_learn (const pxi_resident_launch *launch, const pxi_sent *step);
/* Add a launch, and update the extents for it. PX_EEND: it cannot join this batch. */
px_err pxi_queue_batch_add (pxi_resident *all, pxi_queue_batch *batch, const pxi_kernel_call *call);
/* Run and free a batch, unless `err` is an error, which is then returned. `first` is its first launch. After a
 * success, n_launches is the number that have run. */
px_err pxi_queue_batch_run (pxi_resident *all, pxi_queue_batch *batch, const pxi_kernel_call *first,
                            px_err err);

/* ---- compare.c ---- */
typedef struct pxi_c_check pxi_c_check;
/* Save the inputs of one row of each chunk whose device is due for a comparison with the C version. */
px_err pxi_c_check_begin (const pxi_resident_launch *launch, pxi_c_check **comparison);
/* Compare and free, unless `err` is an error, which is then returned. */
px_err pxi_c_check_end (const pxi_resident_launch *launch, pxi_c_check *comparison, px_err err);

#endif
