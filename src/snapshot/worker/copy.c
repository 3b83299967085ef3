/* Keeps a worker's copy of the snapshot up to date, by questions to the submitter (peerexec/ask.h). */
#include "snapshot/worker/state.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#pragma weak px_task_ask

enum { QUESTIONS_AHEAD = 8, CHECKED_BYTES = 4 * PXI_SEGMENT };
#define ADDRESSES_END (INT64_C (1) << 47)

typedef struct fetch {
    pxi_copy *copy;
    const pxi_segment *wanted;
    size_t asked, answered; /* indices of segments */
    pxi_snapshot_question question;
    int error;                           /* ESTALE: the snapshot is gone */
    uint64_t unchecked_bytes;            /* received since the last check for room */
    char no_room[PX_BYSTANDER_WHY_SIZE]; /* why the rest does not fit; "" = it does */
} fetch;

static const pxi_segment *segments_of (const pxi_layout *layout)
{
    return (const pxi_segment *)(const void *)((const pxi_region *)(layout + 1) +
                                               layout->n_regions);
}

static bool erase (const pxi_copy *copy, uint64_t address, uint64_t size)
{
    return fallocate (copy->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)address,
                      (off_t)size) == 0;
}

/* ---- the layout ------------------------------------------------------------------------------- */

static px_err fetch_layout (pxi_copy *copy, px_task *task, uint64_t snapshot)
{
    const pxi_snapshot_question question = {snapshot, PXI_ASK_LAYOUT, 0};
    const void *answer;
    struct timespec now;
    size_t size;
    const px_err err = px_task_ask (task, &question, sizeof question, &answer, &size);
    if (err == PX_ESTATE) /* the peer kept this module from a loop of its own user */
        return px_task_cannot (task, "it accepts loops from other hosts and users only with a key");
    if (err != PX_OK)
        return err == PX_ECANCELLED
                   ? err
                   : px_task_cannot (task, "cannot fetch the snapshot of the program's memory: %s",
                                     px_err_text (err));
    const pxi_layout *layout = answer;
    if (size < sizeof *layout || layout->n_regions > size || layout->n_segments > size ||
        (const char *)(segments_of (layout) + layout->n_segments) != (const char *)answer + size)
        return px_task_fail (task, "the submitting host did not provide the snapshot of the "
                                   "program's memory, perhaps because the loop has ended");
    pxi_layout *kept = malloc (size);
    if (!kept)
        return px_task_cannot (task, "out of memory");
    free (copy->layout);
    memcpy (kept, layout, size);
    copy->layout = kept;
    clock_gettime (CLOCK_MONOTONIC, &now);
    copy->clock_offset_ns = (int64_t)layout->clock_ns - (now.tv_sec * 1000000000 + now.tv_nsec);
    return PX_OK;
}

/* Give `held` the segments of the layout, and erase all others. */
static bool match_segments (pxi_copy *copy)
{
    const pxi_segment *wanted = segments_of (copy->layout);
    const size_t n = copy->layout->n_segments;
    pxi_segment *held = calloc (n + 1, sizeof *held);
    size_t old = 0;
    bool is_done = held != NULL;
    for (size_t i = 0; is_done && i <= n; i++) {
        held[i].address = i < n ? wanted[i].address : UINT64_MAX;
        for (; is_done && old < copy->n_held && copy->held[old].address <= held[i].address; old++) {
            if (copy->held[old].address == held[i].address) {
                held[i].version = copy->held[old].version;
            } else {
                copy->held[old].version = 0;
                is_done = erase (copy, copy->held[old].address, PXI_SEGMENT);
            }
        }
    }
    free (is_done ? copy->held : held);
    if (is_done) {
        copy->held = held;
        copy->n_held = n;
    }
    return is_done;
}

/* ---- the pages -------------------------------------------------------------------------------- */

/* Other programs take memory while this one fetches, so the check is repeated. glibc 2.28 has no function fstat (). */
static void check_room (fetch *of)
{
    const uint64_t size = of->copy->layout->size_bytes;
    struct stat file;
    const uint64_t stored =
        syscall (SYS_fstat, of->copy->fd, &file) == 0 ? (uint64_t)file.st_blocks * 512 : 0;
    of->unchecked_bytes = 0;
    if (stored < size && !pxi_host_has_room (size - stored, "a snapshot", size, of->no_room))
        of->error = ENOMEM;
}

static size_t next_outdated (const fetch *of, size_t at)
{
    while (at < of->copy->n_held && of->copy->held[at].version == of->wanted[at].version)
        at++;
    return at;
}

static int next_question (void *context, const void **bytes, size_t *size)
{
    fetch *of = context;
    of->asked = next_outdated (of, of->asked);
    if (of->error || of->asked == of->copy->n_held)
        return 0;
    of->question.address = of->copy->held[of->asked].address;
    of->question.version = of->copy->held[of->asked++].version;
    *bytes = &of->question;
    *size = sizeof of->question;
    return 1;
}

/* Return 0 or an errno. */
static int store_pages (const pxi_copy *copy, uint64_t address, const uint8_t *answer, size_t size)
{
    const uint8_t *states = answer, *pages = answer + sizeof (pxi_segment_pages);
    if (size < sizeof (pxi_segment_pages))
        return ESTALE;
    for (size_t first = 0, end; first < PXI_SEGMENT_PAGES; first = end) {
        for (end = first; end < PXI_SEGMENT_PAGES && states[end] == states[first];)
            end++;
        const uint64_t at = address + first * PXI_PAGE, n = (end - first) * PXI_PAGE;
        if (states[first] == PXI_PAGE_ZERO && !erase (copy, at, n))
            return errno;
        if (states[first] != PXI_PAGE_SENT)
            continue;
        if (n > (size_t)(answer + size - pages))
            return ESTALE;
        if (pwrite (copy->fd, pages, n, (off_t)at) != (ssize_t)n)
            return ENOMEM;
        pages += n;
    }
    return 0;
}

/* A segment that is stored in part keeps its old version, so all its newer pages are sent again. Without a version, it
 * must be all zeros. */
static void take_answer (void *context, const void *answer, size_t size)
{
    fetch *of = context;
    if (of->error)
        return;
    of->answered = next_outdated (of, of->answered);
    pxi_segment *held = &of->copy->held[of->answered];
    of->error = store_pages (of->copy, held->address, answer, size);
    if (!of->error)
        held->version = of->wanted[of->answered].version;
    else if (!held->version)
        erase (of->copy, held->address, PXI_SEGMENT);
    if (!of->error && (of->unchecked_bytes += size) >= CHECKED_BYTES)
        check_room (of);
}

static bool open_file (pxi_copy *copy)
{
    if (copy->fd >= 0)
        return true;
    copy->fd = memfd_create ("peerexec-snapshot", MFD_CLOEXEC);
    if (copy->fd >= 0 && ftruncate (copy->fd, ADDRESSES_END) == 0)
        return true;
    if (copy->fd >= 0)
        close (copy->fd);
    copy->fd = -1;
    return false;
}

px_err pxi_copy_update (pxi_copy *copy, px_task *task, uint64_t snapshot)
{
    copy->snapshot = 0;
    px_err err = fetch_layout (copy, task, snapshot);
    if (err != PX_OK)
        return err;
    const pxi_layout *layout = copy->layout;
    if (!match_segments (copy))
        return px_task_cannot (task, "out of memory");
    err = pxi_host_check (task, layout);
    if (err != PX_OK)
        return err;
    fetch of = {copy, segments_of (layout), .question.snapshot = snapshot};
    of.error = open_file (copy) ? 0 : errno;
    if (!of.error)
        check_room (&of);
    err = px_task_ask_shared (task, QUESTIONS_AHEAD, next_question, take_answer, &of);
    if (of.no_room[0]) { /* a part of a snapshot is of no use, and other programs need the memory */
        erase (copy, 0, ADDRESSES_END);
        copy->n_held = 0;
    }
    if (err == PX_ECANCELLED)
        return err;
    if (of.no_room[0])
        return px_task_cannot (task, "%s", of.no_room);
    if (of.error == ESTALE)
        return px_task_fail (task, "the submitting host did not provide the snapshot of the "
                                   "program's memory, perhaps because the loop has ended");
    if (err != PX_OK || of.error)
        return px_task_cannot (task, "cannot fetch the snapshot of the program's memory: %s",
                               of.error ? strerror (of.error) : px_err_text (err));
    copy->snapshot = snapshot;
    const void *answer;
    size_t size;
    return px_task_ask (task, "", 0, &answer, &size) == PX_ECANCELLED ? PX_ECANCELLED : PX_OK;
}

void pxi_copy_fini (pxi_copy *copy)
{
    if (copy->fd >= 0)
        close (copy->fd);
    free (copy->layout);
    free (copy->held);
}
