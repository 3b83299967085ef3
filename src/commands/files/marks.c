#include "commands/files/marks.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/print.h"
#include "cli/scratch.h"
#include "commands/files/rules.h"
#include "commands/host/programs.h"

/* Write the highest directory above a canonical one that is on the same device. */
static void find_top (const char *directory, char top[PATH_MAX])
{
    char above[PATH_MAX];
    const uint64_t device = file_state_at (strcpy (top, directory)).device;
    for (path_parent (top, above); top[1] && file_state_at (above).device == device;
         path_parent (top, above))
        strcpy (top, above);
}

/* ---- paths ------------------------------------------------------------------------------------ */

/* Cut an absolute path down to its nearest existing directory, and return the state of that. */
static file_state cut_to_directory (char *path)
{
    file_state state;
    while (!S_ISDIR ((state = file_state_at (path)).mode) && path[1])
        path_parent (path, path);
    return state;
}

static void add_required (const char *canonical, const char *directory, const file_state *state,
                          uint32_t flags, text *to)
{
    record_add (
        to, &(record){RECORD_FILE, flags, 0, *state, canonical, directory, strlen (directory) + 1});
}

/* Directories stand for their files, since NFS may remember a replaced file for a while. A word such as /pattern/d
 * has no directory but /, and is no path. */
static void add_path (const exports *of, const char *spelled, uint32_t flags, text *to)
{
    char real[PATH_MAX], given[PATH_MAX], top[PATH_MAX];
    way end;
    for (way_begin (&end, of, spelled), end.follows_new_links = true; way_next (&end, of);)
        continue;
    if (end.is_lost || exports_is_system (end.path) ||
        pxi_format (given, sizeof given, "%s%s%s", *spelled == '/' ? "" : of->job->directory,
                    *spelled == '/' ? "" : "/", spelled) >= PATH_MAX - 1)
        return;
    file_state state = cut_to_directory (strcpy (real, end.path));
    if (!real[1])
        return;
    if (S_ISSOCK (end.state.mode) || S_ISFIFO (end.state.mode))
        state.inode = 0; /* its other end is on this host */
    find_top (real, top);
    record_add (to, &(record){RECORD_FILE, .state = file_state_at (top), .path = top});
    add_required (end.path, real, &state, flags, to);
    state = cut_to_directory (given);
    if (strcmp (given, real))
        add_required (end.path, given, &state, flags, to);
}

static void add_programs (const exports *of, const table *programs, text *to)
{
    char path[PATH_MAX];
    const program_search search = {of->job->environment.all, of->job->directory};
    TABLE_EACH (const char, item, programs) {
        if (program_find (&search, table_key (item), path))
            add_path (of, path, 0, to);
    }
}

void marks_describe_named (const exports *command, const char *const *arguments,
                           const char *aborted_at, text *to)
{
    add_programs (command, &command->job->programs, to);
    add_programs (command, &command->programs, to);
    TABLE_EACH (const uint32_t, by, exports_named (command)) {
        if (*by != NAMED_BY_ARGUMENT)
            add_path (command, table_key (by), 0, to);
    }
    for (; arguments && *arguments; arguments++)
        add_path (command, *arguments, FILE_IS_INPUT, to);
    if (aborted_at)
        add_path (command, aborted_at, FILE_IS_INPUT, to);
}

/* ---- marks ------------------------------------------------------------------------------------ */

static void make_mark (mark *made, const char *directory)
{
    if (getrandom (&made->secret, sizeof made->secret, 0) != sizeof made->secret)
        return;
    made->lock = scratch_make_mark (directory, made->path);
    int fd = *made->path ? open (made->path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC) : -1;
    /* On a full disk the mark stays empty, and still proves the mount. */
    if (fd >= 0)
        pxi_file_close (fd, pxi_file_write (fd, &made->secret, sizeof made->secret));
}

/* Commands that run in place could see a mark, so that of the home directory goes into ~/.cache. A host that can
 * write to the home directory can also change the user's login scripts, so its reach has no limit. */
static const mark *find_mark (marks *of, mount_place place, const char *directory)
{
    char cache[PATH_MAX];
    mark *found = &of->all[place];
    if (!*found->path) {
        found->lock = -1;
        pxi_format (cache, sizeof cache, "%s/.cache", directory);
        if (place == MOUNT_HOME)
            mkdir (cache, S_IRWXU);
        if (place == MOUNT_HOME && file_state_at (cache).device == file_state_at (directory).device)
            make_mark (found, cache);
        if (!*found->path)
            make_mark (found, directory);
        if (place != MOUNT_HOME)
            find_top (directory, found->reach);
    }
    return *found->path ? found : NULL;
}

void marks_offer (marks *of, const exports *job, const file_state seen[MOUNT_PLACES], text *to)
{
    char parent[PATH_MAX];
    path_parent (job->directory, parent);
    const char *const places[MOUNT_PLACES] = {job->home, parent, job->directory};
    const uint64_t device = file_state_at (job->directory).device;
    bool covers_start = false;
    pthread_mutex_lock (&of->lock);
    for (mount_place place = 0; place < MOUNT_PLACES && !covers_start; place++) {
        const file_state own = file_state_at (places[place]);
        const bool is_on_start =
            own.device == device && seen[place].device == seen[MOUNT_START].device;
        if (!seen[place].mode || own.inode != seen[place].inode || !places[place][1] ||
            (place != MOUNT_HOME &&
             (!is_on_start || seen[MOUNT_START].inode != file_state_at (job->directory).inode)))
            continue;
        const mark *found = find_mark (of, place, places[place]);
        if (found)
            record_add (to, &(record){RECORD_MARK, place, .state = own, .path = found->path});
        covers_start = found && is_on_start;
    }
    pthread_mutex_unlock (&of->lock);
    add_path (job, job->directory, 0, to);
}

const mark *marks_find (marks *of, uint64_t proof)
{
    const mark *found = NULL;
    pthread_mutex_lock (&of->lock);
    for (const mark *at = of->all; proof && at < of->all + MOUNT_PLACES; at++)
        found = *at->path && at->secret == proof ? at : found;
    pthread_mutex_unlock (&of->lock);
    return found;
}

void marks_remove (marks *of)
{
    for (mark *at = of->all; at < of->all + MOUNT_PLACES; at++) {
        if (*at->path) {
            unlink (at->path);
            pxi_descriptor_close (at->lock);
        }
    }
}
