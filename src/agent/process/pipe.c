/* The form of frames. net/channel.c gathers and cuts them. */
#include "agent/process/pipe.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"
#include "exec/port.h"

enum { STAGE_HEADER, STAGE_META, STAGE_SIZES, STAGE_PARTS };
enum {
    VERSION_MAX = 1000,
    HEADER_SIZE_MAX = 4096,
    HEAD_SIZE = 8 /* version and size of a header */
};

/* The size of a part that is in the arena has this bit, and the first granule in its upper half. */
#define IN_ARENA (UINT64_C (1) << 63)

void pxi_frame_fini (pxi_frame *frame)
{
    free (frame->meta);
    frame->meta = NULL;
    if (frame->file)
        close (frame->file);
    frame->file = 0;
    for (uint32_t i = 0; i < frame->header.n_parts && i < PXI_PIPE_PARTS_MAX; i++) {
        pxi_bytes_release (frame->parts[i]);
        frame->parts[i] = NULL;
    }
}

px_err pxi_pipe_init (pxi_pipe *pipe, int fd, uint64_t part_size_max)
{
    memset (pipe, 0, sizeof *pipe);
    pipe->part_size_max = part_size_max;
    px_err err = pxi_channel_init (&pipe->channel, fd);
    pipe->channel.takes_files = true;
    return err;
}

void pxi_pipe_fini (pxi_pipe *pipe)
{
    pxi_frame_fini (&pipe->frame);
    pxi_channel_fini (&pipe->channel);
    pxi_arena_free (&pipe->arena);
}

/* ---- sending --------------------------------------------------------------------------------- */

/* Return the size of a part as the head has it. A part that moves to the arena is released. */
static uint64_t place_part (pxi_arena *arena, pxi_bytes **part)
{
    uint64_t size = *part ? pxi_bytes_size (*part) : UINT64_MAX;
    int32_t first = pxi_arena_put (arena, *part);
    if (first == PXI_ARENA_NONE)
        return size;
    pxi_bytes_release (*part);
    *part = NULL;
    return IN_ARENA | (uint64_t)first << 32 | size;
}

/* Return the head of a frame; NULL = out of memory, also if the caller had none for `meta`. */
static pxi_bytes *make_head (pxi_arena *arena, pxi_frame *frame)
{
    const pxi_frame_header *header = &frame->header;
    size_t size = sizeof *header + header->meta_size + header->n_parts * sizeof (uint64_t);
    pxi_bytes *head = frame->meta || !header->meta_size ? pxi_bytes_new (size) : NULL;
    if (!head)
        return NULL;
    uint8_t *at = pxi_bytes_data (head);
    memcpy (at, header, sizeof *header);
    at += sizeof *header;
    if (header->meta_size)
        memcpy (at, frame->meta, header->meta_size);
    at += header->meta_size;
    for (uint32_t i = 0; i < header->n_parts; i++, at += sizeof (uint64_t)) {
        uint64_t part = place_part (arena, &frame->parts[i]);
        memcpy (at, &part, sizeof part);
    }
    return head;
}

bool pxi_pipe_send (pxi_pipe *pipe, pxi_frame *frame)
{
    PXI_ASSERT (frame->header.n_parts <= PXI_PIPE_PARTS_MAX);
    PXI_ASSERT (frame->header.meta_size <= PXI_PIPE_META_MAX);
    frame->header.version = PXI_PIPE_VERSION;
    frame->header.header_size = sizeof frame->header;
    frame->header.has_file = frame->file != 0;
    pxi_bytes *head = make_head (pipe->arena, frame);
    bool queued = frame->file ? pxi_channel_add_with (&pipe->channel, head, frame->file)
                              : pxi_channel_add (&pipe->channel, head);
    frame->file = 0;
    for (uint32_t i = 0; i < frame->header.n_parts && queued; i++) {
        if (pxi_bytes_size (frame->parts[i]) == 0)
            continue;
        queued = pxi_channel_add (&pipe->channel, frame->parts[i]);
        frame->parts[i] = NULL;
    }
    pxi_frame_fini (frame);
    return queued;
}

/* Frames are whole: each flush of this end has written all that was queued. */
void pxi_pipe_starve (const pxi_pipe *pipe)
{
    const pxi_frame_header header = {
        .version = PXI_PIPE_VERSION, .header_size = sizeof header, .kind = PXI_FRAME_STARVED};
    ssize_t sent = send (pipe->channel.fd, &header, sizeof header, MSG_NOSIGNAL);
    (void)sent; /* the peer is gone */
}

pxi_channel_state pxi_pipe_flush (pxi_pipe *pipe)
{
    return pxi_channel_flush (&pipe->channel);
}

/* ---- receiving ------------------------------------------------------------------------------- */

static pxi_channel_state fill (pxi_pipe *pipe, void *to, size_t size)
{
    return pxi_channel_fill (&pipe->channel, to, size, &pipe->got);
}

/* Versions and sizes of headers are small numbers: anything else is nonsense, and no release. */
bool pxi_pipe_is_foreign (const pxi_pipe *pipe)
{
    const pxi_frame_header *header = &pipe->frame.header;
    bool came = pipe->broken || (pipe->stage == STAGE_HEADER && pipe->got >= HEAD_SIZE);
    return came && header->version && header->version <= VERSION_MAX &&
           header->header_size <= HEADER_SIZE_MAX &&
           (header->version != PXI_PIPE_VERSION || header->header_size != sizeof *header);
}

static pxi_channel_state header_done (pxi_pipe *pipe)
{
    pxi_frame *frame = &pipe->frame;
    const pxi_frame_header *header = &frame->header;
    if (header->version != PXI_PIPE_VERSION || header->header_size != sizeof *header ||
        header->meta_size > PXI_PIPE_META_MAX || header->n_parts > PXI_PIPE_PARTS_MAX)
        return PXI_CHANNEL_CLOSED;
    frame->meta = header->meta_size ? malloc (header->meta_size) : NULL;
    pipe->starved = header->meta_size && !frame->meta;
    return pipe->starved ? PXI_CHANNEL_CLOSED : PXI_CHANNEL_DONE;
}

static pxi_channel_state sizes_done (pxi_pipe *pipe)
{
    /* The limit for a question is that of the submitting peer, which checks it. */
    const pxi_frame_header *header = &pipe->frame.header;
    bool is_question = header->kind == PXI_FRAME_NOTICE && header->sub == PXI_NOTE_ASK;
    uint64_t size_max = is_question ? PXI_QUESTION_SIZE_MAX : pipe->part_size_max;
    for (uint32_t i = 0; i < pipe->frame.header.n_parts; i++) {
        uint64_t told = pipe->sizes[i], first = (told & ~IN_ARENA) >> 32;
        uint64_t size = told & IN_ARENA ? told & UINT32_MAX : told;
        pipe->sizes[i] = told & IN_ARENA ? 0 : size; /* that follow in the socket */
        if (told == UINT64_MAX)
            continue;
        if (size > size_max || (told & IN_ARENA && !pxi_arena_is_block (pipe->arena, first, size)))
            return PXI_CHANNEL_CLOSED;
        pipe->frame.parts[i] = told & IN_ARENA ? pxi_arena_take (pipe->arena, (uint32_t)first, size)
                                               : pxi_bytes_new (size);
        pipe->starved = !pipe->frame.parts[i];
        if (pipe->starved)
            return PXI_CHANNEL_CLOSED;
    }
    return PXI_CHANNEL_DONE;
}

static pxi_channel_state read_stage (pxi_pipe *pipe)
{
    pxi_frame *frame = &pipe->frame;
    switch (pipe->stage) {
    case STAGE_HEADER:
        return fill (pipe, &frame->header, sizeof frame->header);
    case STAGE_META:
        return fill (pipe, frame->meta, frame->header.meta_size);
    case STAGE_SIZES:
        return fill (pipe, pipe->sizes, frame->header.n_parts * sizeof pipe->sizes[0]);
    default:
        return fill (pipe, pxi_bytes_data (frame->parts[pipe->part]), pipe->sizes[pipe->part]);
    }
}

/* Begin the next stage. Return true if the frame is whole. */
static bool next_stage (pxi_pipe *pipe, pxi_channel_state *state)
{
    pipe->got = 0;
    if (pipe->stage == STAGE_HEADER)
        *state = header_done (pipe);
    else if (pipe->stage == STAGE_SIZES)
        *state = sizes_done (pipe);
    if (pipe->stage == STAGE_PARTS)
        pipe->part++;
    else
        pipe->stage++;
    if (pipe->stage < STAGE_PARTS || pipe->part < pipe->frame.header.n_parts)
        return false;
    pipe->stage = STAGE_HEADER;
    pipe->part = 0;
    return true;
}

pxi_channel_state pxi_pipe_receive (pxi_pipe *pipe, pxi_frame *frame)
{
    while (!pipe->broken) {
        pxi_channel_state state = read_stage (pipe);
        if (state != PXI_CHANNEL_DONE)
            return state;
        bool whole = next_stage (pipe, &state);
        pipe->broken = state != PXI_CHANNEL_DONE;
        if (!whole || pipe->broken)
            continue;
        int file = pipe->frame.header.has_file ? pxi_channel_take_file (&pipe->channel) : 0;
        pipe->frame.file = file > 0 ? file : 0;
        *frame = pipe->frame;
        memset (&pipe->frame, 0, sizeof pipe->frame);
        return PXI_CHANNEL_DONE;
    }
    return PXI_CHANNEL_CLOSED;
}
