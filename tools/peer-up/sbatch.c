#include "peer-up/sbatch.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"

/* ---- options ---------------------------------------------------------------------------------- */

enum { NESTING_MAX = 64 };

/* Return the character that closes the quote or substitution that starts at `at`; 0 = none starts. `inside` closes the
 * innermost open one. */
static char find_closer (const char *at, char inside)
{
    if (at[0] == '$' && (at[1] == '(' || at[1] == '{'))
        return at[1] == '(' ? ')' : '}';
    if (*at == '`' || *at == '"' || (*at == '\'' && inside != '"'))
        return *at;
    return *at == '(' && inside == ')' ? ')' : '\0';
}

/* The shell itself reports quotes that are not closed. */
void sbatch_escape (const char *options, char *to)
{
    char open[NESTING_MAX] = ""; /* the closers of open quotes and substitutions, from index 1 */
    size_t depth = 0;
    for (const char *at = options; *at; at++) {
        const char inside = open[depth], closer = find_closer (at, inside);
        if (*at == inside) {
            depth--;
        } else if (inside == '\'') {
            /* literal */
        } else if (*at == '\\' && at[1]) {
            *to++ = *at++;
        } else if (closer && depth + 1 < NESTING_MAX) {
            open[++depth] = closer;
            if (*at == '$')
                *to++ = *at++;
        } else if (!depth && strchr ("|&;<>()#*?[", *at)) {
            *to++ = '\\';
        }
        *to++ = (char)(*at == '\n' && !depth && (at == options || at[-1] != '\\') ? ' ' : *at);
    }
    *to = '\0';
}

/* getopt accepts --cluster, but nothing shorter, since there is --cluster-constraint. */
void sbatch_find_clusters (const char *words, char *to, size_t size)
{
    static const char *const prefixes[] = {"--clusters=", "--cluster=", "--clusters\n",
                                           "--cluster\n", "-M\n",       "-M"};
    enum { N = sizeof prefixes / sizeof *prefixes };
    for (const char *at = words; *at; at += *at == '\n') {
        size_t i = 0;
        while (i < N && strncmp (at, prefixes[i], strlen (prefixes[i])) != 0)
            i++;
        at += i < N ? strlen (prefixes[i]) : 0;
        if (i < N)
            pxi_format (to, size, "%.*s", (int)strcspn (at, "\n"), at);
        at += strcspn (at, "\n");
    }
}

/* ---- variables -------------------------------------------------------------------------------- */

static bool matches (const char *pattern, const char *name)
{
    return fnmatch (pattern, name, FNM_EXTMATCH) == 0;
}

/* Most SBATCH_* variables are the user's defaults, such as the account. SLURM_* variables describe an enclosing job,
 * and srun would apply them to ours, except for those that say how to reach Slurm. */
bool sbatch_hides (const char *name, bool is_in_job)
{
    if (!matches ("+([A-Za-z0-9_])", name) ||
        matches ("@(SLURM_CONF|SLURM_CONF_SERVER|SLURM_CLUSTERS|SLURM_JWT|SLURM_SACK_*)", name))
        return false;
    return matches ("@(SLURM|SLURMD|SRUN|SQUEUE|SCANCEL)_*", name) ||
           matches ("@(SBATCH_WAIT|SBATCH_ARRAY_INX|SBATCH_ERROR)", name) ||
           (is_in_job && matches ("@(*_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL)", name));
}

/* ---- output ----------------------------------------------------------------------------------- */

static const char *next_line (const char *at)
{
    at += strcspn (at, "\n");
    return at + (*at == '\n');
}

/* Wrappers of sbatch often print lines of their own. */
const allocation *sbatch_take_job (scaling *to, const char *output, const char *clusters)
{
    char cluster[sizeof to->all->cluster] = "", *end;
    uint64_t id = 0;
    for (const char *at = output; *at; at = next_line (at)) {
        const uint64_t number = strtoull (at, &end, 10);
        if (!isdigit ((unsigned char)*at) || !strchr (";\n", *end))
            continue;
        id = number;
        end += *end == ';';
        pxi_format (cluster, sizeof cluster, "%.*s", (int)strcspn (end, "\n"), end);
    }
    return id ? scaling_add (to, id, *cluster ? cluster : clusters) : NULL;
}

/* A job that is ending counts until it is gone, so that --max holds. */
static job_state state_of (const char *name)
{
    if (matches ("@(PENDING|CONFIGURING|REQUEUE*|RESV_DEL_HOLD|SPECIAL_EXIT)", name))
        return JOB_PENDING;
    if (matches ("@(BOOT_FAIL|CANCELLED|COMPLETED|DEADLINE|FAILED|NODE_FAIL|OUT_OF_MEMORY|"
                 "PREEMPTED|REVOKED|TIMEOUT)",
                 name))
        return JOB_GONE;
    return strcmp (name, "RUNNING") == 0 ? JOB_RUNNING : JOB_ENDING;
}

/* With --clusters, squeue prints "CLUSTER: NAME" above the jobs of each. */
bool sbatch_take_states (scaling *to, const char *output, const char *cluster, bool is_complete)
{
    static const char HEAD[] = "CLUSTER: ";
    bool is_listed[ALLOCATIONS_MAX] = {false}, has_changed = false;
    char below[sizeof to->all->cluster], name[sizeof to->all->state_name], *end;
    pxi_format (below, sizeof below, "%s", cluster);
    for (const char *at = output; *at; at = next_line (at)) {
        if (strncmp (at, HEAD, strlen (HEAD)) == 0)
            pxi_format (below, sizeof below, "%.*s", (int)strcspn (at + strlen (HEAD), "\n"),
                        at + strlen (HEAD));
        const uint64_t id = strtoull (at, &end, 10);
        if (!isdigit ((unsigned char)*at) || *end++ != ' ')
            continue;
        const size_t size = strcspn (end, " \n");
        pxi_format (name, sizeof name, "%.*s", (int)size, end);
        const job_state state = state_of (name);
        allocation *one = scaling_find (to, id);
        if (!one && (state == JOB_GONE || !(one = scaling_add (to, id, below))))
            continue;
        is_listed[one - to->all] = true;
        has_changed |= one->state != state;
        one->state = state;
        one->n_nodes = end[size] == ' ' ? (uint32_t)strtoul (end + size, NULL, 10) : 0;
        memcpy (one->state_name, name, sizeof name);
    }
    for (uint32_t i = 0; is_complete && i < to->n; i++) {
        if (is_listed[i] || strcmp (to->all[i].cluster, cluster) != 0)
            continue;
        to->all[i].state = JOB_GONE;
        to->all[i].state_name[0] = '\0';
        has_changed = true;
    }
    return has_changed;
}
