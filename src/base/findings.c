/* A finding is one line, "SCOPE\tTEXT", and is appended by one write, so the lines of several processes do not mix. */
#include "base/findings.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/log.h"

void pxi_try_note (const char *scope, const char *text)
{
    char line[PXI_LOG_TEXT_MAX];
    const char *path = secure_getenv (PXI_TRY_VARIABLE);
    if (!path || *path != '/')
        return;
    int size = snprintf (line, sizeof line - 1, "%s\t%s", scope, text);
    int fd = open (path, O_WRONLY | O_APPEND | O_CLOEXEC);
    size = size < (int)sizeof line - 1 ? size : (int)sizeof line - 2;
    for (char *at = line; (at = strchr (at, '\n'));)
        *at = ' ';
    line[size] = '\n';
    ssize_t written = fd >= 0 ? write (fd, line, (size_t)size + 1) : 0;
    (void)written; /* the report lacks it */
    pxi_descriptor_close (fd);
}
