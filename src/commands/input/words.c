#include "commands/input/words.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands/input/columns.h"
#include "commands/template/shell.h"
#include "commands/template/template.h"

#define BREAKS " \t\n;&|<>()'\"`" /* between the words of a shell command */

/* ---- translation ------------------------------------------------------------------------------ */

/* Write the translation of a string of --plus that depends on the whole run; "" = `open` begins none. */
static bool translate_count (const words_plan *plan, const char *open, char to[32], char *why)
{
    uint64_t n = plan->n_slots;
    bool is_total = !strncmp (open, "{##}", 4), is_number = !strncmp (open, "{0#}", 4);
    *to = '\0';
    if ((is_total || is_number) && !sources_count (plan->sources, &n, why))
        return false;
    if (is_total)
        snprintf (to, 32, "{" TEMPLATE_COUNT "%" PRIu64 "}", n);
    else if (is_number || !strncmp (open, "{0%}", 4))
        snprintf (to, 32, "{" TEMPLATE_COUNT "%d%c}", snprintf (NULL, 0, "%" PRIu64, n), open[2]);
    else if (!strncmp (open, "{slot}", 6))
        strcpy (to, "{%}");
    return true;
}

static bool add_markers (const words_plan *plan, const char *from, text *to, char *why)
{
    bool splits = plan->splits && !strpbrk (from, " \t\n");
    for (const char *at = from; *at; at++) {
        char count[32] = "";
        if (*at == '{' && plan->is_plus && !translate_count (plan, at, count, why))
            return false;
        if (*count) {
            text_put (to, count);
            at = strchr (at, '}');
            continue;
        }
        text_add (to, at, 1);
        bool is_plain = *at == '{' && template_is_input (at, false);
        bool is_plus = *at == '{' && !is_plain && plan->is_plus && template_is_input (at, true);
        text_put (to, splits && (is_plain || is_plus) ? TEMPLATE_SPLITS : "");
        text_put (to, is_plus ? TEMPLATE_PLUS : "");
    }
    return true;
}

char *words_translate (const words_plan *plan, const char *given, char why[PX_WHY_SIZE])
{
    text made = {0};
    bool has_mark = plan->mark && strcmp (plan->mark, "{}");
    char *marked = has_mark ? mark_replace (given, plan->mark) : strdup (given);
    char *named = marked ? header_replace (marked, plan->names) : NULL;
    snprintf (why, PX_WHY_SIZE, "%s", strerror (ENOMEM));
    text_add (&made, "", 0);
    if (!named || !add_markers (plan, named, &made, why))
        made.failed = true;
    free (marked);
    free (named);
    return text_end (&made);
}

/* ---- warnings --------------------------------------------------------------------------------- */

/* Return true if the word seems to be meant for a shell. The same characters are common in the arguments of awk, sed,
 * printf and sh -c, which must not get a warning. */
static bool is_for_shell (const char *word, const char *before)
{
    size_t size = strlen (word), plain = strcspn (word, "<>|&;()$`'\"\\*");
    const char *at = word + plain, *brace = memchr (word, '{', plain);
    bool has_input = brace && template_is_input (brace, true);
    bool is_value = before[0] == '-' && before[1] && strpbrk (word, " \t\n");
    if (*word == '\'' || *word == '"') /* quotes for a second shell */
        return size > 2 && strchr (word + 1, *word) == word + size - 1;
    if (is_value || !*at)
        return false;
    if (*at == '<' && at[1] != '(' && strchr (at, '>') && !strchr (at, ' ')) /* markup */
        return false;
    if (strchr ("<>|&;", *at))
        return has_input || plain == strspn (word, " 12") ||
               (*at == ';' && !at[1] && before[0] != '-' && !strchr (word, '/'));
    if (*at == '$')
        return (at[1] == '(' || at[1] == '{' || isalpha ((unsigned char)at[1])) &&
               !(brace && !has_input) && strncmp (at, "$NF", 3) && strncmp (at, "$(NF", 4) &&
               !(at[1] != '(' && strpbrk (at, ";()"));
    return *at == '`' || (*at == '*' && has_input && before[0] != '-');
}

char *words_warn_of_shell (const char *const *words, size_t n_words)
{
    text joined = {0}, warning = {0};
    if (n_words == 1 && !strncmp (words[0], "{} ", 3))
        return strdup ("the command starts with {}, so each input is taken as one program name, "
                       "even if it contains spaces. Write 'eval {} ...' to run inputs as command "
                       "lines, or '\"{}\" ...' to silence this warning");
    const char *found = n_words > 1 && strpbrk (words[0], " =<>|&;($`") && !strchr ("./", *words[0])
                            ? words[0]
                            : NULL;
    bool has_exec = false; /* of find, which ends with a semicolon */
    for (size_t i = 1; i < n_words && !found; i++) {
        has_exec = has_exec || !strncmp (words[i], "-exec", 5);
        if (is_for_shell (words[i], words[i - 1]) && !(has_exec && !strcmp (words[i], ";")))
            found = words[i];
    }
    if (!found)
        return NULL;
    for (size_t i = 0; i < n_words; i++) {
        text_put (&joined, i ? " " : "");
        text_put (&joined, words[i]);
    }
    shell_show (&warning, found);
    text_put (&warning,
              " is passed literally, because a command given as several arguments runs without a "
              "shell (-q silences this warning). To use a shell, quote the whole command: ");
    shell_show (&warning, joined.failed ? "" : joined.bytes);
    free (joined.bytes);
    return text_end (&warning);
}

char *words_warn_of_context (const char *const *words, size_t n_words)
{
    for (size_t i = 0; i < n_words; i++) {
        for (const char *at = words[i]; (at = strchr (at, '{')); at++) {
            if (template_is_input (at, false) && !strchr ("-0123456789", at[1]) &&
                ((at > words[i] && !strchr (BREAKS, at[-1])) ||
                 !strchr (BREAKS, strchr (at, '}')[1])))
                return strdup ("-n repeats the text around {} for each input, unlike GNU parallel. "
                               "Use -N instead to repeat that text without this warning, or add -m "
                               "to write it only once");
        }
    }
    return NULL;
}

/* Return true if the names differ only in case, in the order of their letters, or in one letter of four or more. */
static bool is_similar (const char *name, size_t size, const char *column)
{
    int counts[256] = {0}, n_more = 0, n_fewer = 0;
    for (size_t i = 0; i < size; i++)
        counts[tolower ((unsigned char)name[i])]++;
    for (const char *at = column; *at; at++)
        n_fewer += counts[tolower ((unsigned char)*at)]-- <= 0;
    for (size_t i = 0; i < 256; i++)
        n_more += counts[i] > 0 ? counts[i] : 0;
    int most = size >= 4 || strlen (column) >= 4;
    return n_more <= most && n_fewer <= most;
}

char *words_warn_of_typo (const char *const *words, size_t n_words, const inputs *names)
{
    for (size_t i = 0; i < n_words; i++) {
        for (const char *at = words[i]; (at = strchr (at, '{')); at++) {
            size_t n = strspn (at + 1, SHELL_NAME), size = n + strspn (at + 1 + n, "/.") + 2;
            if (!n || isdigit ((unsigned char)at[1]) || at[size - 1] != '}' ||
                !template_is_in_name (words[i], at, size, n_words == 1))
                continue;
            for (size_t k = 0; k < names->n; k++) {
                char *warning;
                if (is_similar (at + 1, n, names->items[k]))
                    return asprintf (&warning,
                                     "%.*s is not a column, so it is passed as literal text. Did "
                                     "you mean {%s}?",
                                     (int)size, at, names->items[k]) < 0
                               ? NULL
                               : warning;
            }
        }
    }
    return NULL;
}
