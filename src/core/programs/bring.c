/* Getting programs: a peer that is asked for a task whose program it lacks gets the file, and then helps.
 *
 * The peer answers the probe by BUSY, which names the program, and keeps the master's reservation. It asks for the file
 * once, whoever waits: first the master that sent the probe. The file comes in parts, of which a few are on their way
 * at once; the first one tells its size. If the peer that was asked refuses, or nothing comes in time, another one is
 * asked for the parts that are missing: a master that waits, or a peer whose record names the program. The patience
 * lasts while bytes arrive, and grows with each question in vain. When the file is here, the driver finds out whether
 * it is what was asked for, and whether it runs. If it does, the reservations become ordinary ones, so that each free
 * slot is offered at once. If not, the masters get CANNOT, and so does every probe within a long pause, because the
 * same file fails for the same reason.
 *
 * Peers of one user on one host have the same files. So if another one is getting the program, this peer looks now and
 * then whether it is there, and asks for it itself only if the other one gets no further.
 *
 * Tasks may want a file that one peer has offered (peerexec/file.h). It comes in the same way, but only that peer is
 * asked, also while it is silent for a moment, and nothing is tried at the end. PXI_FILES_MAX files come at once, the
 * others wait for their turn.
 *
 * The own record names the modules that came last. A list beside it has the others, so a peer that gets programs always
 * knows which ones it has.
 *
 * Invariants: each program that is being brought has one entry, and none if it is here; there are at most
 * PXI_BRINGS_MAX entries; each reservation in them keeps its master known. */
#include <string.h>

#include "core/data/relay.h"
#include "core/lease.h"
#include "core/members/view.h"
#include "core/pick.h"
#include "core/programs/programs.h"
#include "core/state.h"
#include "core/unable.h"
#include "core/worker.h"

/* an executor that has not reported by then counts as failed */
#define TRIED_WITHIN_NS (60 * PXI_SECOND)
/* until a master without a reservation should ask again */
#define AGAIN_NS (250 * PXI_MS)
#define UNABLE_NS (30 * PXI_SECOND)
#define UNHAD_NS PXI_SECOND /* nobody has sent it: messages may have been lost */
#define HOST_BUSY_NS PXI_SECOND
#define LOOK_NS (10 * PXI_MS) /* between two looks at what another peer of this host gets */

/* ---- what is here --------------------------------------------------------------------------- */

static uint32_t place_of (const uint64_t *modules, uint32_t n, uint64_t module)
{
    uint32_t at = 0;
    while (at < n && modules[at] != module)
        at++;
    return at;
}

static uint32_t n_unrecorded (const pxi_core *core)
{
    return pxi_min (core->programs->n_more, PXI_PROGRAMS_MAX);
}

bool pxi_bring_has (const pxi_core *core, uint64_t module)
{
    uint32_t n = core->self.n_modules, n_more = n_unrecorded (core);
    return place_of (core->self.modules, n, module) < n ||
           place_of (core->programs->more_modules, n_more, module) < n_more;
}

/* If there is no room, the oldest one is forgotten: it would be brought again. */
static void note_unrecorded (pxi_core *core, uint64_t module)
{
    core->programs->more_modules[core->programs->n_more++ % PXI_PROGRAMS_MAX] = module;
    core->self.flags |= PXI_PEER_MORE_MODULES;
}

/* In a full record, a new module replaces the oldest of those that have come since the start. */
static void note_module (pxi_core *core, uint64_t module)
{
    uint32_t n_first = core->config.self.n_modules;
    if (pxi_bring_has (core, module))
        return;
    if (core->self.n_modules < PXI_PEER_MODULES_MAX) {
        core->self.modules[core->self.n_modules++] = module;
    } else if (n_first == PXI_PEER_MODULES_MAX) {
        note_unrecorded (core, module);
    } else {
        uint32_t at = n_first + core->programs->n_recorded++ % (PXI_PEER_MODULES_MAX - n_first);
        note_unrecorded (core, core->self.modules[at]);
        core->self.modules[at] = module;
    }
}

static void forget_module (pxi_core *core, uint64_t module)
{
    uint32_t n = core->self.n_modules, n_more = n_unrecorded (core);
    uint32_t at = place_of (core->self.modules, n, module);
    if (at < n)
        core->self.modules[at] = core->self.modules[--core->self.n_modules];
    at = place_of (core->programs->more_modules, n_more, module);
    if (at < n_more)
        core->programs->more_modules[at] = 0;
}

/* ---- entries -------------------------------------------------------------------------------- */

static pxi_program *find (const pxi_core *core, uint64_t module)
{
    PXI_LIST_EACH_OF (pxi_program, program, in_core, &core->programs->all) {
        if (program->module == module)
            return program;
    }
    return NULL;
}

/* With the first parts, which tell the size of the file. There may be fewer. */
static void begin_anew (const pxi_core *core, pxi_program *program)
{
    program->file_bytes = program->next = 0;
    for (program->n_missing = 0; program->n_missing < PXI_PARTS_MAX;
         program->next += core->config.part_bytes)
        program->missing[program->n_missing++] = program->next;
}

/* A program, or with `offered` a file. */
static pxi_program *program_new (pxi_core *core, uint64_t module, uint64_t offered)
{
    pxi_program *program = offered || core->programs->n < PXI_BRINGS_MAX
                               ? pxi_core_alloc (core, sizeof *program)
                               : NULL;
    if (!program)
        return NULL;
    program->module = module;
    program->offered = offered;
    begin_anew (core, program);
    pxi_list_add_last (&core->programs->all, &program->in_core);
    core->programs->n += !offered;
    return program;
}

/* Take a reservation out. The caller unpins its master. */
static pxi_peer *take_waiting (pxi_core *core, pxi_program *program, uint32_t at)
{
    PXI_ASSERT (at < program->n_waiting);
    pxi_peer *master = pxi_view_find (core, program->waiting[at].peer);
    PXI_ASSERT (master && master->n_reservations);
    program->n_waiting--;
    memmove (&program->waiting[at], &program->waiting[at + 1],
             (program->n_waiting - at) * sizeof program->waiting[0]);
    master->n_reservations--;
    master->pins++;
    return master;
}

/* The driver is told that no more parts come, if it expects any. */
static void tell_end (pxi_core *core, const pxi_program *program)
{
    if (!program->asked && !program->err)
        return;
    ACT (core, PXI_DO_PROGRAM, .module = program->module, .err = program->err);
}

static void program_free (pxi_core *core, pxi_program *program)
{
    tell_end (core, program);
    while (program->n_waiting)
        pxi_view_unpin (core, take_waiting (core, program, 0));
    pxi_timer_clear (core, &program->timer);
    pxi_list_remove (&program->in_core);
    core->programs->n -= !program->offered;
    pxi_core_release (core, program, sizeof *program);
}

static void drop_lapsed (pxi_core *core, pxi_program *program)
{
    for (uint32_t i = program->n_waiting; i-- > 0;) {
        if (program->waiting[i].until_ns <= core->now_ns)
            pxi_view_unpin (core, take_waiting (core, program, i));
    }
}

static void drop_master (pxi_core *core, pxi_program *program, const pxi_peer *master)
{
    for (uint32_t i = program->n_waiting; i-- > 0;) {
        if (program->waiting[i].peer == master->record.id)
            pxi_view_unpin (core, take_waiting (core, program, i));
    }
}

/* Keep the master's reservation, or renew it. False: there is no room. */
static bool wait_for (pxi_core *core, pxi_program *program, pxi_peer *master,
                      const pxi_probe_message *probe)
{
    uint32_t at = 0;
    drop_lapsed (core, program);
    while (at < program->n_waiting && (program->waiting[at].peer != master->record.id ||
                                       !pxi_same_job (program->waiting[at].job, probe->job)))
        at++;
    if (at == PXI_BRING_WAITING_MAX || !core->config.reservations)
        return false;
    if (at == program->n_waiting) {
        program->n_waiting++;
        master->n_reservations++;
    }
    program->waiting[at] = pxi_lease_reservation (core, master, probe);
    return true;
}

static void part_lost (pxi_core *core, void *owner);

/* The next file that waits for its turn is asked for by its timer, since callers go through the list. */
static void let_next_begin (pxi_core *core)
{
    uint32_t n_come = 0;
    PXI_LIST_EACH_OF (pxi_program, file, in_core, &core->programs->all) {
        if (file->offered && n_come++ < PXI_FILES_MAX && !file->asked &&
            !pxi_timer_is_set (&file->timer))
            pxi_timer_set (core, &file->timer, part_lost, file, core->now_ns);
    }
}

/* ---- asking for the file -------------------------------------------------------------------- */

static bool may_have (const pxi_program *program, const pxi_peer *peer)
{
    return !peer->unresponsive && peer->record.id != program->asked && peer->is_trusted;
}

/* Return the next peer to ask: a master that waits for the program, one whose record names it, or else the same one
 * again. NULL = none is there. */
static pxi_peer *whom_to_ask (pxi_core *core, const pxi_program *program)
{
    bool any = !program->offered;
    for (uint32_t i = 0; i < program->n_waiting; i++) {
        pxi_peer *master = pxi_view_find (core, program->waiting[i].peer);
        if (may_have (program, master))
            return master;
    }
    uint32_t from = core->n_view && any ? (uint32_t)pxi_prng_below (&core->prng, core->n_view) : 0;
    for (uint32_t i = 0; i < core->n_view && any; i++) {
        pxi_peer *peer = core->view[(from + i) % core->n_view];
        if (may_have (program, peer) && pxi_pick_names (peer, program->module))
            return peer;
    }
    pxi_peer *same = pxi_view_find (core, program->offered ? program->offered : program->asked);
    bool may_answer = same && (program->offered || !same->unresponsive);
    return may_answer && same->is_trusted ? same : NULL;
}

/* Return how long to wait until a part begins to arrive. Its sender may have to read it from a slow disk first, and
 * also sends others. */
static uint64_t patience_ns (const pxi_core *core, const pxi_peer *peer)
{
    uint64_t trip_ns = 2 * pxi_view_patience_ns (core, peer), least_ns = core->config.detect_ns / 2;
    return pxi_max (trip_ns, least_ns);
}

static void ask_for (pxi_core *core, const pxi_program *program, const pxi_peer *peer,
                     uint64_t offset, bool alone)
{
    const pxi_message request = {.kind = PXI_BRING,
                                 .part = {.module = program->module,
                                          .offset = offset,
                                          .alone = alone,
                                          .file_bytes = program->relayed_bytes}};
    pxi_relay_request (
        core, peer, &request,
        pxi_min (pxi_above (program->relayed_bytes, offset), core->config.part_bytes));
}

static void ask_for_missing (pxi_core *core, const pxi_program *program, const pxi_peer *peer,
                             bool alone)
{
    for (uint32_t i = 0; i < program->n_missing; i++)
        ask_for (core, program, peer, program->missing[i], alone);
}

/* Return the peer that was asked; NULL = it has gone, or has restarted. */
static const pxi_peer *who_is_asked (pxi_core *core, const pxi_program *program)
{
    const pxi_peer *peer = pxi_view_find (core, program->asked);
    return peer && peer->is_trusted ? peer : NULL;
}

/* Ask for the parts that were not asked for yet. If no peer is there now, the timer finds one at once. */
static void ask_for_more (pxi_core *core, pxi_program *program)
{
    const pxi_peer *peer = who_is_asked (core, program);
    const uint32_t n_max =
        pxi_relay_is_possible (core, peer,
                               pxi_min (program->relayed_bytes, core->config.part_bytes))
            ? PXI_RELAYED_PARTS_MAX
            : PXI_PARTS_MAX;
    while (peer && program->n_missing < n_max && program->next < program->file_bytes) {
        ask_for (core, program, peer, program->next, false);
        program->missing[program->n_missing++] = program->next;
        program->next += core->config.part_bytes;
    }
    pxi_timer_set (core, &program->timer, part_lost, program,
                   core->now_ns + (peer ? program->n_asked * patience_ns (core, peer) : 0));
}

static void ask (pxi_core *core, pxi_program *program, const pxi_peer *peer)
{
    const char *why = program->file_bytes ? "comes no further"
                      : program->n_asked  ? "has not come"
                                          : "not here";
    SAY (core, "%s %s -> %s asked for %s", program->offered ? "file" : "program", why,
         pxi_core_name (peer), program->file_bytes ? "the rest" : "it");
    program->asked = peer->record.id;
    program->asked_ns = core->now_ns;
    program->n_asked++;
    program->near_ns = 0;
    if (PXI_MUTANT (BRING_ANEW) || PXI_MUTANT (BRING_FOR_EACH))
        begin_anew (core, program);
    ask_for_missing (core, program, peer, false);
    ask_for_more (core, program);
}

static void tell_cannot (pxi_core *core, const pxi_program *program, uint32_t err,
                         uint64_t pause_ns)
{
    for (uint32_t i = 0; i < program->n_waiting; i++) {
        const pxi_peer *master = pxi_view_find (core, program->waiting[i].peer);
        const pxi_probe_message probe = {.id = program->waiting[i].probe,
                                         .module = program->module};
        pxi_worker_cannot (core, master, &probe, err, pause_ns);
    }
}

static void give_up (pxi_core *core, pxi_program *program, uint32_t err)
{
    bool was_file = program->offered != 0;
    program->err = was_file && !PXI_MUTANT (FILE_GIVEN_UP) ? err : 0;
    program->asked = PXI_MUTANT (FILE_GIVEN_UP) ? 0 : program->asked;
    program_free (core, program);
    if (was_file)
        let_next_begin (core);
}

/* Ask another peer, if some reservation still waits. `refused`: the peer that was asked will not send the file;
 * otherwise it has not. */
static void ask_again (pxi_core *core, pxi_program *program, bool refused)
{
    drop_lapsed (core, program);
    bool more = (program->n_waiting || program->offered) && program->n_asked < PXI_FETCHES_MAX;
    const pxi_peer *peer = more ? whom_to_ask (core, program) : NULL;
    if (peer && !(refused && peer->record.id == program->asked)) {
        ask (core, program, peer);
        return;
    }
    SAY (core, "nobody sends the %s -> given up", program->offered ? "file" : "program");
    tell_cannot (core, program, PX_ENOMODULE, refused ? UNABLE_NS : UNHAD_NS);
    give_up (core, program, refused ? PX_ESTALE : PX_ELOST);
}

static void answer_busy (pxi_core *core, const pxi_peer *to, const pxi_probe_message *probe,
                         bool reserved)
{
    SEND (core, to, PXI_BUSY,
          .busy = {.probe = probe->id,
                   .coming_module = probe->module,
                   .is_reserved = reserved,
                   .retry_ns = core->host_busy ? HOST_BUSY_NS : AGAIN_NS});
    SAY (core, "probe from %s for a program that is not here -> busy%s", pxi_core_name (to),
         reserved ? ", reserved" : "");
}

/* True if this peer gets programs, and the other one sends them. */
static bool may_bring (const pxi_core *core, const pxi_peer *from)
{
    return (core->self.flags & PXI_PEER_PROGRAMS) && !core->draining && from->is_trusted;
}

/* The master has not heard of this peer's programs yet: it took an offer for work that needs another one. */
bool pxi_bring_dispatched (pxi_core *core, pxi_peer *from, uint64_t module)
{
    if (!may_bring (core, from) || pxi_unable_now (core, module))
        return false;
    from->missing_module = module;
    pxi_program *program = find (core, module) ? NULL : program_new (core, module, 0);
    if (program)
        ask (core, program, from);
    return true;
}

bool pxi_bring_asked (pxi_core *core, pxi_peer *from, const pxi_probe_message *probe)
{
    if (!may_bring (core, from) || probe->for_device)
        return false;
    from->missing_module = probe->module;
    const pxi_unable *unable = pxi_unable_now (core, probe->module);
    if (unable) {
        pxi_worker_cannot (core, from, probe, unable->err, unable->until_ns - core->now_ns);
        return true;
    }
    pxi_program *program = core->host_busy ? NULL : find (core, probe->module);
    bool is_new = !program && !core->host_busy;
    program = is_new ? program_new (core, probe->module, 0) : program;
    answer_busy (core, from, probe,
                 program && probe->reserve && wait_for (core, program, from, probe));
    if (program && (is_new || PXI_MUTANT (BRING_FOR_EACH)))
        ask (core, program, from);
    return true;
}

/* ---- it comes, or not ----------------------------------------------------------------------- */

static bool is_awaited (const pxi_program *program)
{
    return program && program->asked;
}

/* Return the place of the part among those that are missing; n_missing = it is none of them. */
static uint32_t place_of_part (const pxi_program *program, const pxi_part_message *part)
{
    bool fits = !program->file_bytes || program->file_bytes == part->file_bytes;
    uint32_t at = fits ? 0 : program->n_missing;
    while (at < program->n_missing && program->missing[at] != part->offset)
        at++;
    return at;
}

bool pxi_core_awaits_part (const pxi_core *core, const pxi_part_message *message)
{
    const pxi_program *program = find (core, message->module);
    return is_awaited (program) && place_of_part (program, message) < program->n_missing;
}

bool pxi_core_asks_again (const pxi_core *core, uint64_t module)
{
    const pxi_program *program = find (core, module);
    return is_awaited (program) && program->n_asked > 1;
}

static uint64_t here_bytes (const pxi_program *program)
{
    uint64_t least = pxi_min (program->next, program->file_bytes);
    for (uint32_t i = 0; i < program->n_missing; i++)
        least = pxi_min (program->missing[i], least);
    return least;
}

/* Note that a part has come. Parts behind the end of the file are not missing either. */
static void miss_no_more (pxi_program *program, const pxi_part_message *part)
{
    program->file_bytes = part->file_bytes;
    for (uint32_t i = program->n_missing; i-- > 0;) {
        if (program->missing[i] == part->offset || program->missing[i] >= program->file_bytes)
            program->missing[i] = program->missing[--program->n_missing];
    }
}

/* Answer the sender's probes again: its link is free for other peers while an executor starts here. */
static void tell_arrived (pxi_core *core, const pxi_program *program, const pxi_peer *sender)
{
    for (uint32_t i = 0; i < program->n_waiting; i++) {
        if (program->waiting[i].peer == sender->record.id)
            SEND (core, sender, PXI_BUSY,
                  .busy = {.probe = program->waiting[i].probe,
                           .coming_module = program->module,
                           .is_reserved = true});
    }
}

static void take_part (pxi_core *core, pxi_program *program, const pxi_peer *from,
                       const pxi_message *part)
{
    miss_no_more (program, &part->part);
    program->from = from->record.id;
    program->n_asked = 1 + program->n_bad;
    program->near_ns = 0;
    ask_for_more (core, program);
    pxi_action *action =
        ACT (core, PXI_DO_PROGRAM, .module = part->part.module, .blob = part->blob,
             .peer = from->record.id, .offset = part->part.offset,
             .file_bytes = part->part.file_bytes, .here_bytes = here_bytes (program));
    action->flag = action->here_bytes == program->file_bytes;
    if (!action->flag)
        return;
    program->asked = 0;
    if (program->offered) {
        SAY (core, "file from %s is here", pxi_core_name (from));
        give_up (core, program, PX_OK);
        return;
    }
    pxi_timer_set (core, &program->timer, part_lost, program, core->now_ns + TRIED_WITHIN_NS);
    tell_arrived (core, program, from);
    SAY (core, "program from %s -> tried", pxi_core_name (from));
}

void pxi_bring_program (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    pxi_program *program = find (core, message->part.module);
    if (message->has_bytes && message->blob && pxi_core_awaits_part (core, &message->part)) {
        take_part (core, program, from, message);
        return;
    }
    pxi_core_forget (core, message->blob);
    if (is_awaited (program) && !message->has_bytes && program->asked == from->record.id)
        ask_again (core, program, true);
}

/* The peer that sent the last part may have made it up, so we ask others first. */
void pxi_bring_bad (pxi_core *core, const pxi_event *event)
{
    pxi_program *program = find (core, event->module);
    if (!program || program->asked || program->offered)
        return;
    SAY (core, "program is another one than was asked for -> thrown away");
    begin_anew (core, program);
    program->asked = program->from;
    program->n_asked = ++program->n_bad;
    ask_again (core, program, false);
}

void pxi_bring_file (pxi_core *core, const pxi_event *event)
{
    pxi_program *file = find (core, event->module);
    if (event->flag && file && file->offered) {
        file->asked = 0; /* the driver knows */
        give_up (core, file, PX_OK);
    } else if (!event->flag && !file) {
        file = program_new (core, event->module, event->peer);
        if (file) {
            file->relayed_bytes = event->left_bytes;
            let_next_begin (core);
        } else {
            tell_end (core, &(pxi_program){.module = event->module, .err = PX_ENOMEM});
        }
    }
}

/* ---- what the driver finds out -------------------------------------------------------------- */

static void cannot_run (pxi_core *core, pxi_program *program, uint32_t err)
{
    pxi_unable_note (core, program->module, err, UNABLE_NS);
    const pxi_unable *unable = pxi_unable_now (core, program->module);
    tell_cannot (core, program, unable->err, unable->until_ns - core->now_ns);
    program_free (core, program);
}

static void can_run (pxi_core *core, pxi_program *program)
{
    drop_lapsed (core, program);
    if (!program->n_waiting) {
        core->volunteer_to = program->asked ? program->asked : program->from;
        pxi_worker_volunteer_soon (core, 1);
    }
    SAY (core, "program runs here -> %u who wait are due", program->n_waiting);
    while (program->n_waiting) {
        const pxi_reservation waiting = program->waiting[0];
        pxi_peer *master = take_waiting (core, program, 0);
        pxi_lease_keep (core, master, &waiting);
        pxi_view_unpin (core, master);
    }
    core->slots_pending = true;
    program_free (core, program);
}

void pxi_bring_module (pxi_core *core, const pxi_event *event)
{
    pxi_program *program = find (core, event->module);
    if (event->kind == PXI_EV_MODULE_GONE) {
        forget_module (core, event->module);
    } else if (!event->flag) {
        note_module (core, event->module);
        pxi_unable_forget (core, event->module, UINT64_MAX);
        if (program)
            can_run (core, program);
    } else if (program) {
        cannot_run (core, program, event->err);
    } else {
        pxi_unable_note (core, event->module, event->err, event->run_ns);
    }
}

/* No part has come in time. If the asked master has said nothing since, it would let a lease lapse, so drop its
 * reservations. */
static void has_not_come (pxi_core *core, pxi_program *program)
{
    pxi_peer *peer = pxi_view_find (core, program->asked);
    if (peer && (pxi_view_arrives (core, peer) || pxi_relay_delays (core, peer))) {
        pxi_timer_set (core, &program->timer, part_lost, program,
                       core->now_ns + core->config.detect_ns / 2);
        return;
    }
    if (peer && peer->heard_ns <= program->asked_ns && core->resumed_ns <= program->asked_ns) {
        peer->pins++;
        drop_master (core, program, peer);
        pxi_view_unpin (core, peer);
    }
    ask_again (core, program, false);
}

void pxi_bring_near (pxi_core *core, const pxi_event *event)
{
    pxi_program *program = find (core, event->module);
    if (!is_awaited (program))
        return;
    if (!program->near_ns)
        SAY (core, "another peer of this host gets the program -> waits for that");
    if (!program->near_ns || program->near_bytes != event->progress)
        program->near_ns = core->now_ns;
    program->near_bytes = event->progress;
    pxi_timer_set (core, &program->timer, part_lost, program, core->now_ns + LOOK_NS);
}

/* The driver looks whether the file is there before it sends the question. */
static void look_again (pxi_core *core, pxi_program *program)
{
    const pxi_peer *peer = who_is_asked (core, program);
    if (!peer) {
        ask_again (core, program, true);
        return;
    }
    bool moves = core->now_ns - program->near_ns < core->config.detect_ns;
    program->near_ns = moves ? program->near_ns : 0;
    ask_for_missing (core, program, peer, !moves);
    ask_for_more (core, program);
}

static void part_lost (pxi_core *core, void *owner)
{
    pxi_program *program = owner;
    if (!program->asked && program->offered)
        ask_again (core, program, false);
    else if (!program->asked)
        cannot_run (core, program, PX_ETIMEOUT);
    else if (program->near_ns)
        look_again (core, program);
    else if (!PXI_MUTANT (BRING_ONCE) && !(program->offered && PXI_MUTANT (FILE_ONCE)))
        has_not_come (core, program);
}

/* ---- who waits no longer -------------------------------------------------------------------- */

void pxi_bring_declined (pxi_core *core, const pxi_peer *master, uint64_t probe)
{
    PXI_LIST_EACH_OF (pxi_program, program, in_core, &core->programs->all) {
        for (uint32_t i = program->n_waiting; i-- > 0;) {
            if (program->waiting[i].peer == master->record.id && program->waiting[i].probe == probe)
                pxi_view_unpin (core, take_waiting (core, program, i));
        }
    }
}

void pxi_bring_forget_peer (pxi_core *core, const pxi_peer *peer)
{
    PXI_LIST_EACH_OF_SAFE (pxi_program, program, in_core, &core->programs->all) {
        drop_master (core, program, peer);
        if (program->offered == peer->record.id)
            give_up (core, program, PX_ELOST);
        else if (program->asked == peer->record.id)
            ask_again (core, program, true);
    }
}

void pxi_bring_end (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_program, program, in_core, &core->programs->all) {
        if (!program->offered) /* tasks that have begun may still need their files */
            program_free (core, program);
    }
}

bool pxi_bring_is_wasted (const pxi_core *core, const pxi_peer *master)
{
    return master->needs_more ||
           (master->missing_module && !pxi_worker_can (core, master->missing_module));
}
