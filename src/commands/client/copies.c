#include <stdlib.h>
#include <string.h>

#include "commands/template/shell.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/protocol/driven.h"
#include "wire/text.h"

enum { WARNINGS_MAX = 100 /* paths that one run names */ };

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
        to->common = snapshot_new (&(snapshot_plan){to->common_policy, names.words, peer,
                                                    .earlier = in->sharing.earlier,
                                                    .is_observed = to->is_observed},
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

/* Nothing notices that an unobserved command misses a file. */
static void tell_withheld (struct run *in, const snapshot *of)
{
    const char *path = of ? snapshot_withheld (of) : NULL;
    if (!path || in->copies.has_told_withheld ||
        !(in->settings.fleet.copies || in->copies.has_told_blind))
        return;
    in->copies.has_told_withheld = true;
    report_hide (in->report);
    output_tell ("peer-run: warning: in copy mode, remote commands do not get %s or other files "
                 "that are not exported (shared with remote hosts), so results may be incomplete; "
                 "to send such a file, name it with --with\n",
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
    if (!job || !(plan->copies || is_detached || in->copies.is_wanted) ||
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
                                                        in->copies.common, .extra = &sent->extra,
                                                        .is_observed = in->copies.is_observed,
                                                        .repeats = *in->settings.spool_path != 0},
                                       why);
    exports_free (&own);
    tell_withheld (in, sent->snapshot);
    to->files = sent->snapshot ? snapshot_records (sent->snapshot) : NULL;
    return sent->snapshot || output_complain ("files", why);
}

static void tell_mode (struct run *in, const fleet_end *ended)
{
    const command_result *result = ended->result;
    const bool asks = result->flags & RESULT_WANTS_COPIES;
    const int size = asks && result->error_size < PX_WHY_SIZE ? (int)result->error_size : 0;
    report_hide (in->report);
    output_tell (
        "peer-run: warning: %s cannot mount your files with FUSE%s%.*s%s, and works in copy mode: "
        "%s%s\n",
        result->peer, size ? " (" : "", size, ended->errors, size ? ")" : "",
        result->flags & RESULT_IS_OBSERVED
            ? "commands get copies of your files, which a program will not find if it uses "
              "hard-coded absolute paths"
            : "commands get only the files that are named in their arguments, inputs and --with",
        in->settings.fleet.head.server && !(result->flags & RESULT_IS_OBSERVED)
            ? ", and no files are copied back"
            : "");
}

static void tell_warning (struct run *in, const char *host, const char *warning)
{
    char key[PX_NAME_SIZE_MAX + PATH_MAX + 3], path[PATH_MAX];
    table *told = &in->copies.warnings;
    const size_t n = told->n;
    const int kind = n < WARNINGS_MAX ? *warning : COMMAND_WARNS_OF_MORE;
    pxi_text_clean (path, sizeof path - 1, warning + 1, strlen (warning + 1));
    pxi_format (key, sizeof key, "%s %c%s", host, kind, kind == COMMAND_WARNS_OF_MORE ? "" : path);
    if (!table_get (told, key, 1) || told->n == n)
        return;
    report_hide (in->report);
    if (kind == COMMAND_WARNS_OF_PATH)
        output_tell ("peer-run: warning: in copy mode, a command uses %s as it is on host %s, not "
                     "your version of that file; to use yours, refer to it by a relative path\n",
                     path, host);
    else if (kind == COMMAND_WARNS_OF_OUTPUT)
        output_tell ("peer-run: warning: in copy mode, a command wrote %s on host %s, and the file "
                     "is not copied back; to get it, make the command write to a relative path\n",
                     path, host);
    else if (kind == COMMAND_WARNS_OF_CACHE)
        output_tell ("peer-run: warning: %s is not exported (shared with remote hosts), so "
                     "commands on %s cannot see it, and may have to create it again\n",
                     path, host);
    else if (kind == COMMAND_WARNS_OF_PRIVATE_PATH)
        output_tell ("peer-run: warning: %s contains the path of a temporary directory on %s, "
                     "where the command ran in copy mode; that path is not valid on this host; "
                     "make the command write relative paths instead\n",
                     strcmp (path, "/dev/stdout") ? path : "a result", host);
    else
        output_tell ("peer-run: warning: copy mode on host %s has similar problems with more "
                     "files, which are not listed\n",
                     host);
}

bool copies_notice (struct run *in, const fleet_end *ended)
{
    const command_result *result = ended->result;
    copies *of = &in->copies;
    const bool asks = result->flags & RESULT_WANTS_COPIES,
               is_observed = result->flags & RESULT_IS_OBSERVED;
    if ((!asks && !(result->flags & RESULT_WAS_COPIED)) || in->settings.fleet.copies)
        return asks;
    if (is_observed ? !of->is_wanted : !of->has_told_blind)
        tell_mode (in, ended);
    of->is_wanted = true;
    of->has_told_blind |= !is_observed;
    of->is_observed |= is_observed;
    const char *at = ended->note,
               *end = at + (is_observed && !result->fault ? result->note_size : 0);
    while ((at += strlen (at) + 1) < end) {
        if (*at)
            tell_warning (in, result->peer, at);
    }
    return asks;
}

void copies_close (copies *of)
{
    table_clear (&of->warnings);
    snapshot_free (&of->common);
    exports_free (&of->common_policy);
}
