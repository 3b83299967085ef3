#include "commands/files/lending.h"

#include <stdlib.h>
#include <string.h>

#include "commands/files/rules.h"
#include "commands/protocol/system.h"

bool lending_begin (const exports *command)
{
    exports *job = (exports *)(uintptr_t)command->job;
    job->is_lending = job->may_lend;
    return job->may_lend;
}

/* The worker's path is canonical on its own host, but may lead through symbolic links on this one. */
bool lending_serve (const exports *command, const record *request, text *to)
{
    char real[PATH_MAX];
    struct stat status = {0};
    const char *path = request->path;
    const bool is_software = system_has (system_software, path) ||
                             (command->job->may_lend && system_has (system_settings, path));
    const bool exists =
        is_software && (stat (path, &status) == 0 ||
                        ((request->flags & WANT_LIBRARY) && system_has_library (path)));
    record told = {RECORD_FILE, .state = {.mode = exists ? S_IFREG : 0}, .path = path};
    facts with = {.command = command};
    text names = {0};
    if (exists && (request->flags & WANT_NAMES) && realpath (path, real) &&
        system_has (system_software, real) && facts_list (&with, real, SIZE_MAX, &names) >= 0)
        told = (record){RECORD_LISTING, .state = file_state_of (&status), .path = path,
                        .bytes = names.bytes, .size = names.size};
    record_add (to, &told);
    facts_close (&with);
    free (names.bytes);
    return exists;
}

/* Return true if a path in a system directory is exported for a reason of its own. */
static bool is_exported_itself (const exports *of, const char *path, uint32_t verdict)
{
    return (verdict & (ALLOWS_WRITE | IS_LISTED | IS_REACHED)) ||
           (rules_at (of, path) & RULE_SERVED) || rules_is_below_served (of, path);
}

/* Some settings are large files of defaults, with words that look like those of secrets. */
uint32_t lending_judge (const exports *of, const char *path, uint32_t verdict)
{
    static const char *const among_software[] = {"/usr/etc", "/usr/local/etc", NULL};
    char copy[PATH_MAX], *rest = strcpy (copy, path) + 1;
    const char *leaf = strrchr (path, '/') + 1;
    if (verdict & ALLOWS_READ
            ? !system_has (among_software, path) || is_exported_itself (of, path, verdict)
            : !of->job->is_lending || of->job->saved_fault || !system_has (system_settings, path) ||
                  system_has (system_identity, path))
        return verdict;
    while (rest) {
        if (listed_matches (of, PATTERNS_SECRET, strsep (&rest, "/")))
            return (verdict & ~(uint32_t)ALLOWS_READ) | IS_SECRET;
    }
    const bool is_standard = !strcmp (leaf, "ld.so.cache") || !strcmp (leaf, "openssl.cnf") ||
                             !strcmp (leaf, "java.security");
    return verdict | ALLOWS_READ | (is_standard ? 0 : IS_EXAMINED);
}

bool lending_withholds (const exports *of, const char *path, uint32_t verdict)
{
    char at[PATH_MAX];
    struct stat status;
    if ((!system_has (system_software, path) && !system_has (system_settings, path)) ||
        is_exported_itself (of, path, verdict))
        return false;
    mode_t needed = S_IROTH;
    for (strcpy (at, path); at[1]; path_parent (at, at), needed = S_IXOTH) {
        if (lstat (at, &status) != 0 || !(status.st_mode & needed))
            return true;
    }
    return false;
}
