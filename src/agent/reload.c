/* New modules are asked for their tasks while the loop goes on, and it takes over everything in one step.
 *
 * Modules that were replaced stay for the jobs that use them. Once no job has done so for KEPT_NS, this peer takes no
 * further job of them, unless another peer brings the program. The modules that the peer was opened with stay in
 * memory, since other threads may look at them. */
#include "agent/reload.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "agent/ask.h"
#include "agent/host.h"
#include "agent/monitor/facts.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "agent/users.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/print.h"

#define LOOK_NS (10 * PXI_SECOND)
#define KEPT_NS (60 * PXI_SECOND)

struct wanted {
    char path[PATH_MAX]; /* absolute */
    uint64_t key;        /* digest of the file */
    char name[PXI_NAME_SIZE];
    pxi_module *module; /* NULL: this peer has it already */
};

struct change {
    const pxi_agent_config *config;
    struct wanted *modules;
    uint32_t n_modules;
    char *busy_file;
    char *facts;
    char *why;
    px_err err;
};

/* ---- the caller's thread: what can be wrong -------------------------------------------------- */

static px_err read_files (struct change *change, const char *const *paths)
{
    for (; paths && paths[change->n_modules]; change->n_modules++) {
        struct wanted *module = &change->modules[change->n_modules];
        const char *path = paths[change->n_modules];
        pxi_digest digest;
        if (!realpath (path, module->path) || pxi_digest_file (module->path, &digest) != PX_OK)
            return pxi_fail (PX_ENOMODULE, change->why, "cannot read the module %s: %s", path,
                             strerror (errno));
        module->key = pxi_digest_key (&digest);
    }
    return PX_OK;
}

static void find_known (pxi_agent *agent, void *argument)
{
    struct change *change = argument;
    for (uint32_t i = 0; i < change->n_modules; i++) {
        const pxi_module *module = pxi_programs_find (agent, change->modules[i].key);
        if (module)
            pxi_format (change->modules[i].name, PXI_NAME_SIZE, "%s", module->name);
    }
}

static px_err check_names (const struct change *change)
{
    for (uint32_t i = 0; i < change->n_modules; i++) {
        for (uint32_t j = 0; j < i; j++) {
            const struct wanted *a = &change->modules[j], *b = &change->modules[i];
            if (strcmp (a->name, b->name) == 0)
                return pxi_fail (
                    PX_EDUPLICATE, change->why,
                    "two modules are named '%s': %s and %s; load only one of them, or rename one",
                    a->name, a->path, b->path);
        }
    }
    return PX_OK;
}

static px_err ask_modules (pxi_agent *agent, struct change *change)
{
    px_err err = PX_OK;
    pxi_agent_call (agent, find_known, change);
    for (uint32_t i = 0; err == PX_OK && i < change->n_modules; i++) {
        struct wanted *module = &change->modules[i];
        if (module->name[0])
            continue;
        err = pxi_ask_program (&agent->program, module->path, &module->module, change->why);
        if (err == PX_OK)
            pxi_format (module->name, sizeof module->name, "%s", module->module->name);
    }
    return err == PX_OK ? check_names (change) : err;
}

static px_err prepare (pxi_agent *agent, struct change *change, const char *const *paths)
{
    uint32_t n = 0;
    while (agent->config.executor && paths && paths[n])
        n++;
    if (n > PXI_MODULES_MAX)
        return pxi_fail (PX_EFULL, change->why, "too many modules: a peer can load at most %d",
                         PXI_MODULES_MAX);
    pxi_agent_config measured = *change->config;
    measured.slots = agent->config.slots;
    change->facts = pxi_facts_new (&measured);
    change->modules = calloc (n + 1, sizeof *change->modules);
    change->busy_file = change->config->busy_file ? strdup (change->config->busy_file) : NULL;
    if (!change->facts || !change->modules || (change->config->busy_file && !change->busy_file))
        return pxi_fail (PX_ENOMEM, change->why, "%s", px_err_text (PX_ENOMEM));
    if (!n)
        return PX_OK;
    px_err err = read_files (change, paths);
    return err == PX_OK ? ask_modules (agent, change) : err;
}

/* ---- the loop: taking over ------------------------------------------------------------------- */

static bool is_wanted (const struct change *change, uint64_t key)
{
    bool found = false;
    for (uint32_t i = 0; i < change->n_modules; i++)
        found |= change->modules[i].key == key;
    return found;
}

static void begin_retiring (pxi_agent *agent, uint64_t key)
{
    pxi_retired *retired = agent->retiring->all;
    for (uint32_t i = 0; i < PXI_RETIRED_MAX; i++) {
        if (agent->retiring->all[i].key == key)
            return;
        retired =
            agent->retiring->all[i].used_ns < retired->used_ns ? &agent->retiring->all[i] : retired;
    }
    *retired = (pxi_retired){key, pxi_clock_ns ()};
}

/* Forget modules that were replaced, once no job has used them for a while. */
static void retire (pxi_agent *agent, void *unused)
{
    uint64_t now_ns = pxi_clock_ns ();
    bool any = false;
    for (uint32_t i = 0; i < PXI_RETIRED_MAX; i++) {
        pxi_retired *retired = &agent->retiring->all[i];
        if (!retired->key)
            continue;
        if (pxi_programs_is_used (agent, retired->key))
            retired->used_ns = now_ns;
        bool over = now_ns - retired->used_ns >= KEPT_NS;
        if (over) {
            pxi_programs_forget (agent, retired->key);
            *retired = (pxi_retired){0};
        }
        any |= !over;
    }
    if (any)
        pxi_agent_alarm_set (agent, &agent->retiring->alarm, retire, agent, now_ns + LOOK_NS);
}

static void take_modules (pxi_agent *agent, struct change *change)
{
    for (uint32_t i = 0; i < pxi_registry_size (agent->registry); i++) {
        const pxi_module *module = pxi_registry_at (agent->registry, i);
        if (!is_wanted (change, module->key))
            begin_retiring (agent, module->key);
    }
    for (const pxi_module *at = NULL; (at = pxi_programs_next (agent, at, true));) {
        if (!is_wanted (change, at->key))
            begin_retiring (agent, at->key);
    }
    for (uint32_t i = 0; i < change->n_modules; i++) {
        struct wanted *module = &change->modules[i];
        for (uint32_t j = 0; j < PXI_RETIRED_MAX; j++) {
            if (agent->retiring->all[j].key == module->key)
                agent->retiring->all[j] = (pxi_retired){0};
        }
        if (module->module)
            pxi_log (&agent->log, PX_LOG_NOTICE, "module",
                     "new jobs use this version of the module '%s': %s", module->name,
                     module->path);
        pxi_programs_add (agent, module->key, &module->module);
    }
    pxi_agent_alarm_after (agent, &agent->retiring->alarm, retire, agent, LOOK_NS);
}

static px_err take_key (pxi_agent *agent, const pxi_agent_config *config, char *why)
{
    if (agent->config.key)
        return pxi_transport_rekey (agent->transport, agent->config.key, why);
    if (config->key)
        pxi_log (&agent->log, PX_LOG_WARNING, "key",
                 "this peer needs a restart to use the key file %s, because it was started without "
                 "a key",
                 config->key);
    return PX_OK;
}

static void take_over (pxi_agent *agent, void *argument)
{
    struct change *change = argument;
    const pxi_agent_config *config = change->config;
    change->err = take_key (agent, config, change->why); /* nothing else can fail */
    if (change->err != PX_OK)
        return;
    const char *busy_file = agent->config.busy_file;
    agent->config.busy_file = change->busy_file;
    change->busy_file = (char *)busy_file;
    agent->config.load_max = config->load_max;
    pxi_core_limit_jobs (agent->core, (uint32_t)pxi_limits_of (config).job_memory_mib);
    pxi_weights *weights = &agent->users->weights;
    pxi_users_read_weights (config->shares, weights, NULL); /* checked */
    pxi_core_use_weights (agent->core, weights->all, weights->n);
    agent->program.limits = pxi_limits_of (config);
    agent->log.level = config->log_level;
    pxi_mail_trace (agent);
    char *facts = agent->facts;
    pxi_facts_set_devices (change->facts, pxi_facts_devices (facts));
    agent->facts = change->facts;
    change->facts = facts;
    pxi_core_use_facts (agent->core, agent->facts);
    if (agent->config.executor)
        take_modules (agent, change);
    pxi_host_look (agent);
}

px_err pxi_agent_reload (pxi_agent *agent, const pxi_agent_config *config,
                         const char *const *modules, char *why)
{
    struct change change = {.config = config, .why = why};
    px_err err = prepare (agent, &change, modules);
    if (err == PX_OK) {
        pxi_agent_call (agent, take_over, &change);
        err = change.err;
    }
    for (uint32_t i = 0; change.modules && i < change.n_modules; i++)
        pxi_module_free (&change.modules[i].module);
    free (change.modules);
    free (change.busy_file);
    free (change.facts);
    return err;
}
