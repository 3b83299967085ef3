/* peerd's page and metrics, where --http asks for them. */
#ifndef TOOLS_PEERD_WEB_H
#define TOOLS_PEERD_WEB_H

#include <limits.h>

#include "common/http/http.h"
#include "peerd/loop.h"
#include "peerd/settings.h"

struct web {
    http_server *server; /* NULL = --http is not given, or its address cannot be had yet */
    http_options options;
    char key[PATH_MAX];       /* the server reads the file again when the key changes */
    char why[HTTP_TOLD_SIZE]; /* the last reason for which there is no server */
    struct loop_source source;
};

/* Return 0, or an exit code: standard error says why. If the address is in use or not there yet, the loop tries again.
 * The settings have to stay. */
int web_begin (struct web *web, const struct settings *settings, px_peer *peer, struct loop *loop);
/* To be called before the peer closes. */
void web_end (struct web *web, struct loop *loop);

#endif
