/* The protocol is stable and a few lines long, so it needs no library. */
#include "peerd/report.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

#include <peerexec/service.h>

#include "cli/say.h"

enum { TEXT_SIZE = 1024 };

static struct {
    int fd; /* -1 = nobody listens */
    struct sockaddr_un address;
    socklen_t address_size;
    uint64_t watchdog_ns;
} manager = {.fd = -1};

/* A path, or '@' and a name in the abstract namespace, which has no NUL at its end. */
static bool read_address (const char *text)
{
    size_t size = strlen (text);
    if ((text[0] != '/' && text[0] != '@') || size < 2 || size >= sizeof manager.address.sun_path)
        return false;
    manager.address = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy (manager.address.sun_path, text, size);
    if (text[0] == '@')
        manager.address.sun_path[0] = '\0';
    manager.address_size =
        (socklen_t)(offsetof (struct sockaddr_un, sun_path) + size + (text[0] == '/'));
    return true;
}

/* The variables may be inherited from a service that started this program and is another process. */
static uint64_t read_watchdog (void)
{
    const char *pid = getenv ("WATCHDOG_PID"), *period_us = getenv ("WATCHDOG_USEC");
    bool is_ours = !pid || strtoull (pid, NULL, 10) == (unsigned long long)getpid ();
    return is_ours && period_us ? strtoull (period_us, NULL, 10) * 1000 : 0;
}

void service_begin (void)
{
    /* a service manager that hangs must not hang us */
    const struct timeval patience = {.tv_sec = 1};
    const char *text = getenv ("NOTIFY_SOCKET");
    if (text && read_address (text))
        manager.fd = socket (AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    else if (text)
        say_log (NULL, PX_LOG_WARNING, "peerd",
                 "the environment variable NOTIFY_SOCKET is not a valid socket address, so this "
                 "peer cannot report its status to systemd");
    if (manager.fd >= 0) {
        setsockopt (manager.fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
        manager.watchdog_ns = read_watchdog ();
    }
    unsetenv ("NOTIFY_SOCKET");
    unsetenv ("WATCHDOG_PID");
    unsetenv ("WATCHDOG_USEC");
}

void service_tell (const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list arguments;
    if (manager.fd < 0)
        return;
    va_start (arguments, format);
    int size = vsnprintf (text, sizeof text, format, arguments);
    va_end (arguments);
    size = size < TEXT_SIZE ? size : TEXT_SIZE - 1;
    ssize_t sent = sendto (manager.fd, text, (size_t)size, MSG_NOSIGNAL,
                           (const struct sockaddr *)&manager.address, manager.address_size);
    (void)sent; /* a manager that has gone is no reason to end */
}

#define PERIOD_NS UINT64_C (5000000000) /* of the status line */
enum { PER_WATCHDOG = 3 };              /* questions in the time that the watchdog allows */

static uint64_t period_ns (void)
{
    uint64_t watchdog_ns = manager.watchdog_ns / PER_WATCHDOG;
    return watchdog_ns && watchdog_ns < PERIOD_NS ? watchdog_ns : PERIOD_NS;
}

static void ask (void *context)
{
    struct pulse *pulse = context;
    px_peer *peer = hold_take (pulse->loop);
    pulse->is_closed = !peer;
    pulse->stats = (px_stats){.size = sizeof pulse->stats};
    if (peer)
        px_peer_stats (peer, &pulse->stats);
    hold_give (pulse->loop);
}

static void tell_status (struct pulse *pulse)
{
    char status[sizeof pulse->status];
    const px_stats *stats = &pulse->stats;
    uint64_t n_there = stats->peers_known - stats->peers_unresponsive;
    snprintf (status, sizeof status, "%llu of %llu slots in use, %llu other peer%s responding",
              (unsigned long long)stats->slots_used, (unsigned long long)stats->slots,
              (unsigned long long)n_there, n_there == 1 ? "" : "s");
    if (pulse->is_closed || !strcmp (status, pulse->status))
        return;
    memcpy (pulse->status, status, sizeof status);
    service_tell ("STATUS=%s", status);
}

static void answered (void *context)
{
    struct pulse *pulse = context;
    if (manager.watchdog_ns)
        service_tell ("WATCHDOG=1");
    tell_status (pulse);
}

/* While a question waits for its answer, nothing is told, and no further one is asked. */
static void step (struct loop_source *timer)
{
    struct pulse *pulse = timer->context;
    timer->due_ns = px_deadline_ns (period_ns ());
    if (!pulse->question.is_busy)
        background_start (&pulse->question, pulse->loop);
}

void pulse_begin (struct pulse *pulse, struct loop *loop)
{
    if (manager.fd < 0)
        return;
    *pulse = (struct pulse){.loop = loop};
    pulse->question = (struct background){.work = ask, .finished = answered, .context = pulse};
    pulse->timer =
        (struct loop_source){.fd = -1, .due_ns = px_now_ns (), .step = step, .context = pulse};
    loop_add (loop, &pulse->timer);
}

/* The peer's loop writes the lines, so a thread of its own waits for it. */
static void tell (void *context)
{
    px_peer *peer = hold_take (context);
    if (peer)
        px_peer_describe (peer);
    hold_give (context);
    if (!peer)
        say_log (NULL, PX_LOG_NOTICE, "peerd",
                 "this peer is leaving the cluster, and waits for its running tasks");
}

void describe_start (struct loop *loop)
{
    static struct background telling;
    if (telling.is_busy) {
        say_log (NULL, PX_LOG_ERROR, "peerd",
                 "the peer's event loop does not respond: report this as a bug, with a stack trace "
                 "of all threads, and restart peerd");
        return;
    }
    telling = (struct background){.work = tell, .context = loop};
    background_start (&telling, loop);
}
