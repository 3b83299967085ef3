/* This host's cache of the submitters' files, in blocks. All processes of a user share it, without locks.
 *
 * A block is a file that is named by its digest. Each process checks it at its first use, and again after a change, so
 * damage only costs a fetch. A symbolic link, named by the submitter and the state of the file, leads to each block:
 * with it an unchanged file costs no round trip. Without it, the submitter is first asked for the digest, so the same
 * content is not sent twice.
 *
 * The input of one command is rarely found under another name, so no digest is computed for it. Its blocks are named by
 * their link and a fast checksum. */
#include <dirent.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/compat.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/root/state.h"
#include "store/cache.h"

#define CACHE_BYTES (UINT64_C (4) << 30)
#define PREFETCH_BYTES (UINT64_C (256) << 20)
/* Checksums show that a file whose ctime has changed still has the same content. Each later validation reads it. */
#define SUMMED_BYTES_MAX (UINT64_C (64) << 20)

enum {
    NAME_SIZE = 2 * BLOCK_DIGEST_SIZE + 1,
    ENTRY_BYTES = 4096, /* that a file takes at least */
    SWEEPS = 16,        /* on average, while CACHE_BYTES are added */
    AHEAD_MAX = BLOCKS_REPLY_MAX / BLOCK_BYTES,
    CHECKED_MAX = 1 << 17,
    CHECKED_INPUTS_MAX = CACHE_BYTES / BLOCK_BYTES,
    STRIPES = 16,
    TOO_NEW_MS = 10,
    UNHASHED = 'x', /* begins the name of a block without a digest */
    CHECKSUM_DIGITS = 16,
};

typedef struct checked {
    uint64_t inode;
    int64_t mtime_ns;
} checked;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static char cache[PATH_MAX];
static table checked_digests,
    checked_inputs;      /* each command brings new inputs, so fewer are kept */
static table known_sums; /* of blocks, by the names of their links */
/* Held during a fetch, so that the commands of a host get a common file once. The last one is for prefetching. */
static pthread_mutex_t fetching[STRIPES + 1]; /* zeros are PTHREAD_MUTEX_INITIALIZER */

/* ---- the cache -------------------------------------------------------------------------------- */

static bool is_in_shared_home (const vroot *in, const char *path)
{
    const char *home = in->plan.place->user_home;
    return in->plan.mounts && in->plan.mounts->has_home && !strncmp (path, home, strlen (home)) &&
           path[strlen (home)] == '/';
}

/* Without a cache directory of this host's own, blocks last as long as the job's temporary directory. */
static int open_cache (const vroot *in)
{
    char why[PX_WHY_SIZE];
    pxi_cache found;
    pthread_mutex_lock (&lock);
    int fd = *cache ? open (cache, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0) {
        if (pxi_cache_open_local (&found, "blocks", why) == PX_OK &&
            !is_in_shared_home (in, found.folder))
            strcpy (cache, found.folder);
        else
            pxi_format (cache, sizeof cache, "%.*s/blocks",
                        (int)(strrchr (in->scratch, '/') - in->scratch), in->scratch);
        mkdir (cache, S_IRWXU);
        fd = open (cache, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    }
    pthread_mutex_unlock (&lock);
    return fd;
}

static void write_name (const uint8_t *digest, char hex[NAME_SIZE])
{
    for (int i = 0; i < 2 * BLOCK_DIGEST_SIZE; i++)
        hex[i] = "0123456789abcdef"[digest[i / 2] >> (i % 2 ? 0 : 4) & 15];
    hex[NAME_SIZE - 1] = '\0';
}

static void name_bytes (const void *bytes, size_t size, char hex[NAME_SIZE])
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    block_digest (bytes, size, digest);
    write_name (digest, hex);
}

/* Turn the name of a link into that of its block without a digest. */
static void name_unhashed (const void *bytes, size_t size, char hex[NAME_SIZE])
{
    hex[0] = UNHASHED;
    pxi_format (hex + NAME_SIZE - 1 - CHECKSUM_DIGITS, CHECKSUM_DIGITS + 1, "%016llx",
                (unsigned long long)pxi_checksum (bytes, size));
}

static void name_link (const vroot *in, const file_state *file, uint64_t offset,
                       char hex[NAME_SIZE])
{
    struct {
        char boot[sizeof in->plan.place->from.host.boot];
        file_state file;
        uint64_t offset;
    } key = {.file = *file, .offset = offset};
    memcpy (key.boot, in->plan.place->from.host.boot, sizeof key.boot);
    name_bytes (&key, sizeof key, hex);
}

typedef struct aged {
    char leaf[NAME_SIZE + 16];
    time_t used;
    uint64_t size;
} aged;

static int by_use (const void *one, const void *other)
{
    time_t left = ((const aged *)one)->used, right = ((const aged *)other)->used;
    return (left > right) - (left < right);
}

/* Remove the least recently used entries, until those that are left fit the limit, or with `halves` half of the
 * room. */
static void sweep (int directory, bool halves)
{
    text all = {0};
    struct stat status;
    uint64_t size = 0;
    DIR *entries = fdopendir (openat (directory, ".", O_RDONLY | O_CLOEXEC));
    for (const struct dirent *next; (next = pxi_folder_next (&entries));) {
        if (fstatat (directory, next->d_name, &status, AT_SYMLINK_NOFOLLOW) != 0 ||
            S_ISDIR (status.st_mode))
            continue;
        aged one = {.used = status.st_atime,
                    .size = pxi_max ((uint64_t)status.st_size, ENTRY_BYTES)};
        pxi_format (one.leaf, sizeof one.leaf, "%s", next->d_name);
        text_add (&all, (const char *)&one, sizeof one);
        size += one.size;
    }
    aged *oldest = (void *)all.bytes;
    size_t n = all.size / sizeof *oldest;
    uint64_t most = halves ? size / 2 : CACHE_BYTES - 2 * CACHE_BYTES / SWEEPS;
    if (n && size > most)
        qsort (oldest, n, sizeof *oldest, by_use);
    for (size_t i = 0; i < n && size > most; size -= oldest[i++].size)
        unlinkat (directory, oldest[i].leaf, 0);
    free (all.bytes);
}

static bool is_checked (const char *hex, const file_state *now, bool sets)
{
    const checked state = {now->inode, now->mtime_ns};
    pthread_mutex_lock (&lock);
    table *all = *hex == UNHASHED ? &checked_inputs : &checked_digests;
    if (all->n >= (*hex == UNHASHED ? CHECKED_INPUTS_MAX : CHECKED_MAX))
        table_clear (all);
    checked *known = sets ? table_get (all, hex, sizeof *known) : table_find (all, hex);
    if (known && sets)
        *known = state;
    bool is_same = known && !memcmp (known, &state, sizeof state);
    pthread_mutex_unlock (&lock);
    return is_same;
}

/* Open a block, and remove it if it is damaged. -1 = there is none. */
static int open_block (int directory, const char *hex, uint64_t size)
{
    static const struct timespec used[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_OMIT}};
    char found[NAME_SIZE] = "";
    struct stat status;
    int fd = openat (directory, hex, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || fstat (fd, &status) != 0)
        return pxi_descriptor_close (fd);
    const file_state state = file_state_of (&status);
    if (state.size == size && is_checked (hex, &state, false))
        return fd;
    char *bytes = state.size == size ? malloc (size) : NULL;
    if (bytes && pxi_file_read_at (fd, bytes, size, 0) == (ssize_t)size)
        (*hex == UNHASHED ? name_unhashed : name_bytes) (bytes, size, strcpy (found, hex));
    free (bytes);
    if (strcmp (found, hex)) {
        unlinkat (directory, hex, 0);
        return pxi_descriptor_close (fd);
    }
    futimens (fd, used);
    is_checked (hex, &state, true);
    return fd;
}

static uint64_t size_at (const file_state *file, uint64_t offset)
{
    return pxi_min (file->size - offset, BLOCK_BYTES);
}

static int open_linked (const vroot *in, int directory, const file_state *file, uint64_t offset)
{
    char link[NAME_SIZE], hex[NAME_SIZE] = "";
    name_link (in, file, offset, link);
    if (readlinkat (directory, link, hex, NAME_SIZE - 1) != NAME_SIZE - 1 || strchr (hex, '/'))
        return -1;
    return open_block (directory, hex, size_at (file, offset));
}

static bool is_cached (const vroot *in, int directory, const file_state *file, uint64_t offset)
{
    char link[NAME_SIZE];
    name_link (in, file, offset, link);
    return faccessat (directory, link, F_OK, 0) == 0;
}

static bool put_link (const vroot *in, int directory, const record *wanted, const char *hex)
{
    char link[NAME_SIZE];
    name_link (in, &wanted->state, wanted->offset, link);
    unlinkat (directory, link, 0);
    return symlinkat (hex, directory, link) == 0 || errno == EEXIST;
}

static bool put_block (int directory, const record *told, const char *hex)
{
    char beside[NAME_SIZE + 16];
    struct stat status;
    pxi_format (beside, sizeof beside, "%s~%d", hex, (int)pxi_gettid ());
    int fd =
        openat (directory, beside, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR);
    bool is_put =
        fd >= 0 && pxi_file_write (fd, told->bytes, told->size) && fstat (fd, &status) == 0;
    if (pxi_file_close (fd, is_put) && renameat (directory, beside, directory, hex) == 0) {
        const file_state state = file_state_of (&status);
        is_checked (hex, &state, true);
        return true;
    }
    int error = errno;
    unlinkat (directory, beside, 0);
    errno = error;
    return false;
}

/* The digest serves as a random number, so processes need no common count of what they have added. */
static bool keep (const vroot *in, int directory, const record *wanted, const record *told,
                  bool is_input)
{
    char hex[NAME_SIZE];
    name_link (in, &wanted->state, wanted->offset, hex);
    (is_input ? name_unhashed : name_bytes) (told->bytes, told->size, hex);
    if (strtoull (hex + NAME_SIZE - 9, NULL, 16) % (CACHE_BYTES / SWEEPS) <
        told->size + 2 * ENTRY_BYTES)
        sweep (directory, false);
    if (put_block (directory, told, hex) && put_link (in, directory, wanted, hex))
        return true;
    sweep (directory, true);
    return put_block (directory, told, hex) && put_link (in, directory, wanted, hex);
}

/* ---- fetching --------------------------------------------------------------------------------- */

typedef struct batch {
    text requests;    /* that are still open */
    uint32_t refusal; /* BLOCK_CHANGED or BLOCK_REFUSED, of the first block */
    uint64_t n_hits;  /* blocks that were there under their digest */
    bool waits;       /* for the first block, if it is too new */
    bool is_input;    /* as FILE_IS_INPUT */
} batch;

/* Take one reply. Return true if the block has to be requested again. */
static bool take (vroot *in, int directory, batch *of, record *wanted, const record *told,
                  bool is_first)
{
    char hex[NAME_SIZE];
    if (told->kind == RECORD_DIGEST) {
        write_name (told->bytes, hex);
        int fd = open_block (directory, hex, size_at (&wanted->state, wanted->offset));
        bool is_hit = fd >= 0 && put_link (in, directory, wanted, hex);
        pxi_descriptor_close (fd);
        of->n_hits += is_hit;
        wanted->flags &= ~(uint32_t)WANT_DIGEST;
        return !is_hit;
    }
    if (told->flags == BLOCK_TOO_NEW && is_first && of->waits) {
        poll (NULL, 0, TOO_NEW_MS);
        return true;
    }
    if (told->flags && told->flags != BLOCK_POSTPONED && is_first)
        of->refusal = told->flags;
    else if (!told->flags && !keep (in, directory, wanted, told, of->is_input))
        root_fail (in);
    return told->flags == BLOCK_POSTPONED;
}

static void fetch_all (vroot *in, int directory, batch *of)
{
    record_reader replies;
    for (bool has_first = true; of->requests.size && root_ask (in, &of->requests, &replies);) {
        text again = {0};
        record wanted, told;
        record_reader requests = records_of (of->requests.bytes, of->requests.size);
        for (size_t i = 0; record_next (&requests, &wanted) && record_next (&replies, &told); i++) {
            bool is_open = take (in, directory, of, &wanted, &told, has_first && !i);
            if (is_open)
                record_add (&again, &wanted);
            has_first = has_first && (i || is_open);
        }
        free (of->requests.bytes);
        of->requests = again;
    }
    free (of->requests.bytes);
}

static void want (batch *in, const char *path, const file_state *file, uint64_t offset,
                  uint32_t flags)
{
    record_add (&in->requests, &(record){RECORD_WANT_BLOCK, flags, offset, *file, path, NULL, 0});
}

/* Return the state under which a file is cached. The blocks of a racy file may be stale, so they are kept apart, and a
 * command that cannot run again shares none. The number of links tells them apart, since the submitter ignores it. */
static file_state key_of (const vroot *in, file_state state, uint32_t flags, uint64_t number)
{
    if (flags & FILE_IS_RACY)
        state.n_links = in->plan.is_once
                            ? (uint32_t)(pxi_checksum (in->scratch, strlen (in->scratch)) + number)
                            : UINT32_MAX;
    return state;
}

static bool has_only_new_ctime (vroot *in, const node *file)
{
    int64_t ctime_ns = file->base.ctime_ns;
    if (file->fact && file->fact->file == file)
        refresh_check (in, file->fact);
    return file->base.ctime_ns != ctime_ns;
}

/* While a file is read from front to back, each fetch takes twice as many blocks as the one before. */
static int fetch_block (vroot *in, int directory, node *file, const file_state *base,
                        uint64_t offset)
{
    batch next = {.waits = true, .is_input = file->flags & FILE_IS_INPUT};
    file->n_ahead = offset && offset == file->fetched ? pxi_min (2 * file->n_ahead, AHEAD_MAX) : 1;
    file->fetched = pxi_min (offset + file->n_ahead * BLOCK_BYTES, base->size);
    for (uint64_t at = offset; at < file->fetched; at += BLOCK_BYTES) {
        if (at == offset || !is_cached (in, directory, base, at))
            want (&next, file->origin, base, at,
                  WANT_VERSION | (file->skips_digests || next.is_input ? 0 : WANT_DIGEST));
    }
    fetch_all (in, directory, &next);
    file->skips_digests = !next.n_hits;
    int fd = open_linked (in, directory, base, offset);
    if (fd < 0 && next.refusal == BLOCK_CHANGED && has_only_new_ctime (in, file)) {
        file_state touched = *base;
        touched.ctime_ns = file->base.ctime_ns;
        return fetch_block (in, directory, file, &touched, offset);
    }
    if (fd <
        0) /* a sweep of another process may have taken it at once: then the command runs again */
        vroot_abort (in, next.refusal == BLOCK_REFUSED ? ABORT_NOT_EXPORTED : ABORT_CHANGED,
                     file->origin);
    return fd;
}

static int open_at (vroot *in, int directory, node *file, uint64_t offset)
{
    const file_state key = key_of (in, file->base, file->flags, file->number);
    int fd = open_linked (in, directory, &key, offset);
    if (fd >= 0)
        return fd;
    pthread_mutex_t *stripe = &fetching[file->base.inode % STRIPES];
    pthread_mutex_lock (stripe);
    fd = open_linked (in, directory, &key, offset);
    if (fd < 0)
        fd = fetch_block (in, directory, file, &key, offset);
    pthread_mutex_unlock (stripe);
    return fd;
}

void blocks_set_sum (vroot *in, node *file, uint64_t offset, uint64_t sum)
{
    size_t at = offset / BLOCK_BYTES * sizeof sum;
    while (file->sums.size <= at && !file->sums.failed)
        text_add (&file->sums, (const char *)&(uint64_t){0}, sizeof sum);
    if (file->sums.failed)
        root_fail (in);
    else
        memcpy (file->sums.bytes + at, &sum, sizeof sum);
}

bool blocks_are_summed (const node *file)
{
    return (file->flags & FILE_IS_RACY) ||
           (file->fact && file->fact->file == file && file->base.size <= SUMMED_BYTES_MAX);
}

static bool needs_sum (const node *file, uint64_t offset)
{
    const uint64_t *all = (const void *)file->sums.bytes, i = offset / BLOCK_BYTES;
    return blocks_are_summed (file) && (i >= file->sums.size / sizeof *all || !all[i]);
}

/* Each command reads the same libraries, so the checksums of their blocks are remembered. 0 = it is not known. */
static uint64_t recall_sum (const vroot *in, const node *file, uint64_t offset)
{
    char link[NAME_SIZE];
    if (file->flags & (FILE_IS_RACY | FILE_IS_INPUT))
        return 0;
    name_link (in, &file->base, offset, link);
    pthread_mutex_lock (&lock);
    const uint64_t *known = table_find (&known_sums, link), sum = known ? *known : 0;
    pthread_mutex_unlock (&lock);
    return sum;
}

static void remember_sum (const vroot *in, const node *file, uint64_t offset, uint64_t sum)
{
    char link[NAME_SIZE];
    if (file->flags & (FILE_IS_RACY | FILE_IS_INPUT))
        return;
    name_link (in, &file->base, offset, link);
    pthread_mutex_lock (&lock);
    if (known_sums.n >= CHECKED_INPUTS_MAX)
        table_clear (&known_sums);
    uint64_t *known = table_get (&known_sums, link, sizeof *known);
    if (known)
        *known = sum;
    pthread_mutex_unlock (&lock);
}

/* Return the checksum of a block, which `fd` has. */
static uint64_t sum_block (const vroot *in, const node *file, uint64_t offset, int fd)
{
    uint64_t sum = recall_sum (in, file, offset);
    if (!sum)
        remember_sum (in, file, offset, sum = pxi_checksum_file (fd));
    return sum;
}

/* A racy block that another command has fetched may be stale, until the submitter has compared its checksum. */
static void sum_cached (vroot *in, node *file, uint64_t offset, uint64_t sum)
{
    bool is_fresh = in->plan.is_once || (file->fetched && file->base.size <= BLOCK_BYTES);
    blocks_set_sum (in, file, offset, sum);
    if ((file->flags & FILE_IS_RACY) && !is_fresh && file->fact)
        file->fact->view.known.until = file->fact->view.sent = 0;
}

/* False: this host does not have the file. */
static bool read_shared (vroot *in, node *file, char *to, size_t size, uint64_t offset)
{
    bool is_read = direct_read (in, file, to, size, offset);
    for (uint64_t at = offset - offset % BLOCK_BYTES; is_read && at < offset + size;
         at += BLOCK_BYTES) {
        if (!needs_sum (file, at))
            continue;
        const size_t n = size_at (&file->base, at);
        const bool is_whole = at >= offset && at + n <= offset + size;
        uint64_t sum = is_whole ? pxi_checksum (to + (at - offset), n) : recall_sum (in, file, at);
        char *block = sum ? NULL : malloc (n);
        if (block && direct_read (in, file, block, n, at))
            remember_sum (in, file, at, sum = pxi_checksum (block, n));
        free (block);
        if ((is_read = sum != 0))
            blocks_set_sum (in, file, at, sum);
    }
    return is_read;
}

int blocks_read (vroot *in, node *file, char *to, size_t size, uint64_t offset)
{
    if (file->fact && file->fact->bytes) {
        memcpy (to, file->fact->bytes + offset, size);
        for (uint64_t at = offset - offset % BLOCK_BYTES; at < offset + size; at += BLOCK_BYTES) {
            if (needs_sum (file, at))
                blocks_set_sum (in, file, at,
                                pxi_checksum (file->fact->bytes + at, size_at (&file->base, at)));
        }
        return 0;
    }
    if (!in->plan.ask)
        return root_abort_at (in, ABORT_NOT_IN_SNAPSHOT, file, NULL);
    if (read_shared (in, file, to, size, offset))
        return 0;
    int directory = open_cache (in), error = directory < 0 ? root_fail (in) : 0;
    for (size_t n; size && !error; to += n, offset += n, size -= n) {
        uint64_t within = offset % BLOCK_BYTES;
        int fd = open_at (in, directory, file, offset - within);
        n = pxi_min (size, BLOCK_BYTES - within);
        errno = EIO;
        if (fd < 0 || pxi_file_read_at (fd, to, n, (off_t)within) != (ssize_t)n)
            error = root_fail (in);
        else if (needs_sum (file, offset))
            sum_cached (in, file, offset,
                        n == size_at (&file->base, offset - within)
                            ? pxi_checksum (to, n)
                            : sum_block (in, file, offset - within, fd));
        pxi_descriptor_close (fd);
    }
    pxi_descriptor_close (directory);
    return error;
}

void blocks_drop_consumed (vroot *in)
{
    char link[NAME_SIZE], hex[NAME_SIZE] = "";
    int directory = -1;
    if (in->is_aborted || in->plan.is_persistent)
        return;
    PXI_LIST_EACH_OF (node, at, in_root, &in->nodes) {
        if (!(at->flags & FILE_IS_INPUT) || !at->fetched || (at->state.n_links && !at->has_change))
            continue;
        directory = directory < 0 ? open_cache (in) : directory;
        for (uint64_t offset = 0; offset < at->base.size; offset += BLOCK_BYTES) {
            name_link (in, &at->base, offset, link);
            if (readlinkat (directory, link, hex, NAME_SIZE - 1) != NAME_SIZE - 1 ||
                *hex != UNHASHED || strchr (hex, '/'))
                continue;
            unlinkat (directory, link, 0);
            unlinkat (directory, hex, 0);
        }
    }
    pxi_descriptor_close (directory);
}

void blocks_prefetch (vroot *in)
{
    batch hot = {.waits = false};
    uint64_t size = 0;
    int directory = -1;
    pthread_mutex_lock (&fetching[STRIPES]);
    TABLE_EACH (fact, at, &in->facts) {
        if (!(at->flags & FILE_IS_HOT) || at->bytes || !S_ISREG (at->state.mode) ||
            direct_is_likely (in, &at->state) || (in->plan.is_once && (at->flags & FILE_IS_RACY)))
            continue;
        const file_state key = key_of (in, at->state, at->flags, 0);
        directory = directory < 0 ? open_cache (in) : directory;
        for (uint64_t offset = 0; offset < at->state.size && size < PREFETCH_BYTES;
             offset += BLOCK_BYTES) {
            if (is_cached (in, directory, &key, offset))
                continue;
            want (&hot, table_key (at), &key, offset, WANT_DIGEST);
            size += size_at (&at->state, offset);
        }
    }
    fetch_all (in, directory, &hot);
    pthread_mutex_unlock (&fetching[STRIPES]);
    pxi_descriptor_close (directory);
}
