#include "commands/client/advice.h"

#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "commands/cc/scripts.h"
#include "commands/client/state.h"
#include "commands/files/clocks.h"
#include "commands/host/programs.h"
#include "cli/output.h"

/* A pattern of --return may be for a file that only some commands write. But a long run should not lose all of its
 * outputs before the warning. */
enum { CHECKED_MAX = 16 };
#define STAMP_SLACK_NS                                                                             \
    INT64_C (10000000) /* time stamps of files lag by up to a tick of the kernel */

/* ---- scripts ---------------------------------------------------------------------------------- */

static void check_line_ends (struct run *in, const char *command)
{
    for (char *warning; (warning = scripts_warn_of_line_ends (command, &in->advice.scripts));) {
        report_hide (in->report);
        output_tell ("peer-run: warning: %s\n", warning);
        free (warning);
        if (in->advice.scripts.n > CHECKED_MAX)
            break;
    }
}

/* Return words as the text of a shell command. The caller frees it. NULL: out of memory. */
static char *join_words (char *const *words)
{
    const char *script = program_script ((const char *const *)words);
    return script ? strdup (script) : template_print (words);
}

static char *text_of (const struct run *in, const queue_item *item)
{
    const template_values values = run_values (in, item, 1);
    char **words = template_fill (in->template, &values);
    char *command = words ? join_words (words) : NULL;
    free (words);
    return command;
}

static void check_variables (struct run *in, const char *command)
{
    text names = {0};
    in->advice.has_checked_variables = true;
    scripts_list_withheld (command, in->origin.environment.all, &names);
    if (names.size) {
        report_hide (in->report);
        output_tell ("peer-run: warning: the command mentions these variables of the batch system, "
                     "but remote commands get only their own host's values: %s; to send yours, add "
                     "--env NAME\n",
                     names.bytes);
    }
    free (names.bytes);
}

/* ---- --return --------------------------------------------------------------------------------- */

/* Return a pattern for one command, in which its inputs match only themselves. The caller frees it. */
static char *fill_pattern (const template *pattern, template_values values)
{
    char **quoted = calloc (values.n_inputs + 1, sizeof *quoted), *filled = NULL;
    size_t n = 0;
    for (; quoted && n < values.n_inputs; n++) {
        text input = {0};
        text_add (&input, "", 0);
        for (const char *at = values.inputs[n]; *at; at++) {
            text_put (&input, strchr ("*?[\\", *at) ? "\\" : "");
            text_add (&input, at, 1);
        }
        if (!(quoted[n] = text_end (&input)))
            break;
    }
    values.inputs = quoted;
    if (quoted && n == values.n_inputs)
        filled = template_fill_text (pattern, &values);
    text_free_all (quoted);
    return filled;
}

/* A directory stands for all files below it, whose changes its own time stamp does not show. */
static bool matches_output (const struct run *in, const char *pattern)
{
    char path[PATH_MAX];
    struct stat status;
    glob_t found = {0};
    bool matches = false;
    glob (pattern, GLOB_PERIOD | GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && !matches; i++) {
        const char *name = found.gl_pathv[i];
        if (lstat (name, &status) != 0)
            continue;
        const file_state state = file_state_of (&status);
        matches = S_ISDIR (status.st_mode) ||
                  clocks_may_have_changed (realpath (name, path) ? path : in->origin.home, &state,
                                           in->advice.start_ns);
    }
    globfree (&found);
    return matches;
}

static void tell_unmatched (struct run *in)
{
    const list_option *patterns = &in->settings.returns;
    for (uint32_t i = 0; i < patterns->n; i++) {
        if (table_find (&in->advice.matched, patterns->items[i]))
            continue;
        report_hide (in->report);
        output_tell (
            "peer-run: warning: --return '%s' matches no file that remote commands have "
            "written, and files that match no --return are discarded. Correct the pattern, "
            "which is relative to the current directory, or remove --return to get all "
            "files\n",
            patterns->items[i]);
    }
}

/* A failed command may have ended before its output, so it counts only for the patterns that it matches. */
static void check_returns (struct run *in, const queue_item *item, uint32_t slot, bool has_failed)
{
    const list_option *patterns = &in->settings.returns;
    template_values values = run_values (in, item, slot);
    values.n_inputs = in->sharing.program ? 0 : values.n_inputs;
    for (uint32_t i = 0; i < patterns->n; i++) {
        if (table_find (&in->advice.matched, patterns->items[i]))
            continue;
        char *pattern = fill_pattern (in->sharing.options[1][i], values);
        if (!pattern || matches_output (in, pattern))
            table_get (&in->advice.matched, patterns->items[i], 1);
        free (pattern);
    }
    if (!has_failed && ++in->advice.n_checked == CHECKED_MAX)
        tell_unmatched (in);
}

/* ---- a run ------------------------------------------------------------------------------------ */

void advice_open (struct run *in)
{
    char *const *words = in->shape.words;
    char *command = !words[0] ? NULL : words[1] ? join_words (words) : strdup (words[0]);
    in->advice.start_ns = (int64_t)pxi_clock_unix_ns () - STAMP_SLACK_NS;
    if (command)
        check_line_ends (in, command);
    free (command);
}

/* The inputs may be the scripts, so a failure is checked again with them. */
void advice_take_end (struct run *in, const queue_item *item, const command_result *result)
{
    if (!result || result->err != PX_OK || in->settings.driver)
        return;
    const bool has_failed = result->exit_code || result->signal;
    const bool checks_lines = has_failed && in->advice.scripts.n < CHECKED_MAX;
    const bool checks_variables =
        !in->advice.has_checked_variables && !result->is_like_here && !in->kept;
    char *command =
        (checks_lines || checks_variables) && !in->settings.from.lines ? text_of (in, item) : NULL;
    if (in->settings.from.lines && checks_variables)
        command = join_words (in->shape.words);
    if (command && checks_lines)
        check_line_ends (in, command);
    if (command && checks_variables)
        check_variables (in, command);
    free (command);
    if ((result->flags & (RESULT_HAD_ROOT | RESULT_WAS_COPIED)) && in->sharing.exports &&
        in->advice.n_checked < CHECKED_MAX)
        check_returns (in, item, result->slot, has_failed);
}

void advice_finish (struct run *in)
{
    if (in->advice.n_checked && in->advice.n_checked < CHECKED_MAX)
        tell_unmatched (in);
}

void advice_close (run_advice *of)
{
    table_clear (&of->scripts);
    table_clear (&of->matched);
}
