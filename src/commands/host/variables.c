#include "commands/host/variables.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands/template/shell.h"

enum { FUNCTION_NAME_MAX = 200 };

bool variable_is (const char *variable, const char *other)
{
    size_t size = strcspn (other, "=");
    return !strncmp (variable, other, size) && (!variable[size] || variable[size] == '=');
}

static bool matches (const char *variable, const char *pattern)
{
    char name[NAME_MAX + 1];
    size_t size = strcspn (variable, "=");
    *(char *)mempcpy (name, variable, size < NAME_MAX ? size : NAME_MAX) = '\0';
    return fnmatch (pattern, name, FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

bool variable_is_of_host (const char *variable)
{
    return matches (variable, "@(HOSTNAME|OLDPWD|PWD|TMPDIR|_)");
}

bool variable_describes_host (const char *variable)
{
    return matches (
        variable,
        "@(HOSTNAME|?(WAYLAND_)DISPLAY|XAUTHORITY|DBUS_*|XDG_@(RUNTIME_DIR|SESSION_*)|SSH_*|"
        "GPG_@(TTY|AGENT_INFO)|TMUX*|STY|SLURM*|PBS_*|LSB_*|*_VISIBLE_DEVICES|GPU_DEVICE_ORDINAL|"
        "MAKEFLAGS|MFLAGS|NOTIFY_SOCKET|INVOCATION_ID|JOURNAL_STREAM)");
}

bool variable_is_of_batch_system (const char *variable)
{
    return matches (variable, "@(SLURM*|PBS_*|LSB_*)");
}

/* The id of the job is not among them: srun and MPI libraries would take it for the allocation of their host. */
bool variable_describes_job (const char *variable)
{
    return matches (variable,
                    "@(SLURM_@(ARRAY_*|JOB_NAME|SUBMIT_DIR)|PBS_@(ARRAY*|JOBNAME|O_WORKDIR)|"
                    "LSB_@(JOBINDEX*|JOBNAME))");
}

bool variable_is_location (const char *variable)
{
    return matches (variable, "@(HOME|USER|LOGNAME|PATH|XDG_*|TMP|TEMP)") ||
           variable_is_of_host (variable);
}

/* Return true if there was none of this name. */
static bool take (variables *to, char *taken)
{
    size_t i = 0;
    while (taken && i < to->n && !variable_is (to->all[i], taken))
        i++;
    bool is_new = i == to->n;
    char **all = taken && is_new ? reallocarray (to->all, to->n + 2, sizeof *all) : to->all;
    if (!taken || !all) {
        free (taken);
        to->failed = true;
        return false;
    }
    if (!is_new)
        free (all[i]);
    to->all = all;
    to->n += is_new;
    all[i] = taken;
    all[to->n] = NULL;
    return is_new;
}

void variables_put (variables *to, const char *variable)
{
    take (to, strdup (variable));
}

void variables_set (variables *to, const char *name, const char *value)
{
    char *variable;
    take (to, asprintf (&variable, "%s=%s", name, value) < 0 ? NULL : variable);
}

void variables_free (variables *of)
{
    text_free_all (of->all);
    *of = (variables){0};
}

const char *variables_get (char *const *all, const char *name, size_t size)
{
    for (; all && *all; all++) {
        if (!strncmp (*all, name, size) && (*all)[size] == '=')
            return *all + size + 1;
    }
    return NULL;
}

const char *variables_function (char *const *all, const char *name)
{
    char full[FUNCTION_NAME_MAX + sizeof "BASH_FUNC_%%"];
    int size = snprintf (full, sizeof full, "BASH_FUNC_%s%%%%", name);
    return size < (int)sizeof full ? variables_get (all, full, (size_t)size) : NULL;
}

static void put_named (variables *to, const char *name, size_t size)
{
    const char *value = size ? variables_get (environ, name, size) : NULL;
    const char *variable = value ? value - 1 - size : NULL;
    if (variable && !variable_is_of_host (variable) && !variable_is (variable, "PATH"))
        variables_put (to, variable);
}

/* In a sum, $((...)), names need no dollar. */
static void put_dollars (variables *to, const char *command)
{
    for (const char *at = command; (at = strchr (at, '$')); at++) {
        const char *name = at + 1 + (at[1] == '{' ? 1 + (at[2] == '#') : 0);
        const char *end = strncmp (at, "$((", 3) ? NULL : strstr (at, "))");
        put_named (to, name, strspn (name, SHELL_NAME));
        while (end && (name += strcspn (name, SHELL_NAME)) < end) {
            put_named (to, name, strspn (name, SHELL_NAME));
            name += strspn (name, SHELL_NAME);
        }
    }
}

void variables_put_named (variables *to, const char *command)
{
    text word = {0};
    split_word where;
    put_dollars (to, command);
    for (size_t at = 0; split_next (command, &at, &word, &where);) {
        const char *body = variables_function (environ, word.bytes);
        if (command[where.begin] == '~')
            put_named (to, "HOME", strlen ("HOME"));
        /* each function once: it may call itself */
        if (body && take (to, strdup (body - strlen ("BASH_FUNC_%%=") - word.size)))
            variables_put_named (to, body);
    }
    free (word.bytes);
}
