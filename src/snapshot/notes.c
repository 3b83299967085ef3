/* Failures become results, so that the masters of loops handle them like any other stop. */
#include "snapshot/notes.h"

#include <stdio.h>
#include <string.h>

const pxi_chunk_note *pxi_result_next (const pxi_chunk_result *result, const pxi_chunk_note *note)
{
    const uint64_t at = note ? (uint64_t)((const char *)note - (const char *)result) +
                                   pxi_chunk_note_size (note->kind, note->size)
                             : sizeof *result;
    note = (const pxi_chunk_note *)(const void *)((const char *)result + at);
    return at + sizeof *note <= result->size &&
                   at + pxi_chunk_note_size (note->kind, note->size) <= result->size
               ? note
               : NULL;
}

static void complete_peer (char peer[PX_NAME_SIZE_MAX + 1], const pxi_chunk_result *result)
{
    if (!peer[0])
        memcpy (peer, result->peer, PX_NAME_SIZE_MAX);
    peer[PX_NAME_SIZE_MAX] = '\0';
}

pxi_level_note pxi_note_level (const pxi_chunk_result *result, const pxi_chunk_note *note)
{
    pxi_level_note level = *(const pxi_level_note *)(const void *)(note + 1);
    level.point[PX_POINT_SIZE_MAX] = level.parent[PX_POINT_SIZE_MAX] = '\0';
    complete_peer (level.peer, result);
    return level;
}

pxi_inner_stop pxi_note_inner_stop (const pxi_chunk_result *result, const pxi_chunk_note *note)
{
    pxi_inner_stop stop = *(const pxi_inner_stop *)(const void *)(note + 1);
    stop.point[PX_POINT_SIZE_MAX] = '\0';
    complete_peer (stop.peer, result);
    return stop;
}

const pxi_chunk_result *pxi_result_of_failure (pxi_failure_result *failure, uint64_t index,
                                               const char *peer, const char *message)
{
    *failure = (pxi_failure_result){
        {.size = sizeof *failure, .index = index, .outcome = PXI_CHUNK_STOPPED},
        {.kind = PXI_CHUNK_STOP, .size = sizeof failure->stop},
        {.kind = PXI_STOP_FAILURE}};
    snprintf (failure->head.peer, PX_NAME_SIZE_MAX + 1, "%s", peer ? peer : "a worker");
    snprintf (failure->stop.path, sizeof failure->stop.path, "%s", message);
    return &failure->head;
}

const pxi_chunk_result *pxi_result_of_outcome (const px_outcome *outcome, uint64_t index,
                                               pxi_failure_result *failure)
{
    const pxi_chunk_result *result = outcome->bytes;
    const px_failure *first = outcome->n_failures ? outcome->failures : &(px_failure){0};
    if (outcome->code == PX_OK && outcome->bytes_size >= sizeof *result &&
        outcome->bytes_size == result->size && result->index == index &&
        !result->peer[PX_NAME_SIZE_MAX])
        return result;
    return pxi_result_of_failure (
        failure, index, first->peer,
        first->message ? first->message
                       : px_err_text (outcome->code == PX_OK ? PX_EMALFORMED : outcome->code));
}
