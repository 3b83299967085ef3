#include "commands/protocol/detached.h"

#include "base/assert.h"
#include "base/number.h"
#include "commands/protocol/label.h"

detached_head detached_head_of (const control_limits *limits, uint64_t n_commands,
                                const char *result_magic)
{
    detached_head head = {.limits = *limits, .n_commands = n_commands};
    memcpy (head.magic, DETACHED_INPUT_MAGIC, sizeof head.magic);
    memcpy (head.result_magic, result_magic, sizeof head.result_magic);
    return head;
}

const char *detached_next_piece (const char **at, const char *end, uint64_t *size)
{
    command_head head;
    const size_t least = sizeof head + sizeof (command_request);
    const char *piece = block_next (at, end, size);
    if (!piece || *size < least)
        return NULL;
    memcpy (&head, piece, sizeof head);
    return head.notes_size <= *size - least ? piece : NULL;
}

void detached_write_start (text *to, const char *piece, size_t size, const detached_start *start)
{
    command_head head;
    command_request asked;
    PXI_ASSERT (!to->size);
    memcpy (&head, piece, sizeof head);
    const size_t front = sizeof head + head.notes_size + sizeof asked;
    PXI_ASSERT (front <= size);
    memcpy (&asked, piece + front - sizeof asked, sizeof asked);
    asked.serial = start->serial;
    text_add (to, piece, sizeof head);
    if (start->label)
        label_add (to, start->label, piece + front, pxi_above (size - front, asked.files_size));
    text_add (to, piece + sizeof head, head.notes_size);
    text_add (to, start->barred.size ? start->barred.bytes : "", start->barred.size);
    text_add (to, "\0\0\0\0\0\0\0", -to->size % 8);
    head.notes_size = (uint32_t)(to->size - sizeof head);
    text_add (to, (const char *)&asked, sizeof asked);
    text_add (to, piece + front, size - front);
    to->failed |= start->barred.failed;
    if (!to->failed)
        memcpy (to->bytes, &head, sizeof head);
}
