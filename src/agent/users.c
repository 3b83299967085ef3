/* A user is the login name of the submitting process. The core knows it by a hash. */
#include "agent/users.h"

#include <pwd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/agent.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/number.h"
#include "wire/id.h"
#include "wire/text.h"

uint32_t pxi_users_id (const char *name, size_t size)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < size && i < PX_USER_SIZE - 1; i++)
        hash = pxi_mix64 (hash + (unsigned char)name[i]);
    return size ? (uint32_t)hash | 1 : 0;
}

/* Parse a decimal number such as 0.5, whatever the locale is. Return thousandths; 0 = malformed. */
static uint64_t read_weight (const char *text)
{
    const size_t n_whole = strspn (text, "0123456789");
    const char *decimals = text + n_whole + (text[n_whole] == '.');
    const size_t n_decimals = strspn (decimals, "0123456789");
    if (n_whole > 4 || n_decimals > 3 || decimals[n_decimals])
        return 0;
    uint64_t weight = strtoull (text, NULL, 10) * PXI_WEIGHT_ONE;
    for (uint64_t i = 0, unit = PXI_WEIGHT_ONE / 10; i < n_decimals; i++, unit /= 10)
        weight += (uint64_t)(decimals[i] - '0') * unit;
    return weight;
}

px_err pxi_users_read_weights (const char *const *shares, pxi_weights *weights, char *why)
{
    for (weights->n = 0; shares && *shares; shares++) {
        const char *equals = strrchr (*shares, '=');
        const uint64_t weight = equals && equals > *shares ? read_weight (equals + 1) : 0;
        if (!weight || weight > 1000 * PXI_WEIGHT_ONE)
            return pxi_fail (PX_EINVAL, why,
                             "invalid share '%.64s': expected USER=WEIGHT with a weight from 0.001 "
                             "to 1000, such as alice=2",
                             *shares);
        if (weights->n == PXI_WEIGHTS_MAX)
            return pxi_fail (PX_EINVAL, why,
                             "too many shares: at most %d USER=WEIGHT entries are allowed",
                             PXI_WEIGHTS_MAX);
        weights->all[weights->n++] =
            (pxi_weight){pxi_users_id (*shares, (size_t)(equals - *shares)), (uint32_t)weight};
    }
    return PX_OK;
}

/* /etc/passwd comes first: other databases load libraries into the application, and may wait for a server. */
void pxi_users_find_own (char name[PX_USER_SIZE])
{
    struct passwd entry, *found = NULL;
    char line[4096];
    FILE *file = fopen ("/etc/passwd", "re");
    while (file && fgetpwent_r (file, &entry, line, sizeof line, &found) == 0 &&
           entry.pw_uid != geteuid ())
        continue;
    if (file)
        fclose (file);
    if (!found)
        getpwuid_r (geteuid (), &entry, line, sizeof line, &found);
    if (found)
        pxi_text_clean (name, PX_USER_SIZE - 1, entry.pw_name, strlen (entry.pw_name));
    else
        snprintf (name, PX_USER_SIZE, "%u", (unsigned)geteuid ());
}

bool pxi_users_may_watch (const char *name)
{
    char own[PX_USER_SIZE];
    pxi_users_find_own (own);
    return geteuid () == 0 || strcmp (own, name) == 0;
}

static const char *name_of (const pxi_users *users, uint32_t id)
{
    for (uint32_t i = 0; i < pxi_min (users->n_known, PXI_USERS_MAX); i++) {
        if (users->known[i].id == id)
            return users->known[i].name;
    }
    return NULL;
}

void pxi_users_note (pxi_agent *agent, const char *name)
{
    pxi_users *users = agent->users;
    const uint32_t id = pxi_users_id (name, strlen (name));
    if (name_of (users, id))
        return;
    const uint32_t at = users->n_known++ % PXI_USERS_MAX;
    users->known[at].id = id;
    snprintf (users->known[at].name, PX_USER_SIZE, "%s", name);
}

static int by_use (const void *a, const void *b)
{
    const pxi_user_look *left = a, *right = b;
    return (left->used_ns < right->used_ns) - (left->used_ns > right->used_ns);
}

uint32_t pxi_users_read (const pxi_agent *agent, pxi_user_usage *usage, uint32_t n_max)
{
    pxi_user_look looks[PXI_USERS_MAX];
    uint32_t n = 0, n_looks = pxi_core_users (agent->core, pxi_clock_ns (), looks, PXI_USERS_MAX);
    qsort (looks, n_looks, sizeof *looks, by_use);
    for (uint32_t i = 0; i < n_looks && n < n_max; i++) {
        const char *name = name_of (agent->users, looks[i].user);
        if (!name || !looks[i].used_ns)
            continue;
        usage[n].look = looks[i];
        snprintf (usage[n++].name, PX_USER_SIZE, "%s", name);
    }
    return n;
}

const char *pxi_agent_user (const pxi_agent *agent)
{
    return agent->users->own;
}

/* A copy of all that px_peer_usage () reports. */
typedef struct all_usage {
    uint32_t n_users, n_jobs;
    pxi_user_usage rows[PXI_USERS_MAX + PXI_JOBS_MAX]; /* users, then jobs */
    pxi_job_id ids[PXI_JOBS_MAX];
} all_usage;

static void read_all (pxi_agent *agent, void *argument)
{
    all_usage *all = argument;
    all->n_users = pxi_users_read (agent, all->rows, PXI_USERS_MAX);
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!job->spec || all->n_jobs == PXI_JOBS_MAX)
            continue;
        pxi_user_usage *row = &all->rows[all->n_users + all->n_jobs];
        strcpy (row->name, job->user);
        row->look = (pxi_user_look){.n_active = (uint32_t)pxi_above (job->active, job->n_suspended),
                                    .n_suspended = job->n_suspended};
        all->ids[all->n_jobs++] = job->id;
    }
}

px_err pxi_agent_usage (pxi_agent *agent, px_usage_fn *told, void *context)
{
    all_usage *all = calloc (1, sizeof *all);
    if (!all)
        return PX_ENOMEM;
    pxi_agent_call (agent, read_all, all);
    for (uint32_t i = 0; i < all->n_users + all->n_jobs; i++) {
        char id[PXI_ID_SIZE];
        const pxi_user_usage *row = &all->rows[i];
        if (i >= all->n_users)
            pxi_id_print (all->ids[i - all->n_users], 0, id);
        told (context, &(px_usage){sizeof (px_usage), row->name, i < all->n_users ? NULL : id,
                                   row->look.n_active, row->look.n_suspended, row->look.used_ns});
    }
    free (all);
    return PX_OK;
}
