/* Subtasks that make or name data, and tasks that read it (peerexec/data.h). */
#ifndef PXI_EXEC_DATA_H
#define PXI_EXEC_DATA_H

#include "exec/state.h"

/* Return the number of data that a subtask names. Their names lie before its input, in the same bytes. */
static inline size_t pxi_item_n_data (const pxi_item *item)
{
    const char *begin = item->typed ? NULL : pxi_bytes_data (item->input_bytes);
    return begin ? (size_t)((const char *)item->input - begin) / sizeof (px_data) : 0;
}

static inline const px_data *pxi_item_data (const pxi_item *item)
{
    return pxi_item_n_data (item) ? pxi_bytes_data (item->input_bytes) : NULL;
}

/* Return whether the core places this subtask. It is then never in a deque. */
static inline bool pxi_item_is_handed (const pxi_item *item)
{
    return item->has_resources || (!item->typed && item->branch && !item->branch->range &&
                                   (item->branch->stays || pxi_item_n_data (item)));
}

/* Return PX_EINVAL, and say why in the task's failure, if one of them names nothing. */
px_err pxi_data_check (px_task *task, const px_data *data, size_t n);
/* Set names and input of a subtask. False = out of memory. */
bool pxi_data_set_input (pxi_item *item, const px_data *data, size_t n, const void *input,
                         size_t size);
/* Add to the notice of a run whose result stays what the agent needs to keep it. Takes the run's file. */
void pxi_data_finish (const pxi_item *root, pxi_note_finished *finished);

/* ---- file.c, on any thread without the lock ---- */
/* Publish a file without waiting. The agent has it before any subtask that is handed over later. */
px_err pxi_file_publish_later (pxi_pool *pool, int fd, px_data *data);
void pxi_file_unpublish (pxi_pool *pool, const px_data *data);

/* ---- read.c, with the lock ---- */
/* Takes the bytes of the answer. */
void pxi_read_answer (pxi_pool *pool, pxi_cmd_read *answer);
/* Have the tasks of a run that wait for data look whether they are cancelled. */
void pxi_read_wake (pxi_pool *pool, const pxi_pool_run *run);
/* Let the task hold these bytes until px_data_release (), or until it returns. Takes the reference. False = out of
 * memory. */
bool pxi_data_lend (px_task *task, pxi_bytes *bytes);
/* Ask the agent about the devices of the cluster. NULL = there is no answer. */
pxi_bytes *pxi_data_ask_devices (px_task *task, pxi_device_question question);
void pxi_data_advise (px_task *task, px_data data, pxi_data_advice advice);

#endif
