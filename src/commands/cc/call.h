/* Calls: single commands of which many run side by side, as the compilers or recipes of `make -j`. Each call is a
 * client of one dispatcher (px_dispatch) per user and host. The dispatcher is a peer, and knows what all calls use
 * here. It lets a client run its command itself, or has another host run it.
 *
 * The first client starts the dispatcher, which ends after some seconds without a call. A client sends one request
 * of the driver protocol (commands/protocol/driver.h) over a Unix socket. */
#ifndef PXI_COMMANDS_CC_CALL_H
#define PXI_COMMANDS_CC_CALL_H

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "commands/protocol/channel.h"

#define CALL_DISPATCHER "px_dispatch"
/* Is set for a call's command. With "1", its own calls run at once. A local recipe gets CALL_PARENT and the pid of its
 * client instead: its calls are distributed, and one at a time may use its slot, as under the jobserver of make. */
#define CALL_INSIDE "PEEREXEC_CALL"
#define CALL_PARENT 'p'
#define CALL_PROJECT "PEEREXEC_BUILD" /* the directory of the outermost make, which is exported */

/* The options of peer-cc and peer-sh, which the dispatcher has, too. */
#define CALL_ENTRIES(join_at, key_at, cluster_at, transport_at, need_at, software_at, slots_at)    \
    {LIST ("join", join_at, "ADDRESS", "address of any peer of the cluster (repeatable)")},        \
        KEY_ENTRY (key_at), CLUSTER_ENTRY (cluster_at, "--join or --key"),                         \
        TRANSPORT_ENTRY (transport_at),                                                            \
        {TEXT ("need", need_at, "NEED",                                                            \
               "use only other hosts that match this constraint, such as 'memory>=4G'")},          \
        {CHOICE ("software", software_at, "host",                                                  \
                 "never lend this host's /usr and /etc; a command "                                \
                 "runs locally if a remote host lacks its software")},                             \
    {                                                                                              \
        NUMBER ("jobs", slots_at, "N", 1, 1024,                                                    \
                "number of commands to run at once on this host; default: the slots of its "       \
                "peerd, or the number of CPUs")                                                    \
    }

enum {
    CALL_ID = 1, /* of that request */
    CALL_EARLY =
        128, /* a further kind of message: output of a running recipe. Its id is 0, or 1 for errors */
};

typedef enum call_kind {
    CALL_COMPILE, /* other hosts run it in a virtual root */
    CALL_SHARED,  /* hosts share the directory */
    CALL_HERE,    /* it runs without the dispatcher */
    CALL_RECIPE,  /* any command of peer-sh, which other hosts run in a virtual root */
} call_kind;

enum {
    CALL_STAYS = 1,          /* only this host can run it */
    CALL_HAS_INPUT = 2,      /* its standard input is not known to be empty */
    CALL_MERGES_OUTPUTS = 4, /* standard output and error are one file */
    CALL_STREAMS_OUTPUT = 8, /* standard output is a log, like standard error */
    CALL_IS_PLAIN = 16,      /* the shell has no option that matters to a single command */
};

/* The input of a request. The words follow, each with a NUL byte, and then the place (commands/protocol/place.h).
 * Before its words, a recipe has its shell text, the names of withheld variables, and the paths of --with. */
typedef struct call_packet {
    uint32_t kind;
    uint32_t n_words;
    uint32_t has_terminal; /* as standard error */
    uint32_t flags;        /* of a recipe */
    uint64_t n_with;
    uint32_t pid, parent; /* of the client, and of that of the enclosing recipe; 0 = none */
    uint64_t make;        /* the pid of the make that runs the recipe; 0 = none */
    uint64_t pipes[2];    /* inodes of a recipe's standard input and output; 0 = no pipe */
} call_packet;

/* Return true if the other side of the socket is a process of this user. */
static inline bool call_is_ours (int fd)
{
    struct ucred other;
    socklen_t size = sizeof other;
    return getsockopt (fd, SOL_SOCKET, SO_PEERCRED, &other, &size) == 0 && other.uid == geteuid ();
}

/* Start the server of a socket name. Return 0 or an errno; EADDRINUSE = another process has the name. */
typedef int call_start_fn (const void *context, const struct sockaddr_un *address, socklen_t size);

/* Connect to a server of this user, and start it if needed. Another caller may have the name, and not listen yet, so
 * the call is repeated up to `tries_max` times, a millisecond apart. -1: errno says why. */
static inline int call_connect (const struct sockaddr_un *address, socklen_t size, int tries_max,
                                call_start_fn *start, const void *context)
{
    const int fd = pxi_standard_avoid (socket (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    for (int i = 0; fd >= 0 && connect (fd, (const struct sockaddr *)address, size) != 0; i++) {
        const int error = errno == ECONNREFUSED ? start (context, address, size) : errno;
        errno = error ? error : ETIMEDOUT;
        if ((error && error != EADDRINUSE) || i == tries_max)
            return pxi_descriptor_close (fd);
        poll (NULL, 0, error != 0);
    }
    errno = fd >= 0 ? EACCES : errno;
    return fd >= 0 && call_is_ours (fd) ? fd : pxi_descriptor_close (fd);
}

#endif
