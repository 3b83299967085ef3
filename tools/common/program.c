#include "common/program.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/number.h"

enum { INPUT_STEP = 65536, DEFAULT_MIB = 64 };

/* One byte more than the limit shows that the input is too large. False: errno says why. */
static bool read_all (struct input *input, size_t size_max)
{
    for (size_t room = 0; input->size == room;) {
        if (room > size_max)
            return errno = EFBIG, false;
        room = pxi_min (2 * room + INPUT_STEP, size_max + 1);
        char *grown = realloc (input->bytes, room);
        if (!grown)
            return false;
        input->bytes = grown;
        ssize_t n = pxi_file_read (STDIN_FILENO, input->bytes + input->size, room - input->size);
        if (n < 0)
            return false;
        input->size += (size_t)n;
    }
    return true;
}

bool program_input (const char *argument, struct input *input)
{
    bool is_piped = argument && !strcmp (argument, "-");
    uint64_t limit_mib = input->limit_mib ? input->limit_mib : DEFAULT_MIB;
    input->bytes = is_piped ? NULL : strdup (argument ? argument : "");
    input->size = input->bytes ? strlen (input->bytes) : 0;
    if (is_piped ? read_all (input, limit_mib << 20) : input->bytes != NULL)
        return true;
    if (errno == EFBIG)
        snprintf (input->why, sizeof input->why,
                  "is over the limit of %" PRIu64
                  " MiB for the input of a task: raise --input-mib of both peer-run and peerd",
                  limit_mib);
    else
        snprintf (input->why, sizeof input->why, "%s", strerror (errno));
    free (input->bytes);
    input->bytes = NULL;
    return false;
}
