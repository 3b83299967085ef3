/* Tells each host what a command will probably need (model.h), and learns from the results. The measurements are saved
 * for the next run of the program (store/learned.h). */
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "commands/client/state.h"

enum {
    PATIENCE_MS = 1000, /* for a host to find room, at first; it doubles with each return */
    DOUBLINGS_MAX = 6,
    KILLS_MAX = 16, /* of one command, by which it has had any host to itself */
};

/* A peer-run that is itself a command of another one would write the same file as its siblings. */
static bool find_path (const struct run *in, char path[PXI_PROFILE_PATH_MAX])
{
    return in->settings.fleet.head.learns && !in->kept && !getenv ("PARALLEL_SEQ") &&
           !getenv (PEER_VARIABLE) && pxi_learned_path (in->program, path);
}

static void print_code (const struct run *in, char digest[PXI_DIGEST_HEX_SIZE])
{
    *digest = '\0';
    if (pxi_digest_key (&in->code))
        pxi_digest_hex (&in->code, digest);
}

/* The measurements of a script that has changed since are dropped. */
void learning_open (struct run *in)
{
    char path[PXI_PROFILE_PATH_MAX], why[PX_WHY_SIZE], digest[PXI_DIGEST_HEX_SIZE];
    pxi_learned saved = {0};
    if (!find_path (in, path))
        return;
    in->learning.saves = pxi_learned_read (path, &saved, why) != PX_EVERSION;
    in->learning.has_run = saved.n != 0;
    print_code (in, digest);
    for (uint32_t i = 0; i < saved.n && strcmp (saved.digest, digest) == 0; i++)
        model_add (&in->learning.model, &saved.rows[i]);
    in->learning.model.n_saved = in->learning.model.n_added;
    free (saved.rows);
}

/* The file is only a cache, so a run does not fail or warn without it. */
void learning_close (struct run *in)
{
    char path[PXI_PROFILE_PATH_MAX];
    pxi_learned all = {0};
    if (in->learning.saves && in->learning.model.n_added > in->learning.model.n_saved &&
        find_path (in, path) && model_list (&in->learning.model, &all)) {
        print_code (in, all.digest);
        pxi_learned_write (path, &all);
    }
    free (all.rows);
    model_clear (&in->learning.model);
}

/* The packets of a driver differ from run to run, and a block of --pipe is known by its size. */
static pxi_learned_row describe (const struct run *in, const struct command *of)
{
    const inputs *with = &of->item.inputs;
    pxi_learned_row row = {.size_bytes = of->size_bytes};
    uint64_t sum = 0;
    identity_of_kind (in, of, row.kind);
    for (size_t i = 0; i < with->n; i++)
        sum = 31 * sum + pxi_checksum (with->items[i], strlen (with->items[i]));
    row.input = with->n ? model_hash (pxi_checksum (&sum, sizeof sum)) : 0;
    return row;
}

static bool is_measured (const struct run *in, const struct command *of)
{
    return in->settings.fleet.head.learns && !in->settings.fleet.head.is_detached &&
           !driver_is_upkeep (in, &of->item);
}

/* A reservation is for the whole cluster, so it would override an explicit option. */
static bool may_reserve (const struct run *in, const struct command *of, const driven_task *driven)
{
    const command_plan *plan = &in->settings.fleet.head;
    return !plan->fixes_local_slots && !plan->cpus && !plan->memory && !plan->needs_gpu &&
           !of->resources.cpus && !of->resources.memory && !of->resources.gpus &&
           !driven->worker.slot;
}

void learning_expect (struct run *in, struct command *sent, const fleet_command *to)
{
    char note[80];
    if (!is_measured (in, sent))
        return;
    if (!sent->n_kills) {
        const pxi_learned_row wanted = describe (in, sent);
        sent->expected = model_estimate (&in->learning.model, &wanted);
    }
    estimate told = sent->expected;
    /* In a list of commands, each may have another program. Hosts then pace the unknown ones as one kind. */
    if (!in->shape.words[0] &&
        (!(told.flags & ESTIMATE_IS_KNOWN) || (told.flags & ESTIMATE_IS_UNCONFIRMED)))
        told.kind = 0;
    /* A start needs no more than the call that causes it, but says nothing about that call. */
    told.kind += !driver_is_counted (in, &sent->item);
    if (!may_reserve (in, sent, &to->driven))
        told.flags &= ~(uint32_t)ESTIMATE_RESERVES;
    const bool is_bound = in->hosts.hosts < 2 || sent->tokens.is_pinned || to->driven.worker.peer ||
                          fleet_is_local_lane (in->fleet, to->lane);
    told.patience_ms = is_bound ? 0 : PATIENCE_MS << pxi_min (sent->n_returns, DOUBLINGS_MAX);
    pxi_format (note, sizeof note, "%c" ESTIMATE_FORMAT, NOTE_ESTIMATE, told.kind, told.flags,
                told.usual_mib, told.high_mib, told.cpus, told.run_ms, told.patience_ms);
    text_push (to->notes, note);
}

/* A command that has failed may not have reached its size. */
void learning_note_end (struct run *in, const struct command *of, const command_result *result)
{
    if (!is_measured (in, of) || result->err != PX_OK || result->fault || result->exit_code ||
        result->signal || result->was_ended || !driver_is_counted (in, &of->item))
        return;
    pxi_learned_row row = describe (in, of);
    row.run_ns = result->run_ns;
    row.memory_mib = command_used_mib (result);
    row.cpus = pxi_max (result->used_cpus, 1);
    model_add (&in->learning.model, &row);
}

bool learning_note_kill (struct run *in, struct command *killed, const command_result *result)
{
    if (!is_measured (in, killed))
        return true;
    const pxi_learned_row wanted = describe (in, killed);
    const estimate by_now = model_estimate (&in->learning.model, &wanted);
    if (!killed->n_kills)
        killed->expected = by_now;
    killed->expected = model_raise (
        &killed->expected, pxi_max (command_used_mib (result),
                                    result->fault == FAULT_HUNGRY ? result->memory_mib : 0));
    return ++killed->n_kills <= KILLS_MAX;
}
