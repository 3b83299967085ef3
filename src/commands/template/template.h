/* The command that is run for each input: words with places for inputs.
 *
 *     {}     the input                  {1} {2}    an input by its number, {-1} from the end
 *     {.}    without its extension      {1.} ...   the same for each of the forms on the left
 *     {/}    the name without folders   {#}        the command's number, from 1 on
 *     {//}   the folder                 {%}        the slot that runs it, from 1 to the slots of its host
 *     {/.}   name without folders and extension
 *
 * A word can have several. Without any, the input is added as the last word. If a command has several inputs, {} as a
 * word of its own becomes a word for each. Inside a longer word they are joined by blanks, or with -N and -X that word
 * is repeated for each.
 *
 * Quotes and blanks. The command's words reach the program as this process got them, and an input is always (part of)
 * one word, whatever its bytes are. No shell reads either, so no name can be misread, and no shell has to be started:
 *
 *     peer-run -- grep 'a  b' {} ::: 'my file'           grep gets the two arguments "a  b" and "my file"
 *
 * Only a command that is one string with more than a program's name goes to /bin/sh, since only a shell can cut it:
 *
 *     peer-run -- 'sort {} | uniq -c > {.}.n' ::: *.txt   inputs are quoted as their place needs, also inside "..."
 *
 * Without a command, each input is such a string itself.
 *
 * GNU parallel joins all words with blanks and always has a shell read the result. It differs for:
 *     grep 'a  b' {}     the shell there gets a and b as two words, unless -q is given
 *     echo {} '>' x      a redirection there, and a word here, with a warning; write it as one string
 *     'echo "{}"'        its quotes become text there
 *     exit ::: 1 2       is the shell's own exit there; write 'exit {}'
 *     '{} -v'            an input as the program is cut at its blanks there
 *     {3} of two inputs  nothing there, an error here */
#ifndef PXI_COMMANDS_TEMPLATE_TEMPLATE_H
#define PXI_COMMANDS_TEMPLATE_TEMPLATE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/peer.h>

/* Stands for the text {} in words, where -I has named another place for inputs. */
#define TEMPLATE_BRACES "{\1}"
/* Markers after the opening brace, in this order. They make a template independent of options: see input/words.h. */
#define TEMPLATE_SPLITS "\3" /* -m: each input but the first begins a new word */
#define TEMPLATE_PLUS "\2"   /* a form of template/plus.h follows, after its position */
#define TEMPLATE_COUNT                                                                             \
    "\4" /* a number follows: the total for {##}, or the width of a # or % after it */

typedef struct template template;

/* Read `n_words` words, which have to outlive the template. `n_inputs` is the most inputs that a command gets.
 * NULL: `why` says what is wrong. */
template *template_new (const char *const *words, size_t n_words, size_t n_inputs,
                        char why[PX_WHY_SIZE]);
/* The same for a program that stays, and gets no inputs among its words. */
template *template_new_server (const char *const *words, size_t n_words, char why[PX_WHY_SIZE]);
void template_free (template **of);

/* Read one text, as the name of a file. No shell reads it; {} stands for all inputs, with blanks between them. */
template *template_text (const char *word, size_t n_inputs, char why[PX_WHY_SIZE]);
bool template_has_places (const template *of);
bool template_is_for_shell (const template *of);
/* Return the highest position, such as 3 for {3} or {-3}; 0 = there is none, or `of` is NULL. */
size_t template_n_positions (const template *of);
/* Return true if the brace at `open` begins a replacement string for an input, with or without --plus. */
bool template_is_input (const char *open, bool is_plus);
/* Return true if the `size` bytes at `open` stand in what looks like a file name: an argument that is no program text,
 * or an unquoted word of a shell command. Elsewhere braces belong to Python, C, a regular expression or the shell. */
bool template_is_in_name (const char *word, const char *open, size_t size, bool is_script);
/* Return true if the words of a command tell its inputs, and do not depend on its slot. */
bool template_tells_inputs (const template *of);

/* Return false if these words have a replacement string of GNU parallel that is not implemented. It would stay as text,
 * the same for all inputs, and `mv` would move all files to one name. `why` names it. */
bool template_is_supported (const char *const *words, size_t n_words, bool is_plus,
                            char why[PX_WHY_SIZE]);

typedef struct template_values {
    char *const *inputs;
    size_t n_inputs;
    uint64_t number; /* {#} */
    uint32_t slot;   /* {%} */
    bool repeats;    /* a word with {} in it is repeated for each input */
    bool is_shown;   /* to people, and not run: inputs have quotes only if their bytes need them */
} template_values;

/* Return the words of a command, NULL last, in one piece of memory that the caller frees. NULL: out of memory. */
char **template_fill (const template *of, const template_values *values);
/* Return the text of a template_text (). The caller frees it. NULL: out of memory. */
char *template_fill_text (const template *of, const template_values *values);
/* Return these words as people write a command, for --dry-run and logs. The caller frees it. NULL: out of memory. */
char *template_print (char *const *words);

#endif
