/* The file is a list of records, to which each run adds. The last one of a path counts. */
#include "commands/files/history.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "commands/protocol/paths.h"
#include "store/cache.h"

enum { BYTES_MAX = 64 << 20, LISTS_MAX = 1000 };

/* The path follows, with a NUL byte. */
typedef struct record {
    uint64_t key;
    manifest_state state;
    uint64_t path_size;
} record;

typedef struct entry {
    record is;
    const char *path;
} entry;

struct history {
    char path[PATH_MAX + 32];
    int fd; /* -1 = nothing was added yet */
    text bytes;
    entry *all; /* by key and path */
    size_t n;
};

static int by_key (const void *a, const void *b)
{
    const entry *left = a, *right = b;
    if (left->is.key != right->is.key)
        return left->is.key < right->is.key ? -1 : 1;
    int order = strcmp (left->path, right->path);
    return order ? order : left->path < right->path ? -1 : 1; /* the older one first */
}

/* Return how many bytes are whole records, and count them. */
static size_t read_all (history *of)
{
    size_t at = 0, n = 0;
    const char *bytes = of->bytes.bytes;
    for (record next; of->bytes.size - at >= sizeof next; n++) {
        memcpy (&next, bytes + at, sizeof next);
        const char *path = bytes + at + sizeof next;
        size_t left = of->bytes.size - at - sizeof next;
        if (!next.path_size || next.path_size > left ||
            memchr (path, 0, next.path_size) != path + next.path_size - 1 || !path_is_short (path))
            break;
        if (of->all)
            of->all[n] = (entry){next, path};
        at += sizeof next + next.path_size;
    }
    of->n = n;
    return at;
}

/* Keep only the last record of each path. */
static void leave_last (history *in)
{
    size_t n = 0;
    for (size_t i = 0; i < in->n; i++) {
        bool is_last = i + 1 == in->n || in->all[i].is.key != in->all[i + 1].is.key ||
                       strcmp (in->all[i].path, in->all[i + 1].path) != 0;
        if (is_last)
            in->all[n++] = in->all[i];
    }
    in->n = n;
}

static void add_record (text *to, const entry *added)
{
    text_add (to, (const char *)&added->is, sizeof added->is);
    text_add (to, added->path, added->is.path_size);
}

/* Write the file anew if most of it is out of date. */
static void shorten (const history *of, size_t n_before)
{
    text bytes = {0};
    if (n_before <= 2 * of->n)
        return;
    for (size_t i = 0; i < of->n; i++)
        add_record (&bytes, &of->all[i]);
    if (!bytes.failed)
        pxi_file_put (of->path, bytes.bytes, bytes.size, PXI_FILE_USUAL);
    free (bytes.bytes);
}

static void load (history *to)
{
    struct stat status;
    int fd = open (to->path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0 && fstat (fd, &status) == 0 && status.st_size > 0 && status.st_size <= BYTES_MAX &&
        (to->bytes.bytes = malloc ((size_t)status.st_size))) {
        ssize_t size = pxi_file_read (fd, to->bytes.bytes, (size_t)status.st_size);
        to->bytes.size = size > 0 ? (size_t)size : 0;
    }
    pxi_descriptor_close (fd);
    size_t whole = read_all (to), n = to->n;
    to->all = n ? calloc (n, sizeof *to->all) : NULL;
    to->n = 0;
    if (to->all) {
        read_all (to);
        qsort (to->all, to->n, sizeof *to->all, by_key);
        leave_last (to);
        shorten (to, whole < to->bytes.size ? SIZE_MAX : n);
    } else if (to->bytes.size || fd >= 0) {
        unlink (to->path); /* it is damaged, or too large */
    }
}

static uint64_t digest_of (const text *bytes)
{
    pxi_digest digest;
    pxi_digest_bytes (bytes->bytes, bytes->size, &digest);
    return pxi_digest_key (&digest);
}

history *history_open (const char *home, const char *const *words, size_t n_words)
{
    char why[PX_WHY_SIZE];
    pxi_cache cache;
    text line = {0};
    history *made = pxi_cache_open_folder (&cache, NULL, "commands", why) == PX_OK
                        ? calloc (1, sizeof *made)
                        : NULL;
    text_add (&line, home, strlen (home) + 1);
    for (size_t i = 0; i < n_words; i++)
        text_add (&line, words[i], strlen (words[i]) + 1);
    if (made && !line.failed) {
        made->fd = -1;
        snprintf (made->path, sizeof made->path, "%s/%016llx", cache.folder,
                  (unsigned long long)digest_of (&line));
        load (made);
    }
    free (line.bytes);
    return made;
}

void history_close (history **of)
{
    history *closed = *of;
    *of = NULL;
    if (!closed)
        return;
    pxi_descriptor_close (closed->fd);
    free (closed->bytes.bytes);
    free (closed->all);
    free (closed);
}

uint64_t history_key (char *const *words, uint64_t number)
{
    text line = {0};
    text_add (&line, (const char *)&number, sizeof number);
    for (; *words; words++)
        text_add (&line, *words, strlen (*words) + 1);
    uint64_t key = line.failed ? 0 : digest_of (&line);
    free (line.bytes);
    return key;
}

/* Return the first record of a command, or where it would be. */
static size_t find (const history *in, uint64_t key)
{
    size_t first = 0, end = in->n;
    while (first < end) {
        size_t middle = first + (end - first) / 2;
        if (in->all[middle].is.key < key)
            first = middle + 1;
        else
            end = middle;
    }
    return first;
}

static bool is_as_it_came (const record *came, const char *path)
{
    struct stat now;
    return lstat (path, &now) == 0 && S_ISREG (now.st_mode) &&
           manifest_is_same (&came->state, &now);
}

bool history_take (const history *from, uint64_t key, manifest *to, const manifest *before,
                   char why[PX_WHY_SIZE])
{
    for (size_t i = from ? find (from, key) : 0; from && i < from->n && from->all[i].is.key == key;
         i++) {
        const entry *next = &from->all[i];
        if (is_as_it_came (&next->is, next->path) &&
            manifest_add_name (to, before, next->path, why) == MANIFEST_FAILED)
            return false;
    }
    return true;
}

/* There is a list for each command line that was ever typed. The oldest one makes room for a new one. */
static void make_room (const char *path)
{
    char folder[PATH_MAX], other[2 * PATH_MAX], oldest[2 * PATH_MAX] = "";
    struct stat status;
    int64_t oldest_s = INT64_MAX;
    size_t n = 0;
    snprintf (folder, sizeof folder, "%.*s", (int)(strrchr (path, '/') - path), path);
    DIR *all = opendir (folder);
    for (const struct dirent *next; all && (next = readdir (all)); n++) {
        snprintf (other, sizeof other, "%s/%s", folder, next->d_name);
        if (stat (other, &status) != 0 || !S_ISREG (status.st_mode) ||
            status.st_mtim.tv_sec >= oldest_s)
            continue;
        oldest_s = status.st_mtim.tv_sec;
        strcpy (oldest, other);
    }
    if (all)
        closedir (all);
    if (n > LISTS_MAX)
        unlink (oldest);
}

void history_add (history *to, uint64_t key, const char *path, const struct stat *now)
{
    const entry added = {{key, manifest_look (now), strlen (path) + 1}, path};
    text bytes = {0};
    if (to->fd < 0)
        to->fd = open (to->path, O_WRONLY | O_APPEND | O_CLOEXEC);
    if (to->fd < 0) {
        make_room (to->path);
        to->fd = open (to->path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, S_IRUSR | S_IWUSR);
    }
    add_record (&bytes, &added);
    if (to->fd >= 0 && !bytes.failed)
        pxi_file_write (to->fd, bytes.bytes, bytes.size);
    free (bytes.bytes);
}
