/* The bytes of results that stay (core/data/). Each is a blob, whose parts travel without a copy. Blobs that the core
 * wants on disk, which include large outcomes of jobs, are replaced by copies in spill files (store/spill.h) in the
 * cache directory. */
#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/device/devices.h"
#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/process/executors.h"
#include "agent/transfer/state.h"
#include "base/digest.h"
#include "store/spill.h"

#define SPILLING_BYTES (UINT64_C (512) << 20) /* that may wait for the disk */
#define TRIM_NS PXI_SECOND                    /* between two checks for released disk space */
/* A task's result file of this size keeps its mapping. A smaller one is copied into a spill file. */
#define OWN_MAPPING_BYTES (UINT64_C (64) << 20)

/* ---- the disk -------------------------------------------------------------------------------- */

static bool open_spill (pxi_agent *agent)
{
    struct pxi_travel *travel = agent->travel;
    if (!travel->spill && pxi_files_open_stock (agent, NULL))
        travel->spill = pxi_spill_new (travel->files.stock.folder);
    return travel->spill != NULL;
}

static bool fits_disk (pxi_agent *agent, uint64_t size_bytes)
{
    const struct pxi_travel *travel = agent->travel;
    return travel->spilling_bytes <= SPILLING_BYTES && open_spill (agent) &&
           pxi_spill_has_room (travel->files.stock.folder, travel->spilling_bytes + size_bytes);
}

static void trim (pxi_errand *errand)
{
    pxi_spill_trim (errand->spill);
}

static void trim_if_needed (pxi_agent *agent, void *unused)
{
    struct pxi_travel *travel = agent->travel;
    pxi_errand *errand = pxi_spill_needs_trim (travel->spill) ? pxi_errand_new (trim, NULL) : NULL;
    if (errand) {
        errand->spill = travel->spill;
        pxi_errands_add (agent, &travel->errands, errand);
    }
    if (!pxi_spill_is_empty (travel->spill))
        pxi_agent_alarm_after (agent, &travel->trim, trim_if_needed, NULL, TRIM_NS);
}

static void write_file (pxi_errand *errand)
{
    bool has_room =
        !errand->action.flag || pxi_spill_has_room (errand->stock->folder, errand->size);
    pxi_bytes *copy = has_room ? pxi_spill_put (errand->spill, errand->bytes) : NULL;
    errand->err = copy ? PX_OK : PX_ESYSTEM;
    snprintf (errand->why, sizeof errand->why, "%s", strerror (errno));
    pxi_bytes_release (errand->bytes);
    errand->bytes = copy;
}

static void stays_in_memory (pxi_agent *agent, const pxi_action *spill, const char *why)
{
    pxi_log (&agent->log, PX_LOG_WARNING, "data",
             "%s: %s: %s; check that this directory is writable and has free space",
             spill->flag ? "cannot move the result of a finished job to disk, so it stays in "
                           "memory, and may be evicted early"
                         : "cannot move a task's result to disk, so the results kept on this peer "
                           "use more memory than --data-mib allows",
             agent->travel->files.stock.folder[0] ? agent->travel->files.stock.folder
                                                  : "cache directory",
             why);
    if (spill->flag)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_UNSPILLED, .blob = spill->blob});
}

static void has_written (pxi_agent *agent, pxi_errand *errand)
{
    struct pxi_travel *travel = agent->travel;
    travel->spilling_bytes -= errand->size;
    if (!pxi_heap_holds (&travel->trim.node))
        pxi_agent_alarm_after (agent, &travel->trim, trim_if_needed, NULL, TRIM_NS);
    if (errand->err == PX_OK)
        pxi_blobs_replace (&agent->blobs, errand->action.blob, errand->bytes);
    else
        stays_in_memory (agent, &errand->action, errand->why);
}

void pxi_data_spill (pxi_agent *agent, const pxi_action *action)
{
    pxi_errand *errand = open_spill (agent) ? pxi_errand_new (write_file, has_written) : NULL;
    if (!errand) {
        stays_in_memory (agent, action, strerror (errno));
        return;
    }
    errand->stock = &agent->travel->files.stock;
    errand->spill = agent->travel->spill;
    errand->action = *action;
    errand->bytes = pxi_bytes_acquire (pxi_blobs_get (&agent->blobs, action->blob).first);
    uint64_t size = errand->size = pxi_bytes_size (errand->bytes) + sizeof *errand;
    if (pxi_errands_add (agent, &agent->travel->errands, errand))
        agent->travel->spilling_bytes += size;
    else
        stays_in_memory (agent, action, "cannot start a thread to write the file");
}

/* ---- results --------------------------------------------------------------------------------- */

bool pxi_data_keep (pxi_agent *agent, pxi_bytes **value, uint64_t sum, pxi_stayed *stayed)
{
    uint64_t size = pxi_bytes_size (*value);
    sum = sum ? sum : pxi_checksum (pxi_bytes_data (*value), size);
    const uint64_t words[] = {htobe64 (size), htobe64 (sum)};
    pxi_bytes *receipt = pxi_bytes_copy (words, sizeof words);
    pxi_bytes *bytes = receipt ? pxi_bytes_acquire (*value ? *value : agent->empty) : NULL;
    uint64_t blob = bytes ? pxi_blobs_put (&agent->blobs, (pxi_blob){.first = bytes}) : 0;
    if (!blob) {
        pxi_bytes_release (receipt);
        return false;
    }
    pxi_bytes_release (*value);
    *value = receipt;
    bool needs_disk = size && !pxi_core_has_room (agent->core, size);
    *stayed = (pxi_stayed){size, sum, blob, .fits_disk = needs_disk && fits_disk (agent, size)};
    return true;
}

bool pxi_data_finished (pxi_agent *agent, const pxi_agent_run *run, pxi_outcome *outcome,
                        pxi_event *event)
{
    if (!run->is_file) {
        event->whole =
            pxi_blobs_put (&agent->blobs, (pxi_blob){pxi_bytes_acquire (outcome->value),
                                                     pxi_bytes_acquire (outcome->chain), PX_OK});
    }
    if ((!run->is_file && !event->whole) ||
        !pxi_data_keep (agent, &outcome->value, run->sum, &event->stayed))
        return false;
    event->stayed.is_file = run->is_file;
    event->stayed.fits_disk &= !run->device; /* its bytes may stand for memory of the device */
    uint64_t size = event->stayed.size_bytes;
    if (run->is_file && size < OWN_MAPPING_BYTES && fits_disk (agent, size))
        pxi_data_spill (agent, &(pxi_action){.blob = event->stayed.blob});
    return true;
}

/* ---- published files ------------------------------------------------------------------------- */

static px_err map_published (pxi_agent *agent, const pxi_note_file *note, px_data *data,
                             uint64_t *blob)
{
    if (!pxi_core_may_publish (agent->core, data))
        return PX_EFULL;
    pxi_bytes *bytes = note->fd ? pxi_bytes_map (note->fd) : NULL;
    if (!bytes)
        return PX_ESYSTEM;
    data->size = pxi_bytes_size (bytes);
    *blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = bytes});
    return *blob ? PX_OK : PX_ENOMEM;
}

void pxi_data_publish (pxi_agent *agent, uint64_t executor, const pxi_note_file *note)
{
    uint64_t words[2];
    memcpy (words, note->file.digest, sizeof words);
    px_data data = {.id = words[0], .sum = words[1]};
    pxi_event event = {.kind = PXI_EV_PUBLISH, .token = executor, .data = &data};
    bool adds = note->word == PXI_FILE_PUBLISH;
    px_err err = adds ? map_published (agent, note, &data, &event.blob) : PX_OK;
    if (err == PX_OK)
        pxi_agent_step (agent, &event);
    if (adds)
        pxi_files_answer (agent, executor, note->token, err, 0, NULL);
}

/* ---- reads ----------------------------------------------------------------------------------- */

pxi_bytes *pxi_data_part (const pxi_agent *agent, uint64_t blob, uint64_t offset, uint64_t size)
{
    return pxi_bytes_part (pxi_blobs_get (&agent->blobs, blob).first, offset, size);
}

static pxi_bytes *list_device_hosts (pxi_agent *agent, pxi_job_id job)
{
    pxi_device_host hosts[PXI_DEVICE_HOSTS_MAX];
    const uint32_t n = pxi_core_device_peers (agent->core, job, hosts, PXI_DEVICE_HOSTS_MAX);
    return pxi_bytes_copy (hosts, n * sizeof *hosts);
}

void pxi_data_ask (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_note_read *read)
{
    const pxi_agent_run *run = pxi_map_pointer (&agent->runs, read->run);
    const px_data *data = &read->data;
    if (!run || run->executor != executor || read->token >> PXI_ID_BITS != executor->number ||
        !pxi_data_is_within_result (data))
        return;
    if (read->advice == PXI_ASK_DEVICE_HOSTS || read->advice == PXI_ASK_DEVICE_LACK) {
        pxi_bytes *answer = read->advice == PXI_ASK_DEVICE_HOSTS
                                ? list_device_hosts (agent, executor->job_id)
                                : pxi_devices_explain_lack (agent);
        pxi_executors_submit (run->executor,
                              PXI_COMMAND (READ, read, .token = read->token, .bytes = answer));
        return;
    }
    pxi_agent_step (agent, &(pxi_event){.kind = read->advice ? PXI_EV_ADVICE : PXI_EV_READ,
                                        .count = read->advice,
                                        .job = executor->job_id,
                                        .run = read->run,
                                        .token = read->token,
                                        .data = data,
                                        .is_stored = read->is_stored,
                                        .flag = read->forget});
}

void pxi_data_answer (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->token);
    if (!(action->token >> PXI_ID_BITS))
        pxi_device_runs_read (agent, action);
    if (!executor)
        return;
    pxi_bytes *bytes = pxi_data_part (agent, action->blob, action->offset, action->data.size);
    pxi_executors_submit (executor,
                          PXI_COMMAND (READ, read, .token = action->token, .waits = action->flag,
                                       .err = action->blob && !bytes ? PX_ENOMEM : action->err,
                                       .bytes = bytes));
}
