/* Other options for a peer that is open. All that can be wrong is found here, in the caller's thread, while the peer
 * goes on; then its loop takes over everything in one step. */
#include <peerexec/service.h>

#include "agent/reload.h"
#include "api/bundle.h"
#include "api/cluster.h"
#include "api/keep.h"
#include "api/peer.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "module/files.h"
#include "module/registry.h"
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
        pxi_keep_joining (agent, options->join, NULL); /* has been checked */
        pxi_descriptor_close (peer->published);
        peer->published = pxi_membership_publish (&membership, agent);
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

void px_peer_describe (px_peer *peer)
{
    PXI_KEEP_ERRNO;
    if (peer && pxi_agent_is_here (peer->agent))
        pxi_agent_describe (peer->agent);
}
