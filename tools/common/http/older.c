/* Peers of earlier releases answer with all that they do at this moment. What ran before is known only as far as
 * somebody has been looking. */
#include <stdlib.h>

#include "agent/failover/listing.h"
#include "base/number.h"
#include "common/http/cluster.h"
#include "wire/id.h"

enum { SAME_MS = 400 }; /* two answers may differ by this in when a run began */

static struct lane *find_running (const struct host *host, const struct bar *wanted)
{
    for (uint32_t i = 0; i < host->n_lanes; i++) {
        const struct lane *at = &host->lanes[i];
        const struct bar *last = at->n ? &at->bars[at->n - 1] : NULL;
        if (last && !last->end_ms && last->kind == wanted->kind && last->job == wanted->job &&
            last->begin_ms < wanted->begin_ms + SAME_MS &&
            wanted->begin_ms < last->begin_ms + SAME_MS)
            return &host->lanes[i];
    }
    return NULL;
}

static struct lane *find_free (const struct host *host)
{
    for (uint32_t i = 0; i < host->n_lanes; i++) {
        if (!host->lanes[i].n || host->lanes[i].bars[host->lanes[i].n - 1].end_ms)
            return &host->lanes[i];
    }
    return NULL;
}

/* n = 2 marks a bar that the answer has, until all are compared. */
static void compare (struct host *host, const struct bar *runs, uint32_t n, uint64_t now_ms)
{
    for (uint32_t i = 0; i < n; i++) {
        struct lane *at = find_running (host, &runs[i]);
        if (at)
            at->bars[at->n - 1].n = 2;
    }
    for (uint32_t i = 0; i < host->n_lanes; i++) {
        struct bar *last = host->lanes[i].n ? &host->lanes[i].bars[host->lanes[i].n - 1] : NULL;
        if (last && !last->end_ms && last->n != 2)
            last->end_ms = now_ms;
        if (last)
            last->n = 1;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct lane *at = find_running (host, &runs[i]) ? NULL : find_free (host);
        if (at)
            lane_add (at, &runs[i]);
    }
}

void older_take (struct cluster *cluster, struct host *host, const json_t *answer, uint64_t now_ms)
{
    const json_t *run;
    uint32_t n = 0;
    json_object_set_new (host->told, "jobs", pxi_listing_older (answer));
    uint32_t n_slots = (uint32_t)pxi_min (number_of (answer, "slots"), LANES_MAX);
    struct bar *runs = calloc (n_slots + 1, sizeof *runs);
    if (!runs || !lanes_resize (host, n_slots)) {
        free (runs);
        return;
    }
    for (size_t i = 0; (run = json_array_get (json_object_get (answer, "runs"), i)); i++) {
        char id[PXI_ID_SIZE];
        uint64_t age_ms = number_of (run, "age_ms");
        const pxi_job_id job = {strtoull (text_of (run, "job_origin"), NULL, 10),
                                strtoull (text_of (run, "job_number"), NULL, 10)};
        pxi_id_print (job, 0, id);
        const struct bar runs_now = {.kind = cluster_kind (cluster, text_of (run, "task")),
                                     .job = job_key (id),
                                     .begin_ms = now_ms - (age_ms < now_ms ? age_ms : now_ms),
                                     .n = 1};
        if (n < n_slots)
            runs[n++] = runs_now;
    }
    compare (host, runs, n, now_ms);
    free (runs);
}
