#include "commands/policy/permissions.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/xattr.h>

#include <sodium/utils.h>

enum { USER = 1, GROUP = 4, MASK = 16, OTHER = 32 }; /* tags */

static const acl PLAIN = {
    ACL_PLAIN_SIZE, 2, {{USER, 0, UINT32_MAX}, {GROUP, 0, UINT32_MAX}, {OTHER, 0, UINT32_MAX}}};

bool permissions_add_acls (text *to, const char *path)
{
    for (int i = 0; i < 2; i++) {
        acl found;
        ssize_t size =
            lgetxattr (path, i ? ACL_DEFAULT : ACL_ACCESS, ACL_VALUE (&found), ACL_SIZE_MAX);
        if (size < 0 && errno == ERANGE)
            return false;
        found.size = size < 0 ? 0 : (uint32_t)size;
        text_add (to, (const char *)&found, sizeof found.size + found.size);
    }
    return true;
}

static bool read_acl (table *pool, record_reader *from, const acl **read)
{
    uint8_t digest[BLOCK_DIGEST_SIZE];
    char key[2 * sizeof digest + 1];
    uint32_t size;
    const char *begin = from->at;
    size_t left = (size_t)(from->end - begin);
    if (left < sizeof size)
        return false;
    memcpy (&size, begin, sizeof size);
    if (size > ACL_SIZE_MAX || size > left - sizeof size)
        return false;
    from->at += sizeof size + size;
    if (!size)
        return true;
    block_digest (begin, sizeof size + size, digest);
    acl *kept =
        table_get (pool, sodium_bin2hex (key, sizeof key, digest, sizeof digest), sizeof *kept);
    if (kept)
        *read = memcpy (kept, begin, sizeof size + size);
    return kept != NULL;
}

bool permissions_read (table *pool, const record *file, permissions *read)
{
    record_reader from = records_of (file->bytes, file->size);
    *read = (permissions){.owner = file->offset};
    return !(file->flags & FILE_HAS_ACL) ||
           (read_acl (pool, &from, &read->access) && read_acl (pool, &from, &read->defaults));
}

permissions permissions_inherit (const permissions *parent, mode_t parent_mode, mode_t type)
{
    const acl *given = S_ISLNK (type) ? NULL : parent->defaults;
    return (permissions){parent_mode & S_ISGID ? parent->owner & ~OWNER_OTHER_USER : 0,
                         given && given->size > PLAIN.size ? given : NULL,
                         S_ISDIR (type) ? given : NULL};
}

uint64_t permissions_chown (uint64_t owner, uint64_t wanted)
{
    return wanted & OWNER_NOT_MEMBER ? owner : wanted;
}

/* Return the position of an entry's rights in the mode; -1 = none. */
static int shift_of (const acl *in, size_t i)
{
    uint16_t tag = in->entries[i].tag, group = in->size > PLAIN.size ? MASK : GROUP;
    return tag == USER ? 6 : tag == group ? 3 : tag == OTHER ? 0 : -1;
}

mode_t acl_mode (const acl *of)
{
    mode_t mode = 0;
    for (size_t i = 0; i < of->size / sizeof *of->entries; i++) {
        int shift = shift_of (of, i);
        if (shift >= 0)
            mode |= (of->entries[i].rights & 7U) << shift;
    }
    return mode;
}

acl acl_with_mode (const acl *of, mode_t mode)
{
    acl made = of ? *of : PLAIN;
    for (size_t i = 0; i < made.size / sizeof *made.entries; i++) {
        int shift = shift_of (&made, i);
        if (shift >= 0)
            made.entries[i].rights = mode >> shift & 7;
    }
    return made;
}

bool acl_equals (const acl *one, const acl *other)
{
    return one == other || (one && other && !memcmp (one, other, sizeof one->size + one->size));
}

bool acl_matches (const acl *one, const acl *other)
{
    if (one == other)
        return true;
    const acl left = acl_with_mode (one, 0), right = acl_with_mode (other, 0);
    return acl_equals (&left, &right);
}
