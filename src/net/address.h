/* Addresses taken apart, as the kernel has them, and those of this host. What others need is in transport.h. */
#ifndef PXI_NET_ADDRESS_H
#define PXI_NET_ADDRESS_H

#include "net/transport.h"

/* The text of an endpoint taken apart, for addresses to connect to and addresses to listen at. */
typedef struct pxi_endpoint {
    char host[256]; /* without brackets: 253 is the longest name in the DNS */
    char port[8];   /* as written: a number, or "*" */
    bool bracketed; /* an IPv6 address */
} pxi_endpoint;

/* PX_EADDRESS with `why`. */
px_err pxi_endpoint_split (const char *text, pxi_endpoint *endpoint, char *why);
/* False when it is not a number from 0 to 65535. */
bool pxi_endpoint_port (const char *text, uint16_t *port);
/* Fill kind and IP of each address that the host has: IPv4 first, no more than n_max. May ask the resolver, which may
 * block. PX_EADDRESS. */
px_err pxi_endpoint_resolve_all (const pxi_endpoint *endpoint, pxi_address *addresses,
                                 uint32_t n_max, uint32_t *n, char *why);
/* For maps. Two addresses may have one. */
uint64_t pxi_address_key (const pxi_address *address);

struct sockaddr;
struct sockaddr_storage;
/* Write an address with this port as the kernel takes it. Return the size. */
unsigned pxi_address_to_socket (const pxi_address *address, uint16_t port,
                                struct sockaddr_storage *at);
/* Take kind and IP from a socket's address. False: it is no IP address. */
bool pxi_address_from_socket (pxi_address *address, const struct sockaddr *from);

/* ---- addresses of this host ------------------------------------------------------------------- */

/* Replace the IP of a wildcard address by one of this host: the one from which packets to the first usable address of
 * another host in `toward` leave, since others are there; otherwise the first of its own in `toward`; otherwise the
 * first that is not loopback, IPv4 if there is any. */
void pxi_own_choose (pxi_address *wildcard, const pxi_address *toward, uint32_t n_toward);
/* The addresses by which others may reach this host, at most `max`: IPv4, or IPv6 if there is no other. Their port is
 * that of `wanted`. Return how many there are. */
uint32_t pxi_own_list (const pxi_address *wanted, pxi_address *addresses, uint32_t max);
/* True if this host has IPv6 addresses for others, and no IPv4. */
bool pxi_own_is_six_only (void);
/* Return whether "name:port" has the name of this host, in any domain. Does not ask the resolver. */
bool pxi_own_is_named (const char *text);
/* Read an address to listen at (net/listen.c); port 0 = any. May ask the resolver. PX_EADDRESS with `why`. */
px_err pxi_listen_parse (const char *listen, pxi_address *address, char *why);

#endif
