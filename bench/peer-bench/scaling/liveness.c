#include "peer-bench/scaling/liveness.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "agent/monitor/status.h"
#include "base/print.h"
#include "common/words.h"
#include "core/limits.h"

#define ANSWER_NS (5 * PXI_SECOND)

static void take_address (void *all, const char *address, const json_t *answer)
{
    const char *name = json_string_value (json_object_get (answer, "name"));
    member *found = name ? records_find (all, name) : NULL;
    if (found)
        pxi_format (found->address, sizeof found->address, "%s", address);
}

static pxi_status_question question_for (const struct asked *cluster, records *all)
{
    return (pxi_status_question){.key = cluster->key,
                                 .transport = cluster->transport,
                                 .timeout_ns = ANSWER_NS,
                                 .answer = take_address,
                                 .context = all};
}

void liveness_find (const struct asked *cluster, records *all)
{
    pxi_status_question question = question_for (cluster, all);
    question.addresses = cluster->join.items;
    question.n_addresses = cluster->join.n;
    question.is_any_enough = cluster->is_any_enough;
    question.reach = true;
    if (question.n_addresses && all->n_members)
        pxi_status_collect (&question, NULL, NULL, NULL);
}

const member *liveness_check (const struct asked *cluster, const host_order *from,
                              const host_choice *chosen)
{
    const uint32_t n = chosen->n_members;
    const member *lost = NULL;
    const char **addresses = zeroed (n + 1, sizeof (char *));
    records now = {.members = zeroed (n + 1, sizeof (member)), .n_members = n};
    pxi_status_question question = question_for (cluster, &now);
    question.addresses = addresses;
    for (uint32_t i = 0; i < n; i++) {
        now.members[i].unused = from->usable[i].unused;
        if (*from->usable[i].address)
            addresses[question.n_addresses++] = from->usable[i].address;
    }
    if (question.n_addresses)
        pxi_status_collect (&question, NULL, NULL, NULL);
    for (uint32_t i = 0; i < n; i++)
        lost = *from->usable[i].address && !*now.members[i].address ? &from->usable[i] : lost;
    records_fini (&now);
    free ((void *)addresses);
    return lost;
}
