/* Lines of one source that follow each other become one piece. */
#include "agent/process/outputs.h"

#include <stdlib.h>
#include <string.h>

enum {
    ITEM_TEXT_MAX = 16 << 10, /* of one piece; a larger one that is added stays whole */
    FIRST_CAPACITY = 256,
};

void pxi_outputs_init (pxi_outputs *outputs, uint64_t size_max)
{
    *outputs = (pxi_outputs){.size_max = size_max};
    pxi_list_init (&outputs->items);
}

void pxi_outputs_fini (pxi_outputs *outputs)
{
    for (pxi_outputs_item *item; (item = pxi_outputs_take (outputs));)
        free (item);
}

bool pxi_outputs_is_empty (const pxi_outputs *outputs)
{
    return pxi_list_is_empty (&outputs->items) && !outputs->left_out;
}

/* Room for so many bytes of text at the end of the newest item, or in a new one. NULL: there is none. */
static pxi_outputs_item *make_room (pxi_outputs *outputs, pxi_outputs_item *item, size_t size)
{
    size_t before = item ? item->capacity : 0, used = item ? item->piece.size : 0;
    size_t capacity = before > FIRST_CAPACITY ? before : FIRST_CAPACITY;
    while (capacity < used + size)
        capacity *= 2;
    uint64_t more = capacity - before + (item ? 0 : sizeof *item);
    if (outputs->size + more > outputs->size_max)
        return NULL;
    if (item && capacity == before)
        return item;
    if (item)
        pxi_list_remove (&item->in_outputs);
    pxi_outputs_item *larger = realloc (item, sizeof *item + capacity);
    if (larger) {
        larger->capacity = capacity;
        larger->piece.size = used;
        outputs->size += more;
        pxi_list_init (&larger->in_outputs);
    }
    item = larger ? larger : item;
    if (item)
        pxi_list_add_last (&outputs->items, &item->in_outputs);
    return larger;
}

static pxi_outputs_item *find_newest (const pxi_outputs *outputs, const pxi_output *piece)
{
    if (pxi_list_is_empty (&outputs->items) || outputs->left_out || piece->left_out)
        return NULL;
    pxi_outputs_item *newest =
        PXI_LIST_ENTRY (outputs->items.previous, pxi_outputs_item, in_outputs);
    size_t size = newest->piece.size;
    bool fits = size && newest->text[size - 1] == '\n' && size + piece->size <= ITEM_TEXT_MAX;
    bool is_of_same = newest->piece.stream == piece->stream &&
                      newest->piece.master == piece->master &&
                      pxi_same_key (newest->piece.key, piece->key) &&
                      strcmp (newest->piece.task, piece->task) == 0 &&
                      strcmp (newest->piece.peer, piece->peer) == 0;
    return fits && is_of_same ? newest : NULL;
}

void pxi_outputs_drop (pxi_outputs *outputs)
{
    uint64_t left_out = 0;
    for (pxi_outputs_item *item; (item = pxi_outputs_take (outputs)); free (item))
        left_out += item->piece.left_out + item->piece.size;
    outputs->left_out += left_out;
}

void pxi_outputs_add (pxi_outputs *outputs, const pxi_output *piece)
{
    pxi_outputs_item *newest = find_newest (outputs, piece);
    pxi_outputs_item *item = make_room (outputs, newest, piece->size);
    if (!item) {
        outputs->left_out += piece->left_out + piece->size;
        return;
    }
    if (!newest) {
        item->piece = *piece;
        item->piece.size = 0;
        item->piece.left_out += outputs->left_out;
        outputs->left_out = 0;
    }
    item->piece.text = item->text;
    if (piece->size)
        memcpy (item->text + item->piece.size, piece->text, piece->size);
    item->piece.size += piece->size;
}

void pxi_outputs_move (pxi_outputs *to, pxi_outputs *from)
{
    pxi_list_move_all (&to->items, &from->items);
    to->size += from->size;
    to->left_out += from->left_out;
    from->size = from->left_out = 0;
}

uint64_t pxi_outputs_next_master (const pxi_outputs *outputs)
{
    const pxi_list *link = pxi_list_first (&outputs->items);
    return link ? PXI_LIST_ENTRY (link, pxi_outputs_item, in_outputs)->piece.master : 0;
}

size_t pxi_outputs_next_size (const pxi_outputs *outputs)
{
    const pxi_list *link = pxi_list_first (&outputs->items);
    return link ? PXI_LIST_ENTRY (link, pxi_outputs_item, in_outputs)->piece.size : 0;
}

pxi_outputs_item *pxi_outputs_take (pxi_outputs *outputs)
{
    pxi_list *link = pxi_list_first (&outputs->items);
    if (link) {
        pxi_outputs_item *oldest = PXI_LIST_ENTRY (link, pxi_outputs_item, in_outputs);
        pxi_list_remove (link);
        outputs->size -= sizeof *oldest + oldest->capacity;
        return oldest;
    }
    pxi_outputs_item *count = outputs->left_out ? calloc (1, sizeof *count) : NULL;
    if (!count)
        return NULL;
    pxi_list_init (&count->in_outputs);
    count->piece = (pxi_output){.stream = 1, .left_out = outputs->left_out, .text = count->text};
    outputs->left_out = 0;
    return count;
}
