#include "commands/worker/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"
#include "base/print.h"
#include "cli/scratch.h"
#include "commands/protocol/permissions.h"
#include "commands/protocol/table.h"

#define SPOOLED_NS UINT64_C (10000000000) /* a spooled file stays so long after a task named it */

enum { WITNESSES_MAX = 1024, FULL_SIZE = 2 * PATH_MAX };

typedef struct item {
    file_state sent; /* on the submitter; mode 0 = it was not unpacked */
    file_state put;  /* of the copy, before the command */
    file_state now;  /* after the command */
    const char *content;
    permissions had, gets; /* on the submitter, before and after the commit */
    bool lacks_defaults;   /* this host could not give a directory its default ACL */
    /* A private mapping of the first page, with one byte changed. Truncation discards such a page, so it tells
     * appending from rewriting. */
    volatile char *witness;
    uint64_t spooled_ns; /* when a task last named it; 0 = it is no spooled file */
    uint64_t names;      /* of a directory: listing_sum () of what was unpacked into it */
    bool is_settled;     /* no older snapshot has a say */
    bool is_missed;      /* it was missing, and another command may create it */
    bool is_named, is_racy, was_read, is_wanted;
} item;

typedef struct mapping {
    void *bytes;
    size_t size;
} mapping;

struct copy_tree {
    scratch root;
    table items; /* by the submitter's path, parents first */
    table acls;
    bool has_permissions; /* some file has an ACL, or another owner or group */
    text mappings;        /* of fetched files, and witnesses */
    char stale[PATH_MAX]; /* an offered file that has changed; "" = none */

    bool is_persistent;
    uid_t user; /* of new files */
    gid_t group;
    int64_t start_ns; /* by the clock of the file system */
    bool has_atime;   /* reading a file shows in its access time */
};

pthread_rwlock_t copy_starts = PTHREAD_RWLOCK_INITIALIZER;

copy_tree *copy_new (bool is_persistent)
{
    struct stat status;
    struct statvfs disk;
    char pattern[PATH_MAX];
    const char *within = getenv ("TMPDIR");
    copy_tree *made = calloc (1, sizeof *made);
    pxi_format (pattern, sizeof pattern, "%s/command-XXXXXX", within && *within ? within : "/tmp");
    if (!made || !mkdtemp (pattern) || !realpath (pattern, made->root.path) ||
        stat (pattern, &status) != 0) {
        free (made);
        return NULL;
    }
    removexattr (pattern, ACL_DEFAULT); /* that of TMPDIR */
    made->user = status.st_uid;
    made->group = status.st_gid;
    made->is_persistent = is_persistent;
    made->start_ns = file_state_of (&status).ctime_ns;
    made->has_atime = statvfs (pattern, &disk) == 0 && !(disk.f_flag & ST_NOATIME);
    return made;
}

static void unmap_all (copy_tree *in)
{
    const mapping *all = (const void *)in->mappings.bytes;
    for (size_t i = 0; i < in->mappings.size / sizeof *all; i++)
        munmap (all[i].bytes, all[i].size);
    in->mappings.size = 0;
}

void copy_free (copy_tree **of)
{
    if (!*of)
        return;
    unmap_all (*of);
    scratch_remove (&(*of)->root);
    table_clear (&(*of)->items);
    table_clear (&(*of)->acls);
    free ((*of)->mappings.bytes);
    free (*of);
    *of = NULL;
}

const char *copy_root (const copy_tree *of)
{
    return of->root.path;
}

bool copy_is_stale (const copy_tree *of)
{
    return of && *of->stale;
}

bool copy_has (const copy_tree *in, const char *path)
{
    char plain[PATH_MAX];
    size_t size = strlen (path);
    pxi_format (plain, sizeof plain, "%.*s", (int)size - (size && path[size - 1] == '/'), path);
    const item *found = table_find (&in->items, plain);
    return found && (found->put.mode || found->is_named);
}

static char *full_path (const copy_tree *in, const char *path, char full[FULL_SIZE])
{
    pxi_format (full, FULL_SIZE, "%s%s", in->root.path, path);
    return full;
}

/* NULL: the path is in /, or its directory is not known. */
static item *parent_of (const copy_tree *in, const char *path)
{
    char parent[PATH_MAX];
    pxi_format (parent, sizeof parent, "%.*s", (int)(strrchr (path, '/') - path), path);
    return table_find (&in->items, parent);
}

/* ---- unpacking -------------------------------------------------------------------------------- */

static void *map (copy_tree *in, int fd, size_t size, int protection)
{
    const mapping made = {mmap (NULL, size, protection, MAP_PRIVATE, fd, 0), size};
    if (made.bytes == MAP_FAILED)
        return NULL;
    text_add (&in->mappings, (const char *)&made, sizeof made);
    return made.bytes;
}

/* The access time is set to 0, so that even a `relatime` mount records the first read. */
static bool put_file (copy_tree *in, item *to, const char *full, const record *content, int source)
{
    const int64_t second = 1000000000, ns = (to->sent.mtime_ns % second + second) % second;
    const struct timespec times[] = {{0}, {(to->sent.mtime_ns - ns) / second, ns}};
    bool is_program = to->sent.mode & 0111;
    if (is_program)
        pthread_rwlock_wrlock (&copy_starts);
    int fd = open (full, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_put = fd >= 0 && (source >= 0 ? pxi_file_copy (source, 0, PXI_FILE_REST, fd)
                                          : pxi_file_write (fd, content->bytes, content->size));
    /* A mapping keeps the file open for writing, which a program must not be. */
    if (is_put && content->size && !is_program && !in->is_persistent &&
        in->items.n <= WITNESSES_MAX && (to->witness = map (in, fd, 1, PROT_READ | PROT_WRITE)))
        *to->witness ^= 1;
    is_put = pxi_file_close (fd, is_put && fchmod (fd, to->sent.mode & 0777) == 0 &&
                                     futimens (fd, times) == 0);
    if (is_program)
        pthread_rwlock_unlock (&copy_starts);
    to->content = content->bytes;
    return is_put;
}

/* An absolute target is looked up in the private directory if the command names the link. */
static bool put_link (const copy_tree *in, const record *link, const char *full)
{
    char target[FULL_SIZE];
    bool is_inside = link->size && *(const char *)link->bytes == '/' && link->flags & FILE_IS_NAMED;
    pxi_format (target, sizeof target, "%s%.*s", is_inside ? in->root.path : "", (int)link->size,
                (const char *)link->bytes);
    return symlink (target, full) == 0;
}

/* The copy of a default ACL names no users or groups. It only gives new files their modes. */
static bool put_directory (item *made, const char *full)
{
    if (mkdir (full, 0700) != 0)
        return false;
    if (made->had.defaults) {
        acl plain = acl_with_mode (NULL, acl_mode (made->had.defaults));
        made->lacks_defaults = setxattr (full, ACL_DEFAULT, ACL_VALUE (&plain), plain.size, 0) != 0;
    } else {
        removexattr (full, ACL_DEFAULT);
    }
    return chmod (full, (made->sent.mode & 03777) | 0700) == 0;
}

/* Return true if a name is still to be unpacked. Its directory must be one, so no link is followed. */
static bool is_vacant (const copy_tree *in, const char *path)
{
    const item *parent = parent_of (in, path), *known = table_find (&in->items, path);
    return path[1] && !(known && known->is_settled) &&
           (parent ? S_ISDIR (parent->put.mode) : !strchr (path + 1, '/'));
}

/* Unpack a RECORD_FILE. A regular file without content is left out. */
static bool put (copy_tree *in, const record *file, const record *content, int source)
{
    struct stat status;
    char full[FULL_SIZE], name[NAME_MAX + 2];
    mode_t mode = file->state.mode;
    item *made = table_get (&in->items, file->path, sizeof *made),
         *parent = parent_of (in, file->path);
    if (!made)
        return false;
    made->is_named |= (file->flags & FILE_IS_NAMED) != 0;
    made->is_settled = content || (!S_ISREG (mode) && !(file->flags & FILE_IS_HIDDEN));
    if (!S_ISDIR (mode) && !S_ISLNK (mode) && !content) {
        made->is_missed = !mode && file->flags & FILE_WRITES;
        made->is_settled &= !mode; /* not a socket or FIFO */
        return true;
    }
    made->sent = file->state;
    if (!permissions_read (&in->acls, file, &made->had))
        return false;
    made->lacks_defaults = file->flags & FILE_IS_HIDDEN;
    in->has_permissions |=
        file->flags & FILE_HAS_ACL || permissions_chown (0, made->had.owner) || mode & S_ISGID;
    made->is_racy = content && file->flags & FILE_IS_RACY;
    full_path (in, file->path, full);
    bool is_put = content          ? put_file (in, made, full, content, source)
                  : S_ISLNK (mode) ? put_link (in, file, full)
                                   : put_directory (made, full);
    if (!is_put || lstat (full, &status) != 0)
        return false;
    made->put = file_state_of (&status);
    pxi_format (name, sizeof name, "%s", strrchr (file->path, '/'));
    if (parent)
        parent->names += listing_sum (name, strlen (name) + 1);
    return true;
}

/* Replace a RECORD_OFFERED by the content that it stands for, and open that. */
static px_err fetch (copy_tree *in, px_task *task, record *offered, int *fd)
{
    px_file file;
    memcpy (&file, offered->bytes, sizeof file);
    px_err err = px_task_fetch (task, &file, fd, NULL);
    if (err == PX_ESTALE)
        strcpy (in->stale, offered->path);
    if (err != PX_OK)
        return err;
    offered->size = file.size;
    if (in->is_persistent && offered->path[1])
        return PX_OK; /* no log needs the old content */
    offered->bytes = file.size ? map (in, *fd, file.size, PROT_READ) : "";
    return offered->bytes ? PX_OK : PX_EFULL;
}

/* A persistent worker keeps a spooled file as long as tasks name it, and it is the same. */
static void renew_spooled (copy_tree *in, const record *file)
{
    char full[FULL_SIZE];
    uint64_t now_ns = pxi_clock_ns ();
    item *named = table_get (&in->items, file->path, sizeof *named);
    if (named)
        named->spooled_ns = now_ns;
    TABLE_EACH (item, at, &in->items) {
        bool is_old = at == named ? !file_state_holds (&at->sent, &file->state)
                                  : at->spooled_ns && now_ns - at->spooled_ns > SPOOLED_NS;
        if (is_old && at->is_settled)
            at->is_settled = unlink (full_path (in, table_key (at), full)) != 0 && errno != ENOENT;
    }
}

px_err copy_unpack (copy_tree *into, px_task *task, const void *snapshot, size_t size)
{
    record_reader from = records_of (snapshot, size);
    px_err err = PX_OK;
    for (record file, content; err == PX_OK && record_next (&from, &file);) {
        int fd = -1;
        record_reader ahead = from;
        if (into->is_persistent && file.kind == RECORD_FILE && S_ISREG (file.state.mode) &&
            file.flags & FILE_IS_CACHE && !strstr (file.path, "/__pycache__/"))
            renew_spooled (into, &file);
        item *known = table_find (&into->items, file.path);
        if (file.kind == RECORD_OFFERED && !file.path[1]) { /* a pack of further records */
            err = fetch (into, task, &file, &fd);
            err = err == PX_OK ? copy_unpack (into, task, file.bytes, file.size) : err;
            if (into->is_persistent) /* each piece has the pack again */
                unmap_all (into);
        } else if (file.kind == RECORD_FILE && known && known->is_settled) {
            known->is_named |= (file.flags & FILE_IS_NAMED) != 0;
        } else if (file.kind == RECORD_FILE && is_vacant (into, file.path)) {
            bool has_content = S_ISREG (file.state.mode) && record_next (&ahead, &content) &&
                               (content.kind == RECORD_CONTENT || content.kind == RECORD_OFFERED) &&
                               !strcmp (content.path, file.path);
            if (has_content && content.kind == RECORD_OFFERED)
                err = fetch (into, task, &content, &fd);
            if (err == PX_OK && !put (into, &file, has_content ? &content : NULL, fd))
                err = PX_EFULL;
        }
        pxi_descriptor_close (fd);
    }
    return err == PX_OK && from.at != from.end ? px_task_fail (task, "malformed snapshot") : err;
}

/* ---- absolute paths --------------------------------------------------------------------------- */

#define DELIMITERS " \t\n'\"=<>|;&()`,:@"

/* Return true if a text begins with a named path, or with a path below one. */
static bool begins_with_named (const copy_tree *in, const char *at)
{
    char path[PATH_MAX];
    for (size_t size = 1; size < sizeof path && at[size - 1]; size++) {
        if (!strchr ("/" DELIMITERS, at[size]))
            continue;
        memcpy (path, at, size);
        path[size] = '\0';
        const item *found = table_find (&in->items, path);
        if (found && found->is_named)
            return true;
    }
    return false;
}

char *copy_redirect (const copy_tree *in, const char *word)
{
    text made = {0};
    text_add (&made, "", 0);
    for (const char *at = word; *at; at++) {
        if (*at == '/' && (at == word || strchr (DELIMITERS, at[-1])) && begins_with_named (in, at))
            text_put (&made, in->root.path);
        text_add (&made, at, 1);
    }
    return text_end (&made);
}

void copy_restore_paths (const copy_tree *in, int fd)
{
    struct stat status;
    if (fstat (fd, &status) != 0 || !status.st_size)
        return;
    size_t size = (size_t)status.st_size, root_size = strlen (in->root.path);
    char *bytes = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (bytes == MAP_FAILED)
        return;
    char *end = bytes + size,
         *to = memchr (bytes, 0, size) ? NULL : memmem (bytes, size, in->root.path, root_size);
    for (char *at = to, *next; at && at < end; at = next) {
        at += root_size;
        next = memmem (at, (size_t)(end - at), in->root.path, root_size);
        next = next ? next : end;
        to = (char *)memmove (to, at, (size_t)(next - at)) + (next - at);
    }
    off_t left = to ? to - bytes : status.st_size;
    munmap (bytes, size);
    if (left < status.st_size && ftruncate (fd, left) != 0)
        errno = 0; /* a file in memory can always shrink */
}

/* ---- the log ---------------------------------------------------------------------------------- */

/* Return true if a file begins with the content that was unpacked. */
static bool keeps_content (const item *of, int fd)
{
    size_t size = of->put.size;
    char *bytes =
        of->now.size < size ? MAP_FAILED : mmap (NULL, size, PROT_READ, MAP_PRIVATE, fd, 0);
    bool keeps = bytes != MAP_FAILED && !memcmp (bytes, of->content, size);
    if (bytes != MAP_FAILED)
        munmap (bytes, size);
    return keeps;
}

/* In a file system without a disk, stores through a mapping may leave the times unchanged. Set them then. */
static void find_stores (const copy_tree *in, item *of, const char *full)
{
    if (major (of->now.device) || !of->now.size || (in->has_atime && !of->was_read) ||
        !file_state_holds (&of->put, &of->now))
        return;
    int fd = open (full, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (!keeps_content (of, fd))
        of->now.mtime_ns = of->now.ctime_ns = (int64_t)pxi_clock_unix_ns ();
    pxi_descriptor_close (fd);
}

/* Find the state of every name after the command. Sockets and FIFOs end with the command. */
static bool look_at_all (copy_tree *in, char *const *returns)
{
    FTS *all = fts_open ((char *[]){in->root.path, NULL}, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    bool is_read = all != NULL;
    for (const FTSENT *found; is_read && (found = fts_read (all));) {
        const char *path = found->fts_path + strlen (in->root.path);
        int kind = found->fts_info;
        errno = found->fts_errno ? found->fts_errno : ENOMEM;
        is_read = kind != FTS_DNR && kind != FTS_ERR && kind != FTS_NS;
        if (!*path || (kind != FTS_D && kind != FTS_F && kind != FTS_SL))
            continue;
        item *of = table_get (&in->items, path, sizeof *of);
        if (!(is_read = of != NULL))
            break;
        of->now = file_state_of (found->fts_statp);
        of->was_read = kind == FTS_F && found->fts_statp->st_atime;
        mode_t needed = kind == FTS_D ? 0700 : kind == FTS_F ? 0400 : 0;
        if (~of->now.mode & needed)
            chmod (found->fts_path, (of->now.mode & 0777) | needed);
        if (kind == FTS_F)
            find_stores (in, of, found->fts_path);
        bool is_wanted = !returns;
        for (char *const *pattern = returns; !is_wanted && *pattern; pattern++)
            is_wanted = !fnmatch (*pattern, path, FNM_PATHNAME | FNM_LEADING_DIR);
        for (; is_wanted && of && !of->is_wanted; of = parent_of (in, table_key (of)))
            of->is_wanted = true;
    }
    if (all)
        fts_close (all);
    return is_read;
}

typedef enum change { UNCHANGED, ATTRIBUTES, APPENDED, OVERWRITTEN, CHANGED, REPLACED } change;

/* REPLACED also stands for a name that is new or gone. `fd` is the file after the command. */
static change change_of (const item *of, int fd)
{
    size_t size = of->put.size;
    if ((of->put.mode ^ of->now.mode) & S_IFMT)
        return REPLACED;
    if (file_state_holds (&of->put, &of->now))
        return UNCHANGED;
    if (S_ISDIR (of->now.mode))
        return ATTRIBUTES;
    if (S_ISLNK (of->now.mode) || of->put.inode != of->now.inode)
        return REPLACED;
    if (!size || !of->now.size)
        return of->now.size ? CHANGED : size ? OVERWRITTEN : ATTRIBUTES;
    char first = 0;
    bool is_prefix = keeps_content (of, fd);
    bool was_truncated = of->witness && pread (fd, &first, 1, 0) == 1 && *of->witness == first;
    if (was_truncated && *of->witness == (char)(*of->content ^ 1))
        return CHANGED; /* the witness cannot tell */
    if (was_truncated || !is_prefix)
        return was_truncated ? OVERWRITTEN : CHANGED;
    return of->now.size == size                           ? ATTRIBUTES
           : of->witness || of->content[size - 1] == '\n' ? APPENDED
                                                          : CHANGED;
}

static bool flush (text *records, int log)
{
    errno = ENOMEM;
    bool is_written = !records->failed && pxi_file_write (log, records->bytes, records->size);
    records->size = 0;
    return is_written;
}

/* Add what a change relies on. Appending to a file or overwriting it does not rely on its content. */
static void add_reads (const copy_tree *in, const item *of, change how, text *to)
{
    const char *path = table_key (of);
    bool is_blind = how == APPENDED || (in->has_atime && how <= OVERWRITTEN) ||
                    (how == UNCHANGED && !S_ISREG (of->put.mode));

    if (of->was_read || of->is_missed || !is_blind) {
        uint64_t size = of->put.size, n = of->is_racy ? (size + BLOCK_BYTES - 1) / BLOCK_BYTES : 0;
        record_add_head (to, &(record){RECORD_SAW, S_ISREG (of->sent.mode) ? SAW_CONTENT : 0, 0,
                                       of->sent, path, NULL, n * sizeof n});
        for (uint64_t at = 0; n--; at += BLOCK_BYTES) {
            uint64_t sum = pxi_checksum (of->content + at, pxi_min (size - at, BLOCK_BYTES));
            text_add (to, (const char *)&sum, sizeof sum);
        }
    }
    if (how == REPLACED && S_ISDIR (of->put.mode))
        record_add (to, &(record){RECORD_SAW_LISTING, SAW_STRICT, of->names, .path = path});
}

static bool add_change (const copy_tree *in, const item *of, change how, int fd, text *to, int log)
{
    char full[FULL_SIZE], target[FULL_SIZE] = "";
    record made = {RECORD_MKDIR, .path = table_key (of), .state = of->now};
    uint64_t known = how == APPENDED ? of->put.size : 0;
    if (S_ISLNK (of->now.mode)) {
        if (readlink (full_path (in, made.path, full), target, PATH_MAX - 1) <= 0)
            return false;
        size_t root_size = strlen (in->root.path);
        bool is_inside = !strncmp (target, in->root.path, root_size) && target[root_size] == '/';
        made.kind = RECORD_SYMLINK;
        made.bytes = target + (is_inside ? root_size : 0);
        made.size = strlen (made.bytes) + 1;
    }
    if (!S_ISREG (of->now.mode) || how == ATTRIBUTES) {
        made.state.mode |= 0700; /* a directory gets its own mode when it is filled */
        if (how == REPLACED)
            record_add (to, &made);
        return true;
    }
    made.state.mode |= 0200;
    if (how != REPLACED && !(of->put.mode & 0200))
        record_add (to, &(record){RECORD_SET, SET_MODE, .path = made.path, .state = made.state});
    made.kind = RECORD_WRITE;
    made.flags = WRITE_CREATES | (how == APPENDED ? WRITE_APPENDS : WRITE_TRUNCATES);
    record_add (to, &made);
    record_add_head (to, &(record){RECORD_DATA, .path = "/", .size = of->now.size - known});
    return flush (to, log) && pxi_file_copy (fd, (off_t)known, (off_t)(of->now.size - known), log);
}

static void add_attributes (const copy_tree *in, const item *of, change how, text *to)
{
    const file_state *now = &of->now;
    mode_t owner = S_ISDIR (now->mode) ? 0700 : how == ATTRIBUTES ? 0 : 0200;
    bool is_written = now->mtime_ns >= in->start_ns && now->mtime_ns <= now->ctime_ns;
    uint32_t flags =
        ~now->mode & owner || (how != REPLACED && now->mode != of->put.mode) ? SET_MODE : 0;
    if (S_ISREG (now->mode) && (how != ATTRIBUTES || now->mtime_ns != of->put.mtime_ns))
        flags |= is_written ? SET_WRITTEN : SET_MTIME;
    if (flags && !S_ISLNK (now->mode))
        record_add (to, &(record){RECORD_SET, flags, .path = table_key (of), .state = *now});
}

/* Return true if the command may have moved or copied `old` with its attributes, or replaced it, to make `made`. */
static bool may_stem_from (const copy_tree *in, const item *made, const item *old)
{
    const int64_t ns = made->now.mtime_ns, old_ns = old->put.mtime_ns;
    bool is_moved = made->now.inode == old->put.inode,
         is_dated = (ns == old_ns || ns == old_ns - old_ns % 1000000000) &&
                    (ns < in->start_ns || ns != made->now.ctime_ns);
    return !((made->now.mode ^ old->put.mode) & S_IFMT) && (made == old || is_moved || is_dated);
}

/* Return true if the command has given a file an owner, a group or an ACL. */
static bool has_own_permissions (const copy_tree *in, const item *of)
{
    char full[FULL_SIZE];
    struct stat status;
    acl found;
    if (lstat (full_path (in, table_key (of), full), &status) != 0 || status.st_uid != in->user ||
        (status.st_gid != in->group && status.st_gid != getegid ()) ||
        lgetxattr (full, ACL_ACCESS, NULL, 0) > ACL_PLAIN_SIZE)
        return true;
    if (!S_ISDIR (status.st_mode) || of->lacks_defaults)
        return false;
    ssize_t size = lgetxattr (full, ACL_DEFAULT, ACL_VALUE (&found), ACL_SIZE_MAX);
    found.size = (uint32_t)size;
    return of->gets.defaults
               ? size != ACL_PLAIN_SIZE || acl_mode (&found) != acl_mode (of->gets.defaults)
               : size > 0;
}

/* The copies have neither the groups nor the ACLs of their originals. Return true if the commit still gives a file
 * those of a local run. Its directory has been examined before. */
static bool keeps_permissions (const copy_tree *in, item *of)
{
    const item *parent = parent_of (in, table_key (of));
    bool is_new = (of->put.mode ^ of->now.mode) & S_IFMT ||
                  (!S_ISDIR (of->now.mode) && of->put.inode != of->now.inode);
    of->gets = is_new && parent
                   ? permissions_inherit (&parent->gets, parent->now.mode, of->now.mode)
                   : of->had;
    if (!of->now.mode || !of->is_wanted ||
        (!S_ISDIR (of->now.mode) && file_state_holds (&of->put, &of->now)))
        return true;
    if ((is_new && parent && parent->lacks_defaults) || has_own_permissions (in, of))
        return false;
    if (!in->has_permissions || (!is_new && S_ISDIR (of->now.mode)))
        return true;
    TABLE_EACH (const item, old, &in->items) {
        if (may_stem_from (in, of, old) &&
            ((of->now.inode == old->put.inode
                  ? old->had.owner
                  : permissions_chown (of->gets.owner, old->had.owner)) != of->gets.owner ||
             !acl_matches (of->gets.access, old->had.access) ||
             !acl_equals (of->gets.defaults, old->had.defaults)))
            return false;
    }
    return true;
}

/* The parts of a log. The last two are written in reverse, so that a directory follows its files. */
typedef enum part { READS, CHANGES, REMOVALS, SETTINGS } part;

static bool add_part (const copy_tree *in, const item *of, part which, text *to, int log)
{
    char full[FULL_SIZE];
    int fd = -1;
    if (S_ISREG (of->now.mode) && !file_state_holds (&of->put, &of->now) &&
        (fd = open (full_path (in, table_key (of), full), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)) < 0)
        return false;
    change how = of->is_wanted ? change_of (of, fd) : UNCHANGED;
    bool is_added = true;
    if (which == READS && (of->is_settled || how != UNCHANGED))
        add_reads (in, of, how, to);
    else if (which == REMOVALS && how == REPLACED && of->put.mode)
        /* The command may have synced its output before it removed its input. */
        record_add (to, &(record){RECORD_REMOVE,
                                  S_ISDIR (of->put.mode) ? REMOVE_DIRECTORY : CHANGE_IS_SYNCED,
                                  .path = table_key (of)});
    else if (which == CHANGES && how != UNCHANGED && of->now.mode)
        is_added = add_change (in, of, how, fd, to, log);
    else if (which == SETTINGS && how != UNCHANGED && of->now.mode)
        add_attributes (in, of, how, to);
    pxi_descriptor_close (fd);
    return is_added;
}

bool copy_collect (copy_tree *from, char *const *returns, int log)
{
    static const part parts[] = {READS, REMOVALS, CHANGES, SETTINGS};
    text records = {0};
    if (*from->stale)
        record_add (&records, &(record){RECORD_ABORT, ABORT_CHANGED, .path = from->stale});
    bool is_done = *from->stale || look_at_all (from, returns);
    item **all = calloc (from->items.n + 1, sizeof (item *));
    size_t n = 0;
    for (item *at = NULL; all && !*from->stale && (at = table_next (&from->items, at));) {
        at->is_wanted |= !returns;
        all[n++] = at;
        if (is_done && !keeps_permissions (from, at)) {
            record_add (&records, &(record){RECORD_ABORT, ABORT_OWNER, .path = table_key (at)});
            n = 0;
            break;
        }
    }
    for (const part *which = parts; which < parts + 4; which++) {
        for (size_t i = 0; is_done && i < n; i++)
            is_done =
                add_part (from, all[*which >= REMOVALS ? n - 1 - i : i], *which, &records, log);
    }
    is_done = is_done && all && flush (&records, log);
    free (records.bytes);
    free (all);
    return is_done;
}
