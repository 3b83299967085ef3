/* Chains of failures as text: causes are indented below what they caused, and so are further lines of a message. */

#include <string.h>

#include <peerexec/job.h>

#include "base/print.h"

enum { INDENT_LEVELS_MAX = 40 }; /* deeper lines start where these do */

/* The lines of a message after its first: `rest` is empty, or begins with a newline. */
static void print_rest (pxi_printer *to, const char *rest, uint32_t indent)
{
    while (*rest) {
        int size = (int)strcspn (++rest, "\n");
        if (size)
            pxi_print (to, "%*s%.*s\n", (int)(2 * indent + 4), "", size, rest);
        rest += size;
    }
}

/* Return whether a launch that found no device has quoted this failure before, and so has shown its build log. */
static bool is_quoted (const px_outcome *outcome, const px_failure *failure)
{
    size_t size = strcspn (failure->message, "\n");
    for (const px_failure *other = outcome->failures; size && other < failure; other++) {
        if (other->code == PX_ENOBODY &&
            memmem (other->message, strlen (other->message), failure->message, size))
            return true;
    }
    return false;
}

/* All subtasks of a task that cannot leave the submitter fail for the same reason. */
static bool is_repeated (const px_outcome *outcome, const px_failure *failure)
{
    for (const px_failure *other = outcome->failures; other < failure; other++) {
        if (other->code == PX_EDIFFERS && failure->code == PX_EDIFFERS &&
            strcmp (other->task, failure->task) == 0 &&
            strcmp (other->message, failure->message) == 0)
            return true;
    }
    return false;
}

static void print_failure (pxi_printer *to, const px_outcome *outcome, const px_failure *failure)
{
    uint32_t indent = failure->level < INDENT_LEVELS_MAX ? failure->level : INDENT_LEVELS_MAX;
    pxi_print (to, "%*s%s", (int)(2 * indent), "", failure->task);
    if (failure->level)
        pxi_print (to, " #%llu", (unsigned long long)failure->index);
    pxi_print (to, " on %s", failure->peer);
    if (failure->attempt > 1)
        pxi_print (to, " (attempt %u)", failure->attempt);
    const char *message = failure->message[0] ? failure->message : px_err_text (failure->code);
    int first_size = (int)strcspn (message, "\n");
    pxi_print (to, ": %.*s", first_size, message);
    if (failure->file[0])
        pxi_print (to, " [%s:%u]", failure->file, failure->line);
    if (failure->code != PX_EFAILED)
        pxi_print (to, " (%s)", px_err_name (failure->code));
    pxi_print (to, "\n");
    if (message[first_size] && !is_quoted (outcome, failure))
        print_rest (to, message + first_size, indent);
}

size_t px_outcome_print (const px_outcome *outcome, char *text, size_t text_size)
{
    pxi_printer to = {text, text_size, 0};
    if (text_size)
        text[0] = '\0';
    if (outcome->code == PX_OK && !outcome->n_failures)
        pxi_print (&to, "no error\n");
    for (size_t i = 0; i < outcome->n_failures; i++) {
        if (!is_repeated (outcome, &outcome->failures[i]))
            print_failure (&to, outcome, &outcome->failures[i]);
    }
    if (outcome->n_failures_dropped)
        pxi_print (&to, "and %zu more failure%s\n", outcome->n_failures_dropped,
                   outcome->n_failures_dropped == 1 ? "" : "s");
    return to.needed;
}
