/* The messages of dialog.h as frames: the envelope, the words below, and the bytes of a question or an answer. These
 * are cut into frames that both peers take, so their limits for inputs do not matter. One thread, the loop's. */
#include "agent/transfer/dialog.h"

#include <assert.h>
#include <string.h>

#include "agent/mail.h"
#include "agent/transfer/state.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/number.h"
#include "wire/codec.h"

enum { KIND, NUMBER, JOB, ROUND, SIZE, FRAME_MAX, ERR, ORIGIN, WORDS };
enum { HEAD_FRAMES = 2 };
static_assert (HEAD_FRAMES + PXI_DIALOG_FRAMES_MAX <= PXI_FRAMES_MAX, "it is one message");

static void dispatch (pxi_agent *agent, const pxi_dialog_message *message)
{
    if (message->kind < PXI_DIALOG_ANSWER)
        pxi_questions_receive (agent, message);
    else
        pxi_asks_receive (agent, message);
}

pxi_piece_name pxi_dialog_name (pxi_job_id job, const pxi_bytes *question)
{
    const pxi_digest_part parts[] = {{&job, sizeof job},
                                     {pxi_bytes_data (question), pxi_bytes_size (question)}};
    pxi_digest digest;
    pxi_piece_name name;
    pxi_digest_parts (parts, 2, &digest);
    memcpy (&name, digest.bytes, sizeof name);
    return pxi_piece_of_kind (name, PXI_PIECE_ANSWER);
}

/* ---- sending --------------------------------------------------------------------------------- */

static uint64_t own_frame_max (const pxi_agent *agent)
{
    return pxi_max (PXI_PART_BYTES,
                    pxi_max (agent->config.input_size_max, agent->config.result_size_max));
}

px_err pxi_dialog_send (pxi_agent *agent, const pxi_dialog_message *message, pxi_dialog_sent *sent)
{
    if (message->peer == agent->id) {
        pxi_dialog_message own = *message;
        own.is_trusted = true;
        dispatch (agent, &own);
        return PX_OK;
    }
    const uint64_t words[WORDS] = {message->kind,  message->number,    message->job.number,
                                   message->round, message->size,      own_frame_max (agent),
                                   message->err,   message->job.origin};
    uint64_t size = pxi_bytes_size (message->bytes);
    uint64_t step = pxi_max (PXI_PART_BYTES, pxi_min (message->frame_max, words[FRAME_MAX]));
    if (size > step * PXI_DIALOG_FRAMES_MAX)
        return PX_ETOOBIG;
    pxi_bytes *frames[PXI_FRAMES_MAX] = {pxi_codec_encode_status (PXI_DIALOG, agent->id, 0),
                                         pxi_words_encode (words, WORDS)};
    uint32_t n = HEAD_FRAMES;
    for (uint64_t at = 0; at < size; at += step)
        frames[n++] = size <= step ? pxi_bytes_acquire (message->bytes)
                                   : pxi_bytes_part (message->bytes, at, pxi_min (step, size - at));
    for (uint32_t i = 0; i < n; i++) {
        if (frames[i])
            continue;
        pxi_bytes_release_all (frames, n);
        return PX_ENOMEM;
    }
    px_err err = pxi_transport_send (agent->transport, &message->address, message->link, frames, n);
    if (sent && err == PX_OK)
        *sent = (pxi_dialog_sent){pxi_transport_large (agent->transport), pxi_clock_ns ()};
    return err;
}

bool pxi_dialog_is_sending (const pxi_agent *agent, const pxi_dialog_sent *sent)
{
    uint64_t since_ns = sent->large.number
                            ? pxi_transport_sending_since_ns (agent->transport, sent->large.link)
                            : 0;
    return since_ns && since_ns <= sent->at_ns;
}

void pxi_dialog_drop (pxi_agent *agent, const pxi_dialog_sent *sent)
{
    if (sent->large.number)
        pxi_transport_drop (agent->transport, sent->large);
}

void pxi_dialog_wake (pxi_agent *agent, pxi_dialog_alarm *due, pxi_alarm_fn *ring, uint64_t at_ns)
{
    if (due->at_ns <= at_ns && due->at_ns > pxi_clock_ns ())
        return;
    due->at_ns = at_ns;
    pxi_agent_alarm_set (agent, &due->alarm, ring, NULL, at_ns);
}

/* ---- receiving ------------------------------------------------------------------------------- */

/* Return the bytes of all frames, aligned. NULL = out of memory. */
static pxi_bytes *join (pxi_bytes *const *frames, uint32_t n, uint64_t size)
{
    if (n == 1)
        return pxi_bytes_aligned (frames[0]);
    pxi_bytes *all = pxi_bytes_new (size);
    char *to = pxi_bytes_data (all);
    for (uint32_t i = 0; all && i < n; i++) {
        if (pxi_bytes_size (frames[i]))
            to = mempcpy (to, pxi_bytes_data (frames[i]), pxi_bytes_size (frames[i]));
    }
    return all;
}

bool pxi_dialog_receive (pxi_agent *agent, pxi_link link, uint64_t from, pxi_bytes *const *frames,
                         uint32_t n_frames)
{
    uint64_t words[WORDS];
    if (n_frames < HEAD_FRAMES || !pxi_words_decode (frames[1], words, WORDS) || !from ||
        from == agent->id || words[KIND] < PXI_DIALOG_ASK || words[KIND] > PXI_DIALOG_LACK)
        return false;
    bool is_known = words[ERR] <= INT32_MAX && pxi_err_is_known ((px_err)words[ERR]);
    pxi_dialog_message message = {.kind = (pxi_dialog_kind)words[KIND],
                                  .peer = from,
                                  .link = link,
                                  .number = words[NUMBER],
                                  .job = {words[ORIGIN], words[JOB]},
                                  .round = words[ROUND],
                                  .size = words[SIZE],
                                  .frame_max = words[FRAME_MAX],
                                  .err = is_known ? (px_err)words[ERR] : PX_ELOST,
                                  .is_trusted = pxi_link_is_trusted (agent, link)};
    bool has_bytes = message.kind == PXI_DIALOG_ASK ||
                     (message.kind == PXI_DIALOG_ANSWER && message.err == PX_OK);
    uint32_t n = n_frames - HEAD_FRAMES;
    if (pxi_bytes_size_all (frames + HEAD_FRAMES, n) != (has_bytes ? message.size : 0))
        return false;
    if (has_bytes && message.is_trusted)
        message.bytes = join (frames + HEAD_FRAMES, n, message.size);
    dispatch (agent, &message);
    pxi_bytes_release (message.bytes);
    return true;
}

uint64_t pxi_dialog_lost_ns (const pxi_agent *agent, uint64_t peer)
{
    return PXI_DIALOG_LOST_NS + pxi_core_detection_excess_ns (agent->core, peer);
}
