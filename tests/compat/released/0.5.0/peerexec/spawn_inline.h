#ifndef PEEREXEC_SPAWN_INLINE_H
#define PEEREXEC_SPAWN_INLINE_H
#include <peerexec/spawn.h>
#ifdef __cplusplus
extern "C" {
#endif
#define PX_FAST PX_INLINE __attribute__ ((always_inline))
#define PX_USUALLY(condition) __builtin_expect (!!(condition), 1)
#define PX_RARELY(condition) __builtin_expect (!!(condition), 0)
#if defined(__SANITIZE_THREAD__)
#define PX_ANNOUNCE_ORDER __ATOMIC_SEQ_CST
#elif defined(__has_feature)
#if __has_feature(thread_sanitizer)
#define PX_ANNOUNCE_ORDER __ATOMIC_SEQ_CST
#endif
#endif
#ifndef PX_ANNOUNCE_ORDER
#define PX_ANNOUNCE_ORDER __ATOMIC_RELAXED
#endif
#define PX_ENTRY_INPUT_MAX 128
typedef struct __attribute__ ((may_alias)) px_thread_v1 {
    uintptr_t low, room;
    uint32_t n_until_look;
} px_thread_v1;
typedef struct __attribute__ ((may_alias)) px_row_v1 {
    px_task *task;
    void *reserved;
    struct px_entry_v1 *newest;
    px_thread_v1 *thread;
} px_row_v1;
typedef struct __attribute__ ((may_alias)) px_entry_v1 {
    px_row_v1 *row;
    void *reserved[3];
    px_task *waiting;
    struct px_entry_v1 *before, *after;
    uint64_t reserved_too;
    const px_typed_task *typed;
    px_task *owner;
    uint64_t busy;
    void *reserved_last[3];
    unsigned char input[PX_ENTRY_INPUT_MAX];
} px_entry_v1;
PX_API px_err px_spawned_v1 (px_task *task) __attribute__ ((weak));
PX_API px_err px_called_v1 (px_task *called, px_err code) __attribute__ ((weak));
PX_FAST int px_has_rows (void)
{
    return px_spawned_v1 != NULL;
}
PX_FAST px_row_v1 *px_row_of (px_task *task)
{
    return ((px_entry_v1 *)(void *)task)->row;
}
PX_FAST uintptr_t px_thread_room (const px_thread_v1 *thread)
{
    __atomic_signal_fence (__ATOMIC_SEQ_CST);
    return __atomic_load_n (&thread->room, PX_ANNOUNCE_ORDER);
}
PX_FAST int px_thread_allows_call (const px_thread_v1 *thread)
{
    uintptr_t here;
#if defined(__x86_64__) && !defined(__ILP32__)
    __asm__ volatile("{movq %%rsp, %0|mov %0, rsp}" : "=r"(here));
#elif defined(__aarch64__)
    __asm__ volatile("mov %0, sp" : "=r"(here));
#else
    here = (uintptr_t)__builtin_frame_address (0);
#endif
    return here - thread->low < px_thread_room (thread);
}
PX_FAST int px_row_push (px_row_v1 *row, px_entry_v1 *entry, px_task *task,
                         const px_typed_task *typed)
{
    entry->typed = typed;
    __atomic_store_n (&entry->waiting, task, __ATOMIC_RELEASE);
    __atomic_store_n (&row->newest, entry, __ATOMIC_RELEASE);
    return px_thread_room (row->thread) != 0;
}
PX_FAST px_entry_v1 *px_entry_next (px_task *task, size_t input_size)
{
    return input_size <= PX_ENTRY_INPUT_MAX && px_has_rows () ? px_row_of (task)->newest->after
                                                              : NULL;
}
PX_FAST px_err px_entry_spawn (px_entry_v1 *entry, px_task *task, const px_typed_task *typed,
                               px_subtask *subtask)
{
    if (PX_RARELY (!px_row_push (px_row_of (task), entry, task, typed))) {
        const px_err err = px_spawned_v1 (task);
        if (err != PX_OK)
            return err;
    }
    subtask->item = entry;
    return PX_OK;
}
PX_FAST int px_entry_take (px_task *task, px_entry_v1 *entry)
{
    const px_row_v1 *row = px_row_of (task);
    if (PX_RARELY (row->newest != entry || entry->waiting != task))
        return 0;
    __atomic_store_n (&entry->waiting, (px_task *)NULL, PX_ANNOUNCE_ORDER);
    if (PX_RARELY (!px_thread_allows_call (row->thread))) {
        __atomic_store_n (&entry->waiting, task, __ATOMIC_RELEASE);
        return 0;
    }
    return 1;
}
PX_FAST px_err px_entry_call (px_task *task, px_entry_v1 *entry, void *result)
{
    px_task *const called = (px_task *)(void *)entry;
    px_row_v1 *row = entry->row;
    px_err code;
    entry->owner = task;
    row->task = called;
    code = entry->typed->typed (called, entry->input, result);
    row = entry->row;
    if (PX_RARELY (code != PX_OK || row->newest != entry || entry->busy ||
                   row->thread->n_until_look == 1))
        return px_called_v1 (called, code);
    row->thread->n_until_look--;
    row->task = entry->owner;
    __atomic_store_n (&row->newest, entry->before, __ATOMIC_RELEASE);
    return PX_OK;
}
PX_FAST px_err px_sync_inline (px_task *task, px_subtask *subtask, void *result)
{
    px_entry_v1 *const entry = (px_entry_v1 *)subtask->item;
    if (PX_RARELY (!px_has_rows () || !px_entry_take (task, entry)))
        return px_sync (task, subtask, result);
    subtask->item = NULL;
    return px_entry_call (task, entry, result);
}
#ifdef __cplusplus
}
#endif
#define PX_SET_INPUT(name_, entry, parameter)                                                      \
    (px_clearing_##name_ ((void *)(uintptr_t) & (parameter)),                                      \
     __builtin_memcpy ((entry)->input, (const void *)&(parameter), PX_ENTRY_SIZE (parameter)))
#define PX_ENTRY_SIZE(value) (sizeof (value) <= PX_ENTRY_INPUT_MAX ? sizeof (value) : 1)
#define PX_SPAWNING(name_, input_type)                                                             \
    __attribute__ ((unused)) PX_INLINE px_err px_spawning_slowly_##name_ (                         \
        px_task *px_caller, px_parameter_of_##name_ px_input, px_subtask_of_##name_ *px_handle)    \
    {                                                                                              \
        PX_WITH_INPUT (name_, px_spawn (px_caller, &name_##_task, px_own, &px_handle->any))        \
    }                                                                                              \
    __attribute__ ((unused)) PX_FAST px_err px_spawning_##name_ (                                  \
        px_task *px_caller, px_parameter_of_##name_ px_input, px_subtask_of_##name_ *px_handle)    \
    {                                                                                              \
        px_entry_v1 *const px_entry = px_entry_next (px_caller, sizeof (input_type));              \
        if (PX_RARELY (!px_entry))                                                                 \
            return px_spawning_slowly_##name_ (px_caller, px_input, px_handle);                    \
        PX_SET_INPUT (name_, px_entry, px_input);                                                  \
        return px_entry_spawn (px_entry, px_caller, &name_##_task, &px_handle->any);               \
    }
#endif
