/* An address stays until newer ones displace it: when hosts shut down in turn, the last one knows no peer. */
#include "api/last_peers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "agent/borders.h"
#include "agent/discovery.h"
#include "agent/loop.h"
#include "agent/monitor/monitor.h"
#include "base/file.h"
#include "base/text.h"
#include "net/transport.h"
#include "store/cluster.h"

#define ANCHOR "# anchor "

/* The file is an address list. A comment before an address has its anchor in hexadecimal. */
void pxi_last_peers_read (pxi_last_peers *last, uint32_t own_anchor)
{
    pxi_text file;
    uint32_t anchor = own_anchor;
    if (!*last->path || pxi_text_read (last->path, 1 << 16, &file, NULL) != PX_OK)
        return;
    for (char *rest = file.bytes, *line;
         last->n < PXI_LAST_PEERS_MAX && (line = strsep (&rest, "\n"));) {
        struct pxi_last_peer *peer = &last->all[last->n];
        bool is_numeric;
        if (strncmp (line, ANCHOR, strlen (ANCHOR)) == 0)
            anchor = (uint32_t)strtoul (line + strlen (ANCHOR), NULL, 16);
        peer->anchor = anchor;
        last->n += pxi_address_check (line, &is_numeric, NULL) == PX_OK && is_numeric &&
                   pxi_address_parse (line, &peer->address, NULL) == PX_OK;
    }
    pxi_text_free (&file);
}

void pxi_last_peers_join (const pxi_last_peers *last, pxi_agent *agent)
{
    char addresses[PXI_LAST_PEERS_MAX][64];
    const char *texts[PXI_LAST_PEERS_MAX];
    uint32_t anchors[PXI_LAST_PEERS_MAX];
    for (uint32_t i = 0; i < last->n; i++) {
        pxi_address_print (&last->all[i].address, addresses[i]);
        texts[i] = addresses[i];
        anchors[i] = last->all[i].anchor;
    }
    pxi_discovery_start (agent, texts, anchors, last->n, true);
}

static void add (pxi_last_peers *last, const pxi_peer_record *record)
{
    for (struct pxi_last_peer *known = last->all; known < last->all + last->n; known++) {
        if (!pxi_address_same (&known->address, &record->address))
            continue;
        last->is_changed |= known->anchor != record->anchor;
        known->anchor = record->anchor;
        return;
    }
    last->n += last->n < PXI_LAST_PEERS_MAX;
    memmove (last->all + 1, last->all, sizeof last->all - sizeof *last->all);
    last->all[0] = (struct pxi_last_peer){record->address, record->anchor};
    last->is_changed = true;
}

static void drop_removed (pxi_last_peers *last, const pxi_agent *agent)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < last->n; i++) {
        if (!pxi_borders_is_barred (agent, "", &last->all[i].address))
            last->all[n++] = last->all[i];
    }
    last->is_changed |= n != last->n;
    last->n = n;
}

/* On the loop's thread. */
static void read_members (pxi_agent *agent, void *last)
{
    uint32_t n, n_left = PXI_LAST_PEERS_MAX;
    pxi_peer_look *looks = pxi_members_read (agent, &n);
    for (const pxi_peer_look *look = looks; n-- && n_left; look++) {
        if (look->unresponsive || look->left || !look->record.address.kind ||
            look->record.flags & PXI_PEER_GUEST)
            continue;
        add (last, &look->record);
        n_left--;
    }
    free (looks);
    drop_removed (last, agent);
}

static bool write_file (const pxi_last_peers *last)
{
    pxi_new_file file;
    if (pxi_cluster_make_folder (last->path, NULL) != PX_OK ||
        !pxi_file_begin (&file, last->path, PXI_FILE_SYNCED | PXI_FILE_ANEW))
        return false;
    for (uint32_t i = 0; i < last->n; i++) {
        char address[64];
        pxi_address_print (&last->all[i].address, address);
        fprintf (file.file, ANCHOR "%08x\n%s\n", last->all[i].anchor, address);
    }
    return pxi_file_end (&file);
}

void pxi_last_peers_update (pxi_last_peers *last, pxi_agent *agent)
{
    if (!*last->path)
        return;
    pxi_agent_call (agent, read_members, last);
    last->is_changed = last->is_changed && !write_file (last);
    if (last->is_changed && !last->has_failed)
        pxi_log (pxi_agent_log (agent), PX_LOG_NOTICE, "cluster",
                 "cannot write %s: %s; after a restart, this peer may not find its present peers",
                 last->path, strerror (errno));
    last->has_failed = last->is_changed;
}
