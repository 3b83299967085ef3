/* Snapshot loops that a seed draws at run time, with changes of the program's memory between them.
 *
 *     loops SEED ordered|commuting [serial]
 *
 * Standard output has the items' text, and a digest of all memory after each loop. It must equal that of `serial`,
 * which uses plain loops. Hidden effects of `ordered` loops depend on the order of items, so these need one local slot.
 * An item reads hidden state only if it also changes it, or holds a lock: any other read would be a data race.
 *
 * Standard error has a line for each loop, with the number of items that other processes have run. */
#include <fcntl.h>
#include <inttypes.h>
#include <malloc.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/time.h>
#include <sys/utsname.h>
#include <time.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

enum { PAGE = 4096, LOOPS = 8, OUTPUTS = 3, ITEMS_MAX = 3000, BEGIN_MAX = 9, FIXED_SIZE = 1 << 18 };
#define COUNT(array) (sizeof (array) / sizeof *(array))
#define CHECK(condition) check (condition, #condition)

static void check (bool is_true, const char *text)
{
    if (is_true)
        return;
    printf ("failed: %s\n", text);
    exit (1);
}

/* ---- numbers ---------------------------------------------------------------------------------- */

static uint64_t mix (uint64_t a, uint64_t b)
{
    uint64_t x = (a ^ a >> 29) * UINT64_C (0xbf58476d1ce4e5b9) + b + 1;
    x = (x ^ x >> 32) * UINT64_C (0x94d049bb133111eb);
    return x ^ x >> 31;
}

static uint64_t generator;

static size_t draw (size_t n)
{
    return (generator = mix (generator, 0)) % n;
}
#define DRAW(...)                                                                                  \
    ((const size_t[]){__VA_ARGS__})[draw (sizeof ((const size_t[]){__VA_ARGS__}) / sizeof (size_t))]

static uint64_t digest (const void *bytes, size_t size)
{
    uint64_t sum = size, word = 0;
    size_t at = 0;
    for (; at + sizeof word <= size; at += sizeof word) {
        memcpy (&word, (const char *)bytes + at, sizeof word);
        sum = (sum ^ sum >> 31) * UINT64_C (0x9e3779b97f4a7c15) + word;
    }
    word = 0;
    memcpy (&word, (const char *)bytes + at, size - at);
    return mix (sum, word);
}

static void fill (uint8_t *bytes, size_t size, uint64_t seed)
{
    for (size_t at = 0; at < size; at += sizeof seed) {
        seed = seed * UINT64_C (6364136223846793005) + 1;
        memcpy (bytes + at, &seed, size - at < sizeof seed ? size - at : sizeof seed);
    }
}

/* ---- the state that items read ---------------------------------------------------------------- */

typedef enum place { STATIC, STACK, HEAP, MAPPED, PLACES } place;

typedef struct block {
    place place;
    uint8_t *bytes;
    size_t size;
} block;

static block state[6] = {{.place = STATIC}, {.place = STACK},  {.place = HEAP},
                         {.place = HEAP},   {.place = MAPPED}, {.place = MAPPED}};

static uint8_t *map (size_t size, int flags)
{
    void *bytes = mmap (NULL, size, PROT_READ | PROT_WRITE, flags | MAP_ANONYMOUS, -1, 0);
    CHECK (bytes != MAP_FAILED);
    return bytes;
}

static void allocate (block *of, size_t size)
{
    of->size = size;
    of->bytes = of->place == HEAP ? calloc (size, 1) : map (size, MAP_PRIVATE);
    CHECK (of->bytes != NULL);
}

static void release (block *of)
{
    if (of->place == HEAP)
        free (of->bytes);
    if (of->place == MAPPED)
        munmap (of->bytes, of->size);
}

/* Snapshots are sent in segments of 256 pages. */
static size_t draw_size (void)
{
    return PAGE * DRAW (1, 2, 17, 255, 256, 257, 600);
}

static void resize (block *of, size_t size)
{
    uint8_t *bytes = of->place == HEAP ? realloc (of->bytes, size)
                                       : mremap (of->bytes, of->size, size, MREMAP_MAYMOVE);
    CHECK (bytes && bytes != MAP_FAILED);
    if (of->place == HEAP && size > of->size)
        memset (bytes + of->size, 0, size - of->size);
    *of = (block){of->place, bytes, size};
}

/* A fill has one of two seeds, so pages also return to earlier contents. */
static void change (block *of)
{
    const size_t n_pages = of->size / PAGE, first = draw (2) ? 0 : draw (n_pages);
    const size_t size = PAGE * (draw (2) ? n_pages - first : 1 + draw (n_pages - first));
    uint8_t *pages = of->bytes + first * PAGE;
    if (of->place == MAPPED)
        CHECK (mprotect (of->bytes, of->size, PROT_READ | PROT_WRITE) == 0);
    switch (draw (of->place == MAPPED ? 8 : of->place == HEAP ? 6 : 4)) {
    case 0:
        pages[draw (size)]++;
        break;
    case 1:
        memset (pages, 0, size);
        break;
    case 2:
    case 3:
        fill (pages, size, draw (2));
        break;
    case 4:
        release (of);
        allocate (of, draw (2) ? of->size : draw_size ());
        break;
    case 5:
        resize (of, draw_size ());
        break;
    case 6:
        CHECK (madvise (pages, size, MADV_DONTNEED) == 0);
        break;
    default:
        CHECK (mprotect (pages, size, PROT_READ) == 0);
    }
}

/* ---- a loop ----------------------------------------------------------------------------------- */

/* An item never touches the last byte of its row, if that has several. The previous item may. */
typedef struct output {
    block memory;
    uint8_t *first, **rows;
    size_t row_size, step; /* an item writes every step-th byte */
    bool is_indirect, adds;
} output;

/* The effects from RANDOM on do not commute. */
#define EFFECTS(X)                                                                                 \
    X (PURE)                                                                                       \
    X (GLOBAL)                                                                                     \
    X (HEAP_WORD)                                                                                  \
    X (STACK_WORD)                                                                                 \
    X (SHARED_WORD)                                                                                \
    X (NEXT_ROW)                                                                                   \
    X (AFTER_ROWS)                                                                                 \
    X (AFTER_SCRATCH)                                                                              \
    X (FREES)                                                                                      \
    X (GROWS)                                                                                      \
    X (KEEPS)                                                                                      \
    X (READS_FILE)                                                                                 \
    X (WRITES_FILE)                                                                                \
    X (MAPS)                                                                                       \
    X (OPENS) X (THREAD) X (RANDOM) X (PREVIOUS_ROW) X (APPENDS) X (THREAD_TOTAL) X (LOCKED_READ)
#define ENUMERATOR(name) name,
#define NAME(name) #name,
typedef enum effect { EFFECTS (ENUMERATOR) N_EFFECTS } effect;

typedef struct loop {
    size_t number, begin, end;
    uint64_t seed;
    unsigned deeds; /* a bit for each function of `deeds` */
    effect effect;
    size_t impure_step, impure_first; /* the items with the effect */
    output outputs[OUTPUTS];
    uint8_t *scratch;
    size_t scratch_size;
    uint64_t *heap_word, *shared_word, stack_word;
    uint64_t *boxes[BEGIN_MAX + ITEMS_MAX];
    bool was_remote[BEGIN_MAX + ITEMS_MAX];
    struct timespec began;
    int file;
} loop;

static bool is_serial, is_ordered;
static pid_t own_pid;
static uint64_t global_word;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

/* ---- what a remote item may do ---------------------------------------------------------------- */

static void *allocate_somehow (uint64_t how, size_t size)
{
    const size_t alignment = (size_t)8 << how / 16 % 12;
    void *memory = NULL;
    switch (how % 8) {
    case 0:
        memory = calloc (size, 1);
        CHECK (memory &&
               (!size || (!*(char *)memory && !memcmp (memory, (char *)memory + 1, size - 1))));
        return memory;
    case 1:
        CHECK (posix_memalign (&memory, alignment, size) == 0);
        break;
    case 2:
        memory = aligned_alloc (alignment, (size / alignment + 1) * alignment);
        break;
    case 3:
        memory = memalign (alignment, size);
        break;
    case 4:
        memory = how & 8 ? valloc (size) : pvalloc (size);
        CHECK ((uintptr_t)memory % PAGE == 0);
        return memory;
    case 5:
        return reallocarray (NULL, size, 1);
    default:
        return malloc (size);
    }
    CHECK ((uintptr_t)memory % alignment == 0);
    return memory;
}

static uint64_t allocates (loop *of, size_t i, uint64_t x)
{
    uint8_t *blocks[4];
    size_t sizes[COUNT (blocks)];
    for (size_t k = 0; k < COUNT (blocks); k++) {
        x = mix (x, k);
        sizes[k] = x / 256 % ((size_t)1 << (x >> 60));
        blocks[k] = allocate_somehow (x, sizes[k]);
        CHECK (blocks[k] && malloc_usable_size (blocks[k]) >= sizes[k]);
        fill (blocks[k], malloc_usable_size (blocks[k]), x);
    }
    for (size_t k = 0; k < COUNT (blocks); k++) {
        const size_t size = 1 + x % (2 * sizes[k] + 1);
        uint8_t *moved = realloc (blocks[k], size);
        CHECK (moved != NULL);
        x = mix (x, digest (moved, size < sizes[k] ? size : sizes[k]));
        free (moved);
    }
    return x;
}

/* Only three items do it, since frequent locks keep a loop local. */
static uint64_t locks (loop *of, size_t i, uint64_t x)
{
    static pthread_mutex_t recursive = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
    static pthread_rwlock_t readers = PTHREAD_RWLOCK_INITIALIZER;
    static pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
    static atomic_int n_references;
    if ((i - of->begin) % ((of->end - of->begin) / 3 + 1))
        return x;
    n_references++;
    CHECK (!pthread_rwlock_rdlock (&readers) && !pthread_mutex_lock (&mutex));
    CHECK (!pthread_mutex_lock (&recursive) && !pthread_mutex_trylock (&recursive));
    *of->heap_word ^= x;
    CHECK (!pthread_cond_broadcast (&condition) && !pthread_mutex_unlock (&recursive));
    *of->heap_word ^= x;
    CHECK (!pthread_mutex_unlock (&recursive) && !pthread_mutex_unlock (&mutex));
    CHECK (!pthread_rwlock_unlock (&readers));
    CHECK (n_references-- > 0);
    return x;
}

static uint64_t asks_the_kernel (loop *of, size_t i, uint64_t x)
{
    struct timespec now;
    struct timeval today;
    struct utsname names;
    char noise[300];
    CHECK (!clock_gettime (CLOCK_MONOTONIC, &now) && !gettimeofday (&today, NULL));
    CHECK (now.tv_sec > of->began.tv_sec || now.tv_nsec >= of->began.tv_nsec);
    CHECK (now.tv_sec >= of->began.tv_sec && now.tv_sec < of->began.tv_sec + 3600);
    CHECK (time (NULL) > 0 && clock () >= 0 && !uname (&names));
    CHECK (getrandom (noise, sizeof noise, 0) == sizeof noise);
    return mix (x, digest (names.sysname, strlen (names.sysname)));
}

static uint64_t sleeps (loop *of, size_t i, uint64_t x)
{
    if (x % (of->end - of->begin) < 20)
        nanosleep (&(struct timespec){.tv_nsec = 1000000}, NULL);
    return x;
}

static uint64_t prints (loop *of, size_t i, uint64_t x)
{
    flockfile (stdout);
    if (x % 4) {
        printf ("%zu.%zu %*.3f", of->number, i, (int)(x % 97 ? 1 : 9000), (double)(x % 9999) / 7);
        fputs (x % 3 ? "" : " and more", stdout);
        putchar ('\n');
    }
    if (x % 16 == 0)
        fflush (stdout);
    funlockfile (stdout);
    return x;
}

static void square (size_t i, void *numbers)
{
    ((uint64_t *)numbers)[i] *= ((uint64_t *)numbers)[i];
}

static uint64_t nests (loop *of, size_t i, uint64_t x)
{
    uint64_t numbers[] = {x, x + 1, x + 2, i};
    for (size_t k = 0; is_serial && k < COUNT (numbers); k++)
        square (k, numbers);
    CHECK (is_serial ||
           !px_parallel_for (0, COUNT (numbers), square, numbers, PX_WRITES (numbers)));
    return digest (numbers, sizeof numbers);
}

static uint64_t scratches (loop *of, size_t i, uint64_t x)
{
    __atomic_fetch_add (&of->scratch[0], 1, __ATOMIC_RELAXED);
    __atomic_fetch_add (&of->scratch[x % of->scratch_size], 1, __ATOMIC_RELAXED);
    __atomic_fetch_add (&of->scratch[of->scratch_size - 1], 1, __ATOMIC_RELAXED);
    return x;
}

static uint64_t formats (loop *of, size_t i, uint64_t x)
{
    static _Thread_local char own[64];
    char *text;
    CHECK (asprintf (&text, "%.9g", (double)x / 3) > 0);
    snprintf (own, sizeof own, "%a", strtod (text, NULL));
    free (text);
    return mix (x, digest (own, strlen (own)));
}

static uint64_t (*const deeds[]) (loop *, size_t, uint64_t) = {
    allocates, locks, asks_the_kernel, sleeps, prints, nests, scratches, formats};

/* ---- what it may not -------------------------------------------------------------------------- */

/* The word always changes. */
static uint64_t update (uint64_t *word, uint64_t x)
{
    pthread_mutex_lock (&mutex);
    *word += (is_ordered ? mix (*word, x) : x) >> 20 | 1;
    x = is_ordered ? *word : x;
    pthread_mutex_unlock (&mutex);
    return x;
}

static void *count_globally (void *x)
{
    update (&global_word, *(uint64_t *)x);
    return NULL;
}

static uint64_t use_system (loop *of, size_t i, uint64_t x)
{
    const off_t at = (off_t)(i * sizeof x);
    pthread_t thread;
    uint8_t *page;
    switch (of->effect) {
    case READS_FILE:
        CHECK (pread (of->file, &x, sizeof x, at) == sizeof x);
        return x;
    case WRITES_FILE:
        CHECK (pwrite (of->file, &x, sizeof x, at) == sizeof x);
        return x;
    case APPENDS:
        CHECK (write (of->file, &x, sizeof x) == sizeof x);
        return x;
    case MAPS:
        fill (page = map (PAGE, MAP_PRIVATE), PAGE, x);
        x = digest (page, PAGE);
        munmap (page, PAGE);
        return x;
    case OPENS:
        CHECK (close (open ("/dev/null", O_RDONLY)) == 0);
        return x;
    default:
        CHECK (!pthread_create (&thread, NULL, count_globally, &x) && !pthread_join (thread, NULL));
        return x;
    }
}

static _Thread_local uint64_t own_total;

static uint64_t read_under_lock (const loop *of, size_t i, uint64_t x)
{
    pthread_mutex_lock (&mutex);
    x = mix (x, i > of->begin ? of->outputs[0].rows[i - 1][0] : 0);
    pthread_mutex_unlock (&mutex);
    return x;
}

static uint64_t have_effect (loop *of, size_t i, uint64_t x)
{
    const output *out = &of->outputs[0];
    switch (of->effect) {
    case GLOBAL:
        return update (&global_word, x);
    case HEAP_WORD:
        return update (of->heap_word, x);
    case STACK_WORD:
        return update (&of->stack_word, x);
    case SHARED_WORD:
        return update (of->shared_word, x);
    case NEXT_ROW:
        out->rows[i + 1][out->row_size - 1]++;
        return x;
    case PREVIOUS_ROW:
        return mix (x, i > of->begin ? ++out->rows[i - 1][0] : 0);
    case AFTER_ROWS:
    case AFTER_SCRATCH: /* one item does it, since 256 increments would cancel out */
        if (i == of->impure_first)
            ++*(of->effect == AFTER_ROWS ? out->rows[of->end] : of->scratch + of->scratch_size);
        return x;
    case FREES:
        free (of->boxes[i]);
        of->boxes[i] = NULL;
        return x;
    case GROWS:
    case KEEPS:
        of->boxes[i] = realloc (of->boxes[i], 8 * sizeof x);
        CHECK (of->boxes[i] != NULL);
        return *of->boxes[i] = x;
    case THREAD_TOTAL:
        own_total += x;
        return x;
    case LOCKED_READ:
        return read_under_lock (of, i, x);
    case RANDOM:
        return mix (x, (uint64_t)random ());
    default:
        return use_system (of, i, x);
    }
}

/* ---- items ------------------------------------------------------------------------------------ */

/* Together, the items read every byte of the state. */
static uint64_t run_item (loop *of, size_t i)
{
    const size_t n = of->end - of->begin, k = i - of->begin;
    uint64_t x = mix (of->seed, i);
    for (const block *at = state; at < state + COUNT (state); at++) {
        const size_t begin = at->size * k / n;
        x = mix (x, digest (at->bytes + begin, at->size * (k + 1) / n - begin));
    }
    for (size_t deed = 0; deed < COUNT (deeds); deed++)
        x = of->deeds >> deed & 1 ? deeds[deed](of, i, mix (x, deed)) : x;
    if (of->effect && i >= of->impure_first && (i - of->impure_first) % of->impure_step == 0)
        x = have_effect (of, i, x);
    for (const output *out = of->outputs; out < of->outputs + OUTPUTS; out++) {
        uint8_t *row = out->rows[i];
        for (size_t at = 0; at < out->row_size - (out->row_size > 1); at += out->step)
            row[at] = (uint8_t)((out->adds ? row[at] : 0) + (x >> at % 57));
    }
    of->was_remote[i] = getpid () != own_pid;
    return x;
}

/* The composition of maps x -> factor * x + offset is associative, and does not commute. */
typedef struct total {
    uint64_t factor, offset;
} total;

static void combine (void *to, const void *part)
{
    const total a = *(total *)to, b = *(const total *)part;
    *(total *)to = (total){a.factor * b.factor, a.offset * b.factor + b.offset};
}

/* The library remembers a loop by its function: how long items take, and whether they have stopped. */
#define SITE(k)                                                                                    \
    static void item_##k (size_t i, void *of)                                                      \
    {                                                                                              \
        CHECK (run_item (of, i) != k);                                                             \
    }                                                                                              \
    static void accumulate_##k (size_t i, void *of, void *to)                                      \
    {                                                                                              \
        const uint64_t x = run_item (of, i);                                                       \
        combine (to, &(total){x | 1, x + k});                                                      \
    }
#define SITES(X) X (0) X (1) X (2) X (3) X (4) X (5) X (6) X (7)
#define FUNCTIONS(k) {item_##k, accumulate_##k},
SITES (SITE)

static const struct {
    px_item_fn *item;
    px_accumulate_fn *accumulate;
} sites[] = {SITES (FUNCTIONS)};
enum { PURE_SITES = 3 };

/* ---- drawing and running ---------------------------------------------------------------------- */

/* There is a row for the item after the last one. `fixed` has memory for the places STATIC and STACK. */
static void draw_output (output *out, size_t n_rows, bool has_spare, uint8_t *const fixed[2])
{
    size_t size = DRAW (0, 1, 1, 2, 3, 7, 8, 8, 24, 100, 1000, 4095, 4096, 4097, 8192, 10000);
    while (n_rows * (size + 3) > FIXED_SIZE - 2 * PAGE)
        size /= 3;
    *out = (output){.row_size = has_spare && size < 2 ? 2 : size};
    out->step = DRAW (1, 1, 3, 8, 5000);
    out->is_indirect = !draw (3);
    out->adds = draw (2);
    out->memory.place = (place)draw (PLACES);
    const size_t stride = out->row_size + (out->is_indirect ? draw (2) : 0);
    const size_t offset = DRAW (0, 0, 1, 8, 13, 4095);
    out->memory.size = offset + n_rows * stride + 1;
    if (out->memory.place >= HEAP)
        allocate (&out->memory, out->memory.size);
    else
        out->memory.bytes = memset (fixed[out->memory.place], 0, out->memory.size);
    if (draw (2))
        fill (out->memory.bytes, out->memory.size, draw (99));
    out->first = out->memory.bytes + offset;
    out->rows = calloc (n_rows, sizeof *out->rows);
    CHECK (out->rows != NULL);
    for (size_t i = 0; i < n_rows; i++) {
        const size_t other = out->is_indirect ? draw (i + 1) : i;
        out->rows[i] = out->rows[other];
        out->rows[other] = out->first + i * stride;
    }
}

static px_memory declared (const output *out)
{
    return out->is_indirect ? PX_WRITES_INDIRECT (out->rows, out->row_size)
                            : PX_WRITES_ROWS (out->first, out->row_size);
}

static void draw_loop (loop *of)
{
    static uint8_t scratch[4 * PAGE];
    of->seed = draw (SIZE_MAX);
    of->begin = DRAW (0, 0, 1, BEGIN_MAX - 1);
    const size_t n = DRAW (0, 1, 2, 3, 7, 16, 33, 64, 100, 257, 600, ITEMS_MAX);
    of->end = of->begin + n;
    of->deeds = (unsigned)draw (1 << COUNT (deeds));
    of->deeds &= (unsigned)draw (1 << COUNT (deeds)) | (draw (2) ? ~0u : 0);
    of->effect = draw (2) ? PURE : (effect)(1 + draw ((is_ordered ? N_EFFECTS : RANDOM) - 1));
    of->impure_step = DRAW (1, 1, 2, 10, ITEMS_MAX);
    const size_t anywhere = draw (n + 1);
    of->impure_first = of->begin + DRAW (0, 0, anywhere, n ? n - 1 : 0);
    of->scratch = scratch + DRAW (0, 5, PAGE - 1);
    of->scratch_size = DRAW (1, 8, PAGE, 2 * PAGE + 9);
    of->scratch[of->scratch_size] = 0;
    for (size_t i = of->begin; i < of->end && (of->effect == FREES || of->effect == GROWS); i++)
        of->boxes[i] = calloc (1, sizeof **of->boxes);
    clock_gettime (CLOCK_MONOTONIC, &of->began);
}

static total run_loop (loop *of)
{
    static const total identity = {1, 0};
    const size_t site =
        of->effect ? PURE_SITES + draw (COUNT (sites) - PURE_SITES) : draw (PURE_SITES);
    px_item_fn *item = sites[site].item;
    px_accumulate_fn *accumulate = draw (3) ? NULL : sites[site].accumulate;
    total sum = {3, 5};
#define MEMORY                                                                                     \
    declared (&of->outputs[0]), PX_SCRATCH_RANGE (of->scratch, of->scratch_size),                  \
        declared (&of->outputs[1]), PX_WRITES (of->was_remote), declared (&of->outputs[2]),        \
        PX_WRITES (of->boxes)
    for (size_t i = of->begin; is_serial && i < of->end; i++)
        accumulate ? accumulate (i, of, &sum) : item (i, of);
    if (!is_serial && accumulate)
        CHECK (!px_parallel_reduce (of->begin, of->end, accumulate, combine, &sum, &identity, of,
                                    MEMORY));
    else if (!is_serial)
        CHECK (!px_parallel_for (of->begin, of->end, item, of, MEMORY));
    return sum;
}

static void report (loop *of, total sum)
{
    static const char *const names[] = {EFFECTS (NAME)};
    static uint64_t file[BEGIN_MAX + ITEMS_MAX];
    uint64_t boxes = 0;
    size_t n_remote = 0;
    for (size_t i = of->begin; i < of->end; i++) {
        boxes = mix (boxes, of->boxes[i] ? *of->boxes[i] : 1);
        n_remote += of->was_remote[i];
        free (of->boxes[i]);
    }
    CHECK (pread (of->file, file, sizeof file, 0) == sizeof file);
    const uint64_t hidden[] = {global_word,
                               *of->heap_word,
                               *of->shared_word,
                               of->stack_word,
                               boxes,
                               own_total,
                               of->scratch[of->scratch_size],
                               digest (file, sizeof file)};
    printf ("%zu %s: total %" PRIx64 ", hidden %" PRIx64 ", outputs", of->number, names[of->effect],
            mix (sum.factor, sum.offset), digest (hidden, sizeof hidden));
    for (output *out = of->outputs; out < of->outputs + OUTPUTS; out++) {
        printf (" %" PRIx64, digest (out->memory.bytes, out->memory.size));
        release (&out->memory);
        free (out->rows);
    }
    printf ("\n");
    fprintf (stderr, "%zu %s: deeds %x, remote %zu of %zu\n", of->number, names[of->effect],
             of->deeds, n_remote, of->end - of->begin);
}

int main (int argc, char **argv)
{
    static uint8_t in_data[OUTPUTS + 1][FIXED_SIZE];
    uint8_t on_stack[OUTPUTS + 1][FIXED_SIZE] = {0};
    px_start (&argc, &argv);
    CHECK (argc >= 3);
    generator = strtoull (argv[1], NULL, 10);
    is_ordered = !strcmp (argv[2], "ordered");
    is_serial = argc > 3;
    own_pid = getpid ();
    uint64_t *words = calloc (1, sizeof *words), *shared = (void *)map (PAGE, MAP_SHARED);
    const int file = memfd_create ("file", 0);
    fill (in_data[0], FIXED_SIZE, 1);
    CHECK (words && pwrite (file, in_data[0], FIXED_SIZE, 0) == FIXED_SIZE);
    state[STATIC] = (block){STATIC, in_data[OUTPUTS], FIXED_SIZE};
    state[STACK] = (block){STACK, on_stack[OUTPUTS], FIXED_SIZE};
    for (block *at = state + HEAP; at < state + COUNT (state); at++) {
        allocate (at, draw_size ());
        fill (at->bytes, at->size, 0);
    }
    for (size_t number = 0; number < LOOPS; number++) {
        loop next = {.number = number, .heap_word = words, .shared_word = shared, .file = file};
        for (size_t n = DRAW (0, 1, 4, 10); n; n--)
            change (&state[draw (COUNT (state))]);
        draw_loop (&next);
        for (size_t i = 0; i < OUTPUTS; i++)
            draw_output (&next.outputs[i], next.end + 1, i == 0,
                         (uint8_t *const[]){in_data[i], on_stack[i]});
        report (&next, run_loop (&next));
    }
    free (words);
    return 0;
}
