/* The life of a virtual root, and the functions through which its file model reaches this host. */
#include <errno.h>
#include <ftw.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/disk.h"
#include "base/print.h"
#include "commands/policy/outage.h"
#include "commands/protocol/protocol.h"
#include "commands/worker/misses.h"
#include "commands/worker/patterns.h"
#include "commands/worker/root/state.h"

enum { DEPTH_MAX = 4 };

/* ---- aborts ----------------------------------------------------------------------------------- */

void vroot_abort (vroot *of, abort_cause cause, const char *path)
{
    model_abort (&of->model, cause, path);
}

bool vroot_is_aborted (const vroot *of)
{
    return of && of->model.is_aborted;
}

bool vroot_borrows (const vroot *of)
{
    return of && of->system == SYSTEM_BORROWED;
}

const px_reason *vroot_fault (const vroot *of)
{
    return of && of->fault.code ? &of->fault : NULL;
}

px_reason vroot_explain (int error)
{
    if (pxi_disk_error_is_full (error))
        return (px_reason){.code = PXI_WHY_DISK_FULL};
    return pxi_reason_of (outage_is_shortage (error) ? PXI_WHY_SHORTAGE : PXI_WHY_CANNOT_STORE,
                          strerror (error));
}

bool root_has_linux (const char *version)
{
    struct utsname system;
    return uname (&system) == 0 && strverscmp (system.release, version) >= 0;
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
    return of->model.changes.size != 0;
}

uint64_t vroot_count_requests (const vroot *of)
{
    return of->n_requests;
}

uint64_t vroot_due_ns (const vroot *of)
{
    if (!of || of->model.is_aborted)
        return UINT64_MAX;
    return of->model.view.is_refresh_due || of->model.view.has_stale_pages || of->closings.size
               ? 0
               : lock_queue_due_ns (of);
}

void vroot_tend (vroot *of)
{
    if (!of || of->model.is_aborted)
        return;
    refresh_tend (&of->model);
    lock_queue_tend (of);
    fuse_tend (of);
}

bool vroot_must_settle (const vroot *of)
{
    return of && of->model.must_settle && !of->model.is_aborted;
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
    return of && !of->model.is_aborted && root_has_processes (&of->pid, of->listener);
}

/* ---- the transaction -------------------------------------------------------------------------- */

bool vroot_has_live_changes (const vroot *of)
{
    return of->plan.live && of->model.live.has_changed && !of->model.is_aborted;
}

bool vroot_has_closed_live (const vroot *of)
{
    return of->model.live.has_closed;
}

live_state vroot_select_live (vroot *of)
{
    return live_select (&of->model);
}

void vroot_take_published (vroot *of, record_reader changed)
{
    live_take_published (&of->model, changed);
}

void vroot_take_unpublished (vroot *of, const record *refusal)
{
    live_take_unpublished (&of->model, refusal);
}

size_t vroot_count_paths (const vroot *of)
{
    return of->model.facts.n;
}

void vroot_add_reads (vroot *of, text *to)
{
    log_add_heartbeat (&of->model, to);
}

bool vroot_take_check (vroot *of, const record *reply)
{
    return refresh_take_check (&of->model, reply);
}

void vroot_note_scratch (const vroot *of, text *note)
{
    if (of)
        scratch_add_note (&of->model, note);
}

bool vroot_is_idle (const vroot *of)
{
    return log_is_empty (&of->model);
}

void vroot_rebase (vroot *of, record_reader written)
{
    tree_rebase (&of->model, written);
    table_clear (&of->staging);
}

/* ---- the feeder ------------------------------------------------------------------------------- */

static void stop (file_model *model)
{
    vroot *in = root_of_model (model);
    if (model->failure && !in->fault.code)
        in->fault = vroot_explain (model->failure);
    if (in->pid)
        kill (-in->pid, SIGKILL);
}

static host_part find_host_part (const file_model *model, const char *path)
{
    return mount_host_part (root_of_model (model), path);
}

static bool examine_host (const file_model *model, const char *path, file_state *state,
                          char target[PATH_MAX])
{
    struct stat status;
    if (!binds_examine (root_of_model (model), path, &status))
        return false;
    const ssize_t size = S_ISLNK (status.st_mode) ? readlink (path, target, PATH_MAX - 1) : 0;
    target[size > 0 ? size : 0] = '\0';
    *state = file_state_of (&status);
    return size > 0 || !S_ISLNK (status.st_mode);
}

static void note_absence (file_model *model, fact *of, bool is_listing)
{
    vroot *in = root_of_model (model);
    if (is_listing || !(of->flags & FILE_IS_HIDDEN))
        overlay_note_hidden (in, table_key (of), is_listing ? &of->listing : NULL);
    if (!is_listing && (of->flags & FILE_IS_CACHE))
        bytecode_supply (in, of);
}

static bool follow_packs (file_model *model)
{
    return packs_follow (root_of_model (model));
}

static const model_feeder FEEDER = {.node_size = sizeof (backing),
                                    .now_ns = pxi_clock_ns,
                                    .unix_ns = pxi_clock_unix_ns,
                                    .stop = stop,
                                    .read = storage_read,
                                    .write = storage_write,
                                    .truncate = storage_truncate,
                                    .copy_up = storage_copy_up,
                                    .release = storage_release,
                                    .drop_pages = writeback_drop_pages,
                                    .lock = storage_lock,
                                    .caller_is = caller_is,
                                    .caller_does = caller_does,
                                    .find_patterns = patterns_find,
                                    .host_part = find_host_part,
                                    .examine_host = examine_host,
                                    .note_absence = note_absence,
                                    .follow_packs = follow_packs};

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
    model_forget_processes (&in->model);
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
    model_init (&of->model, &FEEDER);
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

static void take_plan (vroot *of, const vroot_plan *plan)
{
    of->plan = *plan;
    of->model.plan = (model_plan){.place = plan->place,
                                  .ask = plan->ask,
                                  .context = plan->context,
                                  .live = plan->live,
                                  .is_persistent = plan->is_persistent,
                                  .is_once = plan->is_once};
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
    take_plan (made, plan);
    made->system = plan->system;
    if (vroot_borrows (made))
        misses_list_drivers (&made->drivers);
    overlay_find_writable (made);
    overlay_find_watched (made);
    pxi_format (made->scratch, sizeof made->scratch, "%s/root-%06x",
                within && *within == '/' ? within : "/tmp", (unsigned)pxi_clock_ns () & 0xffffff);
    if (((made->reuse && !plan->is_once) || root_make_scratch (made)) && tree_open (&made->model))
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
    take_plan (of, plan);
    if (of->model.n_nodes - of->model.n_pruned < NODES_PER_PRUNING)
        return;
    mount_prune (of);
    storage_prune (of);
    of->model.n_pruned = of->model.n_nodes;
}

void vroot_learn (vroot *of, record_reader facts, int64_t now_ns)
{
    if (now_ns)
        of->model.skew_ns = now_ns - (int64_t)pxi_clock_unix_ns ();
    catalog_learn (&of->model, facts);
    overlay_choose_writable (of);
    const fact *start = table_find (&of->model.facts, of->plan.place->home);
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
    model_fini (&freed->model);
    table_clear (&freed->staging);
    if (freed->has_scratch && rmdir (freed->scratch) != 0)
        nftw (freed->scratch, remove_one, DEPTH_MAX, FTW_DEPTH | FTW_PHYS);
    free (freed->drivers.bytes);
    free (freed->watched.bytes);
    free (freed->writable.bytes);
    free (freed->closings.bytes);
    free (freed->dropped_streams.bytes);
    free (freed->waiting_locks.bytes);
    if (!is_reusable) {
        free (freed);
        return;
    }
    reset (freed);
    reuse_offer (freed);
}
