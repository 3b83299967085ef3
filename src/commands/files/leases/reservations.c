/* Reserved directories. mkdir () may be a lock or a claim on a piece of work, so only one command may succeed with it.
 * The first attempt reserves the name, and other commands see a directory there. It is not on the disk: the commit of
 * the first attempt validates and creates it, and the commits of the others wait for that. */
#include <string.h>

#include "commands/files/rules.h"
#include "commands/files/leases/state.h"

enum { PATHS_SIZE_MAX = 64 << 10 /* of each list of an attempt */, HOPS_MAX = 8 };

#define EACH_RECORD(one, list)                                                                     \
    for (record_reader from = records_of ((list).bytes, (list).size); record_next (&from, &(one));)

/* Return the lease of another command that has reserved a path, and its record. NULL = none. */
static lease *find_owner (const leases *all, uint64_t serial, const char *path, record *found)
{
    PXI_LIST_EACH_OF (lease, at, in_all, &all->all) {
        EACH_RECORD (*found, at->reserved)
        {
            if (at->serial != serial && !strcmp (found->path, path))
                return at;
        }
    }
    return NULL;
}

/* Remove a path from a list, with all paths below it. */
static void remove_tree (text *list, const char *path)
{
    size_t size = 0;
    record one;
    record_reader from = records_of (list->bytes, list->size);
    for (const char *at = from.at; record_next (&from, &one); at = from.at) {
        if (path_is_within (one.path, path))
            continue;
        memmove (list->bytes + size, at, (size_t)(from.at - at));
        size += (size_t)(from.at - at);
    }
    list->size = size;
}

static void add_path (text *list, const record *request)
{
    record one = *request;
    one.size = 0;
    if (list->size < PATHS_SIZE_MAX)
        record_add (list, &one);
    list->size = list->failed ? 0 : list->size;
}

/* Add a reserved directory, unless the name has appeared on the disk. */
static void show (facts *with, const record *reserved)
{
    const fact now = facts_look (with, reserved->path);
    if (now.state.mode || !(now.flags & FILE_WRITES))
        return;
    record told = {.kind = RECORD_FILE,
                   .flags = FILE_READS | FILE_WRITES | FILE_TAKES_NEW | FILE_MAY_READ |
                            FILE_MAY_WRITE | FILE_MAY_EXECUTE | FILE_IS_OWNED | FILE_IS_RESERVED,
                   .offset = reserved->offset,
                   .state = reserved->state,
                   .path = reserved->path};
    told.state.mode = S_IFDIR | (told.state.mode & 07777);
    record_add (with->to, &told);
}

void reservations_serve (leases *all, lease *of, facts *with, const record *request)
{
    record other;
    if (request->flags == RESERVATION_AWAITS) {
        add_path (&of->awaited, request);
    } else if (request->flags == RESERVATION_ENDS) {
        remove_tree (&of->reserved, request->path);
        remove_tree (&of->awaited, request->path);
    } else if (find_owner (all, of->serial, request->path, &other)) {
        show (with, &other);
    } else if (rules_judge (with->command, request->path, 0) & ALLOWS_WRITE) {
        add_path (&of->reserved, request);
    }
}

/* Collect the paths that a reply calls missing, and the directories that it lists. */
static void index_reply (record_reader reply, table *missing, table *listed)
{
    for (record told; record_next (&reply, &told);) {
        if (told.kind == RECORD_LISTING)
            table_get (listed, told.path, 1);
        else if ((told.kind == RECORD_FILE || told.kind == RECORD_CHANGED) && !told.state.mode)
            table_get (missing, told.path, 1);
    }
}

void reservations_show (leases *all, uint64_t serial, facts *with, size_t begin)
{
    char parent[PATH_MAX];
    table missing = {0}, listed = {0};
    record reserved;
    if (!PXI_LIST_FIND (const lease, at, in_all, &all->all,
                        at->serial != serial && at->reserved.size))
        return;
    index_reply (records_of (with->to->bytes + begin, with->to->size - begin), &missing, &listed);
    PXI_LIST_EACH_OF (const lease, at, in_all, &all->all) {
        EACH_RECORD (reserved, at->reserved)
        {
            path_parent (reserved.path, parent);
            if (at->serial != serial &&
                (table_find (&missing, reserved.path) || table_find (&listed, parent)))
                show (with, &reserved);
        }
    }
    table_clear (&missing);
    table_clear (&listed);
}

/* Return the owner of the first reservation that an attempt waits for; NULL = none. */
static const lease *find_awaited (const leases *all, const lease *of)
{
    record awaited, reserved;
    struct stat status;
    EACH_RECORD (awaited, of->awaited)
    {
        const lease *owner = find_owner (all, of->serial, awaited.path, &reserved);
        if (owner && lstat (awaited.path, &status) != 0)
            return owner;
    }
    return NULL;
}

/* If attempts wait for each other, the last one to finish gives up. */
bool reservations_are_pending (const leases *all, const lease *of)
{
    const lease *first = find_awaited (all, of), *next = first;
    for (int i = 0; i < HOPS_MAX && next && next != of; i++)
        next = find_awaited (all, next);
    return first && next != of;
}

void reservations_revoke (leases *all, const lease *of)
{
    record awaited, reserved;
    EACH_RECORD (awaited, of->awaited)
    {
        lease *owner = find_owner (all, of->serial, awaited.path, &reserved);
        if (owner)
            remove_tree (&owner->reserved, awaited.path);
    }
}
