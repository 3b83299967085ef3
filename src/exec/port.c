/* Releases what commands and notices refer to. */
#include "exec/port.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void release (pxi_bytes **bytes)
{
    pxi_bytes_release (*bytes);
    *bytes = NULL;
}

static void release_outcome (pxi_outcome *outcome)
{
    release (&outcome->value);
    release (&outcome->chain);
}

static void close_file (int *fd)
{
    if (*fd)
        close (*fd);
    *fd = 0;
}

void pxi_command_release (pxi_command *command)
{
    if (command->kind == PXI_CMD_RUN) {
        release (&command->run.input);
        release (&command->run.shared);
        release (&command->run.orphans);
    } else if (command->kind == PXI_CMD_GIVE_BACK) {
        release (&command->give_back.why);
    } else if (command->kind == PXI_CMD_RANGE) {
        release (&command->range.why);
    } else if (command->kind == PXI_CMD_COMPLETE) {
        release_outcome (&command->complete.outcome);
    } else if (command->kind == PXI_CMD_TELL) {
        release (&command->tell.bytes);
    } else if (command->kind == PXI_CMD_FILE) {
        close_file (&command->file.fd);
        release (&command->file.text);
    } else if (command->kind == PXI_CMD_READ) {
        release (&command->read.bytes);
    } else if (command->kind == PXI_CMD_ANSWER || command->kind == PXI_CMD_CHECK) {
        release (&command->answer.bytes);
    }
}

static void release_taken (pxi_note_taken *taken)
{
    if (taken->inputs)
        pxi_bytes_release_all (taken->inputs, taken->n);
    if (taken->shared)
        pxi_bytes_release_all (taken->shared, taken->n);
    free (taken->inputs);
    free (taken->shared);
    free (taken->items);
    *taken = (pxi_note_taken){0};
}

void pxi_notice_release (pxi_notice *notice)
{
    if (notice->kind == PXI_NOTE_FINISHED)
        close_file (&notice->finished.fd);
    if (notice->kind == PXI_NOTE_TAKEN)
        release_taken (&notice->taken);
    else if (notice->kind == PXI_NOTE_FINISHED)
        release_outcome (&notice->finished.outcome);
    else if (notice->kind == PXI_NOTE_SETTLED)
        release (&notice->settled.value);
    else if (notice->kind == PXI_NOTE_KEEP)
        release (&notice->kept.value);
    else if (notice->kind == PXI_NOTE_TOLD)
        release (&notice->told.bytes);
    else if (notice->kind == PXI_NOTE_FILE)
        close_file (&notice->file.fd);
    else if (notice->kind == PXI_NOTE_ASK || notice->kind == PXI_NOTE_CHECKED)
        release (&notice->ask.bytes);
}

typedef struct reference {
    uint64_t mark[2];
    px_file file;
} reference;

static const uint64_t REFERENCE_MARK[] = {UINT64_C (0x616f72622078701f),
                                          UINT64_C (0xc58d27e94b7a6013)};

pxi_bytes *pxi_broadcast_reference (const px_file *file)
{
    const reference made = {{REFERENCE_MARK[0], REFERENCE_MARK[1]}, *file};
    return pxi_bytes_copy (&made, sizeof made);
}

const px_file *pxi_broadcast_file (const pxi_bytes *shared)
{
    const reference *given = pxi_bytes_data (shared);
    const bool is_one = pxi_bytes_size (shared) == sizeof *given &&
                        memcmp (given->mark, REFERENCE_MARK, sizeof REFERENCE_MARK) == 0;
    return is_one ? &given->file : NULL;
}
