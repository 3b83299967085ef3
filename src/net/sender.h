/* The sending side of one stream socket: which message goes next, and how much of a large one at a time. */
#ifndef PXI_NET_SENDER_H
#define PXI_NET_SENDER_H

#include "net/channel.h"
#include "net/zstd.h"
#include "net/outbox.h"

/* Large messages: each goes in parts, and all of a link take turns, so that the smaller ones are through first and none
 * waits for the others' last byte. */
typedef struct pxi_bulk {
    pxi_list messages; /* whose turn it is comes first */
    uint32_t n_messages, last_number;
    uint64_t *last_name; /* of all links: of a payload */
    uint64_t spared;     /* bytes that the receiver had already */
} pxi_bulk;

void pxi_bulk_init (pxi_bulk *bulk, uint64_t *last_name);
void pxi_bulk_fini (pxi_bulk *bulk);

/* False when full or out of memory: the references are the caller's then. */
bool pxi_bulk_add (pxi_bulk *bulk, pxi_bytes *const *frames, uint32_t n_frames, uint64_t now_ns);
/* Queue the next part, of at most `size_max` bytes. False: out of memory, the channel has lost a piece. */
bool pxi_bulk_next (pxi_bulk *bulk, pxi_channel *channel, uint32_t size_max);
/* Nobody wants the message any more: nothing more of it is sent. */
void pxi_bulk_drop (pxi_bulk *bulk, uint32_t number, pxi_channel *channel);
/* The receiver has the first `size` bytes of the largest frame of a message: go on behind them. False: as in
 * pxi_bulk_next (). */
bool pxi_bulk_skip (pxi_bulk *bulk, uint32_t number, uint64_t size, pxi_channel *channel);
/* When the oldest of the messages was added; 0 = there is none. */
uint64_t pxi_bulk_since_ns (const pxi_bulk *bulk);

typedef struct pxi_sender {
    pxi_channel *channel;     /* its owner's */
    pxi_outbox outbox;        /* small messages, while the socket takes no more */
    pxi_bulk bulk;            /* large ones */
    uint64_t bulk_ns;         /* when the last large message was added; 0 = there was none */
    uint64_t moved_ns;        /* when the socket last took something, while messages wait */
    uint64_t paced_ns, paced; /* bytes that it has taken since then */
    uint32_t pace;            /* bytes of a part, and that the kernel may hold unsent */
    pxi_zstd *zstd;           /* of all links; NULL = this link never compresses */
    pxi_bandwidth bandwidth;  /* measured only with `zstd` */
    uint64_t compressing_ns;  /* CPU time, in total */
    bool takes_zstd;          /* the receiver has offered it */
    bool blocked;             /* the socket takes no more now */
    bool broken;              /* part of a message is missing: nothing more can be sent */
} pxi_sender;

void pxi_sender_init (pxi_sender *sender, pxi_channel *channel, uint64_t *last_name);
void pxi_sender_fini (pxi_sender *sender);
/* The link leads to another host: measure it, and compress while it is slow, once `takes_zstd` is set. */
void pxi_sender_measure (pxi_sender *sender, pxi_zstd *zstd);

/* Takes the references. PX_EAGAIN: too much waits, dropped. PX_ENOMEM: broken. `number` is set if the message goes in
 * parts, else 0. */
px_err pxi_sender_add (pxi_sender *sender, pxi_bytes **frames, uint32_t n_frames, uint32_t *number);
/* So much is queued that it should leave now. */
bool pxi_sender_is_full (const pxi_sender *sender);
/* Messages wait for the socket. */
bool pxi_sender_waits (const pxi_sender *sender);
/* Write what the socket takes, but leave others their turn. */
pxi_channel_state pxi_sender_write (pxi_sender *sender);

/* A large message waits, and the peer has taken nothing for too long. */
bool pxi_sender_is_stuck (const pxi_sender *sender, uint64_t now_ns);
/* Return the time since which large messages may still be in flight; 0 = none is. */
uint64_t pxi_sender_since_ns (const pxi_sender *sender);

#endif
