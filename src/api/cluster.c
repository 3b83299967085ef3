/* A peer that stays (keep_joining) listens at the port that the file names for its host, so that others find it there
 * again. A program that comes and goes leaves that port to it.
 *
 * All addresses of the file are joined, also those of this host: the agent recognises its own. */
#include "api/cluster.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/key.h>

#include "agent/monitor/status.h"
#include "api/keep.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/names.h"
#include "base/print.h"
#include "net/address.h"
#include "net/key.h"
#include "net/search.h"
#include "net/socket.h"
#include "net/transport.h"
#include "store/rendezvous.h"
#include "store/unread.h"

/* below those that systems give to connections */
enum { PORT_FIRST = 20000, PORTS = 12000, PORT_TRIALS = 64 };
enum { OWN_MAX = 16 }; /* addresses of this host in a file that are written, or looked at */

#define OTHER_NAMES_NS (250 * PXI_MS) /* to resolve them, once one line of this host is known */
#define ASK_NS (250 * PXI_MS)
#define EXIT_NS (2 * PXI_SECOND)   /* for a process that no longer answers to release its port */
#define DRAIN_NS (45 * PXI_SECOND) /* for one that is leaving: peerd's default, and its exit */

/* Try as the transport will, so that connections in TIME-WAIT do not count. */
static bool is_free (uint8_t kind, uint16_t port)
{
    const int fd = pxi_far_listen (&(pxi_address){.kind = kind}, &port);
    const bool is_taken = fd < 0 && (errno == EADDRINUSE || errno == EACCES);
    pxi_descriptor_close (fd);
    return !is_taken;
}

/* ---- the port of this host -------------------------------------------------------------------- */

/* The file's lines for this host, in its order; one for each port. */
typedef struct own_lines {
    pxi_candidate all[OWN_MAX];
    uint32_t n;
} own_lines;

/* IPv4 is enough for a name that has both kinds of address. A further line with IPv6 needs a listener for both. */
static bool note_own (void *context, const pxi_candidate *candidate)
{
    own_lines *own = context;
    if (!candidate->is_local)
        return false;
    for (pxi_candidate *known = own->all; known < own->all + own->n; known++) {
        if (known->address.port != candidate->address.port)
            continue;
        if (known->entry != candidate->entry && candidate->address.kind == 6)
            known->address = candidate->address;
        return false;
    }
    if (own->n == OWN_MAX)
        return false;
    uint32_t at = own->n++;
    for (; at && own->all[at - 1].entry > candidate->entry; at--)
        own->all[at] = own->all[at - 1];
    own->all[at] = *candidate;
    return false;
}

/* Resolve the file's names in parallel. Nothing is connected to. False = out of memory. */
static bool find_own (const pxi_cluster *file, own_lines *own)
{
    const uint64_t began_ns = pxi_clock_ns ();
    pxi_search *search = pxi_search_new (file->addresses, file->n_lines, note_own, own);
    if (!search)
        return false;
    for (;;) {
        pxi_search_step (search, true);
        if (pxi_search_is_over (search) ||
            pxi_clock_ns () - began_ns >= (own->n ? OTHER_NAMES_NS : PXI_SEARCH_NS))
            break;
        poll (NULL, 0, 1);
    }
    pxi_search_free (&search);
    return true;
}

static const pxi_address *first_free (const own_lines *own)
{
    for (uint32_t i = 0; i < own->n; i++) {
        if (is_free (own->all[i].address.kind, own->all[i].address.port))
            return &own->all[i].address;
    }
    return NULL;
}

typedef enum holder { HOLDER_STAYS, HOLDER_UNKNOWN, HOLDER_LEAVES } holder;

/* Ask the processes that have the ports. Return the answer that gives the most hope. */
static holder ask_holders (const own_lines *own, const char *key)
{
    holder best = HOLDER_STAYS;
    for (uint32_t i = 0; i < own->n && best != HOLDER_LEAVES; i++) {
        char address[64], *status = NULL;
        pxi_address_print (&own->all[i].address, address);
        if (pxi_status_ask (address, key, ASK_NS, &status, NULL) != PX_OK)
            best = HOLDER_UNKNOWN;
        else if (strstr (status, "\"draining\":true"))
            best = HOLDER_LEAVES;
        free (status);
    }
    return best;
}

/* The peer has no log yet. */
static void log_waiting (const px_peer_options *options)
{
    pxi_log_sink log;
    pxi_log_init (&log, options->log, options->log_context, options->log_level);
    pxi_log (&log, PX_LOG_NOTICE, "cluster",
             "waiting for the previous peer of this host to exit and release its port");
    pxi_log_end (&log, PXI_SECOND);
    pxi_log_fini (&log);
}

/* A peer is often started again before its predecessor has exited. Wait for that, but not for a peer that stays: a host
 * may have several. Return the line whose port is free; NULL = none. */
static const pxi_address *wait_for_port (pxi_membership *membership, const own_lines *own,
                                         const px_peer_options *options)
{
    const uint64_t began_ns = pxi_clock_ns ();
    uint64_t alive_ns = began_ns;
    const pxi_address *line;
    while (!(line = first_free (own))) {
        const uint64_t now_ns = pxi_clock_ns ();
        if (membership->is_second || now_ns - alive_ns >= EXIT_NS || now_ns - began_ns >= DRAIN_NS)
            break;
        const holder found = ask_holders (own, options->key);
        membership->is_second = found == HOLDER_STAYS;
        if (found == HOLDER_LEAVES && alive_ns == began_ns)
            log_waiting (options);
        if (found == HOLDER_LEAVES)
            alive_ns = pxi_clock_ns ();
        if (!membership->is_second)
            poll (NULL, 0, 50);
    }
    return line;
}

static px_err fill_listen (pxi_membership *membership, px_peer_options *options, char *why)
{
    own_lines own = {.n = 0};
    if (options->keep_joining && membership->file.n_lines && !find_own (&membership->file, &own))
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    const pxi_address *line = own.n ? wait_for_port (membership, &own, options) : NULL;
    if (line)
        snprintf (membership->listen, sizeof membership->listen, "tcp://%s:%u",
                  line->kind == 6 ? "[::]" : "*", line->port);
    else
        strcpy (membership->listen, "tcp://*:*");
    membership->taken_port = own.n && !line ? own.all[0].address.port : 0;
    membership->is_announced =
        options->keep_joining && !own.n && strncmp (membership->file.real_path, "/etc/", 5) != 0;
    options->listen = membership->listen;
    return PX_OK;
}

/* ---- using a file ----------------------------------------------------------------------------- */

static void fill_joins (pxi_membership *membership, px_peer_options *options)
{
    membership->is_used = true;
    options->join = membership->file.addresses;
    /* A daemon of this host has this anchor now, but may be moved while this peer stays. */
    membership->n_told =
        membership->file.n_lines + (options->keep_joining ? 0 : membership->file.n_local);
}

static px_err use_file (pxi_membership *membership, px_peer_options *options, char *why)
{
    char path[PATH_MAX];
    const char *name = options->cluster;
    if (!pxi_cluster_find (name[0] ? name : NULL, path)) {
        bool is_hidden = pxi_cluster_is_hidden (name[0] ? name : NULL, membership->hidden);
        if (!name[0])
            return PX_OK;
        return is_hidden ? pxi_fail (PX_ESYSTEM, why, "%s", membership->hidden)
                         : pxi_fail (PX_ESYSTEM, why,
                                     "there is no cluster '%.64s': the file %s does not exist; "
                                     "check the name, or copy that file from a host of the cluster",
                                     name, path);
    }
    px_err err = pxi_cluster_read (path, &membership->file, why);
    if (err != PX_OK)
        return err;
    if (!options->key)
        options->key = membership->file.path;
    if (!options->detect_ns)
        options->detect_ns = membership->file.detect_ns;
    if (!options->join || !options->join[0])
        fill_joins (membership, options);
    return options->listen ? PX_OK : fill_listen (membership, options, why);
}

/* The other daemons remember this one by its port, so a port that is left open is the same after each start. */
static void keep_port (pxi_membership *membership, px_peer_options *options, uint64_t seed)
{
    own_lines own = {.n = 1};
    pxi_address *address = &own.all[0].address;
    if (pxi_listen_parse (options->listen, address, NULL) != PX_OK || address->port)
        return;
    address->port = (uint16_t)(PORT_FIRST + seed % PORTS);
    if (!wait_for_port (membership, &own, options))
        return;
    membership->any_port = options->listen;
    pxi_format (membership->own_port, sizeof membership->own_port, "%.*s:%u",
                (int)(strrchr (options->listen, ':') - options->listen), options->listen,
                address->port);
    options->listen = membership->own_port;
}

/* Return whether one of the file's lines is this address, however it is written. */
static bool is_listed (const pxi_cluster *file, const char *text)
{
    pxi_address address, line;
    for (uint32_t i = 0; i < file->n_lines; i++) {
        if (pxi_cluster_anchor (file->addresses[i]) == pxi_cluster_anchor (text))
            return true;
    }
    if (pxi_address_parse (text, &address, NULL) != PX_OK)
        return false;
    for (uint32_t i = 0; i < file->n_lines && i < PXI_SHORT_LIST_MAX; i++) {
        if (pxi_address_parse (file->addresses[i], &line, NULL) == PX_OK &&
            pxi_address_same (&line, &address))
            return true;
    }
    return false;
}

/* A daemon that takes only the key from a cluster file belongs to the file's cluster if it joins one of its lines.
 *
 * Temporary daemons, such as those of peer-up and --local, have a managed file or a plain key, and leave no last peers
 * in the home. Hosts and clusters may share a home. The first address stands for the cluster, since keys change. For a
 * daemon that joins nobody, its own port does. */
static void prepare_daemon (pxi_membership *membership, px_peer_options *options)
{
    char name[HOST_NAME_MAX + 1] = "", text[2 * PXI_CLUSTER_ADDRESS_SIZE];
    const char *first = options->join ? options->join[0] : NULL;
    pxi_cluster of_key;
    pxi_digest digest;
    const bool has_file =
        pxi_cluster_read (options->key, &of_key, NULL) == PX_OK || *membership->file.path;
    if (of_key.is_managed ||
        (!membership->is_used && first && of_key.n_lines && is_listed (&of_key, first)))
        membership->anchor = of_key.anchor;
    pxi_cluster_fini (&of_key);
    if (of_key.is_managed)
        return;
    if (membership->anchor == of_key.anchor)
        strcpy (membership->tags, of_key.tags);
    gethostname (name, HOST_NAME_MAX);
    const char *port = options->listen ? strrchr (options->listen, ':') : NULL;
    const char *cluster = first ? first : port;
    pxi_format (text, sizeof text, "%s %s", options->name ? options->name : name,
                cluster ? cluster : "");
    pxi_digest_bytes (text, strlen (text), &digest);
    const uint64_t id = pxi_digest_key (&digest);
    pxi_cluster_state_path ("removed", id, true, membership->removed.path);
    if (options->listen && first &&
        (pxi_cluster_state_path ("peers", id, has_file, membership->last.path) || has_file))
        keep_port (membership, options, id);
}

px_err pxi_membership_use (pxi_membership *membership, px_peer_options *options, char *why)
{
    *membership = (pxi_membership){.key = options->key, .n_told = pxi_names_count (options->join)};
    const px_err err = options->cluster ? use_file (membership, options, why) : PX_OK;
    if (err != PX_OK)
        return err;
    if (!membership->file.is_managed)
        membership->anchor = pxi_cluster_anchor (options->join ? options->join[0] : NULL);
    if (options->keep_joining && !options->guest && options->key)
        prepare_daemon (membership, options);
    return PX_OK;
}

uint32_t pxi_membership_expects (const pxi_membership *membership, uint32_t entry)
{
    return entry < membership->n_told ? 0 : membership->anchor;
}

void pxi_membership_restore (pxi_membership *membership, pxi_agent *agent)
{
    pxi_removed_hosts_read (&membership->removed, agent);
    pxi_last_peers_read (&membership->last, membership->anchor);
}

/* An address for --announce may work only from outside. */
int pxi_membership_publish (const pxi_membership *membership, const pxi_agent *agent)
{
    const pxi_agent_config *config = pxi_agent_configuration (agent);
    const char *listen = config->announce ? config->listen : pxi_agent_address (agent);
    char address[64];
    pxi_address own;
    if (!*membership->tags || pxi_listen_parse (listen, &own, NULL) != PX_OK)
        return -1;
    pxi_address_print (&own, address);
    return pxi_cluster_publish (membership->tags, address);
}

void pxi_membership_fini (pxi_membership *membership)
{
    pxi_cluster_fini (&membership->file);
}

static void log_unread (void *log, const char *warning)
{
    pxi_log (log, PX_LOG_WARNING, PXI_UNREAD_SCOPE, "%s", warning);
}

void pxi_membership_warn (const pxi_membership *membership, pxi_log_sink *log)
{
    const char *cluster = membership->file.path;
    pxi_unread_report_peer (*cluster ? cluster : NULL, membership->key, log_unread, log);
    if (membership->hidden[0])
        pxi_log (log, PX_LOG_WARNING, "cluster", "%s, so this peer has not joined a cluster",
                 membership->hidden);
    if (membership->taken_port && membership->is_second)
        pxi_log (log, PX_LOG_NOTICE, "cluster",
                 "another peer of the cluster already runs on this host, on port %u. This peer "
                 "listens on a random port; stop it if you do not want two peers on this host",
                 membership->taken_port);
    else if (membership->taken_port)
        pxi_log (log, PX_LOG_WARNING, "cluster",
                 "port %u, which %s lists for this host, is in use by another process, or needs "
                 "privileges. This peer listens on a random port "
                 "instead, so other peers can find it only after it has contacted one of them",
                 membership->taken_port, membership->file.path);
}

/* ---- making one ------------------------------------------------------------------------------- */

static uint16_t choose_port (void)
{
    uint64_t seed = pxi_system_seed ();
    for (uint32_t i = 0; i < PORT_TRIALS; i++) {
        uint16_t port = (uint16_t)(PORT_FIRST + (seed + i) % PORTS);
        if (is_free (4, port))
            return port;
    }
    return 0;
}

/* The addresses of a new file. */
typedef struct new_lines {
    char texts[OWN_MAX][64];
    const char *list[OWN_MAX + 1];
} new_lines;

static px_err fill_addresses (pxi_cluster *file, new_lines *lines, const char *listen, char *why)
{
    pxi_address wanted = {.kind = 4}, addresses[OWN_MAX] = {{0}};
    px_err err = listen ? pxi_listen_parse (listen, &wanted, why) : PX_OK;
    if (err == PX_OK && listen && !wanted.port)
        err = pxi_fail (PX_EADDRESS, why, "%.200s: a cluster file needs a port from 1 to 65535",
                        listen);
    if (err != PX_OK)
        return err;
    wanted.port = wanted.port ? wanted.port : choose_port ();
    addresses[0] = wanted;
    file->n_addresses = 1;
    if (pxi_address_is_wildcard (&wanted))
        file->n_addresses = pxi_own_list (&wanted, addresses, OWN_MAX);
    if (!file->n_addresses || !wanted.port)
        return pxi_fail (PX_EADDRESS, why,
                         "this host has no address that others can reach: connect it to a network, "
                         "or give an address, as in peerd --new-cluster --listen HOST:PORT");
    for (uint32_t i = 0; i < file->n_addresses; i++) {
        pxi_address_print (&addresses[i], lines->texts[i]);
        lines->list[i] = lines->texts[i];
    }
    file->addresses = lines->list;
    return PX_OK;
}

/* Name the cluster after its file: "lab" for "/etc/peerexec/lab.conf". */
static void fill_name (pxi_cluster *file)
{
    const char *slash = strrchr (file->path, '/'), *begin = slash ? slash + 1 : file->path;
    snprintf (file->name, sizeof file->name, "%.*s", PX_NAME_SIZE_MAX, begin);
    file->name[strcspn (file->name, ".")] = '\0';
}

/* The peers that announced themselves beside a removed file of the same name have another key. */
static void forget_announced (const char *path)
{
    char real_path[PATH_MAX];
    char **names =
        realpath (path, real_path) ? pxi_rendezvous_list (real_path, PXI_RENDEZVOUS_PEER) : NULL;
    for (char **name = names; name && *name; name++)
        pxi_rendezvous_set (real_path, PXI_RENDEZVOUS_PEER, *name, false);
    free (names);
}

px_err px_cluster_make (const char *cluster, const char *listen, char path[PX_PATH_SIZE],
                        char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    pxi_cluster file = {.n_addresses = 0};
    new_lines lines = {.list = {NULL}};
    if (!path)
        return pxi_fail (PX_EINVAL, why, "the argument that receives the path is NULL");
    if (pxi_cluster_find (cluster && cluster[0] ? cluster : NULL, file.path))
        return pxi_fail (PX_ESYSTEM, why,
                         "the cluster file %s already exists: run peerd without --new-cluster to "
                         "use it; remove it only if all hosts are to get a new key",
                         file.path);
    if (!file.path[0])
        return pxi_fail (
            PX_ESYSTEM, why,
            "cannot choose a directory for the cluster file: set HOME, or give a path");
    fill_name (&file);
    px_err err = fill_addresses (&file, &lines, listen, why);
    if (err == PX_OK)
        err = pxi_cluster_make_folder (file.path, why);
    if (err == PX_OK)
        err = pxi_key_make (file.path, why);
    if (err != PX_OK)
        return err;
    memcpy (path, file.path, sizeof file.path);
    err = pxi_cluster_add (&file, why);
    if (err != PX_OK)
        unlink (path);
    else
        forget_announced (path);
    return err;
}

/* ---- changing its key ------------------------------------------------------------------------- */

px_err px_cluster_find (const char *cluster, char path[PX_PATH_SIZE], char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    if (!path)
        return pxi_fail (PX_EINVAL, why, "the argument that receives the path is NULL");
    if (pxi_cluster_find (cluster && cluster[0] ? cluster : NULL, path))
        return PX_OK;
    return pxi_fail (PX_ESYSTEM, why,
                     "the cluster file %s does not exist: create it with 'peerd --new-cluster', or "
                     "copy it from a host of the cluster",
                     path[0] ? path : "of this user or this host");
}

px_err px_key_add (const char *path, char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    return path ? pxi_keyfile_add (path, why) : pxi_fail (PX_EINVAL, why, "the path is NULL");
}

px_err px_key_drop (const char *path, char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    return path ? pxi_keyfile_drop (path, why) : pxi_fail (PX_EINVAL, why, "the path is NULL");
}
