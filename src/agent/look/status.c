/* Asking peers what they do: a transport of its own, a question to each address, and, as answers name further peers, to
 * those too. Ends when all have answered or the time is over. A question may be lost while a link is being made, so it
 * is repeated a few times; each answers at most once. A watch keeps the links, and asks again and again.
 *
 * A peer that is leaving or silent, as others see it, is asked as well. But if only such peers have not answered, the
 * collection ends soon: most of them are gone. */
#include "agent/look/status.h"

#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/error.h"
#include "base/prng.h"
#include "net/transport.h"
#include "wire/codec.h"

enum { REPEATS = 4, VIEWS_MAX = 16 /* peers that are asked for all that they know */ };
#define GRACE_NS (300 * PXI_MS) /* time to wait for peers that are probably gone */

typedef struct status_target {
    pxi_address address;
    bool answered;
    bool is_expected;  /* others say that the peer is there */
    uint64_t clock_ms; /* in its last answer: the next one has what is newer; 0 = none yet */
} status_target;

struct pxi_status_watch {
    pxi_transport *transport;
    status_target *targets; /* PXI_STATUS_PEERS_MAX; the sequence of a question is first + index */
    uint32_t n_targets, n_answers;
    uint64_t from, first;
    uint64_t heard_ns; /* when the last answer came */
    pxi_status_question question;
    uint16_t version; /* protocol version of a peer that refused ours; 0 = no peer did */
};

static void ask (pxi_status_watch *watch, uint32_t index)
{
    char about[64] = "";
    const status_target *target = &watch->targets[index];
    /* the first peer names all others, so members hear of each other */
    if (watch->question.about && target->clock_ms)
        snprintf (about, sizeof about, "%s %" PRIu64 "%s", watch->question.about, target->clock_ms,
                  index ? " " PXI_STATUS_ALONE : "");
    else if (watch->question.about)
        snprintf (about, sizeof about, "%s", watch->question.about);
    const bool is_alone =
        index >= VIEWS_MAX && index >= watch->question.n_addresses && !watch->question.wants_views;
    pxi_bytes *frames[] = {
        pxi_codec_encode_status (PXI_STATUS_ASK, watch->from, watch->first + index),
        pxi_bytes_copy (about, strlen (about)),
        is_alone ? pxi_bytes_copy (PXI_STATUS_ALONE, strlen (PXI_STATUS_ALONE)) : NULL};
    if (frames[0] && frames[1])
        pxi_transport_send (watch->transport, &target->address, 0, frames, frames[2] ? 3 : 2);
    else
        pxi_bytes_release_all (frames, 3);
}

static void add_target (pxi_status_watch *watch, const pxi_address *address, bool is_expected)
{
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        if (!pxi_address_same (&watch->targets[i].address, address))
            continue;
        watch->targets[i].is_expected |= is_expected;
        return;
    }
    if (watch->n_targets == PXI_STATUS_PEERS_MAX)
        return;
    watch->targets[watch->n_targets++] =
        (status_target){.address = *address, .is_expected = is_expected};
    ask (watch, watch->n_targets - 1);
}

static void add_named (pxi_status_watch *watch, const json_t *answer)
{
    size_t index;
    const json_t *peer;
    json_array_foreach (json_object_get (answer, "peers"), index, peer) {
        const char *text = json_string_value (json_object_get (peer, "address"));
        bool is_gone = json_is_true (json_object_get (peer, "leaving")) ||
                       json_is_true (json_object_get (peer, "unresponsive"));
        pxi_address address;
        if (!text || !text[0] || pxi_address_parse (text, &address, NULL) != PX_OK)
            continue;
        address.stream_port = json_is_true (json_object_get (peer, "streams")) ? address.port : 0;
        add_target (watch, &address, !is_gone);
    }
}

static void take_answer (pxi_status_watch *watch, uint32_t index, const pxi_bytes *body)
{
    size_t size = pxi_bytes_size (body);
    char address[64];
    if (size > PXI_STATUS_SIZE_MAX || watch->targets[index].answered)
        return;
    json_t *answer = json_loadb (pxi_bytes_data (body), size, 0, NULL);
    pxi_address_print (&watch->targets[index].address, address);
    if (json_is_object (answer)) {
        watch->question.answer (watch->question.context, address, answer);
        json_int_t clock_ms = json_integer_value (json_object_get (answer, "clock_ms"));
        watch->targets[index].answered = true;
        watch->targets[index].clock_ms = clock_ms > 0 ? (uint64_t)clock_ms : 0;
        watch->n_answers++;
        watch->heard_ns = pxi_clock_ns ();
        if (watch->question.reach)
            add_named (watch, answer);
    }
    json_decref (answer);
}

static void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    pxi_status_watch *watch = context;
    pxi_status_message status;
    px_err err =
        pxi_codec_peek_status (pxi_bytes_data (frames[0]), pxi_bytes_size (frames[0]), &status);
    pxi_codec_peek_refusal (pxi_bytes_data (frames[0]), pxi_bytes_size (frames[0]),
                            &watch->version);
    if (err == PX_OK && status.kind == PXI_STATUS && n_frames == 2 &&
        status.sequence - watch->first < watch->n_targets)
        take_answer (watch, (uint32_t)(status.sequence - watch->first), frames[1]);
    for (uint32_t i = 0; i < n_frames; i++)
        pxi_bytes_release (frames[i]);
}

static void unreachable (void *context, const pxi_address *address, pxi_link link)
{
    /* peers that do not answer are not counted */
}

static void notice (void *context, int level, const char *text)
{
}

static bool is_complete (const pxi_status_watch *watch, uint64_t now_ns)
{
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        if (!watch->targets[i].answered && watch->targets[i].is_expected)
            return false;
    }
    return watch->n_answers == watch->n_targets || now_ns - watch->heard_ns >= GRACE_NS;
}

bool pxi_status_watch_wait (pxi_status_watch *watch, uint64_t deadline_ns)
{
    for (;;) {
        while (pxi_transport_step (watch->transport, 64))
            continue;
        uint64_t now_ns = pxi_clock_ns ();
        if (is_complete (watch, now_ns))
            return true;
        if (now_ns >= deadline_ns)
            return false;
        struct pollfd polled = {.fd = pxi_transport_fd (watch->transport), .events = POLLIN};
        uint64_t wait_ms = (deadline_ns - now_ns) / PXI_MS + 1;
        poll (&polled, 1, (int)(wait_ms < 50 ? wait_ms : 50));
    }
}

/* While answers keep coming, the others are probably waiting behind them. */
static void collect (pxi_status_watch *watch, uint64_t timeout_ns)
{
    const uint64_t turn_ns = timeout_ns / REPEATS;
    uint64_t until_ns = pxi_clock_ns () + turn_ns;
    for (uint32_t turn = 1; turn <= REPEATS && !pxi_status_watch_wait (watch, until_ns);) {
        bool is_flowing = watch->n_targets > VIEWS_MAX && watch->heard_ns + turn_ns > until_ns;
        until_ns = (is_flowing ? watch->heard_ns : until_ns) + turn_ns;
        if (is_flowing || turn++ == REPEATS)
            continue;
        for (uint32_t i = 0; i < watch->n_targets; i++) {
            if (!watch->targets[i].answered)
                ask (watch, i);
        }
    }
}

/* Ask those that have answered the next question, under other numbers: late answers to the first one do not count. */
static void collect_next (pxi_status_watch *watch, const pxi_status_question *next)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        if (watch->targets[i].answered)
            watch->targets[n++] =
                (status_target){.address = watch->targets[i].address, .answered = true};
    }
    watch->n_targets = n;
    watch->first += PXI_STATUS_PEERS_MAX;
    watch->question.reach = false;
    watch->question.about = next->about;
    watch->question.answer = next->answer;
    watch->question.context = next->context;
    pxi_status_watch_ask (watch);
    collect (watch, watch->question.timeout_ns);
}

static px_err add_addresses (pxi_status_watch *watch, char *why)
{
    px_err err = PX_OK;
    for (uint32_t i = 0; i < watch->question.n_addresses && err == PX_OK; i++) {
        pxi_address address;
        err = pxi_address_parse (watch->question.addresses[i], &address, why);
        if (err == PX_OK)
            add_target (watch, &address, true);
    }
    return err;
}

px_err pxi_status_watch_new (const pxi_status_question *question, pxi_status_watch **watch_p,
                             char *why)
{
    pxi_status_watch *watch = calloc (1, sizeof *watch);
    const pxi_transport_config config = {
        .listen = "",
        .message_size_max = PXI_STATUS_SIZE_MAX,
        .key = question->key,
        .events = {.received = received, .unreachable = unreachable, .notice = notice},
        .context = watch};
    if (watch)
        watch->targets = calloc (PXI_STATUS_PEERS_MAX, sizeof *watch->targets);
    if (!watch || !watch->targets) {
        free (watch);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    watch->question = *question;
    watch->from = pxi_system_seed ();
    watch->first = pxi_mix64 (watch->from);
    px_err err = pxi_transport_new (&config, &watch->transport, why);
    if (err == PX_OK)
        err = add_addresses (watch, why);
    if (err == PX_OK)
        *watch_p = watch;
    else
        pxi_status_watch_free (&watch);
    return err;
}

void pxi_status_watch_free (pxi_status_watch **watch_p)
{
    pxi_status_watch *watch = *watch_p;
    if (!watch)
        return;
    pxi_transport_free (&watch->transport);
    free (watch->targets);
    free (watch);
    *watch_p = NULL;
}

void pxi_status_watch_ask (pxi_status_watch *watch)
{
    watch->n_answers = 0;
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        watch->targets[i].is_expected = watch->targets[i].answered;
        watch->targets[i].answered = false;
        ask (watch, i);
    }
}

const char *pxi_status_advice (const char *key)
{
    return key ? "check that a peer runs there with the same key file: its log says whom it refused"
               : "check that a peer runs there, without a key: one with a key needs --key here, "
                 "too";
}

static px_err explain (const pxi_status_watch *watch, char *why)
{
    const pxi_status_question *question = &watch->question;
    const char *first = question->n_addresses ? question->addresses[0] : "no address";
    if (watch->n_answers)
        return PX_OK;
    if (watch->version)
        return pxi_fail (PX_EVERSION, why,
                         "%s: speaks version %u of the protocol, this program speaks version %d",
                         first, watch->version, PXI_WIRE_VERSION);
    return pxi_fail (PX_ENOPEER, why,
                     "%s: no answer in %.3g s: not a peer, or not admitted; %s%s%s%s", first,
                     (double)question->timeout_ns / 1e9, pxi_status_advice (question->key),
                     question->key ? " (here: " : "", question->key ? question->key : "",
                     question->key ? ")" : "");
}

px_err pxi_status_collect (const pxi_status_question *question, uint32_t *n_answers,
                           uint32_t *n_asked, char *why)
{
    pxi_status_watch *watch = NULL;
    px_err err = pxi_status_watch_new (question, &watch, why);
    if (err == PX_OK) {
        collect (watch, question->timeout_ns);
        err = explain (watch, why);
    }
    if (n_answers)
        *n_answers = watch ? watch->n_answers : 0;
    if (n_asked)
        *n_asked = watch ? watch->n_targets : 0;
    if (err == PX_OK && question->next)
        collect_next (watch, question->next);
    pxi_status_watch_free (&watch);
    return err;
}

static void keep (void *context, const char *address, const json_t *answer)
{
    char **kept = context;
    if (!*kept)
        *kept = json_dumps (answer, JSON_COMPACT);
}

px_err pxi_status_ask (const char *address, const char *key, uint64_t timeout_ns, char **json,
                       char *why)
{
    char *kept = NULL;
    const pxi_status_question question = {.addresses = &address,
                                          .n_addresses = 1,
                                          .key = key,
                                          .timeout_ns = timeout_ns,
                                          .answer = keep,
                                          .context = &kept};
    px_err err = pxi_status_collect (&question, NULL, NULL, why);
    if (err == PX_OK && !kept)
        err = pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    if (err == PX_OK)
        *json = kept;
    return err;
}
