/* Every typed call with over-aligned types and with large types, as C and as C++. Tasks check the addresses that they
 * get, so no vector instructions are needed. Run it with stacks that are smaller than a `large`. */
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#ifdef __cplusplus
#include <peerexec/peerexec.hpp>
#endif

enum { N = 6, LARGE_SIZE = 5 << 20 }; /* C passes smaller inputs by value */

/* The compiler must not conclude from a pointer's type that it is aligned. */
static void require_aligned (const void *address, size_t alignment)
{
    const void *volatile opaque = address;
    if ((uintptr_t)opaque % alignment)
        abort ();
}

#define REQUIRE(condition)                                                                         \
    if (!(condition))                                                                              \
    return fprintf (stderr, "line %d: not %s\n", __LINE__, #condition), PX_EFAILED

/* Define a type, the task `next_TYPE` that adds 1 to it, and `check_TYPE ()`, which calls that task in every way. */
#define TYPE(type, size, alignment)                                                                \
    typedef struct __attribute__ ((aligned (alignment))) type {                                    \
        long first;                                                                                \
        char bytes[size];                                                                          \
        long last;                                                                                 \
    } type;                                                                                        \
    static type type##_items[N], type##_results[N];                                                \
    PX_TYPED_TASK (next_##type, type, type)                                                        \
    static px_err next_##type (px_task *task, const type *input, type *result)                     \
    {                                                                                              \
        require_aligned (input, alignment);                                                        \
        require_aligned (result, alignment);                                                       \
        *result = *input;                                                                          \
        result->last++;                                                                            \
        return px_task_sleep (task, 1000000);                                                      \
    }                                                                                              \
    static void add_##type (void *total, const void *result, size_t result_size)                   \
    {                                                                                              \
        require_aligned (result, alignment);                                                       \
        *(long *)total += ((const type *)result)->last;                                            \
    }                                                                                              \
    static px_err spawn_##type (px_task *task, type *results)                                      \
    {                                                                                              \
        PX_SUBTASK (next_##type) subtasks[N];                                                      \
        for (int i = 0; i < N; i++)                                                                \
            PX_TRY (PX_SPAWN (task, next_##type, type##_items[i], &subtasks[i]));                  \
        for (int i = N - 1; i >= 0; i--) {                                                         \
            PX_TRY (PX_SYNC (task, &subtasks[i], &results[i]));                                    \
            REQUIRE (results[i].last == i + 1);                                                    \
        }                                                                                          \
        return PX_OK;                                                                              \
    }                                                                                              \
    PX_TYPED_TASK (in_task_##type, int, long)                                                      \
    static px_err in_task_##type (px_task *task, const int *none, long *total)                     \
    {                                                                                              \
        px_data data[N];                                                                           \
        PX_TRY (spawn_##type (task, type##_results));                                              \
        PX_TRY (PX_MAP (task, next_##type, type##_results, N, type##_results));                    \
        PX_TRY (PX_MAP_STAY (task, next_##type, type##_results, N, data));                         \
        PX_TRY (PX_MAP_DATA (task, next_##type, data, N, data));                                   \
        *total = 0;                                                                                \
        return PX_FOLD_DATA (task, next_##type, data, N, add_##type, total);                       \
    }                                                                                              \
    static px_err check_##type (px_peer *peer)                                                     \
    {                                                                                              \
        long total, n_evaluated = 0;                                                               \
        for (int i = 0; i < N; i++)                                                                \
            type##_items[i].last = i;                                                              \
        PX_TRY (PX_RUN (peer, next_##type, type##_items[++n_evaluated], type##_results));          \
        REQUIRE (type##_results[0].last == 2 && n_evaluated == 1);                                 \
        PX_TRY (PX_MAP (peer, next_##type, type##_items, N, type##_results));                      \
        REQUIRE (type##_results[N - 1].last == N);                                                 \
        PX_TRY (PX_RUN (peer, in_task_##type, 0, &total));                                         \
        REQUIRE (total == N * (N - 1) / 2 + 5 * N);                                                \
        return PX_OK;                                                                              \
    }

TYPE (vector, 1, 32)
TYPE (line, 1, 64)
TYPE (page, 1, 4096)
TYPE (large, LARGE_SIZE, 8)
TYPE (large_line, LARGE_SIZE, 128)

typedef double four __attribute__ ((vector_size (32)));
typedef struct body {
    four at, speed;
} body;

static body moved (body from)
{
    from.at += from.speed;
    return from;
}
PX_FUNCTION (moved, body, body)

static px_err check_function (px_peer *peer)
{
    static body bodies[N];
    for (int i = 0; i < N; i++)
        bodies[i].speed[3] = i;
    PX_TRY (PX_MAP (peer, moved, bodies, N, bodies));
    PX_TRY (PX_RUN (peer, moved, moved (bodies[2]), bodies));
    REQUIRE (bodies[0].at[3] == 6);
    return PX_OK;
}

#ifdef __cplusplus
static large_line incremented (const large_line &input)
{
    large_line result = input;
    require_aligned (&input, alignof (large_line));
    require_aligned (&result, alignof (large_line));
    result.last++;
    return result;
}
PX_FUNCTION (incremented, large_line, large_line)

PX_LAMBDA_TASK (by_lambda, [] (const large_line &input) { return incremented (input); })
PX_LAMBDA_TASK (all_by_lambda, [] (px::task &task, const std::vector<large_line> &items) {
    return task.map ("values.all", by_lambda, items);
})

static px_err check_cpp (px_peer *peer)
{
    PX_TRY (PX_MAP (peer, incremented, large_line_items, N, large_line_results));
    REQUIRE (large_line_results[N - 1].last == N);
    const std::vector<large_line> items (large_line_items, large_line_items + N);
    REQUIRE (px::run (peer, all_by_lambda, items).back ().last == N);
    const std::unique_ptr<large_line> one (new large_line (px::run (peer, by_lambda, items[2])));
    REQUIRE (one->last == 3);
    return PX_OK;
}
#endif

static int run (px_peer *peer, int argc, char **argv)
{
    const struct rlimit stack = {LARGE_SIZE / 2, LARGE_SIZE / 2};
    REQUIRE (setrlimit (RLIMIT_STACK, &stack) == 0);
    PX_TRY (check_vector (peer));
    PX_TRY (check_line (peer));
    PX_TRY (check_page (peer));
    PX_TRY (check_large (peer));
    PX_TRY (check_large_line (peer));
#ifdef __cplusplus
    PX_TRY (check_cpp (peer));
#endif
    return check_function (peer);
}
PX_PROGRAM ("values", run)
