/* The data that a run on a device names: the kernel's source, whole inputs, and the rows of other devices. It is read
 * as a task reads resident results (core/data/read.c), in pieces, before the run begins. The token of such a read is
 * one that no executor has. */
#include <stdlib.h>
#include <string.h>

#include "agent/device/runs.h"
#include "agent/loop.h"
#include "agent/process/executors.h"
#include "agent/state.h"
#include "base/number.h"

enum { PIECE_BYTES = 1 << 20, PIECES_MAX = 16 }; /* the latter at once, for one run */

typedef struct fetched {
    pxi_bytes *bytes;
    uint64_t asked, got; /* bytes */
} fetched;

typedef struct piece {
    uint64_t token; /* 0 = free */
    fetched *of;
    uint64_t at, size;
} piece;

struct pxi_device_fetch {
    px_err err;
    piece pieces[PIECES_MAX];
    fetched names[];
};

px_data pxi_device_name (const pxi_agent *agent, const pxi_agent_run *run, uint32_t index)
{
    const char *names = pxi_bytes_data (pxi_blobs_get (&agent->blobs, run->attempt.blob).second);
    px_data data = {0};
    if (index < run->attempt.n_data)
        memcpy (&data, names + index * sizeof data, sizeof data);
    return data;
}

static piece *find_piece (struct pxi_device_fetch *fetch, uint64_t token)
{
    for (uint32_t i = 0; fetch && i < PIECES_MAX; i++) {
        if (fetch->pieces[i].token == token)
            return &fetch->pieces[i];
    }
    return NULL;
}

/* The answer may come within this call. */
static void ask (pxi_agent *agent, pxi_agent_run *run, const px_data *data, fetched *name,
                 piece *next)
{
    const uint64_t size =
        pxi_min (pxi_min (PIECE_BYTES, agent->config.result_size_max), data->size - name->asked);
    const px_data part = px_data_part (*data, name->asked, size);
    const uint64_t token = agent->devices->n_reads++ % ((UINT64_C (1) << PXI_ID_BITS) - 1) + 1;
    *next = (piece){token, name, name->asked, size};
    name->asked += size;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_READ,
                                        .job = run->attempt.job,
                                        .run = run->id,
                                        .token = token,
                                        .data = &part});
}

px_err pxi_device_fetch (pxi_agent *agent, pxi_agent_run *run, uint32_t index)
{
    const px_data data = pxi_device_name (agent, run, index);
    if (!data.size)
        return PX_OK;
    if (!pxi_data_is_within_result (&data) ||
        data.size > pxi_max (run->device->info.memory_size, agent->config.input_size_max))
        return PX_ETOOBIG;
    if (!run->fetch)
        run->fetch = calloc (1, sizeof *run->fetch + run->attempt.n_data * sizeof (fetched));
    fetched *name = run->fetch ? &run->fetch->names[index] : NULL;
    if (name && !name->bytes)
        name->bytes = pxi_bytes_new (data.size);
    if (!name || !name->bytes)
        return PX_ENOMEM;
    for (piece *next;
         name->asked < data.size && !run->fetch->err && (next = find_piece (run->fetch, 0));)
        ask (agent, run, &data, name, next);
    return run->fetch->err ? run->fetch->err : name->got < data.size ? PX_EAGAIN : PX_OK;
}

pxi_bytes *pxi_device_fetched (const pxi_agent_run *run, uint32_t index)
{
    const fetched *name =
        run->fetch && index < run->attempt.n_data ? &run->fetch->names[index] : NULL;
    return name && name->got == pxi_bytes_size (name->bytes) ? name->bytes : NULL;
}

void pxi_device_fetch_end (pxi_agent_run *run)
{
    for (uint32_t i = 0; run->fetch && i < run->attempt.n_data; i++)
        pxi_bytes_release (run->fetch->names[i].bytes);
    free (run->fetch);
    run->fetch = NULL;
}

static void take_piece (pxi_agent *agent, pxi_agent_run *run, piece *asked,
                        const pxi_action *action)
{
    const pxi_bytes *whole = pxi_blobs_get (&agent->blobs, action->blob).first;
    asked->token = 0;
    run->device->look = true;
    if (!whole || action->data.size != asked->size ||
        action->offset + asked->size > pxi_bytes_size (whole)) {
        run->fetch->err = PX_ESTALE;
        return;
    }
    memcpy ((char *)pxi_bytes_data (asked->of->bytes) + asked->at,
            (const char *)pxi_bytes_data (whole) + action->offset, asked->size);
    asked->of->got += asked->size;
}

void pxi_device_runs_read (pxi_agent *agent, const pxi_action *action)
{
    for (uint32_t i = 0; agent->devices && !action->flag && i < agent->devices->n; i++) {
        PXI_LIST_EACH_OF (pxi_agent_run, run, in_executor, &agent->devices->all[i]->waiting) {
            piece *asked = find_piece (run->fetch, action->token);
            if (asked)
                take_piece (agent, run, asked, action);
        }
    }
}
