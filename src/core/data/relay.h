/* Peers fetch from each other what several of them want from one source (docs/protocol.md, rule 23).
 *
 * A *piece* is the payload of one reply: a part of a large file or of a published file, a shared input, or the answer
 * to a shared question. Before a reader requests a piece, it asks the source where to get it (relay.c). The source
 * tracks which peers have the piece, and names one whose link is free (tracker.c).
 *
 *     reader                  source
 *     WANT      ------->                   repeated until the piece has arrived; names a holder that has failed
 *               <-------      FROM         no holder yet; or the source itself; or a holder, with size and checksum
 *     READ      ---> holder                answered by PART or NONE, as for resident results
 *     GOT       ------->                   the reader is now a holder, or has given up
 *
 * If the source names itself, the reader sends its original request. So the protocols that fetch files, data, shared
 * inputs and answers work as without relaying, and handle the loss of their source. */
#ifndef PXI_CORE_DATA_RELAY_H
#define PXI_CORE_DATA_RELAY_H

#include "core/state.h"

/* Why a holder has not delivered a piece. The values are on the wire. */
typedef enum pxi_relay_fault {
    PXI_RELAY_FINE,
    PXI_RELAY_EVICTED, /* it no longer has the piece */
    PXI_RELAY_FAILED,  /* it is silent or slow, or its bytes were wrong */
    PXI_RELAY_UNKNOWN, /* the reader lacks its address */
} pxi_relay_fault;

/* Intervals of handshakes after which a reader repeats a WANT. It repeats its oldest one in each interval, since that
 * holds up the others, and shows that the reader is alive. */
enum { PXI_RELAY_REPEAT_BEATS = 8 };

/* A peer that gets or holds pieces of this source. */
typedef struct pxi_tracked_peer {
    uint64_t id;
    uint32_t n_claims, n_receiving, n_pauses;
    bool may_hold;            /* other peers can connect to it */
    uint64_t heard_ns;        /* time of its last WANT */
    uint64_t sending_bytes;   /* that it was asked to send, and that have not arrived */
    uint64_t paused_until_ns; /* it has failed a reader, and is not named before this time */
} pxi_tracked_peer;

typedef struct pxi_tracker {
    pxi_map pieces, peers, claims;
    pxi_list all;     /* pieces, the least recently wanted one first */
    pxi_list awaited; /* pieces that some reader waits for */
    pxi_list active;  /* claims of readers that wait or receive */
    pxi_tracked_peer self;
    uint64_t contested_ns; /* when a reader last had to wait for another reader; 0 = never */
    uint32_t
        n_spare; /* transfers in progress that the source has begun only because a reader waited */
    uint64_t sent_ns; /* when the source last began a transfer */
    pxi_timer timer;
} pxi_tracker;

typedef struct pxi_relay {
    pxi_map pieces;
    pxi_list wanted, kept; /* kept: the least recently used one first */
    uint64_t kept_bytes;
    uint64_t transfer_ns; /* time that a holder needs for a part, smoothed */
    uint32_t n_silent;    /* holders in a row that have not answered */
    uint64_t direct_until_ns;
    pxi_timer timer;
    pxi_tracker tracker;
} pxi_relay;

/* A holder keeps a piece for this long after its last use, and the source remembers it as long. */
static inline uint64_t pxi_relay_kept_ns (const pxi_core *core)
{
    return PXI_RELAY_KEPT_DETECTIONS * core->config.detect_ns;
}

static inline pxi_piece_name pxi_relay_name (const px_data *data)
{
    return (pxi_piece_name){{data->id, data->sum}};
}

static inline px_data pxi_relay_data (pxi_piece_name name, uint64_t size_bytes, uint64_t holder)
{
    return (px_data){.id = name.digest[0],
                     .sum = name.digest[1],
                     .size = size_bytes,
                     .result_size = size_bytes,
                     .holder = holder};
}

/* Time limits are for one part. Return the factor for a larger piece. */
static inline uint64_t pxi_relay_n_parts (const pxi_core *core, uint64_t size_bytes)
{
    return pxi_max (1, size_bytes / core->config.part_bytes);
}

/* ---- relay.c ---- */
bool pxi_relay_init (pxi_core *core); /* false = out of memory */
void pxi_relay_free_all (pxi_core *core);
/* Return whether a reply of this size could come from another peer than `source`, which may be NULL. */
bool pxi_relay_is_possible (const pxi_core *core, const pxi_peer *source, uint64_t size_bytes);
/* Send a request whose reply has this size, or get that reply from another peer. */
void pxi_relay_request (pxi_core *core, const pxi_peer *source, const pxi_message *request,
                        uint64_t size_bytes);
/* Return whether replies of this peer are late because they are to come from others. */
bool pxi_relay_delays (const pxi_core *core, const pxi_peer *source);
/* Free the kept pieces of a source that leaves or is declared dead. */
void pxi_relay_forget_source (pxi_core *core, const pxi_peer *source);
void pxi_relay_want (pxi_core *core, const pxi_event *event);
void pxi_relay_came (pxi_core *core, const pxi_event *event);
void pxi_relay_message (pxi_core *core, pxi_peer *from, const pxi_message *message);

/* ---- tracker.c ---- */
void pxi_tracker_init (pxi_core *core);
void pxi_tracker_free_all (pxi_core *core);
void pxi_tracker_sent (pxi_core *core, const pxi_event *event);
void pxi_tracker_message (pxi_core *core, pxi_peer *from, const pxi_data_message *message);

#endif
