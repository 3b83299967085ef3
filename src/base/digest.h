/* SHA-256: what tells one module's code from another's. And a checksum for large results. */
#ifndef PXI_BASE_DIGEST_H
#define PXI_BASE_DIGEST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/error.h>

enum { PXI_DIGEST_SIZE = 32, PXI_DIGEST_HEX_SIZE = 2 * PXI_DIGEST_SIZE + 1 };

typedef struct pxi_digest {
    uint8_t bytes[PXI_DIGEST_SIZE];
} pxi_digest;

/* Digest a whole file. PX_ESYSTEM: errno says why. */
px_err pxi_digest_file (const char *path, pxi_digest *digest);
/* The same for an open file, from its beginning. The offset stays. */
px_err pxi_digest_open_file (int fd, pxi_digest *digest);
void pxi_digest_bytes (const void *bytes, size_t size, pxi_digest *digest);
/* One of the pieces that pxi_digest_parts () digests as if they were one. */
typedef struct pxi_digest_part {
    const void *bytes;
    size_t size;
} pxi_digest_part;
void pxi_digest_parts (const pxi_digest_part *parts, uint32_t n, pxi_digest *digest);
/* Digest bytes that come one after the other. NULL: out of memory. */
typedef struct pxi_digesting pxi_digesting;
pxi_digesting *pxi_digesting_new (void);
void pxi_digesting_add (pxi_digesting *digesting, const void *bytes, size_t size);
/* digest NULL: it is not wanted */
void pxi_digesting_end (pxi_digesting **digesting_p, pxi_digest *digest);
/* In lower case, with a NUL. */
void pxi_digest_hex (const pxi_digest *digest, char text[PXI_DIGEST_HEX_SIZE]);
/* The first 8 bytes, big endian: what peer records and messages carry. */
uint64_t pxi_digest_key (const pxi_digest *digest);

/* A nonce names a file that is sent once over an authenticated link, in place of its digest. Its first half is random,
 * and its second half is one that nobody can give a digest. Return false if there are no random bytes. */
bool pxi_digest_nonce (pxi_digest *nonce);
/* Turn a digest that nobody else can predict into a nonce. */
void pxi_digest_make_nonce (pxi_digest *digest);
bool pxi_digest_is_nonce (const pxi_digest *digest);

/* Return a checksum that is not 0, several times faster than a digest. Bytes can be made to collide on purpose. */
uint64_t pxi_checksum (const void *bytes, size_t size);
/* Return the checksum of an open file. 0 = it cannot be read. */
uint64_t pxi_checksum_file (int fd);

#endif
