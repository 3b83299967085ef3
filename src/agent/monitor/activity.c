/* Answers to questions about this peer's activity: the loop reads its own data here, and sends the text that a thread
 * has made. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "agent/errands.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/monitor/idle.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/monitor/state.h"
#include "agent/monitor/status.h"
#include "agent/process/processes.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"
#include "wire/id.h"

enum { ANSWERS_MAX = 16 }; /* that wait: further questions are dropped, and asked again */

/* Read "activity" or "activity 123". Return false for other questions. */
static bool read_question (const pxi_bytes *question, uint64_t *since_ms)
{
    static const char name[] = PXI_STATUS_ACTIVITY;
    char text[sizeof name + 24];
    size_t size = pxi_bytes_size (question), name_size = sizeof name - 1;
    if (size < name_size || size >= sizeof text ||
        memcmp (pxi_bytes_data (question), name, name_size) != 0)
        return false;
    memcpy (text, pxi_bytes_data (question), size);
    text[size] = 0;
    *since_ms = text[name_size] == ' ' ? strtoull (text + name_size + 1, NULL, 10) : 0;
    return text[name_size] == ' ' || !text[name_size];
}

static void read_jobs (pxi_agent *agent, pxi_activity_look *look)
{
    pxi_roster_entry *entries = malloc (PXI_ACTIVITY_JOBS_MAX * sizeof *entries);
    if (!entries)
        return;
    look->n_jobs_there = pxi_roster_read (agent, entries, PXI_ACTIVITY_JOBS_MAX);
    look->n_jobs =
        look->n_jobs_there < PXI_ACTIVITY_JOBS_MAX ? look->n_jobs_there : PXI_ACTIVITY_JOBS_MAX;
    for (uint32_t i = 0; i < look->n_jobs; i++) {
        pxi_activity_job *read = &look->jobs[i];
        const pxi_agent_job *job = pxi_jobs_find (agent, entries[i].job);
        read->entry = entries[i];
        read->owner = pxi_sheets_owner (agent, entries[i].job);
        pxi_idle_explain_job (agent, entries[i].job, read->why, sizeof read->why);
        pxi_bystanders_read (agent, job ? job->root : NULL, read->bystanders,
                             sizeof read->bystanders);
    }
    PXI_LIST_EACH_OF (const pxi_agent_job, job, in_agent, &agent->all_jobs)
        look->n_roots += pxi_core_root (agent->core, job->id).runs &&
                         pxi_same_job (pxi_sheets_owner (agent, job->id), job->id);
    free (entries);
}

static void read_descriptions (pxi_agent *agent, pxi_activity_look *look)
{
    char id[PXI_ID_SIZE];
    pxi_description *description = malloc (sizeof *description);
    look->descriptions = json_object ();
    for (uint32_t i = 0; description && i < look->n_jobs; i++) {
        const pxi_job_id job = look->jobs[i].owner;
        pxi_id_print (job, 0, id);
        if (!json_object_get (look->descriptions, id) && !pxi_core_outcome (agent->core, job) &&
            pxi_roster_describe (agent, job, description))
            json_object_set_new (look->descriptions, id, pxi_description_json (description, false));
    }
    free (description);
    if (look->since_ms <= agent->look->finished_ms)
        look->finished = pxi_finished_recent (agent);
}

static void read_sheets (pxi_agent *agent, pxi_activity_look *look)
{
    PXI_LIST_EACH_OF (pxi_sheet, sheet, in_agent, &agent->look->sheets.all) {
        if (look->n_sheets < PXI_ACTIVITY_SHEETS_MAX)
            look->sheets[look->n_sheets++] =
                (pxi_sheet_look){pxi_sheet_acquire (sheet), sheet->job, sheet->from_ms,
                                 sheet->idle_ms, sheet->owners};
    }
}

static void read_failures (pxi_agent *agent, pxi_activity_look *look)
{
    const pxi_sheets *sheets = &agent->look->sheets;
    pxi_sheets_read_failures (agent);
    look->n_failures =
        sheets->n_failures < PXI_FAILURES_KEPT ? sheets->n_failures : PXI_FAILURES_KEPT;
    for (uint32_t i = 0; i < look->n_failures; i++)
        look->failures[i] = sheets->failures[(sheets->n_failures - 1 - i) % PXI_FAILURES_KEPT];
}

/* Distribution has taken all processor time of this process if tasks run in processes of their own; otherwise that of
 * the loop's own thread. */
static void read_usage (const pxi_agent *agent, pxi_activity_look *look)
{
    struct timespec time;
    clockid_t clock = CLOCK_PROCESS_CPUTIME_ID;
    if ((agent->config.executor || pthread_getcpuclockid (agent->thread, &clock) == 0) &&
        clock_gettime (clock, &time) == 0)
        look->distribution_ns = (uint64_t)time.tv_sec * PXI_SECOND + (uint64_t)time.tv_nsec;
    PXI_LIST_EACH_OF (const pxi_agent_process, process, in_agent, &agent->all_processes) {
        if (!process->dead && look->n_executors < PXI_ACTIVITY_SHEETS_MAX)
            look->executors[look->n_executors++] = process->client->child.pid;
    }
}

/* ---- the answer ------------------------------------------------------------------------------ */

static void look_free (void *dropped)
{
    pxi_activity_look *look = dropped;
    for (uint32_t i = 0; i < look->n_sheets; i++)
        pxi_sheet_release (look->sheets[i].sheet);
    json_decref (look->descriptions);
    json_decref (look->finished);
    json_decref (look->mismatches);
    free (look->peers);
    free (look);
}

/* Run by the thread. */
static void write_answer (pxi_errand *errand)
{
    errand->bytes = pxi_activity_write (errand->data);
}

static void send_answer (pxi_agent *agent, pxi_errand *errand)
{
    const pxi_activity_look *look = errand->data;
    agent->look->n_answers--;
    pxi_tell (agent, NULL, look->link, PXI_STATUS, look->sequence, errand->bytes);
    errand->bytes = NULL;
}

bool pxi_activity_asked (pxi_agent *agent, pxi_link link, uint64_t sequence,
                         const pxi_bytes *question, bool is_alone)
{
    uint64_t since_ms;
    if (!read_question (question, &since_ms))
        return false;
    pxi_errand *errand =
        agent->look->n_answers < ANSWERS_MAX ? pxi_errand_new (write_answer, send_answer) : NULL;
    pxi_activity_look *look = errand ? calloc (1, sizeof *look) : NULL;
    if (!look) {
        free (errand);
        return true;
    }
    errand->data = look;
    errand->drop = look_free;
    look->since_ms = since_ms;
    look->now_ms = pxi_clock_ns () / PXI_MS;
    look->link = link;
    look->sequence = sequence;
    pxi_report_read (agent, &look->head);
    look->peers = pxi_members_read (agent, &look->n_peers);
    if (look->peers)
        pxi_members_look (agent, look->peers, look->n_peers);
    look->n_known = look->n_peers;
    if (is_alone)
        look->n_peers = 0;
    else
        look->n_gone = pxi_members_gone (agent, look->gone, PXI_ACTIVITY_GONE_MAX);
    look->mismatches = is_alone ? NULL : pxi_report_mismatches (agent);
    read_jobs (agent, look);
    read_descriptions (agent, look);
    read_sheets (agent, look);
    read_failures (agent, look);
    read_usage (agent, look);
    look->history = &agent->look->history;
    agent->look->n_answers += pxi_errands_add (agent, &agent->look->answers, errand);
    return true;
}
