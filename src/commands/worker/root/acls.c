/* The system calls that read and write POSIX ACLs. In a user namespace, the kernel refuses them before FUSE sees them,
 * and programs such as `sed -i` then silently drop the ACL. So the seccomp filter (filter.c) reports all calls on
 * extended attributes, and those on ACLs are answered here. A change that is more than a chmod () aborts.
 *
 * The filter also reports a chown () to ids that the namespace lacks. */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "base/compat.h"
#include "base/print.h"
#include "commands/worker/root/state.h"

enum { LINKS_MAX = 40, FOR_KERNEL = INT_MIN /* in place of a result */ };

static const struct call {
    int number;
    enum { GETS, SETS, REMOVES, OWNS } action;
    enum { BY_PATH, BY_LINK, BY_DESCRIPTOR, BY_DIRECTORY } by;
} CALLS[] = {
#ifdef SYS_chown
    {SYS_chown, OWNS, BY_PATH},
    {SYS_lchown, OWNS, BY_LINK},
#endif
    {SYS_fchown, OWNS, BY_DESCRIPTOR},
    {SYS_fchownat, OWNS, BY_DIRECTORY},
    {SYS_getxattr, GETS, BY_PATH},
    {SYS_lgetxattr, GETS, BY_LINK},
    {SYS_fgetxattr, GETS, BY_DESCRIPTOR},
    {SYS_setxattr, SETS, BY_PATH},
    {SYS_lsetxattr, SETS, BY_LINK},
    {SYS_fsetxattr, SETS, BY_DESCRIPTOR},
    {SYS_removexattr, REMOVES, BY_PATH},
    {SYS_lremovexattr, REMOVES, BY_LINK},
    {SYS_fremovexattr, REMOVES, BY_DESCRIPTOR}};

typedef struct request {
    pxi_seccomp_question asked;
    const struct call *call;
    char key[sizeof ACL_DEFAULT], path[PATH_MAX];
    acl value;
    bool is_copied;
} request;

/* ---- the caller's memory, which may be mapped from the virtual root --------------------------- */

/* Copy from or to the address in an argument, at most to the end of its mapping. Return the number of bytes, or -1. */
static ssize_t copy (const request *of, int argument, void *bytes, size_t size, bool writes)
{
    const struct iovec here = {bytes, size},
                       there = {(void *)(uintptr_t)of->asked.arguments[argument], size};
    return (writes ? process_vm_writev : process_vm_readv) ((pid_t)of->asked.pid, &here, 1, &there,
                                                            1, 0);
}

static int read_path (void *context, int mount)
{
    request *of = context;
    of->is_copied = of->call->by == BY_DESCRIPTOR ||
                    copy (of, of->call->by == BY_DIRECTORY, of->path, PATH_MAX - 1, false) > 0;
    return 0;
}

static int read_arguments (void *context, int mount)
{
    request *of = context;
    uint64_t size = of->call->action == SETS ? of->asked.arguments[3] : 0;
    of->value.size = (uint32_t)size;
    read_path (of, mount);
    of->is_copied = of->is_copied && copy (of, 1, of->key, sizeof of->key, false) > 0 &&
                    size <= ACL_SIZE_MAX &&
                    copy (of, 2, ACL_VALUE (&of->value), size, false) == (ssize_t)size;
    return 0;
}

static int write_value (void *context, int mount)
{
    request *of = context;
    of->is_copied = copy (of, 2, ACL_VALUE (&of->value), of->value.size, true) == of->value.size;
    return 0;
}

/* ---- finding the file ------------------------------------------------------------------------- */

/* Return the node of a descriptor or of AT_FDCWD. NULL: it is not in this file system. Without a sync, statx () makes
 * no request. Current directories are mostly old nodes, and open files new ones. */
static node *node_of_descriptor (vroot *in, const request *of, int fd)
{
    char path[64];
    struct statx top, found;
    if (fd == AT_FDCWD)
        pxi_format (path, sizeof path, "/proc/%u/cwd", of->asked.pid);
    else
        pxi_format (path, sizeof path, "/proc/%u/fd/%d", of->asked.pid, fd);
    if (statx (in->mount, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &top) != 0 ||
        statx (AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &found) != 0 ||
        top.stx_dev_major != found.stx_dev_major || top.stx_dev_minor != found.stx_dev_minor)
        return NULL;
    for (pxi_list *ends[] = {in->model.nodes.previous, in->model.nodes.next};
         ends[0] != &in->model.nodes; ends[0] = ends[0]->previous, ends[1] = ends[1]->next) {
        for (int i = 0; i < 2; i++) {
            node *at = PXI_LIST_ENTRY (ends[i], node, in_model);
            if (fuse_inode (in, at) == found.stx_ino)
                return at;
        }
    }
    return in->model.top;
}

static bool is_hosts (const vroot *in, const node *of)
{
    return of->is_of_host && of != in->model.top && mount_host_part (in, of->origin) == HOST_ITSELF;
}

/* Resolve a path as the kernel does, but no further than to a directory of the host. NULL: that fails. */
static node *walk (vroot *in, node *at, const char *path, bool follows, int *n_links)
{
    char leaf[NAME_MAX + 2];
    bool unused;
    for (at = *path == '/' ? in->model.top : at; at && *(path += strspn (path, "/"));) {
        node *parent = at;
        size_t size = strcspn (path, "/");
        pxi_format (leaf, sizeof leaf, "%.*s", (int)size, path);
        path += size;
        if (!S_ISDIR (parent->state.mode))
            return NULL;
        if (!strcmp (leaf, ".."))
            at = parent == in->model.top ? parent : parent->parent;
        else if (strcmp (leaf, ".") && tree_lookup (&in->model, parent, leaf, &at, &unused))
            return NULL;
        if (at && at->target && (follows || *path))
            at = ++*n_links > LINKS_MAX ? NULL : walk (in, parent, at->target, true, n_links);
        if (at && is_hosts (in, at) &&
            (strcmp (at->origin, "/dev") || strncmp (path, "/shm", strlen ("/shm"))))
            return at;
    }
    return at;
}

/* Most of these calls take no directory descriptor, so programs name one through /proc. */
static node *find_file (vroot *in, const request *of)
{
    int fd = of->call->by >= BY_DESCRIPTOR ? (int)of->asked.arguments[0] : AT_FDCWD, n_links = 0,
        size = 0;
    const char *path = of->path;
    if (sscanf (path, "/proc/self/fd/%d%n", &fd, &size) == 1)
        path += size + (path[size] == '/');
    bool follows = of->call->by == BY_DIRECTORY ? !(of->asked.arguments[4] & AT_SYMLINK_NOFOLLOW)
                                                : of->call->by == BY_PATH;
    return walk (in, node_of_descriptor (in, of, fd), path, follows, &n_links);
}

/* ---- answering -------------------------------------------------------------------------------- */

/* The following functions return the result of the call, or a negative errno. */

static int get (vroot *in, request *of, const node *file, bool is_default)
{
    const acl *found = is_default ? file->permissions.defaults : file->permissions.access;
    uint64_t room = of->asked.arguments[3];
    if (!found || (room && room < found->size))
        return found ? -ERANGE : -ENODATA;
    of->value = is_default ? *found : acl_with_mode (found, file->state.mode);
    return !room || (proxy_run (in, write_value, of) && of->is_copied) ? (int)found->size : -EFAULT;
}

static int set (vroot *in, const request *of, node *file, bool is_default)
{
    const acl *wanted = of->value.size > sizeof of->value.version ? &of->value : NULL;
    if (is_default ? !acl_equals (wanted, file->permissions.defaults)
                   : !acl_matches (wanted, file->permissions.access))
        return -model_abort_at (&in->model, ABORT_OWNER, file, NULL);
    if (is_default || !wanted)
        return file->flags & FILE_IS_OWNED ? 0 : -EPERM;
    if (file->names.n && !(acl_mode (wanted) & S_IXUSR)) /* the kernel may have cached its names */
        return -model_abort_at (&in->model, ABORT_UNSUPPORTED, file, NULL);
    int error = tree_set_mode (&in->model, file, (file->state.mode & 07000) | acl_mode (wanted));
    fuse_invalidate (in, file);
    return -error;
}

/* While no file has an ACL, the kernel's refusal is as good as the truth, unless the call may add one. A program
 * that has set an ACL takes a refusal to remove one for an error. Answering each read of an ACL would make `ls -l`
 * three times as slow, so the model aborts if such a read finds the first ACL (CALLER_IS_DENIED_ACL). */
static int answer (vroot *in, request *of)
{
    bool may_add = of->call->action == SETS &&
                   (of->call->by != BY_DESCRIPTOR || of->asked.arguments[3] > ACL_PLAIN_SIZE);
    if (!in->model.acls.n && !may_add && of->call->action != REMOVES) {
        in->unanswered = of->asked.pid;
        return FOR_KERNEL;
    }
    if (!proxy_run (in, read_arguments, of) || !of->is_copied)
        return -model_abort_at (&in->model, ABORT_UNSUPPORTED, in->model.top, NULL);
    bool is_default = !strncmp (of->key, ACL_DEFAULT, sizeof of->key);
    node *file =
        is_default || !strncmp (of->key, ACL_ACCESS, sizeof of->key) ? find_file (in, of) : NULL;
    if (!file || file->target || is_hosts (in, file))
        return FOR_KERNEL;
    tree_observe (file, 0);
    return of->call->action == GETS ? get (in, of, file, is_default)
                                    : set (in, of, file, is_default);
}

static int answer_chown (vroot *in, request *of)
{
    if (!in->model.serves_acls || !proxy_run (in, read_path, of) || !of->is_copied)
        return -model_abort_at (&in->model, ABORT_OWNER, in->model.top, NULL);
    const node *file = find_file (in, of);
    const uint64_t *ids = &of->asked.arguments[1 + (of->call->by == BY_DIRECTORY)];
    return file ? -groups_refuse_chown (&in->model, file, (uint32_t)ids[0], (uint32_t)ids[1])
                : FOR_KERNEL;
}

void acls_serve (vroot *in)
{
    request made = {0};
    if (ioctl (in->listener, PXI_SECCOMP_RECEIVE, &made.asked) != 0)
        return; /* the caller was interrupted */
    filter_translate (&made.asked);
    for (size_t i = 0; i < sizeof CALLS / sizeof *CALLS; i++)
        made.call = CALLS[i].number == made.asked.call ? &CALLS[i] : made.call;
    bool syncs = made.asked.call == SYS_sync || made.asked.call == SYS_syncfs;
    in->model.has_synced |= syncs;
    int result = syncs        ? 0
                 : !made.call ? -model_abort_at (&in->model, ABORT_OWNER, in->model.top, NULL)
                 : made.call->action == OWNS ? answer_chown (in, &made)
                                             : answer (in, &made);
    pxi_seccomp_answer reply = {.id = made.asked.id};
    if (result == FOR_KERNEL)
        reply.flags = PXI_SECCOMP_CONTINUE;
    else if (result < 0)
        reply.error = result;
    else
        reply.value = result;
    ioctl (in->listener, PXI_SECCOMP_SEND, &reply);
}
