#include "commands/protocol/unit.h"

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

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/archive.h"
#include "commands/protocol/paths.h"
#include "store/cache.h"

enum {
    CHUNK_SIZE = 65536,
    MEMO_SIZE_MIN = 1 << 20, /* a smaller unit is read each time */
};
#define SETTLED_NS INT64_C (2000000000) /* the coarsest timestamps of any file system */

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
    bool reads;         /* the key is made of contents; else of inodes and timestamps */
    int to;             /* the archive, if it reads; -1 = none is written */
    int64_t changed_ns; /* the latest ctime */
    pxi_digesting *digesting;
    bool is_conda;
} walk;

static int by_name (const FTSENT **a, const FTSENT **b)
{
    return strcmp ((*a)->fts_name, (*b)->fts_name);
}

/* Python writes these while it runs. They travel, but two hosts have the same unit without them. */
static bool is_derived (const walk *in, const FTSENT *found)
{
    return strstr (found->fts_path + strlen (in->of->path), "/__pycache__") != NULL;
}

static bool is_left_out (const walk *in, const FTSENT *found)
{
    const char *name = found->fts_name;
    if (found->fts_info != FTS_D && found->fts_info != FTS_F)
        return found->fts_info != FTS_SL && found->fts_info != FTS_SLNONE;
    /* conda keeps its downloads and all other environments in the first one */
    if (in->is_conda && found->fts_level == 1 && (!strcmp (name, "pkgs") || !strcmp (name, "envs")))
        return true;
    return (in->to < 0 && is_derived (in, found)) ||
           (!(found->fts_statp->st_mode & S_IROTH) && access (found->fts_path, R_OK) != 0);
}

static bool write_head (int to, const archive_entry *entry)
{
    text head = {0};
    (entry->kind == ARCHIVE_FILE ? archive_add_head : archive_add) (&head, entry);
    errno = ENOMEM;
    bool is_written = !head.failed && pxi_file_write (to, head.bytes, head.size);
    free (head.bytes);
    return is_written;
}

/* Read a file once, so that the archive has exactly the bytes of the digest. `digesting` may be NULL, and `to` -1. */
static bool read_content (const char *path, uint64_t size, pxi_digesting *digesting, int to)
{
    char chunk[CHUNK_SIZE];
    int from = open (path, O_RDONLY | O_CLOEXEC);
    bool is_whole = from >= 0;
    for (size_t n; is_whole && (n = size < sizeof chunk ? (size_t)size : sizeof chunk); size -= n) {
        errno = ESTALE; /* if the file has become shorter */
        is_whole = pxi_file_read (from, chunk, n) == (ssize_t)n &&
                   (to < 0 || pxi_file_write (to, chunk, n));
        if (is_whole && digesting)
            pxi_digesting_add (digesting, chunk, n);
    }
    pxi_descriptor_close (from);
    return is_whole;
}

/* No program can set a ctime, so this changes with each write to the file. */
static void add_inode (walk *in, const struct stat *status)
{
    int64_t changed_ns = archive_time (&status->st_ctim);
    const uint64_t facts[] = {status->st_dev, status->st_ino, (uint64_t)changed_ns,
                              (uint64_t)archive_time (&status->st_mtim)};
    pxi_digesting_add (in->digesting, facts, sizeof facts);
    in->changed_ns = changed_ns > in->changed_ns ? changed_ns : in->changed_ns;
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
    pxi_digesting *digesting = is_derived (in, found) ? NULL : in->digesting;
    if (digesting) {
        const uint64_t facts[] = {entry.kind, entry.mode, entry.size};
        pxi_digesting_add (digesting, name, strlen (name) + 1);
        pxi_digesting_add (digesting, facts, sizeof facts);
        pxi_digesting_add (digesting, target, entry.bytes ? entry.size : 0);
        in->of->size += entry.size;
    }
    if (in->to >= 0 && !write_head (in->to, &entry))
        return false;
    if (entry.kind == ARCHIVE_FILE && in->reads)
        return read_content (found->fts_path, entry.size, digesting, in->to);
    if (entry.kind == ARCHIVE_FILE)
        add_inode (in, status);
    return true;
}

static bool walk_all (const char *path, walk *in)
{
    unit *of = in->of;
    char mark[PATH_MAX], key[PXI_DIGEST_HEX_SIZE];
    char *const names[] = {(char *)(uintptr_t)path, NULL};
    pxi_digest digest;
    *of = (unit){.identity = unit_identity (path), .path = path};
    if (!of->identity)
        return false;
    pxi_format (mark, sizeof mark, "%s/conda-meta", path);
    in->digesting = pxi_digesting_new ();
    in->is_conda = access (mark, F_OK) == 0;
    FTS *all = in->digesting ? fts_open (names, FTS_NOCHDIR | FTS_PHYSICAL, by_name) : NULL;
    bool is_whole = all != NULL;
    for (FTSENT *found; is_whole && (found = fts_read (all));) {
        if (!is_left_out (in, found))
            is_whole = take (in, found);
        else if (found->fts_info == FTS_D)
            fts_set (all, found, FTS_SKIP);
    }
    int error = errno;
    if (all)
        fts_close (all);
    pxi_digesting_end (&in->digesting, &digest);
    if (is_whole) {
        pxi_digest_hex (&digest, key);
        memcpy (of->key, key, UNIT_KEY_SIZE);
    }
    errno = error;
    return is_whole;
}

/* ---- the key ---------------------------------------------------------------------------------- */

/* An environment has gigabytes. So, as in the index of git, the user's cache keeps the key of each large unit beside a
 * digest of its inodes and timestamps. */
typedef struct memo {
    char state[UNIT_KEY_SIZE], key[UNIT_KEY_SIZE];
} memo;

/* Hosts may share the cache, and have different files at one path. False: there is no cache. */
static bool name_memo (const char *path, char file[PATH_MAX])
{
    char why[PX_WHY_SIZE], host[HOST_NAME_MAX + 1] = "", name[PXI_DIGEST_HEX_SIZE];
    pxi_cache cache;
    pxi_digest digest;
    if (pxi_cache_open_folder (&cache, NULL, "digests", why) != PX_OK)
        return false;
    gethostname (host, sizeof host - 1);
    pxi_digest_parts ((const pxi_digest_part[]){{host, sizeof host}, {path, strlen (path)}}, 2,
                      &digest);
    pxi_digest_hex (&digest, name);
    pxi_cache_path (&cache, name, file);
    return true;
}

/* Replace the key of the inodes by that of the contents. False: the memo is missing, damaged or out of date. */
static bool recall (const char *file, unit *seen)
{
    memo known;
    int fd = open (file, O_RDONLY | O_CLOEXEC);
    bool is_known = fd >= 0 && pxi_file_read (fd, &known, sizeof known) == sizeof known &&
                    !memcmp (known.state, seen->key, UNIT_KEY_SIZE) &&
                    !memchr (known.key, 0, UNIT_KEY_SIZE);
    pxi_descriptor_close (fd);
    if (is_known)
        memcpy (seen->key, known.key, UNIT_KEY_SIZE);
    return is_known;
}

bool unit_look (const char *path, unit *seen)
{
    char file[PATH_MAX];
    memo made;
    int64_t begun_ns = (int64_t)pxi_clock_unix_ns ();
    walk inodes = {.of = seen, .to = -1};
    if (!walk_all (path, &inodes))
        return false;
    bool has_memo = seen->size >= MEMO_SIZE_MIN && name_memo (path, file);
    if (has_memo && recall (file, seen))
        return true;
    memcpy (made.state, seen->key, UNIT_KEY_SIZE);
    if (!walk_all (path, &(walk){.of = seen, .reads = true, .to = -1}))
        return false;
    memcpy (made.key, seen->key, UNIT_KEY_SIZE);
    /* A file that has just changed can change again within the same timestamp. */
    if (has_memo && begun_ns - inodes.changed_ns > SETTLED_NS)
        pxi_file_put (file, &made, sizeof made, PXI_FILE_ANEW);
    return true;
}

bool unit_pack (const unit *packed, int to)
{
    unit now;
    if (!walk_all (packed->path, &(walk){.of = &now, .reads = true, .to = to}))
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
