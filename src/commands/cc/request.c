#include "commands/cc/request.h"

#include <errno.h>
#include <fnmatch.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/place.h"
#include "commands/protocol/variables.h"

enum { LINKED_MAX = 128 /* each is a mount in every virtual root */ };

/* The parts of an input. */
typedef struct parts {
    command_plan plan;
    text words, block; /* the block is standard input */
    command_place place;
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

/* Return an array of the strings of a text, which the caller frees. NULL: out of memory. */
static const char **list_strings (const text *of)
{
    size_t n = 0;
    const char *at = of->size ? of->bytes : "";
    for (size_t i = 0; i < of->size; i++)
        n += !at[i];
    return of->failed ? NULL : text_strings (&at, at + of->size, n);
}

/* The compiler's own include directories are served, so that no header of the remote host is used. */
static bool add_ticket (request_maker *by, request *to, const command_place *place,
                        const char *compiler, compilation *of, const toolchain *with)
{
    const char *const words[] = {compiler, NULL};
    const exports_plan plan = {.directory = place->home,
                               .environment = (char *const *)(uintptr_t)place->ambient,
                               .words = words,
                               .secrets = by->secrets};
    to->common = policies_acquire (&by->policies, &plan);
    to->inputs = of->inputs;
    of->inputs = (text){0};
    text_add (&to->inputs, with->folders.size ? with->folders.bytes : "", with->folders.size);
    TABLE_EACH (const char, item, &by->linked)
        text_push (&to->inputs, table_key (item));
    const char **named = list_strings (&of->named), **inputs = list_strings (&to->inputs);
    if (to->common && named && inputs &&
        desk_add (by->desk, &(desk_ticket){.serial = ++by->n_tickets,
                                           .number = 1,
                                           .job = to->common->job,
                                           .earlier = with->earlier,
                                           .names = {.words = named, .inputs = inputs}}))
        to->serial = by->n_tickets;
    free (named);
    free (inputs);
    return to->serial != 0;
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

/* Only hosts with the same programs compile. Those outside the system's directories come from this host. */
static const char *add_compilation (request_maker *by, request *to, parts *all,
                                    const char *const *words, compilation *of, bool has_terminal)
{
    char digests[TOOLCHAIN_PROGRAMS_MAX][PROGRAM_VERSION_SIZE], real[PATH_MAX];
    const char *programs[TOOLCHAIN_PROGRAMS_MAX + 1] = {0},
                                                  *versions[TOOLCHAIN_PROGRAMS_MAX + 1] = {0};
    char **environment = list_search_variables (&all->place);
    const program_search search = {environment, all->place.home};
    const toolchain *with =
        environment ? toolchain_find (&by->toolchains, &search, words[0], of) : NULL;
    for (size_t i = 0, n = 0; with && with->programs[i]; i++) {
        if (!program_is_of_host (&search, with->programs[i], real))
            continue;
        program_version (&search, with->programs[i], digests[n]);
        programs[n] = with->programs[i];
        versions[n] = digests[n];
        n++;
    }
    free (environment);
    if (!with)
        return "the compiler does not answer as gcc or clang";
    if (of->is_native && !with->native)
        return "only gcc for x86 can take -march=native to another host";
    if (!add_ticket (by, to, &all->place, words[0], of, with))
        return strerror (ENOMEM);
    add_compiler_words (all, words, with, has_terminal);
    parts checked = *all;
    checked.plan.has_desk = checked.plan.has_fallback = checked.plan.same_programs = true;
    checked.place.programs = programs;
    checked.place.versions = versions;
    add_input (to, &checked);
    return NULL;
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

/* ---- all calls -------------------------------------------------------------------------------- */

/* The command may be a script around a compiler. */
static const char *make_shared (request *to, parts *all, const char *const *words)
{
    for (; *words; words++) {
        if (compiler_is_native (*words))
            return "another host may have another CPU than -march=native means here";
        add_word (all, *words);
    }
    add_input (to, all);
    return NULL;
}

const char *request_make (request_maker *by, const call_packet *packet, const text *file,
                          request *made)
{
    const char *at = file->bytes, *end = at + file->size, *obstacle = strerror (ENOMEM);
    const char **words = packet->n_words && at ? text_strings (&at, end, packet->n_words) : NULL;
    parts all = {.plan = {.nonce = pxi_mix64 (pxi_clock_unix_ns ()) ^ (uint64_t)getpid (),
                          .ending = {1, {{SIGTERM, 2000}}},
                          .spares_host = true,
                          .is_call = true}};
    *made = (request){.subject = "a command"};
    if (words && place_read (at, (size_t)(end - at), &all.place))
        obstacle = packet->kind == CALL_SHARED
                       ? make_shared (made, &all, words)
                       : make_compilation (by, made, &all, words, packet->has_terminal);
    place_free (&all.place);
    free (all.words.bytes);
    free (all.block.bytes);
    free (words);
    return made->bytes.failed ? strerror (ENOMEM) : obstacle;
}

bool request_has_escaped (request_maker *by, const request *of, const void *log, size_t size)
{
    text paths = {0};
    const char **inputs = list_strings (&of->inputs);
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
    desk_remove (by->desk, of->serial);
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
}
