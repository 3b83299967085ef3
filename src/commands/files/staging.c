#include "commands/files/staging.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "cli/scratch.h"
#include "commands/files/rules.h"

#define STEM "." RULES_REDO "-out-"
enum { SWEPT_SIZE_MAX = 256 << 10 }; /* some thousand entries */

typedef struct area {
    scratch directory;
    int lock;
} area;

/* Return the area in a directory on this device; NULL = there can be none. */
static const area *find_in (staging *of, const char *directory, uint64_t device)
{
    struct stat status;
    if (!directory[1] || lstat (directory, &status) != 0 || !S_ISDIR (status.st_mode) ||
        status.st_dev != device || access (directory, W_OK) != 0)
        return NULL;
    area *found = table_get (&of->areas, directory, sizeof *found);
    if (found && !*found->directory.path)
        found->lock = scratch_make_in (directory, STEM, &found->directory);
    return found && *found->directory.path ? found : NULL;
}

/* An area should be out of sight, but under the same quota as the output: in ~/.cache for the home directory, and
 * otherwise in the highest writable directory between `top` and the output. */
static const area *find_area (staging *of, const exports *job, const char *top, const char *path,
                              uint64_t device)
{
    char at[PATH_MAX];
    pxi_format (at, sizeof at, "%s/.cache", job->home);
    const area *found = path_is_within (path, job->home) && path_is_within (at, top)
                            ? find_in (of, at, device)
                            : NULL;
    for (size_t size = strlen (top); !found && path[size];
         size += 1 + strcspn (path + size + 1, "/")) {
        pxi_format (at, sizeof at, "%.*s", (int)size, path);
        found = find_in (of, at, device);
    }
    return found;
}

void staging_serve (staging *of, const exports *command, uint64_t serial, const record *request,
                    streams *outputs, text *to)
{
    char path[PATH_MAX];
    const char *top = request->bytes;
    if (!command->narrow || !path_is_within (request->path, top) ||
        !(rules_judge (command, request->path, 0) & (ALLOWS_WRITE | ALLOWS_CREATE)))
        return;
    pthread_mutex_lock (&of->lock);
    const area *found = find_area (of, command->job, top, request->path, request->state.device);
    const bool is_named = found && pxi_format (path, sizeof path, "%s/%" PRIx64,
                                               found->directory.path, serial) < PATH_MAX - NAME_MAX;
    pthread_mutex_unlock (&of->lock);
    if (is_named && (mkdir (path, S_IRWXU) == 0 || errno == EEXIST) &&
        streams_add_directory (outputs, path))
        record_add (to, &(record){RECORD_STAGING, .state = request->state, .path = path});
}

void staging_remove (staging *of)
{
    TABLE_EACH (const area, at, &of->areas) {
        scratch_remove (&at->directory);
        pxi_descriptor_close (at->lock);
    }
    table_clear (&of->areas);
}

/* Listing a large directory would delay every run, so only a run that needs a mark or an area there does it. */
static void sweep_in (const char *directory)
{
    struct stat status;
    if (stat (directory, &status) == 0 && status.st_size <= SWEPT_SIZE_MAX &&
        access (directory, W_OK) == 0)
        scratch_sweep_in (directory, STEM, SCRATCH_MARK_STEM, geteuid ());
}

void staging_sweep (void)
{
    char cache[PATH_MAX];
    const char *home = getenv ("HOME");
    if (home && pxi_format (cache, sizeof cache, "%s/.cache", home) < PATH_MAX)
        sweep_in (cache);
    sweep_in (".");
    sweep_in ("..");
}
