#include "commands/host/locks.h"

#include <errno.h>
#include <fcntl.h>

#include "base/file.h"

int lock_request_apply (int fd, lock_request *asked)
{
    struct flock range = {
        .l_type = (short)asked->type, .l_start = asked->start, .l_len = asked->length};
    int how = asked->type == F_UNLCK ? LOCK_UN : asked->type == F_RDLCK ? LOCK_SH : LOCK_EX;
    if (asked->is_whole ? pxi_file_lock (fd, how | LOCK_NB) != PXI_LOCK_DONE
                        : fcntl (fd, asked->is_test ? F_OFD_GETLK : F_OFD_SETLK, &range) != 0)
        return errno;
    asked->type = (uint32_t)range.l_type;
    asked->start = range.l_start;
    asked->length = range.l_len;
    return 0;
}
