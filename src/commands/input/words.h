/* The words of a command as typed: their translation for templates, and warnings about likely mistakes. */
#ifndef PXI_COMMANDS_INPUT_WORDS_H
#define PXI_COMMANDS_INPUT_WORDS_H

#include "commands/input/sources.h"

typedef struct words_plan {
    const char *mark;    /* -I; NULL = {} */
    const inputs *names; /* --header */
    bool is_plus;        /* --plus */
    bool splits;         /* -m: several inputs within a word become several words */
    sources *sources;    /* counted for {##} and {0#}; NULL = the number of commands is unknown */
    uint32_t n_slots;    /* for {0%} */
} words_plan;

/* Return the text as templates read it, without any option. The caller frees it. NULL: `why` says what is wrong. */
char *words_translate (const words_plan *plan, const char *given, char why[PX_WHY_SIZE]);
/* Return a warning if GNU parallel would give these words to a shell, and they seem to be written for one. The caller
 * frees it. NULL = none. */
char *words_warn_of_shell (const char *const *words, size_t n_words);
/* The same if a word has text around {}, which -n repeats for each input and GNU parallel does not. */
char *words_warn_of_context (const char *const *words, size_t n_words);
/* The same if a plain argument has a {name} that is nearly the name of a column. */
char *words_warn_of_typo (const char *const *words, size_t n_words, const inputs *names);

#endif
