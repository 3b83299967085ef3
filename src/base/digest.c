/* SHA-256 and UMAC by nettle. Files are read, not mapped: a file that is cut short while mapped is SIGBUS. */
#include "base/digest.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include <nettle/sha2.h>
#include <nettle/umac.h>
#include <nettle/version.h>

#include "base/descriptor.h"
#include "base/file.h"

_Static_assert(PXI_DIGEST_SIZE == SHA256_DIGEST_SIZE, "one size of digest");

enum { CHUNK_SIZE = 16384 };

/* Call one of Nettle's *_digest () functions. Since Nettle 4 they take no length, and write the whole digest. */
#if NETTLE_VERSION_MAJOR >= 4
#define FINISH(function, context, size, to) function (context, to)
#else
#define FINISH(function, context, size, to) function (context, size, to)
#endif

px_err pxi_digest_open_file (int fd, pxi_digest *digest)
{
    struct stat status;
    if (fstat (fd, &status) == 0 && S_ISCHR (status.st_mode)) /* it may never end */
        return errno = EINVAL, PX_ESYSTEM;
    struct sha256_ctx context;
    sha256_init (&context);
    uint8_t chunk[CHUNK_SIZE];
    ssize_t size;
    for (off_t at = 0; (size = pxi_file_read_at (fd, chunk, CHUNK_SIZE, at)) > 0; at += size)
        sha256_update (&context, (size_t)size, chunk);
    if (size < 0)
        return PX_ESYSTEM;
    FINISH (sha256_digest, &context, PXI_DIGEST_SIZE, digest->bytes);
    return PX_OK;
}

px_err pxi_digest_file (const char *path, pxi_digest *digest)
{
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return PX_ESYSTEM;
    px_err err = pxi_digest_open_file (fd, digest);
    pxi_descriptor_close (fd);
    return err;
}

void pxi_digest_parts (const pxi_digest_part *parts, uint32_t n, pxi_digest *digest)
{
    struct sha256_ctx context;
    sha256_init (&context);
    for (uint32_t i = 0; i < n; i++)
        sha256_update (&context, parts[i].size, parts[i].bytes);
    FINISH (sha256_digest, &context, PXI_DIGEST_SIZE, digest->bytes);
}

void pxi_digest_bytes (const void *bytes, size_t size, pxi_digest *digest)
{
    pxi_digest_parts (&(pxi_digest_part){bytes, size}, 1, digest);
}

struct pxi_digesting {
    struct sha256_ctx context;
};

pxi_digesting *pxi_digesting_new (void)
{
    pxi_digesting *digesting = malloc (sizeof *digesting);
    if (digesting)
        sha256_init (&digesting->context);
    return digesting;
}

void pxi_digesting_add (pxi_digesting *digesting, const void *bytes, size_t size)
{
    sha256_update (&digesting->context, size, bytes);
}

void pxi_digesting_end (pxi_digesting **digesting_p, pxi_digest *digest)
{
    if (*digesting_p && digest)
        FINISH (sha256_digest, &(*digesting_p)->context, PXI_DIGEST_SIZE, digest->bytes);
    free (*digesting_p);
    *digesting_p = NULL;
}

void pxi_digest_hex (const pxi_digest *digest, char text[PXI_DIGEST_HEX_SIZE])
{
    static const char digits[] = "0123456789abcdef";
    for (int i = 0; i < PXI_DIGEST_SIZE; i++) {
        text[2 * i] = digits[digest->bytes[i] >> 4];
        text[2 * i + 1] = digits[digest->bytes[i] & 15];
    }
    text[PXI_DIGEST_HEX_SIZE - 1] = '\0';
}

uint64_t pxi_digest_key (const pxi_digest *digest)
{
    uint64_t key = 0;
    for (int i = 0; i < 8; i++)
        key = key << 8 | digest->bytes[i];
    return key;
}

static void checksum_begin (struct umac64_ctx *context)
{
    umac64_set_key (context, (const uint8_t *)"peerexec data v1");
}

static uint64_t checksum_end (struct umac64_ctx *context)
{
    uint64_t sum;
    FINISH (umac64_digest, context, sizeof sum, (uint8_t *)&sum);
    return sum ? be64toh (sum) : 1;
}

uint64_t pxi_checksum (const void *bytes, size_t size)
{
    struct umac64_ctx context;
    checksum_begin (&context);
    if (size)
        umac64_update (&context, size, bytes);
    return checksum_end (&context);
}

uint64_t pxi_checksum_file (int fd)
{
    struct umac64_ctx context;
    uint8_t chunk[CHUNK_SIZE];
    ssize_t size;
    checksum_begin (&context);
    for (off_t at = 0; (size = pxi_file_read_at (fd, chunk, CHUNK_SIZE, at)) > 0; at += size)
        umac64_update (&context, (size_t)size, chunk);
    return size < 0 ? 0 : checksum_end (&context);
}

static const char NONCE_MARK[PXI_DIGEST_SIZE / 2] = "peerexec nonce1";

void pxi_digest_make_nonce (pxi_digest *digest)
{
    memcpy (digest->bytes + sizeof NONCE_MARK, NONCE_MARK, sizeof NONCE_MARK);
}

bool pxi_digest_nonce (pxi_digest *nonce)
{
    pxi_digest_make_nonce (nonce);
    return getrandom (nonce->bytes, sizeof NONCE_MARK, 0) == sizeof NONCE_MARK;
}

bool pxi_digest_is_nonce (const pxi_digest *digest)
{
    return !memcmp (digest->bytes + sizeof NONCE_MARK, NONCE_MARK, sizeof NONCE_MARK);
}
