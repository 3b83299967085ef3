/* Fetches blocks of the submitter's files, for all file modes. A block may come from another host, if the submitter has
 * answered with a grant (files/grants.h). */
#ifndef PXI_COMMANDS_WORKER_DOWNLOAD_H
#define PXI_COMMANDS_WORKER_DOWNLOAD_H

#include <peerexec/task.h>

#include "commands/protocol/records.h"

typedef struct download {
    px_task *task;
    /* The reply is valid until the next call. False: the download ends. */
    bool (*ask) (void *context, const text *requests, record_reader *reply);
    void *context;
    /* Add the reply to a request without asking. False: it is not known. May be NULL. */
    bool (*answer) (void *context, const record *wanted, text *reply);
} download;

/* Take a RECORD_BLOCK or a RECORD_DIGEST. Return false if the block itself is wanted after its digest. */
typedef bool download_take_fn (void *context, const record *wanted, const record *told);

/* Add a request. Without WANT_IS_NEEDED, a block that is too new or refused is left out. */
void download_want (text *to, const char *path, const file_state *file, uint64_t offset,
                    uint32_t flags);
/* Send requests, and free them. Return 0, or BLOCK_CHANGED or BLOCK_REFUSED if a needed block has not come. */
uint32_t download_blocks (const download *from, text *requests, download_take_fn *take,
                          void *context);
/* Write a whole file to `fd`, and return the same. *error is the errno of a failed write, or 0. */
uint32_t download_file (const download *from, const char *path, const file_state *file, int fd,
                        int *error);

#endif
