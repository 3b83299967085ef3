#include "commands_logs.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"

#define MARKER "edited by the user"
#define PICK(list) (list)[draw (sizeof (list) / sizeof *(list))]

enum {
    LARGE = 140000 /* bytes: too many for a redo record */,
    CHOSEN_MAX_S = 1000,
    CHANGES_MAX = 9
};

static uint64_t state, noise[LARGE / 4];

static uint64_t draw (uint64_t n)
{
    return pxi_mix64 (++state) % n;
}

/* ---- the tree --------------------------------------------------------------------------------- */

static int by_name (const FTSENT **a, const FTSENT **b)
{
    return strcmp ((*a)->fts_name, (*b)->fts_name);
}

/* Visit each name below a directory in a fixed order, a directory after its entries. */
static void walk (const char *directory, void (*visit) (const FTSENT *entry, text *to), text *to)
{
    FTS *all =
        fts_open ((char *[]){strdupa (directory), NULL}, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
    for (const FTSENT *entry; (entry = fts_read (all));) {
        if (entry->fts_level && entry->fts_info != FTS_D)
            visit (entry, to);
    }
    fts_close (all);
}

static void add_content (const FTSENT *entry, text *to)
{
    static char bytes[4 * CHANGES_MAX * LARGE];
    int fd = entry->fts_info == FTS_F ? open (entry->fts_path, O_RDONLY) : -1;
    ssize_t size = fd >= 0 ? pxi_file_read (fd, bytes, sizeof bytes)
                           : readlink (entry->fts_path, bytes, PATH_MAX);
    text_add (to, bytes, size > 0 ? (size_t)size : 0);
    if (fd >= 0)
        close (fd);
}

static void describe (const FTSENT *entry, text *to)
{
    char line[PATH_MAX];
    uint8_t digest[BLOCK_DIGEST_SIZE];
    text content = {0};
    const struct stat *status = entry->fts_statp;
    add_content (entry, &content);
    block_digest (content.bytes, content.size, digest);
    pxi_format (line, sizeof line, "%s mode %o links %d time %d size %zu sum %02x%02x%02x%02x\n",
                entry->fts_path, status->st_mode, (int)status->st_nlink,
                status->st_mtime < CHOSEN_MAX_S ? (int)status->st_mtime : -1, content.size,
                digest[0], digest[1], digest[2], digest[3]);
    text_put (to, line);
    free (content.bytes);
}

char *logs_describe (const char *directory)
{
    text all = {0};
    text_put (&all, "");
    walk (directory, describe, &all);
    return all.bytes;
}

static void remove_entry (const FTSENT *entry, text *unused)
{
    cr_assert (remove (entry->fts_path) == 0);
}

void logs_remove_all (const char *directory)
{
    walk (directory, remove_entry, NULL);
}

static void put (const char *path, int flags, const void *bytes, size_t size)
{
    int fd = open (path, O_WRONLY | flags, 0644);
    cr_assert (fd >= 0 && pxi_file_write (fd, bytes, size) && close (fd) == 0);
}

void logs_reset (void)
{
    for (size_t i = sizeof noise / sizeof *noise; !noise[0] && i--;)
        noise[i] = pxi_mix64 (i + 1);
    logs_remove_all (".");
    cr_assert (mkdir ("d", 0755) == 0 && mkdir ("d/e", 0755) == 0 &&
               symlink ("nowhere", "d/b") == 0);
    put ("a", O_CREAT, noise, 100);
    put ("list", O_CREAT, noise, 10);
    put ("b", O_CREAT, noise + 1, LARGE / 2);
    put ("d/a", O_CREAT, noise + 2, 5000);
    cr_assert (link ("b", "twin") == 0 && link ("d/a", "twin2") == 0);
}

static void add_file (const FTSENT *entry, text *to)
{
    if (entry->fts_info == FTS_F && !strstr (entry->fts_path, "/."))
        text_push (to, entry->fts_path);
}

bool logs_edit (uint64_t choice)
{
    text files = {0};
    walk (".", add_file, &files);
    const char *at = files.size ? files.bytes + choice % files.size : NULL;
    while (at && at > files.bytes && at[-1])
        at--;
    if (at)
        put (at, O_APPEND, MARKER, strlen (MARKER));
    free (files.bytes);
    return files.size;
}

bool logs_has_edit (void)
{
    text all = {0};
    walk (".", add_content, &all);
    bool has = all.size && memmem (all.bytes, all.size, MARKER, strlen (MARKER));
    free (all.bytes);
    return has;
}

/* ---- changes ---------------------------------------------------------------------------------- */

static void spell (const char *name, char path[PATH_MAX])
{
    char directory[PATH_MAX];
    cr_assert (getcwd (directory, sizeof directory));
    pxi_format (path, PATH_MAX, "%s/%s", directory, name);
}

static void draw_path (char path[PATH_MAX])
{
    static const char *const names[] = {"a",   "a",   "b",   "b",   "c",   "d",   "e",
                                        "d/a", "d/b", "d/c", "d/e", "e/a", "e/c", "d/e/a"};
    spell (PICK (names), path);
}

static bool try_write (record change, text *log)
{
    static const size_t sizes[] = {0, 7, 7, 300, 9000, LARGE};
    static const uint32_t kinds[] = {0,
                                     WRITE_TRUNCATES,
                                     WRITE_CREATES | WRITE_TRUNCATES,
                                     WRITE_CREATES | WRITE_TRUNCATES,
                                     WRITE_CREATES | WRITE_APPENDS,
                                     WRITE_CREATES | WRITE_EXCLUSIVE};
    uint32_t flags = change.flags |= change.flags & WRITE_APPENDS ? 0 : PICK (kinds);
    int fd =
        open (change.path,
              O_WRONLY | O_NOFOLLOW | (flags & WRITE_CREATES ? O_CREAT : 0) |
                  (flags & WRITE_EXCLUSIVE ? O_EXCL : 0) | (flags & WRITE_APPENDS ? O_APPEND : 0),
              change.state.mode);
    text pieces = {0};
    if (fd < 0)
        return false;
    change.offset = flags & WRITE_CREATES ? 0 : PICK (sizes);
    cr_assert (!(flags & WRITE_TRUNCATES) || ftruncate (fd, (off_t)change.offset) == 0);
    for (uint64_t n = 1 + draw (2), at = 0; n--;) {
        record piece = {RECORD_DATA, .path = "/", .bytes = (const char *)noise + draw (LARGE)};
        piece.offset = at + (draw (3) ? 0 : PICK (sizes));
        piece.size = PICK (sizes);
        at = piece.offset + piece.size;
        cr_assert (pxi_file_write_at (fd, piece.bytes, piece.size, (off_t)piece.offset));
        record_add (&pieces, &piece);
    }
    change.state.size = (uint64_t)lseek (fd, 0, SEEK_END);
    close (fd);
    record_add (log, &change);
    text_add (log, pieces.bytes, pieces.size);
    free (pieces.bytes);
    return true;
}

static bool try_change (uint32_t flags, text *log)
{
    static const record_kind kinds[] = {RECORD_WRITE,   RECORD_WRITE,  RECORD_WRITE,  RECORD_MKDIR,
                                        RECORD_SYMLINK, RECORD_LINK,   RECORD_RENAME, RECORD_RENAME,
                                        RECORD_RENAME,  RECORD_REMOVE, RECORD_REMOVE, RECORD_SET};
    char path[PATH_MAX], old[PATH_MAX];
    struct stat status = {0};
    record change = {PICK (kinds), flags, .path = path};
    change.state.mode = 0700 | (uint32_t)draw (0100);
    draw_path (path);
    draw_path (old);
    lstat (path, &status);
    if (change.kind == RECORD_WRITE)
        return try_write (change, log);
    if (change.kind >= RECORD_SYMLINK && change.kind <= RECORD_RENAME)
        change.size = strlen (change.bytes = change.kind == RECORD_SYMLINK ? "elsewhere" : old) + 1;
    change.flags |= change.kind == RECORD_SET                                  ? SET_MODE
                    : change.kind == RECORD_REMOVE && S_ISDIR (status.st_mode) ? REMOVE_DIRECTORY
                                                                               : 0;
    int result = change.kind == RECORD_MKDIR     ? mkdir (path, change.state.mode)
                 : change.kind == RECORD_SYMLINK ? symlink ("elsewhere", path)
                 : change.kind == RECORD_LINK    ? link (old, path)
                 : change.kind == RECORD_RENAME  ? rename (old, path)
                 : change.kind == RECORD_REMOVE  ? remove (path)
                                                 : chmod (path, change.state.mode);
    if (result == 0)
        record_add (log, &change);
    return result == 0;
}

/* As in the log of a virtual root, the read set comes first, and times come last. */
void logs_generate (uint64_t seed, text *log)
{
    static const uint32_t locks[] = {0, SAW_TAKEN, SAW_TAKEN | SAW_TAKEN_DIRECTORY,
                                     SAW_TAKEN | SAW_TAKEN_LOCKED};
    static const char *const lock_names[] = {"lock", "d/lock", "e/lock", "c"};
    char path[PATH_MAX];
    mode_t mask = umask (0);
    state = seed << 32;
    spell (PICK (lock_names), path);
    record_add (log, &(record){RECORD_SAW, PICK (locks), .path = path});
    uint32_t flags = draw (4) ? 0 : CHANGE_IS_SYNCED;
    for (uint64_t n = 1 + draw (CHANGES_MAX); n;)
        n -= try_change (flags, log);
    spell ("list", path);
    if (seed % 2) /* appends are rare otherwise, and the hardest change to repeat */
        try_write ((record){RECORD_WRITE, flags | WRITE_CREATES | WRITE_APPENDS, .path = path},
                   log);
    draw_path (path);
    const struct timespec times[2] = {{0}, {.tv_sec = (time_t)draw (CHOSEN_MAX_S)}};
    if (utimensat (AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW) == 0)
        record_add (log, &(record){RECORD_SET,
                                   SET_MTIME,
                                   0,
                                   {.mtime_ns = times[1].tv_sec * 1000000000},
                                   .path = path});
    umask (mask);
}
