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
#include "commands/protocol/detached.h"
#include "commands/protocol/place.h"
#include "commands/protocol/variables.h"

/* The parts of an input. */
typedef struct parts {
    command_plan plan;
    text words;
    command_place place;
} parts;

static void add_word (parts *to, const char *word)
{
    text_push (&to->words, word);
    to->plan.n_words++;
}

static void add_input (text *to, const parts *of)
{
    text plan = {.failed = of->words.failed}, piece = {0};
    const text none = {0}, *notes = &none, *files = &none;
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
    }
    place_free (&made.place);
    free (made.words.bytes);
    free (words);
    return input->size && !input->failed;
}
