/* A run with too much text gets no spare handle, so it is repeated after a loss, and prints again. */
#include "agent/process/spare_text.h"

#include <stdlib.h>
#include <string.h>

#include "agent/state.h"

enum { TEXT_MAX = 256 << 10 }; /* bytes of one run */

static void text_free (pxi_spare_text *text)
{
    if (text)
        pxi_outputs_fini (&text->outputs);
    free (text);
}

void pxi_spare_text_add (pxi_agent *agent, pxi_agent_run *run, const pxi_output *piece)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, run->attempt.job);
    if (!run->master || !run->attempt.family || run->lacks_text || (job && job->root))
        return; /* where the job was submitted, the text is printed at once */
    if (!run->text && (run->text = calloc (1, sizeof *run->text))) {
        pxi_outputs_init (&run->text->outputs, TEXT_MAX);
        run->text->job = run->attempt.job;
        run->text->prints_once = job && job->prints_once;
    }
    if (run->text)
        pxi_outputs_add (&run->text->outputs, piece);
    run->lacks_text = !run->text || run->text->outputs.left_out;
}

/* Resident results and published files end with the run's master. */
static bool names_data (const pxi_bytes *value)
{
    const uint64_t mark = PXI_DATA_MARK;
    return pxi_bytes_size (value) &&
           memmem (pxi_bytes_data (value), pxi_bytes_size (value), &mark, sizeof mark);
}

void pxi_spare_text_finish (pxi_agent *agent, pxi_agent_run *run, const pxi_outcome *outcome,
                            pxi_event *event)
{
    pxi_spare_text *text = run->text;
    run->text = NULL;
    if (event->result == PXI_RESULT_OK && run->master && run->attempt.family && !run->lacks_text &&
        !names_data (outcome->value)) {
        event->spare = pxi_blobs_put (&agent->blobs, (pxi_blob){pxi_bytes_acquire (outcome->value),
                                                                pxi_bytes_acquire (outcome->chain),
                                                                outcome->code});
        event->spare_bytes =
            (uint32_t)(pxi_bytes_size (outcome->chain) + (text ? text->outputs.size : 0));
    }
    if (text && event->spare && pxi_map_put_pointer (&agent->spare_texts, event->spare, text)) {
        text->blob = event->spare;
        pxi_list_add_last (&agent->all_spare_texts, &text->in_agent);
    } else if (text) {
        pxi_blobs_forget (&agent->blobs, event->spare);
        event->spare = 0;
        text_free (text);
    }
}

pxi_spare_text *pxi_spare_text_find (const pxi_agent *agent, uint64_t blob)
{
    return pxi_list_is_empty (&agent->all_spare_texts)
               ? NULL
               : pxi_map_pointer (&agent->spare_texts, blob);
}

void pxi_spare_text_forget (pxi_agent *agent, uint64_t blob)
{
    pxi_spare_text *text = pxi_spare_text_find (agent, blob);
    if (!text)
        return;
    pxi_map_remove (&agent->spare_texts, blob, NULL);
    pxi_list_remove (&text->in_agent);
    text_free (text);
}

void pxi_spare_text_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (pxi_spare_text, text, in_agent, &agent->all_spare_texts)
        pxi_spare_text_forget (agent, text->blob);
    pxi_map_fini (&agent->spare_texts);
}
