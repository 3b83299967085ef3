#include "commands/worker/publish.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "commands/worker/attempt.h"
#include "commands/worker/upload.h"

enum {
    INSIDE_MAX = 512 << 10, /* bytes of a log that are sent in the question itself */
    PAUSE_FACTOR = 4, /* the pause after a publication is at least so much longer than that took, */
};
#define PAUSE_MAX_NS (5000 * PXI_MS) /* but no longer than this after a success */
#define PAUSE_MIN_NS (200 * PXI_MS)

/* How long a publication waits for a file to be closed. A truncated checkpoint would replace a complete one. */
static const uint64_t PATIENCE_NS[] = {
    [LIVE_OPEN] = 800 * PXI_MS, [LIVE_TRUNCATED] = 60000 * PXI_MS};

/* Return true if the submitter has the changes. */
static bool publish (work *of)
{
    command_result sizes = {0};
    text question = {0};
    record_reader reply = {0};
    record refusal;
    outputs_set files = {.fds = {-1, -1, attempt_open_log ()}};
    bool is_ready = files.fds[OUTPUT_LOG] >= 0 &&
                    vroot_write_live_log (of->root, files.fds[OUTPUT_LOG]) &&
                    upload_outputs (&files, of, INSIDE_MAX, &sizes) == PX_OK;
    const publish_head head = {++of->publishing.sequence, sizes.flags & RESULT_LARGE_FILES};
    text_add (&question, (const char *)&head, sizeof head);
    char *log = text_grow (&question, sizes.files_size);
    bool is_done = is_ready && !question.failed && outputs_read (&files, log) &&
                   attempt_publish (of, &question, &reply) == REPLY_GO;
    pxi_descriptor_close (files.fds[OUTPUT_LOG]);
    free (question.bytes);
    if (is_done)
        vroot_take_published (of->root, reply);
    else
        vroot_take_unpublished (of->root, record_next (&reply, &refusal) ? &refusal : NULL);
    return is_done;
}

uint64_t publish_if_due (work *of)
{
    publishing *own = &of->publishing;
    if (!own->waiting_ns && !vroot_has_live_changes (of->root))
        return UINT64_MAX;
    const uint64_t now_ns = pxi_clock_ns ();
    if (!own->due_ns)
        own->due_ns = now_ns + PAUSE_MIN_NS; /* a short command is one transaction */
    if (now_ns < own->due_ns && !(own->waiting_ns && vroot_has_closed_live (of->root)))
        return own->due_ns;
    const live_state state = vroot_select_live (of->root);
    const uint64_t since_ns = own->waiting_ns ? own->waiting_ns : now_ns;
    const bool waits = now_ns < since_ns + PATIENCE_NS[state],
               has_failed = !waits && state != LIVE_NONE && !publish (of);
    const uint64_t ended_ns = pxi_clock_ns (),
                   pause_ns = PAUSE_MIN_NS + PAUSE_FACTOR * (ended_ns - now_ns);
    own->waiting_ns = waits ? since_ns : 0;
    own->due_ns = ended_ns + (has_failed ? pause_ns : pxi_min (pause_ns, PAUSE_MAX_NS));
    return waits || has_failed ? own->due_ns : UINT64_MAX;
}
