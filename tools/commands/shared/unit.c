#include "commands/shared/unit.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/shared/archive.h"
#include "commands/shared/paths.h"

uint64_t unit_identity (const char *path)
{
    struct stat status;
    if (lstat (path, &status) != 0)
        return 0;
    return pxi_mix64 (pxi_mix64 (status.st_dev) ^ status.st_ino) | 1;
}

/* ---- walking ---------------------------------------------------------------------------------- */

typedef struct walk {
    unit *of;
    int to; /* the archive; -1 = none is written */
    pxi_digesting *digesting;
    bool is_conda;
} walk;

static int by_name (const FTSENT **a, const FTSENT **b)
{
    return strcmp ((*a)->fts_name, (*b)->fts_name);
}

/* Python writes these while it runs. They travel, but two hosts have the same unit without them. */
static bool is_derived (const FTSENT *found)
{
    return strstr (found->fts_path, "/__pycache__") != NULL;
}

static bool is_left_out (const walk *in, const FTSENT *found)
{
    const char *name = found->fts_name;
    if (found->fts_info != FTS_D && found->fts_info != FTS_F)
        return found->fts_info != FTS_SL && found->fts_info != FTS_SLNONE;
    /* conda keeps its downloads and all other environments in the first one */
    if (in->is_conda && found->fts_level == 1 && (!strcmp (name, "pkgs") || !strcmp (name, "envs")))
        return true;
    return (in->to < 0 && is_derived (found)) ||
           (!(found->fts_statp->st_mode & S_IROTH) && access (found->fts_path, R_OK) != 0);
}

static bool write_entry (int to, const char *path, const archive_entry *entry)
{
    text head = {0};
    int from = entry->kind == ARCHIVE_FILE ? open (path, O_RDONLY | O_CLOEXEC) : -1;
    if (entry->kind == ARCHIVE_FILE && from < 0)
        return false;
    (from < 0 ? archive_add : archive_add_head) (&head, entry);
    errno = ENOMEM;
    bool is_written = !head.failed && pxi_file_write (to, head.bytes, head.size) &&
                      (from < 0 || pxi_file_copy (from, 0, (off_t)entry->size, to));
    pxi_descriptor_close (from);
    free (head.bytes);
    return is_written;
}

static bool take (walk *in, const FTSENT *found)
{
    char name[PATH_MAX], target[PATH_MAX];
    const struct stat *status = found->fts_statp;
    archive_entry entry = {.kind = ARCHIVE_FOLDER, .path = name};
    pxi_format (name, sizeof name, UNIT_NAME "%s", found->fts_path + strlen (in->of->path));
    if (S_ISREG (status->st_mode)) {
        entry.kind = ARCHIVE_FILE;
        entry.mode = status->st_mode & S_IXUSR ? 0755 : 0644;
        entry.size = (uint64_t)status->st_size;
        entry.mtime_ns = archive_time (&status->st_mtim);
    } else if (S_ISLNK (status->st_mode)) {
        ssize_t size = readlink (found->fts_path, target, sizeof target);
        if (size < 0)
            return false;
        entry =
            (archive_entry){ARCHIVE_LINK, .path = name, .bytes = target, .size = (uint64_t)size};
    }
    if (!is_derived (found)) {
        const uint64_t facts[] = {entry.kind, entry.mode, entry.size, (uint64_t)entry.mtime_ns};
        pxi_digesting_add (in->digesting, name, strlen (name) + 1);
        pxi_digesting_add (in->digesting, facts, sizeof facts);
        pxi_digesting_add (in->digesting, target, entry.bytes ? entry.size : 0);
        in->of->size += entry.size;
    }
    return in->to < 0 || write_entry (in->to, found->fts_path, &entry);
}

static bool walk_all (const char *path, unit *of, int to)
{
    char mark[PATH_MAX], key[PXI_DIGEST_HEX_SIZE];
    char *const names[] = {(char *)(uintptr_t)path, NULL};
    pxi_digest digest;
    *of = (unit){.identity = unit_identity (path), .path = path};
    if (!of->identity)
        return false;
    pxi_format (mark, sizeof mark, "%s/conda-meta", path);
    walk in = {of, to, pxi_digesting_new (), access (mark, F_OK) == 0};
    FTS *all = in.digesting ? fts_open (names, FTS_NOCHDIR | FTS_PHYSICAL, by_name) : NULL;
    bool is_whole = all != NULL;
    for (FTSENT *found; is_whole && (found = fts_read (all));) {
        if (!is_left_out (&in, found))
            is_whole = take (&in, found);
        else if (found->fts_info == FTS_D)
            fts_set (all, found, FTS_SKIP);
    }
    int error = errno;
    if (all)
        fts_close (all);
    pxi_digesting_end (&in.digesting, &digest);
    if (is_whole) {
        pxi_digest_hex (&digest, key);
        memcpy (of->key, key, UNIT_KEY_SIZE);
    }
    errno = error;
    return is_whole;
}

bool unit_look (const char *path, unit *seen)
{
    return walk_all (path, seen, -1);
}

bool unit_pack (const unit *packed, int to)
{
    unit now;
    if (!walk_all (packed->path, &now, to))
        return false;
    errno = ESTALE;
    return !strcmp (now.key, packed->key);
}

/* ---- unpacking -------------------------------------------------------------------------------- */

bool unit_unpack (int archive, int folder)
{
    archive_entry entry;
    off_t size = lseek (archive, 0, SEEK_END);
    void *bytes = mmap (NULL, (size_t)size, PROT_READ, MAP_PRIVATE, archive, 0);
    if (bytes == MAP_FAILED)
        return false;
    const char *at = bytes, *end = at + size;
    bool is_whole = true;
    while (is_whole && at < end) {
        errno = EINVAL;
        is_whole = archive_next (&at, end, &entry) && !path_rises (entry.path) &&
                   archive_put (folder, entry.path, &entry);
    }
    int error = errno;
    munmap (bytes, (size_t)size);
    errno = error;
    return is_whole;
}

/* ---- as text ---------------------------------------------------------------------------------- */

char *unit_print (const unit *printed)
{
    char *string;
    int size = asprintf (&string, "%s %" PRIu64 " %" PRIu64 " %s", printed->key, printed->size,
                         printed->identity, printed->path);
    return size < 0 ? NULL : string;
}

bool unit_read (const char *string, unit *read)
{
    int size = 0;
    static_assert (UNIT_KEY_SIZE == 32, "as in the format");
    int n = sscanf (string, "%32[0-9a-f] %" SCNu64 " %" SCNu64 " %n", read->key, &read->size,
                    &read->identity, &size);
    read->path = string + size;
    return n == 3 && size && *read->path == '/';
}

void unit_add_note (text *to, const unit *of, const px_file *archive, const char *why)
{
    char digits[3];
    text_put (to, of->key);
    text_put (to, why ? "!" : "=");
    for (size_t i = 0; !why && i < sizeof *archive; i++) {
        snprintf (digits, sizeof digits, "%02x", ((const unsigned char *)archive)[i]);
        text_put (to, digits);
    }
    text_push (to, why ? why : "");
}

bool unit_read_note (const char *note, const unit *of, px_file *archive, const char **why)
{
    size_t n = 0;
    unsigned char *bytes = (unsigned char *)archive;
    if (strncmp (note, of->key, UNIT_KEY_SIZE) || !note[UNIT_KEY_SIZE])
        return false;
    const char *rest = note + UNIT_KEY_SIZE + 1;
    *why = rest[-1] == '!' ? rest : NULL;
    while (!*why && strlen (rest) == 2 * sizeof *archive && n < sizeof *archive &&
           sscanf (rest + 2 * n, "%2hhx", &bytes[n]) == 1)
        n++;
    return *why || n == sizeof *archive;
}
