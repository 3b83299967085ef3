/* The bytes of results that stay (core/data/). Each is a blob, whose parts travel without a copy. A result on disk is a
 * mapped file without a name: it goes with its last reader or with this process, and the system decides how much of it
 * is in memory. */
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "agent/jobs.h"
#include "agent/loop.h"
#include "agent/process/executors.h"
#include "agent/travel/state.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/number.h"

enum { FREE_PART = 20 }; /* of the disk that stays free, or FREE_BYTES if that is less */
#define FREE_BYTES (UINT64_C (4) << 30)
#define SPILLING_BYTES (UINT64_C (512) << 20) /* that may wait for the disk */

/* ---- the disk -------------------------------------------------------------------------------- */

/* The core asks for the disk only if memory is full. */
static bool fits_disk (pxi_agent *agent, uint64_t size_bytes)
{
    const struct pxi_travel *travel = agent->travel;
    struct statvfs disk;
    uint64_t wanted_bytes = travel->spilling_bytes + size_bytes;
    if (pxi_core_has_room (agent->core, size_bytes) || travel->spilling_bytes > SPILLING_BYTES ||
        !pxi_files_open_stock (agent, NULL) || statvfs (travel->files.stock.folder, &disk) != 0)
        return false;
    uint64_t kept_bytes = pxi_min (disk.f_blocks * disk.f_frsize / FREE_PART, FREE_BYTES);
    return disk.f_bavail * disk.f_frsize >= kept_bytes + wanted_bytes;
}

static void write_file (pxi_errand *errand)
{
    pxi_bytes *mapped = NULL;
    int fd = snprintf (errand->path, PATH_MAX, "%s/data.XXXXXX", errand->stock->folder) < PATH_MAX
                 ? pxi_standard_avoid (mkostemp (errand->path, O_CLOEXEC))
                 : -1;
    if (fd >= 0 && unlink (errand->path) == 0 &&
        pxi_file_write (fd, pxi_bytes_data (errand->bytes), errand->size))
        mapped = pxi_bytes_map (fd);
    errand->err = mapped ? PX_OK : PX_ESYSTEM;
    snprintf (errand->why, sizeof errand->why, "%s", strerror (errno));
    pxi_descriptor_close (fd);
    pxi_bytes_release (errand->bytes);
    errand->bytes = mapped;
}

static void has_written (pxi_agent *agent, pxi_errand *errand)
{
    agent->travel->spilling_bytes -= errand->size;
    if (errand->err == PX_OK)
        pxi_blobs_replace (&agent->blobs, errand->action.blob, errand->bytes);
    else
        pxi_log (&agent->log, PX_LOG_WARNING, "data",
                 "a result stays in memory, over the limit of --data-mib: %s: %s",
                 errand->stock->folder, errand->why);
}

void pxi_data_spill (pxi_agent *agent, const pxi_action *action)
{
    pxi_errand *errand = pxi_errand_new (write_file, has_written);
    if (!errand)
        return;
    errand->stock = &agent->travel->files.stock;
    errand->action.blob = action->blob;
    errand->bytes = pxi_bytes_acquire (pxi_blobs_get (&agent->blobs, action->blob).first);
    uint64_t size = errand->size = pxi_bytes_size (errand->bytes);
    if (pxi_errands_add (agent, &agent->travel->errands, errand))
        agent->travel->spilling_bytes += size;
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
    *stayed = (pxi_stayed){size, sum, blob, .fits_disk = fits_disk (agent, size)};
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
    return true;
}

/* ---- reads ----------------------------------------------------------------------------------- */

pxi_bytes *pxi_data_part (const pxi_agent *agent, uint64_t blob, uint64_t offset, uint64_t size)
{
    return pxi_bytes_part (pxi_blobs_get (&agent->blobs, blob).first, offset, size);
}

void pxi_data_ask (pxi_agent *agent, const pxi_agent_executor *executor, const pxi_note_read *read)
{
    const pxi_agent_run *run = pxi_map_pointer (&agent->runs, read->run);
    const px_data *data = &read->data;
    if (!run || run->executor != executor || read->token >> PXI_ID_BITS != executor->number ||
        !pxi_data_is_within_result (data))
        return;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_READ,
                                        .job = executor->job_id,
                                        .run = read->run,
                                        .token = read->token,
                                        .data = data,
                                        .flag = read->forget});
}

void pxi_data_answer (pxi_agent *agent, const pxi_action *action)
{
    pxi_agent_executor *executor = pxi_executors_of (agent, action->token);
    if (!executor)
        return;
    pxi_bytes *bytes = pxi_data_part (agent, action->blob, action->offset, action->data.size);
    pxi_executors_submit (executor,
                          PXI_COMMAND (READ, read, .token = action->token, .waits = action->flag,
                                       .err = action->blob && !bytes ? PX_ENOMEM : action->err,
                                       .bytes = bytes));
}
