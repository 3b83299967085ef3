/* A program that px_exec executes, until it calls px_main (): it has a limited time, what it prints is kept for the log
 * of the peer, and if it ends, the peer is told why. */
#ifndef TOOLS_LIBEXEC_BEGIN_H
#define TOOLS_LIBEXEC_BEGIN_H

#include <stdbool.h>
#include <stdint.h>

#include "libexec/handover.h"

typedef struct beginning {
    handover *to;
    int printed[2];    /* a pipe for what the program prints */
    uint64_t until_ns; /* when it has to have called px_main () */
    bool is_late;
} beginning;

/* Before px_exec divides. False: errno says why. */
bool begin_watch (beginning *program, px_executor_page *page);

/* In the reaper: return after how many milliseconds to look again; -1 = the program has called px_main (). */
int begin_look_ms (const beginning *program);
/* False: its time is over. */
bool begin_is_in_time (beginning *program);
/* Tell the peer why the program has ended, with this status of wait (), if that was before px_main (). */
void begin_explain (const beginning *program, int status);

/* Read what was printed and has not been read, at most `size` bytes. Never waits. */
size_t begin_read (int printed, char *text, size_t size);

/* execute.c: put the program at `path` in the place of px_exec. px_program.so runs its tasks, which the dynamic linker
 * loads into the program first. `inside` is the path of px_program.so; NULL = it lies beside px_exec. `program` is what
 * begin_watch () has made. */
_Noreturn void execute (const char *path, const char *inside, const beginning *program);

#endif
