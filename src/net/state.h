/* The state of a transport, for the files that share its work: zmq.c has the whole, dealer.c its links over ZeroMQ,
 * listen.c its address, wake.c what wakes it, notices.c what it says to people, rekey.c changes its keys. */
#ifndef PXI_NET_STATE_H
#define PXI_NET_STATE_H

#include <limits.h>
#include <sys/stat.h>

#include <peerexec/peer.h>

#include "base/list.h"
#include "base/map.h"
#include "net/diagnosis.h"
#include "net/door.h"
#include "net/gate.h"
#include "net/outbox.h"
#include "net/reach.h"
#include "net/stream.h"

/* The source of an event of the epoll set. Outgoing links count from PXI_ID_FIRST_LINK. */
enum {
    PXI_ID_ROUTER = 1,
    PXI_ID_KICK,
    PXI_ID_TIMER,
    PXI_ID_DOOR,
    PXI_ID_STREAM,
    PXI_ID_REACH,
    PXI_ID_GATE,
    PXI_ID_FIRST_LINK = 16
};

/* Reports: unreachable links told in one step; more are a hint the less. */
enum { PXI_ENDPOINT_SIZE = 320, PXI_REPORTS_MAX = 64 };

typedef struct pxi_source { /* a socket that is read */
    pxi_list in_ready;
    void *socket; /* of a link: NULL until its address has been reached */
    uint64_t id;
} pxi_source;

/* A link to an address, by a socket of its own. */
typedef struct pxi_dealer {
    pxi_source source;
    pxi_list in_recent, in_waiting, in_untried;
    pxi_address address;
    uint64_t hash;    /* of the address in by_address */
    uint64_t key;     /* the id of the cluster's key that is tried, or has let it in; 0 = none */
    uint32_t trial;   /* its place among the keys */
    void *monitor;    /* reports that the connection has ended during the handshake; NULL = none */
    uint64_t ends_ns; /* the key is accepted no longer; 0 = the link stays */
    /* when its socket was made, and when that is given up for a new one unless it is connected */
    uint64_t began_ns, due_ns;
    uint32_t n_sockets;      /* made so far */
    uint32_t n_rejections;   /* rounds in which all keys were refused */
    pxi_diagnosis diagnosis; /* until it is connected */
    uint32_t n_rests;        /* calls of pxi_transport_rest () since it was used */
    bool was_reached;        /* somebody has taken a connection at its address */
    bool is_parked;          /* its messages wait for a stream that is being made, until due_ns */
    bool writable;           /* as seen last */
    bool connected;          /* was writable once */
    bool moved;              /* a message went or came since its socket woke us last */
    pxi_outbox outbox;
} pxi_dealer;

typedef struct pxi_report_lost {
    pxi_address address;
    pxi_link link;
} pxi_report_lost;

/* The pause between lines about strangers of one kind. */
typedef struct pxi_quiet {
    uint64_t until_ns, n_suppressed;
} pxi_quiet;

/* A link over ZeroMQ that was heard. */
typedef struct pxi_moving {
    pxi_link link; /* 0 = a free place */
    int fd;        /* of TCP */
    uint64_t socket;
    uint64_t bytes;    /* that its connection had moved at the last look; 0 = no look yet */
    uint64_t moved_ns; /* when the bytes of a large message were last seen to move */
} pxi_moving;

enum { PXI_MOVING_MAX = 64 }; /* the one that is known longest makes room */

/* The file that the keys come from, as it was when it was read. */
typedef struct pxi_key_file {
    char path[PATH_MAX]; /* absolute; "" = none */
    struct stat status;
} pxi_key_file;

/* A listener of the ROUTER. */
typedef struct pxi_served {
    uint64_t key;     /* the id of the key that it serves; 0 = a free place */
    uint64_t ends_ns; /* the key is accepted no longer; 0 = it stays */
    char endpoint[PXI_ENDPOINT_SIZE];
} pxi_served;

/* the first one, those in use, and those that end */
enum { PXI_SERVED_MAX = 2 * PXI_CLUSTER_KEYS_MAX + 1 };

struct pxi_transport {
    pxi_transport_config config;
    char endpoint[PXI_ENDPOINT_SIZE];
    pxi_keys keys; /* n = 0: there is none */
    pxi_key_file key_file;
    void *context;
    pxi_source router;
    pxi_door door;
    pxi_served served[PXI_SERVED_MAX];
    pxi_gate gate;
    uint32_t n_ending; /* links with ends_ns */
    pxi_stream *stream;
    pxi_large large; /* the message that was sent last; number 0 = it goes whole */
    bool stream_ready, gate_ready, held;
    int epoll, kick, timer;
    bool kicked, ticking;
    pxi_map by_id, by_address;
    pxi_list ready, recent,
        waiting;      /* sources; links, longest unused first; links with an outbox */
    pxi_list untried; /* links that wait for room in `reach`, oldest first */
    uint64_t next_id;
    pxi_report_lost reports[PXI_REPORTS_MAX];
    uint32_t n_reports;
    pxi_quiet quiet[PXI_REFUSALS];
    uint64_t full_ns; /* when somebody was last turned away for lack of a descriptor; 0 = never */
    pxi_gone gone;    /* addresses where nobody was, for the log */
    pxi_reach reach;
    pxi_gone stated; /* addresses that have been tried although another link leads to their peers */
    pxi_moving moving[PXI_MOVING_MAX];
    uint32_t n_moving; /* counted on */
    uint64_t looked_ns;
    uint64_t excess_ns; /* see pxi_transport_set_excess () */
    pxi_transport_stats stats;
    uint64_t counted_bytes; /* bytes_received at the last pxi_transport_count () */
};

/* ---- wake.c ---- */
/* The eventfd is readable while something is ready or has to be reported. */
void pxi_wake_kick (pxi_transport *transport, bool on);
void pxi_wake_ready (pxi_transport *transport, pxi_source *source);
/* The timer runs while something has a deadline. */
void pxi_wake_tick (pxi_transport *transport, bool on);
bool pxi_wake_watch (pxi_transport *transport, int fd, uint64_t id);
/* The descriptor of a ZeroMQ socket, -1 = none; its events. */
int pxi_wake_fd (void *socket);
int pxi_wake_events (void *socket);
/* The end of the step reports that the address cannot be reached by this link: the caller of a send is no place for
 * callbacks. `context` is the transport. */
void pxi_wake_report (void *context, const pxi_address *address, pxi_link link);

/* ---- frames.c: messages as ZeroMQ multiparts, the only place that touches zmq_msg_t ---- */
/* A ROUTER's name for one connection: it makes them of a zero byte and a number that rises with
 * each connection, unless the other side chooses one. Peers never do. */
enum { PXI_IDENTITY_SIZE = 5 };

typedef struct pxi_identity {
    uint8_t bytes[PXI_IDENTITY_SIZE];
} pxi_identity;

/* 0, or an errno: EAGAIN (not connected, or full) and EHOSTUNREACH (identity gone) leave the caller
 * with his references; nothing or all of the message is sent. On 0 too the references stay the
 * caller's: zmq has its own. identity NULL = not a ROUTER. */
int pxi_frames_send (void *socket, const pxi_identity *identity, pxi_bytes *const *frames,
                     uint32_t n_frames);

/* One message. 0, or EAGAIN (none), EPROTO (not a peer's: dropped whole), ENOMEM (dropped whole).
 * `frames` has room for PXI_FRAMES_MAX; references are the caller's. identity NULL = not a ROUTER. *source: the
 * descriptor by which it came, -1 = not known. */
int pxi_frames_receive (void *socket, pxi_identity *identity, int *source, pxi_bytes **frames,
                        uint32_t *n_frames);

/* ---- moves.c ---- */
/* A whole message has come by the link, from this descriptor. */
void pxi_moves_heard (pxi_transport *transport, pxi_link link, int fd);
/* Return the TCP socket of a link that was heard lately; -1 = not known. */
int pxi_moves_socket (const pxi_transport *transport, pxi_link link);
/* Return whether a large message was moving on the link at the last look. */
bool pxi_moves_on (const pxi_transport *transport, pxi_link link);

/* ---- dealer.c ---- */
/* The options that all ZeroMQ sockets have. */
void pxi_source_prepare (const pxi_transport *transport, void *socket, int hwm);
void pxi_source_set (void *socket, int option, int value);
/* As pxi_frames_send (). *events: those of the socket afterwards. */
int pxi_source_send (pxi_transport *transport, pxi_source *source, const pxi_identity *identity,
                     pxi_bytes *const *frames, uint32_t n_frames, int *events);
/* NULL: out of memory or descriptors. A link that is parked connects only if no stream takes its messages. */
pxi_dealer *pxi_dealer_open (pxi_transport *transport, const pxi_address *address, bool is_parked);
void pxi_dealer_close (pxi_transport *transport, pxi_dealer *link);
/* Another link may take its address. */
void pxi_dealer_hide (pxi_transport *transport, const pxi_dealer *link);
/* Return whether the connection has ended during the handshake. Then the next of this cluster's keys is tried. */
bool pxi_dealer_was_refused (pxi_transport *transport, pxi_dealer *link);
/* NULL = none. */
pxi_dealer *pxi_dealer_find (const pxi_transport *transport, const pxi_address *address);
/* Takes the references in every case. PX_EAGAIN, PX_ENOMEM. */
px_err pxi_dealer_send (pxi_transport *transport, pxi_dealer *link, pxi_bytes **frames,
                        uint32_t n_frames);
/* Send what waits for the link, as far as its socket takes it. */
void pxi_dealer_flush (pxi_transport *transport, pxi_dealer *link);
void pxi_dealer_report (pxi_transport *transport, const pxi_dealer *link);
/* Try whether somebody takes connections there. The answer is for the next step, also where it is known at once.
 * False: no descriptor is left. */
bool pxi_dealer_reach (pxi_transport *transport, const pxi_address *address);
/* Take the result of that trial, 0 or an errno. If somebody does, connect the link that waits for that. */
void pxi_dealer_reached (pxi_transport *transport, const pxi_address *address, int error);
/* Start the trials of links that have waited for room. Call this whenever a trial has ended. */
void pxi_dealer_reach_queued (pxi_transport *transport);
/* The connection has gone: report the link and close it. */
void pxi_dealer_lost (pxi_transport *transport, pxi_dealer *link);
/* Close links that have not been used for PXI_RESTS_MAX calls. */
void pxi_dealer_rest (pxi_transport *transport);
void pxi_dealer_expire (pxi_transport *transport, uint64_t now_ns);

/* ---- listen.c ---- */
/* Return true if the text names this host, and the name leads to a loopback address here: others look it up elsewhere,
 * and do not find this peer. `text` says so. */
bool pxi_listen_is_apart (const char *listen, const char *endpoint, char text[PX_WHY_SIZE]);
/* Listen. `address` is as bound, with the real port. PX_EADDRESS, PX_EINUSE, PX_ESYSTEM with `why`. */
px_err pxi_listen_bind (const char *listen, int *listener, pxi_address *address, char *why);

/* ---- rekey.c ---- */
/* As pxi_keys_read (); warns of a file that others can read. */
px_err pxi_rekey_read (pxi_transport *transport, const char *path, pxi_keys *keys, char *why);
/* Let visitors in who have one of these keys; n = 0: all. The gate is open. PX_ESYSTEM: nothing has changed. */
px_err pxi_rekey_serve (pxi_transport *transport, const pxi_keys *keys, char *why);
/* Somebody else has other keys, or this peer is refused: read the key file again if it has changed. `context` is the
 * transport. */
void pxi_rekey_look (void *context);
bool pxi_rekey_waits (const pxi_transport *transport); /* for pxi_rekey_expire () */
void pxi_rekey_expire (pxi_transport *transport, uint64_t now_ns);

/* ---- notices.c ---- */
void pxi_notices_say (pxi_transport *transport, int level, const char *text);
/* For a pxi_door; context: the transport. Strangers may come often: one line for many of a kind. */
void pxi_notices_refused (void *context, pxi_refusal why, const char *what);
/* No descriptor is left for a connection to the address. */
void pxi_notices_full (pxi_transport *transport, const pxi_address *address);
void pxi_notices_nonsense (pxi_transport *transport);
void pxi_notices_gone (pxi_transport *transport, const pxi_dealer *link);
/* The transport has no key, and others than this host reach it. */
void pxi_notices_open (pxi_transport *transport);

#endif
