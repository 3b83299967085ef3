/* Only the sizes of a step are checked here. The device's process checks its copies against the storages. */
#include "device/step.h"

#include <string.h>

pxi_step_copy pxi_step_copy_at (const pxi_step_view *view, uint32_t index)
{
    pxi_step_copy copy;
    memcpy (&copy, view->copies + index * sizeof copy, sizeof copy);
    return copy;
}

bool pxi_step_parse (const void *input, size_t size, pxi_step_view *view)
{
    const pxi_step *head = &view->head;
    if (size < sizeof *head)
        return false;
    memcpy (&view->head, input, sizeof *head);
    if (head->kind < PXI_STEP_GREET || head->kind > PXI_STEP_QUEUE ||
        head->n_writes > PXI_STEP_COPIES_MAX || head->n_reads > PXI_STEP_COPIES_MAX)
        return false;
    const uint64_t launch_at =
        sizeof *head + (head->n_writes + head->n_reads) * sizeof (pxi_step_copy);
    if (launch_at + head->launch_size > size)
        return false;
    view->copies = (const char *)input + sizeof *head;
    view->launch = (const char *)input + launch_at;
    view->data = view->launch + head->launch_size;
    view->data_size = size - launch_at - head->launch_size;
    view->result_size = head->kind == PXI_STEP_QUEUE ? sizeof (uint64_t) : 0;
    for (uint32_t i = 0; i < head->n_reads; i++) {
        const uint64_t more = pxi_step_copy_at (view, head->n_writes + i).span.size;
        if (more > PXI_STEP_BYTES_MAX - view->result_size)
            return false;
        view->result_size += more;
    }
    return true;
}
