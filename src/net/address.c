/* Addresses as text: "tcp://1.2.3.4:5", "tcp://[::1]:5", "host:5".
 *
 * Policy: an address is numeric from here on. Names are resolved with IPv4 first when both are there, because
 * that is what "127.0.0.1:*" listeners have. A name may have several addresses, of which some do not answer, or which
 * lead to different peers: who joins tries them all. Names that are not known yet, or move, are agent/contacts.c's. */
#include "net/address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "base/descriptor.h"
#include "base/error.h"

static px_err refuse (char *why, const char *text, const char *reason)
{
    return pxi_fail (PX_EADDRESS, why, "%.300s: %s", text, reason);
}

px_err pxi_endpoint_split (const char *text, pxi_endpoint *endpoint, char *why)
{
    const char *at = strncmp (text, "tcp://", 6) == 0 ? text + 6 : text;
    if (strstr (at, "://"))
        return refuse (why, text, "only tcp:// addresses are supported");
    const char *colon = strrchr (at, ':');
    if (!colon)
        return refuse (why, text, "no port: write host:port");
    size_t size = (size_t)(colon - at);
    endpoint->bracketed = size >= 2 && at[0] == '[' && colon[-1] == ']';
    if (endpoint->bracketed) {
        at++;
        size -= 2;
    } else if (memchr (at, ':', size)) {
        return refuse (why, text, "write an IPv6 address in brackets, such as [::1]:5555");
    }
    if (size == 0)
        return refuse (why, text, "no host: write host:port");
    if (size >= sizeof endpoint->host || strlen (colon + 1) >= sizeof endpoint->port)
        return refuse (why, text, "the host name or the port is too long");
    memcpy (endpoint->host, at, size);
    endpoint->host[size] = 0;
    strcpy (endpoint->port, colon + 1);
    return PX_OK;
}

bool pxi_endpoint_port (const char *text, uint16_t *port)
{
    size_t n_digits = strspn (text, "0123456789");
    unsigned long value = strtoul (text, NULL, 10);
    if (n_digits == 0 || n_digits > 5 || text[n_digits] != 0 || value > UINT16_MAX)
        return false;
    *port = (uint16_t)value;
    return true;
}

unsigned pxi_address_to_socket (const pxi_address *address, uint16_t port,
                                struct sockaddr_storage *at)
{
    memset (at, 0, sizeof *at);
    if (address->kind == 4) {
        struct sockaddr_in *four = (void *)at;
        *four = (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons (port)};
        memcpy (&four->sin_addr, address->ip, 4);
        return sizeof *four;
    }
    struct sockaddr_in6 *six = (void *)at;
    *six = (struct sockaddr_in6){.sin6_family = AF_INET6, .sin6_port = htons (port)};
    memcpy (&six->sin6_addr, address->ip, 16);
    return sizeof *six;
}

bool pxi_address_from_socket (pxi_address *address, const struct sockaddr *from)
{
    if (from->sa_family != AF_INET && from->sa_family != AF_INET6)
        return false;
    address->kind = from->sa_family == AF_INET ? 4 : 6;
    if (address->kind == 4)
        memcpy (address->ip, &((const struct sockaddr_in *)(const void *)from)->sin_addr, 4);
    else
        memcpy (address->ip, &((const struct sockaddr_in6 *)(const void *)from)->sin6_addr, 16);
    return true;
}

static uint32_t add_family (const struct addrinfo *found, int family, pxi_address *addresses,
                            uint32_t n, uint32_t n_max)
{
    for (const struct addrinfo *at = found; at && n < n_max; at = at->ai_next) {
        if (at->ai_family == family)
            pxi_address_from_socket (&addresses[n++], at->ai_addr);
    }
    return n;
}

px_err pxi_endpoint_resolve_all (const pxi_endpoint *endpoint, pxi_address *addresses,
                                 uint32_t n_max, uint32_t *n, char *why)
{
    struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    *n = 0;
    if (endpoint->bracketed) {
        hints.ai_family = AF_INET6;
        hints.ai_flags = AI_NUMERICHOST;
    }
    int rc = getaddrinfo (endpoint->host, NULL, &hints, &found);
    if (rc != 0)
        return refuse (why, endpoint->host, gai_strerror (rc));
    *n = add_family (found, AF_INET, addresses, 0, n_max);
    *n = add_family (found, AF_INET6, addresses, *n, n_max);
    freeaddrinfo (found);
    return *n ? PX_OK : refuse (why, endpoint->host, "has neither an IPv4 nor an IPv6 address");
}

/* All of an address that its text says. */
static px_err read_text (const char *text, pxi_endpoint *endpoint, pxi_address *address, char *why)
{
    px_err err = pxi_endpoint_split (text, endpoint, why);
    if (err == PX_OK && (!pxi_endpoint_port (endpoint->port, &address->port) || !address->port))
        err = refuse (why, text, "the port is not a number from 1 to 65535");
    return err;
}

px_err pxi_address_check (const char *text, bool *numeric, char *why)
{
    pxi_endpoint endpoint;
    pxi_address address = {0};
    struct in_addr ip;
    px_err err = read_text (text, &endpoint, &address, why);
    if (err == PX_OK)
        *numeric = endpoint.bracketed || inet_aton (endpoint.host, &ip);
    return err;
}

px_err pxi_address_parse_all (const char *text, pxi_address *addresses, uint32_t n_max, uint32_t *n,
                              char *why)
{
    pxi_endpoint endpoint;
    pxi_address port = {0};
    *n = 0;
    px_err err = read_text (text, &endpoint, &port, why);
    for (uint32_t i = 0; i < n_max && err == PX_OK; i++)
        addresses[i] = port;
    return err == PX_OK ? pxi_endpoint_resolve_all (&endpoint, addresses, n_max, n, why) : err;
}

px_err pxi_address_parse (const char *text, pxi_address *address, char *why)
{
    pxi_address found;
    uint32_t n;
    px_err err = pxi_address_parse_all (text, &found, 1, &n, why);
    if (err == PX_OK)
        *address = found;
    return err;
}

void pxi_address_print (const pxi_address *address, char text[64])
{
    char ip[INET6_ADDRSTRLEN] = "";
    if (address->kind == 4) {
        inet_ntop (AF_INET, address->ip, ip, sizeof ip);
        snprintf (text, 64, "tcp://%s:%u", ip, address->port);
    } else if (address->kind == 6) {
        inet_ntop (AF_INET6, address->ip, ip, sizeof ip);
        snprintf (text, 64, "tcp://[%s]:%u", ip, address->port);
    } else {
        snprintf (text, 64, "no address");
    }
}

/* One to one for IPv4. Two IPv6 addresses may meet: whoever uses it compares the addresses. */
uint64_t pxi_address_key (const pxi_address *address)
{
    uint64_t high = 0, low = 0;
    memcpy (&high, address->ip, 8);
    memcpy (&low, address->ip + 8, 8);
    if (address->kind == 4)
        return (high << 16 | high >> 48) ^ ((uint64_t)address->port << 48);
    high = (high ^ UINT64_C (0x9e3779b97f4a7c15)) * UINT64_C (0xbf58476d1ce4e5b9);
    low = (low ^ high >> 29) * UINT64_C (0x94d049bb133111eb);
    return low ^ low >> 31 ^ ((uint64_t)address->port << 13);
}

/* ---- addresses of this host ------------------------------------------------------------------- */

/* The kernel says from where packets would leave when a datagram socket is connected: nothing is sent. Bridges of
 * containers and virtual machines are often there without a cable, so interfaces that run come first. */

static bool take (pxi_address *address, const struct sockaddr *of)
{
    const struct sockaddr_in6 *six = (const void *)of;
    if (of && of->sa_family == AF_INET6 && IN6_IS_ADDR_LINKLOCAL (&six->sin6_addr))
        return false; /* it needs the name of an interface as well */
    return of && pxi_address_from_socket (address, of);
}

static bool find_toward (pxi_address *address, const pxi_address *far)
{
    struct sockaddr_storage at;
    if (!far->kind || pxi_address_is_loopback (far) || pxi_address_is_wildcard (far))
        return false;
    socklen_t size = pxi_address_to_socket (far, far->port, &at);
    int fd = pxi_standard_avoid (socket (at.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    bool found = fd >= 0 && connect (fd, (struct sockaddr *)&at, size) == 0 &&
                 getsockname (fd, (struct sockaddr *)&at, &size) == 0 &&
                 take (address, (struct sockaddr *)&at);
    pxi_descriptor_close (fd);
    return found && !pxi_address_is_loopback (address);
}

/* List addresses of interfaces that have these flags, with the port of `wanted`. */
static uint32_t list_family (const struct ifaddrs *all, int family, unsigned flags,
                             const pxi_address *wanted, pxi_address *addresses, uint32_t max)
{
    uint32_t n = 0;
    for (const struct ifaddrs *one = all; one && n < max; one = one->ifa_next) {
        pxi_address address = *wanted;
        bool fits = one->ifa_addr && one->ifa_addr->sa_family == family &&
                    !(one->ifa_flags & IFF_LOOPBACK) && (one->ifa_flags & flags) == flags;
        if (fits && take (&address, one->ifa_addr))
            addresses[n++] = address;
    }
    return n;
}

static bool find_any (pxi_address *address, bool six)
{
    struct ifaddrs *all = NULL;
    if (getifaddrs (&all) != 0)
        return false;
    bool found = list_family (all, AF_INET, IFF_UP | IFF_RUNNING, address, address, 1) ||
                 list_family (all, AF_INET, IFF_UP, address, address, 1) ||
                 (six && list_family (all, AF_INET6, IFF_UP, address, address, 1));
    freeifaddrs (all);
    return found;
}

void pxi_own_choose (pxi_address *wildcard, const pxi_address *toward, uint32_t n_toward)
{
    pxi_address found = *wildcard;
    bool six = wildcard->kind == 6; /* it takes connections over IPv4, too */
    bool is_listed = false; /* `toward` has an address of this host, which is the second choice */
    for (uint32_t i = 0; i < n_toward; i++) {
        pxi_address from = found;
        if (!(six || toward[i].kind == 4) || !find_toward (&from, &toward[i]))
            continue;
        const bool is_own = memcmp (from.ip, toward[i].ip, from.kind == 4 ? 4 : 16) == 0;
        if (!is_own || !is_listed)
            *wildcard = from;
        if (!is_own)
            return;
        is_listed = true;
    }
    if (is_listed)
        return;
    memset (found.ip, 0, sizeof found.ip);
    if (!find_any (&found, six)) {
        found.kind = 4;
        memcpy (found.ip, (uint8_t[]){127, 0, 0, 1}, 4);
    }
    *wildcard = found;
}

uint32_t pxi_own_list (const pxi_address *wanted, pxi_address *addresses, uint32_t max)
{
    struct ifaddrs *all = NULL;
    if (getifaddrs (&all) != 0)
        return 0;
    const unsigned usable = IFF_UP | IFF_RUNNING;
    uint32_t n = list_family (all, AF_INET, usable, wanted, addresses, max);
    n = n ? n : list_family (all, AF_INET6, usable, wanted, addresses, max);
    freeifaddrs (all);
    return n;
}

bool pxi_own_is_six_only (void)
{
    pxi_address found = {0};
    return find_any (&found, true) && found.kind == 6;
}

bool pxi_own_is_named (const char *text)
{
    char own[256] = "";
    pxi_endpoint endpoint;
    if (pxi_endpoint_split (text, &endpoint, NULL) != PX_OK || gethostname (own, sizeof own - 1))
        return false;
    const size_t size = strcspn (own, ".");
    return size == strcspn (endpoint.host, ".") && strncasecmp (own, endpoint.host, size) == 0;
}
