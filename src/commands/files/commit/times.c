/* The times of written files. They keep their order, and the last one gets the time of the commit, by the clock of its
 * own file system. But an output must not look newer than a change of an input that the command has missed, or make
 * would keep it. All outputs are then stamped just before that change. */
#include <inttypes.h>
#include <sys/sysmacros.h>

#include "commands/files/clocks.h"
#include "commands/files/commit/state.h"

#define SECOND_NS INT64_C (1000000000)
/* The distance from a change. Some programs compare times as floating-point numbers. */
#define MARGIN_NS INT64_C (1000000)

void times_note (transaction *in, int64_t written_ns)
{
    output_times *all = &in->times;
    all->first_ns = !all->has_any || written_ns < all->first_ns ? written_ns : all->first_ns;
    all->last_ns = !all->has_any || written_ns > all->last_ns ? written_ns : all->last_ns;
    all->has_any = true;
}

/* ---- inputs ----------------------------------------------------------------------------------- */

/* Another client's edit shows only after a request to the server, which is too slow for the files of software. */
static file_state read_input (transaction *in, const record *saw)
{
    const char *name;
    struct stat status;
    int parent = cursor_parent (&in->facts.at, saw->path, &name);
    if (parent < 0 || fstatat (parent, name, &status, AT_SYMLINK_NOFOLLOW) != 0)
        return (file_state){0};
    const bool may_be_cached = S_ISREG (status.st_mode) && !major (status.st_dev) &&
                               (rules_judge (in->plan->command, saw->path, S_IFREG) & ALLOWS_WRITE);
    return may_be_cached && !stamps_revalidate (&in->facts.disk, &in->facts.at, saw->path, &status)
               ? (file_state){0}
               : file_state_of (&status);
}

/* An old file may have been moved into place, and a program may have set any time. */
static int64_t time_of_change (const transaction *in, const char *path, const file_state *now)
{
    const file_state written = {.device = now->device, .ctime_ns = now->mtime_ns};
    return now->mtime_ns < now->ctime_ns &&
                   clocks_may_have_changed (path, &written, in->plan->sent_ns)
               ? now->mtime_ns
               : now->ctime_ns;
}

/* Return the latest time that an input allows the outputs; INT64_MAX = any. Where a change is a conflict, the commit
 * fails anyway. */
static int64_t limit_by_file (transaction *in, const record *saw)
{
    const file_state *then = &saw->state;
    const bool was_missed = (saw->flags & SAW_IS_REREAD) && !table_find (&in->nodes, saw->path);
    if (!was_missed && (!(saw->flags & SAW_IS_SETTLED) || in->plan->is_ordered))
        return INT64_MAX;
    const file_state now = read_input (in, saw);
    const bool has_changed =
        was_missed || !then->mode || now.inode != then->inode || now.mtime_ns != then->mtime_ns;
    if (!now.mode || S_ISDIR (now.mode) || !has_changed ||
        (facts_state (&in->facts, saw->path).flags & FILE_IS_HIDDEN))
        return INT64_MAX;
    return time_of_change (in, saw->path, &now) - MARGIN_NS;
}

/* Finding the new names of a directory would take too long, since other commands add outputs to it all the time. So the
 * outputs keep the times at which they were written, as in a local run. */
static int64_t limit_by_listing (transaction *in, const record *saw)
{
    if (!in->plan->sent_ns || in->plan->is_ordered || !in->times.has_any ||
        !(rules_judge (in->plan->command, saw->path, S_IFDIR) & ALLOWS_READ))
        return INT64_MAX;
    const file_state now = read_input (in, saw);
    return S_ISDIR (now.mode) && now.device == in->plan->command->job->device &&
                   now.mtime_ns + file_tick_ns (now.mtime_ns) >= in->times.first_ns
               ? in->times.last_ns
               : INT64_MAX;
}

int64_t times_find_limit (transaction *in)
{
    int64_t lowest_ns = INT64_MAX;
    record saw;
    for (record_reader from = records_of (in->plan->log, in->plan->size);
         record_next (&from, &saw);) {
        const int64_t limit_ns = saw.kind == RECORD_SAW           ? limit_by_file (in, &saw)
                                 : saw.kind == RECORD_SAW_LISTING ? limit_by_listing (in, &saw)
                                                                  : INT64_MAX;
        lowest_ns = limit_ns < lowest_ns ? limit_ns : lowest_ns;
    }
    return lowest_ns;
}

/* ---- outputs ---------------------------------------------------------------------------------- */

/* The inputs are examined after the clock is read, so a change that is not found has a later time. */
static int64_t read_clock (transaction *in, const node *file, int fresh)
{
    char key[FILE_KEY_SIZE];
    const node *place = file->is_new ? file->disk : file;
    const size_t n_before = in->times.clocks.n;
    pxi_format (key, sizeof key, "%" PRIx64, place->state.device);
    int64_t *known = table_get (&in->times.clocks, key, sizeof *known);
    if (known && in->times.clocks.n == n_before)
        return *known;
    struct stat status;
    const int64_t now_ns = fresh >= 0 && fstat (fresh, &status) == 0
                               ? file_state_of (&status).ctime_ns
                               : clocks_stamp_ns (table_key (place), place->state.device);
    in->times.limit_ns = times_find_limit (in);
    if (known)
        *known = now_ns;
    return now_ns;
}

int64_t times_choose (transaction *in, const node *file, int fresh, int64_t written_ns)
{
    const int64_t now_ns = read_clock (in, file, fresh);
    uint64_t age_ns = (uint64_t)in->times.last_ns - (uint64_t)written_ns;
    /* Where times are whole seconds, rounding down twice could make an output older than its input. */
    age_ns -= now_ns % SECOND_NS ? 0 : age_ns % (uint64_t)SECOND_NS;
    const int64_t chosen_ns = (int64_t)((uint64_t)now_ns - age_ns);
    return chosen_ns < in->times.limit_ns ? chosen_ns : in->times.limit_ns;
}

bool times_of_staged (transaction *in, const node *file, int fresh, struct timespec chosen[2])
{
    const bool is_set = file->sets & (SET_MTIME | SET_WRITTEN);
    const int64_t mtime_ns = file->has_own_time ? file->mtime_ns
                             : is_set           ? times_choose (in, file, fresh, file->mtime_ns)
                                                : times_choose (in, file, fresh, in->times.last_ns);
    times_of (mtime_ns, chosen);
    return is_set || mtime_ns == in->times.limit_ns;
}

/* A directory gets the time of the last step in it by itself, so further steps must follow all others. */
bool times_limit_directories (transaction *in)
{
    for (size_t i = 0, n = n_steps_of (in); i < n; i++) {
        const step made = steps_of (in)[i];
        if ((made.is.kind != STEP_MKDIR && made.is.kind != STEP_RENAME) || !made.file->is_new ||
            made.to->file != made.file || made.file->has_own_time)
            continue;
        read_clock (in, made.file, -1);
        const redo_step set = {STEP_SET,
                               STEP_IS_OPTIONAL,
                               SET_WRITTEN,
                               made.is.mode,
                               .mtime_ns = in->times.limit_ns,
                               .before.inode = STAMP_ANY};
        if (set.mtime_ns != INT64_MAX &&
            !transaction_add (in, &(step){set, made.path, .file = made.file}))
            return false;
    }
    return true;
}
