/* Refusing a peer of another protocol version, and naming one that has refused: for peers and for tools alike. */
#ifndef PXI_NET_REFUSER_H
#define PXI_NET_REFUSER_H

#include "net/transport.h"
#include "wire/version.h"

/* Answer an envelope of another version. Return false if the envelope is anything else. */
bool pxi_refuser_answer (pxi_transport *transport, pxi_link link, const pxi_bytes *envelope,
                         const pxi_refuser *self);
/* Return whether the envelope is a refusal. *refuser then has the best address that is known from here. */
bool pxi_refuser_read (const pxi_transport *transport, pxi_link link, const pxi_bytes *envelope,
                       pxi_refuser *refuser);

/* Write the refuser's address, without a port if that is not known. */
void pxi_refuser_print_address (const pxi_refuser *refuser, char text[64]);
/* Write the refuser's name, or its address if it has not said its name. */
void pxi_refuser_print_name (const pxi_refuser *refuser, char text[64]);
/* Write a sentence with both hosts and both releases. What to do follows, if there is room. */
void pxi_refuser_explain (const pxi_refuser *refuser, const char *own_name, char *text,
                          size_t size);

#endif
