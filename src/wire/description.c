/* Reports come from applications, executors and other peers, so all texts are cleaned where they enter. */
#include "wire/description.h"

#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"
#include "base/sized.h"
#include "base/utf8.h"
#include "wire/text.h"

void pxi_description_line (char *to, size_t size, const char *from)
{
    pxi_text_clean (to, size - 1, from, pxi_utf8_trim_end (from, strnlen (from, size - 1)));
    while ((to = strpbrk (to, "\n\t")))
        *to = '?';
}

size_t pxi_task_report_fill (pxi_task_report *to, const px_report *report)
{
    const size_t head_size = offsetof (pxi_task_report, ended.detail) + 1;
    if (!report || !PXI_HAS (report, detail_size) || report->size > PXI_SIZED_MAX ||
        (report->detail_size && !report->detail))
        return 0;
    pxi_task_error *ended = &to->ended;
    memset (to, 0, head_size);
    to->counts =
        (pxi_task_counts){report->known, report->done, report->failed, report->is_total != 0};
    ended->task.number = report->number;
    ended->task.run_ns = report->run_ns;
    ended->task.cpu_ns = report->cpu_ns;
    ended->task.memory_bytes = report->memory_bytes;
    if (report->peer)
        memcpy (ended->task.peer, report->peer, strnlen (report->peer, PX_NAME_SIZE_MAX));
    if (!report->error)
        return head_size;
    ended->at_s = pxi_clock_unix_ns () / 1000000000;
    pxi_description_line (ended->summary, sizeof ended->summary, report->error);
    const size_t size = pxi_min (report->detail_size, sizeof ended->detail - 1);
    const char *end = size ? report->detail + report->detail_size - size : "";
    const size_t n_cut = pxi_utf8_skip_start (end, size);
    return head_size + pxi_text_clean (ended->detail, size, end + n_cut, size - n_cut);
}

/* Move the entries from index `at` on back by one, and return the free entry. The last one is dropped. */
static void *insert (void *list, size_t size, size_t at)
{
    char *entry = (char *)list + at * size;
    memmove (entry + size, entry, (PXI_DESCRIBED_MAX - 1 - at) * size);
    return entry;
}

static void add_usage (pxi_description *to, const pxi_task_usage *task)
{
    size_t rank = 0;
    memcpy (insert (to->latest, sizeof *task, 0), task, sizeof *task);
    to->n_measured++;
    to->cpu_ns += task->cpu_ns;
    to->cpu_max_ns = pxi_max (to->cpu_max_ns, task->cpu_ns);
    while (rank < PXI_DESCRIBED_MAX && to->heaviest[rank].memory_bytes >= task->memory_bytes)
        rank++;
    if (rank < PXI_DESCRIBED_MAX)
        memcpy (insert (to->heaviest, sizeof *task, rank), task, sizeof *task);
}

void pxi_description_add (pxi_description *to, const pxi_task_error *ended)
{
    pxi_task_usage task = ended->task;
    pxi_description_line (task.peer, sizeof task.peer, ended->task.peer);
    to->run_max_ns = pxi_max (to->run_max_ns, task.run_ns);
    if (task.cpu_ns || task.memory_bytes)
        add_usage (to, &task);
    if (!ended->summary[0])
        return;
    pxi_task_error *error = insert (to->errors, sizeof *error, 0);
    error->task = task;
    error->at_s = ended->at_s;
    pxi_description_line (error->summary, sizeof error->summary, ended->summary);
    pxi_text_clean (error->detail, sizeof error->detail - 1, ended->detail,
                    strnlen (ended->detail, sizeof ended->detail - 1));
}

void pxi_description_add_running (pxi_description *to, const px_running *task)
{
    const uint64_t least_ns = 1000000000;
    size_t rank = 0;
    while (rank < PXI_DESCRIBED_MAX && to->longest[rank].task.run_ns >= task->run_ns)
        rank++;
    if (rank == PXI_DESCRIBED_MAX || task->run_ns < least_ns)
        return;
    pxi_task_running *added = insert (to->longest, sizeof *added, rank);
    *added = (pxi_task_running){.task = {.number = task->number, .run_ns = task->run_ns}};
    pxi_description_line (added->task.peer, sizeof added->task.peer, task->peer ? task->peer : "");
    pxi_description_line (added->input, sizeof added->input, task->input ? task->input : "");
}

/* The shortest tasks finish first, so they say nothing about the others until they are the large majority. */
void pxi_description_mark_stragglers (pxi_description *to, uint64_t usual_ns)
{
    const uint64_t factor = 3, margin_ns = 2000000000;
    const bool is_known = to->counts.done >= factor * pxi_max (to->running, 1);
    for (pxi_task_running *at = to->longest; at < to->longest + PXI_DESCRIBED_MAX; at++)
        at->is_straggler = is_known && at->task.run_ns > factor * usual_ns + margin_ns;
}

/* An application may cancel its job once it has all results. */
px_job_state pxi_description_state (const pxi_description *of)
{
    const pxi_task_counts *counts = &of->counts;
    const bool is_complete = of->is_reported && counts->is_total && counts->done == counts->known;
    if (of->code == PX_ECANCELLED && !is_complete)
        return PX_JOB_CANCELLED;
    const bool has_error = of->code != PX_OK && of->code != PX_ECANCELLED;
    return has_error || (counts->failed && counts->failed == counts->done) ? PX_JOB_FAILED
                                                                           : PX_JOB_DONE;
}

void pxi_description_explain_end (pxi_description *to, const char *message)
{
    memset (to->busy, 0, sizeof to->busy);
    if (pxi_description_state (to) != PX_JOB_FAILED)
        message = "";
    else if (to->code == PX_OK || to->code == PX_ECANCELLED)
        message = to->counts.done == to->counts.known ? "all tasks have failed"
                                                      : "all tasks that ran have failed";
    else if (!message || !*message)
        message = px_err_text ((px_err)to->code);
    pxi_description_line (to->why, sizeof to->why, message);
}

void pxi_description_count (pxi_description *to, pxi_task_counts counts)
{
    counts.done = pxi_max (counts.done, counts.failed);
    counts.is_total = counts.is_total && counts.done <= counts.known;
    counts.known = pxi_max (counts.known, counts.done);
    to->counts = counts;
}

void pxi_description_take (pxi_description *to, const pxi_task_report *report)
{
    to->is_reported = true;
    pxi_description_count (to, report->counts);
    if (report->ended.task.number)
        pxi_description_add (to, &report->ended);
}

size_t pxi_loop_level_n_listed (const pxi_loop_level *level)
{
    return (size_t)pxi_min (level->n_hosts, PXI_LOOP_HOSTS_MAX);
}

bool pxi_loop_level_host (const pxi_loop_level *level, size_t index, pxi_loop_host *to)
{
    if (index >= level->n_hosts || index > PXI_LOOP_HOSTS_MAX)
        return false;
    if (index < PXI_LOOP_HOSTS_MAX) {
        *to = level->hosts[index];
        return true;
    }
    const uint64_t n_more = level->n_hosts - PXI_LOOP_HOSTS_MAX;
    *to = (pxi_loop_host){.n_calls = level->n_calls, .n_items = level->n_items};
    pxi_format (to->peer, sizeof to->peer, "%" PRIu64 " more host%s", n_more,
                n_more == 1 ? "" : "s");
    for (size_t i = 0; i < PXI_LOOP_HOSTS_MAX; i++) {
        to->n_calls = pxi_above (to->n_calls, level->hosts[i].n_calls);
        to->n_items = pxi_above (to->n_items, level->hosts[i].n_items);
    }
    return true;
}
