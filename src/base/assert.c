/* The end of a process that has found itself to be wrong: one line on standard error, then abort
 * (). Runs on whatever thread and small stack found it, perhaps with locks held and a broken heap:
 * so plain write () and a text on the stack, no stdio, no allocation. */
#include "base/assert.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void pxi_end_with (const char *text)
{
    ssize_t written = write (STDERR_FILENO, text, strlen (text));
    (void)written;
    abort ();
}

void pxi_assert_fail (const char *expression, const char *file, int line, const char *function)
{
    char text[512];
    snprintf (text, sizeof text,
              "peerexec: %s:%d: %s: assertion '%s' failed: this is a bug, please report it\n", file,
              line, function, expression);
    pxi_end_with (text);
}
