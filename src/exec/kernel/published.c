/* The whole inputs and sources that the launches of a job have published. The program may change an array at any time,
 * so each launch compares it with the published copy. The list is under pool->lock, with the last used copy first. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "exec/data.h"
#include "exec/kernel/kernel.h"

enum { UNUSED_MAX = 64, UNUSED_BYTES_MAX = 256 << 20 };

typedef struct published {
    px_data data; /* first: users have its address */
    pxi_list in_pool;
    pxi_bytes *bytes;
    uintptr_t origin; /* address of the array */
    uint32_t n_users;
} published;

static void free_copy (published *copy)
{
    pxi_list_remove (&copy->in_pool);
    pxi_bytes_release (copy->bytes);
    free (copy);
}

static published *find (pxi_pool *pool, const void *bytes, size_t size)
{
    published *alike[UNUSED_MAX], *found = NULL;
    uint32_t n = 0;
    pthread_mutex_lock (&pool->lock);
    PXI_LIST_EACH_OF (published, copy, in_pool, &pool->published) {
        if (copy->data.size == size && n < UNUSED_MAX) {
            copy->n_users++;
            alike[n++] = copy;
        }
    }
    pthread_mutex_unlock (&pool->lock);
    for (uint32_t i = 0; i < n; i++) {
        if (!found && memcmp (pxi_bytes_data (alike[i]->bytes), bytes, size) == 0)
            found = alike[i];
        else
            pxi_published_release (pool, &alike[i]->data);
    }
    return found;
}

/* Drop the earlier contents of an array, and the oldest copies beyond the limits. */
static void make_room (pxi_pool *pool, uintptr_t origin)
{
    pxi_list dropped;
    uint64_t n = 0, size = 0;
    pxi_list_init (&dropped);
    pthread_mutex_lock (&pool->lock);
    PXI_LIST_EACH_OF_SAFE (published, copy, in_pool, &pool->published) {
        if (copy->n_users)
            continue;
        if (copy->origin == origin || ++n >= UNUSED_MAX || size > UNUSED_BYTES_MAX) {
            pxi_list_remove (&copy->in_pool);
            pxi_list_add_last (&dropped, &copy->in_pool);
        } else {
            size += copy->data.size;
        }
    }
    pthread_mutex_unlock (&pool->lock);
    PXI_LIST_EACH_OF_SAFE (published, copy, in_pool, &dropped) {
        pxi_file_unpublish (pool, &copy->data);
        free_copy (copy);
    }
}

static published *publish (pxi_pool *pool, const void *bytes, size_t size)
{
    published *copy = calloc (1, sizeof *copy);
    if (!copy)
        return NULL;
    make_room (pool, (uintptr_t)bytes);
    pxi_list_init (&copy->in_pool);
    copy->n_users = 1;
    const int fd = pxi_standard_avoid (memfd_create ("px_whole", MFD_CLOEXEC));
    copy->bytes = fd >= 0 && pxi_file_write (fd, bytes, size) ? pxi_bytes_map (fd) : NULL;
    if (!copy->bytes || pxi_file_publish_later (pool, fd, &copy->data) != PX_OK) {
        free_copy (copy);
        copy = NULL;
    }
    pxi_descriptor_close (fd);
    return copy;
}

const px_data *pxi_published_acquire (pxi_pool *pool, const void *bytes, size_t size)
{
    published *copy = find (pool, bytes, size);
    copy = copy ? copy : publish (pool, bytes, size);
    if (!copy)
        return NULL;
    pthread_mutex_lock (&pool->lock);
    copy->origin = (uintptr_t)bytes;
    pxi_list_remove (&copy->in_pool);
    pxi_list_add_first (&pool->published, &copy->in_pool);
    pthread_mutex_unlock (&pool->lock);
    return &copy->data;
}

void pxi_published_release (pxi_pool *pool, const px_data *data)
{
    if (!data)
        return;
    pthread_mutex_lock (&pool->lock);
    PXI_LIST_ENTRY (data, published, data)->n_users--;
    pthread_mutex_unlock (&pool->lock);
}

void pxi_published_free_all (pxi_pool *pool)
{
    PXI_LIST_EACH_OF_SAFE (published, copy, in_pool, &pool->published)
        free_copy (copy);
}
