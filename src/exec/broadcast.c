/* The submitting process keeps the data in a file in memory, which its agent offers. A worker's host stores that file
 * once, and each executor maps it.
 *
 * The file's name is a nonce (base/digest.h), made from checksums of the data and a secret of this process. So the next
 * loop over the same data finds it on the workers, and no other process can put wrong data under that name.
 *
 * Threads: any. The lock of a broadcast protects the making of its file, and `is_ready` publishes it. */
#include "exec/broadcast.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "exec/pool.h"

enum { BLOCK_SIZE = 8 << 20, SECRET_SIZE = 16 };

typedef struct broadcast {
    pthread_mutex_t lock;
    atomic_bool is_ready;
    void *mapping; /* of the file; NULL = the data is lent */
    int fd;        /* of the file that this process offers; -1 = none */
    px_file file;  /* peer 0 = this one */
    size_t n_done; /* bytes that are in the file and in `chain` */
    pxi_digest chain;
} broadcast;

static void broadcast_free (void *owner)
{
    broadcast *one = owner;
    if (one->mapping)
        munmap (one->mapping, one->file.size);
    pxi_descriptor_close (one->fd);
    pthread_mutex_destroy (&one->lock);
    free (one);
}

static broadcast *broadcast_of (const pxi_bytes *bytes)
{
    return pxi_bytes_lender (bytes, broadcast_free);
}

/* Return a buffer for `lent`, or else for a mapping of the file. Takes `fd`, and keeps it only with `offers`. */
static pxi_bytes *make (const void *lent, int fd, size_t size, int protection, bool offers)
{
    void *mapping = lent ? NULL : mmap (NULL, size, protection, MAP_SHARED, fd, 0);
    broadcast *one = mapping == MAP_FAILED ? NULL : calloc (1, sizeof *one);
    if (!one || !offers)
        fd = pxi_descriptor_close (fd);
    if (!one) {
        if (mapping && mapping != MAP_FAILED)
            munmap (mapping, size);
        return NULL;
    }
    pthread_mutex_init (&one->lock, NULL);
    one->mapping = mapping;
    one->fd = fd;
    one->file.size = size;
    pxi_bytes *bytes =
        pxi_bytes_borrow (lent ? (void *)(uintptr_t)lent : mapping, size, broadcast_free, one);
    if (!bytes)
        broadcast_free (one);
    return bytes;
}

/* ---- the submitter's side --------------------------------------------------------------------- */

static int open_file (void)
{
    return pxi_standard_avoid (pxi_descriptor_memory ("peerexec broadcast"));
}

pxi_bytes *pxi_broadcast_new (const void *data, size_t size, bool is_lent)
{
    if (is_lent && (uintptr_t)data % 16 == 0)
        return make (data, -1, size, PROT_NONE, true);
    const int fd = open_file ();
    if (fd >= 0 && pxi_file_write (fd, data, size))
        return make (NULL, fd, size, PROT_READ, true);
    pxi_descriptor_close (fd);
    return NULL;
}

pxi_bytes *pxi_broadcast_reserve (size_t size)
{
    const int fd = open_file ();
    if (fd >= 0 && posix_fallocate (fd, 0, (off_t)size) == 0)
        return make (NULL, fd, size, PROT_READ | PROT_WRITE, true);
    pxi_descriptor_close (fd);
    return NULL;
}

static bool add_block (broadcast *one, const char *data)
{
    const size_t at = one->n_done, size = pxi_min (one->file.size - at, BLOCK_SIZE);
    if (!one->mapping && one->fd < 0)
        one->fd = open_file ();
    if (!one->mapping && !pxi_file_write_at (one->fd, data + at, size, (off_t)at))
        return false;
    const uint64_t sums[] = {size, pxi_checksum (data + at, size)};
    const pxi_digest_part parts[] = {{(const void *)getauxval (AT_RANDOM), SECRET_SIZE},
                                     {&one->chain, sizeof one->chain},
                                     {sums, sizeof sums}};
    pxi_digest_parts (parts, sizeof parts / sizeof *parts, &one->chain);
    one->n_done += size;
    return true;
}

bool pxi_broadcast_finish (pxi_bytes *bytes, bool (*goes_on) (void *context), void *context)
{
    broadcast *one = broadcast_of (bytes);
    bool is_right = true;
    if (!one)
        return true;
    pthread_mutex_lock (&one->lock);
    while (is_right && !atomic_load (&one->is_ready)) {
        is_right = add_block (one, pxi_bytes_data (bytes));
        if (one->n_done == one->file.size) {
            pxi_digest_make_nonce (&one->chain);
            memcpy (one->file.digest, one->chain.bytes, sizeof one->file.digest);
            atomic_store (&one->is_ready, true);
        } else if (goes_on && !goes_on (context)) {
            break;
        }
    }
    pthread_mutex_unlock (&one->lock);
    return is_right;
}

bool pxi_broadcast_is_ready (const pxi_bytes *bytes)
{
    const broadcast *one = broadcast_of (bytes);
    return !one || atomic_load (&one->is_ready);
}

pxi_bytes *pxi_broadcast_hand_over (pxi_pool *pool, const pxi_open_branch *branch)
{
    const broadcast *one = broadcast_of (branch->shared);
    if (!one)
        return pxi_bytes_acquire (branch->shared);
    px_file file = one->file;
    file.peer = file.peer ? file.peer : pool->config.peer_id;
    if (one->fd >= 0) {
        const int fd = fcntl (one->fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
        if (fd < 0)
            return NULL;
        pxi_pool_notify (pool, &PXI_NOTICE (FILE, file, .token = atomic_load (&branch->id),
                                            .word = PXI_FILE_BROADCAST, .fd = fd, .file = file));
    }
    return pxi_broadcast_reference (&file);
}

/* ---- inheritance ------------------------------------------------------------------------------ */

/* Ancestors wait for the item, so they exist. */
pxi_bytes *pxi_broadcast_of (const pxi_pool *pool, const pxi_item *item)
{
    if (!atomic_load_explicit (&pool->has_broadcast, memory_order_relaxed))
        return NULL;
    while (item->typed)
        item = item->owner->item;
    if (!item->owner)
        return item->run->trail.flags & PXI_TRAIL_BROADCASTS ? item->run->shared : NULL;
    return item->branch->broadcasts ? item->branch->shared : NULL;
}

void pxi_broadcast_inherit (pxi_open_branch *branch)
{
    const pxi_pool *pool = branch->task->fiber->pool;
    pxi_bytes *data = pxi_broadcast_of (pool, branch->task->item);
    PXI_ASSERT (!branch->shared);
    if (!data || pool->config.module->is_internal)
        return;
    branch->shared = pxi_bytes_acquire (data);
    branch->broadcasts = true;
    branch->shared_key = 1; /* calls then put their tables into their inputs */
}

/* ---- the worker's side ------------------------------------------------------------------------ */

/* With the lock. Return the pool's mapping of the file; NULL = it has none. */
static pxi_bytes *find_mapped (const pxi_pool *pool, const px_file *file)
{
    const broadcast *one = broadcast_of (pool->broadcast);
    const bool is_same = one && memcmp (&one->file, file, sizeof *file) == 0;
    return is_same ? pxi_bytes_acquire (pool->broadcast) : NULL;
}

/* Map the file, unless another task has done so meanwhile. The mapping keeps the file's lock. Takes `fd`. */
static pxi_bytes *map_once (pxi_pool *pool, const px_file *file, int fd)
{
    pxi_bytes *before = NULL;
    pthread_mutex_lock (&pool->lock);
    pxi_bytes *bytes = find_mapped (pool, file);
    if (bytes) {
        close (fd);
    } else if ((bytes = make (NULL, fd, file->size, PROT_READ, false))) {
        broadcast *one = broadcast_of (bytes);
        one->file = *file;
        atomic_store (&one->is_ready, true);
        before = pool->broadcast;
        pool->broadcast = pxi_bytes_acquire (bytes);
    }
    pthread_mutex_unlock (&pool->lock);
    pxi_bytes_release (before);
    return bytes;
}

px_err pxi_broadcast_fetch (px_task *task)
{
    pxi_pool *pool = task->fiber->pool;
    pxi_pool_run *run = task->fiber->run;
    const px_file *file = pxi_broadcast_file (run->shared);
    if (!file)
        return PX_OK;
    pthread_mutex_lock (&pool->lock);
    pxi_bytes *bytes = find_mapped (pool, file);
    pthread_mutex_unlock (&pool->lock);
    if (!bytes) {
        int fd;
        const px_err err = px_task_fetch (task, file, &fd, NULL);
        run->cannot |= err != PX_OK; /* the task itself is not at fault */
        if (err != PX_OK)
            return err;
        if (!(bytes = map_once (pool, file, fd)))
            return px_task_cannot (task,
                                   "cannot map %.1f MiB of broadcast data, because there is no "
                                   "address space left: check 'ulimit -v'",
                                   (double)file->size / (1 << 20));
    }
    pxi_bytes_release (run->shared);
    run->shared = bytes;
    return PX_OK;
}
