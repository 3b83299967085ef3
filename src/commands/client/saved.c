#include "commands/client/saved.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/print.h"
#include "base/text.h"
#include "cli/output.h"
#include "commands/files/lists.h"
#include "commands/files/rules.h"

static const char *find_home (void)
{
    const char *home = getenv ("HOME");
    const struct passwd *user = home && *home == '/' ? NULL : getpwuid (geteuid ());
    return user ? user->pw_dir : home;
}

static bool check_list (char path[PATH_MAX])
{
    char why[PX_WHY_SIZE];
    text lines = {0};
    lists_find_saved (find_home (), getenv ("XDG_CONFIG_HOME"), path);
    bool is_read = lists_read_saved (path, &lines, why);
    free (lines.bytes);
    return is_read || output_complain (path, why);
}

/* A line that can have no effect is probably a mistake. */
static bool check_operand (const exports *job, const char *kind, const char *typed,
                           const char *operand)
{
    char path[2 * PATH_MAX];
    way end;
    if (*operand == '$' || strpbrk (operand, "*?[") || !strcmp (kind, "private"))
        return true;
    pxi_format (path, sizeof path, "%s%s", *operand == '~' ? job->home : "",
                operand + (*operand == '~'));
    bool is_found = way_resolve (&end, job, path);
    uint32_t verdict = is_found ? rules_judge (job, end.path, end.state.mode) : 0;
    if (verdict & IS_NEVER)
        return output_complain (
            typed, "this path cannot be exported: remote hosts are never allowed to use it");
    if (verdict & IS_PRIVATE) {
        output_tell ("peer-run: %s: a 'private' line in %s hides this path from remote hosts; "
                     "remove that line first\n",
                     typed, job->saved_path);
        return false;
    }
    if (!is_found || (!end.state.mode && !strcmp (kind, "read")))
        return output_complain (typed, strerror (ENOENT));
    if (!end.state.mode)
        output_tell ("peer-run: warning: %s does not exist yet\n", typed);
    else if (strcmp (kind, "list") && rules_is_too_wide (job, end.path))
        output_tell ("peer-run: warning: this lets remote hosts %s nearly all your files below %s; "
                     "to undo it, remove the line from %s\n",
                     strcmp (kind, "write") ? "read" : "read and change", typed, job->saved_path);
    return true;
}

bool saved_add (const char *kind, char *const *paths)
{
    char list[PATH_MAX], operand[PATH_MAX], why[PX_WHY_SIZE];
    bool has_empty = !*paths;
    for (char *const *at = paths; *at; at++)
        has_empty |= !**at;
    if (has_empty)
        return output_complain ("--save-export",
                                "name a path, as in: peer-run --save-export read ~/data");
    if (!check_list (list))
        return false;
    if (!*list)
        return output_complain ("--save-export",
                                "you have no home directory: set HOME or XDG_CONFIG_HOME");
    exports *job = exports_new (&(exports_plan){.directory = "/", .environment = environ});
    bool is_right = job || output_complain ("--save-export", strerror (ENOMEM));
    for (char *const *at = paths; job && is_right && *at; at++)
        is_right = (lists_spell (*at, find_home (), operand, why) || output_complain (*at, why)) &&
                   check_operand (job, kind, *at, operand);
    exports_free (&job);
    for (char *const *at = paths; is_right && *at; at++) {
        is_right = (lists_spell (*at, find_home (), operand, why) &&
                    lists_save (list, kind, operand, why)) ||
                   output_complain (list, why);
        if (is_right)
            printf ("%s: %s %s\n", list, kind, operand);
    }
    return is_right;
}

bool saved_print (void)
{
    char list[PATH_MAX], why[PX_WHY_SIZE];
    pxi_text content;
    if (!check_list (list))
        return false;
    fputs (lists_default, stdout);
    if (pxi_text_read (list, LISTS_SAVED_MAX, &content, why) == PX_OK) {
        printf ("\n# ---- %s\n%s", list, content.bytes);
        pxi_text_free (&content);
    }
    return true;
}

bool saved_check (const char *const *reads, bool is_attached)
{
    char list[PATH_MAX];
    for (; !is_attached && *reads; reads++) {
        if (access (*reads, F_OK) == 0)
            continue;
        output_tell ("peer-run: --read %s: %s%s\n", *reads, strerror (errno),
                     strchr (*reads, '{') ? "; --read does not expand replacement strings such as "
                                            "{}, so name the files' directory"
                                          : "");
        return false;
    }
    return check_list (list);
}
