#include "commands/protocol/records.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <dirent.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include <sodium/core.h>
#include <sodium/crypto_generichash_blake2b.h>

#include <peerexec/file.h>

#include "base/print.h"
#include "base/prng.h"
#include "commands/support/table.h"

/* The path with a NUL byte follows, then the bytes. */
typedef struct record_head {
    uint16_t kind, path_size;
    uint32_t flags;
    uint64_t offset, size;
    file_state state;
} record_head;

void record_add_head (text *to, const record *added)
{
    const record_head head = {.kind = (uint16_t)added->kind,
                              .path_size = (uint16_t)(strlen (added->path) + 1),
                              .flags = added->flags,
                              .offset = added->offset,
                              .size = added->size,
                              .state = added->state};
    text_add (to, (const char *)&head, sizeof head);
    text_push (to, added->path);
}

void record_add (text *to, const record *added)
{
    record_add_head (to, added);
    text_add (to, added->size ? added->bytes : "", added->size);
}

static bool is_name (const char *name, size_t size)
{
    return size && size <= NAME_MAX && !(size <= 2 && name[0] == '.' && name[size - 1] == '.');
}

bool record_path_is_valid (const char *path)
{
    const char *at = path;
    for (size_t size; *at == '/' && is_name (at + 1, size = strcspn (at + 1, "/"));)
        at += 1 + size;
    return !strcmp (path, "/") || (at > path && !*at && at - path < PATH_MAX);
}

static bool is_string (const char *bytes, uint64_t size)
{
    return size > 1 && size <= PATH_MAX && memchr (bytes, 0, size) == bytes + size - 1;
}

static bool is_listing (const char *at, const char *end)
{
    for (const char *last; end - at > 1 && (last = memchr (at + 1, 0, (size_t)(end - at - 1)));
         at = last + 1) {
        if (!is_name (at + 1, (size_t)(last - at - 1)) || strchr (at + 1, '/'))
            return false;
    }
    return at == end;
}

static bool has_valid_bytes (const record *read)
{
    const char *bytes = read->bytes;
    switch (read->kind) {
    case RECORD_FILE:
        return read->size < PATH_MAX;
    case RECORD_LISTING:
        return is_listing (bytes, bytes + read->size);
    case RECORD_OFFERED:
        return read->size == sizeof (px_file);
    case RECORD_DIGEST:
        return read->size == BLOCK_DIGEST_SIZE;
    case RECORD_GRANT:
        return read->size == sizeof (block_grant);
    case RECORD_PACKS:
        return read->size == sizeof (pack_referral);
    case RECORD_DISK:
        return read->size == sizeof (disk_state);
    case RECORD_LOCK:
        return read->size == sizeof (lock_request);
    case RECORD_ABORT:
        return read->flags < ABORT_CAUSES;
    case RECORD_SOFTWARE:
        return !read->size || !bytes[read->size - 1];
    case RECORD_SYMLINK:
        return is_string (bytes, read->size);
    case RECORD_LINK:
    case RECORD_RENAME:
    case RECORD_WANT_STAGING:
        return is_string (bytes, read->size) && record_path_is_valid (bytes);
    default:
        return true;
    }
}

bool record_next (record_reader *from, record *read)
{
    record_head head;
    size_t left = (size_t)(from->end - from->at);
    if (left < sizeof head)
        return false;
    memcpy (&head, from->at, sizeof head);
    left -= sizeof head;
    const char *path = from->at + sizeof head;
    if (head.kind >= RECORD_KINDS || head.path_size > left || head.size > left - head.path_size ||
        head.offset > (head.kind == RECORD_SAW_LISTING ? UINT64_MAX : INT64_MAX - head.size) ||
        !is_string (path, head.path_size) || !record_path_is_valid (path))
        return false;
    *read = (record){(record_kind)head.kind, head.flags, head.offset, head.state, path,
                     path + head.path_size,  head.size};
    if (!has_valid_bytes (read))
        return false;
    from->at = path + head.path_size + head.size;
    return true;
}

/* Times beyond the years 1678 to 2262 wrap around, the same way on each call. */
static int64_t time_of (const struct timespec *at)
{
    return (int64_t)((uint64_t)at->tv_sec * 1000000000 + (uint64_t)at->tv_nsec);
}

const char *file_state_key (const file_state *state, char key[FILE_KEY_SIZE])
{
    pxi_format (key, FILE_KEY_SIZE, "%" PRIx64 " %" PRIx64, state->device, state->inode);
    return key;
}

file_state file_state_of (const struct stat *status)
{
    return (file_state){.mode = status->st_mode,
                        .n_links = (uint32_t)status->st_nlink,
                        .device = status->st_dev,
                        .inode = status->st_ino,
                        .size = (uint64_t)status->st_size,
                        .mtime_ns = time_of (&status->st_mtim),
                        .ctime_ns = time_of (&status->st_ctim)};
}

file_state file_state_at (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 ? file_state_of (&status) : (file_state){0};
}

bool file_state_holds (const file_state *then, const file_state *now)
{
    return then->mode == now->mode &&
           (!then->mode || S_ISDIR (then->mode) ||
            (then->device == now->device && then->inode == now->inode && then->size == now->size &&
             then->mtime_ns == now->mtime_ns && then->ctime_ns == now->ctime_ns));
}

/* A file system stamps changes within a tick alike. Some keep no fractions of seconds. */
int64_t file_tick_ns (int64_t stamp_ns)
{
    return stamp_ns % 1000000000 ? 20000000 : 2000000000;
}

/* The estimate of a server's time lags behind it. A time that is further ahead stems from a clock that was set back. */
bool file_state_is_too_new (const file_state *state, int64_t now_ns)
{
    const int64_t lag_ns = 2000000000;
    return state->ctime_ns >= now_ns - file_tick_ns (state->ctime_ns) &&
           state->ctime_ns <= now_ns + lag_ns;
}

uint64_t listing_sum (const char *listing, size_t size)
{
    uint64_t sum = 0;
    for (size_t at = 0; at < size; at++) {
        uint64_t name = 1;
        while (listing[++at])
            name = pxi_mix64 (name ^ (uint8_t)listing[at]);
        sum += name;
    }
    return sum;
}

/* Without this, the library computes the same digests, but not with vector instructions. */
static void choose_instructions (void)
{
    int error = sodium_init ();
    (void)error;
}

#define DIGITS "0123456789"

uint64_t listing_number (const char *name)
{
    const char *digits = strpbrk (name, DIGITS);
    const uint64_t number = digits ? strtoull (digits, NULL, 10) : 0;
    return digits ? number + (number < UINT64_MAX) : 0;
}

bool listing_is_next (const table *listed, const char *name)
{
    char before[NAME_MAX + 1];
    for (const char *at = name; (at = strpbrk (at, DIGITS));) {
        const int start = (int)(at - name), width = (int)strspn (at, DIGITS);
        const unsigned long long number = strtoull (at, NULL, 10);
        at += width;
        if (number <= 1)
            return true;
        for (int padded = 0; padded < 2; padded++) {
            pxi_format (before, sizeof before, "%.*s%0*llu%s", start, name, padded * width,
                        number - 1, at);
            if (table_find (listed, before))
                return true;
        }
    }
    return false;
}

static bool matches_any (const char *patterns, const char *name)
{
    char one[PATH_MAX];
    for (size_t size; *patterns == '/'; patterns += size) {
        size = strcspn (++patterns, "/");
        if (pxi_format (one, sizeof one, "%.*s", (int)size, patterns) >= PATH_MAX ||
            fnmatch (one, name, 0) != FNM_NOMATCH)
            return true;
    }
    return false;
}

bool listing_sum_for (const record *saw, const text *listing, uint64_t *sum)
{
    table ignored = {0};
    const char *names = saw->bytes, *last = "";
    bool is_whole = !saw->size || !names[saw->size - 1];
    for (size_t at = 0; is_whole && at < saw->size; at += strlen (names + at) + 1)
        is_whole = table_get (&ignored, last = names + at, 0) != NULL;
    *sum = 0;
    for (size_t at = 0, size; at < listing->size; at += size) {
        const char *entry = listing->bytes + at;
        const bool is_directory =
            (*entry == DT_DIR || *entry == DT_UNKNOWN) && strcmp (entry + 1, "__pycache__") != 0;
        size = strlen (entry + 1) + 2;
        if ((is_directory || !(saw->flags & SAW_ONLY_DIRECTORIES)) &&
            (!saw->state.size || listing_number (entry + 1) == saw->state.size) &&
            !table_find (&ignored, entry + 1) && (*last != '/' || matches_any (last, entry + 1)))
            *sum += listing_sum (entry, size);
    }
    table_clear (&ignored);
    return is_whole;
}

void listing_add_record (text *to, record saw, const text *patterns, const text *listing)
{
    text bytes = {0};
    text_add (&bytes, saw.size ? saw.bytes : "", saw.size);
    if (patterns && patterns->size && !patterns->failed && !strstr (patterns->bytes, LISTING_ALL))
        text_push (&bytes, patterns->bytes);
    saw.bytes = bytes.bytes;
    saw.size = bytes.size;
    to->failed |= bytes.failed || !listing_sum_for (&saw, listing, &saw.offset);
    record_add (to, &saw);
    free (bytes.bytes);
}

void block_digest (const void *bytes, size_t size, uint8_t digest[BLOCK_DIGEST_SIZE])
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, choose_instructions);
    crypto_generichash_blake2b (digest, BLOCK_DIGEST_SIZE, bytes, size, NULL, 0);
}
