/* The words of a holdup: its subject from the table, its count, its cause, and the further arguments of its code. */
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "core/admission/state.h"
#include "core/why.h"

static const struct {
    const char *subject;
    bool has_count, has_cause;
} WORDS[PXI_HOLDUP_CODES] = {
    [PXI_HOLDUP_UNKNOWN] = {"", false, false},
    [PXI_HOLDUP_NONE] = {"nothing waits", false, false},
    [PXI_HOLDUP_IDLE] = {"idle slots", true, true},
    [PXI_HOLDUP_WAITING] = {"subtasks waiting", true, true},
    [PXI_HOLDUP_QUEUED] = {"queued tasks", true, true},
    [PXI_HOLDUP_SIZED] = {"a subtask waits for", false, false},
    [PXI_HOLDUP_AWAY] = {"waiting for subtasks to finish", true, false},
    [PXI_HOLDUP_RUNNING] =
        {"no subtask is waiting, so more slots would not help; running on this peer", true, false},
    [PXI_HOLDUP_START_TIME] = {"a job waits for its start time", false, false},
    [PXI_HOLDUP_EARLIER_JOBS] = {"a job waits for earlier jobs of the same user", false, false},
    [PXI_HOLDUP_ROOT_SUSPENDED] = {"the job's top-level task is suspended", false, true},
    [PXI_HOLDUP_SUSPENDED] = {"suspended tasks", true, true},
    [PXI_HOLDUP_NO_SLOT] = {"tasks that wait for a slot", true, true},
    [PXI_HOLDUP_STARTING] = {"tasks starting", true, false},
    [PXI_HOLDUP_BROADCAST] = {"tasks waiting for their broadcast data (shared input) to arrive",
                              true, false},
    [PXI_HOLDUP_ON_DEVICES] = {"loop chunks running on OpenCL devices", true, false},
    [PXI_HOLDUP_SLEEPING] = {"tasks that are sleeping or waiting for input", true, false},
};

/* As pxi_print (), which the core may not call, because it sets the locale. */
PX_PRINTF (3, 4) static void append (char *text, size_t size, const char *format, ...)
{
    const size_t used = strlen (text);
    va_list arguments;
    va_start (arguments, format);
    vsnprintf (text + used, size - used, format, arguments);
    va_end (arguments);
}

void pxi_holdup_print (const pxi_holdup *of, char *text, size_t size)
{
    char part[64];
    PXI_ASSERT (of->code < PXI_HOLDUP_CODES);
    PXI_ASSERT (size > 0);
    snprintf (text, size, "%s", WORDS[of->code].subject);
    if (WORDS[of->code].has_count)
        append (text, size, ": %" PRIu64, of->n);
    if (WORDS[of->code].has_cause)
        append (text, size, ", because %s", pxi_idle_explain (of->cause));
    if (of->code == PXI_HOLDUP_IDLE && of->n_more) {
        append (text, size, "; %" PRIu64 " more, because %s", of->n_more,
                pxi_idle_explain (of->more_cause));
    } else if (of->code == PXI_HOLDUP_SIZED) {
        pxi_size_print (&of->size, part, sizeof part);
        append (text, size, " %s to be free", part);
    } else if (of->code == PXI_HOLDUP_AWAY && of->peer) {
        append (text, size, "; the oldest was sent to %s %s ago", of->peer,
                pxi_duration_print (of->age_ms, part));
    } else if (of->code == PXI_HOLDUP_RUNNING) {
        append (text, size, ", on other peers: %" PRIu64, of->n_more);
    }
}

void pxi_core_why (const pxi_core *core, uint64_t now_ns, char *text, uint32_t text_size)
{
    const pxi_holdup holdup = pxi_core_holdup (core, now_ns);
    pxi_holdup_print (&holdup, text, text_size);
}
