/* The one port of a peer. The gate takes every connection, and knows by its first byte what it speaks. It hands those
 * of streams over (stream.h), and passes the bytes of all others to a listener of ZeroMQ in this process.
 *
 * There is one such listener for each key: a CURVE listener has one secret key, and visitors do not say which one they
 * mean. If the first listener refuses what a visitor has said, the next one hears it. One thread. */
#ifndef PXI_NET_GATE_H
#define PXI_NET_GATE_H

#include <sys/socket.h>

#include "base/list.h"
#include "net/key.h"

enum { PXI_GATE_NAME_SIZE = 96 };

typedef struct pxi_gate {
    int epoll; /* polls readable when pxi_gate_step () has something to do; -1 = there is no gate */
    int listener, spare;
    void (*stream_came) (void *context, int fd); /* takes fd */
    void *context;
    /* abstract names of listeners, without their leading NUL, in the order in which they are tried */
    char ways[PXI_CLUSTER_KEYS_MAX][PXI_GATE_NAME_SIZE];
    uint32_t n_ways;
    pxi_list visitors, silent, ready; /* silent: have said nothing yet, the oldest first */
    uint64_t n_trials;
    /* since no descriptor was left; the caller reports it, and sets it to 0 */
    uint32_t n_turned_away;
} pxi_gate;

/* Takes `listener` in every case. stream_came and context are set. False: errno. */
bool pxi_gate_open (pxi_gate *gate, int listener);
/* Harmless for epoll = -1. After the sockets behind it are closed: what they have sent last still leaves. */
void pxi_gate_close (pxi_gate *gate);
/* Close the connections of all visitors, in the same way. */
void pxi_gate_reset (pxi_gate *gate);

/* True: more is waiting. */
bool pxi_gate_step (pxi_gate *gate);
/* True: pxi_gate_expire () now and then. */
bool pxi_gate_waits (const pxi_gate *gate);
void pxi_gate_expire (pxi_gate *gate, uint64_t now_ns);

/* Facts that the gate has about a visitor. */
typedef struct pxi_gate_note {
    char from[64];
    bool goes_on; /* another key is tried if this one is refused */
    bool is_odd;  /* its first byte is not that of a peer */
} pxi_gate_note;

/* Read it from `at`, the name of the far end of a connection. False: the connection is not the gate's. */
bool pxi_gate_whose (const struct sockaddr_storage *at, pxi_gate_note *note);
/* Return the socket of the visitor for whom the gate has made this connection; -1 = none. */
int pxi_gate_outer (const pxi_gate *gate, int fd);

#endif
