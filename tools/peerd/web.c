#include "peerd/web.h"

#include <stdio.h>
#include <string.h>

#include "cli/cluster.h"
#include "cli/output.h"
#include "cli/say.h"
#include "store/cluster.h"

enum { AGAIN_NS = 1000000000 };

/* Return the file of the key that the peer uses; NULL = none. `path` has room for it. */
static const char *find_key (const struct settings *settings, char path[PATH_MAX])
{
    bool is_told = settings->listen || settings->join.n || settings->beacon || settings->key;
    const char *name = cluster_choose (settings->cluster, is_told && !settings->new_cluster);
    if (settings->key || !name)
        return settings->key;
    return pxi_cluster_find (name[0] ? name : NULL, path) ? path : NULL;
}

/* Start the server, or have the loop try again. Each reason why there is none yet is logged once. */
static px_err start (struct web *web, char why[HTTP_TOLD_SIZE])
{
    char text[HTTP_TOLD_SIZE + 100];
    px_err err = http_start (&web->options, &web->server, why);
    web->source.fd = err == PX_OK ? http_fd (web->server) : -1;
    web->source.due_ns = err == PX_OK ? PX_FOREVER : px_deadline_ns (AGAIN_NS);
    if (err == PX_OK)
        say_log (NULL, PX_LOG_NOTICE, "http", why);
    if (err == PX_OK || (err != PX_EAGAIN && !web->why[0]) || !strcmp (web->why, why))
        return err;
    snprintf (web->why, sizeof web->why, "%s", why);
    snprintf (text, sizeof text,
              "cannot start the dashboard and metrics yet: %s; retrying every second", why);
    say_log (NULL, PX_LOG_WARNING, "http", text);
    return err;
}

static void step (struct loop_source *source)
{
    struct web *web = source->context;
    char why[HTTP_TOLD_SIZE] = "";
    if (web->server)
        http_step (web->server);
    else
        start (web, why);
}

int web_begin (struct web *web, const struct settings *settings, px_peer *peer, struct loop *loop)
{
    char why[HTTP_TOLD_SIZE] = "";
    if (!settings->http)
        return 0;
    web->options = (http_options){.address = settings->http,
                                  .token_file = settings->http_token,
                                  .key = find_key (settings, web->key),
                                  .transport = settings->transport,
                                  .peer = peer};
    web->source = (struct loop_source){.step = step, .context = web};
    px_err err = start (web, why);
    if (err != PX_OK && err != PX_EAGAIN) {
        output_tell ("peerd: --http: %s\n", why);
        return err == PX_ESYSTEM || err == PX_ENOMEM ? EXIT_RUN : EXIT_USAGE;
    }
    loop_add (loop, &web->source);
    return 0;
}

void web_end (struct web *web, struct loop *loop)
{
    loop_remove (loop, &web->source);
    http_stop (&web->server);
}
