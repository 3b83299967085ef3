/* The version of the protocol, and what peers of different versions can say to each other.
 *
 * All hosts of a cluster speak one version. Every version reads the two messages below, so their layout never changes.
 * Numbers are little endian.
 *
 *   refusal    answers an envelope of another version, and is never answered:
 *                5 bytes   a header with PXI_WIRE_REFUSAL as its version
 *                2, 2      the refuser's version, and the version that it was sent
 *                1, 8      flags (bit 0: it is a guest or a tool), and its id
 *                1, 2, 16  the address at which it listens: kind (0, 4 or 6), port and IP
 *                ...       its release and its name, each with a NUL at its end
 *              Further bytes are left unread. Version 1 (releases up to 0.7.0) ends after the two versions.
 *   challenge  is a header alone. It accompanies a refusal and is refused in turn, so both sides learn each other's
 *              name. */
#ifndef PXI_WIRE_VERSION_H
#define PXI_WIRE_VERSION_H

#include "base/bytes.h"
#include "core/message.h"

enum {
    /* Raise it in each release whose messages differ from those of the release before. Only wire/release.c reads it. */
    PXI_WIRE_VERSION = 2,
    PXI_WIRE_MAGIC = 0x50580000, /* high half of the first field */
    PXI_WIRE_HEADER_SIZE = 5,    /* tag of field 1 and its four bytes */
    PXI_WIRE_HEADER_TAG = 0x0d,  /* field 1, 32 bits */
    PXI_WIRE_REFUSAL = 0xffff,   /* no version of the protocol */
    PXI_WIRE_ADDRESS_SIZE = 19,
    PXI_RELEASE_SIZE = 30,
};

typedef struct pxi_release {
    char text[PXI_RELEASE_SIZE]; /* "0.8.0" */
    uint16_t protocol;
} pxi_release;

extern const pxi_release pxi_own_release;

/* The sender of a refusal. */
typedef struct pxi_refuser {
    pxi_release release;
    uint64_t id;              /* 0 = not known */
    pxi_address address;      /* kind 0 = not known; port 0 = only its host is known */
    char name[PXI_NAME_SIZE]; /* of a member, or of the host of a guest; "" = not known */
    bool is_guest;
} pxi_refuser;

/* Read the version of an envelope. Return false if the bytes do not begin with a header. */
bool pxi_version_read (const void *data, size_t size, uint16_t *version);

/* Return this process as it describes itself if it is a guest or a tool. */
pxi_refuser pxi_version_guest (void);
/* Both return NULL when out of memory. `refused` is the version of the other side. */
pxi_bytes *pxi_version_encode_refusal (const pxi_refuser *self, uint16_t refused);
pxi_bytes *pxi_version_encode_challenge (void);
/* Return whether the bytes refuse a message of this version. If the description of the refuser is missing or invalid,
 * *refuser has only the version, and a release that says so. */
bool pxi_version_decode_refusal (const void *data, size_t size, pxi_refuser *refuser);

void pxi_version_encode_address (const pxi_address *address, uint8_t to[PXI_WIRE_ADDRESS_SIZE]);
/* Return an address of kind 0 if the bytes are none. */
pxi_address pxi_version_decode_address (const uint8_t from[PXI_WIRE_ADDRESS_SIZE]);

#endif
