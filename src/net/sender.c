/* Messages are queued and leave with the next write, so that many of them are one system call. If the socket takes no
 * more, small messages wait in an outbox, bounded in number, bytes and time. Large ones go in parts, and small ones
 * pass between these. A part has as many bytes as the link moves in about 20 ms, as measured.
 *
 * On a slow link, a part or a small message is compressed right after it was queued, so the rest of this file counts
 * only uncompressed bytes of messages. bandwidth.c decides which links are slow. */
#include "net/sender.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include <linux/sockios.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/prng.h"
#include "net/part.h"
#include "net/socket.h"

/* ---- large messages --------------------------------------------------------------------------- */

/* A message stands in its place until its last part has been queued. The parts refer to its frames, which are not
 * copied. */
typedef struct bulk_message {
    pxi_list in_bulk;
    uint64_t added_ns, left; /* left: bytes that no part has taken yet */
    uint32_t number, n_frames, at;
    uint32_t largest; /* frame, */
    uint64_t name;    /* and its name, which it keeps for later transfers */
    size_t offset;    /* in the frame `at` */
    bool begun;
    pxi_bytes *frames[];
} bulk_message;

void pxi_bulk_init (pxi_bulk *bulk, uint64_t *last_name)
{
    bulk->last_name = last_name;
    pxi_list_init (&bulk->messages);
    bulk->n_messages = bulk->last_number = 0;
}

static void message_free (pxi_bulk *bulk, bulk_message *message)
{
    pxi_list_remove (&message->in_bulk);
    bulk->n_messages--;
    pxi_bytes_release_all (message->frames, message->n_frames);
    free (message);
}

void pxi_bulk_fini (pxi_bulk *bulk)
{
    for (pxi_list *link; (link = pxi_list_first (&bulk->messages));)
        message_free (bulk, PXI_LIST_ENTRY (link, bulk_message, in_bulk));
}

bool pxi_bulk_add (pxi_bulk *bulk, pxi_bytes *const *frames, uint32_t n_frames, uint64_t now_ns)
{
    if (bulk->n_messages >= PXI_PART_MESSAGES_MAX)
        return false;
    bulk_message *message = calloc (1, sizeof *message + n_frames * sizeof *frames);
    if (!message)
        return false;
    message->added_ns = now_ns;
    message->left = pxi_bytes_size_all (frames, n_frames);
    message->number = ++bulk->last_number;
    message->n_frames = n_frames;
    memcpy (message->frames, frames, n_frames * sizeof *frames);
    for (uint32_t i = 1; i < n_frames; i++) {
        if (pxi_bytes_size (frames[i]) > pxi_bytes_size (frames[message->largest]))
            message->largest = i;
    }
    message->name = pxi_bytes_name (frames[message->largest], pxi_mix64 (++*bulk->last_name) | 1);
    pxi_list_add_last (&bulk->messages, &message->in_bulk);
    bulk->n_messages++;
    return true;
}

static pxi_part_header header_of (const bulk_message *message, uint8_t kind, uint64_t size)
{
    return (pxi_part_header){.kind = kind,
                             .version = PXI_PART_VERSION,
                             .n_frames = (uint16_t)message->n_frames,
                             .number = message->number,
                             .size = size};
}

static bool add_header (pxi_channel *channel, const bulk_message *message, uint8_t kind,
                        uint64_t size)
{
    pxi_part_header header = header_of (message, kind, size);
    pxi_bytes *head = pxi_bytes_copy (&header, sizeof header);
    return head && pxi_channel_add (channel, head);
}

static bool add_beginning (pxi_channel *channel, const bulk_message *message)
{
    struct {
        pxi_part_header header;
        uint64_t sizes[PXI_FRAMES_MAX + 1];
    } head = {.header = header_of (message, PXI_PART_BEGIN, message->left)};
    for (uint32_t i = 0; i < message->n_frames; i++)
        head.sizes[i] = pxi_bytes_size (message->frames[i]);
    head.sizes[message->n_frames] = message->name;
    size_t size = sizeof head.header + (message->n_frames + 1) * sizeof (uint64_t);
    pxi_bytes *bytes = pxi_bytes_copy (&head, size);
    return bytes && pxi_channel_add (channel, bytes);
}

/* The bytes stay where they are: a part refers to them. */
static bool add_bytes (pxi_channel *channel, bulk_message *message, uint64_t size)
{
    message->left -= size;
    while (size > 0) {
        pxi_bytes *frame = message->frames[message->at];
        size_t left = pxi_bytes_size (frame) - message->offset;
        size_t taken = size < left ? (size_t)size : left;
        if (taken &&
            !pxi_channel_add_part (channel, pxi_bytes_acquire (frame), message->offset, taken))
            return false;
        size -= taken;
        message->offset += taken;
        if (message->offset == pxi_bytes_size (frame)) {
            message->at++;
            message->offset = 0;
        }
    }
    return true;
}

bool pxi_bulk_next (pxi_bulk *bulk, pxi_channel *channel, uint32_t size_max)
{
    PXI_ASSERT (bulk->n_messages > 0);
    bulk_message *message =
        PXI_LIST_ENTRY (pxi_list_first (&bulk->messages), bulk_message, in_bulk);
    uint64_t size = message->left < size_max ? message->left : size_max;
    bool added = (message->begun || add_beginning (channel, message)) &&
                 add_header (channel, message, PXI_PART_PART, size) &&
                 add_bytes (channel, message, size);
    message->begun = true;
    pxi_list_remove (&message->in_bulk);
    pxi_list_add_last (&bulk->messages, &message->in_bulk);
    if (!message->left)
        message_free (bulk, message);
    return added;
}

static bulk_message *find (const pxi_bulk *bulk, uint32_t number)
{
    PXI_LIST_EACH_OF (bulk_message, message, in_bulk, &bulk->messages) {
        if (message->number == number)
            return message;
    }
    return NULL;
}

/* Without memory for the word the message goes on: its receiver would wait for the rest. */
void pxi_bulk_drop (pxi_bulk *bulk, uint32_t number, pxi_channel *channel)
{
    bulk_message *message = find (bulk, number);
    if (message && (!message->begun || add_header (channel, message, PXI_PART_DROP, 0)))
        message_free (bulk, message);
}

/* Nonsense from the far end changes nothing. */
bool pxi_bulk_skip (pxi_bulk *bulk, uint32_t number, uint64_t size, pxi_channel *channel)
{
    bulk_message *message = find (bulk, number);
    if (!message || message->at != message->largest || size <= message->offset ||
        size > pxi_bytes_size (message->frames[message->at]))
        return true;
    message->left -= size - message->offset;
    bulk->spared += size - message->offset;
    message->offset = size;
    bool added = add_header (channel, message, PXI_PART_SKIP, size);
    if (!message->left)
        message_free (bulk, message);
    return added;
}

uint64_t pxi_bulk_since_ns (const pxi_bulk *bulk)
{
    uint64_t since_ns = 0;
    PXI_LIST_EACH_OF (const bulk_message, message, in_bulk, &bulk->messages) {
        if (!since_ns || message->added_ns < since_ns)
            since_ns = message->added_ns;
    }
    return since_ns;
}

enum {
    COPIED_MAX = 16384,  /* a smaller message is copied into one piece */
    FULL_AT = 256 << 10, /* bytes queued: no reason to wait for more */
    WRITE_MAX = 4 << 20, /* bytes of one write: others have their turn */
    PACE_MIN = 64 << 10, /* bytes of a part: smaller ones cost more than they save */
};
#define PACE_NS (20 * PXI_MS)       /* that a part takes, about */
#define COMPRESSING_NS (PXI_MS / 2) /* of CPU time in one write: others have their turn */
static_assert (2 * sizeof (pxi_part_header) + (PXI_FRAMES_MAX + 1) * sizeof (uint64_t) <=
                   PXI_PART_PLAIN_MAX - PXI_PART_COMPRESSED_MAX,
               "a ZSTD part has room for a BEGIN and a PART");

void pxi_sender_init (pxi_sender *sender, pxi_channel *channel, uint64_t *last_name)
{
    memset (sender, 0, sizeof *sender);
    sender->channel = channel;
    sender->pace = PXI_PART_SIZE_MAX;
    pxi_outbox_init (&sender->outbox);
    pxi_bulk_init (&sender->bulk, last_name);
}

void pxi_sender_fini (pxi_sender *sender)
{
    pxi_outbox_fini (&sender->outbox);
    pxi_bulk_fini (&sender->bulk);
}

/* Parts start small, so that the link is measured before the kernel has taken all of the first message. */
void pxi_sender_measure (pxi_sender *sender, pxi_zstd *zstd)
{
    sender->zstd = zstd;
    sender->pace = PACE_MIN;
    pxi_far_set_unsent (sender->channel->fd, sender->pace);
}

bool pxi_sender_waits (const pxi_sender *sender)
{
    return sender->outbox.n_messages || sender->bulk.n_messages;
}

bool pxi_sender_is_full (const pxi_sender *sender)
{
    return sender->channel->unsent_size >= FULL_AT;
}

static pxi_bytes *make_head (pxi_bytes *const *frames, uint32_t n_frames, bool with_frames,
                             uint64_t size)
{
    pxi_part_header header = {.kind = PXI_PART_WHOLE,
                              .version = PXI_PART_VERSION,
                              .n_frames = (uint16_t)n_frames,
                              .size = size};
    size_t head_size = sizeof header + n_frames * sizeof (uint64_t);
    pxi_bytes *head = pxi_bytes_new (head_size + (with_frames ? size : 0));
    if (!head)
        return NULL;
    uint8_t *at = pxi_bytes_data (head);
    memcpy (at, &header, sizeof header);
    at += sizeof header;
    for (uint32_t i = 0; i < n_frames; i++, at += sizeof (uint64_t)) {
        uint64_t frame_size = pxi_bytes_size (frames[i]);
        memcpy (at, &frame_size, sizeof frame_size);
    }
    for (uint32_t i = 0; i < n_frames && with_frames; at += pxi_bytes_size (frames[i++])) {
        if (pxi_bytes_size (frames[i]))
            memcpy (at, pxi_bytes_data (frames[i]), pxi_bytes_size (frames[i]));
    }
    return head;
}

static uint64_t thread_cpu_ns (void)
{
    struct timespec used = {0};
    clock_gettime (CLOCK_THREAD_CPUTIME_ID, &used);
    return (uint64_t)used.tv_sec * PXI_SECOND + (uint64_t)used.tv_nsec;
}

/* Compress what was queued since the channel had `before` bytes, unless `level` is 0. False: out of memory. */
static bool compress_last (pxi_sender *sender, uint64_t before, int level)
{
    if (!sender->zstd)
        return true;
    pxi_queued queued = {.plain_bytes = sender->channel->unsent_size - before, .level = level};
    if (level) {
        uint64_t began_ns = pxi_clock_ns (), began_cpu_ns = thread_cpu_ns ();
        if (!pxi_zstd_compress (sender->zstd, sender->channel, queued.plain_bytes,
                                pxi_bandwidth_worthwhile (queued.plain_bytes), level))
            return false;
        queued.cpu_ns = thread_cpu_ns () - began_cpu_ns;
        queued.took_ns = pxi_clock_ns () - began_ns;
        sender->compressing_ns += queued.cpu_ns;
    }
    queued.wire_bytes = sender->channel->unsent_size - before;
    pxi_bandwidth_queued (&sender->bandwidth, &sender->zstd->effort, &queued);
    return true;
}

static bool compresses (const pxi_sender *sender)
{
    return sender->zstd && sender->takes_zstd;
}

static bool queue_part (pxi_sender *sender)
{
    uint64_t before = sender->channel->unsent_size;
    int level = compresses (sender)
                    ? pxi_bandwidth_part_level (&sender->bandwidth, &sender->zstd->effort)
                    : 0;
    return pxi_bulk_next (&sender->bulk, sender->channel,
                          level ? PXI_PART_COMPRESSED_MAX : sender->pace) &&
           compress_last (sender, before, level);
}

static bool queue (pxi_sender *sender, pxi_bytes **frames, uint32_t n_frames, uint64_t size)
{
    uint64_t before = sender->channel->unsent_size;
    int level = compresses (sender)
                    ? pxi_bandwidth_whole_level (&sender->bandwidth, &sender->zstd->effort, size)
                    : 0;
    bool copied = size <= COPIED_MAX;
    bool queued = pxi_channel_add (sender->channel, make_head (frames, n_frames, copied, size));
    for (uint32_t i = 0; i < n_frames; i++) {
        if (copied || !queued || !pxi_bytes_size (frames[i]))
            pxi_bytes_release (frames[i]);
        else
            queued = pxi_channel_add (sender->channel, frames[i]);
    }
    return queued && compress_last (sender, before, level);
}

/* The outbox's next message goes to the channel. */
static bool queue_waiting (pxi_sender *sender)
{
    pxi_held *held = pxi_outbox_first (&sender->outbox);
    for (uint32_t i = 0; i < held->n_frames; i++)
        pxi_bytes_acquire (held->frames[i]);
    bool queued = queue (sender, held->frames, held->n_frames, held->size_bytes);
    /* The channel has its own references now, or has released them. */
    pxi_outbox_pop (&sender->outbox);
    return queued;
}

/* Queue the next small message, or else a part of a large one. False: nothing waits. */
static bool queue_next (pxi_sender *sender)
{
    if (sender->outbox.n_messages)
        sender->broken = !queue_waiting (sender);
    else if (sender->bulk.n_messages)
        sender->broken = !queue_part (sender);
    else
        return false;
    return true;
}

static uint32_t at_least (uint32_t least, uint64_t value, uint32_t most)
{
    return value < least ? least : value > most ? most : (uint32_t)value;
}

/* While large messages are sent: how much the link moves in PACE_NS. Only a large change is worth a call. */
static void keep_pace (pxi_sender *sender, uint64_t written, uint64_t now_ns)
{
    uint64_t elapsed_ns = now_ns - sender->paced_ns;
    sender->paced += written;
    if (elapsed_ns < PACE_NS)
        return;
    uint32_t pace = at_least (PACE_MIN, sender->paced * PACE_NS / elapsed_ns, PXI_PART_SIZE_MAX);
    if (pace < sender->pace / 2 || pace / 2 > sender->pace) {
        sender->pace = pace;
        pxi_far_set_unsent (sender->channel->fd, pace);
    }
    sender->paced_ns = now_ns;
    sender->paced = 0;
}

static void measure (pxi_sender *sender, uint64_t unsent)
{
    pxi_tcp_sample sample;
    if (!sender->zstd || !unsent || !pxi_bandwidth_wants_sample (&sender->bandwidth, unsent))
        return;
    if (pxi_far_sample (sender->channel->fd, &sample))
        pxi_bandwidth_sample (&sender->bandwidth, &sample, pxi_clock_ns ());
}

pxi_channel_state pxi_sender_write (pxi_sender *sender)
{
    uint64_t written = 0, until_ns = sender->compressing_ns + COMPRESSING_NS;
    while (!sender->broken) {
        uint64_t unsent = sender->channel->unsent_size;
        measure (sender, unsent);
        pxi_channel_state state = pxi_channel_flush (sender->channel);
        unsent -= sender->channel->unsent_size;
        written += unsent;
        pxi_bandwidth_wrote (&sender->bandwidth, unsent);
        if (unsent && sender->moved_ns)
            keep_pace (sender, unsent, sender->moved_ns = pxi_clock_ns ());
        if (state != PXI_CHANNEL_DONE)
            return state;
        if ((written >= WRITE_MAX || sender->compressing_ns >= until_ns) &&
            pxi_sender_waits (sender))
            return PXI_CHANNEL_WAIT; /* it polls writable at once */
        if (!queue_next (sender))
            return PXI_CHANNEL_DONE;
    }
    return PXI_CHANNEL_CLOSED;
}

static px_err add_later (pxi_sender *sender, pxi_bytes **frames, uint32_t n_frames, bool large)
{
    uint64_t now_ns = pxi_clock_ns ();
    bool held = large ? pxi_bulk_add (&sender->bulk, frames, n_frames, now_ns)
                      : pxi_outbox_add (&sender->outbox, frames, n_frames, now_ns);
    if (!held) {
        pxi_bytes_release_all (frames, n_frames);
        return PX_EAGAIN;
    }
    if (large)
        sender->bulk_ns = now_ns;
    if (!sender->moved_ns) {
        sender->moved_ns = sender->paced_ns =
            now_ns; /* from here on the socket is to take something */
        sender->paced = 0;
    }
    return PX_OK;
}

px_err pxi_sender_add (pxi_sender *sender, pxi_bytes **frames, uint32_t n_frames, uint32_t *number)
{
    uint64_t size = pxi_bytes_size_all (frames, n_frames);
    bool large = size > PXI_PART_WHOLE_MAX;
    *number = 0;
    if (sender->blocked || large) {
        px_err err = add_later (sender, frames, n_frames, large);
        *number = large && err == PX_OK ? sender->bulk.last_number : 0;
        return err;
    }
    sender->broken = !queue (sender, frames, n_frames, size); /* part of it may be in there */
    return sender->broken ? PX_ENOMEM : PX_OK;
}

/* A large message may take its time while the peer takes some of it. */
bool pxi_sender_is_stuck (const pxi_sender *sender, uint64_t now_ns)
{
    return sender->bulk.n_messages && now_ns >= sender->moved_ns + PXI_OUTBOX_WAIT_NS;
}

/* The last bytes of a large message are on their way until the far end's kernel has them. */
uint64_t pxi_sender_since_ns (const pxi_sender *sender)
{
    int unacknowledged = 0;
    if (!sender->bulk_ns)
        return 0;
    uint64_t since_ns = pxi_bulk_since_ns (&sender->bulk);
    if (since_ns || sender->channel->unsent_size)
        return since_ns ? since_ns : sender->bulk_ns;
    return ioctl (sender->channel->fd, SIOCOUTQ, &unacknowledged) == 0 && unacknowledged > 0
               ? sender->bulk_ns
               : 0;
}
