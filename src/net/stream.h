/* Links over stream sockets that the loop itself reads and writes, so that a message wakes its receiver and nobody
 * else: to peers of this host, and to peers of other hosts (socket.c), whose gate hands the connection over.
 * For the transport (zmq.c), which keeps ZeroMQ for joining, and for whoever cannot be reached by one. One thread. */
#ifndef PXI_NET_STREAM_H
#define PXI_NET_STREAM_H

#include "net/key.h"
#include "net/transport.h"

typedef struct pxi_stream pxi_stream;

#define PXI_LINK_STREAM (UINT64_C (1) << 62) /* set in the number of every such link */

/* Why a link was closed. */
typedef enum pxi_stream_end {
    PXI_STREAM_GONE,     /* the far end has gone, or another link took its place */
    PXI_STREAM_NONSENSE, /* it sent what is no message */
    PXI_STREAM_STRANGER, /* it does not have the cluster's key, or said nothing at all */
} pxi_stream_end;

typedef struct pxi_stream_config {
    const char *endpoint;      /* as ZeroMQ is bound, "tcp://127.0.0.1:4123"; "" = do not listen */
    const pxi_keys *keys;      /* of the cluster; NULL = none. Only for pxi_stream_new () */
    uint64_t message_size_max; /* bytes of one frame */
    uint32_t links_max;        /* opened from here; the longest unused is closed first */
    bool near;                 /* also to peers of this host by sockets of their own */
    bool is_off;               /* no link is made or accepted */
    /* From pxi_stream_step () only. A whole message, whose references the receiver takes. */
    void (*received) (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames);
    /* Bytes of a large message are arriving; at most every 100 ms. */
    void (*arriving) (void *context, pxi_link link);
    /* A link was closed. kind 0 = the far end had opened it. Also from pxi_stream_open (): no place to send from. */
    void (*gone) (void *context, const pxi_address *address, pxi_link link, pxi_stream_end end);
    /* A call of pxi_stream_call () has made `link`, or has failed (0). A failure may be reported from inside a send. */
    void (*called) (void *context, const pxi_address *address, pxi_link link);
    /* From pxi_stream_step (): another peer has other keys. This one may have them, too: pxi_stream_rekey (). */
    void (*outdated) (void *context);
    /* From pxi_stream_expire (): something waited too long for a peer that does not read. */
    void (*dropped) (void *context, const pxi_address *address, pxi_link link);
    /* From pxi_stream_step (): a connection was turned away for lack of a descriptor. May be NULL. */
    void (*full) (void *context);
    void *context;
} pxi_stream_config;

/* PX_ENOMEM, PX_ESYSTEM. That nobody can listen (the name is taken) is no error: ZeroMQ is there. */
px_err pxi_stream_new (const pxi_stream_config *config, pxi_stream **stream_p);
void pxi_stream_free (pxi_stream **stream_p);

/* Use these keys from now on. Links that another one let in end soon, once there are successors. PX_ENOMEM,
 * PX_ESYSTEM: nothing has changed. */
px_err pxi_stream_rekey (pxi_stream *stream, const pxi_keys *keys);

/* Polls readable when pxi_stream_step () has something to do. */
int pxi_stream_fd (const pxi_stream *stream);
/* Return whether links to other hosts can be made and taken. */
bool pxi_stream_reaches_far (const pxi_stream *stream);
/* Take a connection that has come from another host. */
void pxi_stream_welcome (pxi_stream *stream, int fd);

/* The link to this address; 0 = none. */
pxi_link pxi_stream_find (const pxi_stream *stream, const pxi_address *address);
/* Try to make one on this host. 0 = nobody of this user listens there. */
pxi_link pxi_stream_open (pxi_stream *stream, const pxi_address *address);
/* Call a peer whose record says that it takes streams (address->has_streams), unless that is under way, or has failed
 * not long ago. Return the link if the peer is on this host; otherwise 0, and pxi_stream_find () has the link once it
 * is made. */
pxi_link pxi_stream_call (pxi_stream *stream, const pxi_address *address);
/* Return whether such a call is in flight. */
bool pxi_stream_is_calling (const pxi_stream *stream, const pxi_address *address);
bool pxi_stream_address (const pxi_stream *stream, pxi_link link, pxi_address *address);
/* Return the descriptor of a link; -1 = the link is gone. */
int pxi_stream_socket (const pxi_stream *stream, pxi_link link);
/* True if the other end is a process of our user on this host. */
bool pxi_stream_is_near (const pxi_stream *stream, pxi_link link);

/* Queued until pxi_stream_flush (). PX_ENOPEER = the link is gone: the references are still the caller's. Else they
 * are taken; PX_EAGAIN = too much waits for a peer that does not read: dropped; PX_ENOMEM. `large` is set if it goes in
 * parts. */
px_err pxi_stream_send (pxi_stream *stream, pxi_link link, pxi_bytes **frames, uint32_t n_frames,
                        pxi_large *large);
void pxi_stream_flush (pxi_stream *stream);
bool pxi_stream_is_heavy (const pxi_stream *stream); /* some of that is large */
/* Nobody wants it any more: the rest of it is not sent. */
void pxi_stream_drop (pxi_stream *stream, pxi_large large);
/* Return the time since which large messages may still be in flight; 0 = none is. */
uint64_t pxi_stream_sending_since_ns (const pxi_stream *stream, pxi_link link);
pxi_arrival pxi_stream_arrival (const pxi_stream *stream, pxi_link link);

/* Small messages that wait for the link. */
uint32_t pxi_stream_waiting (const pxi_stream *stream, pxi_link link);

/* Add the bytes that were spared, and the links that this side has opened and that are in use. */
void pxi_stream_count (const pxi_stream *stream, pxi_transport_stats *stats);

/* True: something has a deadline, messages or connections; pxi_stream_expire () now and then. */
bool pxi_stream_waits (const pxi_stream *stream);
void pxi_stream_expire (pxi_stream *stream, uint64_t now_ns);
/* As pxi_transport_set_excess (). */
void pxi_stream_set_excess (pxi_stream *stream, uint64_t excess_ns);
/* End the links that this side has opened, and that have not been used for PXI_RESTS_MAX calls. */
void pxi_stream_rest (pxi_stream *stream);
/* End all links to other hosts, and forget which calls have failed. */
void pxi_stream_reset (pxi_stream *stream);

/* At most `budget` messages. True = more is there. */
bool pxi_stream_step (pxi_stream *stream, uint32_t budget);

#endif
