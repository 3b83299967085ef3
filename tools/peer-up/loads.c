#include "peer-up/loads.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/print.h"
#include "core/limits.h"
#include "peer-up/waits.h"
#include "store/rendezvous.h"

enum { RUN_S = 5 }; /* for which a run's entry counts; it refreshes the entry every second */
#define NODE_NS (PXI_SECOND * 4 * PXI_LOAD_REFRESH_S) /* the same for a node */
#define EMPTY_NS (5 * PXI_SECOND) /* after which an empty entry means that the disk is full */

typedef struct entry {
    char name[NAME_MAX + 1];
    uint64_t changed_ns; /* time when its load was last seen to change */
} entry;

/* Two arrays with the same indices. */
static scaling_node *nodes;
static entry *entries;
static size_t n_nodes;

static void add_queued (scaling_view *to, const pxi_load *load)
{
    for (size_t i = 0; i < PXI_LOAD_SIZES_MAX; i++)
        pxi_load_add (to->queued, load->queued[i].each, load->queued[i].n);
}

/* On a full disk, an entry is empty. Its name still says whether tasks are queued. */
static void read_runs (const char *cluster, const char *kind, uint64_t n_unknown, scaling_view *to)
{
    char path[PATH_MAX], **names = pxi_rendezvous_list (cluster, kind);
    for (char **name = names; name && *name; name++) {
        pxi_load load = {.n_running = 1, .queued = {{.n = n_unknown}}};
        if (!pxi_rendezvous_is_fresh (cluster, kind, *name, RUN_S)) {
            if (!pxi_rendezvous_is_fresh (cluster, kind, *name, PXI_RENDEZVOUS_FRESH_S))
                pxi_rendezvous_set (cluster, kind, *name, false);
            continue;
        }
        pxi_rendezvous_path (cluster, kind, *name, path);
        pxi_load_read (path, &load);
        add_queued (to, &load);
        to->has_running |= load.n_running > 0;
    }
    free (names);
}

static void list_nodes (const char *cluster, uint64_t now_ns)
{
    char **names = pxi_rendezvous_list (cluster, PXI_RENDEZVOUS_NODE);
    for (char **name = names; name && *name; name++) {
        size_t i = 0;
        while (i < n_nodes && strcmp (entries[i].name, *name) != 0)
            i++;
        if (i < n_nodes)
            continue;
        n_nodes++;
        nodes = must_resize (nodes, n_nodes * sizeof *nodes);
        entries = must_resize (entries, n_nodes * sizeof *entries);
        nodes[i] = (scaling_node){.job = strtoull (*name, NULL, 10)};
        entries[i] = (entry){.changed_ns = now_ns};
        pxi_format (entries[i].name, sizeof entries[i].name, "%s", *name);
    }
    free (names);
}

/* A node that cannot write its load is taken to be busy and useful, for as long as its job lasts. */
static void read_node (const char *cluster, size_t i, bool has_job, uint64_t now_ns)
{
    char path[PATH_MAX];
    pxi_load *load = &nodes[i].load;
    const uint64_t serial = load->serial;
    pxi_rendezvous_path (cluster, PXI_RENDEZVOUS_NODE, entries[i].name, path);
    if (!load->has_left && pxi_load_read (path, load) && load->serial != serial)
        entries[i].changed_ns = now_ns;
    const uint64_t age_ns = now_ns - entries[i].changed_ns;
    if (!load->serial && age_ns >= EMPTY_NS)
        *load = (pxi_load){.capacity.cpus = 1, .used.cpus = 1, .n_finished = 1, .is_reached = true};
    nodes[i].is_live =
        load->capacity.cpus && !load->has_left && (age_ns < NODE_NS || (!load->serial && has_job));
}

/* A peer that was killed has left its address behind, at which every new run would look for it. */
static void remove_node (const char *cluster, size_t i)
{
    const char *address = strchr (entries[i].name, '-');
    if (address && !nodes[i].load.has_left)
        pxi_rendezvous_set (cluster, PXI_RENDEZVOUS_PEER, address + 1, false);
    pxi_rendezvous_set (cluster, PXI_RENDEZVOUS_NODE, entries[i].name, false);
    n_nodes--;
    nodes[i] = nodes[n_nodes];
    entries[i] = entries[n_nodes];
}

void loads_read (const char *cluster, scaling *allocations, scaling_view *view)
{
    *view = (scaling_view){.now_ns = pxi_clock_ns ()};
    read_runs (cluster, PXI_RENDEZVOUS_WANTED, 1, view);
    read_runs (cluster, PXI_RENDEZVOUS_SERVED, 0, view);
    list_nodes (cluster, view->now_ns);
    for (size_t i = n_nodes; i-- > 0;) {
        const allocation *in = scaling_find (allocations, nodes[i].job);
        read_node (cluster, i, in != NULL, view->now_ns);
        if (in && in->state == JOB_GONE) {
            nodes[i].is_live = false;
            entries[i].changed_ns = view->now_ns - NODE_NS;
        }
        if (nodes[i].is_live)
            add_queued (view, &nodes[i].load);
        else if (!in && nodes[i].load.capacity.cpus)
            remove_node (cluster, i);
    }
    view->nodes = nodes;
    view->n_nodes = n_nodes;
}
