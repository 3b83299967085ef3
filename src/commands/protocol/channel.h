/* Buffered messages of the driver protocol on a stream socket, for one thread. Only channel_drain () blocks. */
#ifndef PXI_COMMANDS_PROTOCOL_CHANNEL_H
#define PXI_COMMANDS_PROTOCOL_CHANNEL_H

#include "commands/protocol/driver.h"
#include "commands/support/text.h"

typedef struct channel {
    int fd;
    text in, out;
    size_t n_taken, n_sent; /* bytes at their beginnings */
    bool is_greeted;
    bool is_closed;  /* nothing more will be read */
    bool is_foreign; /* closed, since the other side speaks another protocol or version */
} channel;

typedef struct channel_message {
    driver_kind kind;
    uint64_t id;
    const char *bytes; /* valid until the next channel_read () or channel_drain () */
    size_t size;
} channel_message;

/* Take over a socket, and queue the greeting. */
channel channel_open (int fd);
void channel_close (channel *of);

/* Queue a message with a body of two parts. If the last one is NULL, the caller gives it to channel_drain (). */
void channel_put (channel *to, driver_kind kind, uint64_t id, const void *head, size_t head_size,
                  const void *rest, size_t rest_size);
void channel_complete (channel *to, uint64_t id, driver_completion head, const char *reason,
                       const void *output, size_t output_size);
/* Send what the socket takes. Return true if nothing is left. After an error, both sides read the end of the stream. */
bool channel_flush (channel *of);
/* Send everything, and then these bytes. It reads meanwhile, so two sides that both write cannot deadlock. Return true
 * if it has read. */
bool channel_drain (channel *of, const char *bytes, size_t size);

/* Read what has arrived. */
void channel_read (channel *from);
/* Take the next whole message that was read. False: there is none. */
bool channel_next (channel *from, channel_message *next);
/* Move the first bytes of a message to `head`. False: it is too short. */
bool channel_take (channel_message *from, void *head, size_t size);

#endif
