/* A transport carries envelopes between peers. It knows addresses and links, not the protocol. One thread at a time
 * (the one that runs the agent's loop) makes all calls. Nothing blocks, but what says so. Events come from
 * pxi_transport_step () (a notice about listening from pxi_transport_new ()); their receivers may send. */
#ifndef PXI_NET_TRANSPORT_H
#define PXI_NET_TRANSPORT_H

#include <peerexec/error.h>

#include "base/bytes.h"
#include "core/message.h"

enum {
    PXI_RESTS_MAX = 4
}; /* calls of pxi_transport_rest () after which an unused link is closed */
enum { PXI_FRAMES_MAX = 136 }; /* envelope + 2 per attempt or result of one message */

#define PXI_TRANSPORTS "streams|zeromq"

typedef struct pxi_transport pxi_transport;

/* Where a message came from: good for answering until the link goes. 0 = none. */
typedef uint64_t pxi_link;

/* A large message on its way. */
typedef struct pxi_large {
    pxi_link link;
    uint32_t number; /* 0 = none */
} pxi_large;

/* How far a large message has come. All 0 = not known. */
typedef struct pxi_arrival {
    uint64_t got_bytes, left_bytes;
    uint64_t began_ns;
} pxi_arrival;

typedef struct pxi_transport_events {
    /* A whole message: frame 0 is the envelope. The receiver takes the references. */
    void (*received) (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames);
    /* The connection of `link` to `address` went, or something that waited for it was dropped. A hint. */
    void (*on_unreachable) (void *context, const pxi_address *address, pxi_link link);
    /* A line for people, e.g. a peer that breaks off while shaking hands (another protocol, version). */
    void (*notice) (void *context, int level, const char *text);
    /* Such a line about an address where nobody was found. NULL = notice () gets it. */
    void (*absent) (void *context, const pxi_address *address, const char *text);
    /* Bytes of a large message are arriving along `link`. Told at most every 100 ms. Of links over ZeroMQ only
     * pxi_transport_look () tells, also while the far end takes such bytes. May be NULL. */
    void (*arriving) (void *context, pxi_link link);
    /* Nobody takes connections at `address`. A peer that states it may still speak to us by another link. refused: its
     * host says so. */
    void (*unreached) (void *context, const pxi_address *address, bool refused);
    /* A trial of pxi_transport_try () has found that somebody does. May be NULL. */
    void (*reached) (void *context, const pxi_address *address);
    /* The key file has changed, and its first key is in use. May be NULL. */
    void (*rekeyed) (void *context);
} pxi_transport_events;

typedef struct pxi_transport_config {
    const char *listen;        /* "tcp://127.0.0.1:*"; "" = do not listen */
    uint64_t message_size_max; /* bytes of one frame */
    bool tcp_only;             /* also to peers of this host */
    const char
        *name; /* one of PXI_TRANSPORTS; NULL = the first. Read by pxi_transport_new () only */
    /* file of the cluster's key, read by pxi_transport_new () only; NULL = none: then nothing is
     * encrypted, and who has a key is not talked to */
    const char *key;
    uint32_t
        links_max; /* outgoing links kept; the longest unused is closed first. 0 = one for each peer of a view */
    uint64_t excess_ns; /* the first value of pxi_transport_set_excess () */
    pxi_transport_events events;
    void *context;
} pxi_transport_config;

typedef struct pxi_transport_stats {
    uint64_t messages_sent, messages_received, bytes_sent, bytes_received, refused, links;
    /* somebody was turned away in the last minute, since no descriptor was left */
    bool files_short;
    uint64_t bytes_spared; /* of bytes_sent: the receiver had them from an earlier transfer */
} pxi_transport_stats;

/* Return whether `name` is NULL or one of PXI_TRANSPORTS. */
bool pxi_transport_exists (const char *name);
bool pxi_transport_is_zeromq (const char *name);

/* PX_EADDRESS, PX_EINUSE, PX_ESYSTEM, PX_ECONFIG (the key); `why` (PX_WHY_SIZE bytes) says it in a sentence. */
px_err pxi_transport_new (const pxi_transport_config *config, pxi_transport **transport, char *why);
/* Drops what waits. May block for 200 ms, so that what was sent last leaves. NULL inside is fine. */
void pxi_transport_free (pxi_transport **transport_p);

/* Read the key file anew, and use its keys from then on. Connections that are open stay, or are made anew. A transport
 * does so by itself if another peer says that it has other keys, and the file has changed. On an error
 * nothing has changed: PX_ESYSTEM, PX_ECONFIG (also: this transport has no key); `why` as above. */
px_err pxi_transport_rekey (pxi_transport *transport, const char *path, char *why);

/* As bound, with the real port; "" when not listening. */
const char *pxi_transport_endpoint (const pxi_transport *transport);

/* Send to an address (kind != 0), by a link of its own or the one the peer came or answered by; or, with kind 0 or
 * address NULL, back along `link`. Takes the frames' references in every case. On error it was dropped:
 * PX_EAGAIN (no route, or everything full), PX_ETOOBIG (a frame over message_size_max, or too many),
 * PX_ENOMEM. PX_OK = on its way, or waiting for the link for a bounded time. */
px_err pxi_transport_send (pxi_transport *transport, const pxi_address *address, pxi_link link,
                           pxi_bytes **frames, uint32_t n_frames);

/* Find out, now and then, whether the address that a peer states leads to it, unless `link` to that peer was made
 * there. */
void pxi_transport_try (pxi_transport *transport, const pxi_address *address, pxi_link link);

/* Write what was sent since the last step or flush. Call it before sleeping. */
void pxi_transport_flush (pxi_transport *transport);
/* True: some of that is large, and sending it takes a while. */
bool pxi_transport_is_heavy (const pxi_transport *transport);
/* While held, small messages wait for others that are about to follow, and leave with them. For microseconds. */
void pxi_transport_hold (pxi_transport *transport, bool held);

/* Return whether peers of other hosts can connect without ZeroMQ, at the same port. */
bool pxi_transport_takes_streams (const pxi_transport *transport);
/* The message that was sent last, if it is so large that it goes in parts. */
pxi_large pxi_transport_large (const pxi_transport *transport);
/* Nobody wants it any more: what has not been sent of it is not sent. */
void pxi_transport_drop (pxi_transport *transport, pxi_large large);
/* Small messages overtake large ones. What was sent along `link` since then may still be on its way; 0 = nothing is,
 * or ZeroMQ has it, which keeps the order. */
uint64_t pxi_transport_sending_since_ns (const pxi_transport *transport, pxi_link link);

/* Return the state of the oldest large message that is arriving along `link`. */
pxi_arrival pxi_transport_arrival (const pxi_transport *transport, pxi_link link);

/* How many small messages wait because the peer behind `link` reads slowly. At PXI_OUTBOX_MESSAGES_MAX further ones are
 * refused. */
uint32_t pxi_transport_waiting (const pxi_transport *transport, pxi_link link);

/* Where a link of ours leads. False: not known, or the other side opened it. */
bool pxi_transport_link_address (const pxi_transport *transport, pxi_link link,
                                 pxi_address *address);

/* Write the IP address of the host at the other end of a link that has just delivered a message. The port is 0. Return
 * false if the address is not known. */
bool pxi_transport_link_host (const pxi_transport *transport, pxi_link link, pxi_address *host);

/* True if the other end of the link is surely a process of our user on this host. */
bool pxi_transport_is_near (const pxi_transport *transport, pxi_link link);

/* A file descriptor that polls readable when pxi_transport_step () has something to do. */
int pxi_transport_fd (const pxi_transport *transport);
/* Receive and flush: at most `budget` messages, so that the loop stays live. True = more is waiting:
 * call again before sleeping. */
bool pxi_transport_step (pxi_transport *transport, uint32_t budget);

/* Extend the time-outs of messages and connections, which suit the default detection time, for peers that may pause
 * for so much longer. */
void pxi_transport_set_excess (pxi_transport *transport, uint64_t excess_ns);

/* Close links that this side has opened and nobody uses. Call it at regular times. The far end may need them if it
 * cannot connect to this one. */
void pxi_transport_rest (pxi_transport *transport);

/* End all links to other hosts: this one has another address, so their bytes would go nowhere for long. */
void pxi_transport_reset (pxi_transport *transport);

/* Look whether links over ZeroMQ move a large message. Call it before peers are judged by their silence. */
void pxi_transport_look (pxi_transport *transport);

/* Count what went through the transport since it was made, including large messages as far as they have come. */
void pxi_transport_count (pxi_transport *transport, pxi_transport_stats *stats);

/* Entries of a list of addresses to join, such as a cluster file: four for each peer of a full view. */
enum { PXI_LISTED_MAX = 4096 };

/* "tcp://1.2.3.4:5", "tcp://[::1]:5", "host:5" (asks the resolver, which may block) <-> address.
 * PX_EADDRESS. Any thread. */
px_err pxi_address_parse (const char *text, pxi_address *address, char *why);
/* All addresses of the text's host, IPv4 first; no more than n_max. *n is 0 on error. */
px_err pxi_address_parse_all (const char *text, pxi_address *addresses, uint32_t n_max, uint32_t *n,
                              char *why);
/* Everything about such a text but whether its host is known. *numeric: the resolver is not needed, so
 * pxi_address_parse () does not block. PX_EADDRESS. */
px_err pxi_address_check (const char *text, bool *numeric, char *why);
void pxi_address_print (const pxi_address *address, char text[64]);

#endif
