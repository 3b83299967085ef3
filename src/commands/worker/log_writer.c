#include "commands/worker/log_writer.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"

void log_writer_flush (log_writer *by)
{
    text *records = &by->sink.records;
    errno = records->failed ? ENOMEM : errno;
    by->has_failed = by->has_failed || records->failed ||
                     !pxi_file_write (by->fd, records->bytes, records->size);
    records->size = 0;
}

bool log_writer_write (log_writer *by, char *const *returns)
{
    if (!by->model->is_aborted) {
        log_add_all (by->model, returns, &by->sink);
        log_writer_flush (by);
    }
    if (by->has_failed)
        model_fail (by->model);
    if (by->model->is_aborted) {
        by->has_failed = ftruncate (by->fd, 0) != 0 || lseek (by->fd, 0, SEEK_SET) != 0;
        log_add_abort (by->model, &by->sink.records);
        log_writer_flush (by);
    }
    free (by->sink.records.bytes);
    return !by->has_failed;
}
