/* Sockets for stream.c, which owns them and reads and writes them, and for whoever else takes connections. */
#ifndef PXI_NET_SOCKET_H
#define PXI_NET_SOCKET_H

#include "net/bandwidth.h"
#include "net/transport.h"

/* Return a stream socket that does not block, or -1. */
int pxi_socket_new (int family);

/* ---- accepting, also at the limit of open files ----------------------------------------------- */

/* Return a descriptor that does not block; -1 with errno: EAGAIN (nobody waits), or EMFILE or ENFILE: somebody was
 * turned away by means of the spare descriptor, since the listener would wake the loop as long as they wait. */
int pxi_accept (int listener, int *spare);
/* Have a spare descriptor again; -1 = there is none yet. */
void pxi_accept_spare (int *spare);
/* Write the IP address of the other end, with port 0; for a Unix socket, that of loopback. False: it is not known. */
bool pxi_socket_host (int fd, pxi_address *host);

/* ---- peers of this host ----------------------------------------------------------------------- */

/* The address is one of this host's. Asks the kernel. */
bool pxi_near_is_this_host (const pxi_address *address);
/* The same for many addresses, with the result of one getifaddrs (). */
struct ifaddrs;
bool pxi_near_is_among (const struct ifaddrs *all, const pxi_address *address);

/* Descriptors that do not block; -1 = nobody of this user listens there on this host; the name is taken. `key`: the id
 * of the cluster's, 0 = none. */
int pxi_near_connect (uint64_t key, const pxi_address *address);
int pxi_near_listen (uint64_t key, const pxi_address *address);
/* Write an abstract name of the Unix domain. Return the size of the address. */
struct sockaddr_un;
unsigned pxi_near_name (struct sockaddr_un *name, const char *text);
/* Is the process at the other end this user's? */
bool pxi_near_is_own_user (int fd);

/* ---- peers of other hosts --------------------------------------------------------------------- */

/* Descriptors that do not block; -1, with errno, where it cannot be had. A connection that was begun is made, or has
 * failed, when it polls writable. */
int pxi_far_connect (const pxi_address *address);
/* Close a connection by a reset: a peer logs nothing of it, and no port stays in TIME-WAIT. -1 is fine. */
void pxi_far_reset (int fd);
/* At the IP of `address`, and at *port; 0 = the kernel chooses one, which *port becomes. */
int pxi_far_listen (const pxi_address *address, uint16_t *port);
/* 0, or the errno of a connection that failed. */
int pxi_far_error (int fd);
/* Options of a connection, on both sides. */
void pxi_far_prepare (int fd);
/* Keep the connection for longer while its bytes are not acknowledged: see pxi_transport_set_excess (). */
void pxi_far_set_excess (int fd, uint64_t excess_ns);
/* The kernel takes no more than these bytes before it has sent them: what is small waits behind them. */
void pxi_far_set_unsent (int fd, uint32_t size_bytes);
/* Polls readable only when so many bytes are there: they are known to come. */
void pxi_far_set_awaited (int fd, uint32_t size_bytes);
/* Read the kernel's counters of a connection. False: the kernel does not have them, as before Linux 4.10. */
bool pxi_far_sample (int fd, pxi_tcp_sample *sample);
/* Return whether the other end of a TCP connection is on another host. */
bool pxi_far_is_remote (int fd);
/* Write the address of the other end, for people; "somebody" if it is no IP address. */
struct sockaddr_storage;
void pxi_far_print (const struct sockaddr_storage *at, char text[64]);

/* Close the copies of the parent's listening sockets, in a child of fork (): while any process has one open, no other
 * peer can listen there. `endpoint` is the address that the parent listens on. Its own sockets are not touched. */
void pxi_inherited_close (const char *endpoint);

#endif
