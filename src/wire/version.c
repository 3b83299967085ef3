/* Refusals and challenges. A refusal comes from a program that this one does not know, and its texts are shown on
 * terminals and pages: they are taken only if all of them are valid. */
#include "wire/version.h"

#include <endian.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "wire/text.h"

/* Offsets in a refusal. */
enum { OWN_AT = 5, REFUSED_AT = 7, FLAGS_AT = 9, ID_AT = 10, ADDRESS_AT = 18, TEXTS_AT = 37 };
enum { IS_GUEST = 1 };
#define RELEASE_CHARACTERS "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.+-~"

static uint16_t get_16 (const uint8_t *at)
{
    return (uint16_t)(at[0] | at[1] << 8);
}

static void put_16 (uint8_t *at, uint16_t number)
{
    at[0] = (uint8_t)number;
    at[1] = (uint8_t)(number >> 8);
}

static void put_header (uint8_t *at, uint16_t version)
{
    at[0] = PXI_WIRE_HEADER_TAG;
    put_16 (at + 1, version);
    put_16 (at + 3, PXI_WIRE_MAGIC >> 16);
}

bool pxi_version_read (const void *data, size_t size, uint16_t *version)
{
    const uint8_t *at = data;
    if (size < PXI_WIRE_HEADER_SIZE || at[0] != PXI_WIRE_HEADER_TAG ||
        get_16 (at + 3) != PXI_WIRE_MAGIC >> 16)
        return false;
    *version = get_16 (at + 1);
    return true;
}

pxi_refuser pxi_version_guest (void)
{
    char host[HOST_NAME_MAX + 1] = "";
    pxi_refuser self = {.release = pxi_own_release, .is_guest = true};
    gethostname (host, HOST_NAME_MAX);
    pxi_text_clean (self.name, sizeof self.name - 1, host, strcspn (host, ".\t\n"));
    return self;
}

pxi_bytes *pxi_version_encode_refusal (const pxi_refuser *self, uint16_t refused)
{
    PXI_ASSERT (refused != self->release.protocol);
    PXI_ASSERT (refused != PXI_WIRE_REFUSAL);
    uint8_t out[TEXTS_AT + PXI_RELEASE_SIZE + PXI_NAME_SIZE];
    const uint64_t id = htole64 (self->id);
    put_header (out, PXI_WIRE_REFUSAL);
    put_16 (out + OWN_AT, self->release.protocol);
    put_16 (out + REFUSED_AT, refused);
    out[FLAGS_AT] = self->is_guest ? IS_GUEST : 0;
    memcpy (out + ID_AT, &id, sizeof id);
    pxi_version_encode_address (&self->address, out + ADDRESS_AT);
    char *name = stpcpy ((char *)out + TEXTS_AT, self->release.text) + 1;
    const char *end = stpcpy (name, self->name) + 1;
    return pxi_bytes_copy (out, (size_t)(end - (char *)out));
}

pxi_bytes *pxi_version_encode_challenge (void)
{
    uint8_t out[PXI_WIRE_HEADER_SIZE];
    put_header (out, pxi_own_release.protocol);
    return pxi_bytes_copy (out, sizeof out);
}

/* Copy the text at *at and move behind it. Return false if it has no end, does not fit, or is not printable. */
static bool take_text (const uint8_t **at, const uint8_t *end, char *text, size_t size)
{
    const uint8_t *nul = memchr (*at, '\0', (size_t)(end - *at));
    const size_t length = nul ? (size_t)(nul - *at) : size;
    if (length >= size || !pxi_text_valid (*at, length))
        return false;
    memcpy (text, *at, length + 1);
    *at = nul + 1;
    return true;
}

static bool take_description (const uint8_t *data, size_t size, pxi_refuser *refuser)
{
    if (size < TEXTS_AT)
        return false;
    const uint8_t *at = data + TEXTS_AT;
    char *release = refuser->release.text;
    memcpy (&refuser->id, data + ID_AT, sizeof refuser->id);
    refuser->id = le64toh (refuser->id);
    refuser->is_guest = data[FLAGS_AT] & IS_GUEST;
    refuser->address = pxi_version_decode_address (data + ADDRESS_AT);
    return take_text (&at, data + size, release, PXI_RELEASE_SIZE) && release[0] &&
           !release[strspn (release, RELEASE_CHARACTERS)] &&
           take_text (&at, data + size, refuser->name, sizeof refuser->name);
}

bool pxi_version_decode_refusal (const void *data, size_t size, pxi_refuser *refuser)
{
    const uint8_t *at = data;
    uint16_t header;
    if (size < FLAGS_AT || !pxi_version_read (data, size, &header) || header != PXI_WIRE_REFUSAL)
        return false;
    const uint16_t version = get_16 (at + OWN_AT), own = pxi_own_release.protocol;
    if (get_16 (at + REFUSED_AT) != own || !version || version == own ||
        version == PXI_WIRE_REFUSAL)
        return false;
    *refuser = (pxi_refuser){0};
    if (!take_description (at, size, refuser)) {
        *refuser = (pxi_refuser){0};
        strcpy (refuser->release.text, version == 1 ? "0.7.0 or earlier" : "of an unknown release");
    }
    refuser->release.protocol = version;
    return true;
}

void pxi_version_encode_address (const pxi_address *address, uint8_t to[PXI_WIRE_ADDRESS_SIZE])
{
    to[0] = address->kind;
    put_16 (to + 1, address->port);
    memcpy (to + 3, address->ip, sizeof address->ip);
}

pxi_address pxi_version_decode_address (const uint8_t from[PXI_WIRE_ADDRESS_SIZE])
{
    pxi_address address = {.kind = from[0], .port = get_16 (from + 1)};
    if ((address.kind != 4 && address.kind != 6) || !address.port)
        return (pxi_address){0};
    memcpy (address.ip, from + 3, address.kind == 4 ? 4 : sizeof address.ip);
    return address;
}
