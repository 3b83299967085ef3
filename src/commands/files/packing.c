#include "commands/files/packing.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/names.h"
#include "commands/protocol/archive.h"
#include "commands/protocol/paths.h"
#include "commands/protocol/programs.h"
#include "commands/protocol/absolute.h"

enum { FOLDERS_MAX = 1000 /* with all files */, DEPTH_MAX = 4 };
enum { SCRIPT_MAX = 1 << 16, SCRIPTS_MAX = 4 << 20 /* bytes */ };

struct packing {
    packing_plan plan;
    char **words;
    template *template;
    template **with; /* and then --return; NULL = its file is in `shared` */
    manifest shared;
};

static bool fail_memory (char *why)
{
    snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    return false;
}

/* ---- paths ------------------------------------------------------------------------------------ */

static bool is_file (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISREG (status.st_mode);
}

static bool is_folder (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISDIR (status.st_mode);
}

static bool is_software (const packing *by, const char *path)
{
    return by->plan.needs && needs_path (by->plan.needs, path);
}

/* Return the word with another path, if it is an absolute one of a file that travels, or ends with one, as
 * --config=FILE does. Take the file. NULL: `why` says what is wrong. */
static char *replace_path (const packing *by, manifest *to, const manifest *before,
                           const char *word, bool is_input, char *why)
{
    char path[PATH_MAX], *replaced;
    const char *equal = strstr (word, "=/"), *name = *word == '/' || !equal ? word : equal + 1;
    bool stays = *name != '/' || (is_input ? path_is_of_kernel (name) : path_is_of_host (name)) ||
                 !is_file (name) || (!is_input && is_software (by, name));
    manifest_answer answer = stays ? MANIFEST_NONE : manifest_add_name (to, before, name, why);
    if (answer == MANIFEST_FAILED)
        return NULL;
    stays = answer == MANIFEST_NONE || !path_shorten (to->home, name, path);
    /* so that a program is not looked for in PATH */
    const char *here = stays || strchr (path, '/') ? "" : "./";
    if (asprintf (&replaced, "%.*s%s%s", (int)(name - word), word, here, stays ? name : path) >= 0)
        return replaced;
    fail_memory (why);
    return NULL;
}

/* ---- words ------------------------------------------------------------------------------------ */

/* Take what one word names: itself, or its part behind =, as in --config=FILE. */
static bool take_name (manifest *to, const manifest *before, const char *name, char *why)
{
    if (*name == '/')
        return true; /* it is the host's, or was replaced */
    if (manifest_add_name (to, before, name, why) == MANIFEST_FAILED)
        return false;
    manifest_add_folder_of (to, before, name);
    const char *value = strchr (name, '=');
    return !value || take_name (to, before, value + 1, why);
}

static bool take_pattern (manifest *to, const manifest *before, const char *pattern, char *why)
{
    glob_t found;
    bool is_whole = true;
    if (glob (pattern, GLOB_NOSORT, NULL, &found) != 0)
        return true;
    for (size_t i = 0; is_whole && i < found.gl_pathc; i++)
        is_whole = take_name (to, before, found.gl_pathv[i], why);
    globfree (&found);
    return is_whole;
}

/* Return true for *) and the like in `case ... esac`: a parenthesis behind the word that none before it has opened. */
static bool is_case (const char *command, const split_word *where)
{
    int depth = 0;
    for (size_t i = 0; command[where->end] == ')' && i < where->begin; i++)
        depth += (command[i] == '(') - (command[i] == ')');
    return command[where->end] == ')' && depth <= 0;
}

/* Return true if what follows may be left out: behind && or ||, or in a loop. */
static bool is_conditional (const char *command, size_t begin)
{
    static const char *const words[] = {"&&",     "||",     "()",   "if ",  "case ",
                                        "while ", "until ", "for ", "exit", NULL};
    for (const char *const *word = words; *word; word++) {
        const char *found = strstr (command, *word);
        if (found && (size_t)(found - command) < begin)
            return true;
    }
    return false;
}

/* Find how a shell command uses a file that stands behind > or >>. If it empties the file first, or only adds to it, it
 * need not know what is in it. */
static manifest_use find_use (const char *command, const char *name)
{
    text word = {0};
    split_word where;
    bool is_first = true, only_adds = true, replaces = false;
    for (size_t at = 0; !replaces && split_next (command, &at, &word, &where);) {
        if (strcmp (word.bytes, name))
            continue;
        size_t n = split_redirections (command, &where);
        replaces = is_first && n == 1 && !is_conditional (command, where.begin);
        only_adds = only_adds && n == 2;
        is_first = false;
    }
    free (word.bytes);
    return replaces ? MANIFEST_REPLACES : only_adds ? MANIFEST_APPENDS : MANIFEST_READS;
}

/* Take what a word of a shell command names. */
static bool take_split_word (manifest *to, const manifest *before, const char *command,
                             const char *word, const split_word *where, char *why)
{
    size_t n_redirections = split_redirections (command, where);
    manifest_use use =
        n_redirections && !is_folder (word) ? find_use (command, word) : MANIFEST_READS;
    if (n_redirections)
        manifest_add_folder_of (to, before, word);
    if (use)
        return manifest_note (to, before, word, use, why) != MANIFEST_FAILED;
    text pattern = {0};
    bool is_whole = take_name (to, before, word, why);
    if (is_whole && split_pattern (command, where, &pattern) && !is_case (command, where))
        is_whole = take_pattern (to, before, pattern.bytes, why);
    free (pattern.bytes);
    return is_whole;
}

/* Take what a command for a shell names. Without inputs, a word with { is not known yet. */
static bool take_split (manifest *to, const manifest *before, const char *command, char *why)
{
    text word = {0};
    split_word where;
    bool is_whole = true, is_program = false, is_script = false;
    for (size_t at = 0; is_whole && split_next (command, &at, &word, &where);) {
        bool is_name = program_is_word (command, &word, &where, &is_program);
        is_whole = !is_script || take_split (to, before, word.bytes, why); /* of another shell */
        is_script = !strcmp (word.bytes, "-c");
        if ((is_name && !strpbrk (word.bytes, "/=")) || (!before && strchr (word.bytes, '{')))
            continue; /* a program without a slash is looked for in PATH */
        is_whole = is_whole && take_split_word (to, before, command, word.bytes, &where, why);
    }
    free (word.bytes);
    return is_whole;
}

/* Take what a script behind -c names, with the words behind it in the places of $0 to $9. */
static bool take_script (manifest *to, const manifest *before, const char *script,
                         char *const *words, char *why)
{
    const char *unused;
    shell_state state = {0};
    text filled = {0};
    size_t n = text_count ((const char *const *)words);
    for (const char *at = script; *at; at++) {
        size_t number = *at == '$' && at[1] >= '0' && at[1] <= '9' ? (size_t)(at[1] - '0') : n;
        shell_place place = number < n ? shell_put (&state, &unused) : SHELL_REFUSED;
        if (place == SHELL_BARE || place == SHELL_DOUBLE) {
            shell_add (&filled, place, words[number]);
            at++;
        } else {
            text_add (&filled, at, 1);
            shell_read (&state, at, 1);
        }
    }
    bool is_whole = !filled.size || (filled.failed ? fail_memory (why)
                                                   : take_split (to, before, filled.bytes, why));
    free (filled.bytes);
    return is_whole;
}

static bool take_words (manifest *to, const manifest *before, char *const *words, char *why)
{
    for (size_t i = 0; words[i]; i++) {
        bool is_script = i && !strcmp (words[i - 1], "-c"),
             is_known = before || !strchr (words[i], '{');
        if (is_script && !take_script (to, before, words[i], words + i + 1, why))
            return false;
        if ((i || strchr (words[i], '/')) && is_known && !take_name (to, before, words[i], why))
            return false; /* also behind -c, which is no script for `wc` */
    }
    return true;
}

/* ---- all commands ----------------------------------------------------------------------------- */

static bool is_for_shell (const packing_plan *plan)
{
    return plan->n_words == 1 && shell_is_needed (plan->words[0], strlen (plan->words[0]));
}

/* Replace absolute paths in a command for a shell where they stand without quotes. */
static char *replace_paths (packing *in, const char *command, char *why)
{
    text word = {0}, replaced = {0};
    split_word where;
    size_t done = 0;
    bool is_whole = true;
    for (size_t at = 0; is_whole && split_next (command, &at, &word, &where);) {
        char *path =
            where.is_plain ? replace_path (in, &in->shared, NULL, word.bytes, false, why) : NULL;
        is_whole = path || !where.is_plain;
        if (path && strcmp (path, word.bytes) && !strpbrk (path, " \t\n'\"\\$`;&|<>()*?[#~")) {
            text_add (&replaced, command + done, where.begin - done);
            text_add (&replaced, path, strlen (path));
            done = where.end;
        }
        free (path);
    }
    text_add (&replaced, command + done, strlen (command + done));
    free (word.bytes);
    replaced.failed = replaced.failed || !is_whole;
    return text_end (&replaced);
}

static bool read_words (packing *in, char *why)
{
    const packing_plan *plan = &in->plan;
    fail_memory (why);
    in->words = calloc (plan->n_words + 1, sizeof *in->words);
    for (size_t i = 0; in->words && i < plan->n_words; i++) {
        in->words[i] = is_for_shell (plan)
                           ? replace_paths (in, plan->words[i], why)
                           : replace_path (in, &in->shared, NULL, plan->words[i], false, why);
        if (!in->words[i])
            return false;
    }
    if (!in->words)
        return false;
    const char *const *words = packing_words (in);
    in->template = plan->stays ? template_new_server (words, plan->n_words, why)
                               : template_new (words, plan->n_words, plan->n_inputs, why);
    return in->template != NULL;
}

/* Take what --with names. */
static bool take_with (manifest *to, const manifest *before, const char *name, char *why)
{
    manifest_answer answer = manifest_add (to, before, name, why);
    if (answer == MANIFEST_NONE)
        snprintf (why, PX_WHY_SIZE, "--with %s: %s", name, strerror (ENOENT));
    return answer == MANIFEST_ADDED;
}

static size_t n_options (const packing *in)
{
    return text_count (in->plan.with) + text_count (in->plan.returns);
}

/* Take what the option of this index names. --return can name what is not there yet. */
static bool take_option (const packing *in, size_t i, manifest *to, const manifest *before,
                         const char *name, char *why)
{
    return i < text_count (in->plan.with)
               ? take_with (to, before, name, why)
               : !is_file (name) || manifest_add_name (to, before, name, why) != MANIFEST_FAILED;
}

/* A pattern of --return chooses from what comes back. It names no files, but their folder. */
static bool read_options (packing *in, char *why)
{
    in->with = calloc (n_options (in) + 1, sizeof *in->with);
    if (!in->with)
        return fail_memory (why);
    for (size_t i = 0; i < n_options (in); i++) {
        size_t n_with = text_count (in->plan.with);
        bool is_return = i >= n_with;
        const char *name = is_return ? in->plan.returns[i - n_with] : in->plan.with[i];
        if (is_return)
            manifest_add_folder_of (&in->shared, NULL, name);
        if (is_return && (in->plan.stays || strpbrk (name, "*?[\\")))
            continue;
        in->with[i] = template_text (name, in->plan.n_inputs, why);
        if (!in->with[i])
            return false;
        if (template_has_places (in->with[i]))
            continue;
        template_free (&in->with[i]);
        if (!take_option (in, i, &in->shared, NULL, name, why))
            return false;
    }
    return true;
}

/* Return the bytes of all small files that travel with all commands, also of those that travel by themselves because
 * others have filled the archive. The caller frees them. */
static text read_scripts (const packing *in)
{
    text all = {0};
    text_add (&all, in->shared.archive.size ? in->shared.archive.bytes : "",
              in->shared.archive.size);
    for (size_t i = 0; i < in->shared.n && all.size < SCRIPTS_MAX; i++) {
        const manifest_item *item = &in->shared.items[i];
        bool is_script = item->offered.size && item->offered.size <= SCRIPT_MAX;
        int fd = is_script ? open (item->path, O_RDONLY | O_CLOEXEC) : -1;
        if (fd >= 0)
            archive_add_file (&all, fd, &(archive_entry){.path = ""}, item->offered.size);
        pxi_descriptor_close (fd);
    }
    return all;
}

/* Return true if a script has the name in it, or if a word has it in a path. A word alone can be the name of a
 * program. */
static bool is_mentioned (const packing *in, const text *scripts, const char *name)
{
    for (size_t i = 0; i < in->plan.n_words; i++) {
        const char *found = strstr (in->words[i], name);
        if (found && found[strlen (name)] == '/')
            return true;
    }
    return scripts->size && memmem (scripts->bytes, scripts->size, name, strlen (name));
}

/* Take folders without what is in them if a script mentions them: it writes there, and does not make them first. Their
 * names are no news to a host that gets the script. */
static void take_mentioned (packing *in, const text *scripts, const char *folder, size_t depth)
{
    char path[PATH_MAX];
    DIR *all = opendir (*folder ? folder : ".");
    for (const struct dirent *next; all && in->shared.n < FOLDERS_MAX && (next = readdir (all));) {
        bool is_other =
            next->d_type != DT_DIR && next->d_type != DT_LNK && next->d_type != DT_UNKNOWN;
        if (is_other || next->d_name[0] == '.' || !is_mentioned (in, scripts, next->d_name) ||
            snprintf (path, sizeof path, "%s%s/", folder, next->d_name) >= PATH_MAX)
            continue;
        manifest_add_folder_of (&in->shared, NULL, path);
        if (depth < DEPTH_MAX && next->d_type == DT_DIR)
            take_mentioned (in, scripts, path, depth + 1);
    }
    if (all)
        closedir (all);
}

packing *packing_new (const packing_plan *plan, char why[PX_WHY_SIZE])
{
    packing *made = calloc (1, sizeof *made);
    if (!made) {
        fail_memory (why);
        return NULL;
    }
    made->plan = *plan;
    made->shared = (manifest){.home = plan->home, .carrier = plan->carrier};
    if (!read_words (made, why) || !read_options (made, why) ||
        !(is_for_shell (plan) ? take_split (&made->shared, NULL, made->words[0], why)
                              : take_words (&made->shared, NULL, made->words, why)))
        packing_free (&made);
    if (!made)
        return NULL;
    text scripts = read_scripts (made);
    take_mentioned (made, &scripts, "", 1);
    if (is_mentioned (made, &scripts, ".."))
        take_mentioned (made, &scripts, "../", 1);
    free (scripts.bytes);
    return made;
}

void packing_free (packing **of)
{
    packing *freed = *of;
    *of = NULL;
    if (!freed)
        return;
    for (size_t i = 0; freed->words && i < freed->plan.n_words; i++)
        free (freed->words[i]);
    for (size_t i = 0; freed->with && i < n_options (freed); i++)
        template_free (&freed->with[i]);
    template_free (&freed->template);
    freed->shared.carrier = NULL; /* the peer may be closed, and then withdraws all */
    manifest_free (&freed->shared);
    free (freed->words);
    free (freed->with);
    free (freed);
}

const char *const *packing_words (const packing *of)
{
    return (const char *const *)of->words;
}

const manifest *packing_shared (const packing *of)
{
    return &of->shared;
}

/* ---- one command ------------------------------------------------------------------------------ */

/* The context of absolute_visit (). */
typedef struct absolutes {
    const packing *by;
    const template_values *values;
    manifest *to;
    text *notes;
    char *why;
    bool has_failed;
} absolutes;

/* Return true for NFS, SMB, Ceph, FUSE, Lustre, GPFS, BeeGFS and AFS: other hosts likely have the same folder. */
static bool is_on_network (const char *folder)
{
    static const uint32_t kinds[] = {0x6969,     0xff534d42, 0xfe534d42, 0x00c36400, 0x65735546,
                                     0x0bd00bd0, 0x47504653, 0x19830326, 0x5346414f};
    struct statfs disk;
    size_t i = statfs (folder, &disk) == 0 ? 0 : sizeof kinds / sizeof *kinds;
    while (i < sizeof kinds / sizeof *kinds && kinds[i] != (uint32_t)disk.f_type)
        i++;
    return i < sizeof kinds / sizeof *kinds;
}

static bool is_input (const template_values *values, const char *path)
{
    size_t i = 0;
    while (i < values->n_inputs && strcmp (values->inputs[i], path))
        i++;
    return i < values->n_inputs;
}

/* Take what is at an absolute path, and return the kind of its note. Data that is here and does not travel may have a
 * copy on a host: that in a folder, and files whose names begin with the path, as those of a database. */
static char take_absolute (absolutes *in, const absolute_word *found)
{
    char path[PATH_MAX + 2];
    glob_t files;
    struct stat status;
    const manifest *before = &in->by->shared;
    const char *name = found->path;
    bool is_there = stat (name, &status) == 0, is_whole = is_input (in->values, name);
    manifest_use use =
        found->script && !is_folder (name) ? find_use (found->script, found->word) : 0;
    if (use && path_shorten (in->to->home, name, path)) {
        in->has_failed |= manifest_note (in->to, before, path, use, in->why) == MANIFEST_FAILED;
        return NOTE_OWN;
    }
    if (is_there && S_ISDIR (status.st_mode) && (status.st_mode & S_ISVTX))
        return NOTE_OWN; /* for everybody's temporary files */
    if (is_there) {
        in->has_failed |= (is_whole ? manifest_add : manifest_add_name) (
                              in->to, before, name, in->why) == MANIFEST_FAILED;
        return !is_whole && S_ISDIR (status.st_mode) && !path_is_empty (name) ? NOTE_LINKED
                                                                              : NOTE_OWN;
    }
    bool is_pattern = strpbrk (name, "*?[") != NULL;
    snprintf (path, sizeof path, "%s%s", name, is_pattern ? "" : ".*");
    if (glob (path, GLOB_NOSORT, NULL, &files) != 0)
        return NOTE_OWN;
    for (size_t i = 0; is_pattern && i < files.gl_pathc && !in->has_failed; i++)
        in->has_failed =
            manifest_add_name (in->to, before, files.gl_pathv[i], in->why) == MANIFEST_FAILED;
    globfree (&files);
    return is_pattern ? NOTE_OWN : NOTE_LINKED;
}

static void add_note (text *to, char kind, const char *identity, const char *path)
{
    text_add (to, &kind, 1);
    text_put (to, identity);
    text_push (to, path);
}

/* Return true if files can come back to the folder of an absolute path, which is then taken. `folder` ends with a
 * slash. */
static bool take_folder (absolutes *in, const char *path, char folder[PATH_MAX + 1], char *identity)
{
    struct stat status;
    size_t size = absolute_folder (path, folder, identity);
    bool is_special =
        stat (path, &status) == 0 && !S_ISREG (status.st_mode) && !S_ISDIR (status.st_mode);
    if (!size || is_special || path_is_of_host (path) || strstr (path, "/..") ||
        access (folder, W_OK) != 0 || is_on_network (folder))
        return false;
    strcpy (folder + size, "/");
    manifest_add_folder_of (in->to, &in->by->shared, folder);
    return true;
}

static const char *note_absolute (void *context, const absolute_word *found)
{
    absolutes *in = context;
    char folder[PATH_MAX + 1], identity[ABSOLUTE_IDENTITY_SIZE + 1];
    bool stays = is_software (in->by, found->path);
    if (stays)
        absolute_folder (found->path, folder, identity);
    bool is_taken = !stays && take_folder (in, found->path, folder, identity);
    if (is_taken || *folder)
        add_note (in->notes, is_taken ? take_absolute (in, found) : NOTE_STAYS, identity,
                  found->path);
    if (is_taken && !template_tells_inputs (in->by->template)) /* the path may depend on the slot */
        add_note (in->notes, NOTE_OWN, identity, folder);
    return NULL;
}

/* Take the folders and files that absolute paths name, in words and in --return. */
static bool take_absolutes (absolutes *in, char *const *words)
{
    char folder[PATH_MAX + 1], identity[ABSOLUTE_IDENTITY_SIZE + 1];
    text unused = {0};
    absolute_visit (words, environ, note_absolute, in, &unused);
    free (unused.bytes);
    for (const char *const *name = in->by->plan.returns; name && *name; name++) {
        template *pattern =
            **name == '/' ? template_text (*name, in->values->n_inputs, in->why) : NULL;
        char *path = pattern ? template_fill_text (pattern, in->values) : NULL;
        if (path && take_folder (in, path, folder, identity))
            add_note (in->notes, NOTE_RETURNS, identity, path);
        free (path);
        template_free (&pattern);
    }
    return !in->has_failed;
}

/* Take what inputs name. `told` becomes the inputs, with another path for each absolute one. */
static bool replace_inputs (const packing *by, const inputs *with, manifest *to, inputs *told,
                            char *why)
{
    *told = (inputs){.items = calloc (with->n + 1, sizeof *told->items)};
    fail_memory (why);
    for (; told->items && told->n < with->n; told->n++) {
        const char *input = with->items[told->n];
        char *path = NULL;
        if (*input == '/' || strstr (input, "=/"))
            path = replace_path (by, to, &by->shared, input, true, why);
        else if (manifest_add (to, &by->shared, input, why) != MANIFEST_FAILED)
            path = strdup (input);
        if (!path)
            return false;
        told->items[told->n] = path;
    }
    return told->items != NULL;
}

static bool take_filled (const packing *by, const template_values *values, bool has_block,
                         manifest *to, text *notes, char *why)
{
    char **words = template_fill (by->template, values);
    bool is_whole = words ? take_words (to, &by->shared, words, why) : fail_memory (why);
    is_whole = is_whole && take_absolutes (&(absolutes){by, values, to, notes, why, false}, words);
    for (size_t i = 0; is_whole && i < n_options (by); i++) {
        char *name = by->with[i] ? template_fill_text (by->with[i], values) : NULL;
        is_whole = !by->with[i] ||
                   (name ? take_option (by, i, to, &by->shared, name, why) : fail_memory (why));
        free (name);
    }
    to->key = is_whole ? history_key (words, has_block ? values->number : 0) : 0;
    free (words);
    return is_whole && history_take (by->plan.history, to->key, to, &by->shared, why);
}

/* The packet begins with names, each with a NUL byte. An empty one is the last. */
static bool take_spooled (const packing *by, const inputs *with, manifest *to, char *why)
{
    const char *at = with->block + COMMAND_PACKET_HEAD, *end = with->block + with->block_size;
    for (; at < end && *at && memchr (at, '\0', (size_t)(end - at)) && !strchr (at, '/');
         at += strlen (at) + 1) {
        if (manifest_offer (to, by->plan.spool, at, why) == MANIFEST_FAILED)
            return false;
    }
    snprintf (why, PX_WHY_SIZE,
              "--spool: a packet has to begin with names of files, and an empty name");
    return at < end && !*at;
}

bool packing_take (const packing *by, const inputs *with, uint64_t number, manifest *to,
                   inputs *told, text *notes, char why[PX_WHY_SIZE])
{
    *to = (manifest){.home = by->plan.home, .carrier = by->plan.carrier};
    *told = (inputs){0};
    if (by->plan.stays)
        return !by->plan.spool || !*by->plan.spool || take_spooled (by, with, to, why);
    if (!replace_inputs (by, with, to, told, why))
        return false;
    const template_values values = {.inputs = told->items,
                                    .n_inputs = told->n,
                                    .number = number,
                                    .slot = 1,
                                    .repeats = by->plan.repeats};
    return take_filled (by, &values, with->block_size > 0, to, notes, why);
}
