/* Internal memory handling for the inputs and results of typed calls. Programs use the macros of typed.h, and do not
 * include this header themselves.
 *
 * The library aligns its buffers to 16 bytes, so a value that needs a stricter alignment is copied to aligned memory. A
 * large value is kept on the heap. An input in C counts as large above 4 MiB, and any other value above 64 KiB. Both
 * decisions are made at compile time, so they cost nothing for other types. */
#ifndef PEEREXEC_TYPED_VALUES_H
#define PEEREXEC_TYPED_VALUES_H

#include <peerexec/task.h>

#define PX_IS_LARGE(type) (sizeof (type) > 65536)
/* C can copy an input to the heap only by assignment, which a struct with const members does not allow. So inputs
 * that fit on a stack are passed by value. */
#ifdef __cplusplus
#define PX_IS_LARGE_INPUT(type) PX_IS_LARGE (type)
#else
#define PX_IS_LARGE_INPUT(type) (sizeof (type) > 4194304)
#endif
#define PX_IS_OVERALIGNED(type) (__alignof__(type) > 16)

/* Round `address` up to a multiple of `alignment`, which is a power of two. */
PX_INLINE void *px_align_up (void *address, size_t alignment)
{
    return (char *)address + (-(uintptr_t)address & (alignment - 1));
}

/* Allocate aligned memory, or return NULL if memory runs out. Free it with px_value_free (). */
PX_INLINE void *px_value_new (size_t size, size_t alignment)
{
    void **block = (void **)__builtin_malloc (sizeof *block + alignment + size), **value;
    if (!block)
        return NULL;
    value = (void **)px_align_up (block + 1, alignment);
    value[-1] = block;
    return value;
}

PX_INLINE void px_value_free (void *value)
{
    if (value)
        __builtin_free (((void **)value)[-1]);
}

/* Temporary aligned memory that replaces a misaligned value during one call. */
typedef struct px_staging {
    void *heap; /* heap allocation; NULL = none */
    char buffer[256];
} px_staging;

/* Return `value` if it is aligned. Otherwise return uninitialised aligned memory, or NULL if memory runs out. In all
 * cases, the caller must finally call px_value_free (staging->heap). */
PX_INLINE void *px_stage (px_staging *staging, const void *value, size_t size, size_t alignment)
{
    staging->heap = NULL;
    if ((uintptr_t)value % alignment == 0)
        return (void *)(uintptr_t)value;
    if (size + alignment <= sizeof staging->buffer)
        return px_align_up (staging->buffer, alignment);
    return staging->heap = px_value_new (size, alignment);
}

/* Copy a value to or from the memory that px_stage () has returned for it. */
PX_INLINE void px_stage_copy (void *to, const void *from, size_t size)
{
    if (to != from)
        __builtin_memcpy (to, from, size);
}

/* Call the function of a typed task, after aligning its input and result. */
PX_INLINE px_err px_call_aligned (px_err (*function) (px_task *, const void *, void *),
                                  px_task *task, const void *input, size_t input_size,
                                  size_t input_alignment, void *result, size_t result_size,
                                  size_t result_alignment)
{
    px_staging of_input, of_result;
    void *in = px_stage (&of_input, input, input_size, input_alignment);
    void *out = px_stage (&of_result, result, result_size, result_alignment);
    px_err err = PX_ENOMEM;
    if (in && out) {
        px_stage_copy (in, input, input_size);
        __asm__("" : "+r"(in)); /* or gcc 14 warns that the copy may not have been made */
        err = function (task, in, out);
        if (err == PX_OK)
            px_stage_copy (result, out, result_size);
    }
    px_value_free (of_input.heap);
    px_value_free (of_result.heap);
    return err;
}

#if defined(__has_builtin)
#if __has_builtin(__builtin_clear_padding)
#define PX_CLEARS_PADDING 1
#endif
#endif
#if !defined(PX_CLEARS_PADDING)
#define PX_CLEAR_PADDING(type, value) (void)(value)
#elif defined(__cplusplus)
#define PX_CLEAR_PADDING(type, value) px_padding<type>::clear ((type *)(value))
#else
#define PX_CLEAR_PADDING(type, value) __builtin_clear_padding ((type *)(value))
#endif

/* Align a value, and call `clear` to zero its padding. If memory runs out, the padding is left unchanged. */
PX_INLINE void px_clear_aligned (void (*clear) (void *), void *value, size_t size, size_t alignment)
{
    px_staging staging;
    void *aligned = px_stage (&staging, value, size, alignment);
    if (aligned) {
        px_stage_copy (aligned, value, size);
        clear (aligned);
        px_stage_copy (value, aligned, size);
    }
    px_value_free (staging.heap);
}

/* The following macros have different definitions in C and C++:
 *
 *     PX_TYPE_IF (condition, a, b)      the type a if the condition is true, otherwise b
 *     PX_PARAMETER (type)               the type of the parameter through which PX_RUN () and PX_SPAWN () pass an input
 *     PX_ARGUMENT (copy, input)         the argument for it; `copy` is a pointer to the type if large, else a char *
 *     PX_OWN_INPUT (type, parameter)    the address of a copy of the input, which is on the heap if it is large
 *     PX_CONSTRUCT (type, address)      default-initialises a value, like a declaration without an initialiser
 *     PX_STORE (type, address, call)    stores the value that a call returns */
#ifdef __cplusplus

extern "C++" { /* needed if a program includes this header inside extern "C" */
#include <new>

template <bool condition, typename a, typename b> struct px_type_if {
    typedef a type;
};
template <typename a, typename b> struct px_type_if<false, a, b> {
    typedef b type;
};

#ifdef PX_CLEARS_PADDING
/* Compilers refuse to clear the padding of some types that can still be sent, such as std::pair. */
template <typename type, bool plain = __is_trivially_copyable(type)> struct px_padding {
    static void clear (type *value)
    {
        __builtin_clear_padding (value);
    }
};
template <typename type> struct px_padding<type, false> {
    static void clear (type *)
    {
    }
};
#endif

/* Return a copy of a value on the heap, or NULL if memory runs out. */
PX_INLINE void *px_value_copy (const void *value, size_t size, size_t alignment)
{
    void *copy = px_value_new (size, alignment);
    return copy ? __builtin_memcpy (copy, value, size) : NULL;
}
}

#define PX_TYPE_IF(condition, a, b) px_type_if<(condition), a, b>::type
#define PX_PARAMETER(type) PX_TYPE_IF (PX_IS_LARGE (type), const type &, type)
#define PX_ARGUMENT(copy, input) input
#define PX_OWN_INPUT(type, parameter)                                                              \
    (PX_IS_LARGE (type) ? px_value_copy (&parameter, sizeof (type), __alignof__(type))             \
                        : (void *)(uintptr_t)&parameter)
#define PX_CONSTRUCT(type, address) (void)::new (address) type
#define PX_STORE(type, address, call) (void)::new (address) type (call)

#else

/* C cannot take the address of an arbitrary expression. It can assign one, however, which copies the value without a
 * temporary. */
#define PX_TYPE_IF(condition, a, b) __typeof__ (*__builtin_choose_expr(condition, (a *)0, (b *)0))
#define PX_PARAMETER(type) PX_TYPE_IF (PX_IS_LARGE_INPUT (type), void *, type)
#define PX_ARGUMENT(copy, input)                                                                   \
    _Generic ((copy), char *: (input), default: __extension__ ({                                   \
        __typeof__ (copy) px_copy = px_value_new (sizeof *px_copy, __alignof__ (*(copy)));         \
        if (px_copy)                                                                               \
            *px_copy = _Generic (px_copy, char *: 0, default: (input));                            \
        px_copy;                                                                                   \
    }))
#define PX_OWN_INPUT(type, parameter)                                                              \
    __builtin_choose_expr(PX_IS_LARGE_INPUT (type), parameter, &parameter)
#define PX_CONSTRUCT(type, address) (void)0
#define PX_STORE(type, address, call) (void)(*(type *)(address) = call)

#endif

#endif
