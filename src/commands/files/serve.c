#include "commands/files/serve.h"

#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/files/changes.h"
#include "commands/files/grants.h"
#include "commands/files/rules.h"

enum {
    INLINE_BYTES_MAX = 64 << 10,       /* less is sent at once, which saves a round trip */
    SHARED_INLINE_BYTES_MAX = 4 << 10, /* the same for a host that probably reads its own mount */
    HOT_NAMES_MAX = 2000,
    SIBLINGS_MAX = 256,
    ALL_SIBLINGS_MAX = 1 << 17,
    LISTED_PER_SIBLING = 4,   /* a name in a listing costs less than its state */
    DIGESTED_MAX = 256 << 20, /* bytes that one reply reads */
};

static void add_recalled (facts *of, recall *earlier)
{
    text list = {0};
    record seen;
    recall_list (earlier, &list);
    for (record_reader from = records_of (list.bytes, list.size); record_next (&from, &seen);) {
        fact *added = facts_add_file (of, seen.path, seen.flags & SAW_CONTENT ? FILE_IS_HOT : 0);
        if (added && seen.kind == RECORD_SAW_LISTING)
            facts_add_listing (of, added, HOT_NAMES_MAX, NULL);
    }
    free (list.bytes);
}

void serve_start (const exports *command, recall *earlier, uint64_t submitted_ns, text *to)
{
    static const char *const above_mounts[] = {"/run",       "/run/systemd", "/var",
                                               "/var/cache", "/var/lib",     NULL};
    facts of = {.command = command, .to = to, .submitted_ns = submitted_ns};
    uint64_t room = command->narrow ? SHARED_INLINE_BYTES_MAX : INLINE_BYTES_MAX;
    facts_add_places (&of);
    for (const char *const *path = above_mounts; *path; path++)
        facts_add_entry (&of, *path, 0);
    if (earlier)
        add_recalled (&of, earlier);
    TABLE_EACH (const uint32_t, by, exports_named (command)) {
        fact *file = facts_add_path (&of, table_key (by));
        if (file && S_ISREG (file->state.mode) && !file->has_content && file->state.size <= room &&
            !facts_add_content (&of, file))
            room -= file->state.size;
    }
    changes_report_added (&of);
    facts_close (&of);
}

/* Add the states of all names in the listing of a directory. `repeated` is added even if the reply has it. */
static void add_states (facts *of, const char *directory, const text *listing, const char *repeated)
{
    char sibling[PATH_MAX];
    of->is_prefetching = true;
    for (size_t i = 0; i < listing->size; i += 2 + strlen (listing->bytes + i + 1)) {
        const char *name = listing->bytes + i + 1;
        if (pxi_format (sibling, sizeof sibling, "%s/%s", directory[1] ? directory : "", name) >=
            PATH_MAX)
            continue;
        if (!strcmp (sibling, repeated)) {
            const fact again = facts_look (of, sibling);
            facts_write (of, sibling, &again, 0);
        }
        facts_add_entry (of, sibling, 0);
    }
    of->is_prefetching = false;
}

/* A command that works slowly through a directory needs its states again and again, but they rarely change. The records
 * include the requested name, so that their checksum does not depend on it. */
static void renew_states (facts *of, const char *directory, const text *listing, const record *want)
{
    text *reply = of->to, all = {0};
    of->to = &all;
    add_states (of, directory, listing, want->path);
    of->to = reply;
    const uint64_t sum = pxi_checksum (all.bytes, all.size);
    reply->failed |= all.failed;
    record_add (reply,
                &(record){RECORD_SIBLINGS, .state.inode = sum, .path = want->path,
                          .bytes = all.bytes, .size = sum == want->state.inode ? 0 : all.size});
    free (all.bytes);
}

static size_t siblings_max (const record *want)
{
    if (!(want->flags & WANT_ALL_SIBLINGS))
        return SIBLINGS_MAX;
    return want->state.size ? pxi_min (want->state.size, ALL_SIBLINGS_MAX) : ALL_SIBLINGS_MAX;
}

/* A few misses do not pay for a huge listing: with one command for each of its files, that takes quadratic time. */
static void add_siblings (facts *of, const record *want)
{
    char at[PATH_MAX];
    text listing = {0};
    const size_t n_max = siblings_max (want);
    size_t n = 0;
    path_parent (want->path, at);
    fact *parent = facts_add_entry (of, at, 0);
    if (parent && !parent->has_siblings && (!parent->is_listed || n_max > SIBLINGS_MAX))
        facts_add_listing (of, parent,
                           n_max == ALL_SIBLINGS_MAX
                               ? SIZE_MAX
                               : pxi_max (LISTED_PER_SIBLING * n_max, HOT_NAMES_MAX),
                           &listing);
    for (size_t i = 0; i < listing.size; i += 2 + strlen (listing.bytes + i + 1))
        n++;
    if (n && n <= n_max && (want->flags & WANT_RENEWAL))
        renew_states (of, at, &listing, want);
    else if (n <= n_max)
        add_states (of, at, &listing, "");
    if (n && (n <= n_max || n_max > SIBLINGS_MAX))
        parent->has_siblings = true;
    free (listing.bytes);
}

static uint64_t size_of_block (const record *want)
{
    uint64_t rest = want->offset < want->state.size ? want->state.size - want->offset : 0;
    return rest < BLOCK_BYTES ? rest : BLOCK_BYTES;
}

typedef struct versions {
    serve_version_fn *open; /* NULL = there are none */
    void *context;
} versions;

/* Append a block of a file, or of its replaced version. Return 0 or one of BLOCK_. */
static uint32_t read_block (facts *of, const versions *kept, const record *want, uint64_t size)
{
    uint32_t why = facts_read (of, want->path, &want->state, want->offset, size, of->to);
    int fd = why == BLOCK_CHANGED && kept->open ? kept->open (kept->context, &want->state) : -1;
    char *block = fd >= 0 ? malloc (size + 1) : NULL;
    if (block && pxi_file_read_at (fd, block, size, (off_t)want->offset) == (ssize_t)size) {
        text_add (of->to, block, size);
        why = of->to->failed ? BLOCK_REFUSED : 0;
    }
    free (block);
    pxi_descriptor_close (fd);
    return why;
}

/* `room` is what is left of the reply's bytes for blocks, or for digests. */
static void add_block (facts *of, const versions *kept, const record *want, bool as_digest,
                       uint64_t *room)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    uint64_t size = size_of_block (want);
    record reply = {RECORD_BLOCK, 0, want->offset, want->state, want->path, .size = size};
    if ((want->flags & WANT_GRANT) && !as_digest && grants_add (of, want, size))
        return;
    size_t before = of->to->size;
    record_add_head (of->to, &reply);
    reply.flags = size > *room ? BLOCK_POSTPONED : read_block (of, kept, want, size);
    reply.size = 0;
    if (!reply.flags) {
        *room -= size;
        if (!as_digest)
            return;
        block_digest (of->to->bytes + of->to->size - size, size, digest);
        reply.kind = RECORD_DIGEST;
        reply.bytes = digest;
        reply.size = sizeof digest;
    }
    of->to->size = before;
    record_add (of->to, &reply);
}

static bool is_of_dialogue (const record *request)
{
    return request->kind == RECORD_SAW || request->kind == RECORD_LOCK ||
           request->kind == RECORD_RESERVATION || request->kind == RECORD_WANT_STAGING ||
           request->kind == RECORD_WANT_SYSTEM || request->kind == RECORD_NOTICE ||
           request->kind == RECORD_SOFTWARE;
}

bool serve_requests (const exports *command, const void *requests, size_t size, text *to)
{
    return serve_with_versions (command, requests, size, NULL, NULL, to);
}

bool serve_with_versions (const exports *command, const void *requests, size_t size,
                          serve_version_fn *open_version, void *context, text *to)
{
    const versions kept = {open_version, context};
    record want;
    record_reader from = records_of (requests, size);
    uint64_t wanted = 0, room[2] = {BLOCKS_REPLY_MAX, DIGESTED_MAX};
    while (record_next (&from, &want)) {
        if (!is_of_dialogue (&want) && (want.kind > RECORD_WANT_BLOCK || want.offset % BLOCK_BYTES))
            return false;
        wanted += want.kind == RECORD_WANT_BLOCK ? size_of_block (&want) : 0;
    }
    if (from.at != from.end)
        return false;
    facts of = {.command = command, .to = to};
    if (wanted > BLOCK_BYTES) /* growing the reply later would copy its blocks */
        text_reserve (to, pxi_min (wanted, BLOCKS_REPLY_MAX) + 2 * size);
    for (from = records_of (requests, size); record_next (&from, &want);) {
        if (want.kind == RECORD_SAW)
            changes_report (&of, &want);
        if (is_of_dialogue (&want))
            continue;
        bool as_digest = (want.flags & WANT_DIGEST) && wanted > INLINE_BYTES_MAX;
        fact *file = want.kind == RECORD_WANT_BLOCK ? NULL : facts_add_entry (&of, want.path, 0);
        if (want.kind == RECORD_WANT_BLOCK)
            add_block (&of, &kept, &want, as_digest, &room[as_digest]);
        else if (file && want.kind == RECORD_WANT_LISTING)
            facts_add_listing (&of, file, SIZE_MAX, NULL);
        else if (want.flags & (WANT_SIBLINGS | WANT_ALL_SIBLINGS))
            add_siblings (&of, &want);
    }
    changes_report_added (&of);
    facts_close (&of);
    return true;
}
