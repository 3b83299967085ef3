/* A user's program that a tool runs many times. Every run gets the same standard input. */
#ifndef TOOLS_COMMON_RERUN_H
#define TOOLS_COMMON_RERUN_H

#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <sys/types.h>

typedef struct rerun {
    char path[PATH_MAX]; /* of the program */
    int input; /* what has been read of a stream on standard input; -1 = it is no stream */
    bool has_input_ended;
} rerun;

/* The standard input of one run. */
typedef struct rerun_feed {
    int fd;     /* pipe to the run; -1 = none, or closed */
    off_t size; /* bytes written to the pipe */
} rerun_feed;

/* Find a program as a shell does. */
bool rerun_find_program (const char *name, char path[PATH_MAX]);
/* Find the program, and keep its input. False: the reason was printed. */
bool rerun_open (rerun *of, const char *name);
void rerun_close (rerun *of);
/* Return the standard input of a run: a file from its beginning, a pipe that replays a stream, or -1 for a terminal. */
int rerun_open_input (const rerun *of, rerun_feed *feed);
/* Pass on the stream as far as that does not block, and return what to wait for next. The stream is read only as fast
 * as the program takes it, so one that never ends does no harm. */
struct pollfd rerun_pass_input (rerun *of, rerun_feed *to);

#endif
