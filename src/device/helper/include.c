/* The headers of a kernel (device/source.h) as files, for the time of its build. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "device/helper/state.h"
#include "device/source.h"

enum { PATH_SIZE = PATH_MAX + 16 };

static void path_of (const pxi_helper_headers *headers, uint32_t number, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/%u.h", headers->directory, number);
}

bool pxi_helper_write_headers (pxi_helper_headers *headers, const char *texts, size_t size)
{
    char path[PATH_SIZE];
    size_t macros_size;
    if (!size)
        return true;
    FILE *macros = mkdir (headers->directory, 0700) == 0 || errno == EEXIST
                       ? open_memstream (&headers->macros, &macros_size)
                       : NULL;
    bool is_written = macros != NULL;
    for (size_t at = 0; at < size && is_written;) {
        const size_t length = strnlen (texts + at, size - at);
        path_of (headers, ++headers->n, path);
        is_written =
            pxi_file_put (path, texts + at, length, PXI_FILE_UNSYNCED) &&
            fprintf (macros, "#define " PXI_SOURCE_HEADER "%u \"%s\"\n", headers->n, path) > 0;
        at += length + 1;
    }
    const int error = errno;
    is_written &= macros && fclose (macros) == 0;
    errno = error;
    return is_written;
}

void pxi_helper_remove_headers (pxi_helper_headers *headers)
{
    char path[PATH_SIZE];
    for (uint32_t i = 1; i <= headers->n; i++) {
        path_of (headers, i, path);
        unlink (path);
    }
    if (headers->directory[0])
        rmdir (headers->directory);
    free (headers->macros);
}
