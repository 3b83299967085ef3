/* In place of the web server, where libmicrohttpd was missing when peerd was built. */
#include <stdio.h>

#include "common/http/http.h"

px_err http_start (const http_options *options, http_server **server, char *why)
{
    snprintf (why, PX_WHY_SIZE,
              "this peerd was built without the dashboard: install libmicrohttpd-dev, and build it "
              "again");
    return PX_ECONFIG;
}

int http_fd (const http_server *server)
{
    return -1;
}

void http_step (http_server *server)
{
}

void http_stop (http_server **server)
{
}
