/* Calls: single commands of which many run side by side, as the compilers that `make -j` starts. Each call is a client
 * of one dispatcher (px_dispatch) per user and host. The dispatcher is a peer, and knows what all calls use here. It
 * lets a client run its command itself, or has another host run it.
 *
 * The first client starts the dispatcher, which ends after some seconds without a call. They talk over a Unix socket in
 * packets, and large things go along as files in memory. */
#ifndef PXI_COMMANDS_CC_CALL_H
#define PXI_COMMANDS_CC_CALL_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/protocol/shell.h"

#define CALL_DISPATCHER "px_dispatch"
#define CALL_INSIDE                                                                                \
    "PEEREXEC_CALL" /* is set for a call's command, whose own calls need no further slot */

/* The options of peer-cc, which the dispatcher has, too. */
#define CALL_ENTRIES(join_at, key_at, cluster_at, need_at, slots_at)                               \
    {LIST ("join", join_at, "ADDRESS", "address of any peer of the cluster (repeatable)")},        \
        KEY_ENTRY (key_at), CLUSTER_ENTRY (cluster_at, "--join and --key"),                        \
        {TEXT ("need", need_at, "NEED",                                                            \
               "use only hosts that match this constraint, such as 'memory>=4G'")},                \
    {                                                                                              \
        NUMBER ("jobs", slots_at, "N", 1, 1024,                                                    \
                "number of compilers to run at once on this host; default: the slots of its "      \
                "peerd, or the number of CPUs")                                                    \
    }

typedef enum call_kind {
    /* From the client. */
    CALL_COMPILE, /* with a request: other hosts run it in a virtual root */
    CALL_SHARED,  /* with a request: hosts share the directory */
    CALL_ENDED,   /* the command has ended here, with `status` */
    /* From the dispatcher. */
    CALL_HERE,   /* run it */
    CALL_RESULT, /* it has succeeded elsewhere: with a command_result and its outputs */
    CALL_SAY,    /* `line` is for people */
    CALL_FAILED, /* the same, and nothing is to run */
} call_kind;

/* A request has the words of the command, each with a NUL byte, and then the place (commands/protocol/place.h). */
typedef struct call_packet {
    uint32_t kind, status;
    uint32_t n_words;
    uint32_t has_terminal; /* as standard error */
    char line[496];
} call_packet;

/* Send a packet, with `size` bytes as its file if there are any. Never waits. False: errno says why. */
bool call_send (int to, const call_packet *packet, const void *bytes, size_t size);
/* Wait for a packet. The caller frees the bytes of `file`. False: the other side has gone. */
bool call_receive (int from, call_packet *packet, text *file);
/* Return true if the other side of the socket is a process of this user. */
bool call_is_ours (int socket);

#endif
