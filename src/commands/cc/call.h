/* Calls: single commands of which many run side by side, as the compilers that `make -j` starts. Each call is a client
 * of one dispatcher (px_dispatch) per user and host. The dispatcher is a peer, and knows what all calls use here. It
 * lets a client run its command itself, or has another host run it.
 *
 * The first client starts the dispatcher, which ends after some seconds without a call. A client sends one request
 * of the driver protocol (commands/protocol/driver.h) over a Unix socket. */
#ifndef PXI_COMMANDS_CC_CALL_H
#define PXI_COMMANDS_CC_CALL_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <unistd.h>

#include "commands/protocol/channel.h"

#define CALL_DISPATCHER "px_dispatch"
#define CALL_INSIDE                                                                                \
    "PEEREXEC_CALL" /* is set for a call's command, whose own calls need no further slot */

/* The options of peer-cc, which the dispatcher has, too. */
#define CALL_ENTRIES(join_at, key_at, cluster_at, transport_at, need_at, slots_at)                 \
    {LIST ("join", join_at, "ADDRESS", "address of any peer of the cluster (repeatable)")},        \
        KEY_ENTRY (key_at), CLUSTER_ENTRY (cluster_at, "--join and --key"),                        \
        TRANSPORT_ENTRY (transport_at),                                                            \
        {TEXT ("need", need_at, "NEED",                                                            \
               "use only hosts that match this constraint, such as 'memory>=4G'")},                \
    {                                                                                              \
        NUMBER ("jobs", slots_at, "N", 1, 1024,                                                    \
                "number of compilers to run at once on this host; default: the slots of its "      \
                "peerd, or the number of CPUs")                                                    \
    }

enum { CALL_ID = 1 /* of that request */ };

typedef enum call_kind {
    CALL_COMPILE, /* other hosts run it in a virtual root */
    CALL_SHARED,  /* hosts share the directory */
    CALL_HERE,    /* it runs without the dispatcher */
} call_kind;

/* The input of a request. The words follow, each with a NUL byte, and then the place (commands/protocol/place.h). */
typedef struct call_packet {
    uint32_t kind;
    uint32_t n_words;
    uint32_t has_terminal; /* as standard error */
} call_packet;

/* Return true if the other side of the socket is a process of this user. */
static inline bool call_is_ours (int fd)
{
    struct ucred other;
    socklen_t size = sizeof other;
    return getsockopt (fd, SOL_SOCKET, SO_PEERCRED, &other, &size) == 0 && other.uid == geteuid ();
}

#endif
