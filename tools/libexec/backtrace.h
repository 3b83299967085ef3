/* The backtrace of a thread that has crashed, written by its signal handler. */
#ifndef TOOLS_LIBEXEC_BACKTRACE_H
#define TOOLS_LIBEXEC_BACKTRACE_H

#include <stdbool.h>
#include <stddef.h>

enum { BACKTRACE_FRAMES_MAX = 256 };

typedef struct backtrace_frames {
    void *all
        [BACKTRACE_FRAMES_MAX]; /* an address within the current instruction of each, innermost first */
    int n;
} backtrace_frames;

/* Load the unwinder, which a signal handler cannot do. */
void backtrace_prepare (void);
/* Collect the frames that a signal has interrupted. `context` is the handler's third argument. */
void backtrace_collect (void *context, backtrace_frames *frames);
/* Write one line for each frame, as far as whole lines fit. Each line begins with a newline. Most frames of peerexec
 * are left out; `in_library` is any address in its library. Only `demangles` makes it allocate memory. */
void backtrace_print (const backtrace_frames *frames, const void *in_library, bool demangles,
                      char *text, size_t size);

#endif
