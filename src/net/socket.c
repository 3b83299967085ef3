/* Peers of this host meet at a listener of the Unix domain under an abstract name, which is made of the TCP address: it
 * goes with its process and belongs to the network namespace, as the TCP port does. A peer that wants to reach an
 * address tries that name first; it connects at once or not at all. Both ends take only their own user: others could
 * have taken the name, and have TCP. The name says whose cluster it is as well, by the key, so that peers of two
 * clusters never meet; nothing is encrypted here.
 *
 * Peers of other hosts connect through TCP. The event loop reads these sockets itself, because a message that ZeroMQ
 * carries must first wake ZeroMQ's I/O thread. */
#include "net/socket.h"

#include <errno.h>
#include <ifaddrs.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <arpa/inet.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <netinet/in.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "net/address.h"

int pxi_socket_new (int family)
{
    return pxi_standard_avoid (socket (family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
}

/* ---- accepting -------------------------------------------------------------------------------- */

static int accept_one (int listener)
{
    return pxi_standard_avoid (accept4 (listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC));
}

/* The spare descriptor is an eventfd that nobody uses. */
void pxi_accept_spare (int *spare)
{
    if (*spare < 0)
        *spare = eventfd (0, EFD_CLOEXEC);
}

int pxi_accept (int listener, int *spare)
{
    int fd = accept_one (listener), error = errno;
    if (fd >= 0 || (error != EMFILE && error != ENFILE))
        return fd;
    *spare = pxi_descriptor_close (*spare);
    pxi_descriptor_close (accept_one (listener));
    pxi_accept_spare (spare);
    errno = error;
    return -1;
}

bool pxi_socket_host (int fd, pxi_address *host)
{
    struct sockaddr_storage at = {.ss_family = AF_UNSPEC};
    socklen_t size = sizeof at;
    if (getpeername (fd, (struct sockaddr *)&at, &size) != 0)
        return false;
    *host = (pxi_address){.kind = 4, .ip = {127, 0, 0, 1}};
    const struct in6_addr *six = &((const struct sockaddr_in6 *)&at)->sin6_addr;
    if (at.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED (six))
        memcpy (host->ip, six->s6_addr + 12, 4);
    else
        pxi_address_from_socket (host, (const struct sockaddr *)&at);
    return true;
}

/* ---- peers of this host ----------------------------------------------------------------------- */

enum {
    VERSION = 2, /* of what is said there, and part of the name: other versions never meet */
    NAME_SIZE = 100,
    NEAR_BACKLOG = 64,
};

unsigned pxi_near_name (struct sockaddr_un *name, const char *text)
{
    memset (name, 0, sizeof *name);
    name->sun_family = AF_UNIX;
    int n = snprintf (name->sun_path + 1, sizeof name->sun_path - 1, "%s", text);
    return (unsigned)(offsetof (struct sockaddr_un, sun_path) + 1 + (size_t)n);
}

static socklen_t name_of (uint64_t key, struct sockaddr_un *name, const char *host, uint16_t port)
{
    char tag[20] = "", text[NAME_SIZE];
    if (key)
        snprintf (tag, sizeof tag, "-%016llx", (unsigned long long)key);
    snprintf (text, sizeof text, "peerexec-%d%s/%s:%u", VERSION, tag, host, port);
    return pxi_near_name (name, text);
}

static void print_ip (const pxi_address *address, char text[INET6_ADDRSTRLEN])
{
    inet_ntop (address->kind == 6 ? AF_INET6 : AF_INET, address->ip, text, INET6_ADDRSTRLEN);
}

static bool is_ip (const struct sockaddr *of, const pxi_address *address)
{
    pxi_address found = {0};
    return pxi_address_from_socket (&found, of) && found.kind == address->kind &&
           memcmp (found.ip, address->ip, found.kind == 4 ? 4 : 16) == 0;
}

bool pxi_near_is_among (const struct ifaddrs *all, const pxi_address *address)
{
    while (all && !(all->ifa_addr && is_ip (all->ifa_addr, address)))
        all = all->ifa_next;
    return all || pxi_address_is_wildcard (address) || pxi_address_is_loopback (address);
}

/* A peer that listens at every address has one name for all, which must not be taken for another host's. That an
 * address can be bound shows nothing: hosts that take over others' addresses let all be bound. */
bool pxi_near_is_this_host (const pxi_address *address)
{
    struct ifaddrs *all = NULL;
    if (pxi_near_is_among (NULL, address))
        return true;
    if (getifaddrs (&all) != 0)
        return false;
    bool found = pxi_near_is_among (all, address);
    freeifaddrs (all);
    return found;
}

bool pxi_near_is_own_user (int fd)
{
    struct ucred far;
    socklen_t size = sizeof far;
    return getsockopt (fd, SOL_SOCKET, SO_PEERCRED, &far, &size) == 0 && far.uid == geteuid ();
}

static int connect_to (uint64_t key, const char *host, uint16_t port)
{
    struct sockaddr_un name;
    socklen_t size = name_of (key, &name, host, port);
    int fd = pxi_socket_new (AF_UNIX);
    if (fd >= 0 && connect (fd, (struct sockaddr *)&name, size) == 0 && pxi_near_is_own_user (fd))
        return fd;
    return pxi_descriptor_close (fd);
}

int pxi_near_connect (uint64_t key, const pxi_address *address)
{
    char host[INET6_ADDRSTRLEN];
    print_ip (address, host);
    int fd = connect_to (key, host, address->port);
    if (fd < 0 && pxi_near_is_this_host (address))
        fd = connect_to (key, "*", address->port);
    return fd;
}

int pxi_near_listen (uint64_t key, const pxi_address *address)
{
    char host[INET6_ADDRSTRLEN] = "*";
    struct sockaddr_un name;
    if (!pxi_address_is_wildcard (address))
        print_ip (address, host);
    socklen_t size = name_of (key, &name, host, address->port);
    int fd = pxi_socket_new (AF_UNIX);
    if (fd >= 0 && bind (fd, (struct sockaddr *)&name, size) == 0 && listen (fd, NEAR_BACKLOG) == 0)
        return fd;
    return pxi_descriptor_close (fd);
}

/* ---- peers of other hosts --------------------------------------------------------------------- */

enum {
    FAR_BACKLOG = 1024, /* all peers of a cluster may join at once */
    KEEPALIVE_S =
        20, /* a host that went without a word is noticed; partners talk more often than this */
    /* and where something is: by itself the kernel would try for a quarter of an hour */
    UNANSWERED_MS = 10000,
};

void pxi_far_prepare (int fd)
{
    const int on = 1, keepalive = KEEPALIVE_S, unanswered = UNANSWERED_MS;
    setsockopt (fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt (fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive, sizeof keepalive);
    setsockopt (fd, IPPROTO_TCP, TCP_KEEPINTVL, &keepalive, sizeof keepalive);
    setsockopt (fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unanswered, sizeof unanswered);
}

/* The kernel doubles its pauses between retransmissions. A connection must therefore fail well before the detection
 * time is over, so that a new one can still reach the peer. */
void pxi_far_set_excess (int fd, uint64_t excess_ns)
{
    const int limit_ms = (int)((PXI_DETECT_NS + excess_ns) / PXI_MS * 3 / 4);
    const int unanswered = limit_ms > UNANSWERED_MS ? limit_ms : UNANSWERED_MS;
    setsockopt (fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unanswered, sizeof unanswered);
}

void pxi_far_set_unsent (int fd, uint32_t size_bytes)
{
    const int size = (int)size_bytes;
    setsockopt (fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &size, sizeof size);
}

void pxi_far_set_awaited (int fd, uint32_t size_bytes)
{
    const int size = (int)size_bytes;
    setsockopt (fd, SOL_SOCKET, SO_RCVLOWAT, &size, sizeof size);
}

bool pxi_far_sample (int fd, pxi_tcp_sample *sample)
{
    const uint64_t ns_per_us = 1000;
    struct tcp_info info = {0};
    socklen_t size = sizeof info;
    int queued = 0;
    if (getsockopt (fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
        size < offsetof (struct tcp_info, tcpi_sndbuf_limited) ||
        ((info.tcpi_unacked || info.tcpi_notsent_bytes) && ioctl (fd, SIOCOUTQ, &queued) != 0))
        return false;
    *sample =
        (pxi_tcp_sample){.acked_bytes = info.tcpi_bytes_acked,
                         .busy_ns = (info.tcpi_busy_time - info.tcpi_rwnd_limited) * ns_per_us,
                         .queued_bytes = (uint64_t)queued,
                         .rtt_ns = info.tcpi_min_rtt * ns_per_us,
                         .has_unsent = info.tcpi_notsent_bytes > 0};
    return true;
}

/* A connection to an address of this host has that address at both ends, unless it is a loopback address. */
bool pxi_far_is_remote (int fd)
{
    struct sockaddr_storage own = {0}, other = {0};
    socklen_t own_size = sizeof own, other_size = sizeof other;
    pxi_address address = {0};
    return getsockname (fd, (struct sockaddr *)&own, &own_size) == 0 &&
           getpeername (fd, (struct sockaddr *)&other, &other_size) == 0 &&
           pxi_address_from_socket (&address, (struct sockaddr *)&other) &&
           !pxi_address_is_loopback (&address) && !is_ip ((struct sockaddr *)&own, &address);
}

int pxi_far_connect (const pxi_address *address)
{
    struct sockaddr_storage at;
    socklen_t size = pxi_address_to_socket (address, address->port, &at);
    int fd = pxi_socket_new (at.ss_family);
    if (fd >= 0 && (connect (fd, (struct sockaddr *)&at, size) == 0 || errno == EINPROGRESS))
        return fd;
    return pxi_descriptor_close (fd);
}

void pxi_far_reset (int fd)
{
    const struct linger none = {.l_onoff = 1};
    if (fd < 0)
        return;
    setsockopt (fd, SOL_SOCKET, SO_LINGER, &none, sizeof none);
    close (fd);
}

int pxi_far_listen (const pxi_address *address, uint16_t *port)
{
    const int on = 1;
    struct sockaddr_storage at;
    socklen_t size = pxi_address_to_socket (address, *port, &at);
    int fd = pxi_socket_new (at.ss_family);
    if (fd >= 0) /* connections inherit it, and then do not keep a later listener from their port */
        setsockopt (fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (fd >= 0 && address->kind == 6)
        setsockopt (fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof (int));
    if (fd < 0 || bind (fd, (struct sockaddr *)&at, size) != 0 || listen (fd, FAR_BACKLOG) != 0 ||
        getsockname (fd, (struct sockaddr *)&at, &size) != 0)
        return pxi_descriptor_close (fd);
    *port = ntohs (address->kind == 4 ? ((struct sockaddr_in *)(void *)&at)->sin_port
                                      : ((struct sockaddr_in6 *)(void *)&at)->sin6_port);
    return fd;
}

int pxi_far_error (int fd)
{
    int error = 0;
    socklen_t size = sizeof error;
    return getsockopt (fd, SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

void pxi_far_print (const struct sockaddr_storage *at, char text[64])
{
    const struct sockaddr_in *four = (const void *)at;
    const struct sockaddr_in6 *six = (const void *)at;
    char ip[INET6_ADDRSTRLEN] = "somebody";
    uint16_t port = 0;
    if (at->ss_family == AF_INET && inet_ntop (AF_INET, &four->sin_addr, ip, sizeof ip))
        port = ntohs (four->sin_port);
    else if (at->ss_family == AF_INET6 && inet_ntop (AF_INET6, &six->sin6_addr, ip, sizeof ip))
        port = ntohs (six->sin6_port);
    snprintf (text, 64, port ? "%s port %u" : "%s", ip, port);
}

/* ---- what a child of fork () inherits --------------------------------------------------------- */

typedef union name {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
    struct sockaddr_un near;
    char bytes[sizeof (struct sockaddr_un) + 1]; /* ends with a NUL */
} name;

/* 0 = none. */
static uint16_t port_of_near (const name *of)
{
    static const char ours[] = "peerexec-";
    const char *text = of->near.sun_path + 1; /* an abstract name begins with a NUL */
    const char *colon = strrchr (text, ':');
    return strncmp (text, ours, strlen (ours)) == 0 && colon
               ? (uint16_t)strtoul (colon + 1, NULL, 10)
               : 0;
}

/* Return the port at which a socket listens; 0 = it does not listen, or has none. */
static uint16_t listening_port (int fd)
{
    int listens = 0;
    socklen_t size = sizeof listens;
    name at = {0};
    if (getsockopt (fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) != 0 || !listens)
        return 0;
    size = sizeof at.near;
    if (getsockname (fd, &at.any, &size) != 0)
        return 0;
    switch (at.any.sa_family) {
    case AF_INET:
        return ntohs (at.four.sin_port);
    case AF_INET6:
        return ntohs (at.six.sin6_port);
    case AF_UNIX:
        return port_of_near (&at);
    default:
        return 0;
    }
}

/* ZeroMQ does not say which descriptors it has. So this looks at each one of the process, and finds the listening
 * sockets by their port. */
void pxi_inherited_close (const char *endpoint)
{
    pxi_address address = {0};
    DIR *descriptors = opendir ("/proc/self/fd");
    pxi_address_parse (endpoint, &address, NULL);
    for (const struct dirent *entry; (entry = pxi_folder_next (&descriptors));) {
        int fd = (int)strtol (entry->d_name, NULL, 10);
        uint16_t port = listening_port (fd);
        if (port && port == address.port)
            close (fd);
    }
}
