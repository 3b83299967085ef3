#include "commands/files/manifest.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/protocol/archive.h"
#include "commands/protocol/paths.h"

enum {
    ITEMS_MAX = 100000,
    CAUSE_MAX = 100,
    NAME_SHOWN_MAX = PX_WHY_SIZE - CAUSE_MAX - sizeof "...: "
};
enum { CHUNK_SIZE = 65536 };

#define TICK_NS INT64_C (20000000) /* more than one of any kernel */

/* A path that leaves no room for the cause loses its beginning, up to a whole character. */
static manifest_answer fail (char *why, const char *name, const char *what)
{
    size_t size = strlen (name);
    const char *shown = size > NAME_SHOWN_MAX ? name + size - NAME_SHOWN_MAX : name;
    while ((*shown & 0xc0) == 0x80)
        shown++;
    const char *cut = shown == name ? "" : "...";
    snprintf (why, PX_WHY_SIZE, "%s%.*s: %.*s", cut, NAME_SHOWN_MAX, shown, CAUSE_MAX, what);
    return MANIFEST_FAILED;
}

manifest_state manifest_look (const struct stat *status)
{
    return (manifest_state){.device = status->st_dev,
                            .inode = status->st_ino,
                            .size = (uint64_t)status->st_size,
                            .mtime_ns = archive_time (&status->st_mtim),
                            .ctime_ns = archive_time (&status->st_ctim)};
}

const manifest_item *manifest_find (const manifest *in, const char *path)
{
    const manifest_item *found = NULL;
    for (size_t i = 0; in && i < in->n && (!found || found->use); i++) {
        if (!strcmp (in->items[i].path, path))
            found = &in->items[i];
    }
    return found;
}

/* NULL: no file of this path is taken. */
static const manifest_item *find_taken (const manifest *in, const char *path)
{
    const manifest_item *found = manifest_find (in, path);
    return found && !found->use ? found : NULL;
}

bool manifest_is_same (const manifest_state *state, const struct stat *now)
{
    const manifest_state other = manifest_look (now);
    return !memcmp (state, &other, sizeof other);
}

bool manifest_is_prefix (const manifest_item *item, int fd)
{
    char chunk[CHUNK_SIZE];
    pxi_digest digest;
    uint64_t at = 0;
    pxi_digesting *digesting = pxi_digesting_new ();
    while (digesting && at < item->taken_size) {
        uint64_t left = item->taken_size - at;
        ssize_t n =
            pxi_file_read_at (fd, chunk, left < sizeof chunk ? left : sizeof chunk, (off_t)at);
        if (n <= 0)
            break;
        pxi_digesting_add (digesting, chunk, (size_t)n);
        at += (uint64_t)n;
    }
    bool is_read = digesting && at == item->taken_size;
    pxi_digesting_end (&digesting, &digest);
    return is_read && !memcmp (&digest, &item->digest, sizeof digest);
}

/* ---- taking ----------------------------------------------------------------------------------- */

/* Clocks of files tick every few milliseconds. A file that changes twice in a tick looks as if it had changed once. */
static bool is_recent (const struct stat *status)
{
    struct timespec now;
    clock_gettime (CLOCK_REALTIME, &now);
    return archive_time (&now) - archive_time (&status->st_ctim) < TICK_NS;
}

static bool add_item (manifest *to, const char *path, const struct stat *status)
{
    manifest_item added = {.state = manifest_look (status),
                           .is_folder = S_ISDIR (status->st_mode),
                           .is_link = S_ISLNK (status->st_mode)};
    bool is_full = !(to->n & (to->n - 1)); /* there is room for a power of two */
    manifest_item *grown =
        is_full ? reallocarray (to->items, to->n ? 2 * to->n : 1, sizeof *grown) : to->items;
    added.path = grown ? strdup (path) : NULL;
    to->items = grown ? grown : to->items;
    if (!added.path)
        return false;
    to->items[to->n++] = added;
    return true;
}

/* Have the file travel by itself. */
static manifest_answer offer_file (manifest *to, const char *name, const archive_entry *entry,
                                   const struct stat *status, char *why)
{
    char fault[PX_WHY_SIZE] = "";
    px_file file;
    px_err err = to->carrier->offer (to->carrier->context, name, &file, fault);
    if (err != PX_OK && fault[0])
        snprintf (why, PX_WHY_SIZE, "%.*s", PX_WHY_SIZE - 1, fault);
    else if (err != PX_OK)
        fail (why, name, px_err_text (err));
    if (err != PX_OK)
        return MANIFEST_FAILED;
    archive_add_large (&to->archive, entry, &file);
    if (to->archive.failed || !add_item (to, entry->path, status)) {
        to->carrier->withdraw (to->carrier->context, &file);
        return fail (why, name, strerror (ENOMEM));
    }
    manifest_item *item = &to->items[to->n - 1];
    item->offered = file;
    item->taken_size = file.size;
    item->is_recent = is_recent (status);
    memcpy (&item->digest, file.digest, sizeof item->digest);
    return MANIFEST_ADDED;
}

manifest_answer manifest_offer (manifest *to, const char *folder, const char *name,
                                char why[PX_WHY_SIZE])
{
    char path[2 * PATH_MAX];
    struct stat status;
    snprintf (path, sizeof path, "%s/%s", folder, name);
    return stat (path, &status) == 0
               ? offer_file (to, path, &(archive_entry){.path = name}, &status, why)
               : fail (why, path, strerror (errno));
}

static manifest_answer pack_file (manifest *to, const char *name, int fd,
                                  const archive_entry *entry, const struct stat *status, char *why)
{
    archive_entry packed = *entry;
    if (!archive_add_file (&to->archive, fd, &packed, (uint64_t)status->st_size) ||
        !add_item (to, entry->path, status))
        return fail (why, name, strerror (errno));
    manifest_item *item = &to->items[to->n - 1];
    item->taken_size = packed.size;
    item->is_recent = is_recent (status);
    pxi_digest_bytes (to->archive.bytes + to->archive.size - packed.size, packed.size,
                      &item->digest);
    return MANIFEST_ADDED;
}

static manifest_answer take_link (manifest *to, const char *name, const char *path,
                                  const struct stat *status, char *why)
{
    return archive_add_link (&to->archive, name, &(archive_entry){.path = path}) &&
                   add_item (to, path, status)
               ? MANIFEST_ADDED
               : fail (why, name, strerror (errno));
}

/* Return the state of what a name leads to; of a link that leads nowhere, its own. */
static bool look_behind (const char *name, struct stat *status)
{
    return stat (name, status) == 0 || (lstat (name, status) == 0 && S_ISLNK (status->st_mode));
}

static manifest_answer take_file (manifest *to, const char *name, const char *path, char *why)
{
    struct stat status;
    if (look_behind (name, &status) && S_ISLNK (status.st_mode))
        return take_link (to, name, path, &status, why);
    int fd = open (name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0 || fstat (fd, &status) != 0) {
        pxi_descriptor_close (fd);
        return fail (why, name, strerror (errno));
    }
    archive_entry entry = {
        .mode = status.st_mode & 0777, .mtime_ns = archive_time (&status.st_mtim), .path = path};
    bool is_large = to->carrier &&
                    (uint64_t)status.st_size + to->archive.size >
                        (to->carrier->inside_max ? to->carrier->inside_max : ARCHIVE_INSIDE_MAX) &&
                    status.st_size;
    manifest_answer answer = is_large ? offer_file (to, name, &entry, &status, why)
                                      : pack_file (to, name, fd, &entry, &status, why);
    close (fd);
    return answer;
}

/* Take a folder without what is in it. */
static manifest_answer add_folder (manifest *to, const char *name, const char *path,
                                   const struct stat *status, char *why)
{
    archive_add (
        &to->archive,
        &(archive_entry){.kind = ARCHIVE_FOLDER, .mode = status->st_mode & 0777, .path = path});
    return !to->archive.failed && add_item (to, path, status) ? MANIFEST_ADDED
                                                              : fail (why, name, strerror (ENOMEM));
}

static manifest_answer take_found (manifest *to, const FTSENT *found, char *why)
{
    char path[PATH_MAX];
    if (!path_shorten (to->home, found->fts_path, path))
        return fail (why, found->fts_path, strerror (ENAMETOOLONG));
    if (to->n >= ITEMS_MAX)
        return fail (why, found->fts_path,
                     "too many files. With --shared DIR, hosts that share files copy none");
    switch (found->fts_info) {
    case FTS_D:
        return add_folder (to, found->fts_path, path, found->fts_statp, why);
    case FTS_F:
        return take_file (to, found->fts_path, path, why);
    case FTS_SL:
    case FTS_SLNONE:
        return take_link (to, found->fts_path, path, found->fts_statp, why);
    case FTS_DNR:
    case FTS_ERR:
    case FTS_NS:
        return fail (why, found->fts_path, strerror (found->fts_errno));
    default: /* the end of a folder, a socket */
        return MANIFEST_ADDED;
    }
}

static manifest_answer take_folder (manifest *to, const char *name, char *why)
{
    char *const names[] = {(char *)(uintptr_t)name, NULL};
    manifest_answer answer = MANIFEST_ADDED;
    FTS *all = fts_open (names, FTS_COMFOLLOW | FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    if (!all)
        return fail (why, name, strerror (errno));
    size_t first = to->n;
    for (const FTSENT *found; answer == MANIFEST_ADDED && (found = fts_read (all));)
        answer = take_found (to, found, why);
    for (size_t i = first; i < to->n; i++)
        to->items[i].is_whole = true;
    fts_close (all);
    return answer;
}

/* Find what the user calls `name`. False: it does not travel. */
static bool find_file (const manifest *in, const char *name, struct stat *status,
                       char path[PATH_MAX])
{
    char full[2 * PATH_MAX];
    struct stat other;
    if (!*name || !look_behind (name, status) ||
        !(S_ISREG (status->st_mode) || S_ISDIR (status->st_mode) || S_ISLNK (status->st_mode)) ||
        !path_shorten (in->home, name, path))
        return false;
    /* `..` behind a symbolic link is elsewhere than its text says */
    snprintf (full, sizeof full, "%s/%s", in->home, path);
    return look_behind (full, &other) && other.st_dev == status->st_dev &&
           other.st_ino == status->st_ino;
}

manifest_answer manifest_add (manifest *to, const manifest *before, const char *name,
                              char why[PX_WHY_SIZE])
{
    struct stat status;
    char path[PATH_MAX];
    if (!find_file (to, name, &status, path))
        return MANIFEST_NONE;
    if (path_rises (path) && path_is_above (path))
        return MANIFEST_ADDED;
    const manifest_item *found = find_taken (before, path);
    found = found ? found : find_taken (to, path);
    if (found && (!found->is_folder || found->is_whole))
        return MANIFEST_ADDED;
    return S_ISDIR (status.st_mode) ? take_folder (to, name, why) : take_file (to, name, path, why);
}

/* Return true if a file of this path is taken, or if the command makes it before it reads it. */
static bool is_had (const manifest *in, const char *path)
{
    const manifest_item *found = manifest_find (in, path);
    return found && found->use != MANIFEST_APPENDS;
}

manifest_answer manifest_add_name (manifest *to, const manifest *before, const char *name,
                                   char why[PX_WHY_SIZE])
{
    struct stat status;
    char path[PATH_MAX];
    if (!find_file (to, name, &status, path))
        return MANIFEST_NONE;
    to->names_home = to->names_home || !strcmp (path, ".");
    if (path_is_above (path) || is_had (before, path) || is_had (to, path))
        return MANIFEST_ADDED;
    if (!S_ISDIR (status.st_mode))
        return take_file (to, name, path, why);
    manifest_answer answer = add_folder (to, name, path, &status, why);
    if (answer == MANIFEST_ADDED)
        to->items[to->n - 1].is_named = true;
    return answer;
}

static bool has_below (const manifest *in, const char *folder)
{
    size_t size = strlen (folder);
    size_t i = 0;
    while (i < in->n &&
           (strncmp (in->items[i].path, folder, size) || in->items[i].path[size] != '/'))
        i++;
    return i < in->n;
}

static bool has_files (const manifest *in)
{
    size_t i = 0;
    while (i < in->n && in->items[i].use)
        i++;
    return i < in->n;
}

const char *manifest_find_emptied (const manifest *in, const manifest *before)
{
    char full[2 * PATH_MAX];
    if (before && (in->names_home || before->names_home) && !has_files (in) &&
        !has_files (before) && !path_is_empty (in->home))
        return ".";
    for (size_t i = 0; i < in->n; i++) {
        const manifest_item *item = &in->items[i];
        snprintf (full, sizeof full, "%s/%s", in->home, item->path);
        if (item->is_named && !item->is_whole && !path_is_empty (full) &&
            !has_below (in, item->path))
            return item->path;
    }
    return NULL;
}

manifest_answer manifest_note (manifest *to, const manifest *before, const char *name,
                               manifest_use use, char why[PX_WHY_SIZE])
{
    char path[PATH_MAX];
    const struct stat none = {.st_mode = S_IFREG};
    if (*name == '/' || !path_shorten (to->home, name, path) || manifest_find (before, path) ||
        manifest_find (to, path))
        return MANIFEST_NONE;
    if (!add_item (to, path, &none))
        return fail (why, name, strerror (ENOMEM));
    to->items[to->n - 1].use = use;
    return MANIFEST_ADDED;
}

void manifest_add_folder_of (manifest *to, const manifest *before, const char *name)
{
    struct stat status;
    char folder[PATH_MAX], path[PATH_MAX], why[PX_WHY_SIZE];
    const char *slash = strrchr (name, '/');
    if (!slash || snprintf (folder, sizeof folder, "%.*s", (int)(slash - name), name) >= PATH_MAX ||
        !*folder || stat (folder, &status) != 0 || !S_ISDIR (status.st_mode) ||
        !path_shorten (to->home, folder, path) || !strcmp (path, ".") ||
        find_taken (before, path) || find_taken (to, path))
        return;
    add_folder (to, folder, path, &status, why);
}

void manifest_free (manifest *of)
{
    for (size_t i = 0; i < of->n; i++) {
        if (of->carrier && of->items[i].offered.size)
            of->carrier->withdraw (of->carrier->context, &of->items[i].offered);
        free (of->items[i].path);
    }
    free (of->items);
    free (of->archive.bytes);
    *of = (manifest){.home = of->home, .carrier = of->carrier};
}
