#include "commands/files/attributes.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fnmatch.h>
#include <string.h>
#include <sys/xattr.h>

#include "commands/policy/permissions.h"

enum { NAMES_MAX = 1024, NFS4_PLAIN_MAX = 512 /* bytes; a plain ACL has at most six entries */ };
enum { NFS4_INHERITS = 1 | 2 /* the flags of an entry that new files or directories get */ };

static bool matches_any (const char *const *patterns, const char *name)
{
    while (*patterns && fnmatch (*patterns, name, 0) != 0)
        patterns++;
    return *patterns != NULL;
}

/* Lustre shows the names in "trusted" to root. */
bool attributes_is_layout (const char *name)
{
    static const char *const patterns[] = {"lustre.*",    "trusted.lov",    "trusted.lm[av]",
                                           "trusted.dmv", "trusted.link",   "trusted.som",
                                           "trusted.hsm", "trusted.projid", NULL};
    return matches_any (patterns, name);
}

static uint32_t word_at (const char *bytes)
{
    uint32_t word;
    memcpy (&word, bytes, sizeof word);
    return ntohl (word);
}

static bool is_plain_principal (const char *name, size_t size)
{
    static const char *const plain[] = {"OWNER@", "GROUP@", "EVERYONE@"};
    for (size_t i = 0; i < sizeof plain / sizeof *plain; i++) {
        if (size == strlen (plain[i]) && !memcmp (name, plain[i], size))
            return true;
    }
    return false;
}

/* The value is XDR (RFC 7530): a count, and for each entry a type, flags, rights and a padded name. */
bool attributes_is_plain_nfs4 (const void *value, size_t size)
{
    enum { WORD = 4, FLAGS = WORD, NAME_SIZE = 3 * WORD, NAME = 4 * WORD };
    const char *bytes = value;
    size_t at = WORD;
    for (uint32_t n = size >= WORD ? word_at (bytes) : 0; n; n--) {
        const size_t n_name = at + NAME <= size ? word_at (bytes + at + NAME_SIZE) : SIZE_MAX;
        if (n_name > size || at + NAME + n_name > size ||
            (word_at (bytes + at + FLAGS) & NFS4_INHERITS) ||
            !is_plain_principal (bytes + at + NAME, n_name))
            return false;
        at += NAME + (n_name + WORD - 1) / WORD * WORD;
    }
    return at == size;
}

/* The NFS client lists these names whenever the server supports them, even if it has no value. */
static bool is_plain_acl (const char *path, const char *name)
{
    char value[NFS4_PLAIN_MAX];
    if (!strcmp (name, "system.nfs4_sacl") || !strcmp (name, "system.nfs4_dacl"))
        return true; /* audit entries, and another view of system.nfs4_acl */
    if (strcmp (name, "system.nfs4_acl") != 0)
        return false;
    const ssize_t size = lgetxattr (path, name, value, sizeof value);
    return size < 0 ? errno == ENODATA || errno == EOPNOTSUPP
                    : !size || attributes_is_plain_nfs4 (value, (size_t)size);
}

uint32_t attributes_of (const char *path)
{
    char names[NAMES_MAX];
    uint32_t flags = 0;
    const ssize_t size = llistxattr (path, names, sizeof names);
    if (size < 0)
        return errno == ERANGE ? FILE_HAS_XATTRS | FILE_HAS_ACL : 0;
    for (const char *name = names; name < names + size; name += strlen (name) + 1) {
        if (!strcmp (name, ACL_ACCESS) || !strcmp (name, ACL_DEFAULT))
            flags |= FILE_HAS_ACL;
        else if (strncmp (name, "security.", strlen ("security.")) != 0 &&
                 !attributes_is_layout (name) && !is_plain_acl (path, name))
            flags |= FILE_HAS_XATTRS;
    }
    return flags;
}
