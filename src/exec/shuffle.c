/* Shuffles (peerexec/steps.h). A result with buckets begins with their number, the offset of each, and that of the end.
 * A subtask of the second step names all such results, and reads first its two offsets of each, and then its parts. */
#include <peerexec/steps.h>

#include <stdlib.h>
#include <string.h>

#include "exec/branch.h"
#include "exec/data.h"

px_err px_task_buckets (px_task *task, const uint64_t *sizes, uint32_t n, char **to)
{
    const uint64_t head_size = (n + UINT64_C (2)) * sizeof (uint64_t);
    uint64_t size = head_size;
    void *result;
    if (!task || (n && !(sizes && to)))
        return PX_EINVAL;
    for (uint32_t i = 0; i < n; i++)
        size = sizes[i] < UINT64_MAX - size ? size + sizes[i] : UINT64_MAX;
    px_err err = px_task_result (task, size, &result);
    if (err != PX_OK)
        return err;
    uint64_t *head = result;
    head[0] = n;
    head[1] = head_size;
    for (uint32_t i = 0; i < n; i++) {
        to[i] = (char *)result + head[i + 1];
        head[i + 2] = head[i + 1] + sizes[i];
    }
    return PX_OK;
}

px_err px_shuffle (px_branch from, px_branch to, px_task_fn *function, uint32_t n_buckets)
{
    px_err err = px_branch_join (from);
    if (err != PX_OK)
        return err;
    const uint64_t n = pxi_branch_look_up (from)->n_added;
    px_data *made = calloc (n + 1, sizeof *made);
    err = made ? PX_OK : PX_ENOMEM;
    for (uint64_t i = 0; i < n && err == PX_OK; i++)
        err = px_branch_data (from, i, &made[i]);
    for (uint32_t i = 0; i < n_buckets && err == PX_OK; i++)
        err = px_branch_add_data (to, function, (uint32_t[]){i, n_buckets}, 2 * sizeof i, made, n);
    free (made);
    return err == PX_OK ? px_branch_join (to) : err;
}

/* The number of buckets of a result, and where one of them begins and ends. */
typedef struct extent {
    uint64_t n_buckets, begin, end;
} extent;

/* Find the bucket in each result. `parts` has room for two of each. */
static px_err find_parts (px_task *task, const uint32_t bucket[2], const px_data *given, size_t n,
                          px_data *parts, extent *extents)
{
    bool fits = true;
    for (size_t i = 0; i < n; i++) {
        parts[2 * i] = px_data_part (given[i], 0, sizeof (uint64_t));
        parts[2 * i + 1] = px_data_part (given[i], (bucket[0] + UINT64_C (1)) * sizeof (uint64_t),
                                         2 * sizeof (uint64_t));
        fits &= parts[2 * i + 1].mark != 0;
    }
    const px_err err = fits ? px_data_copy (task, parts, 2 * n, extents) : PX_OK;
    for (size_t i = 0; fits && err == PX_OK && i < n; i++) {
        parts[i] = px_data_part (given[i], extents[i].begin, extents[i].end - extents[i].begin);
        fits = extents[i].n_buckets == bucket[1] && parts[i].mark;
    }
    return fits ? err
                : px_task_fail_at (
                      task, "", 0,
                      "px_shuffle () expects each of its inputs to be divided into %u buckets, but "
                      "one is not: create the inputs with px_task_buckets ()",
                      bucket[1]);
}

px_err px_task_bucket (px_task *task, void **bytes, size_t *size)
{
    uint32_t bucket[2]; /* its index, and the number of all */
    size_t n, total = 0;
    if (!task || !bytes || !size)
        return PX_EINVAL;
    if (task->item->typed || task->item->input_size != sizeof bucket)
        return px_task_fail_at (
            task, "", 0, "px_task_bucket () can only be called in a subtask of px_shuffle ()");
    memcpy (bucket, task->item->input, sizeof bucket);
    const px_data *given = px_task_data (task, &n);
    px_data *parts = calloc (2 * n + 1, sizeof *parts);
    extent *extents = calloc (n + 1, sizeof *extents);
    px_err err = parts && extents ? find_parts (task, bucket, given, n, parts, extents) : PX_ENOMEM;
    for (size_t i = 0; err == PX_OK && i < n; i++)
        total += parts[i].size;
    pxi_bytes *all = err == PX_OK ? pxi_bytes_new (total + 1) : NULL;
    if (err == PX_OK)
        err = pxi_data_lend (task, all) ? px_data_copy (task, parts, n, pxi_bytes_data (all))
                                        : PX_ENOMEM;
    if (err == PX_OK) {
        *bytes = pxi_bytes_data (all);
        *size = total;
    }
    free (extents);
    free (parts);
    return err;
}
