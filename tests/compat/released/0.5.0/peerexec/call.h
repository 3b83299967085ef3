#ifndef PEEREXEC_CALL_H
#define PEEREXEC_CALL_H
#include <peerexec/job.h>
#include <peerexec/spawn.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_packing {
    uint64_t broadcast_key;
    void *(*reserve) (struct px_packing *packing, int is_broadcast, size_t size);
} px_packing;
typedef struct px_call_def {
    size_t size;
    const px_typed_task *typed;
    const char *(*pack) (const void *input, px_packing *packing);
    void (*unpack) (const void *input, const void *result, size_t result_size);
    px_exceptions_fn *exceptions;
    const struct px_call_def *next;
    const struct px_cost_def *cost;
    const struct px_reuse_def *reuse;
} px_call_def;
#define PX_CALL_UNPACKED SIZE_MAX
PX_INLINE void px_call_link (px_call_def *def)
{
    def->next = px_linked_calls;
    px_linked_calls = def;
}
typedef struct px_call_stack {
    px_task *task;
    void *
        spare;
} px_call_stack;
enum { PX_CALL_BLOCK = 128 };
extern PX_API __thread px_call_stack *px_call_stack_of_thread;
PX_API px_call_stack *px_call_stack_now (void);
PX_INLINE px_call_stack *px_call_stack_inline (void)
{
#if defined(__x86_64__) && !defined(__ILP32__)
    px_call_stack *stack;
    __asm__ volatile("{movq px_call_stack_of_thread@gottpoff(%%rip), %0|mov %0, [rip + "
                     "px_call_stack_of_thread@gottpoff]}\n\t"
                     "{movq %%fs:(%0), %0|mov %0, fs:[%0]}"
                     : "=r"(stack));
    return stack;
#else
    return px_call_stack_now ();
#endif
}
PX_API const void *px_call_newest (px_task *task);
PX_API void px_spawn_cancel (px_task *task, const px_subtask *subtask);
PX_API int px_is_address (uint64_t number);
typedef px_err px_root_fn (px_task *task, void *context);
PX_API px_err px_call_root (px_peer *peer, const char *module, const px_typed_task *typed,
                            px_root_fn *root, void *context, char *why);
PX_API int px_call_is_root (px_task *task, const void *input, size_t input_size, px_err *code);
PX_API uint64_t *px_call_item (px_task *task) __attribute__ ((weak));
PX_API void px_call_reaches (px_peer *peer, const void *function);
#ifdef __cplusplus
}
#endif
#endif
