/* Policy: the host may be a number, a name that resolves to an address of this host, the name of a
 * network interface, or "*": all of IPv4, or of IPv6 where the host has nothing else. The port may be "*" or 0: the
 * kernel chooses. Every refusal says what to write instead. */
#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/error.h"
#include "net/address.h"
#include "net/socket.h"
#include "net/state.h"

static px_err refuse (char *why, px_err err, const char *listen, const char *reason)
{
    return pxi_fail (err, why, "%.200s: %.300s", listen, reason);
}

static bool is_number (const char *host)
{
    struct in_addr ip;
    return inet_pton (AF_INET, host, &ip) == 1;
}

/* Return whether the interface has an address of IPv4, and set it. */
static bool find_interface (const char *name, pxi_address *address)
{
    struct ifaddrs *all = NULL;
    if (getifaddrs (&all) != 0)
        return false;
    const struct ifaddrs *one = all;
    while (one &&
           !(one->ifa_addr && one->ifa_addr->sa_family == AF_INET && !strcmp (one->ifa_name, name)))
        one = one->ifa_next;
    const bool is_found = one != NULL;
    if (is_found)
        memcpy (address->ip, &((const struct sockaddr_in *)(const void *)one->ifa_addr)->sin_addr,
                4);
    freeifaddrs (all);
    return is_found;
}

/* Choose the first address of a name that this host has. If it has none, binding will say so. */
static px_err find_name (const pxi_endpoint *endpoint, pxi_address *address, char *why)
{
    pxi_address all[PXI_ADDRESSES_MAX] = {{0}};
    uint32_t n, at = 0;
    px_err err = pxi_endpoint_resolve_all (endpoint, all, PXI_ADDRESSES_MAX, &n, why);
    while (at < n && !pxi_near_is_this_host (&all[at]))
        at++;
    *address = all[at < n ? at : 0];
    return err;
}

static px_err find_host (const char *listen, const pxi_endpoint *endpoint, pxi_address *address,
                         char *why)
{
    *address = (pxi_address){.kind = 4};
    if (strcmp (endpoint->host, "*") == 0) {
        address->kind = pxi_own_is_six_only () ? 6 : 4;
        return PX_OK;
    }
    if (!endpoint->bracketed && inet_pton (AF_INET, endpoint->host, address->ip) == 1)
        return PX_OK;
    if (endpoint->bracketed || strlen (endpoint->host) >= IF_NAMESIZE ||
        !if_nametoindex (endpoint->host))
        return find_name (endpoint, address, why);
    return find_interface (endpoint->host, address)
               ? PX_OK
               : refuse (
                     why, PX_EADDRESS, listen,
                     "not an address of this host: use one that 'ip address' lists, or * for all");
}

static px_err bind_error (int err, const char *listen, const pxi_endpoint *endpoint, char *why)
{
    char reason[300];
    switch (err) {
    case EADDRINUSE:
        snprintf (reason, sizeof reason,
                  "the port is in use by another process: choose another port, or any free one "
                  "with tcp://%s%.200s%s:*",
                  endpoint->bracketed ? "[" : "", endpoint->host, endpoint->bracketed ? "]" : "");
        return refuse (why, PX_EINUSE, listen, reason);
    case EADDRNOTAVAIL:
    case ENODEV:
        return refuse (
            why, PX_EADDRESS, listen,
            "not an address of this host: use one that 'ip address' lists, or * for all");
    case EACCES:
        return refuse (why, PX_ESYSTEM, listen,
                       "not allowed: ports below 1024 need privileges; choose a higher port");
    default:
        return refuse (why, PX_ESYSTEM, listen, strerror (err));
    }
}

bool pxi_listen_is_apart (const char *listen, const char *endpoint, char text[PX_WHY_SIZE])
{
    pxi_endpoint parts;
    pxi_address address;
    if (pxi_endpoint_split (listen, &parts, NULL) != PX_OK || parts.bracketed ||
        is_number (parts.host) || strcmp (parts.host, "localhost") == 0 ||
        if_nametoindex (parts.host) != 0 || pxi_address_parse (endpoint, &address, NULL) != PX_OK ||
        !pxi_address_is_loopback (&address))
        return false;
    snprintf (text, PX_WHY_SIZE,
              "%.200s resolves to %.64s on this host (/etc/hosts), which other hosts cannot reach: "
              "listen on *, or on an address of this host",
              parts.host, endpoint);
    return true;
}

px_err pxi_listen_parse (const char *listen, pxi_address *address, char *why)
{
    pxi_endpoint parts;
    uint16_t port = 0;
    px_err err = pxi_endpoint_split (listen, &parts, why);
    if (err != PX_OK)
        return err;
    if (strcmp (parts.port, "*") != 0 && !pxi_endpoint_port (parts.port, &port))
        return refuse (why, PX_EADDRESS, listen,
                       "the port must be a number up to 65535, or * for any free port");
    err = find_host (listen, &parts, address, why);
    address->port = port;
    return err;
}

px_err pxi_listen_bind (const char *listen, int *listener, pxi_address *address, char *why)
{
    pxi_endpoint parts;
    px_err err = pxi_endpoint_split (listen, &parts, why);
    if (err == PX_OK)
        err = pxi_listen_parse (listen, address, why);
    if (err != PX_OK)
        return err;
    *listener = pxi_far_listen (address, &address->port);
    return *listener >= 0 ? PX_OK : bind_error (errno, listen, &parts, why);
}
