#include "commands/cc/choices.h"

#include <string.h>

#include "commands/cc/preload.h"

/* Return the letter of the next record; NULL = there is none. Makefiles may print NUL bytes. */
static const char *next_record (const choices *of, size_t from)
{
    const char *mark = from < of->log.size
                           ? memchr (of->log.bytes + from, *PRELOAD_RECORD, of->log.size - from)
                           : NULL;
    return mark && mark[1] ? mark + 1 : NULL;
}

static size_t line_size (const char *line)
{
    return strcspn (line, "\n");
}

static bool is_same_line (const char *one, const char *other)
{
    return line_size (one) == line_size (other) && !memcmp (one, other, line_size (one));
}

void choices_scan (choices *of)
{
    for (const char *letter; (letter = next_record (of, of->n_scanned));) {
        const size_t at = of->n_scanned = (size_t)(letter + 1 - of->log.bytes);
        if (*letter == *CHOICES_SHELL || *letter == *CHOICES_OVERRIDE)
            of->shell_at = at;
        else if (*letter == *CHOICES_READ)
            of->global_at = at;
        else if (*letter == *PRELOAD_COMMAND)
            of->command_at = at;
        else if (*letter == *PRELOAD_PIPE)
            of->pipe_at = at;
        of->n_read += *letter == *CHOICES_READ;
        of->varies |= *letter == *CHOICES_SHELL && of->n_read &&
                      !is_same_line (letter + 1, of->log.bytes + of->global_at);
    }
    of->n_scanned = of->log.size;
}

/* Return true if the database that -p prints has a line with `words`, unless the comment above it says "override". */
static bool has_assignment (const text *log, const char *words)
{
    const char *const end = log->bytes + log->size;
    for (const char *at = log->bytes; (at = memmem (at, (size_t)(end - at), words, strlen (words)));
         at++) {
        const char *line = memrchr (log->bytes, '\n', (size_t)(at + 1 - log->bytes));
        const char *above = line ? memrchr (log->bytes, '\n', (size_t)(line - log->bytes)) : NULL;
        if (!above || !memmem (above, (size_t)(line - above), "override", strlen ("override")))
            return true;
    }
    return false;
}

/* A recipe that was not reached can only have a shell of its own through a target's or a pattern's variable. */
void choices_end (choices *of, bool is_complete)
{
    choices_scan (of);
    of->varies |=
        !is_complete && of->log.size &&
        (has_assignment (&of->log, ": SHELL ") || has_assignment (&of->log, "\n# SHELL "));
}

/* Return true if the lines at `logged` begin with the command. Where the command has $(SHELL), the two makes have
 * expanded it differently. After a mismatch, the last unknown part takes one more byte, as in a match of wildcards. */
static bool matches (const choices *of, const char *shell, const char *logged, const char *command,
                     bool allows_unknown)
{
    const size_t size = line_size (shell), own_size = strlen (of->own_shell);
    const char *after_unknown = NULL, *resumed = NULL;
    while (*command || *logged != '\n') {
        if (*logged == *CHOICES_UNKNOWN && allows_unknown) {
            after_unknown = ++logged;
            resumed = command;
        } else if (own_size && !strncmp (command, of->own_shell, own_size) &&
                   !strncmp (logged, shell, size)) {
            logged += size;
            command += own_size;
        } else if (*command && *logged == *command) {
            logged++;
            command++;
        } else if (resumed && *resumed) {
            logged = after_unknown;
            command = ++resumed;
        } else {
            return false;
        }
    }
    return true;
}

/* A command that contains the dry run's own options was made from $(MAKEFLAGS), so only its first word is compared. */
bool choices_find_last (const choices *of, const char *command, text *to)
{
    if (!of->shell_at || !of->command_at)
        return false;
    const char *shell = of->log.bytes + of->shell_at, *logged = of->log.bytes + of->command_at;
    const bool has_flags =
        strstr (logged, PRELOAD_VARIABLE) || strstr (logged, "-j1") || strstr (command, "--eval=");
    if (!matches (of, shell, logged, command, false) &&
        (!has_flags || strncmp (logged, command, strcspn (logged, " ") + 1) != 0))
        return false;
    text_add (to, shell, line_size (shell));
    return true;
}

/* Return the number of different shells, up to 2, with which the dry run has the command. */
static int find_shells (const choices *of, const char *command, bool allows_unknown,
                        const char **found)
{
    const char *shell = NULL;
    *found = NULL;
    for (const char *letter = of->log.bytes + of->global_at;
         (letter = next_record (of, (size_t)(letter - of->log.bytes)));) {
        const char *logged = letter + 1;
        if (*letter == *CHOICES_SHELL) { /* -n prints the command in the next line */
            shell = letter + 1;
            logged = shell + line_size (shell);
            logged += *logged != '\0';
        } else if (*letter != *PRELOAD_COMMAND) {
            shell = NULL;
        }
        if (!shell || !matches (of, shell, logged, command, allows_unknown))
            continue;
        if (*found && !is_same_line (*found, shell))
            return 2;
        *found = shell;
    }
    return *found != NULL;
}

bool choices_find (const choices *of, const char *command, text *to)
{
    const char *shell = of->log.bytes + of->global_at;
    int n = of->varies ? find_shells (of, command, false, &shell) : 1;
    if (!n)
        n = find_shells (of, command, true, &shell);
    shell = n == 1 ? shell : of->log.bytes + of->global_at;
    text_add (to, shell, line_size (shell));
    return n == 1;
}
