#include "commands/cc/request.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/archive.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/place.h"
#include "commands/protocol/variables.h"

#define SPECS ".peer-cc.specs" /* in the compiler's directory at the other host */

/* The parts of an input. */
typedef struct parts {
    command_plan plan;
    text words;
    command_place place;
    reads_list files;
} parts;

static void add_word (parts *to, const char *word)
{
    text_push (&to->words, word);
    to->plan.n_words++;
}

static void add_input (text *to, const parts *of)
{
    text plan = {.failed = of->words.failed}, piece = {0};
    const text *notes = &of->files.notes, *files = &of->files.archive;
    const command_head head = {.notes_size = (uint32_t)(notes->size + -notes->size % 8)};
    const command_request request = {.number = 1, .files_size = files->size};
    text_add (&plan, (const char *)&of->plan, sizeof of->plan);
    text_add (&plan, of->words.bytes, of->words.size);
    place_add (&plan, &of->place);
    text_add (&piece, (const char *)&head, sizeof head);
    text_add (&piece, notes->size ? notes->bytes : "", notes->size);
    text_add (&piece, "\0\0\0\0\0\0\0", -notes->size % 8);
    text_add (&piece, (const char *)&request, sizeof request);
    text_add (&piece, files->size ? files->bytes : "", files->size);
    block_add (to, plan.bytes, plan.size);
    block_add (to, piece.bytes, piece.size);
    to->failed |= plan.failed || piece.failed || notes->failed || files->failed;
    free (plan.bytes);
    free (piece.bytes);
}

/* gcc writes its options into the object, in the order in which cc1 got them. So those of this processor take the very
 * place that the driver has for them. */
static void add_native (parts *to, const char *options)
{
    char path[PATH_MAX], real[PATH_MAX];
    text specs = {0};
    text_put (&specs, "*cc1_cpu:\n%>march=native %>mtune=native ");
    text_put (&specs, options);
    text_put (&specs, "\n\n");
    pxi_format (path, sizeof path, "%s/" SPECS,
                realpath (to->place.folder, real) ? real : to->place.folder);
    archive_add (&to->files.archive,
                 &(archive_entry){
                     .mode = S_IRUSR, .path = path + 1, .bytes = specs.bytes, .size = specs.size});
    to->files.archive.failed |= specs.failed;
    add_word (to, "-specs=./" SPECS);
    free (specs.bytes);
}

/* Return NULL, or why the compilation stays here. */
static const char *add_compiler_words (parts *to, const char *const *words, const toolchain *with,
                                       bool has_terminal)
{
    const char *native = NULL;
    add_word (to, words[0]);
    if (has_terminal)
        add_word (to, "-fdiagnostics-color=always"); /* the user's own option comes later */
    while (*++words) {
        native = compiler_is_native (*words) ? *words : native;
        add_word (to, *words);
    }
    if (native && with->native)
        add_native (to, with->native);
    return with->native ? NULL : native;
}

/* Return a variable that changes where the compiler looks or what it writes, if the user has set one. */
static const char *find_variable (const command_place *place)
{
    static const char *const names[] = {CALL_STAYING_VARIABLES, NULL};
    const char *const *name = names;
    while (*name &&
           !variables_get ((char *const *)(uintptr_t)place->environment, *name, strlen (*name)))
        name++;
    return *name;
}

/* Only hosts with the same programs compile. */
static const char *add_compilation (request_maker *by, parts *to, const char *const *words,
                                    const compilation *of, bool has_terminal, text *input)
{
    char versions[TOOLCHAIN_PROGRAMS_MAX][PROGRAM_VERSION_SIZE], *path, english[] = "LC_ALL=C";
    const char *listed[TOOLCHAIN_PROGRAMS_MAX + 1] = {NULL};
    if (asprintf (&path, "PATH=%s", to->place.path) < 0)
        return strerror (ENOMEM);
    const program_search search = {(char *const[]){path, english, NULL}, to->place.folder, 0};
    const toolchain *with = toolchain_find (&by->toolchains, &search, words[0], of);
    for (size_t i = 0; with && with->programs[i]; i++) {
        program_version (&search, with->programs[i], versions[i]);
        listed[i] = versions[i];
    }
    free (path);
    const char *obstacle = with ? reads_find (by->reads, to->place.folder, of, with, &to->files)
                                : "the compiler does not answer as gcc or clang";
    obstacle = obstacle ? obstacle : add_compiler_words (to, words, with, has_terminal);
    if (obstacle)
        return obstacle;
    parts all = *to;
    all.plan.is_mirrored = all.plan.same_programs = true;
    all.place.programs = with->programs;
    all.place.versions = listed;
    add_input (input, &all);
    return NULL;
}

static void make_compilation (request_maker *by, parts *to, const char *const *words,
                              bool has_terminal, text *input, char *why)
{
    compilation read;
    compiler_read (&read, words);
    const char *obstacle = read.obstacle ? read.obstacle : find_variable (&to->place);
    obstacle = obstacle ? obstacle : add_compilation (by, to, words, &read, has_terminal, input);
    if (obstacle && *obstacle)
        pxi_format (why, PX_WHY_SIZE, "%s stays on this host: %s",
                    read.object[0] ? read.object : "a call", obstacle);
    compiler_free (&read);
}

/* The command may be a script around a compiler. */
static void make_shared (parts *to, const char *const *words, text *input, char *why)
{
    for (; *words && !compiler_is_native (*words); words++)
        add_word (to, *words);
    if (*words)
        pxi_format (why, PX_WHY_SIZE, "commands with %s stay on this host", *words);
    else
        add_input (input, to);
}

bool request_make (request_maker *by, const call_packet *packet, const text *request, text *input,
                   char why[PX_WHY_SIZE])
{
    const char *at = request->bytes, *end = at + request->size;
    const char **words = packet->n_words && at ? text_strings (&at, end, packet->n_words) : NULL;
    parts made = {.plan = {.nonce = pxi_mix64 (pxi_clock_unix_ns ()) ^ (uint64_t)getpid (),
                           .ending = {1, {{SIGTERM, 2000}}},
                           .spares_host = true,
                           .is_call = true}};
    *why = '\0';
    if (words && place_read (at, (size_t)(end - at), &made.place)) {
        if (packet->kind == CALL_SHARED)
            make_shared (&made, words, input, why);
        else
            make_compilation (by, &made, words, packet->has_terminal, input, why);
    }
    place_free (&made.place);
    free (made.words.bytes);
    free (made.files.archive.bytes);
    free (made.files.notes.bytes);
    free (words);
    return input->size && !input->failed;
}
