/* The wrapped allocation functions, and a table of the blocks that they have given out and that are not freed yet.
 *
 * Blocks are known by their addresses: a block that a library has allocated and our code frees is not in the table
 * and changes no count. So a leak cannot hide behind such a block. Any thread. */
#include "failing.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

enum { TABLE_BITS = 20, TABLE_SIZE = 1 << TABLE_BITS };

void *__real_malloc (size_t size);
void *__real_calloc (size_t n, size_t size);
void *__real_realloc (void *block, size_t size);
void *__real_aligned_alloc (size_t alignment, size_t size);
int __real_posix_memalign (void **block, size_t alignment, size_t size);
char *__real_strdup (const char *text);
char *__real_strndup (const char *text, size_t size);
char *__real_realpath (const char *path, char *resolved);
int __real_vasprintf (char **text, const char *format, va_list arguments);
ssize_t __real___getdelim (char **line, size_t *size, int delimiter, FILE *file);
void __real_free (void *block);

void *__wrap_malloc (size_t size);
void *__wrap_calloc (size_t n, size_t size);
void *__wrap_realloc (void *block, size_t size);
void *__wrap_aligned_alloc (size_t alignment, size_t size);
int __wrap_posix_memalign (void **block, size_t alignment, size_t size);
char *__wrap_strdup (const char *text);
char *__wrap_strndup (const char *text, size_t size);
char *__wrap_realpath (const char *path, char *resolved);
int __wrap_vasprintf (char **text, const char *format, va_list arguments);
int __wrap_asprintf (char **text, const char *format, ...);
ssize_t __wrap_getdelim (char **line, size_t *size, int delimiter, FILE *file);
ssize_t __wrap___getdelim (char **line, size_t *size, int delimiter, FILE *file);
ssize_t __wrap_getline (char **line, size_t *size, FILE *file);
void __wrap_free (void *block);

static atomic_size_t n_until, n_met;

/* ---- the table: open addressing, linear probing ------------------------------------------------ */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static const void *table[TABLE_SIZE];
static long n_blocks;

static size_t home_of (const void *block)
{
    return (size_t)((uint64_t)(uintptr_t)block * UINT64_C (0x9e3779b97f4a7c15) >>
                    (64 - TABLE_BITS));
}

static size_t after (size_t at)
{
    return (at + 1) % TABLE_SIZE;
}

/* Return the place of the block, or the free place where its search ends. */
static size_t find (const void *block)
{
    size_t at = home_of (block);
    while (table[at] && table[at] != block)
        at = after (at);
    return at;
}

/* The blocks that the library takes out of use when it is loaded are no leak. */
static bool is_counting;

__attribute__ ((constructor)) static void begin_counting (void)
{
    is_counting = true;
}

/* Return the block. NULL is none. */
static void *counted (void *block)
{
    if (!block || !is_counting)
        return block;
    pthread_mutex_lock (&lock);
    assert (n_blocks < TABLE_SIZE / 2);
    size_t at = find (block);
    n_blocks += !table[at]; /* a library that freed a block of ours has told nobody */
    table[at] = block;
    pthread_mutex_unlock (&lock);
    return block;
}

/* Those behind the gap move up as far as their searches allow. */
static void close_gap (size_t gap)
{
    for (size_t at = after (gap); table[at]; at = after (at)) {
        size_t from_home = (at - home_of (table[at])) % TABLE_SIZE;
        if (from_home < (at - gap) % TABLE_SIZE)
            continue;
        table[gap] = table[at];
        gap = at;
    }
    table[gap] = NULL;
}

/* Before the block is freed: from then on another thread may get its address. Return whether it was counted. */
static bool uncount (const void *block)
{
    pthread_mutex_lock (&lock);
    size_t at = block ? find (block) : 0;
    bool known = block && table[at];
    if (known) {
        close_gap (at);
        n_blocks--;
    }
    pthread_mutex_unlock (&lock);
    return known;
}

/* ---- failures ---------------------------------------------------------------------------------- */

void failing_set (size_t n)
{
    atomic_store (&n_met, 0);
    atomic_store (&n_until, n);
}

bool failing_was_met (void)
{
    return atomic_load (&n_met) > 0;
}

long failing_n_blocks (void)
{
    pthread_mutex_lock (&lock);
    long n = n_blocks;
    pthread_mutex_unlock (&lock);
    return n;
}

static bool fails (void)
{
    size_t n = atomic_load (&n_until);
    while (n > 0 && !atomic_compare_exchange_weak (&n_until, &n, n - 1))
        ;
    if (n != 1)
        return false;
    atomic_fetch_add (&n_met, 1);
    errno = ENOMEM;
    return true;
}

/* ---- the functions ----------------------------------------------------------------------------- */

void *__wrap_malloc (size_t size)
{
    return fails () ? NULL : counted (__real_malloc (size));
}

void *__wrap_calloc (size_t n, size_t size)
{
    return fails () ? NULL : counted (__real_calloc (n, size));
}

void *__wrap_realloc (void *block, size_t size)
{
    if (fails ())
        return NULL;
    bool known = uncount (block);
    void *moved = __real_realloc (block, size);
    if (known && !moved && size)
        counted (block);
    return known || !block ? counted (moved) : moved;
}

void *__wrap_aligned_alloc (size_t alignment, size_t size)
{
    return fails () ? NULL : counted (__real_aligned_alloc (alignment, size));
}

int __wrap_posix_memalign (void **block, size_t alignment, size_t size)
{
    int err = fails () ? ENOMEM : __real_posix_memalign (block, alignment, size);
    if (err == 0)
        counted (*block);
    return err;
}

char *__wrap_strdup (const char *text)
{
    return fails () ? NULL : counted (__real_strdup (text));
}

char *__wrap_strndup (const char *text, size_t size)
{
    return fails () ? NULL : counted (__real_strndup (text, size));
}

char *__wrap_realpath (const char *path, char *resolved)
{
    if (resolved)
        return __real_realpath (path, resolved);
    return fails () ? NULL : counted (__real_realpath (path, NULL));
}

int __wrap_vasprintf (char **text, const char *format, va_list arguments)
{
    int size = fails () ? -1 : __real_vasprintf (text, format, arguments);
    if (size >= 0)
        counted (*text);
    return size;
}

int __wrap_asprintf (char **text, const char *format, ...)
{
    va_list arguments;
    va_start (arguments, format);
    int size = __wrap_vasprintf (text, format, arguments);
    va_end (arguments);
    return size;
}

/* The function behind getline () and getdelim () where <stdio.h> has them inline. Whatever it returns, it may have
 * allocated the line's buffer or made it larger. */
ssize_t __wrap___getdelim (char **line, size_t *size, int delimiter, FILE *file)
{
    if (fails ())
        return -1;
    uncount (*line);
    ssize_t length = __real___getdelim (line, size, delimiter, file);
    counted (*line);
    return length;
}

ssize_t __wrap_getdelim (char **line, size_t *size, int delimiter, FILE *file)
{
    return __wrap___getdelim (line, size, delimiter, file);
}

ssize_t __wrap_getline (char **line, size_t *size, FILE *file)
{
    return __wrap___getdelim (line, size, '\n', file);
}

void __wrap_free (void *block)
{
    uncount (block);
    __real_free (block);
}
