#include "commands/template/template.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "commands/template/plus.h"
#include "commands/template/shell.h"

enum { INDEX_DIGITS_MAX = 6 };

typedef enum kind { KIND_TEXT, KIND_INPUT, KIND_TOTAL, KIND_NUMBER, KIND_SLOT } kind;
typedef enum part { PART_ALL, PART_STEM, PART_NAME, PART_FOLDER, PART_NAME_STEM, PART_PLUS } part;

typedef struct piece {
    kind kind;
    part part;         /* of an input */
    int32_t index;     /* of an input, from 1 on, or from -1 on back from the end; 0 = all inputs */
    shell_place place; /* of an input, in a shell command */
    const char *bytes; /* of text, of a total, or the form of PART_PLUS */
    size_t size;       /* of these; the least width of a number or slot */
    bool splits;       /* TEMPLATE_SPLITS */
    bool ends_word;
    bool is_break; /* text that is no part of the words beside it, as a blank */
} piece;

struct template
{
    piece *pieces;
    size_t n_pieces;
    size_t n_words; /* 0: the inputs are the command */
    bool shell;     /* there is one word, and a shell reads it */
    bool text;      /* there is one word, and nobody splits it */
};

/* ---- reading ---------------------------------------------------------------------------------- */

/* Read the position in front of a form, if there is one, and return its length. */
static size_t read_index (const char *from, int32_t *index)
{
    size_t minus = *from == '-', digits = strspn (from + minus, "0123456789");
    *index = digits && digits <= INDEX_DIGITS_MAX ? (int32_t)strtol (from, NULL, 10) : 0;
    return *index ? minus + digits : 0;
}

/* Read a replacement string without its braces and markers. */
static bool read_form (const char *from, size_t size, bool is_plus, piece *to)
{
    static const struct {
        const char *text;
        kind kind;
        part part;
    } forms[] = {{"", KIND_INPUT, PART_ALL},         {".", KIND_INPUT, PART_STEM},
                 {"/", KIND_INPUT, PART_NAME},       {"//", KIND_INPUT, PART_FOLDER},
                 {"/.", KIND_INPUT, PART_NAME_STEM}, {"#", KIND_NUMBER, PART_ALL},
                 {"%", KIND_SLOT, PART_ALL}};
    int32_t index;
    size_t n = read_index (from, &index);
    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        if (strlen (forms[i].text) != size - n || memcmp (forms[i].text, from + n, size - n) ||
            (n && forms[i].kind != KIND_INPUT))
            continue;
        *to = (piece){.kind = forms[i].kind, .part = forms[i].part, .index = index};
        return true;
    }
    *to = (piece){
        .kind = KIND_INPUT, .part = PART_PLUS, .index = index, .bytes = from + n, .size = size - n};
    return is_plus && plus_kind_of (to->bytes, to->size) == PLUS_SUPPORTED;
}

/* Read what stands between { and }. */
static bool read_place (const char *from, size_t size, piece *to)
{
    if (size == 1 && *from == TEMPLATE_BRACES[1]) {
        *to = (piece){.kind = KIND_TEXT, .bytes = "{}", .size = 2};
        return true;
    }
    if (*from == *TEMPLATE_COUNT) {
        char last = from[size - 1];
        *to = (piece){.kind = KIND_TOTAL, .bytes = from + 1, .size = size - 1};
        if (last == '#' || last == '%')
            *to = (piece){.kind = last == '#' ? KIND_NUMBER : KIND_SLOT,
                          .size = strtoul (from + 1, NULL, 10) % 21};
        return true;
    }
    bool splits = *from == *TEMPLATE_SPLITS, is_plus = from[splits] == *TEMPLATE_PLUS;
    bool is_read = read_form (from + splits + is_plus, size - splits - is_plus, is_plus, to);
    to->splits = splits;
    return is_read;
}

bool template_is_input (const char *open, bool is_plus)
{
    piece place;
    size_t size = strcspn (open + 1, "{}");
    return open[1 + size] == '}' && read_form (open + 1, size, is_plus, &place) &&
           place.kind == KIND_INPUT;
}

/* Return the next place for an input in a word, or the end of the word. */
static const char *find_place (const char *from, const char **behind, piece *place)
{
    for (const char *open = from; (open = strchr (open, '{')); open++) {
        size_t size = strcspn (open + 1, "{}");
        if (open[1 + size] == '}' && read_place (open + 1, size, place)) {
            *behind = open + size + 2;
            return open;
        }
    }
    *behind = NULL;
    return from + strlen (from);
}

static bool add_piece (template *to, const piece *added)
{
    piece *pieces = reallocarray (to->pieces, to->n_pieces + 1, sizeof *pieces);
    if (!pieces)
        return false;
    to->pieces = pieces;
    to->pieces[to->n_pieces++] = *added;
    return true;
}

static bool is_break (const char *at)
{
    return strchr (" \t\n;&|<>()'\"`\\", *at) || (*at == '$' && at[1] == '(');
}

/* Add text. In a script, words and what is between them become pieces of their own. */
static bool add_text (template *to, const char *from, const char *end, bool is_script)
{
    while (from < end) {
        piece added = {.kind = KIND_TEXT, .bytes = from, .is_break = is_script && is_break (from)};
        while (from < end && (!is_script || is_break (from) == added.is_break))
            from++;
        added.size = (size_t)(from - added.bytes);
        if (!add_piece (to, &added))
            return false;
    }
    return true;
}

static bool add_word (template *to, const char *word)
{
    const char *behind = word;
    bool is_script = strpbrk (word, " \t\n") != NULL;
    while (behind) {
        piece place;
        const char *from = behind, *end = find_place (from, &behind, &place);
        if (!add_text (to, from, end, is_script))
            return false;
        if (behind && !add_piece (to, &place))
            return false;
    }
    to->n_words++;
    return add_piece (to, &(piece){.kind = KIND_TEXT, .ends_word = true, .is_break = true});
}

/* Return true if there is a place of a kind up to `last`. */
static bool has_places (const template *of, kind last)
{
    size_t i = 0;
    while (i < of->n_pieces && (of->pieces[i].kind == KIND_TEXT || of->pieces[i].kind > last))
        i++;
    return i < of->n_pieces;
}

bool template_has_places (const template *of)
{
    return has_places (of, KIND_SLOT);
}

bool template_is_for_shell (const template *of)
{
    return of->shell;
}

size_t template_n_positions (const template *of)
{
    size_t most = 0;
    for (size_t i = 0; of && i < of->n_pieces; i++)
        most = (size_t)abs (of->pieces[i].index) > most ? (size_t)abs (of->pieces[i].index) : most;
    return most;
}

bool template_tells_inputs (const template *of)
{
    size_t i = 0;
    while (i < of->n_pieces && of->pieces[i].kind != KIND_SLOT)
        i++;
    return i == of->n_pieces && (!of->n_words || has_places (of, KIND_INPUT));
}

/* A string that is more than a program's name needs a shell. */
static bool read_words (template *to, const char *const *words, size_t n_words)
{
    for (size_t i = 0; i < n_words; i++) {
        if (!add_word (to, words[i]))
            return false;
    }
    for (size_t i = 0; i < to->n_pieces && n_words == 1; i++)
        to->shell = to->shell || (to->pieces[i].kind == KIND_TEXT &&
                                  shell_is_needed (to->pieces[i].bytes, to->pieces[i].size));
    return true;
}

/* A command that says no place for its inputs gets them behind its words. */
static bool add_inputs (template *to)
{
    if (!to->n_words || template_has_places (to))
        return true;
    if (!to->shell)
        return add_word (to, "{}");
    to->n_pieces--; /* the end of the word */
    to->n_words = 0;
    return add_piece (to, &(piece){.kind = KIND_TEXT, .bytes = " ", .size = 1, .is_break = true}) &&
           add_word (to, "{}");
}

/* ---- checking --------------------------------------------------------------------------------- */

static bool check (template *of, size_t n_inputs, char *why)
{
    shell_state state = {0};
    for (size_t i = 0; i < of->n_pieces; i++) {
        piece *checked = &of->pieces[i];
        const char *cause = NULL;
        if (checked->kind == KIND_TEXT)
            shell_read (&state, checked->bytes, checked->size);
        else
            checked->place = shell_put (&state, &cause);
        if (checked->kind != KIND_INPUT)
            continue;
        if ((size_t)abs (checked->index) > n_inputs)
            return !pxi_fail (PX_EINVAL, why,
                              "{%d} is out of range: each command gets only %zu input%s",
                              (int)checked->index, n_inputs, n_inputs == 1 ? "" : "s");
        if (of->shell && cause)
            return !pxi_fail (PX_EINVAL, why,
                              "an input cannot be put safely into this shell command: %s", cause);
    }
    return true;
}

template *template_new (const char *const *words, size_t n_words, size_t n_inputs,
                        char why[PX_WHY_SIZE])
{
    template *read = calloc (1, sizeof *read);
    if (!read || !read_words (read, words, n_words) || !add_inputs (read))
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    else if (check (read, n_inputs, why))
        return read;
    template_free (&read);
    return NULL;
}

template *template_new_server (const char *const *words, size_t n_words, char why[PX_WHY_SIZE])
{
    template *read = calloc (1, sizeof *read);
    if (!read || !read_words (read, words, n_words))
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    else if (!n_words)
        snprintf (why, PX_WHY_SIZE, "--persistent needs a program to run");
    else if (has_places (read, KIND_NUMBER))
        snprintf (why, PX_WHY_SIZE,
                  "with --persistent, the program reads its inputs from standard input, so its "
                  "arguments can contain no replacement string except {%%}");
    else
        return read;
    template_free (&read);
    return NULL;
}

template *template_text (const char *word, size_t n_inputs, char why[PX_WHY_SIZE])
{
    template *read = calloc (1, sizeof *read);
    if (!read || !add_word (read, word)) {
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    } else if (check (read, n_inputs, why)) {
        read->text = true;
        return read;
    }
    template_free (&read);
    return NULL;
}

void template_free (template **of)
{
    if (*of)
        free ((*of)->pieces);
    free (*of);
    *of = NULL;
}

/* ---- replacement strings that only GNU parallel has ------------------------------------------- */

enum { SHOWN_MAX = 60 };

/* Return the size of a Perl expression, {= ... =}, at `open`; 0 = there is none. sed has a command =, as in {=;p}. */
static size_t perl_size (const char *open)
{
    if (open[1] != '=' || strchr (";}", open[2 + strspn (open + 2, " ")]))
        return 0;
    const char *close = strstr (open + 2, "=}");
    return close ? (size_t)(close - open) + 2 : 0;
}

/* Return the size of a string of --plus, or of a positional one such as {0} or {1 .}; 0 = there is none at `open`. */
static size_t other_size (const char *open, bool is_plus)
{
    piece place;
    size_t size = strcspn (open + 1, "{}");
    if (open[1 + size] != '}' || read_place (open + 1, size, &place))
        return 0;
    size_t minus = open[1] == '-', digits = strspn (open + 1 + minus, "0123456789");
    size_t index = digits ? minus + digits + strspn (open + 1 + minus + digits, " \t") : 0;
    const char *form = open + 1 + index;
    if (is_plus)
        return plus_kind_of (form, size - index) ? size + 2 : 0;
    bool is_found = digits && !isdigit ((unsigned char)*form) && size - index <= 2 &&
                    read_place (form, size - index, &place);
    return is_found || plus_is_fixed (form, size - index) ? size + 2 : 0;
}

bool template_is_in_name (const char *word, const char *open, size_t size, bool is_script)
{
    static const char code[] = " \t\n'\"`\\$()[]<>;|&*?^";
    shell_state state = {0};
    size_t before = (size_t)(open - word);
    if (!is_script)
        return strcspn (word, code) >= before && !strpbrk (open + size, code);
    shell_read (&state, word, before);
    return !state.n_open && !state.escaped && !state.broken && (!before || open[-1] != '$');
}

bool template_is_supported (const char *const *words, size_t n_words, bool is_plus,
                            char why[PX_WHY_SIZE])
{
    text all = {0}; /* an expression may span words */
    const char *found = NULL, *advice = NULL;
    size_t size = 0;
    for (size_t i = 0; i < n_words; i++) {
        text_put (&all, words[i]);
        text_put (&all, " ");
    }
    for (const char *at = all.failed ? NULL : all.bytes; !found && at && (at = strchr (at, '{'));
         at++) {
        found = (size = perl_size (at)) ? at : NULL;
        advice = "Perl expressions of GNU parallel are not supported: use {.}, {/}, {//} or {/.}, "
                 "or a shell command such as 'mv {} \"$(echo {} | sed s/old/new/)\"'";
    }
    for (size_t i = 0; i < n_words; i++) {
        for (const char *at = words[i]; !found && (at = strchr (at, '{')); at++) {
            if (is_plus && (size = other_size (at, true))) {
                found = at;
                advice = "this replacement string of --plus is not supported: use a shell command "
                         "instead. A pattern, as in {%.txt}, may contain only text, dots and "
                         "escaped punctuation";
            } else if ((size = other_size (at, false)) &&
                       template_is_in_name (words[i], at, size, n_words == 1)) {
                found = at;
                advice =
                    "this replacement string of GNU parallel needs --plus, or is not supported: "
                    "use {}, {.}, {/}, {//}, {/.}, {#}, {%} or {1}. If the braces are meant as "
                    "literal text, write the command as one string and put the braces in quotes";
            }
        }
    }
    if (found)
        snprintf (why, PX_WHY_SIZE, "%.*s: %s", size < SHOWN_MAX ? (int)size : SHOWN_MAX, found,
                  advice);
    else if (all.failed)
        snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    free (all.bytes);
    return !found && !all.failed;
}

/* ---- parts of an input ------------------------------------------------------------------------ */

/* Return what dirname (1) prints: slashes at the end do not count. */
static const char *folder_of (const char *input, size_t *size)
{
    size_t n = strlen (input);
    while (n > 1 && input[n - 1] == '/')
        n--;
    const char *slash = memrchr (input, '/', n);
    for (n = slash ? (size_t)(slash - input) : 1; n > 1 && input[n - 1] == '/';)
        n--;
    *size = n ? n : 1;
    return slash ? input : ".";
}

static void add_part (text *to, const char *input, part wanted)
{
    const char *slash = strrchr (input, '/'), *from = input;
    if (slash && (wanted == PART_NAME || wanted == PART_NAME_STEM))
        from = slash + 1;
    size_t size = strlen (from);
    const char *dot = strrchr (from, '.');
    if (wanted == PART_FOLDER)
        from = folder_of (input, &size);
    else if (dot && (wanted == PART_STEM || wanted == PART_NAME_STEM) && !strchr (dot, '/'))
        size = (size_t)(dot - from);
    text_add (to, from, size);
}

/* ---- filling ---------------------------------------------------------------------------------- */

typedef struct filling {
    const template *of;
    const template_values *values;
    text words; /* each with a NUL behind it */
    text part;  /* of an input */
    size_t n_words;
    bool has_text;     /* the word, perhaps of no bytes */
    bool has_gap;      /* an input that the word wants is missing */
    char *const *only; /* the input for which a word is repeated; NULL = {} stands for all */
} filling;

static void add (filling *to, const char *bytes, size_t size)
{
    text_add (&to->words, bytes, size);
    to->has_text = true;
}

/* A word of missing inputs alone is left out. */
static void end_word (filling *to)
{
    if (to->has_text || !to->has_gap) {
        text_add (&to->words, "", 1);
        to->n_words++;
    }
    to->has_text = to->has_gap = false;
}

static void add_input (filling *to, const piece *place, const char *input)
{
    to->part.size = 0;
    if (place->part == PART_PLUS)
        plus_add (&to->part, place->bytes, place->size, input);
    else
        add_part (&to->part, input, place->part);
    if (to->part.failed)
        to->words.failed = true;
    else if (to->of->shell && (!to->values->is_shown || !to->part.size ||
                               shell_is_needed (to->part.bytes, to->part.size)))
        shell_add (&to->words, place->place, to->part.bytes);
    else
        text_add (&to->words, to->part.bytes, to->part.size);
    to->has_text = true;
}

/* Return true if each input of this place begins a word. */
static bool is_word (const template *of, const piece *place)
{
    return !of->shell && !of->text &&
           (place->splits || ((place == of->pieces || place[-1].ends_word) && place[1].ends_word));
}

static void add_all_inputs (filling *to, const piece *place)
{
    for (size_t i = 0; i < to->values->n_inputs; i++) {
        if (i && is_word (to->of, place))
            end_word (to);
        else if (i)
            add (to, " ", 1);
        add_input (to, place, to->values->inputs[i]);
    }
    to->has_gap = to->has_gap || !to->values->n_inputs;
}

static void add_one_input (filling *to, const piece *place)
{
    size_t n = to->values->n_inputs, index = (size_t)abs (place->index);
    if (index > n)
        to->has_gap = true;
    else
        add_input (to, place, to->values->inputs[place->index > 0 ? index - 1 : n - index]);
}

static void add_count (filling *to, uint64_t count, size_t width)
{
    char digits[24];
    add (to, digits, (size_t)snprintf (digits, sizeof digits, "%0*" PRIu64, (int)width, count));
}

static void fill_piece (filling *to, const piece *from)
{
    if (from->ends_word)
        end_word (to);
    else if (from->kind == KIND_TEXT || from->kind == KIND_TOTAL)
        add (to, from->bytes, from->size);
    else if (from->kind == KIND_NUMBER)
        add_count (to, to->values->number, from->size);
    else if (from->kind == KIND_SLOT)
        add_count (to, to->values->slot, from->size);
    else if (from->index)
        add_one_input (to, from);
    else if (to->only)
        add_input (to, from, *to->only);
    else
        add_all_inputs (to, from);
}

/* Fill the pieces up to the next break, once or for each input, and that break. Return the piece behind them. */
static const piece *fill_word (filling *to, const piece *first)
{
    const piece *end = first;
    size_t n = 0;
    for (; !end->is_break; end++) {
        if (end->kind == KIND_INPUT && !end->index && to->values->repeats)
            n = to->values->n_inputs;
    }
    bool is_whole = !to->of->shell && !to->of->text && end->ends_word &&
                    (first == to->of->pieces || first[-1].ends_word);
    for (size_t i = 0; !i || i < n; i++) {
        if (i && is_whole)
            end_word (to);
        else if (i)
            add (to, " ", 1);
        to->only = n ? &to->values->inputs[i] : NULL;
        for (const piece *at = first; at < end; at++)
            fill_piece (to, at);
    }
    fill_piece (to, end);
    return end + 1;
}

#define SHELL "/bin/sh\0-c" /* and a NUL */
enum { SHELL_WORDS = 2 };

/* Put the words and the pointers to them into one piece of memory. */
static char **finish (filling *from)
{
    char **words = NULL;
    size_t n = from->n_words + 1;
    if (!from->words.failed && !from->part.failed)
        words = malloc (n * sizeof *words + from->words.size);
    if (words) {
        char *next = (char *)(words + n);
        memcpy (next, from->words.bytes, from->words.size);
        for (size_t i = 0; i < from->n_words; i++, next += strlen (next) + 1)
            words[i] = next;
        words[from->n_words] = NULL;
    }
    free (from->words.bytes);
    free (from->part.bytes);
    return words;
}

/* Without a command, the inputs are one. */
static char **fill_with_inputs (const template_values *values)
{
    filling to = {.values = values};
    text string = {0};
    for (size_t i = 0; i < values->n_inputs; i++) {
        text_add (&string, " ", i > 0);
        text_add (&string, values->inputs[i], strlen (values->inputs[i]));
    }
    bool shell = !string.size || shell_is_needed (string.bytes, string.size);
    text_add (&to.words, SHELL, shell ? sizeof SHELL : 0);
    text_add (&to.words, string.size ? string.bytes : "", string.size + 1);
    to.n_words = shell ? SHELL_WORDS + 1 : 1;
    to.words.failed = to.words.failed || string.failed;
    free (string.bytes);
    return finish (&to);
}

char **template_fill (const template *of, const template_values *values)
{
    filling to = {.of = of, .values = values};
    if (!of->n_words)
        return fill_with_inputs (values);
    if (of->shell) {
        text_add (&to.words, SHELL, sizeof SHELL);
        to.n_words = SHELL_WORDS;
    }
    for (const piece *at = of->pieces; at < of->pieces + of->n_pieces;)
        at = fill_word (&to, at);
    return finish (&to);
}

char *template_fill_text (const template *of, const template_values *values)
{
    char **words = template_fill (of, values);
    char *filled = words ? strdup (words[0] ? words[0] : "") : NULL;
    free (words);
    return filled;
}

char *template_print (char *const *words)
{
    text line = {0};
    bool shell = words[0] && !strcmp (words[0], "/bin/sh") && words[1] &&
                 !strcmp (words[1], "-c") && words[2] && !words[3];
    if (shell)
        text_add (&line, words[2], strlen (words[2]));
    for (size_t i = 0; !shell && words[i]; i++) {
        text_add (&line, " ", i > 0);
        shell_print (&line, words[i]);
    }
    return text_end (&line);
}
