/* The outputs that an attempt sends while its command runs (QUESTION_STREAM). Each is kept in an unnamed file on the
 * file system of its destination, which the commit can publish without a copy. One thread at a time. */
#ifndef PXI_COMMANDS_FILES_STREAMS_H
#define PXI_COMMANDS_FILES_STREAMS_H

#include "commands/files/exports.h"

typedef struct received_stream {
    struct received_stream *next;
    uint64_t id;
    int fd;          /* -1 = it has ended, so that late chunks are refused */
    char *directory; /* in which the file was created, and can be linked; NULL = it cannot */
} received_stream;

/* Zeros: empty. */
typedef struct streams {
    received_stream *first;
    uint64_t attempt; /* that sends them */
    text directories; /* for staged files (staging.h), each with a NUL byte */
} streams;

/* Take the records of a question, and add a RECORD_REMOVE to `reply` for each stream that is refused. The streams of an
 * earlier attempt are dropped. */
void streams_receive (streams *to, const exports *command, uint64_t attempt, record_reader chunks,
                      text *reply);
/* Return the stream that a RECORD_DATA with DATA_IS_STREAMED stands for. NULL: it is missing or too short. `in` may be
 * NULL. */
received_stream *streams_find (streams *in, const record *data);
void streams_end (received_stream *of);
/* Accept staged files in a directory, and remove it in the end. False: out of memory. */
bool streams_add_directory (streams *to, const char *path);
/* Open the file that a RECORD_DATA with DATA_IS_STAGED stands for. -1: it is missing, or has another size. `in` may be
 * NULL. */
int streams_open_staged (const streams *in, const record *data);
void streams_clear (streams *of);

#endif
