/* Prints the output of running commands, for --line-buffer. The result of a command brings the rest. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/client/state.h"

/* Only the first start of a command that prints anything is shown live. */
static void take_chunk (struct run *in, const live_chunk *chunk, const char *bytes)
{
    EACH_COMMAND (at, in)
    {
        const bool is_first = !at->live.streams[0].size && !at->live.streams[1].size;
        if (!at->item.number || at->serial != chunk->serial ||
            (!is_first && at->live_serial != chunk->serial))
            continue;
        at->live_serial = chunk->serial;
        live_output_add (&at->live, chunk, bytes);
    }
}

bool live_hear (struct run *in)
{
    const text chunks = coordinator_take_output (fleet_coordinator (in->fleet));
    const char *at = chunks.size ? chunks.bytes : "", *end = at + chunks.size;
    live_chunk chunk;
    for (const char *bytes; (bytes = live_output_next (&at, end, &chunk));)
        take_chunk (in, &chunk, bytes);
    free (chunks.bytes);
    return chunks.size != 0;
}

/* A driver gets whole lines, and also an unfinished one with a carriage return: a progress bar. Standard output is part
 * of the completion. */
static void send_new (struct run *in, struct command *command)
{
    const text *all = &command->live.streams[1];
    size_t at = command->live.n_taken[1], end = all->size;
    if (end == at)
        return;
    const char *last = memrchr (all->bytes + at, '\n', end - at);
    size_t line = last ? (size_t)(last + 1 - all->bytes) : at;
    bool continues_bar = line && all->bytes[line - 1] != '\n';
    if (!continues_bar && !memchr (all->bytes + line, '\r', end - line))
        end = line;
    command->live.n_taken[1] = end;
    if (end > at)
        driver_notify (in, DRIVER_ERRORS, command->item.number, all->bytes + at, end - at);
}

static void print_new (struct run *in, struct command *command, int which)
{
    live_output *of = &command->live;
    const text *all = &of->streams[which];
    size_t at = of->n_taken[which];
    const char *last = all->size > at ? memrchr (all->bytes + at, '\n', all->size - at) : NULL;
    if (!last)
        return;
    const template_values values = run_values (in, &command->item, 1);
    char *head = in->settings.heads && !of->n_taken[0] && !of->n_taken[1]
                     ? run_line (in, &command->item, 1)
                     : NULL;
    report_hide (in->report);
    if (head)
        puts (head);
    free (head);
    of->n_taken[which] = (size_t)(last + 1 - all->bytes);
    if (!printer_print_now (in->printer, &values, which ? stderr : stdout, all->bytes + at,
                            of->n_taken[which] - at))
        run_fail (in, which ? "standard error" : "standard output");
}

void live_print (struct run *in)
{
    uint64_t first = run_first (in);
    EACH_COMMAND (at, in)
    {
        if (!at->item.number || (in->settings.in_order && at->item.number != first))
            continue;
        if (in->settings.driver) {
            send_new (in, at);
        } else {
            print_new (in, at, 0);
            print_new (in, at, 1);
        }
    }
}

/* If the last start has printed something else than an earlier one, all its output is printed. */
bool live_trim (const struct command *command, fleet_end *ended)
{
    const live_output *of = &command->live;
    command_result *result = ended->memory;
    if (!result || (!of->n_taken[0] && !of->n_taken[1]))
        return false;
    uint64_t *const sizes[] = {&result->output_size, &result->error_size};
    const char *from[] = {ended->output, ended->errors};
    char *to = (char *)(result + 1);
    for (int i = 0; i < 2; i++) {
        size_t n = of->n_taken[i];
        n = n && n <= *sizes[i] && !memcmp (from[i], of->streams[i].bytes, n) ? n : 0;
        *sizes[i] -= n;
        memmove (to, from[i] + n, *sizes[i]);
        to += *sizes[i];
    }
    ended->errors = ended->output + result->output_size;
    return true;
}
