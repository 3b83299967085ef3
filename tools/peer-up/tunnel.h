/* TCP connections and control lines over the standard input and output of a launcher, such as ssh. Both ends use this.
 *
 *     open ID              the submitting side has accepted a connection; the remote side connects to its peer
 *     data ID SIZE         followed by SIZE bytes and a newline
 *     ack ID SIZE          so many bytes were passed on; each connection has a window of its own
 *     close ID
 *     ping                 so that either end notices a dead link
 *
 * All other lines are the owner's. Each frame ends with a newline, because srun passes on whole lines only. */
#ifndef TOOLS_PEER_UP_TUNNEL_H
#define TOOLS_PEER_UP_TUNNEL_H

#include <peerexec/error.h>

#include "base/list.h"
#include "net/transport.h"

#define TUNNEL_MARK                                                                                \
    "peerexec-up-1 " /* begins the lines that precede the tunnel; login banners do not have it */

typedef struct byte_queue {
    char *bytes;
    size_t begin, end, room;
} byte_queue;

typedef struct tunnel {
    int in, out;
    void (*on_line) (struct tunnel *tunnel, char *line);
    bool is_open;       /* frames are exchanged; until then, all lines are the owner's */
    int listener;       /* of the submitting side; -1 = none */
    pxi_address target; /* of the remote side */
    uint64_t heard_ns;  /* when bytes last moved */
    /* tunnel.c */
    byte_queue received, sending;
    pxi_list connections;
    uint32_t n_opened;
    uint64_t pinged_ns;
} tunnel;

/* The descriptors stay the caller's, and become non-blocking. */
void tunnel_init (tunnel *made, int in, int out, void (*on_line) (tunnel *, char *));
void tunnel_fini (tunnel *of);
void tunnel_send (tunnel *to, const void *bytes, size_t size);
/* Send a line. The newline is added. */
void tunnel_say (tunnel *to, const char *format, ...) PX_PRINTF (2, 3);
size_t tunnel_unsent (const tunnel *of);
/* Call these before and after waits_run (). False: the other end has closed, or has been silent for two minutes. */
void tunnel_wait (const tunnel *of);
bool tunnel_step (tunnel *of);

#endif
