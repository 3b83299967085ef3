#ifndef PEEREXEC_CALL_CONTROL_H
#define PEEREXEC_CALL_CONTROL_H
#include <peerexec/branch.h>
#include <peerexec/call.h>
#include <peerexec/resources.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_call_loop {
    size_t size;
    const px_typed_task *typed;
    const void *inputs;
    size_t n;
    int (*is_last) (const void *input, const void *result);
    size_t (*weigh) (const void *input);
    px_err (*take) (void *context, size_t index);
    void (*watch) (void *context, const px_branch *branch);
    void *context;
} px_call_loop;
PX_API px_err px_call_loop_run (px_task *task, const px_call_loop *loop) __attribute__ ((weak));
PX_API void px_call_loop_cancel (px_branch branch) __attribute__ ((weak));
typedef struct px_async px_async;
typedef struct px_async_options {
    size_t size;
    px_task *task;
    px_peer *peer;
    const char *module;
    const px_resources *each;
    const px_typed_task *typed;
    const void *input;
    uint64_t broadcast_key;
} px_async_options;
PX_API px_err px_async_start (const px_async_options *options, px_async **call, char *why)
    __attribute__ ((weak));
PX_API px_err px_async_wait (px_async *call, uint64_t deadline_ns) __attribute__ ((weak));
PX_API void px_async_cancel (px_async *call) __attribute__ ((weak));
PX_API px_err px_async_finish (px_async **call, char *why) __attribute__ ((weak));
PX_API px_err px_call_memoize (px_task *task, const px_typed_task *typed, const void *input,
                               const void *key, size_t key_size, px_reaction_fn *react,
                               void *context) __attribute__ ((weak));
PX_API px_err px_call_limited (px_task *task, double limit_s, px_root_fn *function, void *context)
    __attribute__ ((weak));
#ifdef __cplusplus
}
#endif
#endif
