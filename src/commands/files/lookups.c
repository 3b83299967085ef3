/* The default list has hundreds of paths, and most homes have few of them. So while the lists are applied, each path is
 * examined once, and the listing of the home directory or of a base directory tells which names are missing. */
#include <dirent.h>
#include <errno.h>
#include <string.h>

#include "base/print.h"
#include "commands/files/rules.h"

typedef struct lookup {
    file_state state;
    bool is_known, was_opened;
    bool is_listed; /* each of its names has a lookup */
} lookup;

static file_state read_state (const char *path)
{
    struct stat status;
    return lstat (path, &status) == 0 ? file_state_of (&status) : (file_state){0};
}

static bool add_names (table *to, const char *directory)
{
    char path[PATH_MAX + NAME_MAX + 2];
    DIR *all = opendir (directory);
    bool is_whole = all != NULL;
    while (is_whole) {
        errno = 0;
        const struct dirent *entry = readdir (all);
        if (!entry) {
            is_whole = !errno;
            break;
        }
        pxi_format (path, sizeof path, "%s/%s", directory[1] ? directory : "", entry->d_name);
        is_whole = table_get (to, path, sizeof (lookup)) != NULL;
    }
    if (all)
        closedir (all);
    return is_whole;
}

/* Return true if what is known of a path's directory shows that the path is missing. */
static bool is_missing (const exports *job, const char *path)
{
    char directory[PATH_MAX];
    path_parent (path, directory);
    lookup *above = table_find (job->lookups, directory);
    if (!above || !above->is_known || !above->state.mode)
        return above && above->is_known;
    if (!above->was_opened && S_ISDIR (above->state.mode) &&
        (rules_at (job, directory) & (RULE_HOME | RULE_BASE))) {
        above->was_opened = true;
        above->is_listed = add_names (job->lookups, directory);
    }
    return above->is_listed && !table_find (job->lookups, path);
}

file_state lookups_state (const exports *job, const char *path)
{
    if (!job->lookups)
        return read_state (path);
    const bool is_absent = path[1] && is_missing (job, path);
    lookup *found = table_get (job->lookups, path, sizeof *found);
    if (found && !found->is_known && !is_absent)
        found->state = read_state (path);
    if (found)
        found->is_known = true;
    return found ? found->state : read_state (path);
}
