/* Notices when a file or an environment variable that tasks have read changes during their job. Memoized results that
 * depend on such things, and the values that workers keep, are valid for one version of them all.
 *
 * Threads: the list has a lock of its own, which is taken after pool->lock. */
#include "exec/purity/state.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "exec/fiber.h"
#include "exec/pool.h"

enum {
    NOTED_MAX = 1 << 24,
    FEW = 16,   /* things that are looked at each time */
    PAUSE = 10, /* between two looks at more of them, in multiples of the time for one */
};
#define SAME_DATE_NS                                                                               \
    (20 * PXI_MS) /* two changes of a file within this time may get the same date */

typedef struct pxi_noted {
    struct pxi_noted *next;
    uint64_t state;
    uint64_t content; /* of a file whose date may hide a change; else 0 */
    bool is_file;
    char name[];
} pxi_noted;

_Atomic bool pxi_is_memoizing, pxi_has_loaded;
_Atomic uint32_t pxi_n_strays;

void pxi_changes_init (pxi_changes *changes, uint64_t seed)
{
    changes->n_strays = pxi_n_strays;
    pthread_mutex_init (&changes->lock, NULL);
    pxi_map_init (&changes->known, NOTED_MAX, seed);
}

static void forget_all (pxi_changes *changes)
{
    for (pxi_noted *noted; (noted = changes->all); free (noted)) {
        pxi_map_remove (&changes->known, pxi_mix_text (noted->is_file, noted->name), NULL);
        changes->all = noted->next;
    }
    changes->has_gaps = false;
    changes->has_any = false;
}

void pxi_changes_fini (pxi_changes *changes)
{
    forget_all (changes);
    pxi_map_fini (&changes->known);
    pthread_mutex_destroy (&changes->lock);
}

/* Set *is_recent to whether a further change could leave the result as it is. */
static uint64_t state_of (const pxi_noted *noted, bool *is_recent)
{
    struct stat status;
    *is_recent = false;
    if (!noted->is_file) {
        char directory[PATH_MAX];
        const char *value =
            *noted->name ? getenv (noted->name) : getcwd (directory, sizeof directory);
        return value ? pxi_mix_text (1, value) : 0;
    }
    if (stat (noted->name, &status) != 0)
        return 0;
    if (!S_ISREG (status.st_mode) && !S_ISDIR (status.st_mode))
        return status.st_mode;
    const uint64_t changed_ns =
        (uint64_t)status.st_ctim.tv_sec * PXI_SECOND + (uint64_t)status.st_ctim.tv_nsec;
    *is_recent = S_ISREG (status.st_mode) && changed_ns + SAME_DATE_NS > pxi_clock_unix_ns ();
    return pxi_mix64 (pxi_mix64 (changed_ns) ^ status.st_ino) + (uint64_t)status.st_size;
}

static uint64_t content_of (const char *path)
{
    const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    const uint64_t checksum = fd >= 0 ? pxi_checksum_file (fd) : 0;
    pxi_descriptor_close (fd);
    return checksum;
}

static void note (pxi_changes *changes, const char *name, bool is_file)
{
    const uint64_t key = pxi_mix_text (is_file, name);
    pthread_mutex_lock (&changes->lock);
    if (!pxi_map_get (&changes->known, key, NULL)) {
        pxi_noted *noted = malloc (sizeof *noted + strlen (name) + 1);
        bool is_recent;
        if (noted && pxi_map_put (&changes->known, key, 1)) {
            *noted = (pxi_noted){.next = changes->all, .is_file = is_file};
            strcpy (noted->name, name);
            noted->state = state_of (noted, &is_recent);
            noted->content = is_recent ? content_of (name) : 0;
            changes->all = noted;
        } else {
            free (noted);
            changes->has_gaps = true;
        }
        changes->has_any = true;
    }
    pthread_mutex_unlock (&changes->lock);
}

void pxi_changes_note_file (pxi_pool *pool, const char *path)
{
    if (pool->config.module->n_shared)
        note (&pool->purity->changes, path, true);
}

/* No variable has an empty name. */
void pxi_changes_note_directory (pxi_pool *pool)
{
    note (&pool->purity->changes, "", false);
}

void pxi_changes_note_variable (pxi_pool *pool, const char *name)
{
    note (&pool->purity->changes, name, false);
}

static bool has_changed (pxi_noted *noted)
{
    bool is_recent;
    if (state_of (noted, &is_recent) != noted->state ||
        (noted->content && content_of (noted->name) != noted->content))
        return true;
    noted->content = is_recent ? noted->content : 0;
    return false;
}

static void look (pxi_changes *changes)
{
    const uint64_t began_ns = pxi_clock_ns ();
    const bool is_likely = atomic_exchange (&changes->is_likely, false);
    if (pxi_map_size (&changes->known) > FEW && !is_likely && began_ns < changes->due_ns)
        return;
    pxi_noted *noted = changes->all;
    while (noted && !has_changed (noted))
        noted = noted->next;
    const uint64_t now_ns = pxi_clock_ns ();
    changes->due_ns = now_ns + PAUSE * (now_ns - began_ns);
    if (noted || changes->has_gaps) {
        forget_all (changes);
        changes->version++;
    }
}

uint32_t pxi_changes_look (pxi_pool *pool)
{
    pxi_changes *changes = &pool->purity->changes;
    if (!changes->has_any)
        return changes->version;
    pxi_thread *thread = pxi_thread_self ();
    const bool was_in_library = thread && thread->is_in_library;
    if (thread)
        thread->is_in_library = true;
    pthread_mutex_lock (&changes->lock);
    look (changes);
    pthread_mutex_unlock (&changes->lock);
    if (thread)
        thread->is_in_library = was_in_library;
    return changes->version;
}

void pxi_purity_look (pxi_pool *pool)
{
    if (!pool->purity)
        return;
    pxi_changes *changes = &pool->purity->changes;
    const uint32_t n_strays = pxi_n_strays;
    if (changes->has_foreign || changes->n_strays != n_strays) {
        changes->has_foreign = false;
        changes->n_strays = n_strays;
        changes->version++;
    }
    pxi_changes_look (pool);
}

/* Only the task that fills a table uses its file, but all results depend on that. */
bool pxi_purity_is_bound (const pxi_pool *pool, uint32_t task)
{
    const pxi_module *module = pool->config.module;
    return pxi_has_loaded && pool->purity && module->n_shared &&
           pxi_variables_may_write (module->variables, task);
}

/* The submitter is asked about everything that workers use. */
void pxi_purity_hear_bound (pxi_pool *pool)
{
    if (pool->purity && !pool->config.is_submitter && pool->config.module->n_shared)
        pool->purity->changes.has_foreign = true;
}

uint32_t pxi_purity_version (const pxi_pool *pool)
{
    return pool->purity ? pool->purity->changes.version : 0;
}
