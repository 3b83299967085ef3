/* The fast paths of spawn and sync, which are compiled into the caller. Programs use the macros of typed.h and fork.h.
 *
 * Each stack of tasks has a row of entries. A spawn fills the next entry, and a sync takes the newest one back, both
 * without a call, a lock or a fence. Each of them first announces its change, and then reads the thread's `room`.
 * Whoever needs the thread's attention sets `room` to 0: a thief, a cancellation, the clock. The library then does the
 * rest.
 *
 * The structs below are version 1 of a layout that the library shares. The layout must not change, because the
 * modules of stored jobs contain these fast paths. */
#ifndef PEEREXEC_SPAWN_INLINE_H
#define PEEREXEC_SPAWN_INLINE_H

#include <peerexec/spawn.h>

#ifdef __cplusplus
extern "C" {
#endif

#define PX_FAST PX_INLINE __attribute__ ((always_inline))
#define PX_USUALLY(condition) __builtin_expect (!!(condition), 1)
#define PX_RARELY(condition) __builtin_expect (!!(condition), 0)

/* The order of an announcement and of the read after it. A thief issues the memory barrier for both sides, but
 * ThreadSanitizer does not model that. */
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

/* The first fields of a thread. */
typedef struct __attribute__ ((may_alias)) px_thread_v1 {
    uintptr_t low, room;   /* a subtask may start as a plain call within `room` bytes above `low` */
    uint32_t n_until_look; /* plain calls until the library reads the clock; at least 1 */
} px_thread_v1;

/* The first fields of a stack of tasks. */
typedef struct __attribute__ ((may_alias)) px_row_v1 {
    px_task *task; /* the innermost task */
    void *reserved;
    struct px_entry_v1 *newest;
    px_thread_v1 *thread; /* may change during any call */
} px_row_v1;

/* The first fields of a spawned subtask. Its address is its handle, and also its px_task while it runs as a plain call.
 * Every px_task begins with `row`. */
typedef struct __attribute__ ((may_alias)) px_entry_v1 {
    px_row_v1 *row;
    void *reserved[3];
    px_task *waiting;                   /* its parent; NULL = it runs, or the library has it */
    struct px_entry_v1 *before, *after; /* `after` is NULL at the end of the row */
    uint64_t reserved_too;
    const px_typed_task *typed;
    px_task *owner; /* its parent, once it runs */
    uint64_t busy;  /* not 0 = the library has to end it */
    void *reserved_last[3];
    unsigned char input[PX_ENTRY_INPUT_MAX];
} px_entry_v1;

/** Finish a spawn that has found the thread's `room` at 0.
 *  Errors:    PX_ETOOBIG as px_spawn (); the entry is then removed
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_spawned_v1 (px_task *task);

/** Finish a sync whose plain call has returned `code`, and return what px_sync () returns.
 *  Errors:    as px_sync ()
 *  Threads:   Call it only from the task itself.
 *  Since:     0.4 */
PX_API px_err px_called_v1 (px_task *called, px_err code);

PX_FAST px_row_v1 *px_row_of (px_task *task)
{
    return ((px_entry_v1 *)(void *)task)->row;
}

/* Return the thread's `room`, after everything that was stored before. */
PX_FAST uintptr_t px_thread_room (const px_thread_v1 *thread)
{
    __atomic_signal_fence (__ATOMIC_SEQ_CST);
    return __atomic_load_n (&thread->room, PX_ANNOUNCE_ORDER);
}

/* Return whether a subtask may start as a plain call: nobody wants attention, and this is the task's own stack, with
 * enough of it left. */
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
    /* NOLINTNEXTLINE(*.NullDereference): a row without a thread has no entries to call */
    return here - thread->low < px_thread_room (thread);
}

/* Spawn row->newest->after, whose input is set. Return 0 if px_spawned_v1 () has to follow. */
PX_FAST int px_row_push (px_row_v1 *row, px_entry_v1 *entry, px_task *task,
                         const px_typed_task *typed)
{
    entry->typed = typed;
    __atomic_store_n (&entry->waiting, task, __ATOMIC_RELEASE);
    __atomic_store_n (&row->newest, entry, __ATOMIC_RELEASE);
    return px_thread_room (row->thread) != 0;
}

/* Return the entry for the task's next spawn; NULL = px_spawn () has to be called. */
PX_FAST px_entry_v1 *px_entry_next (px_task *task, size_t input_size)
{
    return input_size <= PX_ENTRY_INPUT_MAX ? px_row_of (task)->newest->after : NULL;
}

/* Do what px_spawn () does, with an entry from px_entry_next () whose input is set. */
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

/* Take a subtask back for px_entry_call (). Return 0, with nothing changed, if px_sync () has to be called. */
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

/* Run a subtask that was taken back, as a task of its own on this stack. */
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

/* Do what px_sync () does. */
PX_FAST px_err px_sync_inline (px_task *task, px_subtask *subtask, void *result)
{
    px_entry_v1 *const entry = (px_entry_v1 *)subtask->item;
    if (PX_RARELY (!px_entry_take (task, entry)))
        return px_sync (task, subtask, result);
    subtask->item = NULL;
    return px_entry_call (task, entry, result);
}

#ifdef __cplusplus
}
#endif

/* Copy a parameter into an entry, with its padding cleared. Where the parameter is too large, this is never reached. */
#define PX_SET_INPUT(name_, entry, parameter)                                                      \
    (px_clearing_##name_ ((void *)(uintptr_t) & (parameter)),                                      \
     __builtin_memcpy ((entry)->input, (const void *)&(parameter), PX_ENTRY_SIZE (parameter)))
#define PX_ENTRY_SIZE(value) (sizeof (value) <= PX_ENTRY_INPUT_MAX ? sizeof (value) : 1)

/* Define the function behind PX_SPAWN (). This is a part of PX_TYPED_CALLS. */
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
