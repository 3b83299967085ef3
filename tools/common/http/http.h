/* The web server of a peer: a page that shows the cluster, the same as JSON, and metrics. docs/guides/monitoring.md
 * describes all three.
 *
 * The server has no thread of its own. Its owner waits until http_fd () is readable, and calls http_step (). Questions
 * to other peers take time, so a thread asks them (common/http/watch.h), and only while somebody looks.
 *
 * All calls come from one thread, and return at once unless they say otherwise. */
#ifndef TOOLS_COMMON_HTTP_HTTP_H
#define TOOLS_COMMON_HTTP_HTTP_H

#include <limits.h>

#include <peerexec/peer.h>

enum { HTTP_TOLD_SIZE = PX_WHY_SIZE + PATH_MAX };

typedef struct http_server http_server;

typedef struct http_options {
    const char *address;    /* "127.0.0.1:8080"; port "*" = the system chooses one */
    const char *token_file; /* made if it is missing; NULL = the usual place */
    const char *key;        /* file of the cluster's key; NULL = none */
    const char *transport;  /* of the queries to peers; NULL = the default */
    px_peer *peer; /* whose metrics are shown, and who is asked first; must outlive the server */
} http_options;

/* Start the server. `told` (HTTP_TOLD_SIZE bytes) says where the page and the token are, or why there is no server.
 * PX_EAGAIN: the address is in use or not there yet, so a later call may succeed. Strings of the options must stay
 * valid. */
px_err http_start (const http_options *options, http_server **server, char *told);

/* Return a descriptor that is readable when http_step () has something to do. */
int http_fd (const http_server *server);
void http_step (http_server *server);
/* May block for as long as a question to other peers takes: at most about two seconds. NULL inside is fine. */
void http_stop (http_server **server);

#endif
