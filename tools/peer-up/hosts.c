/* The launcher starts `sh`, which gets bootstrap.sh on its standard input, fetches the bundle if it has to, and becomes
 * the remote side (remote.c). A host is announced by its own address if that answers, and else by a port of loopback
 * that leads through the tunnel.
 *
 * A login that was dropped is retried a few times; after any other failure, a host that never came up is given up with
 * a warning. One that was lost is started again after growing pauses, until it denies a login. */
#include "peer-up/hosts.h"

#include <ctype.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "agent/monitor/status.h"
#include "base/descriptor.h"
#include "base/fixed.h"
#include "base/number.h"
#include "base/print.h"
#include "base/text.h"
#include "base/thread.h"
#include "cli/executor.h"
#include "cli/output.h"
#include "net/socket.h"
#include "peer-up/bundles.h"
#include "peer-up/diagnosis.h"
#include "peer-up/prompts.h"
#include "peer-up/remote.h"
#include "peer-up/tunnel.h"
#include "peer-up/waits.h"
#include "store/rendezvous.h"

enum {
    AT_ONCE =
        8, /* new logins: the sshd of a jump host drops connections beyond 10 that are not authenticated yet */
    JOINS = 3,       /* other hosts that a newcomer tries to reach */
    RETRIES_MAX = 5, /* of a dropped login: 8 to 16 s of pauses */
    READS_MAX = 16,  /* of the launcher's standard error in one round: a full pipe */
    PART_SIZE = 256 << 10,
    ADDRESS_SIZE = 80,
    EXIT_SSH = 255,
    CONNECT_MS = 100, /* for a connection to a host's own address, which a firewall may drop */
};
#define LOGIN_NS PXI_SECOND         /* for which a login counts as new */
#define ANSWER_NS (30 * PXI_SECOND) /* after which runs no longer wait for a silent host */
#define DIRECT_NS                                                                                  \
    (2 * PXI_SECOND)             /* for the peer at such an address to prove that it has our key */
#define EXIT_NS (2 * PXI_SECOND) /* for a launcher to exit by itself, and again after SIGTERM */
#define NOTICED_NS (3 * PXI_SECOND) /* a host that is missing for so long is reported at the end */
#define RETRY_NS (250 * PXI_MS)
#define PAUSE_MAX_NS (300 * PXI_SECOND)

extern const char bootstrap_script[];

typedef enum host_state {
    HOST_IDLE,
    HOST_LOGS_IN,
    HOST_NEEDS_BUNDLE,
    HOST_LACKS_BUNDLE, /* and waits while another host uploads it to the same directory */
    HOST_GETS_BUNDLE,
    HOST_STARTS,
    HOST_IS_PROBED,
    HOST_IS_UP,
    HOST_CLOSES, /* the launcher is still to exit */
    HOST_FAILED,
} host_state;

typedef struct host {
    tunnel tunnel; /* first, so that it leads to the host */
    const login *login;
    host_state state;
    uint64_t since_ns, pause_ns; /* of the state; before the next start */
    pxi_child launcher;
    int socket, errors;
    char machine[32];
    const bundle *bundle;
    char directory[32]; /* the id of the remote directory for the bundle */
    bool uploads_first; /* of the hosts that share that directory */
    size_t n_sent;
    uint32_t n_retries;
    char address[ADDRESS_SIZE], announced[ADDRESS_SIZE];
    pthread_t prober;
    atomic_int is_direct; /* -1 = not known yet */
    diagnosis said;
    char told[ADDRESS_SIZE]; /* the address of its peer, unchecked */
    bool has_greeted, was_up, is_overdue;
} host;

static host *hosts;
static uint32_t n_hosts;
static const char *cluster;
static int probed = -1; /* an eventfd */
static uint64_t began_ns;

static void enter (host *of, host_state state)
{
    of->state = state;
    of->since_ns = pxi_clock_ns ();
}

static bool has_tunnel (const host *of)
{
    return of->state > HOST_IDLE && of->state < HOST_CLOSES;
}

static void read_errors (host *of)
{
    char bytes[4096];
    ssize_t n = -1;
    for (int i = 0;
         i < READS_MAX && of->errors >= 0 && (n = read (of->errors, bytes, sizeof bytes)) > 0; i++)
        diagnosis_add (&of->said, bytes, (size_t)n);
    if (n == 0)
        of->errors = pxi_descriptor_close (of->errors);
}

/* ---- ending ----------------------------------------------------------------------------------- */

static void close_tunnel (host *of)
{
    if (of->state == HOST_IS_PROBED)
        pthread_join (of->prober, NULL);
    if (of->announced[0])
        pxi_rendezvous_set (cluster, PXI_RENDEZVOUS_PEER, of->announced, false);
    of->announced[0] = '\0';
    tunnel_fini (&of->tunnel);
    shutdown (of->socket, SHUT_WR);
    enter (of, HOST_CLOSES);
}

static void fail (host *of, const char *why)
{
    diagnosis_set (&of->said, why);
    close_tunnel (of);
}

/* Return true once the launcher has exited. */
static bool reap (host *of, bool is_urgent)
{
    pxi_child_death death;
    char ignored[4096];
    const uint64_t waited_ns = pxi_clock_ns () - of->since_ns;
    if (of->socket >= 0 && read (of->socket, ignored, sizeof ignored) == 0)
        of->socket = pxi_descriptor_close (of->socket);
    if (is_urgent || waited_ns >= EXIT_NS)
        pxi_child_signal (&of->launcher, waited_ns >= 2 * EXIT_NS ? SIGKILL : SIGTERM);
    if (!pxi_child_reap (&of->launcher, &death))
        return false;
    read_errors (of);
    diagnosis_add (&of->said, "\n", 1);
    if (!of->said.cause[0])
        pxi_format (of->said.cause, sizeof of->said.cause,
                    "its launcher (ssh, srun or the --launcher command) exited with %s",
                    death.text);
    /* ssh may lose an established session without a word. Without one, this code may mean a wrong password. */
    if (of->said.kind == FAILURE_OTHER && death.code == EXIT_SSH &&
        (of->machine[0] || of->has_greeted))
        of->said.kind = FAILURE_DROPPED;
    pxi_child_close (&of->launcher);
    of->socket = pxi_descriptor_close (of->socket);
    of->errors = pxi_descriptor_close (of->errors);
    return true;
}

/* Many hosts that a jump host has dropped together must not return together. */
static void retry_login (host *of)
{
    const uint64_t least_ns = RETRY_NS << of->n_retries++;
    of->pause_ns = least_ns + pxi_system_seed () % least_ns;
    enter (of, HOST_IDLE);
}

static void settle_loss (host *of)
{
    const bool is_final = !of->was_up || (of->said.kind == FAILURE_DENIED && !of->has_greeted);
    if (!of->was_up && of->said.kind == FAILURE_DROPPED && of->n_retries < RETRIES_MAX) {
        retry_login (of);
        return;
    }
    if (is_final)
        output_tell ("peer-up: warning: %s is not used: %s\n", of->login->host, of->said.cause);
    else if (!of->pause_ns)
        output_tell ("peer-up: warning: %s was lost, and will be restarted: %s\n", of->login->host,
                     of->said.cause);
    if (is_final && of->said.kind == FAILURE_DENIED)
        output_tell ("peer-up: set up the login until 'ssh %s true' succeeds, and try again\n",
                     of->login->host);
    of->pause_ns = pxi_min (2 * of->pause_ns + PXI_SECOND, PAUSE_MAX_NS);
    enter (of, is_final ? HOST_FAILED : HOST_IDLE);
}

/* ---- starting --------------------------------------------------------------------------------- */

/* A refusal or a missing route ends this at once. */
static bool takes_connections (const char *text)
{
    pxi_address address;
    pxi_address_parse (text, &address, NULL);
    address.has_streams = true;
    struct pollfd connected = {.fd = pxi_far_connect (&address), .events = POLLOUT};
    const bool takes =
        connected.fd >= 0 && poll (&connected, 1, CONNECT_MS) == 1 && !pxi_far_error (connected.fd);
    pxi_far_reset (connected.fd);
    return takes;
}

static void *probe (void *argument)
{
    host *of = argument;
    char *status = NULL;
    atomic_store (&of->is_direct,
                  takes_connections (of->address) &&
                      pxi_status_ask (of->address, cluster, DIRECT_NS, &status, NULL) == PX_OK);
    free (status);
    eventfd_write (probed, 1);
    return NULL;
}

static void announce (host *of, bool is_direct)
{
    pxi_address loopback;
    uint16_t port = 0;
    pxi_address_parse ("127.0.0.1:1", &loopback, NULL);
    enter (of, HOST_IS_UP);
    if (!is_direct && (of->tunnel.listener = pxi_far_listen (&loopback, &port)) < 0) {
        fail (of, strerror (errno));
        return;
    }
    if (is_direct)
        pxi_format (of->announced, sizeof of->announced, "%s", of->address + strlen ("tcp://"));
    else
        pxi_format (of->announced, sizeof of->announced, "127.0.0.1:%u", port);
    pxi_rendezvous_set (cluster, PXI_RENDEZVOUS_PEER, of->announced, true);
    of->pause_ns = of->was_up ? of->pause_ns : 0;
    of->was_up = true;
    diagnosis_clear (&of->said);
}

/* A host's neighbours in the list are the most likely ones to share its network. */
static void take_address (host *of, const char *text)
{
    pxi_address address;
    bool is_numeric;
    if (strncmp (text, "tcp://", strlen ("tcp://")) != 0 ||
        pxi_address_check (text, &is_numeric, NULL) != PX_OK || !is_numeric ||
        pxi_address_parse (text, &address, NULL) != PX_OK) {
        fail (of, "its peer did not report a valid TCP address; please report this as a bug");
        return;
    }
    const bool has_network = !pxi_address_is_loopback (&address);
    const uint32_t at = (uint32_t)(of - hosts);
    for (uint32_t i = 1, n = 0; has_network && i < 2 * n_hosts && n < JOINS; i++) {
        const uint32_t other = i % 2 ? at + (i + 1) / 2 : at - i / 2;
        if (other < n_hosts && has_tunnel (&hosts[other]) && hosts[other].address[0])
            tunnel_say (&of->tunnel, "join %s", hosts[other].address), n++;
    }
    pxi_format (of->address, sizeof of->address, "%s", has_network ? text : "");
    atomic_store (&of->is_direct, -1);
    if (has_network && pxi_background_start (&of->prober, probe, of) == 0)
        enter (of, HOST_IS_PROBED);
    else
        announce (of, false);
}

/* Hosts are named as in the list, without the user and the domain. */
static void name_peer (const host *of, char name[PX_NAME_SIZE_MAX + 1])
{
    const char *user = strrchr (of->login->host, '@'), *from = user ? user + 1 : of->login->host;
    const bool is_address = isdigit ((unsigned char)*from);
    char label[PX_NAME_SIZE_MAX - 5] = "";
    for (size_t i = 0; i + 1 < sizeof label && from[i] && (from[i] != '.' || is_address); i++)
        label[i] = isascii (from[i]) && (isalnum (from[i]) || from[i] == '.') ? from[i] : '-';
    pxi_format (name, PX_NAME_SIZE_MAX + 1, "%s-%u", label, (unsigned)(of - hosts) + 1);
}

static void start_peer (host *of)
{
    char name[PX_NAME_SIZE_MAX + 1], why[PX_WHY_SIZE];
    pxi_text key = {0};
    if (pxi_text_read (cluster, 1 << 16, &key, why) != PX_OK) {
        fail (of, why);
        return;
    }
    of->tunnel.is_open = true;
    diagnosis_clear (&of->said);
    for (char *rest = key.bytes, *line; (line = strsep (&rest, "\n"));)
        tunnel_say (&of->tunnel, "key %s", line);
    pxi_text_free (&key);
    name_peer (of, name);
    if (of->login->transport)
        tunnel_say (&of->tunnel, "transport %s", of->login->transport);
    tunnel_say (&of->tunnel, "start %u %s", of->login->slots, name);
    enter (of, HOST_STARTS);
}

/* Return whether another host is uploading the bundle to the directory of this one. */
static bool awaits_upload (const host *of)
{
    for (const host *at = hosts; at < hosts + n_hosts; at++) {
        if (at != of && at->uploads_first && has_tunnel (at) && at->state < HOST_STARTS &&
            !at->is_overdue && at->bundle == of->bundle && !strcmp (at->directory, of->directory))
            return true;
    }
    return false;
}

/* Hosts wait only for the first one. If they still lack the bundle then, they all get it at once. */
static void queue_upload (host *of)
{
    of->uploads_first = !awaits_upload (of);
    of->n_sent = 0;
    enter (of, HOST_LACKS_BUNDLE);
}

/* The tunnel must outlive this call, so the line is only noted. */
static void take_line (tunnel *in, char *line)
{
    host *of = (host *)in;
    const bool is_marked = strncmp (line, TUNNEL_MARK, strlen (TUNNEL_MARK)) == 0;
    const char *word = is_marked ? line + strlen (TUNNEL_MARK) : "";
    if (of->state == HOST_LOGS_IN && sscanf (word, "need %31[A-Za-z0-9_]", of->machine) == 1)
        enter (of, HOST_NEEDS_BUNDLE);
    else if (of->state < HOST_STARTS && of->bundle &&
             sscanf (word, "lacks %31s", of->directory) == 1)
        queue_upload (of);
    else if (of->state == HOST_LOGS_IN && of->bundle && strcmp (word, "send") == 0)
        enter (of, HOST_GETS_BUNDLE);
    else if (of->state < HOST_STARTS && strcmp (word, "hello") == 0)
        of->has_greeted = true;
    else if (of->state == HOST_STARTS && strncmp (line, "ready ", 6) == 0)
        pxi_format (of->told, sizeof of->told, "%s", line + 6);
}

static void send_script (tunnel *to)
{
    char self[PATH_MAX];
    if (!sibling_find ("peer-up", self) || strpbrk (self, "'\n"))
        self[0] = '\0';
    tunnel_say (to, "mark='%s' build='%s' same_path='%s'", TUNNEL_MARK, remote_build (), self);
    tunnel_send (to, bootstrap_script, strlen (bootstrap_script));
}

/* The launcher stays in our process group, so that it can ask for a password. It ignores the terminal's signals, since
 * the run ends its commands itself. */
static int launch (host *of)
{
    int ends[2], errors[2];
    char *script;
    if (socketpair (AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return errno;
    if (pipe2 (errors, O_CLOEXEC) != 0 || asprintf (&script, "trap '' HUP INT; %s exec %s sh",
                                                    prompts_redirect (), of->login->launcher) < 0) {
        pxi_descriptor_close (ends[0]);
        pxi_descriptor_close (ends[1]);
        return errno;
    }
    const pxi_child_plan plan = {
        .program = "/bin/sh",
        .arguments = (const char *[]){"sh", "-c", script, "sh", of->login->host, NULL},
        .input = &ends[1],
        .outputs = (const int[]){ends[1], errors[1]},
        .shares_group = true};
    const int result = pxi_child_start (&of->launcher, &plan);
    free (script);
    close (ends[1]);
    close (errors[1]);
    fcntl (errors[0], F_SETFL, O_NONBLOCK);
    of->socket = result ? pxi_descriptor_close (ends[0]) : ends[0];
    of->errors = result ? pxi_descriptor_close (errors[0]) : errors[0];
    return result;
}

static void start (host *of)
{
    *of = (host){.login = of->login,
                 .pause_ns = of->pause_ns,
                 .n_retries = of->n_retries,
                 .was_up = of->was_up};
    const int result = launch (of);
    if (result) {
        pxi_format (of->said.cause, sizeof of->said.cause,
                    "cannot start its launcher (ssh, srun or the --launcher command): %s",
                    strerror (result));
        settle_loss (of);
        return;
    }
    tunnel_init (&of->tunnel, of->socket, of->socket, take_line);
    send_script (&of->tunnel);
    enter (of, HOST_LOGS_IN);
}

static void offer_bundle (host *of)
{
    read_errors (of);
    diagnosis_clear (&of->said);
    if (!(of->bundle = bundles_get (of->machine)))
        return;
    if (!of->bundle->bytes) {
        fail (of, of->bundle->packer.error);
        return;
    }
    tunnel_say (&of->tunnel, "%s %zu", of->bundle->digest, of->bundle->size);
    enter (of, HOST_LOGS_IN);
}

static void advance (host *of)
{
    if (of->state < HOST_STARTS && of->has_greeted) {
        start_peer (of);
    } else if (of->state == HOST_NEEDS_BUNDLE) {
        offer_bundle (of);
    } else if (of->state == HOST_LACKS_BUNDLE && (of->uploads_first || !awaits_upload (of))) {
        tunnel_say (&of->tunnel, "go");
        enter (of, HOST_LOGS_IN);
    } else if (of->state == HOST_GETS_BUNDLE && tunnel_unsent (&of->tunnel) < PART_SIZE) {
        const size_t size = pxi_min (PART_SIZE, of->bundle->size - of->n_sent);
        tunnel_send (&of->tunnel, of->bundle->bytes + of->n_sent, size);
        of->n_sent += size;
    } else if (of->state == HOST_STARTS && of->told[0]) {
        take_address (of, of->told);
    } else if (of->state == HOST_IS_PROBED && atomic_load (&of->is_direct) >= 0) {
        pthread_join (of->prober, NULL);
        announce (of, atomic_load (&of->is_direct));
    } else if (of->state == HOST_IS_UP && pxi_clock_ns () - of->since_ns >= ANSWER_NS) {
        of->pause_ns = 0;
    }
}

/* The login goes on after the warning. Waiting for the user, the packer or another host does not count. */
static void check_patience (host *of)
{
    if (of->state == HOST_NEEDS_BUNDLE || of->state == HOST_LACKS_BUNDLE ||
        (of->state == HOST_LOGS_IN && prompts_are_open ()))
        of->tunnel.heard_ns = pxi_clock_ns ();
    if (of->state >= HOST_IS_UP || of->is_overdue ||
        pxi_clock_ns () - of->tunnel.heard_ns < ANSWER_NS)
        return;
    of->is_overdue = true;
    if (!of->was_up)
        output_tell (
            "peer-up: warning: %s has not answered for 30 s; it will be used if it answers later\n",
            of->login->host);
}

/* ---- all hosts -------------------------------------------------------------------------------- */

void hosts_begin (const logins *all, const char *cluster_path)
{
    hosts = must_resize (NULL, (all->n + 1) * sizeof *hosts);
    n_hosts = all->n;
    for (uint32_t i = 0; i < n_hosts; i++)
        hosts[i] = (host){.login = &all->all[i], .socket = -1, .errors = -1};
    cluster = cluster_path;
    probed = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    began_ns = pxi_clock_ns ();
    hosts_step ();
}

void hosts_wait (void)
{
    bundles_wait ();
    prompts_wait ();
    waits_add (probed, POLLIN);
    for (host *at = hosts; at < hosts + n_hosts; at++) {
        if (has_tunnel (at) && at->state != HOST_LACKS_BUNDLE)
            advance (at);
    }
    for (host *at = hosts; at < hosts + n_hosts; at++) {
        if (at->state == HOST_LACKS_BUNDLE) /* after the host that it waits for */
            advance (at);
        if (has_tunnel (at))
            tunnel_wait (&at->tunnel);
        if (at->state == HOST_CLOSES) {
            waits_add (at->socket, POLLIN);
            waits_add (at->launcher.fd, POLLIN);
        }
        waits_add (at->errors, POLLIN);
    }
}

void hosts_step (void)
{
    const uint64_t now_ns = pxi_clock_ns ();
    uint32_t n_new = 0;
    prompts_step ();
    if (waits_found (probed, POLLIN))
        eventfd_read (probed, &(eventfd_t){0});
    for (host *at = hosts; at < hosts + n_hosts; at++) {
        if (waits_found (at->errors, POLLIN))
            read_errors (at);
        if (has_tunnel (at) && !tunnel_step (&at->tunnel))
            close_tunnel (at);
        if (has_tunnel (at))
            check_patience (at);
        if (at->state == HOST_CLOSES && reap (at, false))
            settle_loss (at);
        n_new += at->state == HOST_LOGS_IN && !at->bundle && now_ns - at->since_ns < LOGIN_NS;
    }
    for (host *at = hosts; at < hosts + n_hosts && n_new < AT_ONCE; at++) {
        if (at->state == HOST_IDLE && pxi_clock_ns () - at->since_ns >= at->pause_ns)
            start (at), n_new++;
    }
}

bool hosts_are_starting (void)
{
    for (const host *at = hosts; at < hosts + n_hosts; at++) {
        if (!at->was_up && !at->is_overdue && at->state != HOST_FAILED)
            return true;
    }
    return false;
}

uint32_t hosts_count_up (void)
{
    uint32_t n = 0;
    for (const host *at = hosts; at < hosts + n_hosts; at++)
        n += at->state == HOST_IS_UP;
    return n;
}

void hosts_end (void)
{
    prompts_end ();
    for (host *at = hosts; at < hosts + n_hosts; at++) {
        if (!at->was_up && !at->is_overdue && at->state < HOST_CLOSES &&
            pxi_clock_ns () - began_ns >= NOTICED_NS + pxi_fixed_patience_ns ())
            output_tell ("peer-up: warning: %s was not used: it was still starting when the "
                         "cluster stopped\n",
                         at->login->host);
        at->is_overdue =
            at->state == HOST_LOGS_IN; /* which would not notice the end of its input */
        if (has_tunnel (at))
            close_tunnel (at);
    }
    for (bool is_left = true; is_left;) {
        is_left = false;
        for (host *at = hosts; at < hosts + n_hosts; at++) {
            if (at->state == HOST_CLOSES && reap (at, at->is_overdue))
                enter (at, HOST_FAILED);
            is_left |= at->state == HOST_CLOSES;
            waits_add (at->state == HOST_CLOSES ? at->launcher.fd : -1, POLLIN);
        }
        waits_run (is_left ? 100 : 0);
    }
}
