#include "commands/client/sharing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/cluster.h"
#include "cli/output.h"
#include "commands/host/paths.h"

enum { SCRATCH_MAX = 4096 /* paths that are remembered; most have random names */ };

/* NULL: what is wrong was said. */
static template **read_options (const char *const *given, const char *const *more, const char *last,
                                size_t n_inputs)
{
    char why[PX_WHY_SIZE] = "out of memory";
    const size_t n_given = text_count (given), n_listed = n_given + text_count (more);
    template **all = calloc (n_listed + 2, sizeof *all);
    size_t n = 0, n_wanted = n_listed + (last != NULL);
    while (all && n < n_wanted &&
           (all[n] = template_text (n < n_given    ? given[n]
                                    : n < n_listed ? more[n - n_given]
                                                   : last,
                                    n_inputs, why)))
        n++;
    if (all && n == n_wanted)
        return all;
    output_complain ("files", why);
    while (n)
        template_free (&all[--n]);
    free (all);
    return NULL;
}

/* A misspelled name would only show as commands that stay on this host. */
static bool check_with (const sharing *of, const struct settings *settings)
{
    struct stat status;
    for (size_t i = 0; i < settings->with.n; i++) {
        const char *name = settings->with.items[i];
        if (!template_has_places (of->options[0][i]) && lstat (name, &status) != 0) {
            output_tell ("peer-run: --with %s: %s\n", name, strerror (errno));
            return false;
        }
    }
    return true;
}

/* A loader finds some libraries only through its cache. If the user's lists any outside the system, commands get it. */
static bool has_own_libraries (void)
{
    text all = {0};
    bool has_any = false;
    system_list_libraries (&all);
    for (const char *at; (at = text_pop (&all));)
        has_any |= !path_is_of_host (at);
    free (all.bytes);
    return has_any;
}

static bool leave_software (sharing *in, origin *to)
{
    exports_list_software (in->exports, &in->software);
    to->place.software = in->hosts_paths = text_list (&in->software);
    return in->hosts_paths != NULL;
}

/* Workers match canonical paths, so resolve the links in the longest plain prefix that exists, as in logs/{}.log. */
static char *resolve_pattern (const char *pattern)
{
    char prefix[PATH_MAX], real[PATH_MAX], *whole = NULL;
    for (size_t size = pxi_min (strcspn (pattern, "*?[{\\"), PATH_MAX - 1); size; size--) {
        if (pattern[size] && pattern[size] != '/')
            continue;
        pxi_format (prefix, sizeof prefix, "%.*s", (int)size, pattern);
        if (realpath (prefix, real) && !strpbrk (real, "*?[{\\"))
            return asprintf (&whole, "%s%s", real, pattern + size) < 0 ? NULL : whole;
    }
    return strdup (pattern);
}

/* NULL: out of memory. */
static char **resolve_patterns (const char *const *given)
{
    char **all = calloc (text_count (given) + 1, sizeof *all);
    for (size_t i = 0; all && given[i]; i++) {
        if (!(all[i] = resolve_pattern (given[i]))) {
            text_free_all (all);
            return NULL;
        }
    }
    return all;
}

bool sharing_open (sharing *made, const struct settings *settings, const char *workdir,
                   origin *from)
{
    char why[PX_WHY_SIZE];
    const fleet_plan *plan = &settings->fleet;
    const char *home = from->place.home,
               *secrets[3] = {cluster_key (plan->key, plan->cluster, plan->join)};
    if (!*home)
        return true;
    secrets[secrets[0] != NULL] =
        plan->cluster && strchr (plan->cluster, '/') ? plan->cluster : NULL;
    if (plan->head.server &&
        !(made->program = template_new_server (plan->words, plan->head.n_words, why)))
        return output_complain ("command", why);
    made->is_ordered = plan->slots == 1 && !made->program;
    from->place.returns = settings->returns.items;
    if (!(made->live = resolve_patterns (settings->live.items)))
        return output_complain ("--live", strerror (ENOMEM));
    from->place.live = (const char *const *)made->live;
    if (!(made->options[0] = read_options (settings->with.items, (const char *const[]){NULL}, NULL,
                                           plan->head.n_inputs)) ||
        !(made->options[1] = read_options (settings->returns.items, settings->live.items, workdir,
                                           plan->head.n_inputs)) ||
        !check_with (made, settings))
        return false;
    const char *served[] = {SYSTEM_LOADER_CACHE, NULL};
    bool serves = !settings->uses_hosts_software && has_own_libraries ();
    made->exports = exports_new (&(exports_plan){.directory = home,
                                                 .environment = environ,
                                                 .words = plan->words,
                                                 .secrets = secrets,
                                                 .served = serves ? served : NULL,
                                                 .spool = settings->spool_path,
                                                 .reads = settings->reads.items,
                                                 .has_options = !settings->driver,
                                                 .may_lend = !settings->uses_hosts_software});
    made->earlier = recall_open (home, plan->words, !settings->driver);
    return (made->exports && made->earlier &&
            (!settings->uses_hosts_software || leave_software (made, from))) ||
           output_complain ("files", strerror (ENOMEM));
}

void sharing_close (sharing *of)
{
    for (int i = 0; i < SHARING_OPTIONS; i++) {
        for (template **at = of->options[i]; at && *at; at++)
            template_free (at);
        free (of->options[i]);
    }
    table_clear (&of->scratch);
    template_free (&of->program);
    recall_close (&of->earlier);
    exports_free (&of->exports);
    free (of->software.bytes);
    free (of->hosts_paths);
    text_free_all (of->live);
    *of = (sharing){0};
}

/* NULL: out of memory. */
static char **fill_all (template *const *all, const template_values *values)
{
    size_t n = 0;
    while (all[n])
        n++;
    char **filled = calloc (n + 1, sizeof *filled);
    for (size_t i = 0; filled && i < n; i++) {
        if (!(filled[i] = template_fill_text (all[i], values))) {
            text_free_all (filled);
            return NULL;
        }
    }
    return filled;
}

/* The lines of a persistent worker are no words, and name no files. */
bool sharing_name (const sharing *by, const template *command, const template_values *values,
                   sharing_names *memory, exports_names *names)
{
    template_values used = *values;
    *memory = (sharing_names){0};
    if (!by->exports)
        return true;
    used.n_inputs = by->program ? 0 : used.n_inputs;
    memory->words = template_fill (by->program ? by->program : command, &used);
    memory->inputs = calloc (used.n_inputs + 1, sizeof *memory->inputs);
    if (memory->inputs && used.n_inputs)
        memcpy (memory->inputs, used.inputs, used.n_inputs * sizeof *memory->inputs);
    for (int i = 0; i < SHARING_OPTIONS; i++)
        memory->options[i] = fill_all (by->options[i], &used);
    *names = (exports_names){.words = (const char *const *)memory->words,
                             .inputs = (const char *const *)memory->inputs,
                             .with = (const char *const *)memory->options[0],
                             .returns = (const char *const *)memory->options[1]};
    return memory->words && memory->inputs && memory->options[0] && memory->options[1];
}

bool sharing_name_temporary (sharing_names *memory, exports_names *names)
{
    const char *own = getenv ("TMPDIR");
    const char *const added[] = {"/tmp", "/var/tmp", "/dev/shm", own && *own ? own : NULL, NULL};
    size_t n = names->with ? text_count (names->with) : 0;
    char **all = realloc (memory->options[0], n * sizeof *all + sizeof added);
    if (!all)
        return false;
    memory->options[0] = all;
    names->with = (const char *const *)all;
    for (const char *const *path = added; *path; path++) {
        if (!(all[n++] = strdup (*path)))
            return false;
    }
    all[n] = NULL;
    return true;
}

void sharing_names_free (sharing_names *of)
{
    free (of->words);
    free (of->inputs);
    for (int i = 0; i < SHARING_OPTIONS; i++)
        text_free_all (of->options[i]);
}

const char *sharing_find_scratch (sharing *in, uint64_t number, const char *note, size_t size)
{
    for (size_t at = strlen (note) + 1; at < size && !in->has_warned_of_scratch;
         at += strlen (note + at) + 1) {
        if (in->scratch.n == SCRATCH_MAX)
            table_clear (&in->scratch);
        uint64_t *first = table_get (&in->scratch, note + at, sizeof *first);
        if (first && !*first)
            *first = number;
        in->has_warned_of_scratch = first && *first != number;
        if (in->has_warned_of_scratch)
            return note + at;
    }
    return NULL;
}

void sharing_tell (sharing *of, const origin *from)
{
    if (!of->n_remote || !from->withheld.size || of->has_warned_of_secrets)
        return;
    of->has_warned_of_secrets = true;
    output_tell ("peer-run: remote commands did not get these variables, which look like secrets: "
                 "%s; to send one, add --env NAME\n",
                 from->withheld.bytes);
}
