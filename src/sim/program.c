/* Programs of virtual peers: who has which, how a file travels, and what becomes of it there.
 *
 * Program 0 is everywhere. Each other one is at first only where a job of it starts. A peer that gets the file tries it
 * for a while, then says whether it can run it. Checked after each step of a peer:
 *
 *   brought     it asks for no program that is here or being tried, and tries none twice; it keeps each part of a file
 *               once, and tries the file when all are there; while nothing is disturbed, each part comes once to each
 *               incarnation
 *   given       subtasks go to no peer that is known to lack their program
 *   runs        no task begins whose program is not here */
#include <stdlib.h>

#include "sim/state.h"

enum { PROGRAMS_MAX = 64 };

struct pxi_sim_file {
    uint64_t came_bytes, kept_bytes; /* of parts, the same one as often as it came */
    bool bad;                        /* a part was made up */
};

struct trial {
    pxi_alarm alarm;
    pxi_sim_peer *peer;
    uint64_t incarnation, module;
};

uint64_t pxi_sim_program_module (const pxi_world_job *job)
{
    return PXI_SIM_MODULE + job->program;
}

uint64_t pxi_sim_program_bit (uint64_t module)
{
    uint64_t program = module - PXI_SIM_MODULE;
    return program < 64 ? UINT64_C (1) << program : 0;
}

static struct pxi_sim_file *file_of (pxi_sim_peer *peer, uint64_t module)
{
    if (!peer->files)
        peer->files = pxi_sim_zeroed (PROGRAMS_MAX, sizeof *peer->files);
    return &peer->files[(module - PXI_SIM_MODULE) % PROGRAMS_MAX];
}

static bool has (const pxi_sim_peer *peer, uint64_t module)
{
    return (peer->programs & pxi_sim_program_bit (module)) != 0;
}

void pxi_sim_program_runs (const pxi_sim_peer *peer, uint64_t module)
{
    if (!has (peer, module))
        pxi_check_broken (peer, "runs: a task whose program is not here");
}

bool pxi_sim_program_helps (const pxi_sim_peer *peer, const pxi_sim_peer *owner)
{
    bool gets_any = peer->config->takes && !peer->config->unfit && pxi_sim_trust (peer, owner);
    return (peer->programs & owner->waiting) || (gets_any && owner->waiting);
}

void pxi_sim_program_start (pxi_sim_peer *peer)
{
    peer->programs = peer->own_programs | !peer->config->no_module;
    peer->on_trial = 0;
}

void pxi_sim_program_record (const pxi_sim_peer *peer, pxi_peer_record *record)
{
    for (uint64_t program = 0; program < 64 && record->n_modules < PXI_PEER_MODULES_MAX;
         program++) {
        if (peer->programs >> program & 1)
            record->modules[record->n_modules++] = PXI_SIM_MODULE + program;
    }
    if (peer->config->takes)
        record->flags |= PXI_PEER_PROGRAMS;
}

uint64_t pxi_sim_program_bytes (const pxi_world *world, uint64_t module)
{
    uint64_t size = 1;
    for (uint32_t i = 0; i < world->config.n_jobs; i++) {
        if (pxi_sim_program_module (&world->config.jobs[i]) == module)
            size += world->config.jobs[i].program_bytes;
    }
    return size;
}

pxi_payload pxi_sim_program_part (const pxi_world *world, const pxi_part_message *message)
{
    uint64_t rest = pxi_above (message->file_bytes, message->offset);
    return (pxi_payload){.hash = pxi_mix64 (message->module) + message->offset,
                         .size_bytes = (uint32_t)pxi_min (rest, world->config.core.part_bytes)};
}

static void tried (void *owner)
{
    struct trial *trial = owner;
    pxi_sim_peer *peer = trial->peer;
    peer->world->computed_ns = peer->world->time.now_ns;
    if (peer->up && peer->incarnation == trial->incarnation) {
        bool unfit = peer->config->unfit;
        pxi_event told = {.kind = PXI_EV_MODULE,
                          .module = trial->module,
                          .flag = unfit,
                          .err = unfit ? PX_ENOMODULE : PX_OK};
        peer->on_trial &= ~pxi_sim_program_bit (trial->module);
        peer->programs |= unfit ? 0 : pxi_sim_program_bit (trial->module);
        if (unfit) /* it may come again after a pause */
            *file_of (peer, trial->module) = (struct pxi_sim_file){0};
        pxi_sim_peer_tell (peer, &told);
        pxi_sim_peer_notices_due (peer);
    }
    free (trial);
}

static void try (pxi_sim_peer *peer, uint64_t module)
{
    pxi_world *world = peer->world;
    struct trial *trial = pxi_sim_zeroed (1, sizeof *trial);
    if ((peer->programs | peer->on_trial) & pxi_sim_program_bit (module))
        pxi_check_broken (peer, "brought: program %llu is tried twice",
                          (ull)(module - PXI_SIM_MODULE));
    peer->on_trial |= pxi_sim_program_bit (module);
    *trial = (struct trial){.alarm = {.frees_owner = true},
                            .peer = peer,
                            .incarnation = peer->incarnation,
                            .module = module};
    pxi_alarm_set (&world->time, &trial->alarm, tried, trial,
                   world->time.now_ns + 1 + world->config.trial_ns);
}

/* The agent finds out by the digest of the whole. */
static void put_together (pxi_sim_peer *peer, const pxi_action *action, struct pxi_sim_file *file)
{
    const pxi_event bad = {.kind = PXI_EV_PROGRAM_BAD, .module = action->module};
    if (file->kept_bytes != action->file_bytes || action->here_bytes != action->file_bytes)
        pxi_check_broken (peer, "brought: a program is tried with %llu of %llu bytes",
                          (ull)file->kept_bytes, (ull)action->file_bytes);
    if (file->bad || action->file_bytes != pxi_sim_program_bytes (peer->world, action->module)) {
        *file = (struct pxi_sim_file){0};
        pxi_sim_peer_tell (peer, &bad);
        return;
    }
    try (peer, action->module);
}

void pxi_sim_program_take (pxi_sim_peer *peer, const pxi_action *action, const pxi_payload *part)
{
    struct pxi_sim_file *file = file_of (peer, action->module);
    if (!part) {
        file->kept_bytes = 0;
        file->bad = false;
        return;
    }
    file->kept_bytes += part->size_bytes;
    file->bad |= part->hash != pxi_mix64 (action->module) + action->offset;
    if (file->kept_bytes > action->file_bytes)
        pxi_check_broken (peer, "brought: a part of a program is kept twice");
    if (action->flag)
        put_together (peer, action, file);
}

/* Where views are samples, peers forget each other all the time. */
static bool knows_all (const pxi_world *world)
{
    return world->config.core.view_max + 1 >= world->config.n_peers;
}

bool pxi_sim_program_knows (const pxi_sim_peer *peer, const pxi_sim_peer *other)
{
    const pxi_peer_look *look = pxi_sim_peer_find (peer, other->id);
    return look && other->up && look->record.incarnation == other->incarnation;
}

static void check_given (const pxi_sim_peer *peer, const pxi_message *message)
{
    const pxi_world *world = peer->world;
    const pxi_sim_peer *to =
        message->to - 1 < world->config.n_peers ? &world->peers[message->to - 1] : NULL;
    bool honest = to && to->config->liar == PXI_LIAR_NONE;
    /* else it may learn that while it takes them */
    bool sure = knows_all (world) && !world->config.notice_ns;
    if (honest && sure && pxi_sim_program_knows (peer, to) &&
        !has (to, pxi_message_attempts (message).items[0].module))
        pxi_check_broken (peer, "given: subtasks to w%llu, which lacks their program",
                          (ull)message->to);
}

void pxi_sim_program_check (pxi_sim_peer *peer, const pxi_event *event, const pxi_actions *actions,
                            bool undisturbed)
{
    if (event->kind == PXI_EV_MESSAGE && event->message->kind == PXI_PROGRAM &&
        event->message->blob && !pxi_sim_file_bytes (peer->world, event->message->part.module)) {
        struct pxi_sim_file *file = file_of (peer, event->message->part.module);
        file->came_bytes += pxi_sim_program_part (peer->world, &event->message->part).size_bytes;
        if (undisturbed && knows_all (peer->world) &&
            file->came_bytes > pxi_sim_program_bytes (peer->world, event->message->part.module))
            pxi_check_broken (peer, "brought: a part of a program comes twice");
    }
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_message *message = &actions->items[i].message;
        if (actions->items[i].kind == PXI_DO_SEND && pxi_message_attempts (message).n)
            check_given (peer, message);
        if (actions->items[i].kind == PXI_DO_SEND && message->kind == PXI_BRING &&
            ((peer->programs | peer->on_trial) & pxi_sim_program_bit (message->part.module)))
            pxi_check_broken (peer, "brought: asks w%llu for a program that is here",
                              (ull)message->to);
    }
}
