/* An exchange, for words.c and records.c. Each task of a first step returns its bytes in buckets. Task i of the second
 * step is given all these results, and reads bucket i of each. A result begins with the offsets of its buckets, and
 * that of its end. */
#ifndef BUCKETS_H
#define BUCKETS_H

#include <peerexec/peerexec.h>
#include <stdlib.h>
#include <string.h>

enum { BUCKETS_MAX = 1024 }; /* and tasks of each step */

/* Make the task's result, for buckets of these sizes. to[i] is where bucket i is to be written. */
static px_err buckets_make (px_task *task, const uint64_t *sizes, uint32_t n, char **to)
{
    uint64_t offsets[BUCKETS_MAX + 1] = {(n + 1) * sizeof *offsets};
    void *result;
    for (uint32_t i = 0; i < n; i++)
        offsets[i + 1] = offsets[i] + sizes[i];
    PX_TRY (px_task_result (task, offsets[n], &result));
    memcpy (result, offsets, offsets[0]);
    for (uint32_t i = 0; i < n; i++)
        to[i] = (char *)result + offsets[i];
    return PX_OK;
}

/* Read one bucket of each data that the task was given. The caller frees *bytes, also after an error. */
static px_err buckets_read (px_task *task, uint32_t bucket, char **bytes, size_t *size)
{
    size_t n;
    const px_data *given = px_task_data (task, &n);
    px_data parts[BUCKETS_MAX];
    uint64_t ends[BUCKETS_MAX][2];
    *bytes = NULL;
    *size = 0;
    for (size_t i = 0; i < n; i++)
        parts[i] = px_data_part (given[i], bucket * sizeof **ends, sizeof *ends);
    PX_TRY (px_data_copy (task, parts, n, ends));
    for (size_t i = 0; i < n; i++) {
        parts[i] = px_data_part (given[i], ends[i][0], ends[i][1] - ends[i][0]);
        *size += parts[i].size;
    }
    *bytes = malloc (*size + 1);
    return *bytes ? px_data_copy (task, parts, n, *bytes) : PX_ENOMEM;
}

/* Wait for the n_first tasks of the first step. Then add one to `second` for each bucket, whose number is its input. */
static px_err buckets_exchange (px_branch first, uint32_t n_first, px_branch second,
                                px_task_fn *function, uint32_t n_buckets)
{
    px_data made[BUCKETS_MAX];
    PX_TRY (px_branch_join (first));
    for (uint32_t i = 0; i < n_first; i++)
        PX_TRY (px_branch_data (first, i, &made[i]));
    for (uint32_t i = 0; i < n_buckets; i++)
        PX_TRY (px_branch_add_data (second, function, &i, sizeof i, made, n_first));
    return px_branch_join (second);
}

#endif
