/* Snapshot loops whose outputs a seed draws: ragged, strided, scattered, overlapping and aliased ones.
 *
 *     overlaps SEED
 *
 * An item records what it sees in each of its rows and elements, and then increments bytes there. Bytes only grow, so
 * these records determine the order of the items. After each loop, the program searches for that order, and fails if
 * no serial run gives the same records and memory. It then prints whether the items were disjoint, and how many ran in
 * other processes. */
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { LOOPS = 8, OUTPUTS = 3, ITEMS_MAX = 60, USES_MAX = 12, OUTPUT_SIZE = 1 << 19 };
enum { ARENA_SIZE = OUTPUTS * OUTPUT_SIZE + 8192 };

static uint64_t generator;

static uint64_t mix (uint64_t a, uint64_t b)
{
    uint64_t x = (a ^ a >> 29) * UINT64_C (0xbf58476d1ce4e5b9) + b + 1;
    x = (x ^ x >> 32) * UINT64_C (0x94d049bb133111eb);
    return x ^ x >> 31;
}

static size_t draw (size_t n)
{
    return (generator = mix (generator, 0)) % n;
}
#define DRAW(...)                                                                                  \
    ((const size_t[]){__VA_ARGS__})[draw (sizeof ((const size_t[]){__VA_ARGS__}) / sizeof (size_t))]

/* An item's row, or adjacent elements. */
typedef struct use {
    size_t offset, size; /* in the arena */
    size_t first, step;  /* of the bytes that the item increments; it may only read a row */
} use;

typedef struct record {
    uint8_t seen[OUTPUTS * OUTPUT_SIZE / ITEMS_MAX]; /* the bytes of its uses */
    const uint8_t *pointer;                          /* into an output */
    bool was_remote;
} record;

typedef struct loop {
    size_t n, n_uses;
    use uses[ITEMS_MAX][USES_MAX];
    uint8_t *rows[OUTPUTS][ITEMS_MAX];
    px_memory memory[OUTPUTS + 2];
    record records[ITEMS_MAX];
    useconds_t sleep_us;
} loop;

static uint8_t *arena;
static pid_t own_pid;

static void increment (uint8_t *memory, const use *uses, size_t n, int by)
{
    for (const use *at = uses; at < uses + n; at++) {
        for (size_t i = at->first; i < at->size; i += at->step)
            memory[at->offset + i] += (uint8_t)by;
    }
}

/* The sleep between reading and writing lets a result that is applied too early show. A sandbox has one
 * thread, so it needs no lock, and would stop an item that uses its outputs so often under one. */
static void item (size_t i, void *context)
{
    loop *of = context;
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    const bool is_remote = getpid () != own_pid;
    if (!is_remote)
        pthread_mutex_lock (&lock);
    uint8_t *seen = of->records[i].seen;
    for (const use *at = of->uses[i]; at < of->uses[i] + of->n_uses; at++)
        seen = mempcpy (seen, arena + at->offset, at->size);
    if (of->sleep_us)
        usleep (of->sleep_us);
    increment (arena, of->uses[i], of->n_uses, 1);
    if (!is_remote)
        pthread_mutex_unlock (&lock);
    of->records[i].pointer = arena + of->uses[i][0].offset;
    of->records[i].was_remote = is_remote;
}

/* ---- drawing ---------------------------------------------------------------------------------- */

static void shuffle (size_t *places, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const size_t other = draw (i + 1);
        places[i] = places[other];
        places[other] = i;
    }
}

static px_memory draw_rows (loop *of, uint8_t **rows, size_t base, bool may_share)
{
    const size_t size = DRAW (1, 2, 8, 24, 1000, 4096, 8200), step = DRAW (1, 8, 5000);
    const size_t kind = draw (may_share ? 5 : 2), n_shared = DRAW (1, 4, of->n - 1);
    size_t places[ITEMS_MAX] = {0};
    shuffle (places, of->n);
    for (size_t i = 0; i < of->n; i++) {
        const size_t offsets[] = {i * size, places[i] * size, places[i] % n_shared * size,
                                  i * (size - size / 3), places[i] / 2 * size};
        const size_t first = draw (4) ? draw (size) : size;
        of->uses[i][of->n_uses] = (use){base + offsets[kind], size, first, step};
        rows[i] = arena + base + offsets[kind];
    }
    of->n_uses++;
    return kind ? PX_WRITES_INDIRECT (rows, size) : PX_WRITES_ROWS (arena + base, size);
}

/* Different items change different bytes of an element, which only a comparison of whole elements finds. */
static px_memory draw_elements (loop *of, size_t base, bool may_share)
{
    enum { RAGGED, STRIDED, SCATTERED, COLLIDING, USES = USES_MAX / OUTPUTS };
    const size_t size = DRAW (1, 2, 4, 8, 8, 24, 2100), count = OUTPUT_SIZE / size;
    const size_t kind = draw (may_share ? COLLIDING + 1 : COLLIDING), n_uses = kind ? USES : 1;
    const size_t spread = DRAW (1, count / ITEMS_MAX / USES), n_shared = DRAW (3, 200);
    size_t places[ITEMS_MAX * USES] = {0}, next = 0;
    shuffle (places, of->n * USES);
    for (size_t i = 0; i < of->n; i++) {
        for (size_t k = 0; k < n_uses; k++) {
            const size_t length = kind == RAGGED ? draw (count / ITEMS_MAX) : 1;
            const size_t elements[] = {next, (k * of->n + i) * spread,
                                       places[i * USES + k] * spread,
                                       (draw (n_shared) * USES + k) % count};
            of->uses[i][of->n_uses + k] =
                (use){base + elements[kind] * size, length * size, i % size, size};
            next += length;
        }
    }
    of->n_uses += n_uses;
    return px_memory_anywhere (arena + base, size, count);
}

/* Outputs that begin at nearly the same place alias each other. */
static void draw_loop (loop *of)
{
    const bool may_share = draw (2), is_aliased = may_share && !draw (3);
    const bool has_elements = draw (2);
    *of = (loop){.n = DRAW (2, 7, 33, ITEMS_MAX), .sleep_us = (useconds_t)DRAW (0, 1000, 5000)};
    for (size_t k = 0; k < OUTPUTS; k++) {
        const size_t base = (is_aliased ? 0 : k * OUTPUT_SIZE) + k * DRAW (2048, 2049, 2056);
        of->memory[k] = (is_aliased ? has_elements : draw (2))
                            ? draw_elements (of, base + 64, may_share)
                            : draw_rows (of, of->rows[k], base + 64, may_share);
    }
    of->memory[OUTPUTS] = PX_WRITES (of->records);
    for (size_t at = 0; at < ARENA_SIZE; at += 1 + draw (5000))
        arena[at] = (uint8_t)draw (3);
}

/* ---- checking --------------------------------------------------------------------------------- */

/* Return 0 if the memory is what an item saw, 1 if a byte has already grown beyond that, and else -1. */
static int compare (const loop *of, const uint8_t *memory, size_t i)
{
    const uint8_t *seen = of->records[i].seen;
    int result = 0;
    for (const use *at = of->uses[i]; at < of->uses[i] + of->n_uses; seen += at++->size) {
        if (!memcmp (memory + at->offset, seen, at->size))
            continue;
        result = -1;
        for (size_t k = 0; k < at->size; k++) {
            if (memory[at->offset + k] > seen[k])
                return 1;
        }
    }
    return result;
}

/* Run an item next if it saw the present state, and changes nothing that another item has yet to see. */
static bool try_item (const loop *of, uint8_t *memory, bool *has_run, size_t i)
{
    if (has_run[i] || compare (of, memory, i) != 0)
        return false;
    increment (memory, of->uses[i], of->n_uses, 1);
    has_run[i] = true;
    for (size_t other = 0; other < of->n && has_run[i]; other++)
        has_run[i] = has_run[other] || compare (of, memory, other) <= 0;
    if (!has_run[i])
        increment (memory, of->uses[i], of->n_uses, -1);
    return has_run[i];
}

static bool has_serial_order (const loop *of, uint8_t *memory)
{
    bool has_run[ITEMS_MAX] = {0};
    size_t n_run = 0;
    for (size_t n_before = SIZE_MAX; n_run != n_before;) {
        n_before = n_run;
        for (size_t i = 0; i < of->n; i++)
            n_run += try_item (of, memory, has_run, i);
    }
    return n_run == of->n && !memcmp (memory, arena, ARENA_SIZE);
}

static bool is_disjoint (const loop *of, uint8_t *owners)
{
    memset (owners, 0, ARENA_SIZE);
    for (size_t i = 0; i < of->n; i++) {
        for (const use *at = of->uses[i]; at < of->uses[i] + of->n_uses; at++) {
            for (uint8_t *owner = owners + at->offset; owner < owners + at->offset + at->size;
                 owner++) {
                if (*owner && *owner != i + 1)
                    return false;
                *owner = (uint8_t)(i + 1);
            }
        }
    }
    return true;
}

int main (int argc, char **argv)
{
    static loop next;
    static uint8_t before[ARENA_SIZE];
    px_start (&argc, &argv);
    generator = argc > 1 ? strtoull (argv[1], NULL, 10) : 0;
    own_pid = getpid ();
    for (int number = 0; number < LOOPS && (arena = calloc (ARENA_SIZE, 1)); number++) {
        char name[] = {'l', (char)('0' + number), 0};
        size_t n_remote = 0;
        draw_loop (&next);
        memcpy (before, arena, ARENA_SIZE);
        bool is_right = px_loop_for (name, 0, next.n, item, &next, next.memory) == PX_OK &&
                        has_serial_order (&next, before);
        for (size_t i = 0; i < next.n; i++) {
            is_right &= next.records[i].pointer == arena + next.uses[i][0].offset;
            n_remote += next.records[i].was_remote;
        }
        printf ("%s %s %s %zu %zu\n", name, is_right ? "right" : "WRONG",
                is_disjoint (&next, before) ? "disjoint" : "shared", n_remote, next.n);
        free (arena);
    }
    return 0;
}
