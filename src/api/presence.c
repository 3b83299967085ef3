/* A thread polls the directory: a network file system reports no changes, and may block. The pause grows with the age
 * of the peer, so the hosts of `peer-run -S` are used as soon as they are up. */
#include "api/presence.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/borders.h"
#include "api/demand.h"
#include "base/names.h"
#include "base/number.h"
#include "base/print.h"
#include "base/thread.h"
#include "net/transport.h"
#include "store/rendezvous.h"

enum {
    PAUSE_PART = 16, /* of the peer's age */
    STALE_S = 3600,  /* of the entry of a peerd that was killed */
    /* Joins in one round. A newcomer joins those that were there before, so a peerd only needs to find those that
     * started at the same time. */
    JOINS_OF_MEMBER = 2,
    JOINS_OF_GUEST = 32,
};
#define PAUSE_MIN_NS (5 * PXI_MS)
#define ANSWER_NS (10 * PXI_SECOND) /* for which a host that was joined counts as starting */
#define REFRESH_NS (300 * PXI_SECOND)

struct pxi_presence {
    pxi_agent *agent;
    pxi_last_peers last;
    pxi_removed_hosts removed;
    char cluster[PATH_MAX];                   /* "" = it has no rendezvous directory */
    char announced[PXI_CLUSTER_ADDRESS_SIZE]; /* "" = nothing */
    char **known;                             /* addresses that were joined or skipped */
    bool is_managed, is_announced, is_node, is_ending;
    pxi_published published;
    uint64_t refreshed_ns,
        answered_ns; /* the latter: when the last one that was joined will have answered */
    pthread_t thread;
    pthread_mutex_t lock; /* protects is_ending */
    pthread_cond_t changed;
};

static bool contains (char *const *names, const char *name)
{
    return names && pxi_names_find ((const char *const *)names, name) >= 0;
}

/* A guest leaves the rest for its next round. */
static void join_new (pxi_presence *of)
{
    char **listed = pxi_rendezvous_list (of->cluster, PXI_RENDEZVOUS_PEER), **kept = listed;
    const bool is_member = pxi_agent_configuration (of->agent)->keep_joining;
    unsigned n_left = is_member ? JOINS_OF_MEMBER : JOINS_OF_GUEST;
    if (!listed)
        return;
    for (char **name = listed; *name; name++) {
        pxi_address address;
        const bool is_new = !contains (of->known, *name) && strcmp (*name, of->announced) != 0;
        if (!is_new || n_left || is_member)
            *kept++ = *name;
        if (is_new && n_left && pxi_address_parse (*name, &address, NULL) == PX_OK) {
            pxi_agent_join (of->agent, &address, pxi_agent_anchor (of->agent));
            of->answered_ns = pxi_clock_ns () + ANSWER_NS;
            n_left--;
        }
    }
    *kept = NULL;
    free (of->known);
    of->known = listed;
}

/* The address of a host may change. */
static void announce (pxi_presence *of)
{
    const char *address = pxi_agent_address (of->agent), *scheme = strstr (address, "://");
    address = scheme ? scheme + strlen ("://") : address;
    if (!strcmp (address, of->announced) && pxi_clock_ns () - of->refreshed_ns < REFRESH_NS)
        return;
    if (of->announced[0] && strcmp (address, of->announced))
        pxi_rendezvous_set (of->cluster, PXI_RENDEZVOUS_PEER, of->announced, false);
    pxi_format (of->announced, sizeof of->announced, "%s", address);
    pxi_rendezvous_set (of->cluster, PXI_RENDEZVOUS_PEER, of->announced, true);
    of->refreshed_ns = pxi_clock_ns ();
}

static void remove_stale (const pxi_presence *of)
{
    for (char **name = of->known; name && *name; name++) {
        if (!pxi_rendezvous_is_fresh (of->cluster, PXI_RENDEZVOUS_PEER, *name, STALE_S))
            pxi_rendezvous_set (of->cluster, PXI_RENDEZVOUS_PEER, *name, false);
    }
}

static void save (pxi_presence *of)
{
    pxi_last_peers_update (&of->last, of->agent);
    pxi_removed_hosts_update (&of->removed, of->agent);
}

/* peer-up announces a host before it stops saying that hosts are starting, so this reads in the opposite order. */
static void update (pxi_presence *of)
{
    save (of);
    if (!*of->cluster)
        return;
    const bool is_starting =
        of->is_managed &&
        pxi_rendezvous_is_fresh (of->cluster, PXI_RENDEZVOUS_STARTING, "", PXI_RENDEZVOUS_FRESH_S);
    if (of->is_announced)
        announce (of);
    if (of->is_node)
        pxi_demand_of_node (&of->published, of->agent, of->cluster, of->announced);
    join_new (of);
    if (!of->is_managed)
        return;
    const bool is_joining =
        pxi_clock_ns () < of->answered_ns && pxi_agent_others (of->agent, &(px_peer_other){0}, 0) <
                                                 pxi_names_count ((const char *const *)of->known);
    pxi_demand_of_run (&of->published, of->agent, of->cluster, is_starting || is_joining);
}

static void *watch (void *argument)
{
    pxi_presence *of = argument;
    const uint64_t began_ns = pxi_clock_ns ();
    pthread_mutex_lock (&of->lock);
    while (!of->is_ending) {
        const uint64_t now_ns = pxi_clock_ns ();
        const uint64_t pause_ns =
            pxi_min (PAUSE_MIN_NS + (now_ns - began_ns) / PAUSE_PART, PXI_SECOND);
        if (pxi_wait (&of->lock, &of->changed, now_ns + pause_ns))
            continue;
        pthread_mutex_unlock (&of->lock);
        update (of);
        pthread_mutex_lock (&of->lock);
    }
    pthread_mutex_unlock (&of->lock);
    return NULL;
}

static void presence_free (pxi_presence *of)
{
    if (of->announced[0])
        pxi_rendezvous_set (of->cluster, PXI_RENDEZVOUS_PEER, of->announced, false);
    pxi_demand_withdraw (&of->published, of->agent);
    pthread_cond_destroy (&of->changed);
    pthread_mutex_destroy (&of->lock);
    free (of->known);
    free (of);
}

pxi_presence *pxi_presence_begin (pxi_agent *agent, pxi_membership *membership)
{
    char directory[PATH_MAX];
    pxi_rendezvous_path (membership->file.real_path, "", "", directory);
    if (membership->is_used && membership->is_announced)
        mkdir (directory, 0700);
    const bool has_directory = membership->is_used && access (directory, R_OK) == 0;
    const bool has_files = *membership->last.path || *membership->removed.path;
    pxi_presence *made = has_directory || has_files ? calloc (1, sizeof *made) : NULL;
    if (!made)
        return NULL;
    made->agent = agent;
    made->answered_ns = pxi_clock_ns () + ANSWER_NS;
    made->last = membership->last;
    made->removed = membership->removed;
    strcpy (made->cluster, has_directory ? membership->file.real_path : "");
    made->is_managed =
        membership->file.is_managed && !pxi_agent_configuration (agent)->keep_joining;
    made->is_announced = has_directory && membership->is_announced;
    made->is_node = membership->file.is_managed && membership->is_announced;
    made->known = membership->file.announced;
    membership->file.announced = NULL;
    pxi_wait_init (&made->lock, &made->changed);
    if (made->is_announced)
        remove_stale (made);
    update (made);
    if (pxi_background_start (&made->thread, watch, made) == 0)
        return made;
    presence_free (made);
    return NULL;
}

bool pxi_presence_is_announced (const pxi_presence *presence)
{
    return presence && presence->is_announced;
}

void pxi_presence_end (pxi_presence **presence)
{
    pxi_presence *of = *presence;
    if (!of)
        return;
    *presence = NULL;
    pthread_mutex_lock (&of->lock);
    of->is_ending = true;
    pthread_cond_signal (&of->changed);
    pthread_mutex_unlock (&of->lock);
    pthread_join (of->thread, NULL);
    save (of);
    presence_free (of);
}
