/* --detach and --attach. The memo of a detached job (commands/protocol/detached.h) has all that a run knows of its
 * commands. --attach makes a run of it again, in which commands end at once if the cluster has kept their results. So
 * the same rules hold for files, outputs and failures, and what has no result runs then.
 *
 *     memo       blocks: memo_head, options, words, directory, names of --header,
 *                then for each command: memo_command, inputs, standard input
 *
 * Version 1 has a manifest of two blocks after the names, and another after each command (commands/files/version1.h).
 * Its results have archives in place of logs, unless the commands ran after a migration (commands/migration/).
 *
 * A list in the cache has the commands whose files are in place: a second --attach must not add them again. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "base/flush.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/detached.h"
#include "commands/files/version1.h"
#include "commands/client/backups.h"
#include "commands/client/state.h"
#include "cli/output.h"
#include "store/locator.h"

typedef struct memo_head {
    uint64_t nonce, n_inputs, n_sources;
} memo_head;

typedef struct memo_command {
    uint64_t number;
    uint64_t submitted_ns; /* Unix time; 0 = a release before 0.5.0 has submitted the command */
} memo_command;

/* ---- the list --------------------------------------------------------------------------------- */

/* `directory` becomes "" if there is no cache. */
static void find_lists (char directory[PATH_MAX])
{
    char why[PX_WHY_SIZE];
    pxi_cache cache;
    if (pxi_cache_open (&cache, PXI_CACHE_ATTACHED, why) != PX_OK ||
        !realpath (cache.folder, directory))
        *directory = '\0';
}

/* Open a list, and reserve space for two entries of each command. A full disk is the usual reason for a second
 * --attach, which would repeat every append that the first one could not record. -1: there is no list. */
static int open_list (const char *directory, uint64_t name, size_t n_commands, char path[PATH_MAX])
{
    if (!*directory || pxi_format (path, PATH_MAX, "%s/%016" PRIx64, directory, name) >= PATH_MAX)
        return -1;
    int fd = open (path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd >= 0)
        fallocate (fd, FALLOC_FL_KEEP_SIZE, 0, (off_t)(2 * n_commands * sizeof (uint64_t)));
    return fd;
}

static void reserve_list (uint64_t name, size_t n_commands)
{
    char directory[PATH_MAX], path[PATH_MAX];
    find_lists (directory);
    pxi_descriptor_close (open_list (directory, name, n_commands, path));
}

/* ---- --detach --------------------------------------------------------------------------------- */

static void add_strings (text *to, char *const *strings, size_t n)
{
    text all = {0};
    for (size_t i = 0; i < n; i++)
        text_push (&all, strings[i]);
    block_add (to, all.bytes, all.size);
    to->failed |= all.failed;
    free (all.bytes);
}

static void add_command (text *to, const struct command *added, uint64_t submitted_ns)
{
    const inputs *with = &added->item.inputs;
    block_add (to, &(memo_command){added->item.number, submitted_ns}, sizeof (memo_command));
    add_strings (to, with->items, with->n);
    block_add (to, with->block, with->block_size);
}

bool detach_all (struct run *in, char **options, int n_options)
{
    text memo = {0};
    char home[PATH_MAX], *directory = getcwd (home, sizeof home);
    struct command next = {0};
    size_t n_commands = 0;
    const uint64_t now_ns = pxi_clock_unix_ns ();
    const memo_head head = {pxi_mix64 (now_ns ^ (uint64_t)getpid () << 40), in->shape.n_inputs,
                            in->shape.n_sources};
    if (!directory)
        return output_complain ("current directory", strerror (errno));
    block_add (&memo, &head, sizeof head);
    add_strings (&memo, options, (size_t)n_options);
    add_strings (&memo, in->shape.words, in->settings.fleet.head.n_words);
    add_strings (&memo, &directory, 1);
    add_strings (&memo, in->shape.names->items, in->shape.names->n);

    while (!in->failed && memo.size + fleet_collected (in->fleet) <= DETACHED_SIZE_MAX &&
           run_next_item (in, &next.item) == QUEUE_ITEM) {
        send_command (in, &next);
        add_command (&memo, &next, now_ns);
        run_forget (&next);
        n_commands++;
    }
    enum { HEADS_SIZE = 1024 }; /* at most, of what fleet_detach () adds */
    if (in->copies.common)
        snapshot_add_lists (
            in->copies.common,
            pxi_above (DETACHED_SIZE_MAX, memo.size + fleet_collected (in->fleet) + HEADS_SIZE));
    const text *common = in->copies.common ? snapshot_records (in->copies.common) : NULL;
    in->origin.place.files = common ? common->bytes : NULL;
    in->origin.place.files_size = common ? common->size : 0;
    bool is_left =
        !in->failed && fleet_detach (in->fleet, &in->limits, &memo, in->origin.has_private);
    if (is_left)
        reserve_list (head.nonce, n_commands);
    if (is_left && common)
        output_tell ("peer-run: the job includes a copy of %sthe files named in its commands; %s\n",
                     snapshot_has_project (in->copies.common) ? "the project and " : "",
                     in->settings.fleet.copies
                         ? "in copy mode, the commands cannot use any other files"
                         : "a command that needs other files runs when you --attach");
    free (memo.bytes);
    return is_left;
}

/* ---- reading ---------------------------------------------------------------------------------- */

typedef struct kept_command {
    queue_item item; /* its inputs are the queue's, once that is filled */
    version1_manifest files;
    const char *result; /* in the job's result; NULL = none */
    uint64_t result_size;
    bool was_attached,
        ran_later; /* in an earlier --attach: its files were put in place, and it ran then */
} kept_command;

struct kept {
    memo_head head;
    inputs options, words, directory, names;
    char moved_to[PATH_MAX]; /* the directory that stands for that of the job; "" = itself */
    bool is_version1;
    version1_manifest shared;
    kept_command *commands; /* by number */
    size_t n;
    int list; /* in the cache; -1 = there is none */
    char list_path[PATH_MAX];
    bool is_list_incomplete; /* writing it has failed */
    bool has_new_entries;
    bool has_told;
    uint64_t submitted_ns; /* 0 = not known */
    backups *backups;
};

/* The bytes that are left to read. */
typedef struct reader {
    const char *at, *end;
} reader;

static bool read_struct (reader *from, void *to, size_t wanted)
{
    uint64_t size;
    const char *bytes = block_next (&from->at, from->end, &size);
    return bytes && size == wanted && memcpy (to, bytes, size);
}

/* The array has a NULL behind its strings. */
static bool read_strings (reader *from, inputs *to)
{
    uint64_t size;
    size_t n = 0;
    const char *at = block_next (&from->at, from->end, &size);
    for (uint64_t i = 0; at && i < size; i++)
        n += !at[i];
    to->items = at && (!size || !at[size - 1]) ? calloc (n + 1, sizeof *to->items) : NULL;
    for (; to->items && to->n < n && (to->items[to->n] = strdup (at)); to->n++)
        at += strlen (at) + 1;
    return to->items && to->n == n;
}

static bool read_files (reader *from, const struct kept *in, version1_manifest *to)
{
    return !in->is_version1 || ((to->items = block_next (&from->at, from->end, &to->items_size)) &&
                                (to->paths = block_next (&from->at, from->end, &to->paths_size)));
}

static bool read_command (reader *from, struct kept *to)
{
    memo_command head;
    uint64_t size;
    bool is_full = !(to->n & (to->n - 1)); /* there is room for a power of two */
    kept_command *all =
        is_full ? reallocarray (to->commands, to->n ? 2 * to->n : 1, sizeof *all) : to->commands;
    to->commands = all ? all : to->commands;
    if (!all || !read_struct (from, &head, sizeof head) ||
        head.number <= (to->n ? all[to->n - 1].item.number : 0))
        return false;
    to->submitted_ns = to->is_version1 ? 0 : head.submitted_ns; /* 0.3.0 has a digest there */
    kept_command *read = &all[to->n++];
    *read = (kept_command){.item = {.number = head.number}};
    inputs *with = &read->item.inputs;
    const char *block = read_strings (from, with) ? block_next (&from->at, from->end, &size) : NULL;
    if (block && size && (with->block = malloc (size)))
        memcpy (with->block, block, with->block_size = size);
    return block && with->block_size == size && read_files (from, to, &read->files);
}

static bool read_result (reader *from, struct kept *to)
{
    uint64_t index, size;
    command_result head;
    const char *result = read_struct (from, &index, sizeof index) && index < to->n
                             ? block_next (&from->at, from->end, &size)
                             : NULL;
    if (!result || size < sizeof head)
        return false;
    memcpy (&head, result, sizeof head);
    to->commands[index].result = result;
    to->commands[index].result_size = size;
    return head.output_size <= size && head.error_size <= size && head.files_size <= size &&
           command_result_size (&head) == size && !(head.flags & RESULT_LARGE_FILES);
}

static bool read_all (reader from, struct kept *to)
{
    uint64_t size;
    const char *bytes = block_next (&from.at, from.end, &size);
    reader memo = {bytes, bytes ? bytes + size : NULL};
    bool is_whole = bytes && read_struct (&memo, &to->head, sizeof to->head) &&
                    read_strings (&memo, &to->options) && read_strings (&memo, &to->words) &&
                    read_strings (&memo, &to->directory) && to->directory.n == 1 && to->options.n &&
                    read_strings (&memo, &to->names) && read_files (&memo, to, &to->shared);
    while (is_whole && memo.at < memo.end)
        is_whole = read_command (&memo, to);
    while (is_whole && from.at < from.end)
        is_whole = read_result (&from, to);
    return is_whole;
}

/* ---- --attach --------------------------------------------------------------------------------- */

static int by_number (const void *number, const void *command)
{
    uint64_t left = *(const uint64_t *)number, right = ((const kept_command *)command)->item.number;
    return (left > right) - (left < right);
}

static kept_command *find (const struct kept *in, uint64_t number)
{
    return in->n ? bsearch (&number, in->commands, in->n, sizeof *in->commands, by_number) : NULL;
}

/* All zero: the cluster has kept none. */
static command_result result_of (const kept_command *of)
{
    command_result head = {0};
    if (of->result)
        memcpy (&head, of->result, sizeof head);
    return head;
}

/* Earlier releases did not store the time, so the first start of a command stands in for it. */
static int64_t find_submission (const struct kept *of)
{
    uint64_t first_ns = pxi_clock_unix_ns ();
    for (const kept_command *at = of->commands; at < of->commands + of->n; at++) {
        const command_result head = result_of (at);
        if (head.start_ns && head.start_ns < first_ns)
            first_ns = head.start_ns;
    }
    return (int64_t)(of->submitted_ns ? of->submitted_ns : first_ns);
}

/* The list has twice the number of each command, and one more if it has run at --attach. */
static void read_list (struct kept *of, const char *directory, uint64_t name)
{
    of->list = open_list (directory, name, of->n, of->list_path);
    if (of->list >= 0)
        pxi_file_lock (of->list, LOCK_EX); /* one --attach at a time */
    pxi_file_trim (of->list, sizeof (uint64_t));
    for (uint64_t noted;
         of->list >= 0 && pxi_file_read (of->list, &noted, sizeof noted) == sizeof noted;) {
        kept_command *found = find (of, noted / 2);
        if (found) {
            found->was_attached = true;
            found->ran_later = noted % 2;
        }
    }
}

/* Each occurrence of a periodic job has its own list. False: out of memory. */
static bool open_records (struct kept *of, uint32_t occurrence_s)
{
    char directory[PATH_MAX];
    find_lists (directory);
    of->backups = backups_open (of->head.nonce, find_submission (of), directory);
    read_list (of, directory, of->head.nonce + occurrence_s);
    return of->backups != NULL;
}

struct kept *kept_open (const void *result, size_t size, uint32_t occurrence_s)
{
    const char *bytes = result;
    size_t magic = strlen (DETACHED_MAGIC);
    bool is_version1 = !memcmp (bytes, DETACHED_MAGIC_1, magic);
    if (!is_version1 && memcmp (bytes, DETACHED_MAGIC, magic)) {
        output_complain ("--attach", "these commands were submitted by a later release of "
                                     "peerexec: attach with that release");
        return NULL;
    }
    struct kept *made = calloc (1, sizeof *made);
    if (made)
        *made = (struct kept){.is_version1 = is_version1, .list = -1};
    if (!made || !read_all ((reader){bytes + magic, bytes + size}, made) ||
        !open_records (made, occurrence_s)) {
        output_complain ("--attach",
                         "the result of these commands is damaged, or memory ran out; run --attach "
                         "again, and if the error remains, submit the commands again");
        kept_close (&made);
        return NULL;
    }
    if (chdir (made->directory.items[0]) == 0)
        return made;
    output_tell (
        "peer-run: cannot enter %s: %s; files are written to the current directory instead\n",
        made->directory.items[0], strerror (errno));
    if (!getcwd (made->moved_to, sizeof made->moved_to) || *made->directory.items[0] != '/')
        *made->moved_to = '\0';
    return made;
}

/* The list says that files are in place, so a power cut must keep both or neither. One sync serves all commands. */
static void sync_list (const struct kept *of)
{
    const int directory = open (".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory >= 0 && syncfs (directory) == 0)
        fdatasync (of->list);
    pxi_descriptor_close (directory);
}

bool kept_close (struct kept **of)
{
    struct kept *closed = *of;
    *of = NULL;
    if (!closed)
        return true;
    bool is_done = backups_close (&closed->backups);
    if (closed->has_new_entries)
        sync_list (closed);
    for (size_t i = 0; i < closed->n; i++) {
        inputs_free (&closed->commands[i].item.inputs);
    }
    inputs_free (&closed->options);
    inputs_free (&closed->words);
    inputs_free (&closed->directory);
    inputs_free (&closed->names);
    pxi_descriptor_close (closed->list);
    free (closed->commands);
    free (closed);
    return is_done;
}

char **kept_options (const struct kept *of, int *n)
{
    *n = (int)of->options.n;
    return of->options.items;
}

void kept_shape (struct kept *of, shape *to)
{
    *to = (shape){of->words.items, of->head.n_inputs, of->head.n_sources, &of->names};
    of->words = (inputs){0};
}

bool kept_queue (struct kept *of, queue *to)
{
    size_t n_later = 0;
    for (kept_command *at = of->commands; at < of->commands + of->n; at++) {
        queue_item item = at->item;
        n_later += at->ran_later;
        if (at->ran_later)
            continue;
        at->item.inputs = (inputs){0};
        if (!queue_add (to, &item))
            return false;
    }
    if (n_later)
        output_tell ("peer-run: skipping %zu of the commands, which already ran during an earlier "
                     "--attach\n",
                     n_later);
    return true;
}

bool kept_take (struct kept *of, struct command *command, fleet_end *ended)
{
    kept_command *found = find (of, command->item.number);
    command_result *result = found->result ? malloc (found->result_size) : NULL;
    if (!result && !of->has_told)
        output_tell ("peer-run: the cluster has no result for command %" PRIu64
                     "; such commands will be run now\n",
                     command->item.number);
    of->has_told |= !result;
    if (!result)
        return false;
    memcpy (result, found->result, found->result_size);
    if (of->is_version1) /* its release had only copy mode, which thus needs no warning */
        result->flags &= ~(uint32_t)RESULT_WAS_COPIED;
    *ended = fleet_end_of (result);
    command->was_attached = found->was_attached;
    return true;
}

static record_reader files_of (const kept_command *of)
{
    const command_result head = result_of (of);
    return records_of (of->result + sizeof head + head.output_size + head.error_size,
                       head.files_size);
}

static bool has_archive (const struct kept *in, const kept_command *of)
{
    return in->is_version1 && !(result_of (of).flags & RESULT_WAS_COPIED);
}

bool kept_convert (const struct kept *of, uint64_t number, text *log, text *named)
{
    const kept_command *found = find (of, number);
    const command_result head = result_of (found);
    const version1_command old = {
        ".", found->files, of->shared, files_of (found).at, head.files_size, head.start_ns};
    if (has_archive (of, found))
        log->failed = !version1_convert (&old, log, named);
    else if (*of->moved_to)
        snapshot_move_log (of->directory.items[0], of->moved_to,
                           records_of (old.archive, old.archive_size), log);
    return has_archive (of, found) || *of->moved_to;
}

bool kept_back_up (struct kept *of)
{
    bool is_safe = true;
    for (const kept_command *at = of->commands; at < of->commands + of->n; at++) {
        if (at->was_attached && at->result && !has_archive (of, at))
            backups_note_committed (of->backups, files_of (at));
    }
    for (const kept_command *at = of->commands; is_safe && at < of->commands + of->n; at++) {
        text log = {0}, named = {0};
        if (at->was_attached || !result_of (at).files_size)
            continue;
        is_safe = backups_add_log (of->backups, kept_convert (of, at->item.number, &log, &named)
                                                    ? records_of (log.bytes, log.size)
                                                    : files_of (at));
        free (log.bytes);
        free (named.bytes);
    }
    return is_safe;
}

void kept_prepare_rerun (struct kept *of)
{
    backups_add_directory (of->backups);
}

/* Return the entry of the list for this end of a command; 0 = none, and it runs again at the next --attach. A command
 * that has failed here, too, is told again as the cluster has kept it. */
static uint64_t entry_of (const struct kept *in, const struct command *command, bool has_failed)
{
    const command_result kept = result_of (find (in, command->item.number));
    if (in->list < 0 || command->was_attached || in->is_list_incomplete ||
        (has_failed && !command->is_kept &&
         ((!kept.exit_code && !kept.signal) || kept.flags & RESULT_IS_ABORTED)))
        return 0;
    return 2 * command->item.number + (!command->is_kept && !has_failed);
}

/* A command that fails now may have further tries. */
commit_receipt kept_receipt (const struct kept *of, const struct command *command,
                             const command_result *result, uint64_t *entry)
{
    *entry = command->is_kept || (!result->exit_code && !result->signal)
                 ? entry_of (of, command, false)
                 : 0;
    return (commit_receipt){*entry ? of->list_path : NULL, entry, sizeof *entry};
}

/* A commit without changes has no receipt, and an entry may be in the list twice. */
void kept_settle (struct kept *of, const struct command *command, bool has_failed)
{
    uint64_t noted = entry_of (of, command, has_failed);
    if (!noted)
        return;
    of->has_new_entries = true;
    of->is_list_incomplete =
        !pxi_file_write (of->list, &noted, sizeof noted) || !pxi_file_flush (of->list);
    if (of->is_list_incomplete)
        output_tell ("peer-run: cannot record in the cache directory which files were fetched: %s; "
                     "another --attach would fetch them again\n",
                     strerror (errno));
}
