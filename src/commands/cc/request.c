#include "commands/cc/request.h"

#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/cc/recipe.h"
#include "commands/protocol/modes.h"
#include "commands/protocol/detached.h"
#include "commands/policy/fallback.h"
#include "commands/host/paths.h"
#include "commands/protocol/place.h"
#include "commands/host/variables.h"

#define OTHER_CPU "-march=native describes the local CPU, and another host may have a different one"
enum { LINKED_MAX = 128 /* each is a mount in every virtual root */, RECALLS_MAX = 256 };

/* The parts of an input. */
typedef struct parts {
    command_plan plan;
    text words, block; /* the block is standard input */
    command_place place;
    const char *script; /* of a recipe; NULL = it is none */
    const char **with;
    bool only_compiles;
    text programs;           /* whose files are exported */
    text required, versions; /* the programs that a host must have, and for each a digest or "" */
} parts;

static void add_word (parts *to, const char *word)
{
    text_push (&to->words, word);
    to->plan.n_words++;
}

static void add_input (request *to, const parts *of)
{
    text plan = {.failed = of->words.failed}, piece = {.failed = of->block.failed};
    const command_request head = {.serial = to->serial, .number = 1, .block_size = of->block.size};
    text_add (&plan, (const char *)&of->plan, sizeof of->plan);
    text_add (&plan, of->words.bytes, of->words.size);
    place_add (&plan, &of->place);
    text_add (&piece, (const char *)&(command_head){0}, sizeof (command_head));
    text_add (&piece, (const char *)&head, sizeof head);
    text_add (&piece, of->block.size ? of->block.bytes : "", of->block.size);
    block_add (&to->bytes, plan.bytes, plan.size);
    block_add (&to->bytes, piece.bytes, piece.size);
    to->bytes.failed |= plan.failed || piece.failed;
    free (plan.bytes);
    free (piece.bytes);
}

/* The paths of a recipe are those in its text, and the tree in which its build has begun. */
static bool add_ticket (request_maker *by, request *to, const parts *of, const text *named,
                        recall *earlier)
{
    const char *project = variables_get ((char *const *)(uintptr_t)of->place.ambient, CALL_PROJECT,
                                         strlen (CALL_PROJECT));
    text all = {.failed = named->failed};
    text_add (&all, named->size ? named->bytes : "", named->size);
    for (const char *const *word = (const char *[]){"sh", "-c", of->script, project, NULL};
         of->script && *word; word++)
        text_push (&all, *word);
    const char **programs = text_list (&of->programs), **words = text_list (&all),
               **inputs = text_list (&to->inputs);
    const exports_plan plan = {.directory = of->place.home,
                               .environment = (char *const *)(uintptr_t)of->place.ambient,
                               .words = programs,
                               .secrets = by->secrets,
                               .may_lend = by->may_lend};
    to->common = programs ? policies_acquire (&by->policies, &plan, to->is_compiler) : NULL;
    if (to->common && words && inputs &&
        coordinator_add (
            by->coordinator,
            &(coordinator_ticket){.serial = ++by->n_tickets,
                                  .number = 1,
                                  .job = to->common->job,
                                  .earlier = earlier,
                                  .names = {.words = words, .inputs = inputs, .with = of->with}}))
        to->serial = by->n_tickets;
    free (programs);
    free (words);
    free (inputs);
    free (all.bytes);
    return to->serial != 0;
}

/* Have the command run in a virtual root. */
static const char *add_rooted (request_maker *by, request *to, const parts *all, const text *named,
                               recall *earlier)
{
    parts checked = *all;
    const char **programs = text_list (&all->required), **versions = text_list (&all->versions);
    bool is_added = programs && versions && add_ticket (by, to, all, named, earlier);
    checked.plan.has_coordinator = checked.plan.has_fallback = true;
    checked.plan.modes = MODES_ROOT;
    if (by->may_lend && !all->only_compiles)
        checked.plan.system = SYSTEM_RESTARTS;
    else if (!to->is_compiler) /* which is known to be the same program, or is borrowed */
        checked.plan.system = SYSTEM_ABORTS;
    checked.plan.if_different = by->may_lend ? DIFFERENCE_BORROWS : DIFFERENCE_IGNORED;
    struct utsname own = {0};
    uname (&own);
    pxi_format (checked.plan.machine, sizeof checked.plan.machine, "%s", own.machine);
    checked.place.programs = programs;
    checked.place.versions = versions;
    if (is_added)
        add_input (to, &checked);
    free (programs);
    free (versions);
    return is_added ? NULL : strerror (ENOMEM);
}

/* ---- compilers -------------------------------------------------------------------------------- */

/* gcc writes its options into the object, in the order in which cc1 got them. So a specs file puts those of this CPU
 * in the very place that the driver has for them. */
static void add_compiler_words (parts *to, const char *const *words, const toolchain *with,
                                bool has_terminal)
{
    add_word (to, words[0]);
    if (has_terminal)
        add_word (to, "-fdiagnostics-color=always"); /* the user's own option comes later */
    while (*++words)
        add_word (to, *words);
    if (!with->native)
        return;
    add_word (to, "-specs=/dev/stdin");
    text_put (&to->block, "*cc1_cpu:\n%>march=native %>mtune=native ");
    text_put (&to->block, with->native);
    text_put (&to->block, "\n\n");
}

/* Return the variables by which a compiler finds its parts, for the caller to free. Others, such as
 * DEPENDENCIES_OUTPUT, would have it write files when it is only asked about itself. NULL: out of memory. */
static char **list_search_variables (const command_place *place)
{
    const char **all = calloc (text_count (place->ambient) + 2, sizeof *all), **to = all;
    for (const char *const *at = place->ambient; all && *at; at++) {
        if (fnmatch ("@(?(C|*_INCLUDE_|COMPILER_|LD_LIBRARY_)PATH|GCC_EXEC_PREFIX)=*", *at,
                     FNM_EXTMATCH) == 0)
            *to++ = *at;
    }
    if (all)
        *to = "LC_ALL=C";
    return (char **)(uintptr_t)all;
}

/* A host needs the same programs, or has to borrow them. Those outside the system's directories come from this host. So
 * do the compiler's own include directories, so that no header of the remote host is used. NULL: no gcc or clang. */
static const toolchain *add_toolchain (request_maker *by, request *to, parts *all,
                                       const char *compiler, const compilation *of)
{
    char digest[PROGRAM_VERSION_SIZE], real[PATH_MAX];
    char **environment = list_search_variables (&all->place);
    const program_search search = {environment, all->place.home};
    const toolchain *with =
        environment ? toolchain_find (&by->toolchains, &search, compiler, of) : NULL;
    for (size_t i = 0; with && with->programs[i]; i++) {
        if (!program_is_of_host (&search, with->programs[i], real))
            continue;
        program_version (&search, with->programs[i], digest);
        text_push (&all->required, with->programs[i]);
        text_push (&all->versions, digest);
    }
    free (environment);
    if (!with)
        return NULL;
    to->is_compiler = true;
    text_push (&all->programs, compiler);
    text_add (&to->inputs, of->inputs.size ? of->inputs.bytes : "", of->inputs.size);
    text_add (&to->inputs, with->folders.size ? with->folders.bytes : "", with->folders.size);
    TABLE_EACH (const char, item, &by->linked)
        text_push (&to->inputs, table_key (item));
    return with;
}

static const char *add_compilation (request_maker *by, request *to, parts *all,
                                    const char *const *words, const compilation *of,
                                    bool has_terminal)
{
    const toolchain *with = add_toolchain (by, to, all, words[0], of);
    if (!with)
        return "the compiler is neither gcc nor clang";
    if (of->is_native && !with->native)
        return "-march=native can be distributed only with gcc for x86";
    add_compiler_words (all, words, with, has_terminal);
    all->only_compiles = true;
    return add_rooted (by, to, all, &of->named, with->earlier);
}

static const char *make_compilation (request_maker *by, request *to, parts *all,
                                     const char *const *words, bool has_terminal)
{
    compilation read;
    compiler_read (&read, words, all->place.home);
    if (*read.source)
        pxi_format (to->subject, sizeof to->subject, "%s", read.source);
    const char *obstacle =
        read.obstacle ? read.obstacle : add_compilation (by, to, all, words, &read, has_terminal);
    compiler_free (&read);
    return obstacle;
}

/* ---- recipes ---------------------------------------------------------------------------------- */

/* A pipeline may hide that one of its programs is missing, so a host has to have them all, in any version. A virtual
 * root shows the user's own programs. Of those, a host needs only the interpreter. */
static void require_program (parts *to, const char *name)
{
    char real[PATH_MAX], path[PATH_MAX], interpreter[PROGRAM_LINE_SIZE];
    const program_search search = {(char *const *)(uintptr_t)to->place.ambient, to->place.home};
    struct stat status;
    bool is_of_host = program_is_of_host (&search, name, real);
    if (stat (real, &status) != 0 || !S_ISREG (status.st_mode) || access (real, X_OK) != 0)
        return;
    if (!is_of_host) {
        name = interpreter;
        if (!program_interpreter (real, interpreter) || !program_is_of_host (&search, name, real))
            return;
    }
    text_push (&to->required,
               program_find (&search, name, path) && path_is_of_host (path) ? name : real);
    text_push (&to->versions, "");
}

/* NULL: the recipe gets no files ahead. */
static recall *find_recall (request_maker *by, const parts *of)
{
    char key[24];
    pxi_format (key, sizeof key, "%llx", (unsigned long long)fallback_kind_of_script (of->script));
    recall **known = by->recalls.n < RECALLS_MAX ? table_get (&by->recalls, key, sizeof (recall *))
                                                 : table_find (&by->recalls, key);
    if (known && !*known)
        *known = recall_open (of->place.home, (const char *[]){key, NULL}, true);
    return known ? *known : NULL;
}

/* `compiler` has the words of a compiler that is part of the recipe, if any. */
static const char *add_recipe (request_maker *by, request *to, parts *all, const char *const *words,
                               const char *const *compiler)
{
    const toolchain *with = NULL;
    if (strstr (all->script, "=native") &&
        fnmatch ("*-m+([a-z])=native*", all->script, FNM_EXTMATCH) == 0)
        return OTHER_CPU;
    recipe_list_programs (all->script, &all->programs);
    require_program (all, words[0]);
    EACH_PATH (name, all->programs)
        require_program (all, name);
    text_push (&all->programs, words[0]);
    if (*compiler) {
        compilation read;
        compiler_read (&read, compiler, all->place.home);
        with = *read.language ? add_toolchain (by, to, all, *compiler, &read) : NULL;
        compiler_free (&read);
    }
    for (; *words; words++)
        add_word (all, *words);
    const text none = {0};
    return add_rooted (by, to, all, &none, with ? with->earlier : find_recall (by, all));
}

/* A recipe that only calls a compiler is treated as peer-cc does. Linking would use the libraries of another host. */
static const char *make_recipe (request_maker *by, request *to, parts *all,
                                const char *const *words, const call_packet *packet)
{
    text found = {0};
    const char *obstacle = strerror (ENOMEM);
    const bool is_alone =
        recipe_find_compiler (all->script, &found) && (packet->flags & CALL_IS_PLAIN);
    const char **compiler = text_list (&found);
    recipe_describe (all->script, to->subject, sizeof to->subject);
    all->plan.streams = true;
    all->plan.guards_input = packet->flags & CALL_HAS_INPUT;
    all->plan.merges_outputs = packet->flags & CALL_MERGES_OUTPUTS;
    if (compiler && is_alone && compiler_compiles (compiler))
        obstacle = make_compilation (by, to, all, compiler, packet->has_terminal);
    else if (compiler && is_alone && !compiler_has_source (compiler, all->place.home))
        obstacle = "";
    else if (compiler)
        obstacle = add_recipe (by, to, all, words, compiler);
    free (compiler);
    free (found.bytes);
    return obstacle;
}

/* ---- all calls -------------------------------------------------------------------------------- */

/* The command may be a script around a compiler. */
static const char *make_shared (request *to, parts *all, const char *const *words)
{
    for (; *words; words++) {
        if (compiler_is_native (*words))
            return OTHER_CPU;
        add_word (all, *words);
    }
    add_input (to, all);
    return NULL;
}

const char *request_make (request_maker *by, const call_packet *packet, const text *file,
                          request *made)
{
    const char *at = file->bytes, *end = at + file->size, *obstacle = strerror (ENOMEM);
    const bool is_recipe = packet->kind == CALL_RECIPE;
    const char **front = at ? text_strings (&at, end, is_recipe ? 2 + packet->n_with : 0) : NULL;
    const char **words = packet->n_words && front ? text_strings (&at, end, packet->n_words) : NULL;
    /* A dispatcher outlives its builds, so fingerprints are renewed for each make, and every few seconds. */
    parts all = {.plan = {.nonce = pxi_mix64 (pxi_clock_unix_ns ()) ^ (uint64_t)getpid (),
                          .run = packet->make << 32 | pxi_clock_unix_ns () / (8 * PXI_SECOND),
                          .ending = {1, {{SIGTERM, 2000}}},
                          .spares_host = true,
                          .is_call = true},
                 .script = words && is_recipe ? front[0] : NULL,
                 .with = words && is_recipe ? front + 2 : NULL};
    *made = (request){.subject = "a command"};
    if (words && place_read (at, (size_t)(end - at), &all.place))
        obstacle = packet->kind == CALL_SHARED ? make_shared (made, &all, words)
                   : is_recipe                 ? make_recipe (by, made, &all, words, packet)
                               : make_compilation (by, made, &all, words, packet->has_terminal);
    place_free (&all.place);
    free (all.words.bytes);
    free (all.block.bytes);
    free (all.programs.bytes);
    free (all.required.bytes);
    free (all.versions.bytes);
    free (front);
    free (words);
    return made->bytes.failed ? strerror (ENOMEM) : obstacle;
}

bool request_has_escaped (request_maker *by, const request *of, const void *log, size_t size)
{
    text paths = {0};
    if (!of->is_compiler)
        return false;
    const char **inputs = text_list (&of->inputs);
    exports *served =
        inputs ? exports_for_command (of->common->job, &(exports_names){.inputs = inputs}) : NULL;
    bool has_escaped = !served || exports_list_unserved (served, log, size, &paths);
    exports_free (&served);
    free (inputs);
    for (const char *path; by->linked.n < LINKED_MAX && (path = text_pop (&paths));)
        table_get (&by->linked, path, 1);
    free (paths.bytes);
    return has_escaped;
}

void request_end (request_maker *by, request *of)
{
    coordinator_remove (by->coordinator, of->serial);
    policies_release (&of->common);
    free (of->bytes.bytes);
    free (of->inputs.bytes);
    of->bytes = of->inputs = (text){0};
    of->serial = 0;
}

void request_maker_free (request_maker *of)
{
    toolchain_free_all (&of->toolchains);
    policies_free (&of->policies);
    table_clear (&of->linked);
    TABLE_EACH (recall *, item, &of->recalls)
        recall_close (item);
    table_clear (&of->recalls);
}
