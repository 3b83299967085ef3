/* Subtasks that need several CPUs, much memory, or GPUs. A task states what each of its next subtasks needs, and such a
 * subtask starts only on a host where that much is free:
 *
 *     PX_TRY (px_task_require (task, &(px_resources){.cpus = 4, .memory = 8 * PX_GIB}));
 *     PX_TRY (PX_MAP (task, solve, problems, n, solutions));
 *
 * From main (), use PX_MAP_REQUIRING (). Resources are reserved, but not enforced. */
#ifndef PEEREXEC_RESOURCES_H
#define PEEREXEC_RESOURCES_H

#include <peerexec/typed.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_MIB (UINT64_C (1) << 20)
#define PX_GIB (UINT64_C (1) << 30)
#define PX_CPUS_MAX 1024
#define PX_GPUS_MAX 64
#define PX_MEMORY_MAX (UINT64_C (1) << 50)

typedef struct px_resources {
    uint32_t cpus;   /* number of slots, or all slots of a host that has fewer; 0 = 1 */
    uint32_t gpus;   /* number of whole NVIDIA GPUs */
    uint64_t memory; /* bytes, rounded up to MiB */
} px_resources;

/** Set the resources of each subtask that this task adds, maps, spawns or forks from now on. NULL restores the default
 *  of one slot. Subtasks do not pass the setting on, and it does not apply to the loops of device.h.
 *
 *  A subtask that fits no host in reach ends with PX_ENOBODY.
 *  Ownership: The library copies *each.
 *  Errors:    PX_EINVAL if a number exceeds PX_CPUS_MAX, PX_GPUS_MAX or PX_MEMORY_MAX.
 *             Also PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_require (px_task *task, const px_resources *each);

/** Return the setting of px_task_require (), so that a function can restore it. All fields are 0 for the default.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_resources px_task_required (const px_task *task);

/** Return the resources that are reserved for the running task. All fields are 0 if it has only its slot.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_resources px_granted (void);

/** Return the device number of the running task's GPU `index`, as cudaSetDevice () takes it; -1 = it has no such GPU.
 *  Units:     `index` ranges from 0 to px_granted ().gpus - 1.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API int px_granted_gpu (uint32_t index);

/** Run a function for each item like PX_MAP (), with resources for each call:
 *  PX_MAP_REQUIRING (px_peer * or px_task *, const px_resources *, function, const input_type *, n, result_type *).
 *  Since:     0.5 */
#define PX_MAP_REQUIRING(where, each, name, items, n, results)                                     \
    px_map_requiring (PX_WHERE (where), each, PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,  \
                      PX_ITEMS (PX_CALLS (name).px_items, items), n,                               \
                      PX_RESULTS (PX_CALLS (name).px_results, results))

/** Run a typed task for each item, with resources. Use PX_MAP_REQUIRING (), which calls this.
 *  Errors:    as px_task_require () and px_map_typed ()
 *  Threads:   Call it from the task itself, or without a task from any other thread.
 *  Since:     0.5 */
PX_API px_err px_map_requiring (px_where where, const px_resources *each,
                                const px_typed_task *typed, px_clear_fn *clear, const void *items,
                                size_t n_items, void *results);

/** Set resources as px_task_require () does, and choose the GPU. This is for runtimes whose workers stay on one GPU, as
 *  the persistent workers of peer-run do.
 *  Units:     `gpu` is the device number that a subtask with one GPU must get; -1 = any.
 *  Errors:    as px_task_require ()
 *  Threads:   Call it only from the task itself.
 *  Since:     0.5 */
PX_API px_err px_task_request (px_task *task, const px_resources *each, int gpu);

/** Set an estimate for each further subtask of this task, in place of the setting of px_task_require (). An estimate
 *  only delays starts. It excludes no host, because it shrinks to what the host has, and a running subtask keeps it for
 *  a limited time, so subtasks that wait for each other cannot hang.
 *  Units:     `lapse_s` is that time in seconds, at least 1; values above 65,535 count as 65,535.
 *  Errors:    PX_EINVAL if `each` has GPUs, or as for px_task_require (). Also PX_ENOMEM.
 *  Threads:   Call it only from the task itself.
 *  Since:     0.6 */
PX_API px_err px_task_expect (px_task *task, const px_resources *each, uint32_t lapse_s);

#ifdef __cplusplus
}
#endif
#endif
