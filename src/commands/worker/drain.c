#include "commands/worker/drain.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/child.h"
#include "base/descriptor.h"
#include "base/file.h"

enum { PART_SIZE = 1 << 14, PARTS_MAX = 64 /* so that one call empties the largest pipe */ };

bool drain_open (drain *made, const work *of, const int files[2])
{
    *made = (drain){.files = files, .from = {-1, -1}, .to = {-1, -1}};
    for (int i = 0, ends[2]; i < 2 && of->plan->pipes_outputs && of->root; i++) {
        if (pipe2 (ends, O_CLOEXEC) != 0)
            return false;
        made->from[i] = ends[0];
        made->to[i] = pxi_child_fd (ends[1]);
        if (made->to[i] < 0 || fcntl (made->from[i], F_SETFL, O_NONBLOCK) != 0)
            return false;
    }
    return true;
}

int drain_end (const drain *of, int which)
{
    return of->to[which] < 0 ? of->files[which] : of->to[which];
}

void drain_read (const drain *from, work *of)
{
    char bytes[PART_SIZE];
    for (int i = 0; i < 2 && from->from[i] >= 0; i++) {
        ssize_t size;
        for (int n = 0; n < PARTS_MAX && (size = read (from->from[i], bytes, sizeof bytes)) > 0;
             n++) {
            if (!pxi_file_write (from->files[i], bytes, (size_t)size))
                vroot_abort (of->root, ABORT_UNSUPPORTED, "/dev/stdout");
        }
    }
}

void drain_close (drain *of)
{
    for (int i = 0; i < 2; i++) {
        of->from[i] = pxi_descriptor_close (of->from[i]);
        of->to[i] = pxi_descriptor_close (of->to[i]);
    }
}
