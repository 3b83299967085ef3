#include "commands/protocol/unused.h"

#include <stdlib.h>

pxi_unused *unused_list (px_job *job, size_t *n)
{
    *n = px_job_bystanders (job, NULL, 0);
    pxi_unused *all = calloc (*n + 1, sizeof *all);
    px_bystander *peers = calloc (*n + 1, sizeof *peers);
    px_reason *reasons = calloc (*n + 1, sizeof *reasons);
    *n = all && peers && reasons ? *n : 0;
    px_job_bystanders (job, peers, *n);
    px_job_reasons (job, reasons, *n);
    for (size_t i = 0; i < *n; i++)
        all[i] = (pxi_unused){peers[i], reasons[i]};
    free (peers);
    free (reasons);
    return all;
}
