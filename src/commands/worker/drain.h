/* Pipes in front of the files that collect a program's output. If the program had such a file itself, opening
 * /dev/stdout or /dev/stderr would truncate it, or write at its beginning. watch_poll () empties the pipes. */
#ifndef PXI_COMMANDS_WORKER_DRAIN_H
#define PXI_COMMANDS_WORKER_DRAIN_H

#include <stdbool.h>

enum { DRAIN_PIPES = 2 };

typedef struct drain {
    int n;
    int files[DRAIN_PIPES];
    int from[DRAIN_PIPES], to[DRAIN_PIPES]; /* the ends of their pipes; -1 = closed */
    bool is_wide[DRAIN_PIPES];              /* the pipe has been enlarged */
    int error;                              /* errno with which output was lost; 0 = none */
} drain;

/* Open a pipe for each of `n` files. False: errno says why. Close the drain in any case. */
bool drain_open (drain *made, const int *files, int n);
/* Close the write ends, once the program has its own. */
void drain_begin (drain *of);
/* Move what is in one pipe, or in all, to the files. */
void drain_read_one (drain *from, int which);
void drain_read (drain *from);
/* Return true if a pipe was still open at the last read. */
bool drain_has_writer (const drain *of);
/* Read the rest, and close the pipes. What background processes print later is discarded. `of` may be all zeros. */
void drain_close (drain *of);

#endif
