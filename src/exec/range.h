/* Ranges: chunks.c cuts them. range.c handles the bytes of a PX_RANGE_TASK (), and kernel/staged.c those of a
 * PX_KERNEL (). */
#ifndef PXI_EXEC_RANGE_H
#define PXI_EXEC_RANGE_H

#include "exec/state.h"
#include "module/range.h"
#include "wire/chain.h"

enum {
    PXI_SAMPLED_MAX = 64
}; /* devices whose chunks are counted; of others each is compared with C */

/* The operations of a kind of range. */
typedef struct pxi_range_ops {
    px_task_fn *here; /* runs a chunk in place; its input is the chunk's begin and end */
    /* Returns the input of a chunk that leaves, after *n_names data references; NULL = out of memory. Any thread,
     * without the lock. */
    pxi_bytes *(*input) (const pxi_range *range, uint64_t begin, uint64_t end, uint32_t *n_names);
    /* Returns the indices that a chunk may have, so that its bytes fit a message and the taker. */
    uint64_t (*most) (const pxi_range *range, const pxi_cmd_take *take);
    /* Takes over the results of a chunk. On the owner's stack, without the lock. */
    px_err (*take) (pxi_range *range, const pxi_item *item);
    /* Returns whether two ranges of one task have the same inputs. The caller compares what their chunks share. */
    bool (*is_same) (const pxi_range *a, const pxi_range *b);
    void (*name) (const pxi_range *range, char *text, size_t size); /* for people */
} pxi_range_ops;

/* The range of a branch, during px_range_branch () or px_kernel_launch (). */
struct pxi_range {
    const pxi_range_ops *ops;
    const px_range_def *def;
    pxi_open_branch *branch;
    uint32_t task;
    bool is_variant;    /* a wrong result is no reason to ban its task */
    uint64_t most_here; /* indices that a chunk in a slot here may have, however slow they are */
    uint64_t part;      /* most indices of such a chunk otherwise, however fast they are */
    struct {
        pxi_who who;
        uint64_t n;
    } sampled[PXI_SAMPLED_MAX]; /* chunks of each device; the owner's */
    uint32_t n_sampled;
    /* With the lock. */
    uint64_t id; /* by which the core names a launch; 0 = it is none */
    pxi_list in_pool;
    pxi_cut cut;
    uint64_t n_cut;   /* chunks cut so far */
    uint32_t n_woken; /* threads woken for its chunks */
    bool closed;      /* no more chunks are cut */
    bool refused;     /* a device got no chunk, and waits for a SURPLUS notice */
    bool poked;       /* `poke` is in branch->done */
    pxi_item poke;
    bool lacks_device;          /* it is closed because no device can run it */
    char refusal[PXI_TEXT_MAX]; /* why a device has last given a chunk back; "" = none has */
};

void pxi_range_init (pxi_range *range, uint64_t begin, uint64_t end, uint64_t granule);
/* Open the branch of a range that has its `def`. `shared` is copied. */
px_err pxi_range_open (pxi_range *range, px_task *task, const char *point, int32_t number,
                       const void *shared, size_t shared_size);

void pxi_range_begin (pxi_pool *pool, pxi_range *range); /* chunks can be cut from now on */
void pxi_range_end (pxi_pool *pool, pxi_range *range);   /* when none of its chunks is in flight */
/* Cut a chunk for this thread, of one range or (NULL) of any. NULL = none now; *stuck = and no other thread will
 * change that. */
pxi_item *pxi_chunk_here (pxi_thread *thread, pxi_range *only, bool *stuck);
void pxi_chunk_ended_here (pxi_pool *pool, pxi_item *item); /* before pxi_item_complete () */
void pxi_chunk_read (pxi_pool *pool, const pxi_range *range, uint64_t index, pxi_cut_chunk *chunk);
/* For the owner, without the lock: whether a chunk is a device's, and this stack has room to compute it in C; whether
 * it is the device's first or one of many, and so is compared. */
bool pxi_range_can_compare (const pxi_range *range, const pxi_who *who);
bool pxi_range_is_sampled (pxi_range *range, const pxi_who *who);
/* Write the name of a peer that has worked for the run. */
void pxi_range_name_peer (pxi_pool *pool, const pxi_pool_run *run, uint64_t peer, char *name,
                          size_t size);
/* Have all chunks of this device done again: its results differ from C's. */
void pxi_range_tell_wrong (pxi_range *range, const pxi_who *who, const char *why);
/* Serve a TAKE, in two steps: the second copies the inputs, without the lock. */
pxi_item *pxi_chunks_take (pxi_pool *pool, const pxi_cmd_take *take, uint32_t count);
void pxi_chunks_fill (pxi_item *chunks);
/* With the lock. */
void pxi_chunk_ended (pxi_pool *pool, pxi_item *item, const pxi_who *who);
void pxi_chunk_back (pxi_pool *pool, pxi_item *item);
bool pxi_range_may_leave (const pxi_pool *pool, const pxi_range *range, const pxi_cmd_take *take);
uint32_t pxi_chunks_waiting (const pxi_pool *pool); /* estimate of how many could be cut now */
bool pxi_chunks_for_slots (const pxi_pool *pool);   /* true if slots may have some of them */
/* Return a range that a device could take chunks of; NULL = none. */
const pxi_range *pxi_chunks_for_devices (const pxi_pool *pool);
void pxi_ranges_poke (pxi_pool *pool, const pxi_pool_run *run); /* after a cancellation */
bool pxi_ranges_help (pxi_pool *pool); /* have an owner do chunks itself; false = none is waiting */
void pxi_range_command (pxi_pool *pool, const pxi_cmd_range *command);
void pxi_range_refused (pxi_range *range, const pxi_bytes *why); /* keep the reason in a chain */
uint32_t pxi_range_flags (const pxi_range *range);               /* as in PXI_EV_SURPLUS */

#endif
