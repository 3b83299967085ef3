/* The write buffer of a root: the latest consecutive bytes of one file, which its scratch file still lacks.
 *
 * It turns many small writes into one. Streams and the log read from it, so an output that fits never reaches this
 * host's disk. Fresh pages cost more than the copy into them, so the roots of a process share a few large buffers. A
 * root that finds none free gets a small one. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/number.h"
#include "commands/worker/root/state.h"

enum {
    LARGE_BYTES = 8 << 20,
    LARGE_MAX = 4,           /* in a process */
    SMALL_BYTES = 128 << 10, /* stays in the CPU's cache */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static char *spare[LARGE_MAX];
static size_t n_spare, n_large;

/* A fork () would make each page fault again at its next write. */
static char *map_large (void)
{
    void *made =
        mmap (NULL, LARGE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (made == MAP_FAILED)
        return NULL;
    madvise (made, LARGE_BYTES, MADV_DONTFORK);
    n_large++;
    return made;
}

/* A persistent worker would keep a large buffer from all other roots. */
static void acquire (write_buffer *of, bool is_persistent)
{
    char *large = NULL;
    pthread_mutex_lock (&lock);
    if (!is_persistent)
        large = n_spare ? spare[--n_spare] : n_large < LARGE_MAX ? map_large () : NULL;
    pthread_mutex_unlock (&lock);
    of->bytes = large ? large : malloc (SMALL_BYTES);
    of->room = large ? LARGE_BYTES : of->bytes ? SMALL_BYTES : 0;
}

void buffer_release (write_buffer *of)
{
    if (of->room == LARGE_BYTES) {
        pthread_mutex_lock (&lock);
        spare[n_spare++] = of->bytes;
        pthread_mutex_unlock (&lock);
    } else {
        free (of->bytes);
    }
    *of = (write_buffer){0};
}

/* The end of a very large file goes to the disk in any case, so only its small writes gain from a copy. */
bool buffer_add (vroot *in, node *file, const char *bytes, size_t size, uint64_t offset)
{
    write_buffer *to = &in->unwritten;
    if (to->file && (to->file != file || offset < to->begin || offset > to->begin + to->size))
        return false;
    if (!to->bytes)
        acquire (to, in->plan.is_persistent);
    const size_t room = offset < LARGE_BYTES ? to->room : pxi_min (to->room, SMALL_BYTES),
                 within = to->file ? offset - to->begin : 0;
    if (within + size >= room || (room == SMALL_BYTES && size >= SMALL_BYTES / 2))
        return false;
    memcpy (to->bytes + within, bytes, size);
    to->size = pxi_max (to->file ? to->size : 0, within + size);
    to->begin = offset - within;
    to->file = file;
    return true;
}

const char *buffer_find (const write_buffer *in, const node *file, uint64_t offset, uint64_t size)
{
    return in->file == file && offset >= in->begin && offset + size <= in->begin + in->size
               ? in->bytes + (offset - in->begin)
               : NULL;
}
