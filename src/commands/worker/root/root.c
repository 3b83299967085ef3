#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/print.h"
#include "commands/policy/outage.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/misses.h"
#include "commands/worker/root/state.h"

enum { DEPTH_MAX = 4 };

/* ---- aborts ----------------------------------------------------------------------------------- */

void vroot_abort (vroot *of, abort_cause cause, const char *path)
{
    if (!of->is_aborted) {
        of->cause = cause;
        pxi_format (of->path, sizeof of->path, "%s", record_path_is_valid (path) ? path : "/");
    }
    of->is_aborted = true;
    if (of->pid)
        kill (-of->pid, SIGKILL);
}

bool vroot_is_aborted (const vroot *of)
{
    return of && of->is_aborted;
}

bool vroot_borrows (const vroot *of)
{
    return of && of->system == SYSTEM_BORROWED;
}

const char *vroot_fault (const vroot *of)
{
    return of ? of->fault : "";
}

int root_abort_path (vroot *in, abort_cause cause, const char *path)
{
    vroot_abort (in, cause, path);
    return EIO;
}

int root_abort_at (vroot *in, abort_cause cause, const node *at, const char *leaf)
{
    char path[PATH_MAX];
    return root_abort_path (in, cause,
                            tree_path (in, (node *)(uintptr_t)at, leaf, path) ? path : "/");
}

void vroot_explain (int error, char why[PX_WHY_SIZE])
{
    if (error == ENOSPC || error == EDQUOT)
        pxi_format (why, PX_WHY_SIZE, "its disk is full");
    else if (outage_is_shortage (error))
        pxi_format (why, PX_WHY_SIZE, "it is out of resources: %s", strerror (error));
    else
        pxi_format (why, PX_WHY_SIZE, COMMAND_CANNOT_STORE, strerror (error));
}

int root_fail (vroot *in)
{
    if (!in->is_aborted)
        vroot_explain (errno, in->fault);
    vroot_abort (in, ABORT_UNSUPPORTED, "/");
    return EIO;
}

bool root_has_linux (const char *version)
{
    struct utsname system;
    return uname (&system) == 0 && strverscmp (system.release, version) >= 0;
}

int64_t root_now_ns (const vroot *in)
{
    return (int64_t)pxi_clock_unix_ns () + in->skew_ns;
}

bool root_ask (vroot *in, const text *requests, record_reader *reply)
{
    errno = ENOMEM;
    if (requests->failed)
        root_fail (in);
    else if (!in->is_aborted && !in->plan.ask (in->plan.context, requests, reply))
        vroot_abort (in, ABORT_CHANGED, "/");
    record turn;
    if (!in->is_aborted && record_next (reply, &turn))
        in->view.turn = turn.flags;
    record_reader rest = in->is_aborted ? (record_reader){0} : *reply;
    if (record_next (&rest, &turn) && turn.kind == RECORD_PACKS)
        memcpy (&in->referral, turn.bytes, sizeof in->referral);
    return !in->is_aborted;
}

/* ---- waiting ---------------------------------------------------------------------------------- */

void vroot_list_fds (vroot *of, struct pollfd fds[VROOT_FDS])
{
    if (vroot_is_aborted (of)) /* killed processes wait for answers while they close their files */
        fuse_end (of);
    fds[0] = (struct pollfd){.fd = of ? of->fuse : -1, .events = POLLIN};
    fds[1] = (struct pollfd){.fd = of ? of->listener : -1, .events = POLLIN};
}

void vroot_serve (vroot *of, const struct pollfd fds[VROOT_FDS])
{
    if (!of)
        return;
    if (fds[1].revents & POLLIN)
        acls_serve (of);
    else if (fds[1].revents) /* its last process has ended */
        of->listener = pxi_descriptor_close (of->listener);
    if (fds[0].revents && of->session)
        fuse_serve_burst (of);
}

bool vroot_has_changes (const vroot *of)
{
    return of->changes.size != 0;
}

uint64_t vroot_count_requests (const vroot *of)
{
    return of->n_requests;
}

uint64_t vroot_due_ns (const vroot *of)
{
    if (!of || of->is_aborted)
        return UINT64_MAX;
    return of->view.is_refresh_due || of->view.has_stale_pages || of->closings.size
               ? 0
               : locks_due_ns (of);
}

void vroot_tend (vroot *of)
{
    if (!of || of->is_aborted)
        return;
    refresh_tend (of);
    locks_tend (of);
    fuse_tend (of);
}

bool vroot_must_settle (const vroot *of)
{
    return of && of->must_settle && !of->is_aborted;
}

void vroot_await (vroot *of, int fd)
{
    struct pollfd all[] = {[VROOT_FDS] = {.fd = fd, .events = POLLIN}};
    for (;;) {
        vroot_list_fds (of, all);
        poll (all, VROOT_FDS + 1, -1);
        if (all[VROOT_FDS].revents)
            return;
        vroot_serve (of, all);
    }
}

/* From Linux 5.8 on, the listener of the seccomp filter reports when its last process has ended. That includes
 * processes which have left the group. */
bool root_has_processes (pid_t *group, int listener)
{
    struct pollfd users = {.fd = listener};
    if (*group && kill (-*group, 0) != 0 &&
        (listener < 0 || !root_has_linux ("5.8") || poll (&users, 1, 0)))
        *group = 0; /* the number is free for other processes */
    return *group;
}

bool vroot_has_processes (vroot *of)
{
    return of && !of->is_aborted && root_has_processes (&of->pid, of->listener);
}

/* ---- beginning and end ------------------------------------------------------------------------ */

static void drop_mount (vroot *in)
{
    fuse_end (in);
    in->mount = pxi_descriptor_close (in->mount);
    reuse_end (in);
    table_clear (&in->lower);
}

static void forget_command (vroot *in)
{
    in->listener = pxi_descriptor_close (in->listener);
    in->pid = 0;
    in->n_mappable = 0;
    locks_release (in, NULL, LOCKS_ANY_OWNER);
    PXI_LIST_EACH_OF (node, at, in_root, &in->nodes)
        at->n_kernel = at->n_open = at->n_mappable = 0;
    PXI_LIST_EACH_OF_SAFE (node, at, in_root, &in->retired)
        tree_forget (at, at->n_kernel);
}

void root_forget_processes (vroot *in)
{
    drop_mount (in);
    forget_command (in);
}

/* Reset everything but the mount. */
static void reset (vroot *of)
{
    *of = (vroot){.reuse = of->reuse,
                  .lower = of->lower,
                  .session = of->session,
                  .buffer = of->buffer,
                  .fuse = of->fuse,
                  .mount = of->mount,
                  .listener = -1};
    pxi_list_init (&of->nodes);
    pxi_list_init (&of->retired);
    pxi_list_init (&of->listings);
    pxi_list_init (&of->due_streams);
}

void root_destroy (vroot *emptied)
{
    drop_mount (emptied);
    free (emptied);
}

bool root_make_scratch (vroot *in)
{
    static const char pattern[] = "XXXXXX";
    if (in->has_scratch)
        return true;
    strcpy (in->scratch + strlen (in->scratch) - strlen (pattern), pattern);
    return (in->has_scratch = mkdtemp (in->scratch) != NULL);
}

/* Many short commands write no file, so their scratch directory is made on demand. A host that cannot make one should
 * start no command, so it is made at once unless the previous command has shown that this works. */
vroot *vroot_new (const vroot_plan *plan)
{
    const char *within = getenv ("TMPDIR");
    vroot *made = plan->is_persistent ? NULL : reuse_take ();
    if (!made) {
        if (!(made = calloc (1, sizeof *made)))
            return NULL;
        made->fuse = made->mount = -1;
        reset (made);
    }
    made->plan = *plan;
    made->system = plan->system;
    if (vroot_borrows (made))
        misses_list_drivers (&made->drivers);
    overlay_find_writable (made);
    overlay_find_watched (made);
    pxi_format (made->scratch, sizeof made->scratch, "%s/root-%06x",
                within && *within == '/' ? within : "/tmp", (unsigned)pxi_clock_ns () & 0xffffff);
    if (((made->reuse && !plan->is_once) || root_make_scratch (made)) && tree_open (made))
        return made;
    int error = errno;
    vroot_free (&made);
    errno = error;
    return NULL;
}

/* A node lives as long as the kernel caches its name, and each commit visits all directories. So a persistent worker
 * would grow and slow down with every file that it has ever used. */
void vroot_continue (vroot *of, const vroot_plan *plan)
{
    enum { NODES_PER_PRUNING = 1024 };
    of->plan = *plan;
    if (of->n_nodes - of->n_pruned < NODES_PER_PRUNING)
        return;
    mount_prune (of);
    content_prune (of);
    of->n_pruned = of->n_nodes;
}

void vroot_learn (vroot *of, record_reader facts, int64_t now_ns)
{
    if (now_ns)
        of->skew_ns = now_ns - (int64_t)pxi_clock_unix_ns ();
    catalog_learn (of, facts);
    overlay_choose_writable (of);
    const fact *start = table_find (&of->facts, of->plan.place->home);
    of->device = start ? start->state.device : 0;
    if (of->plan.ask)
        blocks_prefetch (of);
}

static int remove_one (const char *path, const struct stat *status, int kind, struct FTW *where)
{
    remove (path);
    return 0;
}

void vroot_free (vroot **of)
{
    vroot *freed = *of;
    *of = NULL;
    if (!freed)
        return;
    const bool is_reusable = reuse_prepare (freed);
    if (!is_reusable)
        drop_mount (freed);
    forget_command (freed);
    if (freed->written)
        pxi_descriptor_close (freed->written_fd);
    buffer_release (&freed->unwritten);
    bypass_release (freed);
    blocks_drop_consumed (freed);
    tree_close (freed);
    catalog_clear (freed);
    table_clear (&freed->acls);
    if (freed->has_scratch && rmdir (freed->scratch) != 0)
        nftw (freed->scratch, remove_one, DEPTH_MAX, FTW_DEPTH | FTW_PHYS);
    free (freed->served.bytes);
    free (freed->drivers.bytes);
    free (freed->watched.bytes);
    free (freed->writable.bytes);
    free (freed->closings.bytes);
    free (freed->dropped_streams.bytes);
    free (freed->locks.holders.bytes);
    free (freed->locks.waiting.bytes);
    free (freed->locks.released.bytes);
    if (!is_reusable) {
        free (freed);
        return;
    }
    reset (freed);
    reuse_offer (freed);
}
