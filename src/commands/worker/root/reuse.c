/* Namespaces and mounts cost more than a short command, so a command leaves its mount to the next one of its job. That
 * command must not be able to tell, and its read set must be what a new mount would give. So a mount is reused only if:
 *
 * - all processes of the previous command have ended, and the table of mounts has not changed;
 * - the kernel has dropped its caches, and has confirmed that by forgetting every node except the fixed ones;
 * - the host's paths are the same, and the lookups that made the mount give the same results in the new tree.
 *
 * The fixed nodes are the results of those lookups: mount points, the host's symbolic links, the submitter's read-only
 * files that cover the host's, and the directories above the mount points and above the start directory. The kernel
 * knows them by small ids, which outlive a tree.
 *
 * Each reused mount has a thread. It starts the command with vfork (), which the task's thread cannot do while it
 * serves the file system, and it drops the mount when no command has wanted it for a second. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/compat.h"
#include "base/descriptor.h"
#include "base/thread.h"
#include "commands/worker/root/state.h"

#ifndef SYS_fsconfig
#define SYS_fsconfig 431
#endif

#define IDLE_NS (1000 * PXI_MS) /* a mount keeps the host's file systems busy */
enum {
    TOP_ID = 1,       /* the kernel's FUSE_ROOT_ID */
    FIXED_MAX = 1024, /* so that ids are lower than any address */
    NODES_MAX =
        4096, /* a command with more nodes hardly gains, and its nodes take long to forget */
};

/* The properties that the kernel keeps of a node, even after it has dropped its attributes and pages. */
typedef struct shape {
    mode_t type; /* 0 = missing */
    bool is_of_host;
    /* The size of a file of the submitter: execve () maps a program without asking for it. */
    uint64_t size;
} shape;

/* A lookup that was needed to make the mount. Its id is its index plus TOP_ID + 1. */
typedef struct fixed {
    uint64_t parent; /* an id */
    node *node;      /* in the present tree; NULL = missing */
    uint64_t n_kernel;
    shape shape;
    char leaf[NAME_MAX + 1];
} fixed;

struct reuse {
    uint64_t key;
    text fixed; /* an array */
    int fds[REUSE_FDS];
    bool is_recording, is_unfit, has_thread;
    /* The lock protects the rest. */
    pthread_cond_t changed;
    void (*call) (void *context); /* that the thread is to make; NULL = none */
    void *context;
    pxi_list in_idle;
    vroot *idle; /* the emptied root, while it is on that list; otherwise NULL */
    uint64_t used_ns;
    bool is_dropped, is_untimed;
};

static struct {
    pthread_mutex_t lock;
    pthread_cond_t has_fewer;
    pxi_list idle;
    uint32_t n_unowned; /* threads of idle and of dropped mounts */
    pthread_t ended;    /* last, and not joined yet */
    _Atomic pid_t pid;  /* that has the threads; 0 = there was none */
    bool has_ended, is_closing;
} pool = {.lock = PTHREAD_MUTEX_INITIALIZER,
          .has_fewer = PTHREAD_COND_INITIALIZER,
          .idle = {&pool.idle, &pool.idle}};

#define EACH_FIXED(at, of)                                                                         \
    for (fixed *at = (void *)(of)->fixed.bytes;                                                    \
         at && (char *)at < (of)->fixed.bytes + (of)->fixed.size; at++)

/* ---- fixed nodes ------------------------------------------------------------------------------ */

uint64_t reuse_id (const node *of)
{
    return of && backing_of (of)->fixed_id ? backing_of (of)->fixed_id : (uintptr_t)of;
}

node *reuse_node (const vroot *in, uint64_t id)
{
    return id == TOP_ID ? in->model.top
           : id <= TOP_ID + FIXED_MAX
               ? ((fixed *)(void *)in->reuse->fixed.bytes)[id - TOP_ID - 1].node
               : (node *)(uintptr_t)id;
}

static shape shape_of (const node *of)
{
    if (!of)
        return (shape){};
    const bool has_pages = !of->is_of_host && S_ISREG (of->state.mode);
    return (shape){of->state.mode & S_IFMT, of->is_of_host, has_pages ? of->state.size : 0};
}

static bool has_shape (const node *of, shape wanted)
{
    const shape own = shape_of (of);
    return own.type == wanted.type && own.is_of_host == wanted.is_of_host &&
           own.size == wanted.size;
}

/* The kernel would keep the target of a symbolic link, and the size that a command has given to a file. */
static bool can_be_fixed (const node *of)
{
    return !of || of->is_of_host || S_ISDIR (of->state.mode) ||
           (S_ISREG (of->state.mode) && !(of->flags & FILE_IS_CHANGEABLE));
}

void reuse_note_lookup (vroot *in, uint64_t parent, const char *leaf, int error, node *found)
{
    reuse *of = in->reuse;
    if (!of || !of->is_recording || (!error && found && backing_of (found)->fixed_id))
        return;
    const size_t n = of->fixed.size / sizeof (fixed);
    of->is_unfit |= error || n == FIXED_MAX || parent > TOP_ID + FIXED_MAX || !can_be_fixed (found);
    if (of->is_unfit)
        return;
    fixed made = {.parent = parent, .node = found, .shape = shape_of (found)};
    strcpy (made.leaf, leaf);
    text_add (&of->fixed, (const char *)&made, sizeof made);
    of->is_unfit = of->fixed.failed;
    if (found && !of->is_unfit)
        backing_of (found)->fixed_id = (uint32_t)n + TOP_ID + 1;
}

/* Repeat the lookups in a new tree. False: the mount does not fit. */
static bool replay (vroot *in)
{
    uint32_t id = TOP_ID;
    EACH_FIXED (at, in->reuse)
    {
        node *found = NULL;
        bool is_final;
        id++;
        if (tree_lookup (&in->model, reuse_node (in, at->parent), at->leaf, &found, &is_final) ||
            !can_be_fixed (found) || !has_shape (found, at->shape))
            return false;
        if (!(at->node = found))
            continue;
        backing_of (found)->fixed_id = id;
        found->n_kernel = at->n_kernel;
        if (!found->is_of_host)
            fuse_invalidate_all (in, found);
    }
    return true;
}

/* Return true if the kernel knows only fixed nodes, by their first names. */
static bool is_pristine (const vroot *in)
{
    EACH_FIXED (at, in->reuse)
    {
        const dentry *entry = table_find (&reuse_node (in, at->parent)->names, at->leaf);
        if (at->node && (!entry || entry->node != at->node || entry->is_changed))
            return false;
        at->n_kernel = at->node ? at->node->n_kernel : 0;
    }
    return pxi_list_is_empty (&in->model.retired) &&
           !PXI_LIST_FIND (node, at, in_model, &in->model.nodes,
                           at->n_kernel && !backing_of (at)->fixed_id);
}

/* ---- the thread ------------------------------------------------------------------------------- */

static void reuse_free (reuse *of)
{
    pthread_cond_destroy (&of->changed);
    free (of->fixed.bytes);
    free (of);
}

/* The lock is held. */
static vroot *remove_idle (reuse *of)
{
    vroot *taken = of->idle;
    pxi_list_remove (&of->in_idle);
    of->idle = NULL;
    pool.n_unowned--;
    return taken;
}

/* Each thread joins the one that has ended before it. The lock is held, and released. */
static void end_thread (void)
{
    const pthread_t previous = pool.ended;
    const bool joins = pool.has_ended;
    pool.ended = pthread_self ();
    pool.has_ended = true;
    pool.n_unowned--;
    pthread_cond_signal (&pool.has_fewer);
    pthread_mutex_unlock (&pool.lock);
    if (joins)
        pthread_join (previous, NULL);
}

/* The timer stays armed between short commands, so the end of one need not wake this thread. */
static void *attend (void *context)
{
    reuse *of = context;
    pthread_mutex_lock (&pool.lock);
    while (!of->is_dropped) {
        void (*call) (void *) = of->call;
        of->call = NULL;
        of->is_untimed = !call && (pool.is_closing || pxi_clock_ns () >= of->used_ns + IDLE_NS);
        if (call) {
            pthread_mutex_unlock (&pool.lock);
            call (of->context);
            pthread_mutex_lock (&pool.lock);
        } else if (of->idle && of->is_untimed) {
            vroot *expired = remove_idle (of);
            pool.n_unowned++;
            pthread_mutex_unlock (&pool.lock);
            root_destroy (expired);
            pthread_mutex_lock (&pool.lock);
            pool.n_unowned--;
        } else {
            pxi_wait (&pool.lock, &of->changed,
                      of->is_untimed ? UINT64_MAX : of->used_ns + IDLE_NS);
        }
    }
    end_thread ();
    reuse_free (of);
    return NULL;
}

/* The thread's children begin with all signals blocked. */
static bool start_thread (reuse *of)
{
    pthread_t thread;
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    of->used_ns = pxi_clock_ns ();
    of->has_thread = pthread_create (&thread, NULL, attend, of) == 0;
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return of->has_thread;
}

void reuse_call (vroot *in, void (*call) (void *context), void *context)
{
    reuse *of = in->reuse;
    pthread_mutex_lock (&pool.lock);
    of->call = call;
    of->context = context;
    pthread_mutex_unlock (&pool.lock);
    pthread_cond_signal (&of->changed);
}

/* No thread may be left when this module is unloaded. */
__attribute__ ((destructor)) static void close_pool (void)
{
    if (pool.pid != getpid ())
        return;
    pthread_mutex_lock (&pool.lock);
    pool.is_closing = true;
    PXI_LIST_EACH_OF (reuse, at, in_idle, &pool.idle)
        pthread_cond_signal (&at->changed);
    while (pool.n_unowned)
        pthread_cond_wait (&pool.has_fewer, &pool.lock);
    const pthread_t last = pool.ended;
    const bool joins = pool.has_ended;
    pool.has_ended = false;
    pthread_mutex_unlock (&pool.lock);
    if (joins)
        pthread_join (last, NULL);
}

/* ---- the life of a mount ---------------------------------------------------------------------- */

void reuse_begin (vroot *in, uint64_t key)
{
    /* Older kernels do not report the end of the last process. */
    reuse *made =
        !in->plan.is_persistent && root_has_linux ("5.8") ? calloc (1, sizeof *made) : NULL;
    if (!(in->reuse = made))
        return;
    made->key = key;
    made->is_recording = true;
    for (int i = 0; i < REUSE_FDS; i++)
        made->fds[i] = -1;
    pxi_wait_init_condition (&made->changed);
}

void reuse_keep (vroot *in, reuse_fd which, int fd)
{
    in->reuse->fds[which] = fd;
}

void reuse_end_recording (vroot *in)
{
    reuse *of = in->reuse;
    if (!of)
        return;
    of->is_recording = false;
    for (int i = 0; i < REUSE_FIRST_HELD; i++)
        of->is_unfit |= of->fds[i] < 0;
}

int reuse_resume (vroot *in, uint64_t key)
{
    reuse *of = in->reuse;
    if (!of || of->key != key || in->pid || !in->session)
        return -1;
    struct pollfd changes = {.fd = of->fds[REUSE_MOUNTS], .events = POLLPRI};
    return poll (&changes, 1, 0) == 0 && replay (in) ? of->fds[REUSE_NAMESPACE] : -1;
}

/* A reconfiguration without changes drops all unused dentries, like a remount. Unlike an invalidation through
 * /dev/fuse, it takes no lock that a lookup holds. */
static int prune (void *context, int fd)
{
    enum { RECONFIGURE = 7 };
    *(bool *)context = syscall (SYS_fsconfig, fd, RECONFIGURE, NULL, NULL, 0) == 0;
    return 0;
}

/* The kernel also writes back whatever is dirty, which needs this thread. So the proxy prunes after any change. */
static bool drop_caches (vroot *in)
{
    bool is_pruned = false;
    const int top = in->mount, settings = in->reuse->fds[REUSE_SETTINGS];
    bool may_be_dirty = in->model.changes.size;
    fuse_serve_pending (in);
    PXI_LIST_EACH_OF (const node, at, in_model, &in->model.nodes) {
        if (at->n_open)
            return false;
        may_be_dirty |= at->has_scratch || at->is_published;
    }
    in->mount = settings;
    if (may_be_dirty)
        proxy_run (in, prune, &is_pruned);
    else
        prune (&is_pruned, settings);
    in->mount = top;
    fuse_serve_pending (in);
    return is_pruned && in->session && !in->model.is_aborted;
}

static bool has_no_process (const vroot *in)
{
    struct pollfd users = {.fd = in->listener};
    return in->model.serves_acls &&
           (in->listener < 0 || (poll (&users, 1, 0) == 1 && (users.revents & POLLHUP)));
}

bool reuse_prepare (vroot *in)
{
    reuse *of = in->reuse;
    if (!of || of->is_unfit || in->model.is_aborted || !in->session ||
        in->model.n_nodes > NODES_MAX || !has_no_process (in))
        return false;
    in->plan.ask = in->model.plan.ask = NULL; /* the command is over */
    in->pid = 0;
    return drop_caches (in) && pxi_list_is_empty (&in->listings) && is_pristine (in) &&
           (of->has_thread || start_thread (of));
}

void reuse_offer (vroot *emptied)
{
    reuse *of = emptied->reuse;
    pthread_mutex_lock (&pool.lock);
    if (!pool.pid)
        pool.pid = getpid ();
    of->idle = emptied;
    of->used_ns = pxi_clock_ns ();
    pxi_list_add_last (&pool.idle, &of->in_idle);
    pool.n_unowned++;
    if (of->is_untimed || pool.is_closing)
        pthread_cond_signal (&of->changed);
    pthread_mutex_unlock (&pool.lock);
}

/* The latest one is taken, so that spare ones expire. */
vroot *reuse_take (void)
{
    pthread_mutex_lock (&pool.lock);
    reuse *latest = PXI_LIST_AT (pool.idle.previous, &pool.idle, reuse, in_idle);
    vroot *taken = latest ? remove_idle (latest) : NULL;
    pthread_mutex_unlock (&pool.lock);
    return taken;
}

void reuse_end (vroot *in)
{
    reuse *of = in->reuse;
    if (!of)
        return;
    in->reuse = NULL;
    PXI_LIST_EACH_OF (node, at, in_model, &in->model.nodes)
        backing_of (at)->fixed_id = 0;
    for (int i = 0; i < REUSE_FDS; i++)
        pxi_descriptor_close (of->fds[i]);
    if (!of->has_thread) {
        reuse_free (of);
        return;
    }
    pthread_mutex_lock (&pool.lock);
    of->is_dropped = true;
    pool.n_unowned++;
    pthread_cond_signal (&of->changed);
    pthread_mutex_unlock (&pool.lock);
}
