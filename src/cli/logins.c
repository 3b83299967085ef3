#include "cli/logins.h"

#include <stdio.h>

#include <peerexec/error.h>

#include "cli/executor.h"
#include "cli/forward.h"
#include "cli/output.h"

bool login_options_are_given (const struct login_options *of)
{
    return of->hosts.n || of->files.n || of->launcher;
}

bool login_options_start (const struct login_options *of, uint32_t slots, const char *transport,
                          pxi_up *up)
{
#define AT(member) offsetof (struct login_options, member)
    static const option_entry entries[] = {UP_ENTRIES (AT (hosts), AT (files), AT (launcher))};
    char program[PATH_MAX], number[16];
    command_line line = {0};
    snprintf (number, sizeof number, "%u", slots);
    command_line_forward (&line, entries, sizeof entries / sizeof *entries, of);
    command_line_add_option (&line, "transport", transport);
    command_line_add_option (&line, "slots", slots ? number : NULL);
    sibling_find ("peer-up", program);
    const bool is_started = line.failed ? output_complain (program, px_err_text (PX_ENOMEM))
                                        : pxi_up_start (up, program, line.words);
    command_line_fini (&line);
    return is_started;
}
