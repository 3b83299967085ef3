/* The reaper tells the peer, since nothing of ours runs in a program that cannot be loaded. Nobody else writes to the
 * peer before px_main () is called.
 *
 * A pipe holds what the program prints. One that prints more waits, and its time ends. */
#include "libexec/begin.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent/process/pipe.h"
#include "base/clock.h"
#include "libexec/linker.h"
#include "module/loader_error.h"
#include "wire/reason.h"

enum { TIME_S = 10, TEXT_SIZE = 16 << 10, WHY_SIZE = 240, LAST_SIZE = 120, MS_NS = 1000000 };
enum { LINKER_CODE = 127 }; /* with which the dynamic linker ends a program */

bool begin_watch (beginning *program, px_executor_page *page)
{
    program->to = handover_of (page);
    program->is_late = false;
    program->until_ns = pxi_clock_ns () + TIME_S * UINT64_C (1000000000);
    return pipe2 (program->printed, O_CLOEXEC) == 0 &&
           fcntl (program->printed[0], F_SETFL, O_NONBLOCK) == 0;
}

int begin_look_ms (const beginning *program)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (program->to->has_begun || program->is_late)
        return -1;
    return now_ns < program->until_ns ? (int)((program->until_ns - now_ns) / MS_NS) + 1 : 0;
}

bool begin_is_in_time (beginning *program)
{
    program->is_late |= !program->to->has_begun && pxi_clock_ns () >= program->until_ns;
    return !program->is_late;
}

size_t begin_read (int printed, char *text, size_t size)
{
    size_t done = 0;
    for (ssize_t n = 1; n > 0 && size > done; done += n > 0 ? (size_t)n : 0)
        n = read (printed, text + done, size - done);
    return done;
}

/* The last line that is not empty, with a colon before it. */
static void find_last_line (const char *text, char line[LAST_SIZE])
{
    size_t size = strlen (text);
    while (size && text[size - 1] == '\n')
        size--;
    const char *newline = memrchr (text, '\n', size), *from = newline ? newline + 1 : text;
    snprintf (line, LAST_SIZE, "%s%.*s", size ? ": " : "", (int)(text + size - from), from);
}

/* Write the detail of a px_reason, and return its code. */
static uint32_t describe (const beginning *program, int status, const char *printed, char *why)
{
    char last[LAST_SIZE], lack[HANDOVER_WHY_SIZE];
    const char *library;
    const bool has_linker_failed = !program->to->why[0] && !program->is_late &&
                                   WIFEXITED (status) && WEXITSTATUS (status) == LINKER_CODE;
    const int size = has_linker_failed ? pxi_loader_find_missing (printed, &library) : 0;
    find_last_line (printed, last);
    if (size)
        snprintf (why, WHY_SIZE, "%.*s", size, library);
    else if (program->to->why[0])
        snprintf (why, WHY_SIZE, "the program %.*s", HANDOVER_WHY_SIZE - 1, program->to->why);
    else if (program->is_late)
        snprintf (why, WHY_SIZE, "the program has not called px_main () in %d s%s", TIME_S, last);
    else if (WIFSIGNALED (status))
        snprintf (why, WHY_SIZE, "the program was killed by signal %d before px_main ()%s",
                  WTERMSIG (status), last);
    else if (has_linker_failed && linker_explain (printed, lack, sizeof lack))
        snprintf (why, WHY_SIZE, "the program %s", lack);
    else
        snprintf (why, WHY_SIZE, "the program exited with code %d before px_main ()%s",
                  WEXITSTATUS (status), last);
    return size ? PX_REASON_LACKS_LIBRARY : PX_REASON_OTHER;
}

/* Send a frame as agent/pipe.c does: part 0 is absent, part 1 has what was printed. */
static void refuse (uint32_t code, char *why, char *printed)
{
    uint64_t sizes[2] = {UINT64_MAX, strlen (printed)};
    pxi_frame_header header = {.version = PXI_PIPE_VERSION,
                               .header_size = sizeof header,
                               .kind = PXI_FRAME_REFUSED,
                               .code = code,
                               .meta_size = (uint32_t)strlen (why),
                               .n_parts = 2};
    const struct iovec all[] = {{&header, sizeof header},
                                {why, header.meta_size},
                                {sizes, sizeof sizes},
                                {printed, sizes[1]}};
    ssize_t sent = writev (PX_EXECUTOR_FD_PIPE, all, sizeof all / sizeof *all);
    (void)sent; /* the peer is gone */
}

void begin_explain (const beginning *program, int status)
{
    static char printed[TEXT_SIZE + 1];
    char why[WHY_SIZE];
    if (program->to->has_begun)
        return;
    begin_read (program->printed[0], printed, TEXT_SIZE);
    refuse (describe (program, status, printed, why), why, printed);
}
