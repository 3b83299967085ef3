/* This host's cache of the submitters' files, in blocks. All processes of a user share it, without locks.
 *
 * A block is a file that is named by its digest. Each process checks it at its first use, and again after a change, so
 * damage only costs a fetch. A symbolic link, named by the submitter and the state of the file, leads to each block:
 * with it an unchanged file costs no round trip. Without it, the submitter is first asked for the digest, so the same
 * content is not sent twice.
 *
 * The input of one command is rarely found under another name, so no digest is computed for it. Its blocks are named by
 * their link and a fast checksum. */
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/worker/download.h"
#include "commands/worker/root/state.h"
#include "store/budget.h"

#define AHEAD_NS UINT64_C (3000000000)
#define PREFETCH_BYTES (UINT64_C (256) << 20)

enum {
    NAME_SIZE = 2 * BLOCK_DIGEST_SIZE + 1,
    USE_NOTED_S = 60,                           /* the time of a block's last use is this exact */
    AHEAD_MIN = BLOCKS_REPLY_MAX / BLOCK_BYTES, /* however slow the link is */
    CHECKED_MAX = 1 << 17,
    CHECKED_INPUTS_MAX = 1 << 12,
    STRIPES = 16,
    UNHASHED = 'x', /* begins the name of a block without a digest */
    CHECKSUM_DIGITS = 16,
};

typedef struct checked {
    uint64_t inode;
    int64_t mtime_ns;
} checked;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
static pxi_cache cache;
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
    char root[PATH_MAX];
    const int flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
    pthread_mutex_lock (&lock);
    int fd = *cache.folder ? open (cache.folder, flags) : -1;
    if (fd < 0) {
        pxi_format (root, sizeof root, "%.*s/peerexec-%u",
                    (int)(strrchr (in->scratch, '/') - in->scratch), in->scratch,
                    (unsigned)geteuid ());
        if ((pxi_cache_open (&cache, PXI_CACHE_BLOCKS, NULL) == PX_OK &&
             !is_in_shared_home (in, cache.folder)) ||
            pxi_cache_open_in (&cache, root, PXI_CACHE_BLOCKS, NULL) == PX_OK)
            fd = open (cache.folder, flags);
    }
    pthread_mutex_unlock (&lock);
    return fd;
}

static pxi_cache current_cache (void)
{
    pthread_mutex_lock (&lock);
    const pxi_cache copy = cache;
    pthread_mutex_unlock (&lock);
    return copy;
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

/* Tell the eviction that a block and its link are used. */
static void note_use (int directory, const char *link, int fd)
{
    static const struct timespec used[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_OMIT}};
    futimens (fd, used);
    if (link)
        utimensat (directory, link, used, AT_SYMLINK_NOFOLLOW);
}

/* Open a block, and remove it if it is damaged. `link` may be NULL. -1 = there is none. */
static int open_block (int directory, const char *link, const char *hex, uint64_t size)
{
    char found[NAME_SIZE] = "";
    struct stat status;
    int fd = openat (directory, hex, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || fstat (fd, &status) != 0)
        return pxi_descriptor_close (fd);
    const file_state state = file_state_of (&status);
    if (time (NULL) - status.st_atime > USE_NOTED_S)
        note_use (directory, link, fd);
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
    return open_block (directory, link, hex, size_at (file, offset));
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

/* Return the block, open for reading; -1 = errno says why it could not be written. */
static int put_block (int directory, const record *told, const char *hex)
{
    char beside[NAME_SIZE + 16];
    struct stat status;
    pxi_format (beside, sizeof beside, "%s~%d", hex, (int)pxi_gettid ());
    int fd = openat (directory, beside, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd >= 0 && pxi_file_write (fd, told->bytes, told->size) && pxi_file_flush (fd) &&
        fstat (fd, &status) == 0 && renameat (directory, beside, directory, hex) == 0) {
        const file_state state = file_state_of (&status);
        is_checked (hex, &state, true);
        return fd;
    }
    int error = errno;
    unlinkat (directory, beside, 0);
    errno = error;
    return pxi_descriptor_close (fd);
}

static int put_linked (const vroot *in, int directory, const record *wanted, const record *told,
                       const char *hex)
{
    int fd = put_block (directory, told, hex);
    return fd < 0 || put_link (in, directory, wanted, hex) ? fd : pxi_descriptor_close (fd);
}

/* Return the block as put_block () does. Another process may have made room at the same time, so it is tried again in
 * any case. */
static int keep (const vroot *in, int directory, const record *wanted, const record *told,
                 bool is_input)
{
    char hex[NAME_SIZE];
    name_link (in, &wanted->state, wanted->offset, hex);
    (is_input ? name_unhashed : name_bytes) (told->bytes, told->size, hex);
    int fd = put_linked (in, directory, wanted, told, hex);
    if (fd >= 0)
        return fd;
    const pxi_cache full = current_cache ();
    pxi_cache_make_room (&full, told->size);
    return put_linked (in, directory, wanted, told, hex);
}

bool blocks_put (vroot *in, const record *block, bool replaces, uint8_t digest[BLOCK_DIGEST_SIZE])
{
    char hex[NAME_SIZE];
    block_digest (block->bytes, block->size, digest);
    write_name (digest, hex);
    const int directory = open_cache (in);
    const bool is_there = !replaces && is_cached (in, directory, &block->state, block->offset);
    const int fd = is_there ? -1 : put_linked (in, directory, block, block, hex);
    const pxi_cache grown = current_cache ();
    if (fd >= 0)
        pxi_cache_add (&grown, block->size + 2 * PXI_CACHE_ENTRY_BYTES);
    pxi_descriptor_close (fd);
    pxi_descriptor_close (directory);
    return is_there || fd >= 0;
}

text blocks_get (vroot *in, file_state key)
{
    char link[NAME_SIZE], hex[NAME_SIZE] = "";
    struct stat status;
    text found = {0};
    const int directory = open_cache (in);
    name_link (in, &key, 0, link);
    const bool is_there = readlinkat (directory, link, hex, NAME_SIZE - 1) == NAME_SIZE - 1 &&
                          !strchr (hex, '/') && fstatat (directory, hex, &status, 0) == 0 &&
                          status.st_size <= BLOCK_BYTES;
    const int fd = is_there ? open_block (directory, link, hex, (uint64_t)status.st_size) : -1;
    char *bytes = fd >= 0 ? text_grow (&found, (size_t)status.st_size) : NULL;
    if (bytes && pxi_file_read_at (fd, bytes, found.size, 0) != status.st_size) {
        free (found.bytes);
        found = (text){0};
    }
    pxi_descriptor_close (fd);
    pxi_descriptor_close (directory);
    return found;
}

/* ---- fetching --------------------------------------------------------------------------------- */

typedef struct batch {
    vroot *in;
    int directory;
    text requests;
    uint64_t n_hits; /* blocks that were there under their digest */
    uint64_t size;   /* of the blocks that were received */
    uint64_t added;  /* bytes that the budget does not know of yet */
    int needed;      /* that block, open so that no eviction takes it; -1 = none */
    bool is_input;   /* as FILE_IS_INPUT */
    bool bypasses;   /* as bypass_applies () */
} batch;

static bool take (void *context, const record *wanted, const record *told)
{
    char hex[NAME_SIZE];
    batch *of = context;
    int fd;
    of->size += told->size;
    if (of->bypasses && told->kind == RECORD_BLOCK &&
        told->size == size_at (&wanted->state, wanted->offset) &&
        bypass_hold (of->in, wanted, told))
        return true;
    if (told->kind == RECORD_DIGEST) {
        write_name (told->bytes, hex);
        fd = open_block (of->directory, NULL, hex, size_at (&wanted->state, wanted->offset));
        if (fd >= 0 && !put_link (of->in, of->directory, wanted, hex))
            fd = pxi_descriptor_close (fd);
        of->n_hits += fd >= 0;
    } else {
        if ((fd = keep (of->in, of->directory, wanted, told, of->is_input)) < 0)
            model_fail (&of->in->model);
        of->added += told->size + PXI_CACHE_ENTRY_BYTES;
    }
    of->added += PXI_CACHE_ENTRY_BYTES;
    if ((wanted->flags & WANT_IS_NEEDED) && of->needed < 0)
        of->needed = fd;
    else
        pxi_descriptor_close (fd);
    return fd >= 0 || told->kind == RECORD_BLOCK;
}

/* The budget learns of each reply before the next one is requested. */
static void account (batch *of)
{
    const pxi_cache grown = current_cache ();
    if (of->added)
        pxi_cache_add (&grown, of->added);
    of->added = 0;
}

static bool ask (void *context, const text *requests, record_reader *reply)
{
    batch *of = context;
    account (of);
    return model_ask (&of->in->model, requests, reply);
}

static bool answer (void *context, const record *wanted, text *reply)
{
    const batch *of = context;
    packs_follow (of->in);
    return packs_answer (of->in, wanted, reply);
}

static uint32_t fetch_all (batch *of)
{
    const uint32_t refusal =
        download_blocks (&(download){of->in->plan.task, ask, of, answer}, &of->requests, take, of);
    account (of);
    return refusal;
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
        refresh_check (&in->model, file->fact);
    return file->base.ctime_ns != ctime_ns;
}

/* While a file is read from front to back, each fetch takes more blocks than the one before. Long fetches keep the
 * links of many hosts busy, but the command waits for all of a fetch, and sends no heartbeat meanwhile. */
static uint64_t count_ahead (uint64_t n_before, uint64_t took_ns)
{
    const uint64_t n_in_time = pxi_max (n_before * AHEAD_NS / (took_ns + 1), AHEAD_MIN);
    return n_before == 1 ? 2 : pxi_min (pxi_min (4 * n_before, n_in_time), BLOCKS_AHEAD_MAX);
}

static void want_siblings (vroot *in, int directory, const node *file, batch *to)
{
    const fact *all[AHEAD_FILES_MAX];
    for (size_t i = 0, n = catalog_read_ahead (&in->model, file, all); i < n; i++) {
        if (!is_cached (in, directory, &all[i]->state, 0))
            download_want (&to->requests, table_key (all[i]), &all[i]->state, 0,
                           to->is_input ? 0 : WANT_DIGEST);
    }
}

/* Return the cached block. -1: it has bypassed the cache, or else the command was aborted. */
static int fetch_block (vroot *in, int directory, node *file, const file_state *base,
                        uint64_t offset)
{
    batch next = {in, directory, .needed = -1, .is_input = file->flags & FILE_IS_INPUT,
                  .bypasses = bypass_applies (in, file)};
    const uint64_t n = !offset || offset != backing_of (file)->fetched ? 1
                       : next.bypasses                                 ? bypass_count_room (in)
                                                                       : backing_of (file)->n_ahead,
                   began_ns = pxi_clock_ns ();
    backing_of (file)->fetched = pxi_min (offset + n * BLOCK_BYTES, base->size);
    for (uint64_t at = offset; at < backing_of (file)->fetched; at += BLOCK_BYTES) {
        if (at == offset || !(bypass_find (in, base, at) || is_cached (in, directory, base, at)))
            download_want (
                &next.requests, file->origin, base, at,
                WANT_VERSION | (at == offset ? WANT_IS_NEEDED : 0) |
                    (backing_of (file)->skips_digests || next.is_input ? 0 : WANT_DIGEST));
    }
    want_siblings (in, directory, file, &next);
    const uint32_t refusal = fetch_all (&next);
    const uint64_t took_ns = pxi_clock_ns () - began_ns;
    backing_of (file)->n_ahead = count_ahead (n, took_ns);
    bypass_note_fetch (in, file, next.size, took_ns);
    backing_of (file)->skips_digests = !next.n_hits;
    int fd = next.needed;
    if (bypass_find (in, base, offset))
        return fd;
    if (fd < 0 && refusal == BLOCK_CHANGED && has_only_new_ctime (in, file)) {
        file_state touched = *base;
        touched.ctime_ns = file->base.ctime_ns;
        return fetch_block (in, directory, file, &touched, offset);
    }
    if (fd < 0 && refusal == BLOCK_REFUSED)
        catalog_abort_hidden (&in->model, file->origin);
    else if (fd < 0)
        vroot_abort (in, ABORT_CHANGED, file->origin);
    return fd;
}

static int open_at (vroot *in, int directory, node *file, uint64_t offset)
{
    const file_state key = key_of (in, file->base, file->flags, file->number);
    int fd = open_linked (in, directory, &key, offset);
    if (fd >= 0) {
        bypass_note_hit (in, file);
        return fd;
    }
    pthread_mutex_t *stripe = &fetching[file->base.inode % STRIPES];
    pthread_mutex_lock (stripe);
    fd = open_linked (in, directory, &key, offset);
    if (fd < 0)
        fd = fetch_block (in, directory, file, &key, offset);
    pthread_mutex_unlock (stripe);
    return fd;
}

static bool needs_sum (const node *file, uint64_t offset)
{
    const uint64_t *all = (const void *)file->sums.bytes, i = offset / BLOCK_BYTES;
    return content_is_summed (file) && (i >= file->sums.size / sizeof *all || !all[i]);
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

/* The name of a block without a digest ends with its checksum. 0 = the block has another name. */
static uint64_t read_named_sum (const vroot *in, int directory, const node *file, uint64_t offset)
{
    char link[NAME_SIZE], hex[NAME_SIZE] = "";
    name_link (in, &file->base, offset, link);
    const bool has_sum =
        readlinkat (directory, link, hex, NAME_SIZE - 1) == NAME_SIZE - 1 && *hex == UNHASHED;
    return has_sum ? strtoull (hex + NAME_SIZE - 1 - CHECKSUM_DIGITS, NULL, 16) : 0;
}

/* Return the checksum of a block, which `fd` has. */
static uint64_t sum_block (const vroot *in, int directory, const node *file, uint64_t offset,
                           int fd)
{
    uint64_t sum = (file->flags & (FILE_IS_INPUT | FILE_IS_RACY)) == FILE_IS_INPUT
                       ? read_named_sum (in, directory, file, offset)
                       : recall_sum (in, file, offset);
    if (!sum)
        remember_sum (in, file, offset, sum = pxi_checksum_file (fd));
    return sum;
}

/* A racy block that another command has fetched may be stale, until the submitter has compared its checksum. */
static void sum_cached (vroot *in, node *file, uint64_t offset, uint64_t sum)
{
    bool is_fresh =
        in->plan.is_once || (backing_of (file)->fetched && file->base.size <= BLOCK_BYTES);
    content_set_sum (&in->model, file, offset, sum);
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
            content_set_sum (&in->model, file, at, sum);
    }
    return is_read;
}

/* Read within one block. False: it is not in memory. */
static bool read_held (vroot *in, node *file, char *to, size_t size, uint64_t offset)
{
    held_block *held = bypass_find (in, &file->base, offset - offset % BLOCK_BYTES);
    if (!held)
        return false;
    if (needs_sum (file, offset))
        content_set_sum (&in->model, file, offset, pxi_checksum (held->bytes, held->size));
    bypass_read (held, to, size, offset % BLOCK_BYTES);
    return true;
}

/* Read within one block, which is fetched if necessary. */
static int read_cached (vroot *in, int directory, node *file, char *to, size_t size,
                        uint64_t offset)
{
    const uint64_t begin = offset - offset % BLOCK_BYTES;
    const int fd = open_at (in, directory, file, begin);
    int error = 0;
    if (fd < 0 && read_held (in, file, to, size, offset))
        return 0;
    errno = EIO;
    if (fd < 0 || pxi_file_read_at (fd, to, size, (off_t)(offset - begin)) != (ssize_t)size)
        error = model_fail (&in->model);
    else if (needs_sum (file, offset))
        sum_cached (in, file, offset,
                    size == size_at (&file->base, begin)
                        ? pxi_checksum (to, size)
                        : sum_block (in, directory, file, begin, fd));
    pxi_descriptor_close (fd);
    return error;
}

int blocks_read (vroot *in, node *file, char *to, size_t size, uint64_t offset)
{
    if (file->fact && file->fact->bytes) {
        memcpy (to, file->fact->bytes + offset, size);
        for (uint64_t at = offset - offset % BLOCK_BYTES; at < offset + size; at += BLOCK_BYTES) {
            if (needs_sum (file, at))
                content_set_sum (&in->model, file, at,
                                 pxi_checksum (file->fact->bytes + at, size_at (&file->base, at)));
        }
        return 0;
    }
    if (!in->plan.ask)
        return model_abort_at (&in->model, ABORT_NOT_IN_SNAPSHOT, file, NULL);
    if (read_shared (in, file, to, size, offset))
        return 0;
    int directory = -1, error = 0;
    for (size_t n; size && !error; to += n, offset += n, size -= n) {
        n = pxi_min (size, BLOCK_BYTES - offset % BLOCK_BYTES);
        if (read_held (in, file, to, n, offset))
            continue;
        directory = directory < 0 ? open_cache (in) : directory;
        error = directory < 0 ? model_fail (&in->model)
                              : read_cached (in, directory, file, to, n, offset);
    }
    pxi_descriptor_close (directory);
    return error;
}

void blocks_drop_consumed (vroot *in)
{
    char link[NAME_SIZE], hex[NAME_SIZE] = "";
    int directory = -1;
    if (in->model.is_aborted || in->plan.is_persistent)
        return;
    PXI_LIST_EACH_OF (node, at, in_model, &in->model.nodes) {
        if (!(at->flags & FILE_IS_INPUT) || !backing_of (at)->fetched ||
            (at->state.n_links && !at->has_change))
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
    batch hot = {in, .needed = -1};
    uint64_t size = 0;
    int directory = -1;
    pthread_mutex_lock (&fetching[STRIPES]);
    TABLE_EACH (fact, at, &in->model.facts) {
        if (!(at->flags & FILE_IS_HOT) || at->bytes || !S_ISREG (at->state.mode) ||
            direct_is_likely (in, &at->state) || (in->plan.is_once && (at->flags & FILE_IS_RACY)))
            continue;
        const file_state key = key_of (in, at->state, at->flags, 0);
        directory = directory < 0 ? open_cache (in) : directory;
        for (uint64_t offset = 0; offset < at->state.size && size < PREFETCH_BYTES;
             offset += BLOCK_BYTES) {
            if (is_cached (in, directory, &key, offset))
                continue;
            download_want (&hot.requests, table_key (at), &key, offset, WANT_DIGEST);
            size += size_at (&at->state, offset);
        }
    }
    hot.directory = directory;
    fetch_all (&hot);
    pthread_mutex_unlock (&fetching[STRIPES]);
    pxi_descriptor_close (directory);
}
