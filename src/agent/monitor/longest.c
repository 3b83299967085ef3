/* The running subtasks of a job, as the peer of its root sees them: the core knows those that have left their executor,
 * and the executor's sheet the others. A task that hangs deeper in a remote subtree shows as the top of that subtree.
 * If a job reports its own units, then only subtasks with a label count (wire/description.h). */
#include <stdlib.h>
#include <string.h>

#include "agent/jobs.h"
#include "agent/mail.h"
#include "agent/monitor/state.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/utf8.h"
#include "wire/text.h"

enum { ATTEMPTS_MAX = 4096 };

/* An input without a label is shown only if it is text. */
static void add (pxi_description *to, px_running task, const void *input, size_t size)
{
    char head[PXI_LABEL_AT + sizeof PXI_LABEL + 24 + PXI_INPUT_SIZE] = "", *end;
    size = pxi_min (size, sizeof head - 1);
    memcpy (head, size ? input : "", size);
    if (strncmp (head + PXI_LABEL_AT, PXI_LABEL, strlen (PXI_LABEL)) == 0) {
        task.number = strtoull (head + PXI_LABEL_AT + strlen (PXI_LABEL), &end, 10);
        task.input = end + (*end == ' ');
    } else if (to->is_reported) {
        return;
    } else if (strlen (head) + 1 >= size &&
               pxi_text_valid (head, pxi_utf8_trim_end (head, strlen (head)))) {
        task.input = head;
    }
    pxi_description_add_running (to, &task);
}

/* Task code may have written anything to a lane. */
static void add_lane (pxi_description *to, const pxi_lane *lane, const char *peer)
{
    uint64_t input[PXI_INPUT_WORDS];
    const uint64_t since_ms = lane->since_ms, number = pxi_above (lane->is_used, 1);
    const px_running task = {number, pxi_above (pxi_clock_ns () / PXI_MS, since_ms) * PXI_MS, peer,
                             NULL};
    /* Without a number, it may be the root, or an attempt that is listed already. */
    if (!since_ms || (!number && to->longest[0].task.run_ns))
        return;
    for (size_t i = 0; i < PXI_INPUT_WORDS; i++)
        input[i] = lane->input[i];
    add (to, task, input, pxi_min (lane->input_size, sizeof input));
}

void pxi_longest_describe (pxi_agent *agent, const pxi_agent_job *job, pxi_description *to)
{
    pxi_away_look *all = malloc (ATTEMPTS_MAX * sizeof *all);
    const uint32_t n = all ? pxi_core_away (agent->core, all, ATTEMPTS_MAX) : 0;
    for (uint32_t i = 0; i < n && i < ATTEMPTS_MAX; i++) {
        const pxi_blob blob = pxi_blobs_get (&agent->blobs, all[i].blob);
        const px_running task = {blob.code, pxi_above (pxi_clock_ns (), all[i].started_ns),
                                 pxi_mail_name (agent, all[i].peer), NULL};
        if (all[i].started_ns && pxi_same_job (pxi_sheets_owner (agent, all[i].job), job->id))
            add (to, task, pxi_bytes_data (blob.second), pxi_bytes_size (blob.second));
    }
    free (all);
    PXI_LIST_EACH_OF (const pxi_sheet, sheet, in_agent, &agent->look->sheets.all) {
        for (uint32_t i = 0; pxi_same_job (sheet->job, job->id) && i < sheet->n_lanes; i++)
            add_lane (to, &sheet->table->lanes[i], agent->name);
    }
}
