/* Calls (peerexec/call.h) and values with arrays (peerexec/array.h), for the other files of the library. */
#ifndef PXI_EXEC_CALL_H
#define PXI_EXEC_CALL_H

#include <peerexec/array.h>

#include "exec/state.h"

/* ---- call.c ---- */
/* Return the definition of a typed task that is a call; NULL = it is none. */
const px_call_def *pxi_call_of (const pxi_pool *pool, const px_typed_task *typed);
/* Pack a call into item->packed, with the lock. False: it has to run on this peer, or *is_postponed
 * is set. */
bool pxi_call_pack (pxi_pool *pool, pxi_item *item, pxi_open_branch *branch, bool *is_postponed);
/* Pack a call that was postponed because of its large broadcast data. The lock is released meanwhile. */
void pxi_call_pack_large (pxi_pool *pool, pxi_item *item);
/* With the lock. Keep a subtask on this host. The job reports why at its end, even if it succeeds. */
void pxi_call_keep_here (pxi_pool *pool, pxi_item *item, const char *why, bool is_too_large);
/* Turn the packed result of a call into `result`. */
px_err pxi_call_unpack (px_task *task, const pxi_item *item, void *result);
/* Return whether the item descends from a task that is in px_call_repeat (), and so may not leave. */
bool pxi_call_is_repeated (const pxi_item *item);
/* If the run of a root that has ended was given up, replace its outcome by a success without a value. */
void pxi_call_end_root (pxi_item *root);
/* With the lock. Note the repeats of an outcome. If a call has come back without a value, keep the description of its
 * exception as item->result. */
void pxi_call_hear (const pxi_pool *pool, pxi_item *item, const pxi_chain *chain);
/* Run the task's call, which another peer has returned without a value. */
px_err pxi_call_rerun (px_task *task);
/* Free what the result of a subtask owns, which nobody will take. */
void pxi_call_drop (const pxi_pool *pool, pxi_item *item);

/* A root that runs with the memory of its submitter. Its address is the input of its job. */
typedef struct pxi_local_root {
    px_root_fn *function;
    void *context;
    pxi_list in_module; /* until it starts */
    bool is_running;
} pxi_local_root;

void pxi_local_root_offer (const pxi_module *module, pxi_local_root *root);
/* Keep the root from starting, or wait until it has returned. */
void pxi_local_root_withdraw (const pxi_module *module, pxi_local_root *root);

/* Return the input with which a call would leave, without its broadcast data; NULL = it cannot be packed. No other
 * thread may start the call meanwhile. */
pxi_bytes *pxi_call_preview (const pxi_pool *pool, const pxi_item *item);

/* ---- call_loop.c ---- */
/* Make a new branch one for calls of this task, which has that index in the module. */
void pxi_call_dedicate (pxi_open_branch *branch, const px_typed_task *typed, uint32_t index);

/* As px_call_reaches (). Return false if the calling thread neither packs a call nor runs a task. */
bool pxi_call_reaches (const void *function);

/* ---- array.c ---- */
#define PXI_ARRAYS_MISPLACED "a PX_ARRAY () must come before all other members of its struct"

/* Return the size of a packed value, which is `size` if it has no arrays. 0 = an array is misplaced. */
size_t pxi_arrays_size (const void *value, size_t size);
void pxi_arrays_pack (const void *value, size_t size, void *to);
/* Fill a value whose arrays borrow from the packed bytes. False: these are malformed. */
bool pxi_arrays_view (void *value, size_t size, const void *bytes, size_t bytes_size);
/* Let the value own all its arrays. PX_ENOMEM: they have been freed. */
px_err pxi_arrays_own (void *value, size_t size);
void pxi_arrays_free (void *value, size_t size);
/* Return a new value as pxi_arrays_view () fills it, for px_value_free (). NULL: the task's failure says why. */
void *pxi_arrays_take (px_task *task, size_t size, const void *bytes, size_t bytes_size);
/* Return a new value of zeros, for px_value_free (); NULL = out of memory. */
void *pxi_arrays_blank (size_t size);
/* Make a value the task's result unless `code` is an error, and free the value with its arrays. */
px_err pxi_arrays_give (px_task *task, px_err code, void *value, size_t size);
/* Map a task with arrays over items, as PX_MAP () does. */
px_err pxi_arrays_map (px_task *task, const px_typed_task *typed, const void *items, size_t n,
                       void *results);

#endif
