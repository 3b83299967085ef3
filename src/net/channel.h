/* Bytes over a stream socket, as they are or by TLS: small pieces are gathered into few system calls in both
 * directions, large ones are read straight into their buffers and written from where they lie. One thread. */
#ifndef PXI_NET_CHANNEL_H
#define PXI_NET_CHANNEL_H

#include <stdbool.h>

#include <peerexec/error.h>

#include "base/bytes.h"
#include "base/list.h"

struct pxi_tls;

/* descriptors that wait to be taken: a process that sends more sends nonsense */
enum { PXI_CHANNEL_FILES_MAX = 16 };

typedef enum pxi_channel_state {
    PXI_CHANNEL_DONE,   /* all that was asked for was read, or written */
    PXI_CHANNEL_WAIT,   /* the socket has no more now; takes no more now */
    PXI_CHANNEL_CLOSED, /* the far end is gone */
} pxi_channel_state;

typedef struct pxi_channel {
    int fd;
    /* the channel's; NULL = plain. Set by who shakes hands, before the first byte */
    struct pxi_tls *tls;
    pxi_list unsent; /* pieces */
    uint64_t unsent_size;
    uint8_t *buffer;
    size_t buffer_begin, buffer_end;
    bool drained;     /* the last read got less than it had room for: another would find nothing */
    bool takes_files; /* descriptors may come with its bytes, over a Unix socket */
    uint32_t n_reads; /* that got bytes; wraps around */
    uint32_t n_files;
    int files[PXI_CHANNEL_FILES_MAX]; /* that have come, the oldest first */
} pxi_channel;

/* Takes fd when it succeeds. PX_ENOMEM. */
px_err pxi_channel_init (pxi_channel *channel, int fd);
/* Closes fd. */
void pxi_channel_fini (pxi_channel *channel);

/* Queues a piece, taking the reference in every case. False: out of memory (or bytes is NULL); the
 * channel has lost a piece and is of no use any more. */
bool pxi_channel_add (pxi_channel *channel, pxi_bytes *bytes);
/* The same for `size` bytes from `offset` on. */
bool pxi_channel_add_part (pxi_channel *channel, pxi_bytes *bytes, size_t offset, size_t size);
/* The same for a piece with which an open file is sent, over a Unix socket. Takes `file` in every case. */
bool pxi_channel_add_with (pxi_channel *channel, pxi_bytes *bytes, int file);
/* Return a copy of the last `size` bytes that were queued, which are whole pieces. NULL = out of memory. */
pxi_bytes *pxi_channel_copy_last (const pxi_channel *channel, size_t size);
/* Remove those pieces from the queue. */
void pxi_channel_remove_last (pxi_channel *channel, size_t size);
/* Take the file that came first; -1 = none has come. One that was sent with a piece is here when the piece is. */
int pxi_channel_take_file (pxi_channel *channel);
/* Writes what is queued; waits for the socket only where fd is in blocking mode. */
pxi_channel_state pxi_channel_flush (pxi_channel *channel);

/* Brings *got to `size` bytes at `to`. Never blocks. */
pxi_channel_state pxi_channel_fill (pxi_channel *channel, void *to, size_t size, size_t *got);

#endif
