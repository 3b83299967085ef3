/* A frame gets its room when its first byte is due, so that a message that is announced and never comes costs little.
 * When a message ends before its last byte, the largest frame is kept with what has arrived of it.
 *
 * The contents of a ZSTD part are read in place of the socket, so they pass the same checks as all other parts. */
#include "net/assembly.h"

#include <stdlib.h>
#include <string.h>

#include "base/clock.h"

/* ---- what is kept of messages that ended early ------------------------------------------------ */

/* The entry that would expire first makes room. */
static void drop (pxi_kept *kept, pxi_kept_entry *entry)
{
    kept->n -= entry->bytes != NULL;
    pxi_bytes_release (entry->bytes);
    *entry = (pxi_kept_entry){0};
}

/* Return the oldest entry; with `free_first`, a free place if there is one. */
static pxi_kept_entry *oldest (pxi_kept *kept, bool free_first)
{
    pxi_kept_entry *found = NULL;
    for (uint32_t i = 0; i < PXI_KEPT_MAX; i++) {
        pxi_kept_entry *entry = &kept->entries[i];
        if ((free_first || entry->bytes) && (!found || entry->until_ns < found->until_ns))
            found = entry;
    }
    return found;
}

static uint64_t size_of_all (const pxi_kept *kept)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < PXI_KEPT_MAX; i++)
        size += pxi_bytes_size (kept->entries[i].bytes);
    return size;
}

void pxi_kept_add (pxi_kept *kept, uint64_t name, pxi_bytes *bytes, uint64_t got, uint64_t now_ns)
{
    if (got < PXI_KEPT_SIZE_MIN || pxi_bytes_size (bytes) > PXI_KEPT_BYTES_MAX) {
        pxi_bytes_release (bytes);
        return;
    }
    drop (kept, oldest (kept, true));
    *oldest (kept, true) = (pxi_kept_entry){name, got, now_ns + PXI_KEPT_NS, bytes};
    kept->n++;
    while (size_of_all (kept) > PXI_KEPT_BYTES_MAX)
        drop (kept, oldest (kept, false));
}

bool pxi_kept_take (pxi_kept *kept, uint64_t name, uint64_t size, pxi_bytes **bytes, uint64_t *got)
{
    for (uint32_t i = 0; i < PXI_KEPT_MAX; i++) {
        pxi_kept_entry *entry = &kept->entries[i];
        if (!entry->bytes || entry->name != name || pxi_bytes_size (entry->bytes) != size)
            continue;
        *bytes = pxi_bytes_acquire (entry->bytes);
        *got = entry->got;
        drop (kept, entry);
        return true;
    }
    return false;
}

void pxi_kept_expire (pxi_kept *kept, uint64_t now_ns)
{
    for (uint32_t i = 0; i < PXI_KEPT_MAX && kept->n; i++) {
        if (kept->entries[i].bytes && kept->entries[i].until_ns <= now_ns)
            drop (kept, &kept->entries[i]);
    }
}

void pxi_kept_fini (pxi_kept *kept)
{
    pxi_kept_expire (kept, UINT64_MAX);
}

enum { STAGE_HEADER, STAGE_SIZES, STAGE_BYTES, STAGE_PACKED };

void pxi_assembly_init (pxi_assembly *assembly, uint64_t frame_size_max, pxi_kept *kept,
                        pxi_zstd *zstd)
{
    memset (assembly, 0, sizeof *assembly);
    assembly->zstd = zstd;
    assembly->kept = kept;
    assembly->frame_size_max = frame_size_max;
    pxi_list_init (&assembly->messages);
}

/* Most messages have few frames, and most links carry little, so the room grows with what comes. The message holds no
 * frames yet. False: out of memory. */
static bool make_room (pxi_assembly_message *message, uint32_t n_frames)
{
    if (n_frames <= message->room)
        return true;
    uint64_t *sizes =
        calloc (1, (n_frames + 1) * sizeof *sizes + n_frames * sizeof *message->frames);
    if (!sizes)
        return false;
    free (message->sizes);
    message->sizes = sizes;
    message->frames = (pxi_bytes **)(sizes + n_frames + 1);
    message->room = n_frames;
    return true;
}

static void empty (pxi_assembly_message *message)
{
    pxi_bytes_release_all (message->frames, message->room);
    free (message->sizes);
}

static void message_free (pxi_assembly *assembly, pxi_assembly_message *message)
{
    empty (message);
    pxi_list_remove (&message->in_assembly);
    assembly->n_messages--;
    free (message);
}

static void message_end_early (pxi_assembly *assembly, pxi_assembly_message *message)
{
    uint32_t largest = pxi_part_largest (message->sizes, message->n_frames);
    uint64_t got = message->at > largest    ? message->sizes[largest]
                   : message->at == largest ? message->got
                                            : 0;
    got = got < message->had ? message->had : got;
    if (message->frames[largest] && got)
        pxi_kept_add (assembly->kept, message->sizes[message->n_frames], message->frames[largest],
                      got, pxi_clock_ns ());
    else
        pxi_bytes_release (message->frames[largest]);
    message->frames[largest] = NULL;
    message_free (assembly, message);
}

void pxi_assembly_fini (pxi_assembly *assembly)
{
    for (pxi_list *link; (link = pxi_list_first (&assembly->messages));)
        message_end_early (assembly, PXI_LIST_ENTRY (link, pxi_assembly_message, in_assembly));
    empty (&assembly->whole);
    pxi_bytes_release (assembly->packed);
    pxi_bytes_release (assembly->plain);
}

/* Bring *got to `size` bytes at `to`. Return MESSAGE if they are there. A part ends inside the ZSTD part that has its
 * beginning. */
static pxi_assembly_state fill (pxi_assembly *assembly, pxi_channel *channel, void *to, size_t size,
                                size_t *got)
{
    if (!assembly->plain) {
        pxi_channel_state state = pxi_channel_fill (channel, to, size, got);
        return state == PXI_CHANNEL_DONE   ? PXI_ASSEMBLY_MESSAGE
               : state == PXI_CHANNEL_WAIT ? PXI_ASSEMBLY_WAIT
                                           : PXI_ASSEMBLY_CLOSED;
    }
    size_t wanted = size - *got;
    if (wanted > pxi_bytes_size (assembly->plain) - assembly->plain_at)
        return PXI_ASSEMBLY_NONSENSE;
    memcpy ((uint8_t *)to + *got, (uint8_t *)pxi_bytes_data (assembly->plain) + assembly->plain_at,
            wanted);
    assembly->plain_at += wanted;
    *got = size;
    return PXI_ASSEMBLY_MESSAGE;
}

/* ---- headers ---------------------------------------------------------------------------------- */

static pxi_assembly_message *find (const pxi_assembly *assembly, uint32_t number)
{
    PXI_LIST_EACH_OF (pxi_assembly_message, message, in_assembly, &assembly->messages) {
        if (message->number == number)
            return message;
    }
    return NULL;
}

static bool has_frames (const pxi_part_header *header)
{
    return header->n_frames >= 1 && header->n_frames <= PXI_FRAMES_MAX;
}

/* Only forward, and over bytes that are here. */
static bool may_skip (const pxi_assembly_message *message, uint64_t to)
{
    return message && message->at == pxi_part_largest (message->sizes, message->n_frames) &&
           to >= message->got && to <= message->had;
}

static bool header_is_valid (const pxi_assembly *assembly)
{
    const pxi_part_header *header = &assembly->header;
    if (header->version != PXI_PART_VERSION)
        return false;
    switch (header->kind) {
    case PXI_PART_WHOLE:
        return has_frames (header) && header->size <= PXI_PART_WHOLE_MAX;
    case PXI_PART_BEGIN:
        return has_frames (header) && header->size >= 1 &&
               assembly->n_messages < PXI_PART_MESSAGES_MAX && !find (assembly, header->number);
    case PXI_PART_PART:
        return header->size >= 1 && header->size <= PXI_PART_SIZE_MAX &&
               find (assembly, header->number);
    case PXI_PART_DROP:
    case PXI_PART_HAVE:
    case PXI_PART_RENEW:
        return true;
    case PXI_PART_SKIP:
        return may_skip (find (assembly, header->number), header->size);
    case PXI_PART_ZSTD:
        return !assembly->plain && header->number <= PXI_PART_PLAIN_MAX && header->size >= 1 &&
               header->size < header->number;
    default:
        return false;
    }
}

static bool sizes_are_valid (const pxi_assembly *assembly, const pxi_assembly_message *message)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < message->n_frames; i++) {
        if (message->sizes[i] > assembly->frame_size_max)
            return false;
        sum += message->sizes[i]; /* at most 136 frames of less than 2^57 bytes: no overflow */
    }
    return sum == assembly->header.size;
}

static pxi_assembly_message *message_new (pxi_assembly *assembly)
{
    pxi_assembly_message *message = calloc (1, sizeof *message);
    if (!message || !make_room (message, assembly->header.n_frames)) {
        free (message);
        return NULL;
    }
    message->number = assembly->header.number;
    message->began_ns = pxi_clock_ns ();
    pxi_list_add_last (&assembly->messages, &message->in_assembly);
    assembly->n_messages++;
    return message;
}

/* ---- bytes ------------------------------------------------------------------------------------ */

static bool is_complete (const pxi_assembly_message *message)
{
    return message->at == message->n_frames;
}

/* Pass frames that are full, also empty ones, and make room for the next. False: out of memory. */
static bool advance (pxi_assembly_message *message)
{
    while (!is_complete (message)) {
        uint64_t size = message->sizes[message->at];
        if (!message->frames[message->at] && !(message->frames[message->at] = pxi_bytes_new (size)))
            return false;
        if (message->got < size)
            return true;
        message->at++;
        message->got = 0;
    }
    return true;
}

/* As many bytes of this part as belong to the current frame. */
static pxi_assembly_state fill_frame (pxi_assembly *assembly, pxi_channel *channel)
{
    pxi_assembly_message *message = assembly->current;
    uint64_t room = message->sizes[message->at] - message->got, before = message->got;
    uint64_t wanted = room < assembly->left ? room : assembly->left;
    pxi_assembly_state state =
        fill (assembly, channel, pxi_bytes_data (message->frames[message->at]), before + wanted,
              &message->got);
    assembly->left -= message->got - before;
    return state;
}

static pxi_assembly_state read_bytes (pxi_assembly *assembly, pxi_channel *channel)
{
    pxi_assembly_message *message = assembly->current;
    while (assembly->left > 0) {
        if (is_complete (message))
            return PXI_ASSEMBLY_NONSENSE;
        pxi_assembly_state state = fill_frame (assembly, channel);
        if (state != PXI_ASSEMBLY_MESSAGE)
            return state;
        if (!advance (message))
            return PXI_ASSEMBLY_CLOSED;
    }
    assembly->stage = STAGE_HEADER;
    return is_complete (message) ? PXI_ASSEMBLY_MESSAGE : PXI_ASSEMBLY_PART;
}

/* ---- stages ----------------------------------------------------------------------------------- */

/* A header with nothing behind it, which ends a message or is about one of ours. */
static pxi_assembly_state after_word (pxi_assembly *assembly)
{
    if (assembly->header.kind == PXI_PART_HAVE)
        return PXI_ASSEMBLY_HAVE;
    if (assembly->header.kind == PXI_PART_RENEW)
        return PXI_ASSEMBLY_RENEW;
    if (assembly->current)
        message_end_early (assembly, assembly->current);
    assembly->current = NULL;
    return PXI_ASSEMBLY_PART;
}

/* The far end is told what is here already, and goes on from there. Until it has heard of that, the same bytes come
 * again. */
static void look_for_kept (pxi_assembly *assembly, pxi_assembly_message *message)
{
    uint32_t largest = pxi_part_largest (message->sizes, message->n_frames);
    uint64_t name = message->sizes[message->n_frames];
    if (!pxi_kept_take (assembly->kept, name, message->sizes[largest], &message->frames[largest],
                        &message->had))
        return;
    assembly->have = (pxi_part_header){.kind = PXI_PART_HAVE,
                                       .version = PXI_PART_VERSION,
                                       .number = message->number,
                                       .size = message->had};
}

static pxi_assembly_state after_header (pxi_assembly *assembly)
{
    const pxi_part_header *header = &assembly->header;
    if (!header_is_valid (assembly))
        return PXI_ASSEMBLY_NONSENSE;
    assembly->got = 0;
    if (header->kind == PXI_PART_ZSTD) {
        assembly->stage = STAGE_PACKED;
        assembly->packed = pxi_bytes_new (header->size);
        return assembly->packed ? PXI_ASSEMBLY_MESSAGE : PXI_ASSEMBLY_CLOSED;
    }
    if (header->kind == PXI_PART_WHOLE)
        assembly->current =
            make_room (&assembly->whole, header->n_frames) ? &assembly->whole : NULL;
    else
        assembly->current = header->kind == PXI_PART_BEGIN ? message_new (assembly)
                                                           : find (assembly, header->number);
    if (header->kind == PXI_PART_DROP || header->kind == PXI_PART_HAVE ||
        header->kind == PXI_PART_RENEW)
        return after_word (assembly);
    if (!assembly->current)
        return PXI_ASSEMBLY_CLOSED;
    bool begins = header->kind == PXI_PART_WHOLE || header->kind == PXI_PART_BEGIN;
    assembly->stage = begins ? STAGE_SIZES : STAGE_BYTES;
    assembly->left = header->size;
    if (begins)
        assembly->current->n_frames = header->n_frames;
    if (header->kind == PXI_PART_SKIP) {
        assembly->left = 0;
        assembly->current->got = header->size;
        return advance (assembly->current) ? PXI_ASSEMBLY_MESSAGE : PXI_ASSEMBLY_CLOSED;
    }
    return PXI_ASSEMBLY_MESSAGE;
}

static pxi_assembly_state after_sizes (pxi_assembly *assembly)
{
    pxi_assembly_message *message = assembly->current;
    assembly->got = 0;
    message->at = 0;
    message->got = 0;
    if (!sizes_are_valid (assembly, message))
        return PXI_ASSEMBLY_NONSENSE;
    if (assembly->header.kind == PXI_PART_BEGIN)
        look_for_kept (assembly, message);
    if (!advance (message))
        return PXI_ASSEMBLY_CLOSED;
    assembly->stage = assembly->header.kind == PXI_PART_WHOLE ? STAGE_BYTES : STAGE_HEADER;
    return assembly->stage == STAGE_BYTES ? PXI_ASSEMBLY_MESSAGE : PXI_ASSEMBLY_PART;
}

/* MESSAGE stands for "go on" until the bytes have come. */
static pxi_assembly_state read_head (pxi_assembly *assembly, pxi_channel *channel)
{
    bool header = assembly->stage == STAGE_HEADER;
    void *to = header ? (void *)&assembly->header : assembly->current->sizes;
    size_t n_sizes = header ? 0 : assembly->current->n_frames;
    n_sizes += assembly->header.kind == PXI_PART_BEGIN;
    size_t size = header ? sizeof assembly->header : n_sizes * sizeof (uint64_t);
    pxi_assembly_state state = fill (assembly, channel, to, size, &assembly->got);
    if (state != PXI_ASSEMBLY_MESSAGE)
        return state;
    return header ? after_header (assembly) : after_sizes (assembly);
}

static pxi_assembly_state read_packed (pxi_assembly *assembly, pxi_channel *channel)
{
    pxi_assembly_state state = fill (assembly, channel, pxi_bytes_data (assembly->packed),
                                     assembly->header.size, &assembly->got);
    if (state != PXI_ASSEMBLY_MESSAGE)
        return state;
    assembly->plain = pxi_bytes_new (assembly->header.number);
    px_err err = assembly->plain
                     ? pxi_zstd_decompress (assembly->zstd, assembly->packed, assembly->plain)
                     : PX_ENOMEM;
    pxi_bytes_release (assembly->packed);
    assembly->packed = NULL;
    assembly->plain_at = assembly->got = 0;
    assembly->stage = STAGE_HEADER;
    return err == PX_OK       ? PXI_ASSEMBLY_MESSAGE
           : err == PX_ENOMEM ? PXI_ASSEMBLY_CLOSED
                              : PXI_ASSEMBLY_NONSENSE;
}

static pxi_assembly_state read_part (pxi_assembly *assembly, pxi_channel *channel)
{
    while (assembly->stage != STAGE_BYTES) {
        pxi_assembly_state state = assembly->stage == STAGE_PACKED ? read_packed (assembly, channel)
                                                                   : read_head (assembly, channel);
        if (state != PXI_ASSEMBLY_MESSAGE)
            return state;
    }
    return read_bytes (assembly, channel);
}

pxi_assembly_state pxi_assembly_read (pxi_assembly *assembly, pxi_channel *channel)
{
    pxi_assembly_state state = read_part (assembly, channel);
    if (assembly->plain && assembly->plain_at == pxi_bytes_size (assembly->plain)) {
        pxi_bytes_release (assembly->plain);
        assembly->plain = NULL;
    }
    return state;
}

bool pxi_assembly_holds (const pxi_assembly *assembly)
{
    return assembly->plain != NULL;
}

uint64_t pxi_assembly_left (const pxi_assembly *assembly)
{
    if (assembly->stage == STAGE_PACKED)
        return assembly->header.size - assembly->got;
    return assembly->stage == STAGE_BYTES ? assembly->left : 0;
}

pxi_arrival pxi_assembly_arrival (const pxi_assembly *assembly)
{
    const pxi_assembly_message *message =
        PXI_LIST_FIRST (pxi_assembly_message, in_assembly, &assembly->messages);
    if (!message || (message == assembly->current && assembly->stage == STAGE_SIZES))
        return (pxi_arrival){0};
    pxi_arrival arrival = {.got_bytes = message->got, .began_ns = message->began_ns};
    for (uint32_t i = 0; i < message->n_frames; i++)
        *(i < message->at ? &arrival.got_bytes : &arrival.left_bytes) += message->sizes[i];
    arrival.left_bytes -= message->got;
    return arrival;
}

uint32_t pxi_assembly_take (pxi_assembly *assembly, pxi_bytes *frames[PXI_FRAMES_MAX])
{
    pxi_assembly_message *message = assembly->current;
    uint32_t n = message->n_frames;
    memcpy (frames, message->frames, n * sizeof *frames);
    memset (message->frames, 0, n * sizeof *frames);
    if (message != &assembly->whole)
        message_free (assembly, message);
    assembly->current = NULL;
    return n;
}
