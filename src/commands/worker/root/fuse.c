/* Requests of the kernel, through the low-level interface of libfuse3. The library is loaded at its first use, since
 * this module is shipped to hosts that may lack it.
 *
 * A command's mount has nothing in the kernel's caches, so each name that the command uses is looked up here. Whatever
 * would hide that is off: READDIRPLUS, cached listings, and the kernel's own checks of permissions and locks. */
#define FUSE_USE_VERSION 31

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include <fuse_lowlevel.h>
#include <linux/fuse.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/delay.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/root/state.h"

#define LONG_S 1e9
enum { WRITE_BYTES = 1 << 20, REQUEST_BYTES = WRITE_BYTES + 4096 };
enum { BLOCK_SHOWN = 1 << 16, UNKNOWN_INODE = -1 };

/* ---- the library ------------------------------------------------------------------------------ */

#define FUNCTIONS(X)                                                                               \
    X (add_direntry)                                                                               \
    X (lowlevel_notify_inval_inode)                                                                \
    X (opt_free_args)                                                                              \
    X (reply_attr)                                                                                 \
    X (reply_buf)                                                                                  \
    X (reply_create)                                                                               \
    X (reply_entry)                                                                                \
    X (reply_err)                                                                                  \
    X (reply_lock)                                                                                 \
    X (reply_none)                                                                                 \
    X (reply_readlink)                                                                             \
    X (reply_statfs)                                                                               \
    X (reply_write)                                                                                \
    X (reply_xattr)                                                                                \
    X (req_interrupted)                                                                            \
    X (req_ctx) X (req_userdata) X (session_destroy) X (session_mount) X (session_process_buf)

static struct {
#define DECLARE(function) __typeof__ (fuse_##function) *function;
    FUNCTIONS (DECLARE)
    struct fuse_session *(*session_new) (struct fuse_args *, const struct fuse_lowlevel_ops *,
                                         size_t, void *);
    bool is_loaded;
} fuse;

/* Return true if the dynamic linker has failed for lack of descriptors or memory. It sets no errno. */
static bool is_shortage (const char *error)
{
    return error && (strstr (error, strerror (EMFILE)) || strstr (error, strerror (ENOMEM)) ||
                     strstr (error, "failed to map") || strstr (error, "out of memory"));
}

/* Return false if a shortage has kept the library from loading. */
static bool load (void)
{
    static const char *const names[] = {"libpx-fuse3.so" /* of the bundle */, "libfuse3.so.3",
                                        "libfuse3.so.4"};
    void *library = NULL;
    for (size_t i = 0; !library && i < sizeof names / sizeof *names; i++) {
        library = dlopen (names[i], RTLD_NOW | RTLD_LOCAL);
        if (!library && is_shortage (dlerror ()))
            return false;
    }
    fuse.is_loaded = library != NULL;
#define FIND(function)                                                                             \
    fuse.is_loaded =                                                                               \
        fuse.is_loaded && (*(void **)&fuse.function = dlsym (library, "fuse_" #function));
    FUNCTIONS (FIND)
    FIND (session_new)
    return true;
}

bool vroot_is_installed (px_reason *why)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static pxi_backoff missing; /* libfuse3 may be installed or mounted later */
    pthread_mutex_lock (&lock);
    const bool is_due = !fuse.is_loaded && pxi_backoff_is_over (&missing, pxi_clock_ns ());
    const bool is_known = !is_due || load ();
    if (is_due && is_known)
        pxi_backoff_fail (&missing, pxi_clock_ns ());
    bool is_loaded = fuse.is_loaded;
    if (!is_loaded)
        *why =
            is_known
                ? pxi_reason_of (PXI_WHY_LACKS_ROOT, "install libfuse3")
                : pxi_reason_of (PXI_WHY_SHORTAGE,
                                 "too little memory or too few file descriptors to load libfuse3");
    pthread_mutex_unlock (&lock);
    return is_loaded;
}

/* ---- nodes ------------------------------------------------------------------------------------ */

static vroot *root_of (fuse_req_t request)
{
    return fuse.req_userdata (request);
}

static node *node_of (fuse_req_t request, fuse_ino_t number)
{
    return reuse_node (root_of (request), number);
}

/* Return the request as the kernel sent it. Releases of libfuse with one soname disagree on the bit fields of
 * fuse_file_info after `keep_cache`, so those are never used. */
static const struct fuse_in_header *head_of (fuse_req_t request)
{
    return root_of (request)->buffer;
}

static bool is_of_proxy (fuse_req_t request)
{
    return head_of (request)->pid && (pid_t)head_of (request)->pid == root_of (request)->proxy;
}

static struct timespec time_of (int64_t ns)
{
    const int64_t second = 1000000000, seconds = ns / second - (ns % second < 0);
    return (struct timespec){seconds, ns - seconds * second};
}

/* All files seem to be on one device, so only those of one device can keep their inode numbers. */
uint64_t fuse_inode (const vroot *in, const node *of)
{
    const file_state *state = &of->state;
    return !state->inode ? of->number | UINT64_C (1) << 62
           : state->device == in->device
               ? state->inode
               : pxi_mix64 (pxi_mix64 (state->device) ^ state->inode) >> 2 | UINT64_C (1) << 61;
}

void fuse_invalidate (vroot *in, const node *of)
{
    if (in->session)
        fuse.lowlevel_notify_inval_inode (in->session, reuse_id (of), -1, 0);
}

void fuse_invalidate_all (vroot *in, const node *of)
{
    PXI_ASSERT (!of->n_open);
    if (in->session)
        fuse.lowlevel_notify_inval_inode (in->session, reuse_id (of), 0, 0);
}

static struct stat status_of (const vroot *in, const node *of)
{
    const file_state *state = &of->state;
    return (struct stat){.st_ino = fuse_inode (in, of),
                         .st_mode = state->mode,
                         .st_nlink = state->n_links,
                         .st_uid = (uid_t)in->plan.place->from.host.user,
                         .st_gid = (gid_t)in->plan.place->from.group,
                         .st_size = (off_t)state->size,
                         .st_blksize = BLOCK_SHOWN,
                         .st_blocks =
                             S_ISLNK (state->mode) ? 0 : (blkcnt_t)(state->size + 4095) / 4096 * 8,
                         .st_atim = time_of (of->has_atime ? of->atime_ns : state->mtime_ns),
                         .st_mtim = time_of (state->mtime_ns),
                         .st_ctim = time_of (state->ctime_ns)};
}

static struct fuse_entry_param entry_of (const vroot *in, node *of, bool is_final)
{
    struct fuse_entry_param entry = {
        .ino = reuse_id (of), .attr_timeout = LONG_S, .entry_timeout = is_final ? LONG_S : 0};
    if (of) {
        entry.attr = status_of (in, of);
        of->n_kernel++;
        of->has_unseen_change = false;
    }
    return entry;
}

static void reply_entry (fuse_req_t request, int error, node *of, bool is_final)
{
    if (error) {
        fuse.reply_err (request, error);
        return;
    }
    const struct fuse_entry_param entry = entry_of (root_of (request), of, is_final);
    fuse.reply_entry (request, &entry);
}

static void on_init (void *context, struct fuse_conn_info *connection)
{
    connection->max_write = WRITE_BYTES; /* the default is 256 pages, whatever their size */
    connection->want =
        connection->capable & (FUSE_CAP_POSIX_LOCKS | FUSE_CAP_FLOCK_LOCKS | FUSE_CAP_DONT_MASK |
                               FUSE_CAP_ATOMIC_O_TRUNC | FUSE_CAP_ASYNC_READ | FUSE_CAP_IOCTL_DIR);
#ifdef FUSE_CAP_CACHE_SYMLINKS /* the target of a node never changes */
    connection->want |= connection->capable & FUSE_CAP_CACHE_SYMLINKS;
#endif
}

static void on_lookup (fuse_req_t request, fuse_ino_t parent, const char *leaf)
{
    node *found = is_of_proxy (request) ? writeback_find (root_of (request), leaf) : NULL;
    if (!found && overlay_has_name (root_of (request), node_of (request, parent), leaf)) {
        const int error =
            overlay_lookup (root_of (request), node_of (request, parent), leaf, &found);
        reply_entry (request, error, found, true);
        return;
    }
    bool is_final = false;
    int error = found ? 0
                      : tree_lookup (&root_of (request)->model, node_of (request, parent), leaf,
                                     &found, &is_final);
    reuse_note_lookup (root_of (request), parent, leaf, error, found);
    reply_entry (request, error, found, is_final);
}

static void on_forget (fuse_req_t request, fuse_ino_t number, uint64_t n)
{
    if (number != FUSE_ROOT_ID)
        tree_forget (&root_of (request)->model, node_of (request, number), n);
    fuse.reply_none (request);
}

static void on_getattr (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    node *of = node_of (request, number);
    appends_note_look (&root_of (request)->model, of, file != NULL);
    of->has_unseen_change = false;
    const struct stat status = status_of (root_of (request), of);
    fuse.reply_attr (request, &status, appends_is_watched (of) ? 0 : LONG_S);
}

/* The kernel checks no permission for the names that it has cached. So a chmod () that closes a directory returns only
 * after they are dropped, which needs other requests to be served. */
typedef struct closing {
    fuse_req_t request;
    node *directory;
} closing;

static bool postpone_closing (fuse_req_t request, node *of)
{
    text *all = &root_of (request)->closings;
    size_t size = all->size;
    if (of->names.n && !(of->flags & FILE_MAY_EXECUTE))
        text_add (all, (const char *)&(closing){request, of}, sizeof (closing));
    errno = ENOMEM;
    if (all->failed)
        model_fail (&root_of (request)->model);
    return all->size > size;
}

static void answer_closings (vroot *in, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof (closing)) {
        closing one;
        memcpy (&one, in->closings.bytes + at, sizeof one);
        const struct stat status = status_of (in, one.directory);
        fuse.reply_attr (one.request, &status, LONG_S);
    }
    in->closings.size -= size;
    if (size)
        memmove (in->closings.bytes, in->closings.bytes + size, in->closings.size);
}

/* A name that is in use cannot be dropped. */
void fuse_tend (vroot *in)
{
    const size_t size = in->closings.size;
    bool is_pruned = size && mount_prune (in);
    if (is_pruned)
        fuse_serve_pending (in);
    for (size_t at = 0; at < size && in->session; at += sizeof (closing)) {
        node *directory = ((closing *)(void *)(in->closings.bytes + at))->directory;
        TABLE_EACH (const dentry, entry, &directory->names) {
            if (!is_pruned || (entry->node && entry->node->n_kernel))
                model_abort_at (&in->model, ABORT_UNSUPPORTED, directory, NULL);
        }
    }
    if (in->session)
        answer_closings (in, size);
}

static void on_setattr (fuse_req_t request, fuse_ino_t number, struct stat *wanted, int which,
                        struct fuse_file_info *file)
{
    vroot *in = root_of (request);
    node *of = node_of (request, number);
    int error = of->is_retired ? ESTALE : 0;
    const int64_t mtime_ns = file_state_of (wanted).mtime_ns;
    if (!error && (which & (FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID)))
        error = groups_chown (&in->model, of, which & FUSE_SET_ATTR_GID);
    if (!error && (which & FUSE_SET_ATTR_MODE))
        error = tree_set_mode (&in->model, of, wanted->st_mode);
    if (!error && (which & FUSE_SET_ATTR_SIZE))
        error = !file && !(of->flags & FILE_MAY_WRITE)
                    ? EACCES
                    : content_resize (&in->model, of, (uint64_t)wanted->st_size);
    else if (!error && (which & FUSE_SET_ATTR_MTIME))
        error = tree_set_time (&in->model, of, which & FUSE_SET_ATTR_MTIME_NOW ? NULL : &mtime_ns);
    if (!error && (which & FUSE_SET_ATTR_ATIME)) {
        of->has_atime = !(which & FUSE_SET_ATTR_ATIME_NOW);
        of->atime_ns = file_state_of (&(struct stat){.st_mtim = wanted->st_atim}).mtime_ns;
    }
    const struct stat status = status_of (in, of);
    if (error)
        fuse.reply_err (request, error);
    else if (!(which & FUSE_SET_ATTR_MODE) || !postpone_closing (request, of))
        fuse.reply_attr (request, &status, appends_is_watched (of) ? 0 : LONG_S);
}

static void on_access (fuse_req_t request, fuse_ino_t number, int mask)
{
    uint32_t rights = (mask & R_OK ? FILE_MAY_READ : 0) | (mask & W_OK ? FILE_MAY_WRITE : 0) |
                      (mask & X_OK ? FILE_MAY_EXECUTE : 0);
    fuse.reply_err (request, rights & ~node_of (request, number)->flags ? EACCES : 0);
}

static void on_readlink (fuse_req_t request, fuse_ino_t number)
{
    const char *target = node_of (request, number)->target;
    fuse.reply_readlink (request, target ? target : "");
}

static void on_statfs (fuse_req_t request, fuse_ino_t number)
{
    const disk_state *disk = &root_of (request)->model.disk;
    fuse.reply_statfs (request, &(struct statvfs){.f_bsize = disk->block_size,
                                                  .f_frsize = disk->block_size,
                                                  .f_blocks = disk->n_blocks,
                                                  .f_bfree = disk->n_free,
                                                  .f_bavail = disk->n_available,
                                                  .f_files = disk->n_files,
                                                  .f_ffree = disk->n_free_files,
                                                  .f_namemax = NAME_MAX});
}

/* ---- names ------------------------------------------------------------------------------------ */

/* Return the mode of a new file. A default ACL takes the place of the umask. */
static mode_t mask (fuse_req_t request, fuse_ino_t parent, mode_t mode)
{
    const acl *defaults = node_of (request, parent)->permissions.defaults;
    return mode & ~(0777 & (defaults ? ~acl_mode (defaults) : fuse.req_ctx (request)->umask));
}

static void make (fuse_req_t request, fuse_ino_t parent, const char *leaf, mode_t mode,
                  const char *target)
{
    node *made = NULL;
    vroot *in = root_of (request);
    const int error =
        tree_make (&in->model, node_of (request, parent), leaf, mode, target, O_EXCL, &made);
    reply_entry (request, error, made, !in->plan.is_persistent);
}

static void on_mknod (fuse_req_t request, fuse_ino_t parent, const char *leaf, mode_t mode,
                      dev_t device)
{
    make (request, parent, leaf, mask (request, parent, mode), NULL);
}

static void on_mkdir (fuse_req_t request, fuse_ino_t parent, const char *leaf, mode_t mode)
{
    make (request, parent, leaf, S_IFDIR | mask (request, parent, mode & 07777), NULL);
}

static void on_symlink (fuse_req_t request, const char *target, fuse_ino_t parent, const char *leaf)
{
    make (request, parent, leaf, S_IFLNK | 0777, target);
}

static void on_link (fuse_req_t request, fuse_ino_t number, fuse_ino_t parent, const char *leaf)
{
    vroot *in = root_of (request);
    node *old = node_of (request, number);
    int error =
        old->is_retired ? ESTALE : tree_link (&in->model, old, node_of (request, parent), leaf);
    reply_entry (request, error, old, !in->plan.is_persistent);
}

static void on_remove (fuse_req_t request, fuse_ino_t parent, const char *leaf)
{
    fuse.reply_err (request,
                    tree_remove (&root_of (request)->model, node_of (request, parent), leaf));
}

static void on_rename (fuse_req_t request, fuse_ino_t parent, const char *leaf,
                       fuse_ino_t new_parent, const char *new_leaf, unsigned flags)
{
    vroot *in = root_of (request);
    node *from = node_of (request, parent);
    fuse.reply_err (request, flags & ~(unsigned)RENAME_NOREPLACE
                                 ? model_abort_at (&in->model, ABORT_UNSUPPORTED, from, leaf)
                                 : tree_rename (&in->model, from, leaf,
                                                node_of (request, new_parent), new_leaf, !flags));
}

/* ---- directories ------------------------------------------------------------------------------ */

/* The handle of an open directory. The kernel releases none after an abort, so the root keeps a list. */
typedef struct listing {
    pxi_list in_root;
    text names;
    bool may_be_import;
} listing;

static void listing_free (listing *of)
{
    pxi_list_remove (&of->in_root);
    free (of->names.bytes);
    free (of);
}

static void on_opendir (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    bool may_read = node_of (request, number)->flags & FILE_MAY_READ;
    listing *made = may_read ? calloc (1, sizeof *made) : NULL;
    if (made) {
        pxi_list_add_last (&root_of (request)->listings, &made->in_root);
        made->may_be_import = caller_is_importing (root_of (request), node_of (request, number));
        enum { CACHE_LISTING = FOPEN_KEEP_CACHE | 1 << 3 };
        const struct fuse_open_out reply = {
            .fh = (uintptr_t)made,
            .open_flags = backing_of (node_of (request, number))->is_lower ? CACHE_LISTING : 0};
        fuse.reply_buf (request, (const char *)&reply, sizeof reply);
    } else {
        fuse.reply_err (request, may_read ? model_fail (&root_of (request)->model) : EACCES);
    }
}

/* The handle is the listing, and an offset is a position in it. */
static void on_readdir (fuse_req_t request, fuse_ino_t number, size_t size, off_t offset,
                        struct fuse_file_info *file)
{
    vroot *in = root_of (request);
    listing *handle = (listing *)(uintptr_t)file->fh;
    text *all = &handle->names;
    char *reply = malloc (size);
    size_t filled = 0;
    int error = reply ? 0 : model_fail (&in->model);
    if (!error && !offset) {
        all->size = 0;
        text_add (all, "\4.\0\4..", sizeof "\4.\0\4..");
        node *directory = node_of (request, number);
        error = backing_of (directory)->is_lower
                    ? overlay_list (in, directory, all)
                    : listings_read (&in->model, directory, handle->may_be_import, all);
    }
    for (size_t at = (size_t)offset, n; !error && at + 1 < all->size; filled += n) {
        const char *listed = all->bytes + at;
        const dentry *known = table_find (&node_of (request, number)->names, listed + 1);
        const struct stat status = {.st_ino = known && known->node && !known->is_stale
                                                  ? fuse_inode (in, known->node)
                                                  : (uint32_t)UNKNOWN_INODE,
                                    .st_mode = (mode_t)*listed << 12};
        at += strlen (listed + 1) + 2;
        n = fuse.add_direntry (request, reply + filled, size - filled, listed + 1, &status,
                               (off_t)at);
        if (n > size - filled)
            break;
    }
    if (error)
        fuse.reply_err (request, error);
    else
        fuse.reply_buf (request, reply, filled);
    free (reply);
}

static void on_releasedir (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    listing_free ((listing *)(uintptr_t)file->fh);
    fuse.reply_err (request, 0);
}

/* ---- files ------------------------------------------------------------------------------------ */

/* Count an open file, and return its handle: whether it can be mapped for writing. */
static bool count_open (vroot *in, node *of, int flags)
{
    const bool is_mappable = content_note_opened (of, flags);
    in->n_mappable += is_mappable;
    return is_mappable;
}

/* Return true if writes can bypass the kernel's page cache, which saves a copy. A file that is open only for writing
 * cannot be mapped. Older kernels may leave stale pages to a concurrent reader. */
static bool writes_directly (int flags)
{
    return (flags & O_ACCMODE) == O_WRONLY && root_has_linux ("7.0");
}

static void on_create (fuse_req_t request, fuse_ino_t parent, const char *leaf, mode_t mode,
                       struct fuse_file_info *file)
{
    node *made;
    vroot *in = root_of (request);
    const int error = content_create (&in->model, node_of (request, parent), leaf,
                                      mask (request, parent, mode), file->flags, &made);
    if (error) {
        fuse.reply_err (request, error);
        return;
    }
    struct fuse_entry_param entry =
        entry_of (in, made, !in->plan.is_persistent && !made->only_appends);
    entry.attr_timeout = made->only_appends ? 0 : LONG_S;
    file->fh = count_open (in, made, file->flags);
    file->direct_io = writes_directly (file->flags);
    file->keep_cache = true;
    fuse.reply_create (request, &entry, file);
}

static void on_open (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    vroot *in = root_of (request);
    node *of = node_of (request, number);
    int error = is_of_proxy (request) ? 0 : content_open (&in->model, of, file->flags);
    if (error) {
        fuse.reply_err (request, error);
        return;
    }
    if ((file->flags & O_APPEND) ||
        of->is_lock_target) /* so that a look at the size comes to on_getattr () */
        fuse_invalidate (in, of);
    enum { NO_FLUSH = 1 << 5 /* kernels before 5.16 ignore it */ };
    /* A flush only releases locks. Those on a file that nobody may change can wait for its release. */
    const struct fuse_open_out reply = {
        .fh = count_open (in, of, file->flags),
        .open_flags = (is_of_proxy (request) && of->has_stale_pages ? 0 : FOPEN_KEEP_CACHE) |
                      (writes_directly (file->flags) ? FOPEN_DIRECT_IO : 0) |
                      (of->flags & FILE_IS_CHANGEABLE ? 0 : NO_FLUSH)};
    fuse.reply_buf (request, (const char *)&reply, sizeof reply);
}

static void on_read (fuse_req_t request, fuse_ino_t number, size_t size, off_t offset,
                     struct fuse_file_info *file)
{
    char *bytes = malloc (size + 1);
    if ((file->flags & O_ACCMODE) != O_WRONLY && node_of (request, number)->cut)
        live_note_read (&root_of (request)->model, node_of (request, number));
    int error = bytes ? content_read (&root_of (request)->model, node_of (request, number), bytes,
                                      &size, (uint64_t)offset)
                      : model_fail (&root_of (request)->model);
    if (error)
        fuse.reply_err (request, error);
    else
        fuse.reply_buf (request, bytes, size);
    free (bytes);
}

static void on_write (fuse_req_t request, fuse_ino_t number, const char *bytes, size_t size,
                      off_t offset, struct fuse_file_info *file)
{
    root_of (request)->model.has_synced |=
        (file->flags & O_DSYNC) != 0; /* no fsync follows a direct write */
    write_kind kind = file->writepage          ? WRITING_PAGES
                      : file->flags & O_APPEND ? WRITING_AT_END
                                               : WRITING_BYTES;
    int error = content_write (&root_of (request)->model, node_of (request, number), bytes, size,
                               (uint64_t)offset, kind);
    if (error)
        fuse.reply_err (request, error);
    else
        fuse.reply_write (request, size);
}

static void on_fallocate (fuse_req_t request, fuse_ino_t number, int mode, off_t offset, off_t size,
                          struct fuse_file_info *file)
{
    vroot *in = root_of (request);
    node *of = node_of (request, number);
    enum { ZEROES = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE };
    uint64_t end = (uint64_t)offset + (uint64_t)size;
    int error = mode & ~(FALLOC_FL_KEEP_SIZE | ZEROES)
                    ? model_abort_at (&in->model, ABORT_UNSUPPORTED, of, NULL)
                : mode & ZEROES ? content_zero (&in->model, of, (uint64_t)offset, end)
                                : 0;
    if ((mode & FALLOC_FL_KEEP_SIZE) || end < of->state.size)
        end = of->state.size; /* the time changes in any case */
    fuse.reply_err (request, error ? error : content_resize (&in->model, of, end));
}

static void on_fsync (fuse_req_t request, fuse_ino_t number, int only_data,
                      struct fuse_file_info *file)
{
    root_of (request)->model.has_synced |= !is_of_proxy (request);
    fuse.reply_err (request, 0);
}

static void on_flush (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    locks_release (&root_of (request)->model, node_of (request, number), file->lock_owner);
    fuse.reply_err (request, 0);
}

static void on_release (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file)
{
    vroot *in = root_of (request);
    node *of = node_of (request, number);
    const struct fuse_release_in *sent = (const void *)(head_of (request) + 1);
    in->n_mappable -= sent->fh != 0;
    content_close (&in->model, of, sent->fh != 0);
    if (!of->n_open)
        storage_close (in, of);
    else if (sent->release_flags & FUSE_RELEASE_FLOCK_UNLOCK)
        locks_release (&in->model, of, sent->lock_owner);
    fuse.reply_err (request, 0);
}

bool fuse_is_interrupted (const lock_call *call)
{
    return fuse.req_interrupted (call->request);
}

void fuse_answer_lock (const lock_call *call, int error)
{
    const lock_request *found = &call->asked;
    if (error || !found->is_test)
        fuse.reply_err (call->request, error);
    else
        fuse.reply_lock (call->request, &(struct flock){.l_type = (short)found->type,
                                                        .l_start = found->start,
                                                        .l_len = found->length});
}

static void lock (fuse_req_t request, fuse_ino_t number, const lock_request *asked, bool waits)
{
    const lock_call call = {
        .request = request, .file = node_of (request, number), .asked = *asked, .waits = waits};
    int error = lock_queue_add (root_of (request), &call);
    if (error != LOCKS_WAITS)
        fuse_answer_lock (&call, error);
}

static lock_request request_of (const struct fuse_file_info *file, const struct flock *range)
{
    return (lock_request){.owner = file->lock_owner,
                          .start = range->l_start,
                          .length = range->l_len,
                          .type = (uint32_t)range->l_type};
}

static void on_getlk (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file,
                      struct flock *range)
{
    lock_request asked = request_of (file, range);
    asked.is_test = true;
    lock (request, number, &asked, false);
}

static void on_setlk (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file,
                      struct flock *range, int waits)
{
    const lock_request asked = request_of (file, range);
    lock (request, number, &asked, waits);
}

static void on_flock (fuse_req_t request, fuse_ino_t number, struct fuse_file_info *file, int how)
{
    const lock_request asked = {.owner = file->lock_owner,
                                .type = how & LOCK_UN   ? F_UNLCK
                                        : how & LOCK_EX ? F_WRLCK
                                                        : F_RDLCK,
                                .is_whole = true};
    lock (request, number, &asked, !(how & LOCK_NB));
}

static void on_ioctl (fuse_req_t request, fuse_ino_t number, int command, void *argument,
                      struct fuse_file_info *file, unsigned flags, const void *bytes, size_t size,
                      size_t room)
{
    fuse.reply_err (request, ENOTTY);
}

/* ---- extended attributes ---------------------------------------------------------------------- */

/* With a `size` of 0, the program asks how much room it needs. */
static void reply_xattr (fuse_req_t request, int error, text *found, size_t size)
{
    errno = ENOMEM;
    if (found->failed)
        error = model_fail (&root_of (request)->model);
    if (error || (size && size < found->size))
        fuse.reply_err (request, error ? error : ERANGE);
    else if (size)
        fuse.reply_buf (request, found->bytes, found->size);
    else
        fuse.reply_xattr (request, found->size);
    free (found->bytes);
}

static void on_getxattr (fuse_req_t request, fuse_ino_t number, const char *key, size_t size)
{
    text value = {0};
    reply_xattr (request,
                 xattrs_get (&root_of (request)->model, node_of (request, number), key, &value),
                 &value, size);
}

static void on_listxattr (fuse_req_t request, fuse_ino_t number, size_t size)
{
    text keys = {0};
    reply_xattr (request, xattrs_list (&root_of (request)->model, node_of (request, number), &keys),
                 &keys, size);
}

static void on_setxattr (fuse_req_t request, fuse_ino_t number, const char *key, const char *value,
                         size_t size, int flags)
{
    fuse.reply_err (request, xattrs_set (&root_of (request)->model, node_of (request, number), key,
                                         value, size, flags));
}

static void on_removexattr (fuse_req_t request, fuse_ino_t number, const char *key)
{
    fuse.reply_err (request,
                    xattrs_remove (&root_of (request)->model, node_of (request, number), key));
}

/* ---- the session ------------------------------------------------------------------------------ */

/* For calls that are missing here, such as lseek () and copy_file_range (), the kernel has an exact fallback. */
static const struct fuse_lowlevel_ops OPERATIONS = {.init = on_init,
                                                    .lookup = on_lookup,
                                                    .forget = on_forget,
                                                    .getattr = on_getattr,
                                                    .setattr = on_setattr,
                                                    .readlink = on_readlink,
                                                    .mknod = on_mknod,
                                                    .mkdir = on_mkdir,
                                                    .unlink = on_remove,
                                                    .rmdir = on_remove,
                                                    .symlink = on_symlink,
                                                    .rename = on_rename,
                                                    .link = on_link,
                                                    .open = on_open,
                                                    .read = on_read,
                                                    .write = on_write,
                                                    .flush = on_flush,
                                                    .fsync = on_fsync,
                                                    .fsyncdir = on_fsync,
                                                    .release = on_release,
                                                    .opendir = on_opendir,
                                                    .readdir = on_readdir,
                                                    .releasedir = on_releasedir,
                                                    .statfs = on_statfs,
                                                    .setxattr = on_setxattr,
                                                    .getxattr = on_getxattr,
                                                    .listxattr = on_listxattr,
                                                    .removexattr = on_removexattr,
                                                    .access = on_access,
                                                    .create = on_create,
                                                    .getlk = on_getlk,
                                                    .setlk = on_setlk,
                                                    .ioctl = on_ioctl,
                                                    .flock = on_flock,
                                                    .fallocate = on_fallocate};

bool fuse_begin (vroot *in)
{
    char program[] = "peerexec", path[32];
    struct fuse_args arguments = FUSE_ARGS_INIT (1, (char *[]){program});
    pxi_format (path, sizeof path, "/dev/fd/%d", in->fuse);
    in->buffer = malloc (REQUEST_BYTES);
    in->session =
        in->buffer ? fuse.session_new (&arguments, &OPERATIONS, sizeof OPERATIONS, in) : NULL;
    fuse.opt_free_args (&arguments);
    if (in->session && fcntl (in->fuse, F_SETFL, O_NONBLOCK) == 0 &&
        fuse.session_mount (in->session, path) == 0)
        return true;
    in->fuse = pxi_descriptor_close (in->fuse);
    return false;
}

static void process (vroot *in, size_t size)
{
    in->n_requests++;
    in->model.caller = ((const struct fuse_in_header *)in->buffer)->pid;
    fuse.session_process_buf (in->session, &(struct fuse_buf){.size = size, .mem = in->buffer});
}

/* Before each write, the kernel asks whether the file has capabilities to remove, unless the file system takes care of
 * that (Linux 5.11). Ours aborts if such a file is changed. libfuse 3.14 cannot set this flag, so its reply to INIT
 * goes through a pipe. Return false if the request is still to be processed. */
static bool process_init (vroot *in, size_t size)
{
    enum { HANDLE_KILLPRIV_V2 = 1 << 28 };
    const struct {
        struct fuse_in_header head;
        struct fuse_init_in init;
    } *request = in->buffer;
    struct {
        struct fuse_out_header head;
        struct fuse_init_out init;
        char of_later_versions[256];
    } reply;
    int ends[2];
    if (request->head.opcode != FUSE_INIT || !(request->init.flags & HANDLE_KILLPRIV_V2) ||
        pipe2 (ends, O_CLOEXEC | O_NONBLOCK) != 0)
        return false;
    int device = fcntl (in->fuse, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    bool is_diverted = device >= 0 && dup3 (ends[1], in->fuse, O_CLOEXEC) >= 0;
    if (is_diverted) {
        process (in, size);
        ssize_t n = read (ends[0], &reply, sizeof reply);
        if (n > (ssize_t)sizeof reply.head)
            reply.init.flags |= HANDLE_KILLPRIV_V2;
        if (dup3 (device, in->fuse, O_CLOEXEC) < 0 || n <= 0 ||
            write (device, &reply, (size_t)n) != n)
            model_fail (&in->model);
    }
    pxi_descriptor_close (device);
    pxi_descriptor_close (ends[0]);
    pxi_descriptor_close (ends[1]);
    return is_diverted;
}

bool fuse_serve (vroot *in)
{
    ssize_t size = read (in->fuse, in->buffer, REQUEST_BYTES);
    PXI_DELAY ("fuse.request");
    if (size > 0 && process_init (in, (size_t)size))
        return true;
    if (size > 0)
        process (in, (size_t)size);
    else if (errno != EAGAIN && errno != EINTR && errno != ENOENT)
        fuse_end (in); /* the last process has left the mount */
    return size > 0;
}

void fuse_serve_pending (vroot *in)
{
    enum { REQUESTS_MAX = 1024 }; /* threads of the command may never stop */
    for (int n = 0; n < REQUESTS_MAX && in->session && !in->model.is_aborted && fuse_serve (in);
         n++)
        continue;
}

static bool was_small_write (const vroot *in)
{
    enum { SMALL_BYTES = 32 << 10 };
    const struct fuse_in_header *head = in->buffer;
    return in->session && !in->model.is_aborted && head->opcode == FUSE_WRITE &&
           head->len < SMALL_BYTES;
}

/* Waking this thread costs more than a write, so it spins for the next one. That fails if the command computes between
 * its writes, or needs this CPU, and is then tried less and less often. */
static bool serve_next (vroot *in)
{
    enum { SPIN_NS = 30000, BACKOFF_MAX = 256 };
    spinning *own = &in->spinning;
    if (own->n_skips) {
        own->n_skips--;
        return false;
    }
    const uint64_t until_ns = pxi_clock_ns () + SPIN_NS;
    bool is_served;
    while (!(is_served = fuse_serve (in)) && in->session && pxi_clock_ns () < until_ns)
        continue;
    own->backoff =
        is_served ? own->backoff / 2 : (uint32_t)pxi_min (2 * own->backoff + 1, BACKOFF_MAX);
    own->n_skips = is_served ? 0 : own->backoff;
    return is_served;
}

void fuse_serve_burst (vroot *in)
{
    enum { BURST_MAX = 64 }; /* the caller has other duties */
    bool is_served = fuse_serve (in);
    for (int n = 1; n < BURST_MAX && is_served && was_small_write (in); n++)
        is_served = serve_next (in);
}

void fuse_end (vroot *in)
{
    lock_queue_refuse_all (in);
    answer_closings (in, in->closings.size);
    if (in->session)
        fuse.session_destroy (in->session); /* which closes the descriptor */
    PXI_LIST_EACH_OF_SAFE (listing, at, in_root, &in->listings)
        listing_free (at);
    free (in->buffer);
    in->session = NULL;
    in->buffer = NULL;
    in->fuse = -1;
}
