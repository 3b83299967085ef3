#ifndef PEEREXEC_LOOP_H
#define PEEREXEC_LOOP_H
#include <peerexec/call.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef enum px_memory_kind {
    PX_MEMORY_END = 0,
    PX_MEMORY_ROWS = 1,
    PX_MEMORY_INDIRECT = 2,
    PX_MEMORY_OBJECTS = 3,
    PX_MEMORY_SCRATCH = 4
} px_memory_kind;
typedef struct px_memory {
    int64_t kind;
    void *address;
    size_t size;
    int64_t first, last;
} px_memory;
PX_INLINE px_memory px_memory_of (px_memory_kind kind, void *address, size_t size)
{
    const px_memory memory = {kind, address, size, 0, INT64_MAX};
    return memory;
}
#define PX_WRITES(array) PX_WRITES_ROWS (array, 1)
#define PX_WRITES_ROWS(array, length)                                                              \
    px_memory_of (PX_MEMORY_ROWS, array, sizeof *(array) * (size_t)(length))
#define PX_WRITES_INDIRECT(pointers, length)                                                       \
    px_memory_of (PX_MEMORY_INDIRECT, pointers, sizeof **(pointers) * (size_t)(length))
#define PX_SCRATCH_RANGE(address, size) px_memory_of (PX_MEMORY_SCRATCH, (void *)(address), size)
typedef void px_item_fn (size_t index, void *context);
typedef void px_accumulate_fn (size_t index, void *context, void *total);
typedef void px_combine_fn (void *total, const void *part);
#define px_parallel_for(begin, end, item, ...)                                                     \
    PX_FOR_LISTED (#item, begin, end, item, __VA_ARGS__, px_memory_of (PX_MEMORY_END, NULL, 0))
#define px_parallel_reduce(begin, end, accumulate, combine, total, identity, ...)                  \
    PX_REDUCE_LISTED (#accumulate, begin, end, accumulate, combine, total, identity, __VA_ARGS__,  \
                      px_memory_of (PX_MEMORY_END, NULL, 0))
#define PX_FOR_LISTED(name, begin, end, item, context, ...)                                        \
    px_loop_for (name, begin, end, item, context, PX_MEMORY_LIST (__VA_ARGS__))
#define PX_REDUCE_LISTED(name, begin, end, accumulate, combine, total, identity, context, ...)     \
    px_loop_reduce (name, begin, end, accumulate, combine, total, sizeof *(total), identity,       \
                    context, PX_MEMORY_LIST (__VA_ARGS__))
PX_API px_err px_loop_for (const char *name, size_t begin, size_t end, px_item_fn *item,
                           void *context, const px_memory *memory);
PX_API px_err px_loop_reduce (const char *name, size_t begin, size_t end,
                              px_accumulate_fn *accumulate, px_combine_fn *combine, void *total,
                              size_t total_size, const void *identity, void *context,
                              const px_memory *memory);
PX_API px_err px_snapshot_exclude (const void *address, size_t size);
typedef struct px_loop {
    size_t size;
    const char *name;
    int64_t line;
    void (*code) (void);
    int64_t begin, end;
    const px_memory *memory;
    void *context;
    int (*run) (void *context, int64_t begin, int64_t end, void *total);
    void *(*make_total) (void *context);
    int (*combine) (void *context, void *total, void *part);
    void (*free_total) (void *context, void *total);
    int (*isolate) (void *context, int64_t begin, int64_t end);
    int (*pack) (void *context, int64_t begin, int64_t end, void *total, px_packing *to);
    int (*unpack) (void *context, int64_t begin, int64_t end, void *total, const void *bytes,
                   size_t size);
} px_loop;
PX_API px_err px_loop_run (const px_loop *loop, void **total);
#ifdef __cplusplus
}
extern "C++" {
template <size_t n> inline const px_memory *px_memory_list (const px_memory (&all)[n])
{
    return all;
}
}
#define PX_MEMORY_LIST(...) px_memory_list ({__VA_ARGS__})
#else
#define PX_MEMORY_LIST(...) ((const px_memory[]){__VA_ARGS__})
#endif
#endif
