/* The large outputs of one command, as the submitter receives them in chunks (protocol/questions.h). Standard output
 * and error are kept in memory. Each chunk of a log is kept in an unnamed file on the file system that its data is for,
 * so neither the cache directory nor TMPDIR needs room, and a crash leaves nothing behind. One thread at a time. */
#ifndef PXI_COMMANDS_FILES_INBOX_H
#define PXI_COMMANDS_FILES_INBOX_H

#include <peerexec/file.h>

#include "commands/files/exports.h"
#include "commands/protocol/questions.h"

/* One output of one attempt. */
typedef struct upload {
    char *bytes; /* a mapping of `size` bytes */
    uint64_t size;
    int error;  /* errno of the failure that lost the bytes; 0 = none */
    char *path; /* of the file that the last chunk was for; NULL = none */
    /* inbox.c's own: */
    struct upload *next;
    uint64_t attempt, which;
    uint64_t received; /* bytes without a gap */
    bool *has_unit;    /* for each CHUNK_UNIT */
    int fd;            /* that takes the next chunk for `device`; -1 = none */
    dev_t device;
} upload;

/* Zeros: empty. Only the first upload can be incomplete, and only that one holds a descriptor. */
typedef struct inbox {
    upload *first;
} inbox;

/* Store a chunk, and return the first offset that is missing. Chunks may come twice, or in any order. A chunk of
 * another output drops the incomplete one, which then has to start again. After a failure, the rest is not wanted.
 * `command` may be NULL. */
uint64_t inbox_add (inbox *to, const exports *command, uint64_t attempt, const chunk_head *head,
                    const record *chunk);
/* Take the complete upload that `file` stands for in a result. NULL: errno says why. */
upload *inbox_take (inbox *from, uint64_t which, const px_file *file);
void inbox_clear (inbox *of);

/* Copy the bytes, and free the memory of each part as soon as it is copied. */
void upload_move (upload *from, char *to);
void upload_free (upload **of);

#endif
