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
    uint32_t cpus;
    uint32_t gpus;
    uint64_t memory;
} px_resources;
PX_API px_err px_task_require (px_task *task, const px_resources *each);
PX_API px_resources px_task_required (const px_task *task);
PX_API px_resources px_granted (void);
PX_API int px_granted_gpu (uint32_t index);
#define PX_MAP_REQUIRING(where, each, name, items, n, results)                                     \
    px_map_requiring (PX_WHERE (where), each, PX_CALLS (name).px_typed, PX_CALLS (name).px_clear,  \
                      PX_ITEMS (PX_CALLS (name).px_items, items), n,                               \
                      PX_RESULTS (PX_CALLS (name).px_results, results))
PX_API px_err px_map_requiring (px_where where, const px_resources *each,
                                const px_typed_task *typed, px_clear_fn *clear, const void *items,
                                size_t n_items, void *results);
PX_API px_err px_task_request (px_task *task, const px_resources *each, int gpu);
#ifdef __cplusplus
}
#endif
#endif
