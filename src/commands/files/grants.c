#include "commands/files/grants.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include <nettle/hmac.h>
#include <nettle/memops.h>

#include <peerexec/ask.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/prng.h"

enum { SEEN_MAX = 1 << 14 };
enum { CREDIT_FIRST = PX_ASK_AHEAD_MAX, CREDIT_OF_REPEAT = 2, CREDIT_MAX = 128 }; /* in blocks */

static pxi_digest secret;
static bool has_secret;

static void make_secret (void)
{
    has_secret = pxi_digest_nonce (&secret);
}

/* False: there are no random bytes for a key. */
static bool sign (const record *block, block_grant *grant)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct hmac_sha256_ctx mac;
    const uint64_t words[] = {block->offset, grant->size, grant->checksum};
    file_state state = block->state;
    state.n_links = 0; /* hosts use it to keep the blocks of racy files apart */
    pthread_once (&once, make_secret);
    hmac_sha256_set_key (&mac, sizeof secret.bytes, secret.bytes);
    hmac_sha256_update (&mac, sizeof words, (const uint8_t *)words);
    hmac_sha256_update (&mac, sizeof state, (const uint8_t *)&state);
    hmac_sha256_update (&mac, strlen (block->path), (const uint8_t *)block->path);
    hmac_sha256_digest (&mac, sizeof grant->mac, grant->mac);
    return has_secret;
}

/* Return whether the block was probably requested before. A wrong guess only costs time. */
static bool was_seen (const record *block)
{
    static _Atomic uint32_t seen[SEEN_MAX];
    const uint64_t hash = pxi_mix64 (block->state.inode ^
                                     pxi_mix64 (block->offset ^ (uint64_t)block->state.ctime_ns));
    return atomic_exchange (&seen[hash % SEEN_MAX], (uint32_t)(hash >> 32)) == hash >> 32;
}

/* Return whether other hosts will probably want the block. A grant costs round trips, and its host keeps the block in
 * memory. So a first request gets one only on credit, which repeated requests earn, and a job that reads each file once
 * soon gets none. The input of one command is rarely wanted by another. */
static bool is_likely_shared (const record *block, bool is_input)
{
    static _Atomic int32_t credit = CREDIT_FIRST; /* races only shift it a little */
    if (was_seen (block)) {
        credit += credit < CREDIT_MAX ? CREDIT_OF_REPEAT : 0;
        return true;
    }
    if (is_input || credit <= 0)
        return false;
    credit--;
    return true;
}

/* Return NULL if the file does not have its state any more. */
static void *read_block (int fd, const record *block, uint64_t size)
{
    struct stat status;
    void *bytes = malloc (size);
    if (bytes && pxi_file_read_at (fd, bytes, size, (off_t)block->offset) == (ssize_t)size &&
        fstat (fd, &status) == 0) {
        const file_state now = file_state_of (&status);
        if (file_state_holds (&block->state, &now))
            return bytes;
    }
    free (bytes);
    return NULL;
}

/* A racy file can change while its state stays the same, so its grants name the content, too. */
bool grants_add (facts *of, const record *want, uint64_t size)
{
    if (size < GRANTED_BYTES_MIN)
        return false;
    const uint32_t flags = facts_look (of, want->path).flags;
    if (!(flags & FILE_IS_SOFTWARE) && !is_likely_shared (want, flags & FILE_IS_INPUT))
        return false;
    uint32_t why;
    block_grant grant = {.size = size};
    record made = {RECORD_GRANT, 0, want->offset, want->state, want->path, &grant, sizeof grant};
    const int fd = facts_open (of, want->path, &want->state, &why);
    void *bytes = fd >= 0 && (flags & FILE_IS_RACY) ? read_block (fd, want, size) : NULL;
    grant.checksum = bytes ? pxi_checksum (bytes, size) : 0;
    free (bytes);
    pxi_descriptor_close (fd);
    if (fd < 0 || ((flags & FILE_IS_RACY) && !grant.checksum) || !sign (&made, &grant))
        return false;
    record_add (of->to, &made);
    return true;
}

/* The path may lead elsewhere by now, but then the state differs. */
void *grants_read (const void *bytes, size_t size, size_t *block_size)
{
    record block;
    block_grant shown, right;
    record_reader from = records_of (bytes, size);
    if (!record_next (&from, &block) || block.kind != RECORD_GRANT)
        return NULL;
    memcpy (&shown, block.bytes, sizeof shown);
    right = shown;
    if (!sign (&block, &right) || !memeql_sec (shown.mac, right.mac, sizeof right.mac))
        return NULL;
    const int fd = open (block.path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    void *content = fd >= 0 ? read_block (fd, &block, shown.size) : NULL;
    pxi_descriptor_close (fd);
    if (content && shown.checksum && pxi_checksum (content, shown.size) != shown.checksum) {
        free (content);
        return NULL;
    }
    *block_size = shown.size;
    return content;
}
