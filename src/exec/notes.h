/* The kinds of failures that the library itself adds to a chain. px_failure is a public struct with a fixed size, so a
 * kind follows from the fields that it has. The words are only for people. */
#ifndef PXI_EXEC_NOTES_H
#define PXI_EXEC_NOTES_H

#include <string.h>

#include <peerexec/error.h>

#define PXI_NOTE_WARNS "warning: "
/* The introductions of a failure with PX_EDIFFERS, and of a warning with that code. The reason follows. */
#define PXI_DIFFERS "the task cannot run on another host, because "
#define PXI_DIFFERS_KEPT PXI_NOTE_WARNS "the task runs only on this host, because "

/* Return whether a note is a warning. All other notes of level 0 describe an attempt, and attempts count from 1. */
static inline bool pxi_note_is_warning (const px_failure *note)
{
    return note->level == 0 && note->attempt == 0;
}

/* Return whether code has failed, crashed or hung. */
static inline bool pxi_is_fault (px_err code)
{
    return code == PX_EFAILED || code == PX_ECRASH || code == PX_ETIMEOUT;
}

/* Return why a task cannot run on other hosts; "" = the failure has another code. */
static inline const char *pxi_differs_reason (const px_failure *failure)
{
    const size_t size = failure->attempt ? strlen (PXI_DIFFERS) : strlen (PXI_DIFFERS_KEPT);
    return failure->code == PX_EDIFFERS ? failure->message + strnlen (failure->message, size) : "";
}

#endif
