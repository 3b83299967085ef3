/* The keys of a transport, also while it is open. Peers that have an older or newer copy of the key file take part as
 * long as they share one key with this one.
 *
 * The ROUTER has a listener for each key, behind the gate (gate.c). A key that was removed lets nobody in from then on.
 * Connections that it had let in have some time to make way for others: zmq_unbind () ends them. */
#include "net/transport.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include <zmq.h>

#include "base/clock.h"
#include "base/error.h"
#include "net/state.h"

#define INSIDE "ipc://@"
#define ENDS_NS (10 * PXI_SECOND) /* as for links over streams */

/* ---- listeners of the ROUTER ------------------------------------------------------------------ */

static pxi_served *find_inside (pxi_transport *transport, uint64_t key)
{
    for (uint32_t i = 0; i < PXI_SERVED_MAX; i++) {
        pxi_served *served = &transport->served[i];
        if (served->key == key && served->endpoint[0])
            return served;
    }
    return NULL;
}

static void stop (pxi_transport *transport, pxi_served *served)
{
    if (served->key)
        zmq_unbind (transport->router.socket, served->endpoint);
    *served = (pxi_served){.key = 0};
}

/* A free one, or that which ends next: keys are changed faster than connections end. */
static pxi_served *make_place (pxi_transport *transport)
{
    pxi_served *place = NULL;
    for (uint32_t i = 0; i < PXI_SERVED_MAX; i++) {
        pxi_served *served = &transport->served[i];
        if (!served->key)
            return served;
        if (served->ends_ns && (!place || served->ends_ns < place->ends_ns))
            place = served;
    }
    if (place)
        stop (transport, place);
    return place;
}

/* The name ends as that of a listener for peers of this host: a child of fork () closes both (inherited.c). */
static bool listen_inside (pxi_transport *transport, const pxi_cluster_key *key)
{
    pxi_served *served = make_place (transport);
    const char *colon = strrchr (transport->endpoint, ':');
    if (!served)
        return false;
    snprintf (served->endpoint, sizeof served->endpoint, INSIDE "peerexec-key-%016llx-%016llx/%.6s",
              (unsigned long long)key->id, (unsigned long long)pxi_system_seed (),
              colon ? colon : "");
    if (key->id)
        pxi_key_serve (key, transport->router.socket);
    if (zmq_bind (transport->router.socket, served->endpoint) != 0)
        return false;
    served->key = key->id;
    return true;
}

static void set_ways (pxi_transport *transport, const pxi_keys *keys)
{
    pxi_gate *gate = &transport->gate;
    gate->n_ways = keys->n;
    for (uint32_t i = 0; i < keys->n; i++)
        snprintf (gate->ways[i], sizeof gate->ways[i], "%s",
                  find_inside (transport, keys->all[i].id)->endpoint + strlen (INSIDE));
    uint64_t ends_ns = pxi_clock_ns () + ENDS_NS;
    for (uint32_t i = 0; i < PXI_SERVED_MAX; i++) {
        pxi_served *served = &transport->served[i];
        bool stays = pxi_keys_find (keys, served->key) < PXI_CLUSTER_KEYS_MAX;
        served->ends_ns = stays || !served->key ? 0 : served->ends_ns ? served->ends_ns : ends_ns;
    }
}

px_err pxi_rekey_serve (pxi_transport *transport, const pxi_keys *keys, char *why)
{
    static const pxi_keys none = {.n = 1}; /* a key of the id 0 */
    bool served = true;
    if (!transport->router.socket)
        return PX_OK;
    keys = keys->n ? keys : &none;
    for (uint32_t i = 0; i < keys->n && served; i++)
        served =
            find_inside (transport, keys->all[i].id) || listen_inside (transport, &keys->all[i]);
    if (!served)
        return pxi_fail (PX_ESYSTEM, why, "%s: cannot accept connections from peers: %s",
                         transport->endpoint, zmq_strerror (errno));
    set_ways (transport, keys);
    return PX_OK;
}

/* ---- links of ours ---------------------------------------------------------------------------- */

/* Let links with a removed key end. The next message opens another one, and answers may still come by the old one. */
static void end_dealers (pxi_transport *transport)
{
    uint64_t ends_ns = pxi_clock_ns () + ENDS_NS;
    PXI_LIST_EACH_OF (pxi_dealer, link, in_recent, &transport->recent) {
        bool stays = pxi_keys_find (&transport->keys, link->key) < PXI_CLUSTER_KEYS_MAX;
        if (link->source.socket && !link->ends_ns && !stays) {
            link->ends_ns = ends_ns;
            pxi_dealer_hide (transport, link);
            transport->n_ending++;
        }
    }
}

static void expire_dealers (pxi_transport *transport, uint64_t now_ns)
{
    PXI_LIST_EACH_OF_SAFE (pxi_dealer, link, in_recent, &transport->recent) {
        if (link->ends_ns && now_ns >= link->ends_ns)
            pxi_dealer_close (transport, link);
    }
}

/* ---- time ------------------------------------------------------------------------------------- */

bool pxi_rekey_waits (const pxi_transport *transport)
{
    bool waits = transport->n_ending > 0 || pxi_gate_waits (&transport->gate);
    for (uint32_t i = 0; i < PXI_SERVED_MAX; i++)
        waits |= transport->served[i].ends_ns != 0;
    return waits;
}

void pxi_rekey_expire (pxi_transport *transport, uint64_t now_ns)
{
    if (transport->n_ending)
        expire_dealers (transport, now_ns);
    for (uint32_t i = 0; i < PXI_SERVED_MAX; i++) {
        pxi_served *served = &transport->served[i];
        if (served->ends_ns && now_ns >= served->ends_ns)
            stop (transport, served);
    }
    if (pxi_gate_waits (&transport->gate))
        pxi_gate_expire (&transport->gate, now_ns);
}

/* ---- the file --------------------------------------------------------------------------------- */

/* The process may go to another directory later. */
static void remember (pxi_transport *transport, const char *path)
{
    pxi_key_file file = {.path = ""};
    if (stat (path, &file.status) != 0)
        return;
    bool is_whole = path[0] == '/' || !getcwd (file.path, sizeof file.path);
    size_t size = is_whole ? 0 : strlen (file.path), room = sizeof file.path - size;
    if (snprintf (file.path + size, room, is_whole ? "%s" : "/%s", path) < (int)room)
        transport->key_file = file;
}

px_err pxi_rekey_read (pxi_transport *transport, const char *path, pxi_keys *keys, char *why)
{
    char text[PX_WHY_SIZE];
    remember (transport, path);
    px_err err = pxi_keys_read (path, keys, why);
    if (err != PX_OK || !keys->all[0].exposed)
        return err;
    snprintf (text, sizeof text,
              "key file %.200s: other users can read it, and join the cluster with it: run chmod "
              "600 on it",
              path);
    pxi_notices_say (transport, PX_LOG_WARNING, text);
    return PX_OK;
}

static bool are_same (const pxi_keys *a, const pxi_keys *b)
{
    bool same = a->n == b->n;
    for (uint32_t i = 0; i < a->n && same; i++)
        same = a->all[i].id == b->all[i].id;
    return same;
}

static void say_changed (pxi_transport *transport, const char *path)
{
    char text[PX_WHY_SIZE];
    const pxi_keys *keys = &transport->keys;
    snprintf (text, sizeof text,
              "key file %.200s: this peer uses the key %.8s..., and accepts connections with any "
              "key in the file (%u in total)",
              path, keys->all[0].public_text, keys->n);
    pxi_notices_say (transport, PX_LOG_NOTICE, text);
}

static px_err use (pxi_transport *transport, const pxi_keys *keys, char *why)
{
    px_err err = pxi_rekey_serve (transport, keys, why);
    if (err != PX_OK)
        return err;
    err = pxi_stream_rekey (transport->stream, keys);
    if (err != PX_OK) {
        pxi_rekey_serve (transport, &transport->keys, NULL);
        return pxi_fail (err, why,
                         "%s: cannot switch to the new key: %s; this peer keeps using the old key",
                         transport->endpoint, px_err_text (err));
    }
    transport->keys = *keys;
    end_dealers (transport);
    pxi_wake_tick (transport, true);
    return PX_OK;
}

px_err pxi_transport_rekey (pxi_transport *transport, const char *path, char *why)
{
    pxi_keys keys;
    if (!transport->keys.n)
        return pxi_fail (PX_ECONFIG, why,
                         "key file %s: this peer was started without a key: restart it to use one",
                         path);
    px_err err = pxi_rekey_read (transport, path, &keys, why);
    if (err != PX_OK)
        return err;
    bool changed = !are_same (&keys, &transport->keys);
    err = changed ? use (transport, &keys, why) : PX_OK;
    pxi_keys_wipe (&keys);
    if (!changed || err != PX_OK)
        return err;
    say_changed (transport, path);
    if (transport->config.events.rekeyed)
        transport->config.events.rekeyed (transport->config.context);
    return err;
}

static bool is_unchanged (const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino && a->st_size == b->st_size &&
           a->st_mtim.tv_sec == b->st_mtim.tv_sec && a->st_mtim.tv_nsec == b->st_mtim.tv_nsec &&
           a->st_ctim.tv_sec == b->st_ctim.tv_sec && a->st_ctim.tv_nsec == b->st_ctim.tv_nsec;
}

void pxi_rekey_look (void *context)
{
    pxi_transport *transport = context;
    struct stat status;
    char why[PX_WHY_SIZE] = "";
    const pxi_key_file file = transport->key_file; /* reading it changes that */
    if (!file.path[0] || stat (file.path, &status) != 0 || is_unchanged (&status, &file.status))
        return;
    if (pxi_transport_rekey (transport, file.path, why) != PX_OK)
        pxi_notices_say (transport, PX_LOG_WARNING, why);
}
