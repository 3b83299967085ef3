/* Ordinary subtasks wait in executors, for their data, or for a retry. Sized ones wait in a queue for each size. */
#include "core/queued.h"

#include "core/admission/admission.h"

/* An estimate is no reason to start larger hosts. */
static pxi_resources stated_by (const pxi_subtask *subtask)
{
    return subtask->spec.resources.lapse_s ? (pxi_resources){0} : subtask->spec.resources;
}

static void add (pxi_queued_look *to, pxi_resources each, uint64_t n)
{
    if (!n)
        return;
    if (to->n_sizes < PXI_QUEUED_SIZES_MAX)
        to->sizes[to->n_sizes++].each = each;
    to->sizes[to->n_sizes - 1].n += n;
    to->n_all += n;
}

void pxi_core_queued (const pxi_core *core, pxi_job_id id, uint64_t n_surplus,
                      pxi_queued_look *look)
{
    const pxi_job *job = pxi_job_find ((pxi_core *)core, id);
    *look = (pxi_queued_look){0};
    if (!job)
        return;
    uint64_t n_ordinary = (uint64_t)job->data->n_queued + n_surplus;
    PXI_LIST_EACH_OF (const pxi_subtask, subtask, in_retry, &job->away.retry)
        n_ordinary++;
    add (look, (pxi_resources){0}, n_ordinary);
    PXI_LIST_EACH_OF (const pxi_size_queue, queue, base.in_job, &job->sized->queues) {
        const pxi_subtask *first = PXI_LIST_ENTRY (queue->base.recipes.next, pxi_subtask, in_sized);
        add (look, stated_by (first), queue->base.n);
    }
    const pxi_subtask *away = PXI_LIST_FIRST (pxi_subtask, in_job, &job->away.subtasks);
    if (away)
        look->away = stated_by (away);
}
