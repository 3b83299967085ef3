/* An idle sheet is kept for as long as its bars are shown, within a bound of memory. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/state.h"
#include "agent/process/executors.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/tsan.h"
#include "base/utf8.h"
#include "wire/text.h"

enum {
    IDLE_SIZE_MAX = 8 << 20,
    /* idle sheets in the memory of this process: consecutive jobs take the same ones */
    IDLE_OWN_MAX = 4,
    SHEETS_MAX = PXI_ACTIVITY_SHEETS_MAX,
};

/* ---- one sheet ------------------------------------------------------------------------------- */

pxi_sheet *pxi_sheet_new (void *memory, size_t size, size_t offset, uint32_t n_lanes)
{
    pxi_sheet *sheet = calloc (1, sizeof *sheet);
    pxi_lane_place *places = calloc (n_lanes + 1, sizeof *places);
    void *table = memory ? (char *)memory + offset : calloc (1, pxi_activity_size (n_lanes));
    if (!sheet || !places || !table) {
        free (memory ? NULL : table);
        free (places);
        free (sheet);
        return NULL;
    }
    atomic_store (&sheet->references, 1);
    sheet->memory = memory;
    sheet->size = memory ? size : pxi_activity_size (n_lanes);
    sheet->table = table;
    sheet->n_lanes = n_lanes;
    sheet->places = places;
    pxi_list_init (&sheet->in_agent);
    return sheet;
}

pxi_activity *pxi_sheet_table (const pxi_sheet *sheet, uint32_t *n_lanes)
{
    *n_lanes = sheet ? sheet->n_lanes : 0;
    return sheet ? sheet->table : NULL;
}

pxi_sheet *pxi_sheet_acquire (pxi_sheet *sheet)
{
    atomic_fetch_add (&sheet->references, 1);
    return sheet;
}

void pxi_sheet_release (pxi_sheet *sheet)
{
    if (!sheet || !pxi_tsan_drop_last (&sheet->references))
        return;
    if (sheet->memory)
        munmap (sheet->memory, sheet->size);
    else
        free (sheet->table);
    free (sheet->places);
    free (sheet->names);
    free (sheet);
}

/* ---- failures -------------------------------------------------------------------------------- */

static void add_failure (pxi_sheets *sheets, const pxi_failure_note *failure)
{
    sheets->failures[sheets->n_failures++ % PXI_FAILURES_KEPT] = *failure;
}

void pxi_sheets_fail (pxi_agent *agent, pxi_job_id job, const char *task, uint32_t attempt,
                      const char *message)
{
    pxi_failure_note failure = {.job = job,
                                .owner = pxi_sheets_owner (agent, job),
                                .attempt = attempt,
                                .at_ms = pxi_clock_ns () / PXI_MS};
    snprintf (failure.task, sizeof failure.task, "%s", task);
    pxi_text_clean (failure.message, sizeof failure.message - 1, message, strlen (message));
    add_failure (&agent->look->sheets, &failure);
}

/* Copy the new failures of a sheet. A thread may be writing the oldest one, and task code may have written anything. */
static void read_failures (pxi_agent *agent, pxi_sheet *sheet)
{
    uint32_t n = atomic_load (&sheet->table->n_mishaps), n_new = n - sheet->n_mishaps;
    n_new = n_new < PXI_MISHAPS_MAX ? n_new : PXI_MISHAPS_MAX;
    for (uint32_t i = n - n_new; i != n; i++) {
        pxi_mishap *mishap = &sheet->table->mishaps[i % PXI_MISHAPS_MAX];
        uint32_t task = atomic_load (&mishap->task);
        char text[PXI_MISHAP_TEXT_SIZE], summary[PXI_MISHAP_SUMMARY_SIZE];
        pxi_failure_note failure = {.job = sheet->job,
                                    .owner = sheet->owners.all[0].job,
                                    .attempt = atomic_load (&mishap->attempt),
                                    .number = atomic_load (&mishap->number),
                                    .at_ms = atomic_load (&mishap->at_ms)};
        memcpy (text, mishap->text, sizeof text);
        memcpy (summary, mishap->summary, sizeof summary);
        pxi_description_line (failure.summary, sizeof failure.summary, summary);
        if (task < sheet->n_names)
            memcpy (failure.task, sheet->names[task], sizeof failure.task);
        pxi_text_clean (failure.message, sizeof failure.message - 1, text,
                        pxi_utf8_trim_end (text, strnlen (text, sizeof text - 1)));
        if (failure.at_ms && failure.at_ms <= pxi_clock_ns () / PXI_MS)
            add_failure (&agent->look->sheets, &failure);
    }
    sheet->n_mishaps = n;
}

void pxi_sheets_read_failures (pxi_agent *agent)
{
    PXI_LIST_EACH_OF (pxi_sheet, sheet, in_agent, &agent->look->sheets.all)
        read_failures (agent, sheet);
}

void pxi_sheets_forget_failures (pxi_agent *agent, pxi_job_id job, bool is_reported)
{
    pxi_failure_note *all = agent->look->sheets.failures;
    pxi_sheets_read_failures (agent);
    for (pxi_failure_note *at = all; at < all + PXI_FAILURES_KEPT; at++) {
        if (pxi_same_job (at->owner, job) && (is_reported || at->attempt != PXI_MISHAP_SHOWN))
            at->at_ms = 0;
    }
}

/* ---- lending --------------------------------------------------------------------------------- */

static void drop (pxi_agent *agent, pxi_sheet *sheet)
{
    pxi_list_remove (&sheet->in_agent);
    agent->look->sheets.n--;
    pxi_sheet_release (sheet);
}

/* Drop the oldest ones that are idle, as long as there are too many. */
static void trim (pxi_agent *agent, uint64_t now_ms)
{
    size_t size = 0;
    uint32_t n_own = 0;
    PXI_LIST_EACH_OF (const pxi_sheet, sheet, in_agent, &agent->look->sheets.all) {
        size += sheet->job.origin ? 0 : sheet->size;
        n_own += !sheet->job.origin && !sheet->memory;
    }
    PXI_LIST_EACH_OF_SAFE (pxi_sheet, sheet, in_agent, &agent->look->sheets.all) {
        bool is_old = now_ms - sheet->idle_ms > PXI_ACTIVITY_WINDOW_MS;
        bool is_spare = !sheet->memory && n_own > IDLE_OWN_MAX;
        if (sheet->job.origin ||
            (!is_old && !is_spare && size <= IDLE_SIZE_MAX && agent->look->sheets.n <= SHEETS_MAX))
            continue;
        size -= sheet->size;
        n_own -= !sheet->memory;
        drop (agent, sheet);
    }
}

/* While an executor rests, its job has left, and only its sheet knows. */
pxi_job_id pxi_sheets_owner (pxi_agent *agent, pxi_job_id job)
{
    const pxi_agent_job *here = pxi_jobs_find (agent, job);
    if (here && here->spec) {
        const uint64_t whole = pxi_spec_part_of (here->spec);
        return whole ? (pxi_job_id){job.origin, whole} : job;
    }
    const pxi_sheet *sheet = PXI_LIST_FIND (const pxi_sheet, at, in_agent, &agent->look->sheets.all,
                                            pxi_same_job (at->job, job));
    return sheet ? sheet->owners.all[0].job : job;
}

static void add_owner (pxi_sheet_owners *to, pxi_job_id job, uint64_t from_ms)
{
    if (pxi_same_job (to->all[0].job, job))
        return;
    memmove (to->all + 1, to->all, sizeof to->all - sizeof *to->all);
    to->all[0].job = job;
    to->all[0].from_ms = from_ms;
}

pxi_sheet *pxi_sheets_lend (pxi_agent *agent, const pxi_agent_executor *executor, pxi_sheet *sheet)
{
    const pxi_module *module = executor->module;
    uint32_t n_lanes = agent->config.slots < PXI_LANES_MAX ? agent->config.slots : PXI_LANES_MAX;
    if (!sheet)
        sheet = PXI_LIST_FIND (pxi_sheet, idle, in_agent, &agent->look->sheets.all,
                               !idle->memory && !idle->job.origin && idle->module == module->key);
    sheet = sheet ? pxi_sheet_acquire (sheet) : pxi_sheet_new (NULL, 0, 0, n_lanes);
    if (!sheet)
        return NULL;
    if (!sheet->names) {
        sheet->names = calloc (module->n_tasks + 1, sizeof *sheet->names);
        sheet->n_names = sheet->names ? module->n_tasks : 0;
        for (uint32_t i = 0; i < sheet->n_names; i++)
            snprintf (sheet->names[i], sizeof sheet->names[i], "%s.%s", module->name,
                      module->task_names[i]);
    }
    pxi_activity_begin_job (sheet->table, sheet->n_lanes);
    sheet->module = module->key;
    sheet->from_ms = pxi_clock_ns () / PXI_MS;
    add_owner (&sheet->owners, pxi_sheets_owner (agent, executor->job_id), sheet->from_ms);
    sheet->job = executor->job_id;
    if (pxi_list_is_empty (&sheet->in_agent)) {
        pxi_sheet_acquire (sheet);
        agent->look->sheets.n++;
    }
    pxi_list_remove (&sheet->in_agent);
    pxi_list_add_last (&agent->look->sheets.all, &sheet->in_agent);
    return sheet;
}

void pxi_sheets_return (pxi_agent *agent, pxi_sheet *sheet)
{
    if (!sheet)
        return;
    uint64_t now_ns = pxi_clock_ns ();
    read_failures (agent, sheet);
    pxi_activity_end_job (sheet->table, sheet->n_lanes, now_ns);
    sheet->job = (pxi_job_id){0};
    sheet->idle_ms = now_ns / PXI_MS;
    pxi_sheet_release (sheet);
    trim (agent, sheet->idle_ms);
}

void pxi_sheets_fini (pxi_agent *agent)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->look->sheets.all));)
        drop (agent, PXI_LIST_ENTRY (link, pxi_sheet, in_agent));
}
