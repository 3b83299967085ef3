/* Parallel loops over the program's own memory. Remote hosts run items in a snapshot of this process, so an item can
 * read whatever the program has built: pointers, tables, and the contents of files. C++ programs use loop.hpp.
 *
 *     static void trace_row (size_t y, void *context)
 *     {
 *         struct picture *picture = context;
 *         for (size_t x = 0; x < picture->width; x++)
 *             picture->pixels[y * picture->width + x] = trace (picture->scene, x, y);
 *     }
 *     ...
 *     px_start (&argc, &argv);
 *     ...
 *     px_parallel_for (0, height, trace_row, &picture, PX_WRITES_ROWS (picture.pixels, picture.width));
 *
 * Each item runs once as far as the program can tell. A remote host verifies that its items changed only their own
 * outputs. If an item changes other memory or uses a file, the rest of the loop runs locally, with a warning.
 *
 * A snapshot contains all private memory of the process, which may include secrets. Without px_start () or px_main (),
 * loops use the local CPUs and send nothing. docs/guides/loops.md has the details. */
#ifndef PEEREXEC_LOOP_H
#define PEEREXEC_LOOP_H

#include <peerexec/call.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef enum px_memory_kind {
    PX_MEMORY_END = 0,      /* ends a list */
    PX_MEMORY_ROWS = 1,     /* an array with a row of `size` bytes for each item */
    PX_MEMORY_INDIRECT = 2, /* an array with a pointer to such a row for each item */
    PX_MEMORY_OBJECTS = 3,  /* rows that cannot be sent, so the loop stays local */
    PX_MEMORY_SCRATCH = 4,  /* `size` bytes that any item may change */
    PX_MEMORY_ANYWHERE =
        5, /* `last` elements of `size` bytes, of which items write different ones; since 0.6 */
    PX_MEMORY_OWNERS =
        6 /* rows of objects that own memory, and that items change in place; since 0.6 */
} px_memory_kind;

/* Memory that the items of a loop may change. The macros below create it. */
typedef struct px_memory {
    int64_t kind; /* px_memory_kind */
    void *address;
    size_t size;
    int64_t first, last; /* the first item that has a row, and the item after the last one */
} px_memory;

PX_INLINE px_memory px_memory_of (px_memory_kind kind, void *address, size_t size)
{
    const px_memory memory = {kind, address, size, 0, INT64_MAX};
    return memory;
}

PX_INLINE px_memory px_memory_anywhere (void *address, size_t element_size, size_t count)
{
    const px_memory memory = {PX_MEMORY_ANYWHERE, address, element_size, 0, (int64_t)count};
    return memory;
}

/** Declare that item i writes array[i]. */
#define PX_WRITES(array) PX_WRITES_ROWS (array, 1)

/** Declare that item i writes the `length` elements from array[i * length] on. */
#define PX_WRITES_ROWS(array, length)                                                              \
    px_memory_of (PX_MEMORY_ROWS, array, sizeof *(array) * (size_t)(length))

/** Declare that item i writes the `length` elements to which pointers[i] points. */
#define PX_WRITES_INDIRECT(pointers, length)                                                       \
    px_memory_of (PX_MEMORY_INDIRECT, pointers, sizeof **(pointers) * (size_t)(length))

/** Declare that items write different elements among the first `count` of an array, in any pattern. An item may read
 *  only the elements that it changes, and those that no item writes. If two items change the same element, the rest of
 *  the loop runs locally. For an array with several dimensions, pass its first element, as in &matrix[0][0].
 *  Since:     0.6 */
#define PX_WRITES_ANYWHERE(array, count)                                                           \
    px_memory_anywhere (array, sizeof *(array), (size_t)(count))

/** Declare `size` bytes that any item may change, such as statistics or a cache. Remote changes are discarded, so no
 *  result may depend on them. */
#define PX_SCRATCH_RANGE(address, size) px_memory_of (PX_MEMORY_SCRATCH, (void *)(address), size)

typedef void px_item_fn (size_t index, void *context);
/* Add the contribution of an item to *total. */
typedef void px_accumulate_fn (size_t index, void *context, void *total);
/* Add *part, whose items come after those of *total, to *total. The operation must be associative. */
typedef void px_combine_fn (void *total, const void *part);

/** Call `item (index, context)` for each index from `begin` up to, but not including, `end`, and wait for all calls:
 *  px_parallel_for (begin, end, item, context, outputs...). The outputs are any number of the declarations
 *  above. The branch point has the name of `item`. */
#define px_parallel_for(begin, end, item, ...)                                                     \
    PX_FOR_LISTED (#item, begin, end, item, __VA_ARGS__, px_memory_of (PX_MEMORY_END, NULL, 0))

/** Run a loop like px_parallel_for (), and combine the contributions of its items into *total:
 *  px_parallel_reduce (begin, end, accumulate, combine, &total, identity, context, outputs...). Each partial total
 *  starts as a copy of *identity, or as zeros if `identity` is NULL. The order of combination depends only on the
 *  number of items, so floating-point totals have the same bits on every cluster. The total may also be an array, or
 *  its address. A pointer counts as one element: if `accumulate` changes the 64 bytes after that, the loop prints an
 *  error and returns PX_EINVAL. */
#define px_parallel_reduce(begin, end, accumulate, combine, total, identity, ...)                  \
    PX_REDUCE_LISTED (#accumulate, begin, end, accumulate, combine, total, identity, __VA_ARGS__,  \
                      px_memory_of (PX_MEMORY_END, NULL, 0))

#define PX_TOTAL_SIZE(total) (PX_IS_ARRAY (total) ? sizeof (__typeof__ (total)) : sizeof *(total))
#define PX_FOR_LISTED(name, begin, end, item, context, ...)                                        \
    px_loop_for (name, begin, end, item, context, PX_MEMORY_LIST (__VA_ARGS__))
#define PX_REDUCE_LISTED(name, begin, end, accumulate, combine, total, identity, context, ...)     \
    px_loop_reduce (name, begin, end, accumulate, combine, total, PX_TOTAL_SIZE (total), identity, \
                    context, PX_MEMORY_LIST (__VA_ARGS__))

/** Run the loop of px_parallel_for (). `name` is its branch point, and `memory` ends with PX_MEMORY_END or is NULL.
 *  Errors:    PX_EINVAL, and PX_ENOMEM. Failures of hosts are no errors.
 *  Threads:   Call it from any thread. While another loop runs, and in a task, the caller runs all items itself,
 *             unless the program has called px_nest_loops ().
 *  Since:     0.5 */
PX_API px_err px_loop_for (const char *name, size_t begin, size_t end, px_item_fn *item,
                           void *context, const px_memory *memory);

/** Run the loop of px_parallel_reduce (), with totals of `total_size` bytes.
 *  Errors:    The same as for px_loop_for ().
 *  Threads:   The same as for px_loop_for ().
 *  Since:     0.5 */
PX_API px_err px_loop_reduce (const char *name, size_t begin, size_t end,
                              px_accumulate_fn *accumulate, px_combine_fn *combine, void *total,
                              size_t total_size, const void *identity, void *context,
                              const px_memory *memory);

/** Let nested loops, loops of several threads, and loops within tasks run in parallel from now on. By default, their
 *  callers run them serially. The option `--px-nest-loops` has the same effect.
 *
 *  Local threads share an inner loop, and other hosts do if the enclosing loops leave slots idle. Each level is a
 *  branch point. One with the name of an enclosing loop, as in a recursion, is called "NAME/2", "NAME/3" and so on.
 *  If an inner item changes undeclared memory, its loop continues where its outer item runs, with a warning.
 *
 *  An inner item gets a copy of the outer item's thread-local variables, those of the executable and of the files with
 *  the loops' code. Undeclared changes to them may be lost, so seed a random generator in each item. If they point to
 *  writable memory or are outputs, other local threads do not share the inner loop. Do not leave it by longjmp ().
 *
 *  A loop within a task uses only threads of the task's host, and its items must not use the task. That applies on all
 *  hosts to the jobs that this process submits after the call.
 *  Threads:   Call it from any thread, before or after px_start ().
 *  Since:     0.6 */
PX_API void px_nest_loops (void);

/** Return the slot number of the calling item, from 0 up to, but not including, px_loop_slots (). Items that run at the
 *  same time in one process have different numbers, so the number can select a temporary buffer. Declare such buffers
 *  as scratch memory. Results must not depend on the number, and partial sums need px_parallel_reduce ().
 *  Inner items have the number of their outer item. After px_nest_loops (), that holds only if the outer item has
 *  called this function, and inner items that call it then borrow the number one at a time. To keep them parallel,
 *  call it at only one level. Outside items, the number is 0.
 *  Threads:   Call it from any thread. It waits if loops in other threads or tasks are using all numbers.
 *  Since:     0.6 */
PX_API int px_loop_slot (void);

/** Return how many slot numbers there are, which is one more than the local threads of a loop. The count never changes
 *  after the first loop or the first call of this function, so call it after px_start ().
 *  Threads:   Call it from any thread.
 *  Since:     0.6 */
PX_API int px_loop_slots (void);

/** Keep memory out of all later snapshots, and out of core dumps. The call covers every page that the range touches,
 *  so give secrets pages of their own. An item that uses such a page runs locally.
 *  Errors:    PX_EINVAL if a part of the range is not mapped. PX_ENOMEM.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API px_err px_snapshot_exclude (const void *address, size_t size);

/** Declare the memory of a loaded shared library as scratch in all later loops, such as "libfoo" or "libfoo.so.1".
 *  That memory consists of the library's variables and, with glibc's allocator, the heap blocks and mappings that only
 *  they lead to. Remote changes to it are discarded, so no result may depend on them. Local items still share it.
 *  The library's variables also do not keep tasks at the submitter, if you call this before the first job.
 *  Errors:    PX_EINVAL if no such library is loaded, or if it is a language's runtime, such as libc. PX_ENOMEM.
 *  Threads:   Call it from any thread, but not from an item.
 *  Since:     0.6 */
PX_API px_err px_scratch_library (const char *name);

/* ---- the low-level interface, for other languages -------------------------------------------- */

/* The parts of an object, which px_loop.survey reports. Since 0.6. */
typedef enum px_part_kind {
    PX_PART_VALUES = 0,   /* serialized bytes */
    PX_PART_INTEGERS = 1, /* the same, if they have no padding */
    PX_PART_LINKS =
        2, /* a container, whose pointers lead to memory that deserialization rebuilds */
    PX_PART_OMITTED = 3, /* members that are not serialized */
    PX_PART_POINTEE =
        4 /* objects that serialization reaches through a pointer, in addition to their parts */
} px_part_kind;
typedef void px_part_fn (px_part_kind kind, const void *address, size_t size);

/* A loop whose functions get ranges of items, `begin` up to but not including `end`. Those that return an int return 0,
 * or any other value to end the loop. */
typedef struct px_loop {
    size_t size;      /* size of this struct in bytes */
    const char *name; /* branch point, or a source file if `line` is not 0 */
    int64_t line;
    void (*code) (void); /* a function of the program that identifies the loop */
    int64_t begin, end;
    const px_memory *memory; /* ends with PX_MEMORY_END; NULL = none */
    void *context;
    int (*run) (void *context, int64_t begin, int64_t end, void *total);
    /* The partial totals of a reduction; NULL = the loop is none. make_total returns NULL without memory. */
    void *(*make_total) (void *context);
    int (*combine) (void *context, void *total, void *part);
    void (*free_total) (void *context, void *total);
    int (*isolate) (void *context, int64_t begin, int64_t end); /* unused */
    /* A remote host calls pack after `run` to serialize the total, and the submitter calls unpack. Both may be NULL. */
    int (*pack) (void *context, int64_t begin, int64_t end, void *total, px_packing *to);
    int (*unpack) (void *context, int64_t begin, int64_t end, void *total, const void *bytes,
                   size_t size);
    /* Since 0.6, for PX_MEMORY_OWNERS; NULL = unused. With survey, pack and unpack handle only the total, or only the
     * objects if `total` is NULL. pack leaves the objects intact, and unpack reuses their memory. survey reports the
     * parts of what pack would serialize, in an order that depends only on the values. destroy frees the objects. */
    int (*survey) (void *context, int64_t begin, int64_t end, void *total, px_part_fn *see);
    void (*destroy) (void *context, int64_t begin, int64_t end);
    /* Since 0.7; NULL = unused. Replaces unpack if items have moved memory between the objects, and moves it, too. */
    int (*unpack_moved) (void *context, int64_t begin, int64_t end, void *total, const void *bytes,
                         size_t size);
    /* Since 0.7. The approximate bytes of a partial total; 0 = few, or unknown. */
    size_t total_size;
    /* Since 0.8. Why items may not run in several threads of a process, and what to do; NULL = they may. The first such
     * loop prints this text as a warning. An inner loop of px_nest_loops () uses the threads of its outer loop. */
    const char *why_one_thread;
} px_loop;

/* From this px_loop.total_size on, a loop runs its items in an order that needs few partial totals at once. */
#define PX_TOTAL_SIZE_LARGE 65536

/** Run a loop, and wait for it. If a function ends the loop, all items before its range still run.
 *  Ownership: *total receives the total of a reduction with at least one item, which the caller frees, and else NULL.
 *             `total` may be NULL if the loop is no reduction.
 *  Errors:    PX_EFAILED if a function has ended the loop. Also the errors of px_loop_for ().
 *  Threads:   The same as for px_loop_for ().
 *  Since:     0.5 */
PX_API px_err px_loop_run (const px_loop *loop, void **total);

#ifdef __cplusplus
}

extern "C++" { /* needed if a program includes this header inside extern "C" */
template <size_t n> inline const px_memory *px_memory_list (const px_memory (&all)[n])
{
    return all;
}
template <class T> char px_array_test (T *const *);
short px_array_test (...);
}
#define PX_IS_ARRAY(value) (sizeof (px_array_test ((__typeof__ (value) *)0)) > 1)
#define PX_MEMORY_LIST(...) px_memory_list ({__VA_ARGS__})
#else
#define PX_MEMORY_LIST(...) ((const px_memory[]){__VA_ARGS__})
#endif
#endif
