/* The state of links over stream sockets, for the files that share their work: stream.c reads and writes, link.c keeps
 * the links, opening.c makes them, renew.c makes them anew when the keys change. */
#ifndef PXI_NET_LINK_H
#define PXI_NET_LINK_H

#include "base/list.h"
#include "base/map.h"
#include "net/assembly.h"
#include "net/channel.h"
#include "net/reach.h"
#include "net/sender.h"
#include "net/stream.h"
#include "net/tls.h"

/* Set in what an event of the epoll set is about if that is a listener; its descriptor is the rest. */
#define PXI_LISTENER (UINT64_C (1) << 61)

typedef enum pxi_link_state {
    PXI_LINK_CONNECTING,
    PXI_LINK_SHAKING, /* hands, by TLS */
    PXI_LINK_SILENT,  /* the far end has said nothing yet */
    PXI_LINK_OPEN,
} pxi_link_state;

typedef struct pxi_stream_link {
    pxi_list in_stream, in_ready, in_dirty, in_waiting, in_opening, in_ending;
    uint64_t id, hash;   /* hash: of the address in by_address */
    pxi_address address; /* kind 0: the other side opened it */
    bool is_near;        /* a Unix socket, whose other end is our own user's */
    pxi_link_state state;
    uint64_t opened_ns,
        arrived_ns;     /* arrived_ns: when bytes of a large message were last reported */
    uint64_t ends_ns;   /* its key is accepted no longer; 0 = it stays */
    uint64_t called_ns; /* when its successor was tried last */
    uint64_t key;       /* the id of the cluster's key that let it in; 0 = none */
    uint32_t trial;     /* the place of the key that is tried */
    uint32_t n_rests;   /* calls of pxi_stream_rest () since it was used */
    uint32_t awaited;   /* bytes that it polls readable for; 0 = any */
    pxi_channel channel;
    pxi_sender sender;
    pxi_assembly assembly;
} pxi_stream_link;

/* A key of the cluster, and the listener for peers of this host that have it. */
typedef struct pxi_stream_key {
    uint64_t id;  /* 0 = the cluster has no key */
    int listener; /* -1 = none */
} pxi_stream_key;

struct pxi_stream {
    pxi_stream_config config;
    pxi_stream_key keys[PXI_CLUSTER_KEYS_MAX]; /* the first one is used */
    uint32_t n_keys;                           /* 1 at least */
    pxi_tls_cluster *tls;                      /* NULL = no key */
    int epoll;
    pxi_address address; /* as ZeroMQ is bound; kind 0 = this side does not listen */
    int spare;           /* a descriptor to turn somebody away with */
    uint64_t next_id;
    pxi_map by_id, by_address;
    pxi_list links; /* longest unused first */
    pxi_list ready, dirty, waiting, opening, ending;
    uint64_t last_name; /* of a payload: drawn at first, then counted */
    uint64_t spared;
    uint64_t excess_ns; /* see pxi_transport_set_excess () */
    pxi_kept kept;
    pxi_zstd zstd;
    uint32_t n_opened; /* links that this side has opened */
    uint32_t n_opening;
    bool far;        /* peers of other hosts as well */
    pxi_gone failed; /* ports that could not be connected to */
};

/* ---- link.c ---- */
/* Takes fd in every case. NULL: out of memory. */
pxi_stream_link *pxi_link_new (pxi_stream *stream, int fd, const pxi_address *address,
                               pxi_link_state state);
void pxi_link_free (pxi_stream *stream, pxi_stream_link *link);
/* The same, and reports it, unless the link never was open. */
void pxi_link_close (pxi_stream *stream, pxi_stream_link *link, pxi_stream_end end);
/* Another link may take its address. */
void pxi_link_hide (pxi_stream *stream, const pxi_stream_link *link);
void pxi_link_set_state (pxi_stream *stream, pxi_stream_link *link, pxi_link_state state);
bool pxi_link_watch (const pxi_stream *stream, int operation, int fd, uint32_t events, uint64_t id);
void pxi_link_ready (pxi_stream *stream, pxi_stream_link *link);
/* Have the link written to at the end of the loop's pass, or once its socket takes more. */
void pxi_link_will_send (pxi_stream *stream, pxi_stream_link *link);
/* Add a header with nothing behind it. */
void pxi_link_say (pxi_stream *stream, pxi_stream_link *link, uint8_t kind, uint32_t number,
                   uint64_t size);

/* ---- opening.c ---- */
/* The connection was made, or has failed. */
void pxi_opening_connected (pxi_stream *stream, pxi_stream_link *link);
/* Close a link that has not become open. */
void pxi_opening_fail (pxi_stream *stream, pxi_stream_link *link);
/* The far end has shown that it is a peer. */
void pxi_opening_greeted (pxi_stream *stream, pxi_stream_link *link);
/* Go on with the handshake. */
void pxi_opening_shake (pxi_stream *stream, pxi_stream_link *link);
/* Accept some connections. The next step takes the others. */
void pxi_opening_accept (pxi_stream *stream, int listener);
/* Watch a listener. Return its descriptor, or -1. */
int pxi_opening_listen (pxi_stream *stream, int fd);

/* ---- renew.c ---- */
/* Have these keys, and listen for peers of this host that have one of them. */
void pxi_renew_listen (pxi_stream *stream, const pxi_keys *keys);
/* The key that let the link in may have been removed meanwhile. */
void pxi_renew_check (pxi_stream *stream, pxi_stream_link *link);
/* The far end has other keys. */
void pxi_renew_hear (pxi_stream *stream, pxi_stream_link *link);
void pxi_renew_expire (pxi_stream *stream, uint64_t now_ns);

#endif
