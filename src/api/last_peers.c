/* An address stays until newer ones displace it: when hosts shut down in turn, the last one knows no peer. */
#include "api/last_peers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/discovery.h"
#include "agent/loop.h"
#include "agent/monitor/monitor.h"
#include "base/file.h"
#include "base/print.h"
#include "base/text.h"
#include "store/cluster.h"

void pxi_last_peers_join (pxi_last_peers *last, pxi_agent *agent)
{
    const char *texts[PXI_LAST_PEERS_MAX];
    pxi_text file;
    uint32_t n = 0;
    if (pxi_text_read (last->path, 1 << 16, &file, NULL) != PX_OK)
        return;
    for (char *rest = file.bytes, *line; n < PXI_LAST_PEERS_MAX && (line = strsep (&rest, "\n"));) {
        bool is_numeric;
        if (pxi_address_check (line, &is_numeric, NULL) != PX_OK || !is_numeric)
            continue;
        pxi_format (last->addresses[n], sizeof *last->addresses, "%s", line);
        texts[n] = last->addresses[n];
        n++;
    }
    pxi_text_free (&file);
    pxi_discovery_start (agent, texts, n, true);
}

static void add (pxi_last_peers *last, const pxi_address *address)
{
    char text[64];
    pxi_address_print (address, text);
    for (uint32_t i = 0; i < PXI_LAST_PEERS_MAX; i++) {
        if (!strcmp (last->addresses[i], text))
            return;
    }
    memmove (last->addresses + 1, last->addresses, sizeof last->addresses - sizeof text);
    strcpy (last->addresses[0], text);
    last->is_changed = true;
}

/* On the loop's thread. */
static void add_members (pxi_agent *agent, void *last)
{
    uint32_t n, n_left = PXI_LAST_PEERS_MAX;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (const pxi_peer_look *look = looks; n-- && n_left; look++) {
        if (look->unresponsive || look->left || !look->record.address.kind ||
            look->record.flags & PXI_PEER_GUEST)
            continue;
        add (last, &look->record.address);
        n_left--;
    }
    free (looks);
}

static bool write_file (const pxi_last_peers *last)
{
    pxi_new_file file;
    if (pxi_cluster_make_folder (last->path, NULL) != PX_OK ||
        !pxi_file_begin (&file, last->path, PXI_FILE_SYNCED | PXI_FILE_ANEW))
        return false;
    for (uint32_t i = 0; i < PXI_LAST_PEERS_MAX && *last->addresses[i]; i++)
        fprintf (file.file, "%s\n", last->addresses[i]);
    return pxi_file_end (&file);
}

void pxi_last_peers_update (pxi_last_peers *last, pxi_agent *agent)
{
    if (!*last->path)
        return;
    pxi_agent_call (agent, add_members, last);
    last->is_changed = last->is_changed && !write_file (last);
    if (last->is_changed && !last->has_failed)
        pxi_log (pxi_agent_log (agent), PX_LOG_NOTICE, "cluster",
                 "cannot write %s: %s; after a restart, this peer may not find its present peers",
                 last->path, strerror (errno));
    last->has_failed = last->is_changed;
}
