/* OFF -> STARTING -> READY -> (ENDING) -> OFF again, or first QUARANTINED or ABSENT. A helper is killed in three
 * cases: it is idle, what it has is over its time limit, or what it says is nonsense; either way its death comes
 * through its pidfd, and all that was in it is settled there and only there. */
#include "device/client.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "base/backoff.h"
#include "base/assert.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "device/state.h"

#define SECOND UINT64_C (1000000000)

enum { QUARANTINE_GROWTH = 16 }; /* times its first length */

pxi_device_client_config pxi_device_client_config_default (void)
{
    return (pxi_device_client_config){
        .start_ns = 60 * SECOND, .build_ns = 120 * SECOND, .quarantine_ns = 60 * SECOND};
}

/* ---- making ---------------------------------------------------------------------------------- */

pxi_device_client *pxi_device_client_new (const pxi_device_client_config *config)
{
    pxi_device_client *client = calloc (1, sizeof *client);
    if (!client)
        return NULL;
    client->config = *config;
    client->quarantine_ns = config->quarantine_ns;
    client->process = PXI_DEVICE_PROCESS_NONE;
    client->path = strdup (config->program.program);
    client->cache = config->program.cache ? strdup (config->program.cache) : NULL;
    client->epoll_fd = epoll_create1 (EPOLL_CLOEXEC);
    client->file = client->path ? pxi_kept_open (client->path) : PXI_KEPT_NONE;
    client->config.program.program = client->path;
    client->config.program.cache = client->cache;
    if (!client->path || client->epoll_fd < 0 || (config->program.cache && !client->cache))
        pxi_device_client_free (&client);
    return client;
}

void pxi_device_client_free (pxi_device_client **client_p)
{
    pxi_device_client *client = *client_p;
    *client_p = NULL;
    if (!client)
        return;
    pxi_device_process_end (&client->process);
    pxi_device_resources_free (client);
    pxi_kept_close (&client->file);
    pxi_descriptor_close (client->epoll_fd);
    free (client->path);
    free (client->cache);
    free (client);
}

int pxi_device_fd (const pxi_device_client *client)
{
    return client->epoll_fd;
}

pxi_device_state pxi_device_client_state (const pxi_device_client *client)
{
    return client->state;
}

const char *pxi_device_reason (const pxi_device_client *client)
{
    return client->reason;
}

const pxi_device_info *pxi_device_client_info (const pxi_device_client *client)
{
    return &client->info;
}

void pxi_device_hold_open (pxi_device_client *client, bool has_storages)
{
    client->has_storages = has_storages;
}

pid_t pxi_device_pid (const pxi_device_client *client)
{
    return client->process.child.pid;
}

/* ---- completions ----------------------------------------------------------------------------- */

void pxi_device_end (pxi_device_client *client, pxi_device_place *place, px_err err,
                     const char *text)
{
    PXI_ASSERT (place->state == PXI_DEVICE_SLOT_WAITING || place->state == PXI_DEVICE_SLOT_SENT);
    place->state = PXI_DEVICE_SLOT_ENDED;
    place->ended = ++client->ends;
    place->completion = (pxi_device_completion){.slot = (uint32_t)(place - client->places),
                                                .context = place->run.context,
                                                .err = err,
                                                .text = place->text};
    snprintf (place->text, sizeof place->text, "%s", text);
}

bool pxi_device_next (pxi_device_client *client, pxi_device_completion *completion)
{
    pxi_device_place *first = NULL;
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        pxi_device_place *place = &client->places[i];
        if (place->state == PXI_DEVICE_SLOT_ENDED && (!first || place->ended < first->ended))
            first = place;
    }
    if (!first)
        return false;
    first->state = PXI_DEVICE_SLOT_READ;
    *completion = first->completion;
    return true;
}

static void end_waiting (pxi_device_client *client, px_err err)
{
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        if (client->places[i].state == PXI_DEVICE_SLOT_WAITING)
            pxi_device_end (client, &client->places[i], err, client->reason);
    }
}

/* ---- what is expected ------------------------------------------------------------------------ */

static void expect (pxi_device_client *client, pxi_device_kind kind, uint64_t id, uint64_t limit_ns,
                    uint64_t now_ns)
{
    PXI_ASSERT (client->n_expected < PXI_DEVICE_EXPECTED_MAX);
    if (client->n_expected == 0)
        client->oldest_since_ns = now_ns;
    client->expected[client->n_expected++] = (pxi_device_expected){kind, id, limit_ns};
}

static bool answered (pxi_device_client *client, pxi_device_kind kind, uint64_t id, uint64_t now_ns)
{
    for (uint32_t i = 0; i < client->n_expected; i++) {
        if (client->expected[i].kind != kind || client->expected[i].id != id)
            continue;
        client->n_expected--;
        memmove (&client->expected[i], &client->expected[i + 1],
                 (client->n_expected - i) * sizeof *client->expected);
        if (i == 0)
            client->oldest_since_ns = now_ns;
        return true;
    }
    return false;
}

/* UINT64_MAX = never: sums do not wrap, a caller may hand in any limit. */
static uint64_t later (uint64_t from_ns, uint64_t by_ns)
{
    return by_ns > UINT64_MAX - from_ns ? UINT64_MAX : from_ns + by_ns;
}

static uint64_t oldest_until_ns (const pxi_device_client *client)
{
    return client->n_expected ? later (client->oldest_since_ns, client->expected[0].limit_ns)
                              : UINT64_MAX;
}

static uint64_t idle_until_ns (const pxi_device_client *client)
{
    return client->n_expected || client->has_storages ? UINT64_MAX
                                                      : later (client->used_ns, PXI_DEVICE_IDLE_NS);
}

uint64_t pxi_device_wake_ns (const pxi_device_client *client)
{
    switch (client->state) {
    case PXI_DEVICE_OFF:
        return client->rests ? UINT64_MAX : 0;
    case PXI_DEVICE_STARTING:
        return client->starting_until_ns;
    case PXI_DEVICE_READY:
        return pxi_min (oldest_until_ns (client), idle_until_ns (client));
    case PXI_DEVICE_QUARANTINED:
    case PXI_DEVICE_ABSENT:
        return client->quarantined_until_ns;
    default:
        return UINT64_MAX;
    }
}

/* ---- sending --------------------------------------------------------------------------------- */

static void kill_helper (pxi_device_client *client)
{
    pxi_child_signal (&client->process.child, SIGKILL);
    client->state = PXI_DEVICE_ENDING;
}

bool pxi_device_request (pxi_device_client *client, const pxi_device_message *message, int memory)
{
    if (pxi_device_send (client->process.fd, message, memory))
        return true;
    kill_helper (client); /* dead already, or it does not read */
    return false;
}

static bool send_program (pxi_device_client *client, pxi_device_code *code, uint64_t now_ns)
{
    code->used = ++client->uses;
    if (code->helper == client->helper &&
        !(code->failed && now_ns - code->built_ns >= PXI_BACKOFF_MAX_NS))
        return true;
    pxi_device_message message;
    pxi_device_message_init (&message, PXI_DEVICE_MSG_FORGET, code->id);
    if (code->helper == client->helper && !pxi_device_request (client, &message, -1))
        return false;
    pxi_device_message_init (&message, PXI_DEVICE_MSG_BUILD, code->id);
    message.size = code->source_size;
    message.line = code->line;
    message.is_open = code->scope != 0;
    message.job = code->scope;
    for (uint32_t i = 0; i < PXI_DEVICE_WORDS; i++)
        pxi_device_message_add (&message, code->words[i]);
    if (!pxi_device_request (client, &message, code->source.fd))
        return false;
    code->helper = client->helper;
    code->built_ns = now_ns;
    code->failed = false;
    expect (client, PXI_DEVICE_MSG_BUILD, code->id, client->config.build_ns, now_ns);
    return true;
}

static bool send_kept (pxi_device_client *client, const pxi_device_run_spec *run, uint64_t now_ns)
{
    for (uint32_t i = 0; i < run->n_args; i++) {
        if (run->args[i].kind != PXI_DEVICE_ARG_KEPT)
            continue;
        pxi_device_kept *kept = pxi_device_kept_find (client, run->args[i].kept);
        PXI_ASSERT (kept != NULL);
        if (kept->helper == client->helper)
            continue;
        pxi_device_message message;
        pxi_device_message_init (&message, PXI_DEVICE_MSG_KEEP, kept->id);
        message.size = kept->memory.size;
        if (!pxi_device_request (client, &message, kept->memory.fd))
            return false;
        kept->helper = client->helper;
        kept->err = PX_OK;
        expect (client, PXI_DEVICE_MSG_KEEP, kept->id, run->limit_ns, now_ns);
    }
    return true;
}

/* The memory's size is told only where it goes along. */
static bool send_run (pxi_device_client *client, pxi_device_place *place, uint64_t now_ns)
{
    const pxi_device_run_spec *run = &place->run;
    bool memory_is_new = place->helper != client->helper;
    pxi_device_message message;
    pxi_device_message_init (&message, PXI_DEVICE_MSG_RUN, place->id);
    message.program = run->program;
    message.slot = (uint32_t)(place - client->places);
    message.size = memory_is_new ? place->memory.size : 0;
    message.n_items = run->n_items;
    message.verifies = run->verifies;
    message.is_step = run->is_step;
    message.job = run->job;
    message.n_args = run->n_args;
    memcpy (message.args, run->args, run->n_args * sizeof *run->args);
    if (!pxi_device_request (client, &message, memory_is_new ? place->memory.fd : -1))
        return false;
    place->helper = client->helper;
    place->state = PXI_DEVICE_SLOT_SENT;
    place->text[0] = '\0';
    expect (client, PXI_DEVICE_MSG_RUN, place->id, run->limit_ns, now_ns);
    return true;
}

static pxi_device_place *oldest_in (pxi_device_client *client, pxi_device_slot_state state)
{
    pxi_device_place *oldest = NULL;
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        pxi_device_place *place = &client->places[i];
        if (place->state == state && (!oldest || place->id < oldest->id))
            oldest = place;
    }
    return oldest;
}

/* Return whether the helper has a chunk of another program than `code`; with `only_suspects`, of a suspect one. */
static bool has_other (pxi_device_client *client, const pxi_device_code *code, bool only_suspects)
{
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        const pxi_device_place *place = &client->places[i];
        if (place->state == PXI_DEVICE_SLOT_SENT && place->run.program &&
            place->run.program != code->id &&
            (!only_suspects || pxi_device_code_find (client, place->run.program)->is_suspect))
            return true;
    }
    return false;
}

/* Send the keys of released storages, one message at a time: a busy helper reads none, and its socket is small. */
static void send_released (pxi_device_client *client, uint64_t now_ns)
{
    const size_t n = pxi_min (client->n_released, PXI_DEVICE_TEXT_SIZE / sizeof (uint64_t) - 1);
    pxi_device_message message;
    for (uint32_t i = 0; i < client->n_expected; i++) {
        if (client->expected[i].kind == PXI_DEVICE_MSG_RELEASE)
            return;
    }
    client->n_released -= n;
    pxi_device_message_init (&message, PXI_DEVICE_MSG_RELEASE, ++client->ids);
    message.text_size = (uint32_t)(n * sizeof (uint64_t));
    memcpy (message.text, client->released + client->n_released, message.text_size);
    pxi_device_message_add (&message, "");
    if (pxi_device_request (client, &message, -1))
        expect (client, PXI_DEVICE_MSG_RELEASE, message.id, client->config.start_ns, now_ns);
}

/* Chunks wait for the release of storages, whose memory they may need. */
static void send_waiting (pxi_device_client *client, uint64_t now_ns)
{
    pxi_device_place *place;
    if (client->state == PXI_DEVICE_READY && client->n_released)
        send_released (client, now_ns);
    while (client->state == PXI_DEVICE_READY && !client->n_released &&
           (place = oldest_in (client, PXI_DEVICE_SLOT_WAITING))) {
        pxi_device_code *code =
            place->run.program ? pxi_device_code_find (client, place->run.program) : NULL;
        PXI_ASSERT (code != NULL || place->run.is_step);
        if (code &&
            (has_other (client, code, !code->is_suspect) || !send_program (client, code, now_ns)))
            return;
        if (!send_kept (client, &place->run, now_ns) || !send_run (client, place, now_ns))
            return;
    }
}

/* ---- running --------------------------------------------------------------------------------- */

static bool arg_is_valid (pxi_device_client *client, const pxi_device_place *place,
                          const pxi_device_arg *arg)
{
    switch (arg->kind) {
    case PXI_DEVICE_ARG_IN:
    case PXI_DEVICE_ARG_OUT:
        return arg->offset % PXI_DEVICE_ALIGNMENT == 0 && arg->offset <= place->memory.size &&
               arg->size <= place->memory.size - arg->offset;
    case PXI_DEVICE_ARG_KEPT:
        return arg->kept && pxi_device_kept_find (client, arg->kept);
    case PXI_DEVICE_ARG_VALUE:
        return arg->value_size > 0 && arg->value_size <= PXI_DEVICE_VALUE_SIZE;
    default:
        return false;
    }
}

px_err pxi_device_run (pxi_device_client *client, uint32_t slot, const pxi_device_run_spec *run,
                       uint64_t now_ns)
{
    PXI_ASSERT (slot < PXI_DEVICE_SLOTS);
    pxi_device_place *place = &client->places[slot];
    PXI_ASSERT (place->state == PXI_DEVICE_SLOT_FILLING);
    if (run->n_args > PXI_DEVICE_ARGS_MAX || !run->n_items ||
        (run->program ? !pxi_device_code_find (client, run->program) : !run->is_step))
        return PX_EINVAL;
    for (uint32_t i = 0; i < run->n_args; i++) {
        if (!arg_is_valid (client, place, &run->args[i]))
            return PX_EINVAL;
    }
    place->run = *run;
    place->id = ++client->ids;
    place->is_repeated = false;
    client->rests = false;
    place->state = PXI_DEVICE_SLOT_WAITING;
    if (client->state == PXI_DEVICE_ABSENT || client->state == PXI_DEVICE_QUARANTINED)
        pxi_device_end (client, place,
                        client->state == PXI_DEVICE_ABSENT ? PX_ENOMODULE : PX_ESTATE,
                        client->reason);
    else
        send_waiting (client, now_ns);
    return PX_OK;
}

/* ---- answers --------------------------------------------------------------------------------- */

/* Leave the device alone for a time that doubles. */
static void suspend (pxi_device_client *client, pxi_device_state state, uint64_t now_ns)
{
    client->state = state;
    client->quarantined_until_ns = later (now_ns, client->quarantine_ns);
    if (client->quarantine_ns / QUARANTINE_GROWTH < client->config.quarantine_ns)
        client->quarantine_ns = later (client->quarantine_ns, client->quarantine_ns);
}

static bool on_ready (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    if (client->state != PXI_DEVICE_STARTING)
        return client->state == PXI_DEVICE_ENDING;
    client->info = message->info;
    client->info.name[PXI_DEVICE_NAME_SIZE - 1] = '\0';
    client->info.platform[PXI_DEVICE_NAME_SIZE - 1] = '\0';
    client->state = PXI_DEVICE_READY;
    client->was_ready = true;
    client->absent_since_ns = 0;
    return true;
}

static bool on_refused (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    if (client->state != PXI_DEVICE_STARTING)
        return false;
    snprintf (client->reason, sizeof client->reason, "%.*s", PX_WHY_SIZE - 1, message->text);
    client->absent_since_ns = client->absent_since_ns ? client->absent_since_ns : now_ns;
    suspend (client, PXI_DEVICE_ABSENT, now_ns);
    if (client->used_ns) /* a reset takes seconds, and so may another program's turn */
        client->quarantined_until_ns = pxi_min (
            client->quarantined_until_ns, now_ns + SECOND + (now_ns - client->absent_since_ns) / 4);
    end_waiting (client, PX_ENOMODULE);
    return true;
}

static bool on_built (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    if (!answered (client, PXI_DEVICE_MSG_BUILD, message->id, now_ns))
        return false;
    pxi_device_code *code = pxi_device_code_find (client, message->id);
    if (code)
        code->failed = message->err != PX_OK;
    return true;
}

static bool on_kept (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    if (!answered (client, PXI_DEVICE_MSG_KEEP, message->id, now_ns))
        return false;
    pxi_device_kept *kept = pxi_device_kept_find (client, message->id);
    if (kept && message->err != PX_OK) {
        kept->err = message->err;
        snprintf (kept->text, sizeof kept->text, "%.*s", (int)sizeof kept->text - 1, message->text);
    }
    return true;
}

/* Return the shared input that made the device refuse a chunk; NULL = none did. */
static const pxi_device_kept *kept_that_failed (pxi_device_client *client,
                                                const pxi_device_run_spec *run)
{
    for (uint32_t i = 0; i < run->n_args; i++) {
        const pxi_device_kept *kept = run->args[i].kind == PXI_DEVICE_ARG_KEPT
                                          ? pxi_device_kept_find (client, run->args[i].kept)
                                          : NULL;
        if (kept && kept->err != PX_OK)
            return kept;
    }
    return NULL;
}

static void end_ran (pxi_device_client *client, pxi_device_place *place,
                     const pxi_device_message *message)
{
    const pxi_device_kept *cause =
        message->err != PX_OK ? kept_that_failed (client, &place->run) : NULL;
    pxi_device_end (client, place, cause ? cause->err : (px_err)message->err,
                    cause ? cause->text : message->text);
    const pxi_device_code *code = pxi_device_code_find (client, place->run.program);
    place->completion.program_failed = code && code->failed;
    place->completion.first = message->first;
    place->completion.total_ns = message->total_ns;
    place->completion.kernel_ns = message->kernel_ns;
    place->completion.check_ns = message->check_ns;
    place->completion.printed = place->printed;
    place->completion.printed_size = place->printed_size;
    if (message->err == PX_OK) {
        client->failures = 0;
        client->quarantine_ns = client->config.quarantine_ns;
    }
}

static bool on_ran (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    if (!answered (client, PXI_DEVICE_MSG_RUN, message->id, now_ns))
        return false;
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        pxi_device_place *place = &client->places[i];
        if (place->state == PXI_DEVICE_SLOT_SENT && place->id == message->id) {
            end_ran (client, place, message);
            return true;
        }
    }
    return false;
}

static bool on_released (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    return answered (client, PXI_DEVICE_MSG_RELEASE, message->id, now_ns);
}

static bool on_printed (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS && message->text_size; i++) {
        pxi_device_place *place = &client->places[i];
        if (place->state != PXI_DEVICE_SLOT_SENT || place->id != message->id ||
            place->printed_size > PXI_DEVICE_PRINTED_MAX)
            continue;
        char *printed = realloc (place->printed, place->printed_size + message->text_size);
        if (printed) {
            place->printed = printed;
            memcpy (printed + place->printed_size, message->text, message->text_size);
            place->printed_size += message->text_size - 1;
        }
        return true;
    }
    return false;
}

static bool on_running (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    pxi_device_expected *oldest = &client->expected[0];
    if (client->n_expected && oldest->kind == PXI_DEVICE_MSG_RUN && oldest->id == message->id) {
        client->oldest_since_ns = now_ns;
        oldest->limit_ns =
            oldest->limit_ns < message->total_ns ? message->total_ns : oldest->limit_ns;
    }
    for (pxi_device_place *place = client->places; place < client->places + PXI_DEVICE_SLOTS;
         place++) {
        if (place->state == PXI_DEVICE_SLOT_SENT && place->id == message->id && message->text_size)
            snprintf (place->text, sizeof place->text, ": %.250s", message->text);
    }
    return true;
}

/* False: no helper of this build says such a thing now. */
static bool on_message (pxi_device_client *client, pxi_device_message *message, uint64_t now_ns)
{
    static bool (*const handlers[]) (pxi_device_client *, pxi_device_message *, uint64_t) = {
        [PXI_DEVICE_MSG_READY] = on_ready,     [PXI_DEVICE_MSG_REFUSED] = on_refused,
        [PXI_DEVICE_MSG_BUILT] = on_built,     [PXI_DEVICE_MSG_KEPT] = on_kept,
        [PXI_DEVICE_MSG_RAN] = on_ran,         [PXI_DEVICE_MSG_RELEASED] = on_released,
        [PXI_DEVICE_MSG_PRINTED] = on_printed, [PXI_DEVICE_MSG_RUNNING] = on_running};
    bool is_answer = message->kind < sizeof handlers / sizeof *handlers && handlers[message->kind];
    if (client->was_ready || message->kind == PXI_DEVICE_MSG_READY)
        client->used_ns = now_ns;
    return is_answer && handlers[message->kind](client, message, now_ns);
}

static void receive (pxi_device_client *client, uint64_t now_ns)
{
    pxi_device_message message;
    pxi_device_receipt receipt = PXI_DEVICE_RECEIVED;
    while (receipt == PXI_DEVICE_RECEIVED) {
        int memory = -1;
        receipt = pxi_device_receive (client->process.fd, &message, &memory);
        pxi_descriptor_close (memory);
        if (receipt == PXI_DEVICE_RECEIVED &&
            (memory >= 0 || !on_message (client, &message, now_ns)))
            receipt = PXI_DEVICE_NONSENSE;
    }
    if (receipt == PXI_DEVICE_NONSENSE) {
        snprintf (client->reason, sizeof client->reason,
                  "the OpenCL helper process (px_device) sent a malformed message: please report "
                  "this as a bug");
        client->reason_is_told = true;
    }
    /* After the end of the socket its death is next. */
    if (receipt != PXI_DEVICE_NOTHING && client->state != PXI_DEVICE_ABSENT)
        kill_helper (client);
}

/* ---- lives and deaths ------------------------------------------------------------------------ */

static bool watch (pxi_device_client *client, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    return epoll_ctl (client->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

static void start (pxi_device_client *client, uint64_t now_ns)
{
    pxi_device_program_config program = client->config.program;
    program.file = &client->file;
    if (pxi_device_process_start (&client->process, &program, (int32_t)client->config.device,
                                  client->reason) != PX_OK) {
        suspend (client, PXI_DEVICE_ABSENT, now_ns);
        end_waiting (client, PX_ENOMODULE);
        return;
    }
    client->helper++;
    client->n_expected = 0;
    client->timed_out = 0;
    client->was_ready = client->reason_is_told = client->is_dismissed = false;
    client->state = PXI_DEVICE_STARTING;
    client->starting_until_ns = later (now_ns, client->config.start_ns);
    if (!watch (client, client->process.fd) || !watch (client, client->process.child.fd))
        kill_helper (client);
}

/* Return whether the helper takes no other request until this chunk has ended, as with a launch or a step. */
static bool runs_alone (pxi_device_client *client, const pxi_device_place *place)
{
    return place->run.is_step ||
           *pxi_device_code_find (client, place->run.program)->words[PXI_WORD_PRELUDE];
}

/* Keep the chunks that a dead helper had not begun for the next one. They may be those of another job, which the crash
 * must not cost a try. A helper that has reported the cause of its end has not begun the oldest, either. That one is
 * repeated only once, since its build may be the cause. */
static void keep_unbegun (pxi_device_client *client, int code)
{
    const pxi_device_place *oldest = oldest_in (client, PXI_DEVICE_SLOT_SENT);
    if (!oldest || !runs_alone (client, oldest))
        return;
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        pxi_device_place *place = &client->places[i];
        const bool is_late = client->timed_out && pxi_device_uses (place, client->timed_out);
        const bool has_begun =
            place == oldest && (code != PXI_DEVICE_EXIT_FAILED || place->is_repeated);
        if (place->state != PXI_DEVICE_SLOT_SENT || has_begun || is_late)
            continue;
        place->state = PXI_DEVICE_SLOT_WAITING;
        place->is_repeated = true;
    }
}

/* End the chunks of a helper that has died, and return whether it had any. If they are of several kernels, none is
 * blamed for a crash: each of these kernels runs alone from now on, so that the next crash shows which one it is. */
static bool settle (pxi_device_client *client, int code)
{
    char text[2 * PX_WHY_SIZE];
    bool had_chunks = false, is_mixed = false;
    uint64_t late = client->timed_out;
    for (uint32_t i = 0; i < PXI_DEVICE_SLOTS; i++) {
        pxi_device_place *place = &client->places[i];
        if (place->state != PXI_DEVICE_SLOT_SENT)
            continue;
        if (!place->run.program) {
            pxi_device_end (client, place, PX_ELOST, client->reason);
            continue;
        }
        pxi_device_code *kernel = pxi_device_code_find (client, place->run.program);
        had_chunks = true;
        is_mixed |= has_other (client, kernel, false);
        kernel->is_suspect |= is_mixed;
        if (late && (place->id == late || pxi_device_uses (place, late))) {
            pxi_device_end (client, place, PX_ETIMEOUT, client->reason);
        } else if (late || is_mixed || code == PXI_DEVICE_EXIT_FAILED) {
            pxi_device_end (client, place, PX_ELOST,
                            "the OpenCL helper process (px_device) exited, perhaps because another "
                            "subtask crashed it");
        } else {
            snprintf (text, sizeof text, "%.350s, in kernel '%.100s'%.252s", client->reason,
                      kernel->words[PXI_WORD_KERNEL], place->text);
            pxi_device_end (client, place, PX_ECRASH, text);
        }
    }
    return had_chunks;
}

static void quarantine (pxi_device_client *client, uint64_t now_ns)
{
    char why[PX_WHY_SIZE];
    snprintf (why, sizeof why, "%s", client->reason);
    snprintf (client->reason, sizeof client->reason,
              "the device is quarantined (not used) for %llu s after %u failures in a row, most "
              "recently: %.400s",
              (unsigned long long)(client->quarantine_ns / SECOND), client->failures, why);
    suspend (client, PXI_DEVICE_QUARANTINED, now_ns);
    end_waiting (client, PX_ESTATE);
}

static void on_death (pxi_device_client *client, const char *how, int code, uint64_t now_ns)
{
    if (client->state == PXI_DEVICE_ABSENT)
        return; /* it had said why */
    if (client->is_dismissed) {
        client->state = PXI_DEVICE_OFF;
        return;
    }
    if (!client->timed_out && !client->reason_is_told)
        snprintf (client->reason, sizeof client->reason, "the OpenCL helper process died of %s%s",
                  how, client->was_ready ? "" : " before it was ready");
    keep_unbegun (client, code);
    bool is_of_kernel =
        settle (client, code) || (client->was_ready && code == PXI_DEVICE_EXIT_FAILED);
    client->n_expected = 0;
    client->timed_out = 0;
    client->state = PXI_DEVICE_OFF;
    if (!is_of_kernel && ++client->failures >= PXI_DEVICE_FAILURES_MAX)
        quarantine (client, now_ns);
}

static void check_limits (pxi_device_client *client, uint64_t now_ns)
{
    if (client->state == PXI_DEVICE_STARTING && now_ns >= client->starting_until_ns) {
        client->timed_out = UINT64_MAX; /* no chunk has this id */
        snprintf (
            client->reason, sizeof client->reason,
            "the OpenCL helper process was not ready within %llu ms: check the driver with clinfo",
            (unsigned long long)(client->config.start_ns / 1000000));
        kill_helper (client);
    } else if (client->state == PXI_DEVICE_READY && now_ns >= oldest_until_ns (client)) {
        const pxi_device_expected *oldest = &client->expected[0];
        client->timed_out = oldest->id;
        snprintf (client->reason, sizeof client->reason,
                  "%s took longer than %llu ms, and was stopped",
                  oldest->kind == PXI_DEVICE_MSG_BUILD  ? "the build of a kernel"
                  : oldest->kind == PXI_DEVICE_MSG_KEEP ? "the transfer of broadcast data"
                                                        : "running the kernel on a chunk",
                  (unsigned long long)(oldest->limit_ns / 1000000));
        kill_helper (client);
    } else if (client->state == PXI_DEVICE_READY && now_ns >= idle_until_ns (client) &&
               !oldest_in (client, PXI_DEVICE_SLOT_WAITING)) {
        client->is_dismissed = client->rests = true;
        client->reason[0] = '\0';
        kill_helper (client);
    }
}

void pxi_device_step (pxi_device_client *client, uint64_t now_ns)
{
    pxi_child_death death;
    if (client->process.child.pid) {
        bool died = pxi_child_has_died (&client->process.child); /* all that it said can be read */
        receive (client, now_ns);
        check_limits (client, now_ns);
        if (died && pxi_device_process_reap (&client->process, &death))
            on_death (client, death.text, death.code, now_ns);
    }
    if ((client->state == PXI_DEVICE_QUARANTINED || client->state == PXI_DEVICE_ABSENT) &&
        now_ns >= client->quarantined_until_ns) {
        pxi_device_process_end (&client->process); /* a helper that has refused, and not exited */
        client->state = PXI_DEVICE_OFF;
    }
    if (client->state == PXI_DEVICE_OFF && !client->rests)
        start (client, now_ns);
    send_waiting (client, now_ns);
}
