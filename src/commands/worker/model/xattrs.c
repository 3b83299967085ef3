/* Extended attributes in the user namespace. Programs often try them on a temporary file, to learn what the file system
 * supports. So new files can have them, but a log cannot: the command aborts if such a file remains in the end. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "commands/protocol/detached.h"
#include "commands/worker/model/state.h"

#define USER "user."

static bool is_in (const char *key, const char *space)
{
    return !strncmp (key, space, strlen (space));
}

/* The attributes of a node are blocks (block_add ()), each with a key, a NUL byte and the value. Return the block of a
 * key; NULL = none. */
static const char *find (const node *of, const char *key, uint64_t *size)
{
    record_reader rest = records_of (of->xattrs.bytes, of->xattrs.size);
    const char *one;
    while ((one = block_next (&rest.at, rest.end, size)) && strcmp (one, key))
        continue;
    return one;
}

/* The submitter sends no attributes, and nearly all files have none. The kernel itself asks for security.capability. */
static int check (file_model *in, const node *of, const char *key, uint32_t right)
{
    if ((of->flags & FILE_HAS_XATTRS) && !is_in (key, "security."))
        return model_abort_at (in, ABORT_UNSUPPORTED, of, NULL);
    return !is_in (key, USER) ? 0 : !(of->flags & right) ? EACCES : key[strlen (USER)] ? 0 : EINVAL;
}

int xattrs_get (file_model *in, const node *of, const char *key, text *value)
{
    uint64_t size;
    int error = check (in, of, key, FILE_MAY_READ);
    const char *found = error ? NULL : find (of, key, &size);
    if (found)
        text_add (value, found + strlen (key) + 1, size - strlen (key) - 1);
    return error ? error : found ? 0 : ENODATA;
}

int xattrs_list (file_model *in, const node *of, text *keys)
{
    uint64_t size;
    record_reader rest = records_of (of->xattrs.bytes, of->xattrs.size);
    if (of->permissions.access)
        text_push (keys, ACL_ACCESS);
    if (of->permissions.defaults)
        text_push (keys, ACL_DEFAULT);
    for (const char *one; (one = block_next (&rest.at, rest.end, &size));)
        text_push (keys, one);
    return check (in, of, "", 0);
}

/* `value` NULL removes the attribute. */
static int replace (file_model *in, node *of, const char *key, const char *value, size_t value_size)
{
    text all = {0}, added = {0};
    uint64_t size;
    record_reader rest = records_of (of->xattrs.bytes, of->xattrs.size);
    for (const char *one; (one = block_next (&rest.at, rest.end, &size));) {
        if (strcmp (one, key))
            block_add (&all, one, size);
    }
    if (value) {
        text_push (&added, key);
        text_add (&added, value, value_size);
    }
    if (added.size)
        block_add (&all, added.bytes, added.size);
    free (added.bytes);
    free (of->xattrs.bytes);
    of->xattrs = all;
    errno = ENOMEM;
    return all.failed || added.failed ? model_fail (in) : 0;
}

/* `cp -p` and `sed -i` first try to set a plain mode as an ACL of three entries, and then call chmod (). */
int xattrs_set (file_model *in, node *of, const char *key, const char *value, size_t size,
                int flags)
{
    if (!strcmp (key, ACL_ACCESS) && size <= ACL_PLAIN_SIZE)
        return EOPNOTSUPP;
    if (!of->is_new || !is_in (key, USER))
        return model_abort_at (in, ABORT_UNSUPPORTED, of, NULL);
    int error = check (in, of, key, FILE_MAY_WRITE);
    if (!error && (flags & (find (of, key, &(uint64_t){0}) ? XATTR_CREATE : XATTR_REPLACE)))
        error = flags & XATTR_CREATE ? EEXIST : ENODATA;
    return error ? error : replace (in, of, key, size ? value : "", size);
}

int xattrs_remove (file_model *in, node *of, const char *key)
{
    int error = check (in, of, key, FILE_MAY_WRITE);
    return error                            ? error
           : find (of, key, &(uint64_t){0}) ? replace (in, of, key, NULL, 0)
                                            : ENODATA;
}
