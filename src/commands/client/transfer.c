#include "commands/client/transfer.h"

#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "commands/files/manifest.h"
#include "commands/protocol/detached.h"
#include "commands/files/writeback.h"
#include "cli/output.h"

enum { UNUSED_MAX = 16 };

typedef struct offers_entry {
    px_file file;
    manifest_state state; /* as it was when it was offered */
    uint32_t n_users;
    uint64_t dropped; /* when it lost its last user, as a count */
} offers_entry;

/* Files that are offered to the hosts of commands. Each is read only once, also if many commands name it one after the
 * other: the last files that no command uses any more stay on offer. */
typedef struct offers {
    px_peer *peer; /* which withdraws all when it is closed */
    offers_entry *all;
    size_t n;
    uint64_t n_dropped;
} offers;

/* Offer a file as px_peer_offer () does, for a manifest_carrier. */
static px_err offers_add (void *context, const char *path, px_file *file, char *why)
{
    offers *of = context;
    struct stat status = {0};
    bool is_there = stat (path, &status) == 0;
    for (size_t i = 0; is_there && i < of->n; i++) {
        if (manifest_is_same (&of->all[i].state, &status)) {
            of->all[i].n_users++;
            *file = of->all[i].file;
            return PX_OK;
        }
    }
    offers_entry *grown = reallocarray (of->all, of->n + 1, sizeof *grown);
    if (!grown)
        return PX_ENOMEM;
    of->all = grown;
    px_err err = px_peer_offer (of->peer, path, file, why);
    if (err == PX_OK)
        of->all[of->n++] =
            (offers_entry){.file = *file, .state = manifest_look (&status), .n_users = 1};
    return err;
}

/* Withdraw the one that was dropped first, if there are many. */
static void withdraw_oldest (offers *of)
{
    size_t n_unused = 0, oldest = of->n;
    for (size_t i = 0; i < of->n; i++) {
        const offers_entry *entry = &of->all[i];
        n_unused += !entry->n_users;
        if (!entry->n_users && (oldest == of->n || entry->dropped < of->all[oldest].dropped))
            oldest = i;
    }
    if (n_unused <= UNUSED_MAX)
        return;
    px_peer_withdraw (of->peer, &of->all[oldest].file);
    of->all[oldest] = of->all[--of->n];
}

static void offers_drop (void *context, const px_file *file)
{
    offers *of = context;
    size_t i = 0;
    while (i < of->n && (!of->all[i].n_users || memcmp (&of->all[i].file, file, sizeof *file)))
        i++;
    if (i == of->n || --of->all[i].n_users)
        return;
    of->all[i].dropped = of->n_dropped++;
    withdraw_oldest (of);
}

struct transfer {
    transfer_plan plan;
    offers offers;
    manifest_carrier carrier;
    packing *packing; /* NULL = the peers are not there yet */
    history *history;
    uint64_t key;  /* of the command whose files are put at their places */
    bool has_told; /* of a folder that commands find empty */
};

/* Once is enough. */
static void tell_emptied (transfer *by, const manifest *of, const manifest *before)
{
    text shown = {0};
    const char *emptied = by->has_told ? NULL : manifest_find_emptied (of, before);
    if (!emptied)
        return;
    shell_show (&shown, emptied);
    if (!shown.failed)
        output_tell ("peer-run: files: commands find %s empty: --with %s takes what is in it\n",
                     shown.bytes, shown.bytes);
    free (shown.bytes);
    by->has_told = true;
}

static px_err refuse_large (void *context, const char *path, px_file *file, char *why)
{
    return pxi_fail (PX_ETOOBIG, why, "%.300s: " FLEET_TOO_LARGE, path);
}

static bool pack (void *context, px_peer *submitter, fleet_plan *to)
{
    transfer *by = context;
    char why[PX_WHY_SIZE] = "";
    command_place *place = &by->plan.origin->place;
    by->offers = (offers){.peer = submitter};
    by->carrier = to->head.is_detached
                      ? (manifest_carrier){.offer = refuse_large, .inside_max = DETACHED_SIZE_MAX}
                      : (manifest_carrier){&by->offers, offers_add, offers_drop, 0};
    by->history = to->head.server == COMMAND_ENDS
                      ? history_open (place->home, to->words, to->head.n_words)
                      : NULL;
    const packing_plan plan = {.home = place->home,
                               .words = to->words,
                               .n_words = to->head.n_words,
                               .n_inputs = to->head.n_inputs,
                               .with = by->plan.with,
                               .returns = by->plan.returns,
                               .history = by->history,
                               .spool = place->spool,
                               .needs = by->plan.needs,
                               .carrier = &by->carrier,
                               .stays = to->head.server != COMMAND_ENDS,
                               .repeats = to->head.repeats};
    by->packing = packing_new (&plan, why);
    if (!by->packing)
        return output_complain ("files", why);
    tell_emptied (by, packing_shared (by->packing), NULL);
    to->words = packing_words (by->packing);
    place->returns = by->plan.returns;
    place->files = packing_shared (by->packing)->archive.bytes;
    place->files_size = packing_shared (by->packing)->archive.size;
    return true;
}

transfer *transfer_new (const transfer_plan *plan, fleet_plan *to)
{
    transfer *made = calloc (1, sizeof *made);
    if (made)
        made->plan = *plan;
    else
        output_complain ("files", strerror (errno));
    to->prepare = pack;
    to->context = made;
    return made;
}

void transfer_free (transfer **of)
{
    if (*of) {
        packing_free (&(*of)->packing);
        free ((*of)->offers.all);
        history_close (&(*of)->history);
    }
    free (*of);
    *of = NULL;
}

bool transfer_begin (transfer *by, fleet *to, const fleet_command *begun, manifest *own,
                     uint64_t *serial)
{
    char why[PX_WHY_SIZE];
    inputs told;
    fleet_command command = *begun;
    bool is_whole =
        packing_take (by->packing, begun->inputs, begun->number, own, &told, begun->notes, why);
    inputs changed = *begun->inputs;
    changed.items = told.n == changed.n ? told.items : changed.items;
    command.inputs = &changed;
    command.files = own->archive.bytes;
    command.files_size = own->archive.size;
    tell_emptied (by, own, packing_shared (by->packing));
    *serial = fleet_begin (to, &command);
    inputs_free (&told);
    free (own->archive.bytes);
    own->archive = (text){0};
    return is_whole || output_complain ("files", why);
}

/* The files come last. */
void transfer_forget (fleet_end *of)
{
    size_t size = of->result ? (size_t)(of->files - (char *)of->memory) : 0;
    char *smaller = size && of->result->files_size ? realloc (of->memory, size) : NULL;
    if (!smaller)
        return;
    of->memory = smaller;
    of->result = (const command_result *)(void *)smaller;
    of->output = smaller + sizeof *of->result;
    of->errors = of->output + of->result->output_size;
    of->files = smaller + size;
}

static void note (void *context, const char *path, const struct stat *now)
{
    transfer *by = context;
    if (by->history)
        history_add (by->history, by->key, path, now);
}

static bool is_offered (const void *context, const struct stat *here)
{
    const offers *of = &((const transfer *)context)->offers;
    size_t i = 0;
    while (i < of->n && !(of->all[i].n_users && of->all[i].state.device == here->st_dev &&
                          of->all[i].state.inode == here->st_ino))
        i++;
    return i < of->n;
}

const manifest *transfer_shared (const transfer *of)
{
    return packing_shared (of->packing);
}

writeback_answer transfer_end (transfer *by, const manifest *own, const fleet_end *ended,
                               writeback_fault *fault, const char *rejects)
{
    const command_result *result = ended->result;
    if (!result || result->err != PX_OK || !result->files_size)
        return WRITEBACK_DONE;
    by->key = own->key;
    const writeback back = {
        .scope = {by->plan.origin->place.home, own, packing_shared (by->packing)},
        .start_ns = result->start_ns,
        .take_file = fleet_take_file,
        .from = ended->job,
        .note = note,
        .is_offered = is_offered,
        .context = by,
        .rejects = rejects};
    writeback_answer answer = writeback_run (&back, ended->files, result->files_size, fault);
    if (answer == WRITEBACK_FAILED)
        output_complain ("files", fault->why);
    return answer;
}

#define FOLDER "peer-run.returned"

enum { OPEN_MAX_AT_ONCE = 16 };

const char *transfer_rejects (const char *home, uint64_t number, char path[PATH_MAX])
{
    struct stat status;
    snprintf (path, PATH_MAX, "%s/" FOLDER "/%" PRIu64, home, number);
    for (unsigned run = 2; lstat (path, &status) == 0; run++)
        snprintf (path, PATH_MAX, "%s/" FOLDER "/%" PRIu64 ".%u", home, number, run);
    return path;
}

static int remove_one (const char *path, const struct stat *status, int kind, struct FTW *where)
{
    return remove (path);
}

void transfer_remove_rejects (const char *path)
{
    char above[PATH_MAX];
    nftw (path, remove_one, OPEN_MAX_AT_ONCE, FTW_DEPTH | FTW_PHYS);
    snprintf (above, sizeof above, "%.*s", (int)(strrchr (path, '/') - path), path);
    rmdir (above); /* unless it has those of other commands */
}
