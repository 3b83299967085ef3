#include "commands/cc/streamed.h"

#include <stdlib.h>

#include "base/print.h"
#include "commands/protocol/protocol.h"

static int value_of (char digit)
{
    return digit <= '9' ? digit - '0' : digit - 'a' + 10;
}

static void take_line (streamed *to, const char *line, const char *end)
{
    char head[80], expected[48];
    pxi_format (head, sizeof head, "%.*s", (int)(end - line), line);
    if (strncmp (head, COMMAND_STREAM, strlen (COMMAND_STREAM)))
        return;
    const char *place = strchrnul (head + strlen (COMMAND_STREAM), ' ');
    for (int i = 0; i < 2; i++) {
        pxi_format (expected, sizeof expected, " %d %llu ", i, (unsigned long long)to->offsets[i]);
        if (strncmp (place, expected, strlen (expected)))
            continue;
        for (const char *at = line + (place - head) + strlen (expected); at + 1 < end; at += 2) {
            text_add (&to->unsent[i], &(char){(char)(value_of (at[0]) * 16 + value_of (at[1]))}, 1);
            to->offsets[i]++;
        }
    }
}

void streamed_take (void *context, const px_output *output)
{
    const char *at = output->text, *end = at + output->text_size;
    for (const char *next; at < end && (next = memchr (at, '\n', (size_t)(end - at)));
         at = next + 1)
        take_line (context, at, next);
}

void streamed_clear (streamed *of)
{
    free (of->unsent[0].bytes);
    free (of->unsent[1].bytes);
    *of = (streamed){0};
}
