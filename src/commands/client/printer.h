/* Outputs of commands on their way to standard output and standard error, or to files (--results). Each output is whole
 * and never interleaved, as commands end or in the order of their inputs. */
#ifndef PXI_COMMANDS_CLIENT_PRINTER_H
#define PXI_COMMANDS_CLIENT_PRINTER_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include <peerexec/peer.h>

#include "commands/client/fleet.h"
#include "commands/template/template.h"

typedef struct printer printer;

/* With a `tag`, as of template_text (), each line begins with it and a tab. Outputs that wait are in memory up to
 * n_bytes_max, and then on disk. NULL: `why` says what is wrong. */
printer *printer_new (const char *tag, size_t n_inputs, size_t n_bytes_max, char why[PX_WHY_SIZE]);
/* Take the end of a command, and free it when it is printed. False: out of memory. */
bool printer_add (printer *to, const template_values *of, const fleet_end *end);
/* Print a line in front of the output that was added last, and free it. */
void printer_head (printer *to, char *line);
/* Print whole lines of a command that still runs, at once. Returns as printer_print (). */
bool printer_print_now (printer *to, const template_values *of, FILE *stream, const char *bytes,
                        size_t size);
/* Print all outputs of commands below this number. False: standard output takes no more, or what waited on disk
 * cannot be read. errno says why. */
bool printer_print (printer *of, uint64_t below);
void printer_free (printer **of);

/* --results NAME: what each command prints goes to files, where GNU parallel has them.
 *
 *     NAME/1/INPUT/2/INPUT/stdout, stderr, seq     a folder for each source and its input; seq is the command's number
 *     x_{1}, x_{1}.err, x_{1}.seq                  if NAME, here x_{1}, has places for inputs
 *     x_{1}/stdout, stderr, seq                    the same, if it ends with a slash
 *
 * Each file appears whole, seq last: so what has a seq is complete. In names of folders, \ is \\, a slash \_ and a tab
 * \t, as there. GNU parallel loses outputs whose inputs are empty, . or .., are alike in their first 255 bytes, or come
 * from --pipe. Here they have folders of their own: \0, \., \.., the start with the command's number, and the number.
 * If several commands have equal inputs, the files are those of the last one that ends. */

typedef struct results results;

/* `n_sources` counts the sources of inputs, and `n_inputs` is the most inputs that a command gets. Sources with `names`
 * have them in place of numbers; the names outlive the results. NULL: `why` says what is wrong. */
results *results_new (const char *name, const inputs *names, size_t n_sources, size_t n_inputs,
                      char why[PX_WHY_SIZE]);
/* Make the folder NAME, so that a mistake is found before the first command starts. If NAME has places, its folders are
 * made later. False: errno says why. */
bool results_begin (const results *to);
/* False: errno says why. */
bool results_add (const results *to, const template_values *of, const fleet_end *end);
/* Return true if all files of this command are there. */
bool results_have (const results *all, const template_values *of);
void results_free (results **of);

#endif
