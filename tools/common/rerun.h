/* A user's program that a tool runs many times, and the shell command of --prepare before each run. Every run gets the
 * same standard input. */
#ifndef TOOLS_COMMON_RERUN_H
#define TOOLS_COMMON_RERUN_H

#include <limits.h>
#include <poll.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/child.h"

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

/* Wait for a run, and feed it meanwhile. False: it still runs at the deadline, or `stop_fd` is readable. `of` may be
 * NULL if the feed is closed. */
bool rerun_await (rerun *of, pxi_child *child, rerun_feed *feed, int stop_fd, uint64_t deadline_ns);
/* End a child with SIGTERM, and then with SIGKILL. `whom` is its pid, or minus that for its process group. */
void rerun_terminate (pxi_child *child, pid_t whom);

/* How to run a command whose output is not needed. */
typedef struct rerun_watch {
    const char *tool;  /* begins the message about a failure, */
    const char *where; /* and this ends it */
    bool
        shows_output; /* on standard error. Otherwise only the last messages of a failure are shown */
    double timeout_s; /* 0 = none */
    int stop_fd;      /* readable after Ctrl-C */
} rerun_watch;

/* Run the program once, with these words. False: it has failed and that was printed, or Ctrl-C was pressed. */
bool rerun_run (rerun *of, const char *const *words, const rerun_watch *how);
/* The same for the shell command of --prepare, which gets no input. NULL = there is none. */
bool rerun_prepare (const char *command, const rerun_watch *how);

#endif
