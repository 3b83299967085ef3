#include <stdlib.h>
#include <string.h>

#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/protocol/driven.h"

/* Replacement strings stay in the words, so paths that have any are not found. */
static bool open_common (struct run *in, px_peer *peer, char why[PX_WHY_SIZE])
{
    const fleet_plan *plan = &in->settings.fleet;
    const char *const script[] = {"/bin/sh", "-c", plan->words[0], NULL};
    bool is_script = plan->head.n_words == 1 && shell_is_needed (script[2], strlen (script[2]));
    const exports_names names = {.words = is_script ? script : plan->words,
                                 .with = in->settings.with.items};
    copies *to = &in->copies;
    if (!to->common_policy)
        to->common_policy = exports_for_command (in->sharing.exports, &names);
    if (to->common_policy)
        to->common = snapshot_new (
            &(snapshot_plan){to->common_policy, names.words, peer, .earlier = in->sharing.earlier},
            why);
    return to->common != NULL;
}

static void list_spooled (const char *spool, const inputs *packet, bool is_driven, text *to)
{
    for (const char *at = NULL;
         (at = driven_next_spooled (packet->block, packet->block_size, is_driven, at));) {
        text_put (to, spool);
        text_put (to, "/");
        text_push (to, at);
    }
}

/* In copy mode, nothing notices that a command misses a file. */
static void tell_withheld (struct run *in, const snapshot *of)
{
    const char *path = of ? snapshot_withheld (of) : NULL;
    if (!path || in->copies.has_told_withheld ||
        !(in->settings.fleet.head.must_copy || in->copies.is_wanted))
        return;
    in->copies.has_told_withheld = true;
    report_hide (in->report);
    output_tell ("peer-run: warning: copy mode leaves out files that are not exported, such as %s, "
                 "so results may be incomplete\n",
                 path);
}

bool copies_attach (struct run *in, struct command *sent, fleet_command *to)
{
    char why[PX_WHY_SIZE] = "out of memory";
    const fleet_plan *plan = &in->settings.fleet;
    const exports *job = in->sharing.exports;
    bool is_detached = plan->head.is_detached, is_server = plan->head.server;
    px_peer *peer = is_detached ? NULL : fleet_peer (in->fleet);
    snapshot_free (&sent->snapshot);
    if (!job || !(plan->head.must_copy || is_detached || in->copies.is_wanted) ||
        fleet_is_local_lane (in->fleet, to->lane) ||
        fleet_terms_of (in->fleet, to->lane)->is_shared)
        return true;
    if (!in->copies.common && !open_common (in, peer, why))
        return output_complain ("files", why);
    tell_withheld (in, in->copies.common);
    to->common = is_detached ? NULL : snapshot_records (in->copies.common);
    if (*in->settings.spool_path && !sent->extra.size)
        list_spooled (in->settings.spool_path, to->inputs, plan->head.is_driven, &sent->extra);
    if (is_server && !sent->extra.size)
        return true;
    exports *own = is_server ? NULL : exports_for_command (job, &to->names);
    if (own || is_server)
        sent->snapshot = snapshot_new (&(snapshot_plan){own ? own : job, to->names.words, peer,
                                                        in->copies.common, .extra = &sent->extra},
                                       why);
    exports_free (&own);
    tell_withheld (in, sent->snapshot);
    to->files = sent->snapshot ? snapshot_records (sent->snapshot) : NULL;
    return sent->snapshot || output_complain ("files", why);
}

bool copies_notice (struct run *in, const fleet_end *ended)
{
    const command_result *result = ended->result;
    const fleet_plan *plan = &in->settings.fleet;
    bool asks = result->flags & RESULT_WANTS_COPIES;
    if ((!asks && !(result->flags & RESULT_WAS_COPIED)) || in->copies.is_wanted ||
        plan->head.must_copy)
        return asks;
    in->copies.is_wanted = true;
    int size = asks && result->error_size < PX_WHY_SIZE ? (int)result->error_size : 0;
    report_hide (in->report);
    output_tell (
        "peer-run: warning: %s has no virtual root%s%.*s%s, and works in copy mode: commands "
        "get only the files that their words, inputs and --with name%s\n",
        result->peer, size ? " (" : "", size, ended->errors, size ? ")" : "",
        plan->head.server ? ", and no files are copied back" : "");
    return asks;
}

void copies_close (copies *of)
{
    snapshot_free (&of->common);
    exports_free (&of->common_policy);
}
