/* Large files of virtual peers: one offers a file, and a task of another one wants it. A wish is over when all of the
 * file has come, when the core has said why not, or when the peer that has it is gone. The checks:
 *
 *   file   each part is the right one and is kept once, and none is missing at the end; while nothing is disturbed,
 *          all of it comes */
#include <stdlib.h>

#include "sim/state.h"

#define KEY (PXI_SIM_MODULE << 1) /* of the first file: no program has it */

typedef enum wish_state { WISH_WAITS, WISH_WANTED, WISH_OVER } wish_state;

struct pxi_sim_wish {
    pxi_world *world;
    uint32_t index;
    uint64_t key; /* of the first wish for the same file */
    wish_state state;
    uint64_t incarnation; /* of the peer that wants the file */
    uint64_t kept_bytes;
    bool is_certain; /* nothing can keep the file away */
    pxi_alarm alarm;
};

static struct pxi_sim_wish *wish_of (const pxi_world *world, uint64_t key)
{
    return key - KEY < world->config.n_files ? &world->wishes[key - KEY] : NULL;
}

/* Return whether the peer knows the one that offers the file, and nothing keeps them apart. */
static bool is_certain (const pxi_world *world, const pxi_world_file *file)
{
    const pxi_sim_peer *from = &world->peers[file->from], *to = &world->peers[file->to];
    return pxi_sim_trust (from, to) && !world->config.n_faults &&
           pxi_check_is_undisturbed (world) && to->up && pxi_sim_program_knows (to, from);
}

static void ask (void *owner)
{
    struct pxi_sim_wish *wish = owner;
    const pxi_world_file *file = &wish->world->config.files[wish->index];
    pxi_sim_peer *peer = &wish->world->peers[file->to];
    const pxi_event event = {.kind = PXI_EV_FILE,
                             .module = wish->key,
                             .left_bytes = file->size_bytes,
                             .peer = wish->world->peers[file->from].id};
    wish->state = peer->up ? WISH_WANTED : WISH_OVER;
    wish->incarnation = peer->incarnation;
    wish->is_certain = is_certain (wish->world, file);
    if (peer->up)
        pxi_sim_peer_event (peer, &event);
}

bool pxi_sim_files_begin (pxi_world *world)
{
    const pxi_world_config *config = &world->config;
    world->wishes = calloc (config->n_files + 1, sizeof *world->wishes);
    for (uint32_t i = 0; i < config->n_files && world->wishes; i++) {
        struct pxi_sim_wish *wish = &world->wishes[i];
        const uint32_t first = config->files[i].is_first_again ? 0 : i;
        *wish = (struct pxi_sim_wish){.world = world, .index = i, .key = KEY + first};
        pxi_alarm_set (&world->time, &wish->alarm, ask, wish, config->files[i].at_ns);
    }
    return world->wishes != NULL;
}

bool pxi_sim_files_over (const pxi_world *world)
{
    for (uint32_t i = 0; i < world->config.n_files; i++) {
        const struct pxi_sim_wish *wish = &world->wishes[i];
        const pxi_sim_peer *peer = &world->peers[world->config.files[i].to];
        bool is_gone =
            wish->state == WISH_WANTED && (!peer->up || peer->incarnation != wish->incarnation);
        if (wish->state != WISH_OVER && !is_gone)
            return false;
    }
    return true;
}

/* How long all files take, one after the other, if each is asked for as often as may be. */
uint64_t pxi_sim_files_left_ns (const pxi_world *world)
{
    uint64_t rate = pxi_network_rate (&world->network), sum_ns = 0;
    for (uint32_t i = 0; i < world->config.n_files; i++)
        sum_ns += 20 * world->config.core.detect_ns +
                  2 * world->config.files[i].size_bytes * 1000 / rate * PXI_MS;
    return sum_ns;
}

uint64_t pxi_sim_file_bytes (const pxi_world *world, uint64_t key)
{
    const struct pxi_sim_wish *wish = wish_of (world, key);
    return wish ? world->config.files[wish->index].size_bytes : 0;
}

bool pxi_sim_file_is_offered (const pxi_sim_peer *peer, uint64_t key)
{
    const struct pxi_sim_wish *wish = wish_of (peer->world, key);
    return wish && peer->world->config.files[wish->index].from == peer->index;
}

bool pxi_sim_file_take (pxi_sim_peer *peer, const pxi_action *action, const pxi_payload *part)
{
    pxi_world *world = peer->world;
    struct pxi_sim_wish *wish = wish_of (world, action->module);
    while (wish &&
           (wish->key != action->module || world->config.files[wish->index].to != peer->index))
        wish = wish_of (world, KEY + wish->index + 1);
    if (!wish)
        return false;
    const pxi_part_message sent = {.module = action->module, .offset = action->offset};
    if (part && part->hash != pxi_sim_program_part (world, &sent).hash)
        pxi_check_broken (peer, "file: a part has wrong bytes");
    wish->kept_bytes += part ? part->size_bytes : 0;
    if (!part && wish->is_certain)
        pxi_check_broken (peer, "file: it does not come, though nothing is disturbed");
    if (part && action->flag && wish->kept_bytes != action->file_bytes)
        pxi_check_broken (peer, "file: it ends with %llu of %llu bytes", (ull)wish->kept_bytes,
                          (ull)action->file_bytes);
    if (part && action->flag) {
        world->report.files_ns = world->time.now_ns;
        world->report.n_files_done++;
    }
    if (!part || action->flag)
        wish->state = WISH_OVER;
    return true;
}
