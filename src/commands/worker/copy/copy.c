/* The private directory: unpacking snapshots, redirecting absolute paths, and finding what the command has changed. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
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
#include "commands/worker/copy/state.h"

#define SPOOLED_NS UINT64_C (10000000000) /* a spooled file stays so long after a task named it */

enum { WITNESSES_MAX = 1024 };

typedef struct mapping {
    void *bytes;
    size_t size;
} mapping;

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
    made->root_size = strlen (made->root.path);
    made->listener = -1;
    made->user = status.st_uid;
    made->group = status.st_gid;
    made->is_persistent = is_persistent;
    made->start_ns = file_state_of (&status).ctime_ns;
    made->collected_ns = pxi_clock_ns ();
    made->has_atime = statvfs (pattern, &disk) == 0 && !(disk.f_flag & ST_NOATIME);
    return made;
}

void copy_unmap_all (copy_tree *in)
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
    tracer_end (&(*of)->tracer);
    copy_unmap_all (*of);
    scratch_remove (&(*of)->root);
    pxi_descriptor_close ((*of)->listener);
    fetch_forget (*of);
    TABLE_EACH (item, at, &(*of)->items)
        free (at->sums.bytes);
    transaction_clear_listings (&(*of)->shown);
    table_clear (&(*of)->items);
    table_clear (&(*of)->absent);
    table_clear (&(*of)->own);
    table_clear (&(*of)->chowned);
    table_clear (&(*of)->warnings);
    table_clear (&(*of)->acls);
    free ((*of)->mappings.bytes);
    free (*of);
    *of = NULL;
}

const char *copy_root (const copy_tree *of)
{
    return of->root.path;
}

void copy_observe (copy_tree *of, const copy_plan *plan)
{
    of->is_observed = true;
    of->plan = *plan;
}

bool copy_is_observed (const copy_tree *of)
{
    return of && of->is_observed;
}

bool copy_is_aborted (const copy_tree *of)
{
    return of && *of->aborted;
}

const char *copy_obstacle (const copy_tree *of)
{
    return *of->aborted && of->cause != ABORT_CHANGED && !of->has_spooled ? of->aborted : NULL;
}

bool copy_is_outdated (const copy_tree *of)
{
    return of->is_outdated;
}

bool copy_is_idle (const copy_tree *of)
{
    return !of || (!of->is_used && !tracer_has_failed (&of->tracer));
}

static bool is_named (const copy_tree *in, const char *path)
{
    const item *found = table_find (&in->items, path);
    const fact *told = table_find (&in->facts, path);
    return in->is_observed ? told && told->is_named : found && found->is_named;
}

bool copy_has (const copy_tree *in, const char *path)
{
    char plain[PATH_MAX];
    size_t size = strlen (path);
    pxi_format (plain, sizeof plain, "%.*s", (int)size - (size && path[size - 1] == '/'), path);
    const item *found = table_find (&in->items, plain);
    const fact *told = table_find (&in->facts, plain);
    return (found && found->put.mode) || (told && told->file.state.mode) || is_named (in, plain);
}

char *copy_full_path (const copy_tree *in, const char *path, char full[FULL_SIZE])
{
    pxi_format (full, FULL_SIZE, "%s%s", in->root.path, path);
    return full;
}

item *copy_parent_of (const copy_tree *in, const char *path)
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

file_state copy_state_of (const char *full)
{
    struct stat status;
    return lstat (full, &status) == 0 ? file_state_of (&status) : (file_state){0};
}

struct timespec copy_time_of (int64_t ns)
{
    const int64_t second = 1000000000, rest = (ns % second + second) % second;
    return (struct timespec){(ns - rest) / second, rest};
}

bool copy_set_time (const char *full, int64_t mtime_ns)
{
    return utimensat (AT_FDCWD, full, (struct timespec[]){{0, UTIME_OMIT}, copy_time_of (mtime_ns)},
                      AT_SYMLINK_NOFOLLOW) == 0;
}

int64_t copy_begin_naming (const copy_tree *in, const char *path)
{
    char full[FULL_SIZE];
    *strrchr (copy_full_path (in, path, full), '/') = '\0';
    return file_state_at (full).mtime_ns;
}

void copy_end_naming (const copy_tree *in, const char *path, int64_t mtime_ns, int n_directories)
{
    char full[FULL_SIZE];
    item *parent = copy_parent_of (in, path);
    if (!parent)
        return;
    copy_set_time (copy_full_path (in, table_key (parent), full), mtime_ns);
    parent->n_subdirectories += (uint32_t)n_directories;
}

/* The access time is set to 0, so that even a `relatime` mount records the first read. */
static bool put_file (copy_tree *in, item *to, const char *full, const record *content, int source)
{
    const struct timespec times[] = {{0}, copy_time_of (to->sent.mtime_ns)};
    bool is_program = to->sent.mode & 0111;
    if (is_program)
        pthread_rwlock_wrlock (&copy_starts);
    int fd = open (full, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_put = fd >= 0 && (in->is_observed ? ftruncate (fd, (off_t)to->sent.size) == 0
                              : source >= 0   ? pxi_file_copy (source, 0, PXI_FILE_REST, fd)
                                              : pxi_file_write (fd, content->bytes, content->size));
    /* A mapping keeps the file open for writing, which a program must not be. */
    if (is_put && content->size && !is_program && !in->is_persistent && !in->is_observed &&
        in->items.n <= WITNESSES_MAX && (to->witness = map (in, fd, 1, PROT_READ | PROT_WRITE)))
        *to->witness ^= 1;
    is_put = pxi_file_close (fd, is_put && fchmod (fd, to->sent.mode & 0777) == 0 &&
                                     futimens (fd, times) == 0);
    if (is_program)
        pthread_rwlock_unlock (&copy_starts);
    to->content = content->bytes;
    return is_put;
}

/* An absolute target is looked up in the private directory if the command names the link, or is observed. */
static bool put_link (const copy_tree *in, const record *link, const char *full)
{
    char target[FULL_SIZE];
    bool is_inside =
        link->size && *(const char *)link->bytes == '/' &&
        (in->is_observed ? !host_is_system (in, link->bytes) : link->flags & FILE_IS_NAMED);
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
    const item *parent = copy_parent_of (in, path), *known = table_find (&in->items, path);
    return path[1] && !(known && known->is_settled) &&
           (parent ? S_ISDIR (parent->put.mode) : !strchr (path + 1, '/'));
}

bool copy_put (copy_tree *in, const record *file, const record *content, int source)
{
    char full[FULL_SIZE], name[NAME_MAX + 2];
    mode_t mode = file->state.mode;
    item *made = table_get (&in->items, file->path, sizeof *made),
         *parent = copy_parent_of (in, file->path);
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
    made->flags = file->flags;
    if (!permissions_read (&in->acls, file, &made->had))
        return false;
    made->lacks_defaults = file->flags & FILE_IS_HIDDEN;
    in->has_permissions |=
        file->flags & FILE_HAS_ACL || permissions_chown (0, made->had.owner) || mode & S_ISGID;
    made->is_racy = content && file->flags & FILE_IS_RACY;
    copy_full_path (in, file->path, full);
    const int64_t parents_ns = copy_begin_naming (in, file->path);
    bool is_put = content          ? put_file (in, made, full, content, source)
                  : S_ISLNK (mode) ? put_link (in, file, full)
                                   : put_directory (made, full);
    if (!is_put || (!content && !copy_set_time (full, file->state.mtime_ns)) ||
        !(made->put = copy_state_of (full)).mode)
        return false;
    copy_end_naming (in, file->path, parents_ns, S_ISDIR (mode));
    made->n_subdirectories = 0;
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
        copy_abort (in, ABORT_CHANGED, offered->path);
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
            at->is_settled =
                unlink (copy_full_path (in, table_key (at), full)) != 0 && errno != ENOENT;
    }
}

px_err copy_unpack (copy_tree *into, px_task *task, const void *snapshot, size_t size)
{
    record_reader from = records_of (snapshot, size);
    px_err err = PX_OK;
    for (record file, content; err == PX_OK && record_next (&from, &file);) {
        int fd = -1;
        record_reader ahead = from;
        if (into->is_persistent && !into->is_observed && file.kind == RECORD_FILE &&
            S_ISREG (file.state.mode) && file.flags & FILE_IS_CACHE &&
            !strstr (file.path, "/__pycache__/"))
            renew_spooled (into, &file);
        item *known = table_find (&into->items, file.path);
        if (file.kind == RECORD_OFFERED && !file.path[1]) { /* a pack of further records */
            err = fetch (into, task, &file, &fd);
            err = err == PX_OK ? copy_unpack (into, task, file.bytes, file.size) : err;
            if (into->is_persistent && !into->is_observed) /* each piece has the pack again */
                copy_unmap_all (into);
        } else if (into->is_observed) {
            err = fetch_learn (into, &file) ? PX_OK : PX_EFULL;
        } else if (file.kind == RECORD_FILE && known && known->is_settled) {
            known->is_named |= (file.flags & FILE_IS_NAMED) != 0;
        } else if (file.kind == RECORD_FILE && is_vacant (into, file.path)) {
            bool has_content = S_ISREG (file.state.mode) && record_next (&ahead, &content) &&
                               (content.kind == RECORD_CONTENT || content.kind == RECORD_OFFERED) &&
                               !strcmp (content.path, file.path);
            if (has_content && content.kind == RECORD_OFFERED)
                err = fetch (into, task, &content, &fd);
            if (err == PX_OK && !copy_put (into, &file, has_content ? &content : NULL, fd))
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
        if (is_named (in, path))
            return true;
    }
    return false;
}

/* Return true if a path may begin at this position of a word. For an observed command it may follow an option, as in
 * -o/tmp/x. */
static bool may_begin_path (const copy_tree *in, const char *word, const char *at)
{
    if (in->is_observed && at - word >= 2 && at[-2] == '-' && isalpha ((unsigned char)at[-1]))
        at -= 2;
    return at == word || strchr (DELIMITERS, at[-1]);
}

char *copy_redirect (const copy_tree *in, const char *word)
{
    text made = {0};
    text_add (&made, "", 0);
    for (const char *at = word; *at; at++) {
        if (*at == '/' && may_begin_path (in, word, at) && begins_with_named (in, at))
            text_put (&made, in->root.path);
        text_add (&made, at, 1);
    }
    return text_end (&made);
}

char *copy_redirect_list (const copy_tree *in, const char *list, bool takes_all)
{
    char part[PATH_MAX];
    text made = {0};
    text_add (&made, "", 0);
    for (size_t size;; list += size + 1) {
        size = strcspn (list, ":");
        pxi_format (part, sizeof part, "%.*s", (int)size, list);
        if (*part == '/' && !host_is_system (in, part) && !is_within (part, in->root.path) &&
            (takes_all || is_within (part, in->plan.home) ||
             is_within (part, in->plan.place->home)))
            text_put (&made, in->root.path);
        text_add (&made, list, size + (list[size] != '\0'));
        if (!list[size])
            return text_end (&made);
    }
}

/* Without a retry, a program that this host has at the same path is meant to be the host's. */
char *copy_redirect_program (const copy_tree *in, const char *word)
{
    const bool is_users = in->is_observed && *word == '/' && !strchr (word, ':') &&
                          (in->plan.may_retry || access (word, X_OK) != 0);
    return is_users ? copy_redirect_list (in, word, true) : copy_redirect (in, word);
}

/* Remove the private directory from the paths in a file after its first `kept` bytes. False: the file is binary, and
 * still has such a path. */
static bool restore_paths (const copy_tree *in, int fd, uint64_t kept)
{
    struct stat status;
    if (fstat (fd, &status) != 0 || (uint64_t)status.st_size <= kept)
        return true;
    size_t size = (size_t)status.st_size, root_size = strlen (in->root.path);
    char *bytes = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (bytes == MAP_FAILED)
        return true;
    char *end = bytes + size, *to = memmem (bytes + kept, size - kept, in->root.path, root_size);
    const bool is_binary = to && memchr (bytes + kept, 0, size - kept);
    to = is_binary ? NULL : to;
    for (char *at = to, *next; at && at < end; at = next) {
        at += root_size;
        next = memmem (at, (size_t)(end - at), in->root.path, root_size);
        next = next ? next : end;
        to = (char *)memmove (to, at, (size_t)(next - at)) + (next - at);
    }
    off_t left = to ? to - bytes : status.st_size;
    munmap (bytes, size);
    if (left < status.st_size && ftruncate (fd, left) != 0)
        errno = 0; /* a file can always shrink */
    return !is_binary;
}

/* A result with the private directory in it differs from that of a local run. */
static void refuse_private_path (copy_tree *in, const char *path)
{
    if (in->plan.may_retry)
        copy_abort (in, ABORT_PRIVATE_PATH, path);
    else
        host_warn (in, COMMAND_WARNS_OF_PRIVATE_PATH, path);
}

void copy_restore_paths (copy_tree *in, int fd)
{
    if (!restore_paths (in, fd, 0) && in->is_observed)
        refuse_private_path (in, "/dev/stdout");
}

void copy_check_streamed (copy_tree *in, int fd)
{
    struct stat status;
    const size_t size = in->is_observed && fstat (fd, &status) == 0 ? (size_t)status.st_size : 0;
    const char *bytes = size ? map (in, fd, size, PROT_READ) : NULL;
    if (bytes && memmem (bytes, size, in->root.path, in->root_size))
        host_warn (in, COMMAND_WARNS_OF_PRIVATE_PATH, "/dev/stdout");
}

void copy_check_answer (copy_tree *in, const void *bytes, size_t size)
{
    if (copy_is_observed (in) && size && memmem (bytes, size, in->root.path, in->root_size))
        refuse_private_path (in, "/dev/stdout");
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

uint64_t copy_sum (const char *full)
{
    struct stat status;
    const int fd = open (full, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    const size_t size = fd >= 0 && fstat (fd, &status) == 0 ? (size_t)status.st_size : 0;
    void *bytes = size ? mmap (NULL, size, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    const uint64_t sum = bytes == MAP_FAILED ? 0 : pxi_checksum (bytes, size);
    if (bytes != MAP_FAILED)
        munmap (bytes, size);
    pxi_descriptor_close (fd);
    return sum;
}

static bool only_appends (const item *of)
{
    return (of->uses & USES_OF_WRITERS) == USE_APPEND && !of->is_gone &&
           !(of->uses & (USE_MOVE | USE_REMOVE));
}

/* Examine a regular file after an observed command. Stores through a mapping may leave its times unchanged. */
static void examine_written (copy_tree *in, item *of, const FTSENT *found)
{
    struct stat status;
    const bool holds = !of->is_gone && file_state_holds (&of->put, &of->now);
    if (of->is_dropped || (holds && !(of->uses & USE_WRITE)))
        return;
    of->keeps_content = of->uses & USE_WRITE && !(of->uses & USE_OVERWRITE) &&
                        of->put.size == of->now.size && of->sum == copy_sum (found->fts_path);
    if (holds && of->keeps_content)
        return;
    if (holds)
        of->now.mtime_ns = of->now.ctime_ns = (int64_t)pxi_clock_unix_ns ();
    chmod (found->fts_path, (of->now.mode & 0777) | 0600);
    const int fd = open (found->fts_path, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (!restore_paths (in, fd, only_appends (of) || of->is_sparse ? of->put.size : 0))
        refuse_private_path (in, table_key (of));
    fchmod (fd, (of->now.mode & 0777) | 0400);
    if (fstat (fd, &status) == 0)
        of->now.size = (uint64_t)status.st_size;
    pxi_descriptor_close (fd);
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

/* Find the state of every name after the command. */
static bool look_at_all (copy_tree *in, char *const *returns)
{
    FTS *all = fts_open ((char *[]){in->root.path, NULL}, FTS_NOCHDIR | FTS_PHYSICAL, NULL);
    bool is_read = all != NULL;
    for (const FTSENT *found; is_read && (found = fts_read (all));) {
        const char *path = found->fts_path + strlen (in->root.path);
        int kind = found->fts_info;
        errno = found->fts_errno ? found->fts_errno : ENOMEM;
        is_read = kind != FTS_DNR && kind != FTS_ERR && kind != FTS_NS;
        if (!*path || (kind != FTS_D && kind != FTS_F && kind != FTS_SL && kind != FTS_DEFAULT))
            continue;
        item *of = table_get (&in->items, path, sizeof *of);
        if (!(is_read = of != NULL))
            break;
        of->now = file_state_of (found->fts_statp);
        of->was_read = kind == FTS_F && found->fts_statp->st_atime;
        mode_t needed = kind == FTS_D ? 0700 : kind == FTS_F ? 0400 : 0;
        if (~of->now.mode & needed)
            chmod (found->fts_path, (of->now.mode & 0777) | needed);
        const item *parent = copy_parent_of (in, path);
        if (in->is_observed && !of->is_settled && parent) /* in a new directory */
            of->is_dropped |= parent->is_dropped;
        if (kind == FTS_F && in->is_observed)
            examine_written (in, of, found);
        else if (kind == FTS_F)
            find_stores (in, of, found->fts_path);
        bool is_wanted = !returns;
        for (char *const *pattern = returns; !is_wanted && *pattern; pattern++)
            is_wanted = !fnmatch (*pattern, path, FNM_PATHNAME | FNM_LEADING_DIR);
        for (; is_wanted && of && !of->is_wanted; of = copy_parent_of (in, table_key (of)))
            of->is_wanted = true;
    }
    if (all)
        fts_close (all);
    return is_read;
}

typedef enum change { UNCHANGED, ATTRIBUTES, APPENDED, OVERWRITTEN, CHANGED, REPLACED } change;

static bool has_time_of_write (const copy_tree *in, const item *of)
{
    return of->now.mtime_ns >= in->start_ns && of->now.mtime_ns <= of->now.ctime_ns;
}

/* Return true if the command has set the time of a directory or a symbolic link. */
static bool is_dated (const copy_tree *in, const item *of)
{
    return of->now.mode &&
           (of->now.mtime_ns != of->put.mtime_ns || of->is_gone ||
            of->now.inode != of->put.inode) &&
           (!has_time_of_write (in, of) || of->uses & USE_SET);
}

static change observed_change_of (const copy_tree *in, const item *of)
{
    if (of->linked_to)
        return REPLACED;
    if (!of->put.mode && S_ISREG (of->now.mode) && only_appends (of))
        return APPENDED;
    if ((of->put.mode ^ of->now.mode) & S_IFMT)
        return REPLACED;
    if (S_ISDIR (of->now.mode) || !of->now.mode)
        return of->put.mode == of->now.mode && !is_dated (in, of) ? UNCHANGED : ATTRIBUTES;
    if (of->is_gone || of->put.inode != of->now.inode)
        return REPLACED;
    if (S_ISLNK (of->now.mode))
        return is_dated (in, of) ? ATTRIBUTES : UNCHANGED;
    if (file_state_holds (&of->put, &of->now))
        return UNCHANGED;
    if (of->uses & USE_OVERWRITE)
        return OVERWRITTEN;
    if (of->uses & USE_WRITE)
        return of->keeps_content ? ATTRIBUTES : CHANGED;
    return of->now.size > of->put.size ? APPENDED : ATTRIBUTES;
}

/* REPLACED also stands for a name that is new or gone. `fd` is the file after the command. */
static change change_of (const copy_tree *in, const item *of, int fd)
{
    size_t size = of->put.size;
    if (of->linked_to || (of->put.mode ^ of->now.mode) & S_IFMT)
        return REPLACED;
    if (file_state_holds (&of->put, &of->now) && !(S_ISDIR (of->now.mode) && is_dated (in, of)))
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

/* A command that appends may have written a header because the file was empty. */
static void add_emptiness (const copy_tree *in, const item *of, int fd, text *to)
{
    char bytes[FIRST_LINE_MAX];
    record saw = {RECORD_SAW, SAW_EMPTINESS, .state = of->sent, .path = table_key (of)};
    const bool has_looked = of->uses & USE_LOOK;
    const ssize_t size = of->put.size ? 0 : pxi_file_read_at (fd, bytes, sizeof bytes, 0);
    const char *end = size > 0 && !has_looked ? memchr (bytes, '\n', (size_t)size) : NULL;
    const first_line first = transaction_first_line (bytes, end ? (size_t)(end + 1 - bytes) : 0);
    saw.bytes = &first;
    saw.size = first.size ? sizeof first : 0;
    saw.flags |= in->plan.ask && !in->plan.is_once ? SAW_SIZE : 0;
    if (has_looked || !in->plan.is_once)
        record_add (to, &saw);
}

static void add_observed_reads (const copy_tree *in, const item *of, change how, int fd, text *to)
{
    const char *path = table_key (of);
    const bool has_read = of->uses & (USE_READ | USE_WRITE) && S_ISREG (of->sent.mode);
    const bool is_replaced = how == REPLACED && of->put.mode;
    if (of->is_dropped && !(of->is_guess && (of->is_hosts || !of->now.mode)))
        return;
    /* The observer does not see which lock guards which file, or whether a program asks for its position. */
    const bool needs_size = how == APPENDED && in->has_locked && in->plan.ask && !in->plan.is_once;
    if (how == APPENDED && !has_read && !needs_size)
        add_emptiness (in, of, fd, to);
    else if (needs_size || of->uses & (USE_LOOK | USE_READ | USE_WRITE | USE_SET) || is_replaced ||
             of->is_hosts)
        record_add (to, &(record){RECORD_SAW, has_read ? SAW_CONTENT : 0, 0, of->sent, path,
                                  of->sums.bytes, has_read ? of->sums.size : 0});
    const fact *known = table_find (&in->facts, path);
    if (!of->is_listed || !known || !(of->uses & USE_LIST || is_replaced))
        return;
    /* The listing in a snapshot may be older than the command. */
    const bool is_strict = is_replaced || (!in->plan.ask && !in->plan.is_detached);
    const record saw = {RECORD_SAW_LISTING, is_strict ? SAW_STRICT : 0, .path = path};
    listing_add_record (
        to, saw, is_replaced || of->is_gone ? NULL : transaction_find_patterns (&in->shown, path),
        &known->listing);
}

static bool add_change (const copy_tree *in, const item *of, change how, int fd, text *to, int log)
{
    char full[FULL_SIZE], target[FULL_SIZE] = "";
    record made = {RECORD_MKDIR, .path = table_key (of), .state = of->now};
    uint64_t known = how == APPENDED ? of->put.size : 0;
    if (S_ISLNK (of->now.mode)) {
        if (readlink (copy_full_path (in, made.path, full), target, PATH_MAX - 1) <= 0)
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
    if (how != REPLACED && of->put.mode && !(of->put.mode & 0200))
        record_add (to, &(record){RECORD_SET, SET_MODE, .path = made.path, .state = made.state});
    made.kind = RECORD_WRITE;
    made.flags = WRITE_CREATES | (how == APPENDED ? WRITE_APPENDS : WRITE_TRUNCATES) |
                 (in->is_long ? CHANGE_IS_SYNCED : 0);
    record_add (to, &made);
    record_add_head (to, &(record){RECORD_DATA, .path = "/", .size = of->now.size - known});
    return flush (to, log) && pxi_file_copy (fd, (off_t)known, (off_t)(of->now.size - known), log);
}

static void add_attributes (const copy_tree *in, const item *of, change how, text *to)
{
    const file_state *now = &of->now;
    mode_t owner = S_ISDIR (now->mode) ? 0700 : how == ATTRIBUTES ? 0 : 0200;
    uint32_t flags =
        ~now->mode & owner || (how != REPLACED && of->put.mode && now->mode != of->put.mode)
            ? SET_MODE
            : 0;
    if (S_ISREG (now->mode) ? how != ATTRIBUTES || now->mtime_ns != of->put.mtime_ns
                            : is_dated (in, of))
        flags |= has_time_of_write (in, of) ? SET_WRITTEN : SET_MTIME;
    if (how == APPENDED && !now->size && !(of->uses & USE_SET))
        flags |= SET_CREATED;
    if (of->is_regrouped)
        record_add (
            to, &(record){RECORD_SET, SET_GROUP,
                          of->gets.owner ? (uint32_t)of->gets.owner : in->plan.place->from.group,
                          .path = table_key (of)});
    if (S_ISLNK (now->mode))
        flags &= ~(uint32_t)SET_MODE;
    if (flags)
        record_add (to, &(record){RECORD_SET, flags, .path = table_key (of), .state = *now});
}

/* Return true if the command may have moved or copied `old` with its attributes, or replaced it, to make `made`. */
static bool may_stem_from (const copy_tree *in, const item *made, const item *old)
{
    const int64_t ns = made->now.mtime_ns, old_ns = old->put.mtime_ns;
    bool is_moved = made->now.inode == old->put.inode,
         has_its_time = (ns == old_ns || ns == old_ns - old_ns % 1000000000) &&
                        (ns < in->start_ns || ns != made->now.ctime_ns);
    return !((made->now.mode ^ old->put.mode) & S_IFMT) &&
           (made == old || is_moved || has_its_time);
}

/* Return true if the command has given a file an owner, a group or an ACL. */
static bool has_own_permissions (const copy_tree *in, const item *of)
{
    char full[FULL_SIZE];
    struct stat status;
    acl found;
    if (lstat (copy_full_path (in, table_key (of), full), &status) != 0 ||
        status.st_uid != in->user || (status.st_gid != in->group && status.st_gid != getegid ()) ||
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

/* The observer has seen whether the command moved a file, or passed its ownership on with chown (). Give the result
 * the group of such originals. False: they disagree, or the commit cannot set that group. */
static bool inherit_group (const copy_tree *in, item *of)
{
    char key[FILE_KEY_SIZE];
    const bool is_chowned = table_find (&in->chowned, file_state_key (&of->now, key));
    const permissions inherited = of->gets;
    bool has_source = false;
    TABLE_EACH (const item, old, &in->items) {
        const bool is_moved = old->uses & USE_MOVE && old->put.inode == of->now.inode;
        const bool has_old_time =
            of->now.mtime_ns < in->start_ns && old->uses & (USE_LOOK | USE_READ);
        if (!old->put.mode || !may_stem_from (in, of, old) ||
            !(is_moved || (is_chowned && old == of) || (has_old_time && old != of)))
            continue;
        const uint64_t owner =
            is_moved ? old->had.owner : permissions_chown (inherited.owner, old->had.owner);
        if ((owner != of->gets.owner &&
             (has_source || !(is_moved || is_chowned) || !S_ISREG (of->now.mode) ||
              owner & (OWNER_NOT_MEMBER | OWNER_OTHER_USER))) ||
            !acl_matches (inherited.access, old->had.access) ||
            !acl_equals (inherited.defaults, old->had.defaults))
            return false;
        of->gets.owner = owner;
        has_source = true;
    }
    of->is_regrouped = of->gets.owner != inherited.owner;
    return true;
}

/* The copies have neither the groups nor the ACLs of their originals. Return true if the commit still gives a file
 * those of a local run. Its directory has been examined before. */
static bool keeps_permissions (const copy_tree *in, item *of)
{
    const item *parent = copy_parent_of (in, table_key (of));
    bool is_new = (of->put.mode ^ of->now.mode) & S_IFMT ||
                  (!S_ISDIR (of->now.mode) && (of->is_gone || of->put.inode != of->now.inode));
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
    if (in->is_observed)
        return !is_new || inherit_group (in, of);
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
typedef enum part { READS, CHANGES, LINKS, REMOVALS, SETTINGS } part;

static bool add_part (const copy_tree *in, const item *of, part which, text *to, int log)
{
    char full[FULL_SIZE];
    int fd = -1;
    if (which == LINKS && !of->linked_to)
        return true;
    if (S_ISREG (of->now.mode) && (of->is_gone || !file_state_holds (&of->put, &of->now)) &&
        (fd = open (copy_full_path (in, table_key (of), full), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)) <
            0)
        return false;
    change how = !of->is_wanted    ? UNCHANGED
                 : in->is_observed ? observed_change_of (in, of)
                                   : change_of (in, of, fd);
    bool is_added = true;
    if (which == READS && in->is_observed) {
        if (of->is_settled && !of->is_stub && (!of->is_hosts || of->is_guess))
            add_observed_reads (in, of, how, fd, to);
    } else if (which == READS && (of->is_settled || how != UNCHANGED))
        add_reads (in, of, how, to);
    else if (which == REMOVALS && how == REPLACED && of->put.mode)
        /* The command may have synced its output before it removed its input. */
        record_add (to, &(record){RECORD_REMOVE,
                                  S_ISDIR (of->put.mode) ? REMOVE_DIRECTORY : CHANGE_IS_SYNCED,
                                  .path = table_key (of)});
    else if (which == LINKS)
        record_add (to, &(record){RECORD_LINK, .path = table_key (of),
                                  .bytes = table_key (of->linked_to),
                                  .size = strlen (table_key (of->linked_to)) + 1});
    else if (which == CHANGES && !of->linked_to && how != UNCHANGED && of->now.mode)
        is_added = add_change (in, of, how, fd, to, log);
    else if (which == SETTINGS && !of->linked_to && how != UNCHANGED && of->now.mode)
        add_attributes (in, of, how, to);
    pxi_descriptor_close (fd);
    return is_added;
}

/* Return true if a file has extended attributes of the user, which a copy never gets. */
static bool has_user_attributes (const copy_tree *in, const item *of)
{
    char full[FULL_SIZE], keys[4096];
    const ssize_t size = llistxattr (copy_full_path (in, table_key (of), full), keys, sizeof keys);
    for (ssize_t at = 0; at < size; at += (ssize_t)strlen (keys + at) + 1) {
        if (!strncmp (keys + at, "user.", strlen ("user.")))
            return true;
    }
    return size < 0 && errno == ERANGE;
}

/* Abort if the command has left something that a log cannot have. */
static void check_result (copy_tree *in, item *of)
{
    const mode_t mode = of->now.mode;
    const bool is_touched = mode && of->is_wanted && of->now.ctime_ns != of->put.ctime_ns;
    if (is_touched && transaction_is_special (mode))
        copy_abort (in, ABORT_SPECIAL, table_key (of));
    else if (!keeps_permissions (in, of))
        copy_abort (in, ABORT_OWNER, table_key (of));
    else if ((is_touched && has_user_attributes (in, of)) ||
             (!in->is_observed && of->is_wanted && !rights_allow_result (in, of)))
        copy_abort (in, ABORT_UNSUPPORTED, table_key (of));
}

/* Find the changes, and abort if they cannot be committed. False: errno says why. */
static bool examine (copy_tree *in, char *const *returns)
{
    const bool may_differ = !in->is_observed || in->is_changed;
    if (in->is_observed)
        host_find_outputs (in);
    if (may_differ && !look_at_all (in, returns))
        return false;
    TABLE_EACH (item, at, &in->items) {
        at->now = may_differ ? at->now : at->put;
        at->is_wanted = (at->is_wanted || !returns) && !at->is_dropped && !at->is_stub;
        if (may_differ)
            check_result (in, at);
    }
    links_examine (in);
    return true;
}

/* A path that the command has created on this host may be on a file system that the submitter shares. */
static void add_absent (const copy_tree *in, text *to)
{
    TABLE_EACH (const bool, at, &in->absent) {
        if (!host_is_own (in, table_key (at)))
            record_add (to, &(record){RECORD_SAW, .path = table_key (at)});
    }
}

bool copy_collect (copy_tree *from, char *const *returns, int log)
{
    static const part parts[] = {READS, REMOVALS, CHANGES, LINKS, SETTINGS};
    text records = {0};
    const uint64_t now_ns = pxi_clock_ns ();
    from->is_long = now_ns - from->collected_ns > WRITEBACK_NS;
    from->collected_ns = now_ns;
    if (tracer_has_failed (&from->tracer))
        copy_abort (from, ABORT_UNOBSERVABLE, "/");
    bool is_done = *from->aborted || examine (from, returns);
    if (from->error) {
        errno = from->error;
        return false;
    }
    item **all = calloc (from->items.n + 1, sizeof (item *));
    size_t n = 0;
    for (item *at = NULL; all && (at = table_next (&from->items, at));)
        all[n++] = at;
    if (*from->aborted)
        record_add (&records, &(record){RECORD_ABORT, from->cause, .path = from->aborted});
    add_absent (from, &records);
    if (!*from->aborted)
        listings_conclude (from, &records);
    for (const part *which = parts; !*from->aborted && which < parts + 5; which++) {
        for (size_t i = 0; is_done && i < n; i++)
            is_done =
                add_part (from, all[*which >= REMOVALS ? n - 1 - i : i], *which, &records, log);
    }
    is_done = is_done && all && flush (&records, log);
    free (records.bytes);
    free (all);
    return is_done;
}
