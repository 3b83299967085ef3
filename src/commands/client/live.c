/* --line-buffer. Tasks print a copy of all output (COMMAND_STREAM), which may be lost, or come twice if a command runs
 * twice. So only bytes at the expected offset count, and the result of the command brings all the others. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/client/state.h"
#include "cli/output.h"

static int value_of (char digit)
{
    return digit <= '9' ? digit - '0' : digit - 'a' + 10;
}

static void take_line (struct run *in, const char *line, const char *end)
{
    char head[80];
    uint64_t serial, offset;
    int which, size = 0;
    snprintf (head, sizeof head, "%.*s", (int)(end - line), line);
    if (sscanf (head, COMMAND_STREAM "%" SCNu64 " %d %" SCNu64 " %n", &serial, &which, &offset,
                &size) != 3 ||
        !size || which < 0 || which > 1) {
        output_tell ("%.*s\n", (int)(end - line), line);
        return;
    }
    EACH_COMMAND (at, in)
    {
        live *to = &at->live;
        bool is_first = !to->bytes[0].size && !to->bytes[1].size;
        if (!at->item.number || at->serial != serial || (!is_first && to->serial != serial) ||
            offset != to->bytes[which].size)
            continue;
        to->serial = serial;
        for (const char *digit = line + size; digit + 1 < end; digit += 2)
            text_add (&to->bytes[which],
                      &(char){(char)(value_of (digit[0]) * 16 + value_of (digit[1]))}, 1);
    }
}

bool live_hear (struct run *in)
{
    text printed = fleet_take_output (in->fleet);
    const char *at = printed.size ? printed.bytes : "", *end = at + printed.size;
    for (const char *next; at < end && (next = memchr (at, '\n', (size_t)(end - at)));
         at = next + 1)
        take_line (in, at, next);
    free (printed.bytes);
    return printed.size != 0;
}

/* A driver gets whole lines, and also an unfinished one with a carriage return: a progress bar. Standard output is part
 * of the completion. */
static void send_new (struct run *in, struct command *command)
{
    const text *all = &command->live.bytes[1];
    size_t at = command->live.n_printed[1], end = all->size;
    if (end == at)
        return;
    const char *last = memrchr (all->bytes + at, '\n', end - at);
    size_t line = last ? (size_t)(last + 1 - all->bytes) : at;
    bool continues_bar = line && all->bytes[line - 1] != '\n';
    if (!continues_bar && !memchr (all->bytes + line, '\r', end - line))
        end = line;
    command->live.n_printed[1] = end;
    if (end > at)
        driver_notify (in, DRIVER_ERRORS, command->item.number, all->bytes + at, end - at);
}

static void print_new (struct run *in, struct command *command, int which)
{
    live *of = &command->live;
    const text *all = &of->bytes[which];
    size_t at = of->n_printed[which];
    const char *last = all->size > at ? memrchr (all->bytes + at, '\n', all->size - at) : NULL;
    if (!last)
        return;
    const template_values values = run_values (in, &command->item, 1);
    char *head = in->settings.heads && !of->n_printed[0] && !of->n_printed[1]
                     ? run_line (in, &command->item, 1)
                     : NULL;
    report_hide (in->report);
    if (head)
        puts (head);
    free (head);
    of->n_printed[which] = (size_t)(last + 1 - all->bytes);
    if (!printer_print_now (in->printer, &values, which ? stderr : stdout, all->bytes + at,
                            of->n_printed[which] - at))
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
    const live *of = &command->live;
    command_result *result = ended->memory;
    if (!result || (!of->n_printed[0] && !of->n_printed[1]))
        return false;
    uint64_t *const sizes[] = {&result->output_size, &result->error_size};
    const char *from[] = {ended->output, ended->errors};
    char *to = (char *)(result + 1);
    for (int i = 0; i < 2; i++) {
        size_t n = of->n_printed[i];
        n = n && n <= *sizes[i] && !memcmp (from[i], of->bytes[i].bytes, n) ? n : 0;
        *sizes[i] -= n;
        memmove (to, from[i] + n, *sizes[i]);
        to += *sizes[i];
    }
    ended->errors = ended->output + result->output_size;
    return true;
}
