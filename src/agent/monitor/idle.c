/* Adds the facts that only the agent has to the causes of idle slots, and sums those for --px-report. */
#include "agent/monitor/idle.h"

#include <stdlib.h>

#include "agent/description.h"
#include "agent/event_loop.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/monitor/state.h"
#include "agent/root.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/cgroup.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"

#define SAMPLE_NS (10 * PXI_MS)
enum { REPORTED_PERCENT_MIN = 3 };

/* Slots, summed over samples. The loop writes them, and any thread may read them. */
typedef struct pxi_idle_totals {
    pxi_agent_alarm alarm;
    _Atomic uint64_t slots[PXI_IDLE_CAUSES], n_slots;
} pxi_idle_totals;

static void add_lane (pxi_opened *to, const pxi_lane *lane, uint32_t n_kinds)
{
    if (!atomic_load (&lane->is_used))
        return;
    for (uint32_t kind = 0; kind < n_kinds && kind < PXI_KINDS_MAX; kind++) {
        to->known += atomic_load (&lane->kinds[kind].known);
        to->done += atomic_load (&lane->kinds[kind].done);
    }
}

pxi_opened pxi_idle_count_opened (const pxi_agent *agent, pxi_job_id job)
{
    pxi_opened sum = {.number = -1};
    PXI_LIST_EACH_OF (const pxi_sheet, sheet, in_agent, &agent->look->sheets.all) {
        if (!pxi_same_job (sheet->job, job))
            continue;
        for (uint32_t i = 0; i < sheet->n_lanes; i++)
            add_lane (&sum, &sheet->table->lanes[i], sheet->n_names);
        const uint32_t n_numbers = atomic_load (&sheet->table->n_numbers);
        if (n_numbers && n_numbers <= PXI_NUMBERS_MAX)
            sum.number = atomic_load (&sheet->table->numbers[n_numbers - 1].number);
    }
    return sum;
}

/* The core never hears of a branch whose number is 0, nor of the units that a root task reports but has not added yet.
 * Spawned subtasks are counted only when they end. */
static pxi_idle_hints hints_of (pxi_agent *agent, pxi_job_id id)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    const pxi_opened opened = pxi_idle_count_opened (agent, id);
    const uint64_t n_open = pxi_above (opened.known, opened.done);
    const uint64_t n_running = pxi_core_running (agent->core, id);
    const bool has_more = n_open > n_running;
    const pxi_task_counts *units = job && job->description ? &job->description->counts : NULL;
    const bool has_more_units =
        units && pxi_above (units->known, units->done) > pxi_max (n_open, n_running);
    const bool is_at_number =
        opened.number ? has_more_units && n_running >= (uint32_t)opened.number : has_more;
    const px_idle_cause told = job && job->root ? job->root->idle_cause : PX_IDLE_NONE;
    return (pxi_idle_hints){.held = !told && is_at_number ? PX_IDLE_NUMBER : told,
                            .is_exhausted = n_open && !has_more,
                            .is_saturated = agent->loop->is_saturated,
                            .deferred = job && job->root ? pxi_questions_deferred (agent, job->root)
                                                         : (pxi_stall){0}};
}

uint64_t pxi_idle_count_started (pxi_agent *agent, pxi_job_id job)
{
    const pxi_idle_hints hints = hints_of (agent, job);
    return pxi_above (pxi_core_running (agent->core, job),
                      pxi_core_idle (agent->core, pxi_clock_ns (), job, &hints).n_unstarted);
}

/* ---- why a job is not faster ------------------------------------------------------------------ */

static pxi_holdup find_holdup (pxi_agent *agent, pxi_job_id job, pxi_idle_hints *hints)
{
    *hints = hints_of (agent, job);
    hints->n_cpus = agent->config.guest ? pxi_processors () : 0;
    return pxi_core_job_holdup (agent->core, pxi_clock_ns (), job, hints);
}

/* A part of the job speaks for the whole if only that part has tasks that wait. The core counts only the few subtasks
 * that a submitter has handed over, so a job that reports its own units gets its own count. */
void pxi_idle_describe (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to)
{
    pxi_idle_hints hints, part_hints;
    pxi_job_id id = job->id;
    pxi_holdup holdup = find_holdup (agent, id, &hints);
    PXI_LIST_EACH_OF (const pxi_agent_job, part, in_agent, &agent->all_jobs) {
        if (part == job || pxi_holdup_needs_slots (&holdup) || !pxi_jobs_is_within (part, job))
            continue;
        const pxi_holdup found = find_holdup (agent, part->id, &part_hints);
        if (pxi_holdup_needs_slots (&found) || found.code == PXI_HOLDUP_AWAY) {
            holdup = found;
            hints = part_hints;
            id = part->id;
        }
    }
    if (holdup.code == PXI_HOLDUP_WAITING && to->is_reported && to->queued) {
        holdup.code = PXI_HOLDUP_QUEUED;
        holdup.n = to->queued;
    }
    char text[sizeof to->why];
    pxi_holdup_print (&holdup, text, sizeof text);
    pxi_description_line (to->why, sizeof to->why, text);
    uint64_t busy[PXI_DESCRIBED_MAX] = {agent->id};
    uint32_t n_busy = holdup.cause == PXI_IDLE_OTHER_JOBS || holdup.cause == PXI_IDLE_OTHER_USER;
    if (holdup.cause == PX_IDLE_BUSY || holdup.more_cause == PX_IDLE_BUSY)
        n_busy =
            pxi_core_busy_peers (agent->core, pxi_clock_ns (), id, &hints, busy, PXI_DESCRIBED_MAX);
    for (uint32_t i = 0; i < n_busy; i++)
        pxi_description_line (to->busy[i], sizeof to->busy[i], pxi_mail_name (agent, busy[i]));
}

void pxi_idle_explain_job (pxi_agent *agent, pxi_job_id id, char *text, size_t size)
{
    pxi_idle_hints hints;
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    pxi_description *description =
        job && pxi_core_root (agent->core, id).runs ? malloc (sizeof *description) : NULL;
    if (description) {
        pxi_description_of (agent, job, description);
        pxi_format (text, size, "%s", description->why);
        free (description);
        return;
    }
    const pxi_holdup holdup = find_holdup (agent, id, &hints);
    pxi_holdup_print (&holdup, text, size);
}

/* ---- all jobs --------------------------------------------------------------------------------- */

static uint64_t count_explained (const pxi_idle *of)
{
    uint64_t n = 0;
    for (uint32_t cause = 0; cause < PXI_IDLE_CAUSES; cause++)
        n += cause == PX_IDLE_UNUSABLE ? 0 : of->slots[cause];
    return n;
}

/* Each job looks at the same slots, so the one that could use the most of them speaks for all. */
pxi_idle pxi_idle_of_all (pxi_agent *agent)
{
    pxi_idle most = {.n_slots = 0};
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs) {
        if (!job->root || pxi_root_is_done (job->root))
            continue;
        const pxi_idle_hints hints = hints_of (agent, job->id);
        const pxi_idle idle = pxi_core_idle (agent->core, pxi_clock_ns (), job->id, &hints);
        if (!most.n_slots || count_explained (&idle) > count_explained (&most))
            most = idle;
    }
    return most;
}

/* ---- --px-report ------------------------------------------------------------------------------ */

static void add_sample (pxi_agent *agent, void *owner)
{
    pxi_idle_totals *totals = owner;
    pxi_idle now = pxi_idle_of_all (agent);
    now.slots[PX_IDLE_BUSY] -= now.n_unseen;
    totals->n_slots += now.n_slots;
    for (uint32_t cause = 0; cause < PXI_IDLE_CAUSES; cause++)
        totals->slots[cause] += now.slots[cause];
    pxi_agent_alarm_after (agent, &totals->alarm, add_sample, totals, SAMPLE_NS);
}

void pxi_idle_begin_totals (pxi_agent *agent)
{
    agent->look->idle_totals = calloc (1, sizeof (pxi_idle_totals));
    if (agent->look->idle_totals)
        pxi_agent_call (agent, add_sample, agent->look->idle_totals);
}

/* The warning about unused hosts has the reasons of those. */
void pxi_idle_report (pxi_agent *agent)
{
    const pxi_idle_totals *totals = agent->look->idle_totals;
    for (uint32_t cause = 0; totals && totals->n_slots && cause < PXI_IDLE_CAUSES; cause++) {
        const unsigned percent = (unsigned)(100 * totals->slots[cause] / totals->n_slots);
        if (percent >= REPORTED_PERCENT_MIN && cause != PX_IDLE_UNUSABLE)
            pxi_log (&agent->log, PX_LOG_NOTICE, "report",
                     "%u %% of the slot time was idle, because %s", percent,
                     pxi_idle_explain ((px_idle_cause)cause));
    }
}

void pxi_idle_fini (pxi_agent *agent)
{
    if (agent->look->idle_totals)
        pxi_agent_alarm_off (agent, &agent->look->idle_totals->alarm);
    free (agent->look->idle_totals);
}
