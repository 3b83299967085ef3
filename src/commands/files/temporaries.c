#include "commands/files/temporaries.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "commands/files/rules.h"
#include "commands/host/paths.h"

#define ANY_INODE UINT64_MAX /* during the commit that may create or replace a name */

enum { REMOVED_MAX = 4096 /* names that stay in the table after their removal */ };

struct temporaries {
    pthread_mutex_t lock;
    table inodes; /* of uint64_t, by path; 0 = it was removed */
    size_t n_removed;
};

temporaries *temporaries_new (void)
{
    temporaries *made = calloc (1, sizeof *made);
    if (made)
        pthread_mutex_init (&made->lock, NULL);
    return made;
}

void temporaries_free (temporaries *of)
{
    if (!of)
        return;
    table_clear (&of->inodes);
    pthread_mutex_destroy (&of->lock);
    free (of);
}

bool temporaries_have (temporaries *of, const char *path)
{
    struct stat status;
    pthread_mutex_lock (&of->lock);
    const uint64_t *known = table_find (&of->inodes, path), inode = known ? *known : 0;
    pthread_mutex_unlock (&of->lock);
    return inode && lstat (path, &status) == 0 && (inode == ANY_INODE || status.st_ino == inode);
}

/* Without memory, a name is not exported, and the request that needs it runs locally. */
static void note (temporaries *of, const char *path, uint64_t inode)
{
    pthread_mutex_lock (&of->lock);
    uint64_t *known = table_get (&of->inodes, path, sizeof *known);
    if (known)
        *known = inode;
    pthread_mutex_unlock (&of->lock);
}

/* A name is listed with a mark: whether it is missing. */
static void begin_name (const exports *command, const char *path, text *names)
{
    char parent[PATH_MAX];
    struct stat status;
    temporaries *of = command->job->temporaries;
    path_parent (path, parent);
    if (!(rules_at (command, parent) & RULE_TEMPORARY))
        return;
    const bool is_missing = lstat (path, &status) != 0 && errno == ENOENT;
    if (!is_missing && !temporaries_have (of, path))
        return;
    text_add (names, is_missing ? "-" : "+", 1);
    text_push (names, path);
    if (!names->failed)
        note (of, path, ANY_INODE);
}

void temporaries_begin (const exports *command, const void *log, size_t size, text *names)
{
    record at;
    for (record_reader from = records_of (log, size); record_next (&from, &at);) {
        if (at.kind == RECORD_WRITE || at.kind == RECORD_MKDIR || at.kind == RECORD_RENAME ||
            at.kind == RECORD_REMOVE)
            begin_name (command, at.path, names);
        if (at.kind == RECORD_RENAME)
            begin_name (command, at.bytes, names);
    }
}

/* The lock is held. */
static void forget_removed (temporaries *of)
{
    table kept = {0};
    TABLE_EACH (uint64_t, at, &of->inodes) {
        uint64_t *copy = *at ? table_get (&kept, table_key (at), sizeof *copy) : NULL;
        if (copy)
            *copy = *at;
    }
    table_clear (&of->inodes);
    of->inodes = kept;
    of->n_removed = 0;
}

/* If the commit has failed, a name that was missing may be another program's now. */
void temporaries_end (const exports *command, const text *names, bool is_committed)
{
    temporaries *of = command->job->temporaries;
    struct stat status;
    size_t n_removed = 0;
    if (!names->size)
        return;
    const char *end = names->bytes + names->size;
    for (const char *at = names->bytes; at < end && memchr (at, 0, (size_t)(end - at));
         at += strlen (at) + 1) {
        const bool is_ours = (is_committed || *at == '+') && lstat (at + 1, &status) == 0;
        note (of, at + 1, is_ours ? status.st_ino : 0);
        n_removed += !is_ours;
    }
    pthread_mutex_lock (&of->lock);
    of->n_removed += n_removed;
    if (of->n_removed > REMOVED_MAX + of->inodes.n / 2)
        forget_removed (of);
    pthread_mutex_unlock (&of->lock);
}
