/* Protection of the web server: which requests it answers, the administrator's token, and headers for browsers.
 *
 * Any web page can have its reader's browser send requests to loopback. So the server refuses requests in the name of
 * another site, by the headers Host, Origin and Sec-Fetch-Site. A foreign name in Host means that somebody has pointed
 * that name at this host. */
#ifndef TOOLS_COMMON_HTTP_GUARD_H
#define TOOLS_COMMON_HTTP_GUARD_H

#include <limits.h>
#include <stdbool.h>

#include <microhttpd.h>

#include <peerexec/error.h>

enum { TOKEN_SIZE = 129 };

/* The administrator's token allows to cancel jobs, to read the inputs and messages of tasks, and to read from other
 * hosts. */
struct token {
    char path[PATH_MAX];
    char text[TOKEN_SIZE];
};

/* Read the file, or make it with a new token. `path` NULL: the usual place, which is the state folder of a service, or
 * the user's folder of cluster files. PX_ECONFIG, PX_ESYSTEM: `why` (PX_WHY_SIZE bytes) says what to do. */
px_err token_read (struct token *token, const char *path, char *why);

/* Add the headers of all answers: the type, and those that keep the answer from other sites, frames and caches. */
void headers_add (struct MHD_Response *response, const char *type);

struct guard {
    const struct token *token;
    bool is_open;   /* the server listens on loopback only, so reading needs no token */
    char host[256]; /* a name of this host that Host may say, beside addresses and localhost */
};

/* Headers of a request; NULL = it has none. */
typedef struct guard_request {
    const char *host, *origin, *site, *mode, *authorization;
    bool is_page;     /* it asks for a file of the page, which anybody may have */
    bool needs_token; /* even on loopback: it changes something, or reads the output of tasks */
} guard_request;

/* Return whether the header Authorization, which may be NULL, has the token. */
bool guard_has_token (const struct guard *guard, const char *authorization);
/* Return 0 if the request may go on; otherwise the status to refuse it with, and why. */
unsigned guard_check (const struct guard *guard, const guard_request *request, const char **why);

#endif
