/* The log of a file model as a file, for both file modes. The mode adds the bytes of each written file. */
#ifndef PXI_COMMANDS_WORKER_LOG_WRITER_H
#define PXI_COMMANDS_WORKER_LOG_WRITER_H

#include "commands/worker/model/model.h"

typedef struct log_writer {
    log_sink sink; /* first, so that its `add_content` finds the writer */
    file_model *model;
    int fd;
    bool has_failed; /* errno says why */
} log_writer;

/* Write out the records so far. */
void log_writer_flush (log_writer *by);
/* Write the log of a concluded transaction, as log_add_all () does, or else that of its abort. A failure aborts the
 * command. False: not even that log was written, and errno says why. */
bool log_writer_write (log_writer *by, char *const *returns);

#endif
