#include "commands/client/misplaced.h"

#include <ctype.h>
#include <fnmatch.h>
#include <string.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/host/programs.h"
#include "commands/host/variables.h"
#include "cli/output.h"
#include "commands/template/shell.h"

static bool matches (const char *word, const char *pattern)
{
    return fnmatch (pattern, word, FNM_EXTMATCH) == 0;
}

/* ---- before the command ----------------------------------------------------------------------- */

static bool can_be_command (const char *word)
{
    char path[PATH_MAX];
    return strchr (word, '{') || shell_is_needed (word, strlen (word)) ||
           variables_function (environ, word) ||
           (program_find (&(program_search){environ, ""}, word, path) && access (path, X_OK) == 0);
}

/* The -- may be left out, so `grep -- PATTERN` is a command. In `-S a b -- COMMAND`, b is none. */
static bool check_stray_value (const struct settings *read, char *const *argv, int first)
{
    int dashes = first;
    while (argv[dashes] && strcmp (argv[dashes], "--") && strncmp (argv[dashes], ":::", 3))
        dashes++;
    if (dashes == first || !argv[dashes] || strcmp (argv[dashes], "--") ||
        !strcmp (argv[first - 1], "--"))
        return true;
    const char *word = argv[first], *last = argv[first - 1];
    const bool follows_hosts =
        read->logins.hosts.n && strstr (last, read->logins.hosts.items[read->logins.hosts.n - 1]);
    const bool is_command = can_be_command (word) || (read->mark && strstr (word, read->mark));
    if (is_command && (!follows_hosts || dashes > first + 1 || read->is_quoted))
        return true;
    const bool may_run = is_command || read->uses_hosts_software || read->fleet.not_here;
    output_tell ("peer-run: %s'%s' stands before --, but belongs to no option%s. %s\n",
                 may_run ? "warning: " : "", word,
                 may_run ? ", so it is taken as the command" : ", and is no program",
                 follows_hosts ? "Separate hosts with commas, as in -S lab1,lab2"
                               : "An option takes at most one value: repeat the option for each "
                                 "value, or quote a value that contains blanks");
    return may_run;
}

/* ---- after the command ------------------------------------------------------------------------ */

/* Other letters are too likely to be meant as inputs. */
static bool is_option (const option_table *options, const char *word, const char *next)
{
    char name[32];
    if (!strncmp (word, "--", 2)) {
        pxi_format (name, sizeof name, "%.*s", (int)strcspn (word + 2, "="), word + 2);
        return options_find (options, name) != NULL;
    }
    return matches (word, "-@(k|S?*|[jP][0-9]*)") || (next && !strcmp (word, "-S")) ||
           (next && matches (word, "-[jNnP]") && isdigit ((unsigned char)*next));
}

/* Many programs have a -S too, but its value is a size, a suffix or a file, such as out.sam. */
static bool looks_like_hosts (const char *word)
{
    return word && access (word, F_OK) != 0 &&
           matches (word, "?(:,)?(+([0-9])/)[a-zA-Z0-9]*([-a-zA-Z0-9_.@,:/])") &&
           (strpbrk (word, "@,") || matches (word, "*.*.*") ||
            matches (word, "?(+([0-9])/)[a-zA-Z]*([-a-zA-Z0-9_:])"));
}

/* Return the first word of the command that is more likely an option of peer-run than of the program; NULL = none. */
static const char *find_in_command (char *const *words, size_t n)
{
    bool has_own_s = false;
    for (size_t i = 0; i < n; i++) {
        if (matches (words[i], "?(*/)@(peer-*|parallel)"))
            break;
        has_own_s |= matches (words[i], "?(*/)@(cmake|dpkg|env|git|python*|ruby|ssh|sudo)");
        if (i && (matches (words[i], "--@(sshlogin?(file)|slf|joblog|not-here|keep-order|colsep|"
                                     "tagstring|same-programs|branch-number)?(=*)") ||
                  (!strcmp (words[i], "-S") && i + 1 < n && looks_like_hosts (words[i + 1]) &&
                   (!has_own_s || i + 2 == n))))
            return words[i];
    }
    return NULL;
}

/* A source that begins with a dash is a list of options for the program. */
static const char *find_in_inputs (const option_table *options, char *const *words)
{
    bool lists_options = false;
    for (; *words; words++) {
        if (matches (*words, ":::?(:)?(+)"))
            lists_options = words[1] && (*words[1] == '-' || !*words[1]);
        else if (!lists_options && is_option (options, *words, words[1]) &&
                 access (*words, F_OK) != 0)
            return *words;
    }
    return NULL;
}

bool misplaced_check (const option_table *options, const struct settings *read, char *const *argv,
                      int first)
{
    char *const *words = argv + first;
    const size_t n = sources_n_command ((const char *const *)words);
    if (!check_stray_value (read, argv, first))
        return false;
    if (read->is_quoted || read->driver)
        return true;
    const char *in_command = find_in_command (words, n),
               *word = in_command ? in_command : find_in_inputs (options, words + n);
    if (word)
        output_tell ("peer-run: warning: '%s' is taken as %s. If it is an option of peer-run, move "
                     "it in front of --%s\n",
                     word, in_command ? "an argument of the command" : "an input",
                     n > 1 ? "; otherwise, -q silences this warning" : "");
    return true;
}
