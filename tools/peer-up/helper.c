#include "peer-up/helper.h"

#include <string.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "peer-up/waits.h"

enum { WORDS_MAX = 16, SHELL_WORDS = 4 };
#define TIMEOUT_MS 120000

void helper_start (helper *made, const char *script, const char *const *arguments)
{
    const char *words[WORDS_MAX + 1] = {"sh", "-c", script, "sh"};
    for (size_t i = 0; arguments[i] && SHELL_WORDS + i < WORDS_MAX; i++)
        words[SHELL_WORDS + i] = arguments[i];
    made->has_succeeded = false;
    made->output[0] = '\0';
    for (int i = 0; i < 2; i++)
        made->outputs[i] = pxi_child_fd (pxi_descriptor_memory ("output"));
    const pxi_child_plan plan = {
        .program = "/bin/sh", .arguments = words, .outputs = made->outputs};
    const int result = pxi_child_start (&made->child, &plan);
    if (!result)
        return;
    pxi_format (made->error, sizeof made->error, "cannot start /bin/sh: %s", strerror (result));
    for (int i = 0; i < 2; i++)
        pxi_descriptor_close (made->outputs[i]);
}

void helper_wait (const helper *of)
{
    if (of->child.pid)
        waits_add (of->child.fd, POLLIN);
}

/* Read the file without its last newline, and close it. */
static void take_text (int fd, char *to, size_t room)
{
    ssize_t size = pxi_file_read_at (fd, to, room - 1, 0);
    while (size > 0 && to[size - 1] == '\n')
        size--;
    to[size > 0 ? size : 0] = '\0';
    close (fd);
}

bool helper_has_ended (helper *of)
{
    pxi_child_death death;
    if (!of->child.pid)
        return true;
    if (!pxi_child_reap (&of->child, &death))
        return false;
    pxi_child_close (&of->child);
    of->has_succeeded = death.code == 0;
    take_text (of->outputs[1], of->output, sizeof of->output);
    const char *newline = strrchr (of->output, '\n');
    pxi_format (of->error, sizeof of->error, "%s",
                newline         ? newline + 1
                : of->output[0] ? of->output
                                : death.text);
    take_text (of->outputs[0], of->output, sizeof of->output);
    return true;
}

bool helper_finish (helper *of)
{
    while (!helper_has_ended (of)) {
        if (poll (&(struct pollfd){.fd = of->child.fd, .events = POLLIN}, 1, TIMEOUT_MS) == 0)
            pxi_child_signal (&of->child, SIGKILL);
    }
    return of->has_succeeded;
}

bool helper_run (helper *made, const char *script, const char *const *arguments)
{
    helper_start (made, script, arguments);
    return helper_finish (made);
}
