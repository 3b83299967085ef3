/* The private directory: unpacking snapshots, and redirecting absolute paths. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <peerexec/file.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/print.h"
#include "commands/worker/copy/state.h"
#include "commands/worker/patterns.h"

#define SPOOLED_NS UINT64_C (10000000000) /* a spooled file stays so long after a task named it */

enum { WITNESSES_MAX = 1024 };

typedef struct mapping {
    void *bytes;
    size_t size;
} mapping;

pthread_rwlock_t copy_starts = PTHREAD_RWLOCK_INITIALIZER;

static void stop (file_model *model)
{
    copy_tree *in = tree_of_model (model);
    in->files.is_used = true;
    if (in->pid)
        kill (-in->pid, SIGKILL);
}

void copy_init (copy_tree *made)
{
    static const model_feeder feeder = {.node_size = sizeof (node),
                                        .now_ns = pxi_clock_ns,
                                        .unix_ns = pxi_clock_unix_ns,
                                        .stop = stop,
                                        .find_patterns = patterns_find};
    *made = (copy_tree){.listener = -1};
    copies_init (&made->files, &feeder);
}

copy_tree *copy_new (bool is_persistent)
{
    struct stat status;
    struct statvfs disk;
    char pattern[PATH_MAX];
    const char *within = getenv ("TMPDIR");
    copy_tree *made = malloc (sizeof *made);
    if (!made)
        return NULL;
    copy_init (made);
    pxi_format (pattern, sizeof pattern, "%s/command-XXXXXX", within && *within ? within : "/tmp");
    if (!mkdtemp (pattern) || !realpath (pattern, made->root.path) ||
        stat (pattern, &status) != 0) {
        free (made);
        return NULL;
    }
    removexattr (pattern, ACL_DEFAULT); /* that of TMPDIR */
    made->root_size = strlen (made->root.path);
    made->user = status.st_uid;
    made->files.group = status.st_gid;
    made->is_persistent = is_persistent;
    made->files.start_ns = file_state_of (&status).ctime_ns;
    made->files.is_privileged = geteuid () == 0;
    made->files.has_atime = statvfs (pattern, &disk) == 0 && !(disk.f_flag & ST_NOATIME);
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
    copies_fini (&(*of)->files);
    table_clear (&(*of)->parcels);
    table_clear (&(*of)->absent);
    table_clear (&(*of)->own);
    table_clear (&(*of)->warnings);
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
    of->files.is_observed = true;
    of->plan = *plan;
    of->files.may_retry = plan->may_retry;
    of->files.model.plan = (model_plan){.place = plan->place,
                                        .ask = plan->ask,
                                        .context = plan->context,
                                        .is_persistent = of->is_persistent,
                                        .is_once = plan->is_once,
                                        .has_copies = true,
                                        .has_old_listings = !plan->ask && !plan->is_detached};
}

void copy_abort (copy_tree *of, abort_cause cause, const char *path)
{
    model_abort (&of->files.model, cause, path);
}

bool copy_is_observed (const copy_tree *of)
{
    return of && of->files.is_observed;
}

bool copy_is_aborted (const copy_tree *of)
{
    return of && of->files.model.is_aborted;
}

const char *copy_obstacle (const copy_tree *of)
{
    const file_model *model = &of->files.model;
    const bool is_refused = model->is_aborted && !model->failure && model->cause != ABORT_CHANGED;
    return is_refused && !of->has_spooled ? model->path : NULL;
}

bool copy_is_outdated (const copy_tree *of)
{
    return of->is_outdated;
}

bool copy_is_idle (const copy_tree *of)
{
    return !of || (!of->files.is_used && !tracer_has_failed (&of->tracer));
}

static bool is_named (const copy_tree *in, const char *path)
{
    const parcel *sent = table_find (&in->parcels, path);
    return sent && sent->is_named;
}

bool copy_has (const copy_tree *in, const char *path)
{
    char plain[PATH_MAX];
    size_t size = strlen (path);
    pxi_format (plain, sizeof plain, "%.*s", (int)size - (size && path[size - 1] == '/'), path);
    const item *found = table_find (&in->files.items, plain);
    const fact *told = table_find (&in->files.model.facts, plain);
    return (found && found->put.mode) || (told && told->state.mode) || is_named (in, plain);
}

char *copy_full_path (const copy_tree *in, const char *path, char full[FULL_SIZE])
{
    pxi_format (full, FULL_SIZE, "%s%s", in->root.path, path);
    return full;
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
    item *parent = copies_parent_of (&in->files, path);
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
    parcel *sent =
        in->files.is_observed ? NULL : table_get (&in->parcels, table_key (to), sizeof *sent);
    if (sent)
        sent->content = *content;
    else if (!in->files.is_observed)
        return false;
    if (is_program)
        pthread_rwlock_wrlock (&copy_starts);
    int fd = open (full, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool is_put = fd >= 0 && (in->files.is_observed ? ftruncate (fd, (off_t)to->sent.size) == 0
                              : source >= 0         ? pxi_file_copy (source, 0, PXI_FILE_REST, fd)
                                            : pxi_file_write (fd, content->bytes, content->size));
    /* A mapping keeps the file open for writing, which a program must not be. */
    if (is_put && sent && content->size && !is_program && !in->is_persistent &&
        in->files.items.n <= WITNESSES_MAX &&
        (sent->witness = map (in, fd, 1, PROT_READ | PROT_WRITE)))
        *sent->witness ^= 1;
    is_put = pxi_file_close (fd, is_put && fchmod (fd, to->sent.mode & 0777) == 0 &&
                                     futimens (fd, times) == 0);
    if (is_program)
        pthread_rwlock_unlock (&copy_starts);
    return is_put;
}

/* An absolute target is looked up in the private directory if the command names the link, or is observed. */
static bool put_link (const copy_tree *in, const fact *link, const char *full)
{
    char target[FULL_SIZE];
    const bool is_inside =
        *link->bytes == '/' &&
        (in->files.is_observed ? !host_is_system (in, link->bytes) : link->flags & FILE_IS_NAMED);
    pxi_format (target, sizeof target, "%s%s", is_inside ? in->root.path : "", link->bytes);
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
    const item *parent = copies_parent_of (&in->files, path),
               *known = table_find (&in->files.items, path);
    return path[1] && !(known && known->is_settled) &&
           (parent ? S_ISDIR (parent->put.mode) : !strchr (path + 1, '/'));
}

bool copy_put (copy_tree *in, const char *path, const fact *file, const record *content, int source)
{
    char full[FULL_SIZE];
    mode_t mode = file->state.mode;
    item *made = table_get (&in->files.items, path, sizeof *made);
    if (!made)
        return false;
    made->is_settled = content || (!S_ISREG (mode) && !(file->flags & FILE_IS_HIDDEN));
    if (!S_ISDIR (mode) && !S_ISLNK (mode) && !content) {
        made->is_missed = !mode && file->flags & FILE_WRITES;
        made->is_settled &= !mode; /* not a socket or FIFO */
        return true;
    }
    made->sent = file->state;
    made->flags = file->flags;
    made->had = file->permissions;
    made->lacks_defaults = file->flags & FILE_IS_HIDDEN;
    in->files.has_permissions |=
        file->flags & FILE_HAS_ACL || permissions_chown (0, made->had.owner) || mode & S_ISGID;
    made->is_racy = content && file->flags & FILE_IS_RACY;
    copy_full_path (in, path, full);
    const int64_t parents_ns = copy_begin_naming (in, path);
    bool is_put = content          ? put_file (in, made, full, content, source)
                  : S_ISLNK (mode) ? put_link (in, file, full)
                                   : put_directory (made, full);
    if (!is_put || (!content && !copy_set_time (full, file->state.mtime_ns)) ||
        !(made->put = copy_state_of (full)).mode)
        return false;
    copy_end_naming (in, path, parents_ns, S_ISDIR (mode));
    made->n_subdirectories = 0;
    return true;
}

/* False: out of memory. */
static bool note_named (copy_tree *in, const record *file)
{
    parcel *sent =
        file->flags & FILE_IS_NAMED ? table_get (&in->parcels, file->path, sizeof *sent) : NULL;
    if (sent)
        sent->is_named = true;
    return sent || !(file->flags & FILE_IS_NAMED);
}

/* Unpack a RECORD_FILE for an unobserved command, which needs no fact afterwards. */
static bool put_record (copy_tree *in, const record *file, const record *content, int source)
{
    char target[PATH_MAX];
    fact told = {.state = file->state, .flags = file->flags, .bytes = target};
    if (S_ISLNK (file->state.mode))
        pxi_format (target, sizeof target, "%.*s", (int)file->size, (const char *)file->bytes);
    return note_named (in, file) &&
           permissions_read (&in->files.model.acls, file, &told.permissions) &&
           copy_put (in, file->path, &told, content, source);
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
    parcel *named = table_get (&in->parcels, file->path, sizeof *named);
    if (named)
        named->spooled_ns = now_ns;
    TABLE_EACH (const parcel, at, &in->parcels) {
        const bool is_expired = at->spooled_ns && now_ns - at->spooled_ns > SPOOLED_NS;
        item *copy =
            at == named || is_expired ? table_find (&in->files.items, table_key (at)) : NULL;
        if (copy && copy->is_settled &&
            (is_expired || !file_state_holds (&copy->sent, &file->state)))
            copy->is_settled =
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
        if (into->is_persistent && !into->files.is_observed && file.kind == RECORD_FILE &&
            S_ISREG (file.state.mode) && file.flags & FILE_IS_CACHE &&
            !strstr (file.path, "/__pycache__/"))
            renew_spooled (into, &file);
        item *known = table_find (&into->files.items, file.path);
        if (file.kind == RECORD_OFFERED && !file.path[1]) { /* a pack of further records */
            err = fetch (into, task, &file, &fd);
            err = err == PX_OK ? copy_unpack (into, task, file.bytes, file.size) : err;
            if (into->is_persistent && !into->files.is_observed) /* each piece has the pack again */
                copy_unmap_all (into);
        } else if (into->files.is_observed) {
            err =
                (file.kind != RECORD_FILE || note_named (into, &file)) && fetch_learn (into, &file)
                    ? PX_OK
                    : PX_EFULL;
        } else if (file.kind == RECORD_FILE && known && known->is_settled) {
            err = note_named (into, &file) ? PX_OK : PX_EFULL;
        } else if (file.kind == RECORD_FILE && is_vacant (into, file.path)) {
            bool has_content = S_ISREG (file.state.mode) && record_next (&ahead, &content) &&
                               (content.kind == RECORD_CONTENT || content.kind == RECORD_OFFERED) &&
                               !strcmp (content.path, file.path);
            if (has_content && content.kind == RECORD_OFFERED)
                err = fetch (into, task, &content, &fd);
            if (err == PX_OK && !put_record (into, &file, has_content ? &content : NULL, fd))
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
    if (in->files.is_observed && at - word >= 2 && at[-2] == '-' && isalpha ((unsigned char)at[-1]))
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
    const bool is_users = in->files.is_observed && *word == '/' && !strchr (word, ':') &&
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

void copy_restore_output (copy_tree *in, const char *path, int fd, uint64_t kept)
{
    if (!restore_paths (in, fd, kept) && in->files.is_observed)
        refuse_private_path (in, path);
}

void copy_restore_paths (copy_tree *in, int fd)
{
    copy_restore_output (in, "/dev/stdout", fd, 0);
}

void copy_check_streamed (copy_tree *in, int fd)
{
    struct stat status;
    const size_t size =
        in->files.is_observed && fstat (fd, &status) == 0 ? (size_t)status.st_size : 0;
    const char *bytes = size ? map (in, fd, size, PROT_READ) : NULL;
    if (bytes && memmem (bytes, size, in->root.path, in->root_size))
        host_warn (in, COMMAND_WARNS_OF_PRIVATE_PATH, "/dev/stdout");
}

void copy_check_answer (copy_tree *in, const void *bytes, size_t size)
{
    if (copy_is_observed (in) && size && memmem (bytes, size, in->root.path, in->root_size))
        refuse_private_path (in, "/dev/stdout");
}
