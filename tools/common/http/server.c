/* The socket, and the loop of libmicrohttpd, which runs in the thread of http_step (). One descriptor stands for all
 * connections and for the time when the next one has been idle for too long. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "core/limits.h"
#include "common/http/answer.h"
#include "common/http/http.h"
#include "net/socket.h"
#include "net/transport.h"

enum {
    IDLE_S = 30,
    CROWDED_S = 1,         /* the same for connections that come while half of all are used */
    MEMORY_MAX = 32 << 10, /* of a connection: bounds the headers of a request */
    TURNS_MAX = 16,        /* in one step: peerd has other things to do */
};

struct http_server {
    struct MHD_Daemon *daemon;
    /* `all` is an epoll descriptor over that of the daemon, the timer, and answerer.wake */
    int all, timer;
    struct token token;
    struct answerer answerer;
};

/* Read "ADDRESS:PORT"; port "*" is 0. */
static px_err read_address (const char *text, pxi_address *address, char *why)
{
    char whole[300], reason[PX_WHY_SIZE];
    size_t length = strlen (text);
    bool chooses = length > 2 && strcmp (text + length - 2, ":*") == 0, is_numeric;
    snprintf (whole, sizeof whole, "%.*s%s", (int)(chooses ? length - 1 : length), text,
              chooses ? "1" : "");
    if (length >= sizeof whole || pxi_address_check (whole, &is_numeric, NULL) != PX_OK)
        return pxi_fail (
            PX_EADDRESS, why,
            "%.200s: expected an address of this host and a port, such as 127.0.0.1:8080", text);
    /* a name server may be out of reach at the moment */
    if (pxi_address_parse (whole, address, reason) != PX_OK)
        return pxi_fail (is_numeric ? PX_EADDRESS : PX_ESYSTEM, why, "%s", reason);
    if (chooses)
        address->port = 0;
    return PX_OK;
}

/* Say where a browser finds the page, and which file has the token. */
static void tell_place (const http_server *server, const pxi_address *address, char *told)
{
    char text[64], url[300];
    pxi_address_print (address, text);
    const char *rest = strstr (text, "://");
    if (pxi_address_is_wildcard (address))
        snprintf (url, sizeof url, "://%s:%u", server->answerer.guard.host, address->port);
    else
        snprintf (url, sizeof url, "%s", rest ? rest : "");
    snprintf (
        told, HTTP_TOLD_SIZE,
        "dashboard and metrics at http%s/; the token that authorises cancelling jobs is in %s", url,
        server->token.path);
}

static unsigned count_connections (const http_server *server)
{
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info (server->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS);
    return info ? info->num_connections : 0;
}

/* Return when to run the daemon again, in ms; -1 = when something arrives. A daemon that cannot take more connections
 * stops to listen, and listens again only in the run after some have ended. */
static int64_t run_daemon (const http_server *server)
{
    unsigned n_before = count_connections (server);
    MHD_UNSIGNED_LONG_LONG left;
    MHD_run (server->daemon);
    if (count_connections (server) < n_before)
        return 0;
    return MHD_get_timeout (server->daemon, &left) == MHD_YES ? (int64_t)left : -1;
}

int http_fd (const http_server *server)
{
    return server->all;
}

void http_step (http_server *server)
{
    uint64_t n_passed;
    int64_t next_ms = 0;
    struct itimerspec when = {0};
    ssize_t size = read (server->timer, &n_passed, sizeof n_passed);
    size += read (server->answerer.wake, &n_passed, sizeof n_passed);
    (void)size; /* either may have nothing */
    for (int i = 0; i < TURNS_MAX && next_ms == 0; i++)
        next_ms = run_daemon (server);
    if (next_ms >= 0)
        when.it_value = pxi_clock_timespec ((uint64_t)next_ms * PXI_MS + 1);
    timerfd_settime (server->timer, 0, &when, NULL);
}

static bool add_to_all (const http_server *server, int fd)
{
    struct epoll_event event = {.events = EPOLLIN};
    return fd >= 0 && epoll_ctl (server->all, EPOLL_CTL_ADD, fd, &event) == 0;
}

/* Connections without a request, or whose readers have stopped, must not keep others out. */
static void hurry (void *context, struct MHD_Connection *connection, void **state,
                   enum MHD_ConnectionNotificationCode code)
{
    if (code == MHD_CONNECTION_NOTIFY_STARTED &&
        count_connections (context) > WATCH_CONNECTIONS_MAX / 2)
        MHD_set_connection_option (connection, MHD_CONNECTION_OPTION_TIMEOUT, (unsigned)CROWDED_S);
}

/* Takes the socket. */
static bool start_daemon (http_server *server, int fd)
{
    server->all = epoll_create1 (EPOLL_CLOEXEC);
    server->timer = timerfd_create (CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    server->daemon = MHD_start_daemon (
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, answer_take, &server->answerer,
        MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT, (unsigned)WATCH_CONNECTIONS_MAX,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_S, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)MEMORY_MAX, MHD_OPTION_NOTIFY_COMPLETED, answer_ends, &server->answerer,
        MHD_OPTION_NOTIFY_CONNECTION, hurry, server, MHD_OPTION_END);
    if (!server->daemon) {
        close (fd);
        return false;
    }
    const union MHD_DaemonInfo *info =
        MHD_get_daemon_info (server->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    return info && add_to_all (server, info->epoll_fd) && add_to_all (server, server->timer) &&
           add_to_all (server, server->answerer.wake);
}

static px_err open_server (http_server *server, const http_options *options, char *why)
{
    pxi_address address;
    struct guard *guard = &server->answerer.guard;
    px_err err = read_address (options->address, &address, why);
    if (err == PX_OK)
        err = token_read (&server->token, options->token_file, why);
    if (err != PX_OK)
        return err;
    gethostname (guard->host, sizeof guard->host - 1);
    guard->token = &server->token;
    guard->is_open = pxi_address_is_loopback (&address);
    int fd = pxi_far_listen (&address, &address.port);
    if (fd < 0)
        return pxi_fail (PX_EAGAIN, why, "%.200s: %s", options->address, strerror (errno));
    tell_place (server, &address, why);
    server->answerer.watch = watch_new (px_peer_address (options->peer), options->key,
                                        options->transport, server->answerer.wake);
    if (!server->answerer.watch) {
        close (fd);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    return start_daemon (server, fd)
               ? PX_OK
               : pxi_fail (PX_ESYSTEM, why, "the web server cannot start: %s", strerror (errno));
}

px_err http_start (const http_options *options, http_server **server_p, char *why)
{
    http_server *server = calloc (1, sizeof *server);
    if (!server)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    server->all = server->timer = -1;
    server->answerer.wake = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    server->answerer.peer = options->peer;
    server->answerer.key = options->key;
    server->answerer.transport = options->transport;
    pxi_list_init (&server->answerer.cancels);
    px_err err = open_server (server, options, why);
    if (err == PX_OK)
        *server_p = server;
    else
        http_stop (&server);
    return err;
}

void http_stop (http_server **server_p)
{
    http_server *server = *server_p;
    if (!server)
        return;
    answer_finish (&server->answerer);
    watch_free (&server->answerer.watch);
    if (server->daemon)
        MHD_stop_daemon (server->daemon);
    pxi_descriptor_close (server->timer);
    pxi_descriptor_close (server->all);
    pxi_descriptor_close (server->answerer.wake);
    free (server);
    *server_p = NULL;
}
