#include "cli/logins.h"

#include <stdio.h>

#include "cli/executor.h"

bool login_options_are_given (const struct login_options *of)
{
    return of->hosts.n || of->files.n || of->launcher;
}

static const char **add (const char **to, const char *name, const char *value)
{
    to[0] = value ? name : NULL;
    to[1] = value;
    return value ? to + 2 : to;
}

bool login_options_start (const struct login_options *of, uint32_t slots, const char *transport,
                          pxi_up *up)
{
    char program[PATH_MAX], number[16];
    const char *words[4 * LIST_MAX + 8], **to = words;
    for (uint32_t i = 0; i < of->hosts.n; i++)
        to = add (to, "--ssh", of->hosts.items[i]);
    for (uint32_t i = 0; i < of->files.n; i++)
        to = add (to, "--sshloginfile", of->files.items[i]);
    to = add (to, "--transport", transport);
    snprintf (number, sizeof number, "%u", slots);
    *add (add (to, "--launcher", of->launcher), "--slots", slots ? number : NULL) = NULL;
    sibling_find ("peer-up", program);
    return pxi_up_start (up, program, words);
}
