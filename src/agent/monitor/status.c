/* Asking peers what they do: a transport of its own, a question to each address, and, as answers name further peers, to
 * those too. Ends when all have answered or the time is over. A question may be lost while a link is being made, so it
 * is repeated a few times; each answers at most once. A watch keeps the links, and asks again and again.
 *
 * A peer that is leaving or silent, as others see it, is asked as well. But if only such peers have not answered, the
 * collection ends soon: most of them are gone. The same holds for alternatives, once one of them has answered: the
 * addresses of one name, or the lines of a cluster file. A long list of alternatives is searched (net/search.c), and
 * only addresses that accept a connection are asked. */
#include "agent/monitor/status.h"

#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/print.h"
#include "base/prng.h"
#include "base/wait.h"
#include "net/diagnosis.h"
#include "net/refuser.h"
#include "net/search.h"
#include "net/transport.h"
#include "wire/codec.h"

enum { REPEATS = 4, VIEWS_MAX = 16 /* peers that are asked for all that they know */ };
enum { FILES_MIN = 16 };          /* for a transport that does not listen, and a few links */
#define GRACE_NS (300 * PXI_MS)   /* time to wait for peers that are probably gone */
#define QUIET_NS (3 * PXI_SECOND) /* until the user hears that a slow peer is waited for */

typedef struct status_target {
    pxi_address address;
    bool answered;
    bool refuses;       /* this version of the protocol, so no answer will come */
    bool is_expected;   /* others say that the peer is there */
    bool is_listed;     /* the caller has named the address, so the peer is asked for its view */
    uint32_t group;     /* of alternatives, of which one has to answer; 0 = none */
    uint32_t anchor;    /* that its answer must have; 0 = any */
    uint64_t peer;      /* id in its last answer; 0 = none */
    uint64_t clock_ms;  /* in its last answer: the next one has what is newer; 0 = none yet */
    uint64_t detect_ns; /* its detection time if others say that it is raised; else 0 */
} status_target;

struct pxi_status_watch {
    pxi_transport *transport;
    pxi_search *search;     /* of a long list; NULL = none */
    status_target *targets; /* PXI_STATUS_PEERS_MAX; the sequence of a question is first + index */
    uint32_t n_targets, n_answers;
    uint64_t from, first;
    uint64_t heard_ns;  /* when the last answer came */
    uint64_t waited_ns; /* for the answers to the last question */
    pxi_status_question question;
    char mismatch[PX_WHY_SIZE]; /* about a peer that has refused this version; "" = none has */
};

static void ask (pxi_status_watch *watch, uint32_t index)
{
    char about[64] = "";
    const status_target *target = &watch->targets[index];
    if (watch->question.about && target->clock_ms)
        snprintf (about, sizeof about, "%s %" PRIu64, watch->question.about, target->clock_ms);
    const char *body = about[0] || !watch->question.about ? about : watch->question.about;
    /* In later rounds only the first peer names the others, so members hear of each other. */
    const bool is_alone =
        (index && target->clock_ms) ||
        (index >= VIEWS_MAX && !target->is_listed && !watch->question.wants_views);
    pxi_bytes *frames[] = {
        pxi_codec_encode_status (PXI_STATUS_ASK, watch->from, watch->first + index),
        pxi_bytes_copy (body, strlen (body)),
        is_alone ? pxi_bytes_copy (PXI_STATUS_ALONE, strlen (PXI_STATUS_ALONE)) : NULL};
    if (frames[0] && frames[1])
        pxi_transport_send (watch->transport, &target->address, 0, frames, frames[2] ? 3 : 2);
    else
        pxi_bytes_release_all (frames, 3);
}

static status_target *find_target (const pxi_status_watch *watch, const pxi_address *address)
{
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        if (pxi_address_same (&watch->targets[i].address, address))
            return &watch->targets[i];
    }
    return NULL;
}

/* Return the anchor that the peer at a listed address must have; 0 = any. */
static uint32_t hinted_anchor (const pxi_status_question *question, const pxi_address *address)
{
    char text[64];
    pxi_address_print (address, text);
    for (uint32_t i = 0; question->n_hints && i < question->n_addresses; i++) {
        if (strcmp (question->addresses[i], text) == 0 ||
            strcmp (question->addresses[i], text + strlen ("tcp://")) == 0)
            return i < question->n_addresses - question->n_hints ? 0 : question->anchor;
    }
    return 0;
}

static void add_target (pxi_status_watch *watch, status_target target)
{
    status_target *known = find_target (watch, &target.address);
    if (known) {
        known->is_expected |= target.is_expected;
        if (known->anchor && (target.is_expected || !target.anchor))
            known->anchor = target.anchor;
        known->detect_ns = pxi_max (known->detect_ns, target.detect_ns);
    } else if (watch->n_targets < PXI_STATUS_PEERS_MAX) {
        watch->targets[watch->n_targets++] = target;
        ask (watch, watch->n_targets - 1);
    }
}

static bool is_new (void *watch, const pxi_candidate *candidate)
{
    return !find_target (watch, &candidate->address);
}

/* Ask the addresses that the search has found. */
static void add_found (pxi_status_watch *watch)
{
    status_target found = {.is_listed = !watch->n_answers};
    pxi_search_step (watch->search, !watch->n_answers);
    while (pxi_search_take (watch->search, &found.address)) {
        found.anchor = hinted_anchor (&watch->question, &found.address);
        add_target (watch, found);
    }
}

static bool is_searching (const pxi_status_watch *watch)
{
    return watch->search && !pxi_search_is_over (watch->search);
}

static uint32_t anchor_of (const json_t *peer)
{
    return (uint32_t)json_integer_value (json_object_get (peer, "anchor"));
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
        address.has_streams = json_is_true (json_object_get (peer, "streams"));
        const json_int_t detect_ms = json_integer_value (json_object_get (peer, "detect_ms"));
        const uint64_t detect_ns =
            pxi_min ((uint64_t)detect_ms, PXI_DETECT_MAX_NS / PXI_MS) * PXI_MS;
        add_target (watch, (status_target){
                               .address = address,
                               .is_expected = !is_gone,
                               .anchor = anchor_of (peer),
                               .detect_ns = !is_gone && detect_ns > PXI_DETECT_NS ? detect_ns : 0});
    }
}

/* Return whether the same peer has answered at another address. The alternatives of `target` need not answer now. */
static bool is_repeated (pxi_status_watch *watch, status_target *target, const json_t *answer)
{
    const char *id = json_string_value (json_object_get (answer, "id"));
    const uint32_t group = target->group;
    bool has_answered = false;
    target->peer = id ? strtoull (id, NULL, 10) : 0;
    for (status_target *other = watch->targets; other < watch->targets + watch->n_targets;
         other++) {
        has_answered |= other->answered && target->peer && other->peer == target->peer;
        other->group = other->group == group ? 0 : other->group;
    }
    return has_answered;
}

json_t *pxi_status_mismatch (const pxi_refuser *host, const char *why)
{
    char name[64], address[64];
    pxi_refuser_print_name (host, name);
    pxi_refuser_print_address (host, address);
    return json_pack ("{s:s, s:s, s:i, s:s}", "name", name, "address", address, "protocol",
                      host->release.protocol, "why", why);
}

/* A host may be known under several addresses. Its first entry stays. */
static void add_mismatch (const pxi_status_watch *watch, json_t *host)
{
    const char *name = json_string_value (json_object_get (host, "name"));
    if (name && !json_object_get (watch->question.mismatches, name))
        json_object_set (watch->question.mismatches, name, host);
}

static void take_answer (pxi_status_watch *watch, uint32_t index, const pxi_bytes *body)
{
    size_t size = pxi_bytes_size (body);
    char address[64];
    if (size > PXI_STATUS_SIZE_MAX || watch->targets[index].answered)
        return;
    json_t *answer = json_loadb (pxi_bytes_data (body), size, 0, NULL);
    pxi_address_print (&watch->targets[index].address, address);
    const uint32_t anchor = watch->targets[index].anchor;
    if (anchor && anchor_of (answer) && anchor_of (answer) != anchor) { /* it was moved */
        watch->targets[index].is_expected = false;
    } else if (json_is_object (answer)) {
        if (!is_repeated (watch, &watch->targets[index], answer))
            watch->question.answer (watch->question.context, address, answer);
        json_int_t clock_ms = json_integer_value (json_object_get (answer, "clock_ms"));
        watch->targets[index].answered = true;
        watch->targets[index].clock_ms = clock_ms > 0 ? (uint64_t)clock_ms : 0;
        watch->n_answers++;
        watch->heard_ns = pxi_clock_ns ();
        if (watch->question.reach)
            add_named (watch, answer);
        const json_t *others =
            watch->question.reach ? json_object_get (answer, "mismatches") : NULL;
        for (size_t i = 0; i < json_array_size (others); i++)
            add_mismatch (watch, json_array_get (others, i));
    }
    json_decref (answer);
}

static void take_other_version (pxi_status_watch *watch, pxi_link link, const pxi_bytes *envelope)
{
    const pxi_refuser self = pxi_version_guest ();
    pxi_refuser refuser;
    if (pxi_refuser_answer (watch->transport, link, envelope, &self) ||
        !pxi_refuser_read (watch->transport, link, envelope, &refuser))
        return;
    pxi_refuser_explain (&refuser, self.name, watch->mismatch, sizeof watch->mismatch);
    json_t *host = pxi_status_mismatch (&refuser, watch->mismatch);
    add_mismatch (watch, host);
    json_decref (host);
    status_target *target = find_target (watch, &refuser.address);
    if (target)
        target->refuses = true;
}

static void received (void *context, pxi_link link, pxi_bytes **frames, uint32_t n_frames)
{
    pxi_status_watch *watch = context;
    pxi_status_message status;
    px_err err =
        pxi_codec_peek_status (pxi_bytes_data (frames[0]), pxi_bytes_size (frames[0]), &status);
    if (err == PX_EVERSION || err == PX_EMALFORMED)
        take_other_version (watch, link, frames[0]);
    if (err == PX_OK && status.kind == PXI_STATUS && n_frames == 2 &&
        status.sequence - watch->first < watch->n_targets)
        take_answer (watch, (uint32_t)(status.sequence - watch->first), frames[1]);
    for (uint32_t i = 0; i < n_frames; i++)
        pxi_bytes_release (frames[i]);
}

static void on_unreachable (void *context, const pxi_address *address, pxi_link link)
{
    /* peers that do not answer are not counted */
}

static void notice (void *context, int level, const char *text)
{
}

static bool is_complete (const pxi_status_watch *watch, uint64_t now_ns)
{
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        const status_target *target = &watch->targets[i];
        if (!target->answered && !target->refuses && (target->is_expected || target->group))
            return false;
    }
    if (watch->search && !watch->n_answers)
        return false;
    return (watch->n_answers == watch->n_targets && !is_searching (watch)) ||
           now_ns - watch->heard_ns >= GRACE_NS;
}

bool pxi_status_watch_wait (pxi_status_watch *watch, uint64_t deadline_ns)
{
    for (;;) {
        if (is_searching (watch))
            add_found (watch);
        while (pxi_transport_step (watch->transport, 64))
            continue;
        uint64_t now_ns = pxi_clock_ns ();
        if (is_complete (watch, now_ns))
            return true;
        if (now_ns >= deadline_ns)
            return false;
        struct pollfd polled = {.fd = pxi_transport_fd (watch->transport), .events = POLLIN};
        uint64_t until_ns = is_searching (watch) ? now_ns + PXI_SEARCH_STEP_MS * PXI_MS
                                                 : watch->heard_ns + GRACE_NS;
        pxi_poll_until (&polled, 1,
                        until_ns > now_ns ? pxi_min (until_ns, deadline_ns) : deadline_ns);
    }
}

static void ask_unanswered (pxi_status_watch *watch)
{
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        if (!watch->targets[i].answered)
            ask (watch, i);
    }
}

static uint64_t patience_ns (const pxi_status_watch *watch, const status_target *target)
{
    return pxi_max (target->detect_ns,
                    watch->n_answers || *watch->mismatch ? 0 : PXI_SLOW_ANSWER_NS);
}

/* Return a target that is still worth waiting for; NULL = none. */
static const status_target *find_slow (const pxi_status_watch *watch)
{
    for (const status_target *at = watch->targets; at < watch->targets + watch->n_targets; at++) {
        if (!at->answered && !at->refuses && watch->waited_ns < patience_ns (watch, at) &&
            pxi_diagnose (watch->transport, &at->address) == PXI_DIAGNOSIS_ACCEPTED)
            return at;
    }
    return NULL;
}

/* Return true if a slow peer has given the first answer, which may have named further peers. */
static bool wait_for_slow (pxi_status_watch *watch, uint64_t turn_ns)
{
    const bool had_answers = watch->n_answers;
    bool is_noted = false;
    for (const status_target *slow; (slow = find_slow (watch)); watch->waited_ns += turn_ns) {
        if (!is_noted && watch->waited_ns >= QUIET_NS) {
            char address[64], notice[PX_WHY_SIZE];
            pxi_address_print (&slow->address, address);
            pxi_format (notice, sizeof notice, PXI_DIAGNOSIS_WAITING, address,
                        (double)patience_ns (watch, slow) / 1e9);
            watch->question.note_slow (notice);
            is_noted = true;
        }
        if (watch->waited_ns % PXI_SECOND < turn_ns)
            ask_unanswered (watch);
        if (pxi_status_watch_wait (watch, pxi_clock_ns () + turn_ns))
            return false;
        if (watch->n_answers && !had_answers)
            return true;
    }
    return false;
}

/* While answers keep coming, the others are probably waiting behind them. */
static void collect_prompt (pxi_status_watch *watch, uint64_t timeout_ns)
{
    const uint64_t turn_ns = timeout_ns / REPEATS;
    const uint64_t searched_ns = pxi_clock_ns () + PXI_SEARCH_NS;
    while (is_searching (watch) && !watch->n_answers && pxi_clock_ns () < searched_ns)
        pxi_status_watch_wait (watch, pxi_clock_ns () + PXI_SEARCH_STEP_MS * PXI_MS);
    uint64_t until_ns = pxi_clock_ns () + turn_ns;
    for (uint32_t turn = 1; turn <= REPEATS && !pxi_status_watch_wait (watch, until_ns);) {
        bool is_flowing = watch->n_targets > VIEWS_MAX && watch->heard_ns + turn_ns > until_ns;
        until_ns = (is_flowing ? watch->heard_ns : until_ns) + turn_ns;
        if (is_flowing || turn++ == REPEATS)
            continue;
        if (watch->search && !watch->n_answers && !is_searching (watch))
            pxi_search_again (watch->search);
        ask_unanswered (watch);
    }
}

static void collect (pxi_status_watch *watch, uint64_t timeout_ns)
{
    do {
        collect_prompt (watch, timeout_ns);
        watch->waited_ns = timeout_ns;
    } while (watch->question.note_slow && wait_for_slow (watch, timeout_ns / REPEATS));
}

/* Ask those that have answered the next question, under other numbers: late answers to the first one do not count. */
static void collect_next (pxi_status_watch *watch, const pxi_status_question *next)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < watch->n_targets; i++) {
        const status_target was = watch->targets[i];
        if (was.answered)
            watch->targets[n++] = (status_target){.address = was.address,
                                                  .answered = true,
                                                  .is_listed = was.is_listed,
                                                  .detect_ns = was.detect_ns};
    }
    pxi_search_free (&watch->search);
    watch->n_targets = n;
    watch->first += PXI_STATUS_PEERS_MAX;
    watch->question.reach = false;
    watch->question.about = next->about;
    watch->question.answer = next->answer;
    watch->question.context = next->context;
    pxi_status_watch_ask (watch);
    collect (watch, watch->question.timeout_ns);
}

/* Add all addresses of a text, as alternatives. */
static px_err add_listed (pxi_status_watch *watch, const char *text, uint32_t group, char *why)
{
    pxi_address all[PXI_ADDRESSES_MAX];
    uint32_t n;
    px_err err = pxi_address_parse_all (text, all, PXI_ADDRESSES_MAX, &n, why);
    for (uint32_t i = 0; i < n; i++)
        add_target (watch, (status_target){.address = all[i],
                                           .is_listed = true,
                                           .group = group,
                                           .anchor = hinted_anchor (&watch->question, &all[i])});
    return err;
}

static px_err add_addresses (pxi_status_watch *watch, char *why)
{
    const pxi_status_question *question = &watch->question;
    px_err err = PX_OK;
    bool is_numeric;
    for (uint32_t i = 0; i < question->n_addresses && err == PX_OK; i++)
        err = pxi_address_check (question->addresses[i], &is_numeric, why);
    if (err != PX_OK)
        return err;
    if (question->is_any_enough && question->n_addresses > PXI_SHORT_LIST_MAX) {
        watch->search = pxi_search_new (question->addresses, question->n_addresses, is_new, watch);
        return watch->search ? PX_OK : pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    for (uint32_t i = 0; i < question->n_addresses && (err == PX_OK || question->is_any_enough);
         i++)
        err = add_listed (watch, question->addresses[i], question->is_any_enough ? 1 : i + 1, why);
    return question->is_any_enough && watch->n_targets ? PX_OK : err;
}

px_err pxi_status_watch_new (const pxi_status_question *question, pxi_status_watch **watch_p,
                             char *why)
{
    pxi_status_watch *watch = calloc (1, sizeof *watch);
    const pxi_transport_config config = {
        .listen = "",
        .message_size_max = PXI_STATUS_SIZE_MAX,
        .key = question->key,
        .name = question->transport,
        .events = {.received = received, .on_unreachable = on_unreachable, .notice = notice},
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
    pxi_search_free (&watch->search);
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
        watch->targets[i].answered = watch->targets[i].refuses = false;
        watch->targets[i].group = 0;
        ask (watch, i);
    }
}

/* Name the most promising address. */
static px_err explain_silence (const pxi_status_watch *watch, const char *first, char *why)
{
    char address[64], cause[PX_WHY_SIZE];
    pxi_diagnosis best = PXI_DIAGNOSIS_NONE;
    for (const status_target *at = watch->targets; at < watch->targets + watch->n_targets; at++) {
        const pxi_diagnosis found = pxi_diagnose (watch->transport, &at->address);
        if (found <= best)
            continue;
        best = found;
        pxi_address_print (&at->address, address);
    }
    pxi_diagnosis_explain (best, watch->question.key, cause);
    return pxi_fail (PX_ENOPEER, why, "%s: no answer in %.3g s: %s",
                     best && watch->question.n_addresses > 1 ? address : first,
                     (double)watch->waited_ns / 1e9, cause);
}

static px_err explain (const pxi_status_watch *watch, char *why)
{
    const pxi_status_question *question = &watch->question;
    const char *first = question->n_addresses ? question->addresses[0] : "no address";
    if (watch->n_answers)
        return PX_OK;
    if (*watch->mismatch)
        return pxi_fail (PX_EVERSION, why, "%s", watch->mismatch);
    return explain_silence (watch, first, why);
}

px_err pxi_status_collect (const pxi_status_question *question, uint32_t *n_answers,
                           uint32_t *n_asked, char *why)
{
    pxi_status_watch *watch = NULL;
    const bool is_short = pxi_descriptors_free (FILES_MIN) < FILES_MIN;
    px_err err = pxi_status_watch_new (question, &watch, why);
    if (watch) {
        collect (watch, question->timeout_ns);
        err = explain (watch, why);
    }
    if (err != PX_OK && is_short)
        pxi_descriptors_blame (why);
    if (n_answers)
        *n_answers = watch ? watch->n_answers : 0;
    if (n_asked)
        *n_asked = watch ? watch->n_targets : 0;
    while (watch && err == PX_OK && (question = question->next))
        collect_next (watch, question);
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
