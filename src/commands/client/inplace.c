#include "commands/client/inplace.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

#include "cli/output.h"

#define TRIAL_NS UINT64_C (10000000000)

/* Open peers of this host only. */
static fleet *open_here (inplace *of, const char *const *words, size_t n_words, fleet *wakes)
{
    fleet_plan plan = {.words = words,
                       .head = of->plan.fleet->head,
                       .slots = 1,
                       .cluster = "none",
                       .need = of->plan.fleet->need,
                       .place = &of->origin.place,
                       .wakes = wakes,
                       .is_quiet = true};
    plan.head.n_words = n_words;
    plan.head.streams = false;
    return fleet_open (&plan);
}

/* Return whether this host fits --need: a command that does nothing runs here, or does not. */
static bool fits (inplace *of)
{
    static const char *const nothing[] = {"true"};
    const inputs none = {0};
    fleet_end ended = {0};
    fleet *tried = of->plan.fleet->need ? open_here (of, nothing, 1, NULL) : NULL;
    if (!tried)
        return !of->plan.fleet->need;
    fleet_begin (tried, &(fleet_command){.number = 1, .inputs = &none});
    bool has_ended = fleet_wait (tried, px_deadline_ns (TRIAL_NS), &ended);
    /* over a limit for now */
    bool runs = has_ended && (ended.result->err == PX_OK || ended.result->err == PX_EAGAIN);
    free (ended.memory);
    fleet_close (&tried);
    return runs;
}

bool inplace_is_sure (const inplace *of)
{
    return of->is_tried ? of->fleet != NULL : !of->plan.is_refused && !of->plan.fleet->need;
}

/* Return where the input stands in a path as a word of its own. NULL: it does not. */
static const char *find_input (const char *path, const char *input)
{
    size_t size = strlen (input);
    const char *at = size ? strstr (path, input) : NULL;
    while (at &&
           ((at > path && isalnum ((unsigned char)at[-1])) || isalnum ((unsigned char)at[size])))
        at = strstr (at + 1, input);
    return at;
}

/* If each command has such a file, all of them are meant. */
static void name_file (const char *path, const inputs *with, text *to)
{
    const char *input = with->n == 1 ? find_input (path, with->items[0]) : NULL;
    text_add (to, path, input ? (size_t)(input - path) : strlen (path));
    if (!input)
        return;
    text_add (to, "{}", 2);
    input += strlen (with->items[0]);
    text_add (to, input, strlen (input));
}

bool inplace_open (inplace *of, fleet *wakes, const writeback_fault *fault, const inputs *with)
{
    const fleet_plan *plan = of->plan.fleet;
    if (of->is_tried)
        return of->fleet != NULL;
    of->is_tried = true;
    of->first = *fault;
    name_file (fault->path, with, &of->named);
    if (!of->plan.is_refused && origin_open (&of->origin, &of->plan.origin) && fits (of))
        of->fleet = open_here (of, plan->words, plan->head.n_words, wakes);
    return of->fleet != NULL;
}

void inplace_close (inplace *of)
{
    fleet_close (&of->fleet);
    origin_close (&of->origin);
    free (of->named.bytes);
}

void inplace_explain (const writeback_fault *fault, text *to)
{
    static const char *const causes[] = {
        [WRITEBACK_UNTAKEN] = " was here and did not travel",
        [WRITEBACK_CHANGED] = " has changed here and elsewhere",
        [WRITEBACK_NAMES] = " has more than one name here, by links",
        [WRITEBACK_LINKED] = " lies behind a link that nothing names",
        [WRITEBACK_REFUSED] = " cannot be written here"};
    shell_show (to, fault->path);
    text_put (to, causes[fault->cause]);
}

/* Say how other hosts can help the next time. */
static void advise (const inplace *of, text *to)
{
    char folder[PATH_MAX + 2];
    const writeback_fault *fault = &of->first;
    const char *slash = strrchr (fault->path, '/');
    if (fault->cause == WRITEBACK_UNTAKEN) {
        text_put (to, "; --with ");
        shell_show (to, of->named.bytes);
        text_put (to, " lets other hosts help");
    } else if (fault->cause == WRITEBACK_LINKED && slash) {
        snprintf (folder, sizeof folder, "%.*s/*", (int)(slash - fault->path), fault->path);
        text_put (to, "; --return ");
        shell_show (to, folder);
        text_put (to, " lets other hosts help");
    } else if (fault->cause == WRITEBACK_CHANGED) {
        text_put (to, "; with --return NAME, only files that fit NAME come back");
    }
}

void inplace_tell (const inplace *of)
{
    char ran[64];
    text line = {0};
    if (!of->n || of->named.failed)
        return;
    inplace_explain (&of->first, &line);
    snprintf (ran, sizeof ran, ": %llu command%s ran here", (unsigned long long)of->n,
              of->n == 1 ? "" : "s");
    text_put (&line, ran);
    advise (of, &line);
    if (!line.failed)
        output_tell ("peer-run: %s\n", line.bytes);
    free (line.bytes);
}
