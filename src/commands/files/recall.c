#include "commands/files/recall.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/rules.h"
#include "commands/template/shell.h"
#include "store/budget.h"

enum { PATHS_MAX = 8192, RECENT_LOGS = 32, FILE_BYTES_MAX = 64 << 20, SAVED_MISSES_MAX = 256 };
#define SCRIPT "*.@(*sh|py|[Rr]|pl|rb|jl|js|lua|m|awk)"

/* Logs are numbered from 1. */
typedef struct recalled {
    uint64_t last, before_last; /* the logs that saw the path */
    uint32_t flags;             /* SAW_CONTENT, and SAW_STRICT for a listing */
} recalled;

/* A command that no longer needs the submitter's software may need the host's. So a miss is forgotten when a script on
 * the command line changes, and by recall_forget_inherited (). */
typedef struct miss {
    bool is_inherited; /* from an earlier run */
    char path[PATH_MAX];
} miss;

/* The file is a RECORD_DIGEST of the command line with the number of logs, a RECORD_ABORT for each miss, and a
 * RECORD_SAW for each path. Command lines share 256 files, which bounds the cache. */
struct recall {
    char file[PATH_MAX]; /* "" = none */
    uint64_t file_bytes; /* when it was loaded */
    uint8_t key[BLOCK_DIGEST_SIZE];
    uint64_t scripts;     /* a checksum of their states; 0 = misses are not saved */
    pthread_mutex_t lock; /* protects what follows */
    table paths, misses;  /* the latter by their keys */
    uint64_t n_logs;
    bool has_changed;
};

static bool is_recent (const recall *of, uint64_t log)
{
    return log && of->n_logs - log < RECENT_LOGS;
}

static miss *get_miss (recall *in, uint64_t key, bool adds)
{
    char name[24];
    pxi_format (name, sizeof name, "%" PRIu64, key);
    return adds ? table_get (&in->misses, name, sizeof (miss)) : table_find (&in->misses, name);
}

static void add_miss (recall *to, uint64_t key, const char *path, bool is_inherited)
{
    miss *added = get_miss (to, key, true);
    if (added) {
        added->is_inherited = is_inherited;
        strcpy (added->path, path);
    }
}

static uint64_t sum_scripts (const char *const *words)
{
    uint64_t sum = 0;
    text word = {0};
    split_word where;
    for (; words && *words; words++) {
        for (size_t at = 0; split_next (*words, &at, &word, &where);) {
            const file_state state = file_state_at (word.bytes);
            if (S_ISREG (state.mode) &&
                ((state.mode & 0111) || fnmatch (SCRIPT, word.bytes, FNM_EXTMATCH) == 0))
                sum = pxi_mix64 (sum ^ (uint64_t)state.ctime_ns);
        }
    }
    free (word.bytes);
    return sum | 1;
}

static void load (recall *to)
{
    struct stat status;
    record read;
    int fd = open (to->file, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    size_t size = fd >= 0 && fstat (fd, &status) == 0 ? (size_t)status.st_size : 0;
    char *bytes = size && size <= FILE_BYTES_MAX ? malloc (size) : NULL;
    bool is_read = bytes && pxi_file_read (fd, bytes, size) == (ssize_t)size;
    record_reader from = records_of (bytes, is_read ? size : 0);
    if (record_next (&from, &read) && read.kind == RECORD_DIGEST &&
        !memcmp (read.bytes, to->key, sizeof to->key))
        to->n_logs = read.offset;
    while (to->n_logs && to->paths.n < PATHS_MAX && record_next (&from, &read)) {
        recalled *item =
            read.kind == RECORD_SAW ? table_get (&to->paths, read.path, sizeof *item) : NULL;
        if (read.kind == RECORD_ABORT && read.state.device == to->scripts)
            add_miss (to, read.state.inode, read.path, true);
        if (item)
            *item = (recalled){read.offset, read.state.size, read.flags};
    }
    to->file_bytes = size;
    pxi_descriptor_close (fd);
    free (bytes);
}

recall *recall_open (const char *directory, const char *const *words, bool saves_misses)
{
    char root[PATH_MAX];
    text line = {0};
    text_push (&line, directory);
    for (const char *const *word = words; word && *word; word++)
        text_push (&line, *word);
    recall *made = line.failed ? NULL : calloc (1, sizeof *made);
    if (made) {
        pthread_mutex_init (&made->lock, NULL);
        block_digest (line.bytes, line.size, made->key);
        /* A run that records nothing creates no directory. */
        if (!pxi_cache_main_root (root) ||
            pxi_format (made->file, PATH_MAX, "%s/%s/%02x", root, pxi_cache_name (PXI_CACHE_RECALL),
                        made->key[0]) >= PATH_MAX)
            *made->file = '\0';
        made->scripts = saves_misses ? sum_scripts (words) : 0;
        load (made);
    }
    free (line.bytes);
    return made;
}

static void save (const recall *of)
{
    char root[PATH_MAX];
    pxi_cache cache;
    text all = {0};
    record_add (&all, &(record){RECORD_DIGEST, .offset = of->n_logs, .path = "/", .bytes = of->key,
                                .size = sizeof of->key});
    size_t n_misses = 0;
    TABLE_EACH (const miss, at, &of->misses) {
        const file_state key = {.device = of->scripts,
                                .inode = strtoull (table_key (at), NULL, 10)};
        if (of->scripts && *at->path && n_misses++ < SAVED_MISSES_MAX)
            record_add (&all,
                        &(record){RECORD_ABORT, ABORT_BORROWS, .state = key, .path = at->path});
    }
    TABLE_EACH (const recalled, item, &of->paths) {
        if (is_recent (of, item->last))
            record_add (&all, &(record){RECORD_SAW,
                                        item->flags,
                                        item->last,
                                        {.size = item->before_last},
                                        .path = table_key (item)});
    }
    if (!all.failed && pxi_cache_main_root (root) &&
        pxi_cache_open_in (&cache, root, PXI_CACHE_RECALL, NULL) == PX_OK &&
        pxi_file_put (of->file, all.bytes, all.size, PXI_FILE_ANEW | PXI_FILE_UNSYNCED) &&
        all.size > of->file_bytes)
        pxi_cache_add (&cache, all.size - of->file_bytes);
    free (all.bytes);
}

void recall_close (recall **of)
{
    if (!*of)
        return;
    if ((*of)->has_changed && *(*of)->file)
        save (*of);
    table_clear (&(*of)->paths);
    table_clear (&(*of)->misses);
    pthread_mutex_destroy (&(*of)->lock);
    free (*of);
    *of = NULL;
}

/* Keep the paths that are sent, and those of the last log. */
static void make_room (recall *of)
{
    table kept = {0};
    TABLE_EACH (const recalled, item, &of->paths) {
        bool stays = item->last == of->n_logs || is_recent (of, item->before_last);
        recalled *copy = stays ? table_get (&kept, table_key (item), sizeof *copy) : NULL;
        if (copy)
            *copy = *item;
    }
    table_clear (&of->paths);
    of->paths = kept;
}

static void note (recall *by, const record *seen)
{
    recalled *item = by->paths.n < PATHS_MAX ? table_get (&by->paths, seen->path, sizeof *item)
                                             : table_find (&by->paths, seen->path);
    if (!item)
        return;
    if (item->last != by->n_logs)
        *item = (recalled){by->n_logs, item->last, item->flags};
    item->flags |= seen->kind == RECORD_SAW ? seen->flags & SAW_CONTENT : SAW_STRICT;
}

void recall_learn (recall *by, const exports *command, const void *log, size_t size)
{
    table written = {0};
    record read;
    for (record_reader from = records_of (log, size); record_next (&from, &read);) {
        if (read.kind >= RECORD_WRITE && read.kind != RECORD_DATA)
            table_get (&written, read.path, 0);
        if (read.kind == RECORD_RENAME)
            table_get (&written, read.bytes, 0);
    }
    pthread_mutex_lock (&by->lock);
    if (by->paths.n > PATHS_MAX * 3 / 4)
        make_room (by);
    by->n_logs++;
    by->has_changed = true;
    for (record_reader from = records_of (log, size); record_next (&from, &read);) {
        if ((read.kind == RECORD_SAW || read.kind == RECORD_SAW_LISTING) &&
            !table_find (&written, read.path) && !(rules_at (command, read.path) & RULE_INPUT))
            note (by, &read);
    }
    pthread_mutex_unlock (&by->lock);
    table_clear (&written);
}

void recall_note_miss (recall *by, uint64_t key, const char *path)
{
    pthread_mutex_lock (&by->lock);
    add_miss (by, key, path, false);
    by->has_changed = true;
    pthread_mutex_unlock (&by->lock);
}

bool recall_find_miss (recall *in, uint64_t key, char path[PATH_MAX])
{
    pthread_mutex_lock (&in->lock);
    const miss *found = get_miss (in, key, false);
    const bool is_inherited = found && found->is_inherited && *found->path;
    strcpy (path, found ? found->path : "");
    pthread_mutex_unlock (&in->lock);
    return is_inherited;
}

void recall_forget_inherited (recall *in)
{
    pthread_mutex_lock (&in->lock);
    TABLE_EACH (miss, at, &in->misses) {
        if (at->is_inherited)
            *at->path = '\0';
    }
    in->has_changed = true;
    pthread_mutex_unlock (&in->lock);
}

static int by_path (const void *one, const void *other)
{
    return strcmp (table_key (*(void *const *)one), table_key (*(void *const *)other));
}

/* In sorted order, the reply and the validation of its facts open each directory about once. */
void recall_list (recall *of, text *to)
{
    size_t n = 0;
    pthread_mutex_lock (&of->lock);
    const recalled **all = calloc (of->paths.n + 1, sizeof *all);
    TABLE_EACH (const recalled, item, &of->paths) {
        if (all && (of->n_logs == 1 || is_recent (of, item->before_last)))
            all[n++] = item;
    }
    if (n)
        qsort (all, n, sizeof *all, by_path);
    for (size_t i = 0; i < n; i++)
        record_add (to, &(record){all[i]->flags & SAW_STRICT ? RECORD_SAW_LISTING : RECORD_SAW,
                                  all[i]->flags & SAW_CONTENT, .path = table_key (all[i])});
    pthread_mutex_unlock (&of->lock);
    free (all);
}
