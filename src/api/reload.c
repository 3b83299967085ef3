/* Other options for a peer that is open. All that can be wrong is found here, in the caller's thread, while the peer
 * goes on; then its loop takes over everything in one step. */
#include <peerexec/service.h>

#include "agent/borders.h"
#include "agent/reload.h"
#include "api/bundle.h"
#include "api/cluster.h"
#include "api/keep.h"
#include "api/peer.h"
#include "api/presence.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/names.h"
#include "module/files.h"
#include "module/registry.h"
#include "net/search.h"
#include "store/unread.h"

/* Reload with bundles in place of modules that have private libraries, so that they get the keys of a fresh start. */
static px_err reload_bundled (pxi_agent *agent, const pxi_agent_config *config,
                              const char *const *modules, char *why)
{
    /* with one too many, which the agent reports */
    const char *paths[PXI_MODULES_MAX + 2] = {0};
    pxi_files *files[PXI_MODULES_MAX + 1] = {0};
    px_err err = PX_OK;
    uint32_t n = 0;
    for (; err == PX_OK && modules && modules[n] && n <= PXI_MODULES_MAX; n++) {
        if (pxi_agent_configuration (agent)->executor)
            err = pxi_bundle_prepare (modules[n], &files[n], why);
        paths[n] = files[n] ? files[n]->bundle : modules[n];
    }
    if (err == PX_OK)
        err = pxi_agent_reload (agent, config, paths, why);
    while (n)
        pxi_files_free (&files[--n]);
    return err;
}

/* Return whether the peer is no longer told to join the address that its anchor stands for. */
static bool is_moved (uint32_t anchor, const pxi_membership *membership, const char *const *join)
{
    for (uint32_t i = 0; i < membership->n_told; i++) {
        if (pxi_cluster_anchor (join[i]) == anchor)
            return false;
    }
    return anchor != PXI_ANCHOR_NONE;
}

/* Return false if the peer has to keep its anchor. */
static bool change_anchor (pxi_agent *agent, const pxi_membership *membership,
                           const char *const *join)
{
    const bool moves = is_moved (pxi_agent_anchor (agent), membership, join);
    if (!pxi_agent_set_anchor (agent, membership->anchor, moves)) {
        pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, "cluster",
                 "the first address to join has changed, but this peer keeps its addresses, "
                 "because it shares jobs with its present cluster: reload it again when they have "
                 "ended, or restart it");
        return false;
    }
    if (moves)
        pxi_log (pxi_agent_log (agent), PX_LOG_NOTICE, "cluster",
                 "the first address to join has changed, so this peer has left its cluster");
    return true;
}

/* The addresses have been checked. Each anchor has its own files, and so its own presence. That begins last, since it
 * takes over some texts of `join`. */
static void change_joins (px_peer *peer, pxi_membership *membership, const char *const *join)
{
    pxi_agent *agent = peer->agent;
    const bool stays = pxi_agent_configuration (agent)->keep_joining;
    const bool is_new = stays && membership->anchor != pxi_agent_anchor (agent);
    const bool is_searched = pxi_names_count (join) > PXI_SHORT_LIST_MAX;
    if (is_new && !change_anchor (agent, membership, join))
        return;
    if (is_new) {
        membership->is_announced = pxi_presence_is_announced (peer->presence);
        pxi_presence_end (&peer->presence);
        pxi_membership_restore (membership, agent);
    }
    if (stays)
        pxi_agent_keep_only (agent, join, is_searched ? 0 : membership->n_told);
    pxi_keep_joining (agent, membership, join, NULL);
    if (is_new)
        peer->presence = pxi_presence_begin (agent, membership);
    pxi_descriptor_close (peer->published);
    peer->published = pxi_membership_publish (membership, agent);
}

static px_err reload (px_peer *peer, px_peer_options *options, char *why)
{
    pxi_agent *agent = peer->agent;
    pxi_membership membership;
    pxi_agent_config config;
    /* The port of the cluster file is taken, by this very peer. */
    options->listen = pxi_agent_address (agent);
    px_err err = pxi_membership_use (&membership, options, why);
    if (err == PX_OK)
        err = pxi_options_use (options, pxi_agent_configuration (agent)->name, &config, why);
    if (err == PX_OK)
        err = pxi_options_check_joins (options, why);
    if (err == PX_OK)
        err = reload_bundled (agent, &config, options->modules, why);
    if (err == PX_OK) {
        pxi_membership_warn (&membership, pxi_agent_log (agent));
        if (membership.file.detect_ns == config.detect_ns &&
            config.detect_ns != pxi_agent_configuration (agent)->detect_ns)
            pxi_log (pxi_agent_log (agent), PX_LOG_WARNING, PXI_UNREAD_SCOPE,
                     "%s: restart this peer to apply the new value of 'detect-ms'",
                     membership.file.path);
        change_joins (peer, &membership, options->join);
    }
    pxi_membership_fini (&membership);
    return err;
}

px_err px_peer_reload (px_peer *peer, const px_peer_options *given, char why[PX_WHY_SIZE])
{
    PXI_KEEP_ERRNO;
    px_peer_options options;
    if (why)
        why[0] = '\0';
    if (!peer || !given)
        return pxi_fail (PX_EINVAL, why, "the peer or the options are NULL");
    if (!pxi_agent_is_here (peer->agent))
        return pxi_fail (PX_ESTATE, why,
                         "a peer cannot be used after fork (): it belongs to the parent process; "
                         "open a new peer in the child");
    px_err err = pxi_options_copy (given, &options, why);
    return err == PX_OK ? reload (peer, &options, why) : err;
}

int px_peer_is_removed (const px_peer *peer)
{
    return peer && pxi_agent_is_removed (peer->agent);
}

void px_peer_describe (px_peer *peer)
{
    PXI_KEEP_ERRNO;
    if (peer && pxi_agent_is_here (peer->agent))
        pxi_agent_describe (peer->agent);
}
