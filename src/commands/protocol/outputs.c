#include "commands/protocol/outputs.h"

#include <assert.h>
#include <string.h>

#include "base/file.h"

static_assert (OUTPUTS * OUTPUTS_INSIDE_MAX < COMMAND_RESULT_MAX,
               "a result has room for both outputs and the files");

bool outputs_read (const outputs_set *from, char *to)
{
    for (int i = 0; i < OUTPUTS; to += from->sizes[i++]) {
        if (from->large[i].size)
            memcpy (to, &from->large[i], sizeof from->large[i]);
        else if (from->sizes[i] &&
                 pxi_file_read_at (from->fds[i], to, from->sizes[i], 0) != (ssize_t)from->sizes[i])
            return false;
    }
    return true;
}

bool outputs_next (const char *at, const char *end, command_result *read)
{
    size_t left = (size_t)(end - at);
    if (left < sizeof *read)
        return false;
    memcpy (read, at, sizeof *read);
    const uint64_t sizes[OUTPUTS] = {read->output_size, read->error_size, read->files_size};
    for (int i = 0; i < OUTPUTS; i++) {
        if (sizes[i] > left ||
            ((read->flags & RESULT_LARGE_OUTPUT << i) && sizes[i] != sizeof (px_file)))
            return false;
    }
    read->is_unstarted = at[offsetof (command_result, is_unstarted)] != 0;
    read->was_ended = at[offsetof (command_result, was_ended)] != 0;
    read->is_like_here = at[offsetof (command_result, is_like_here)] != 0;
    return command_result_size (read) <= left;
}
