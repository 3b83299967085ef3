/* The terminal that peer-top writes to. */
#ifndef TOOLS_PEER_TOP_SCREEN_H
#define TOOLS_PEER_TOP_SCREEN_H

#include <stdbool.h>

#include "peer-top/rows.h"

enum screen_key { KEY_NONE, KEY_QUIT, KEY_SORT, KEY_HELP, KEY_ERRORS, KEY_UP, KEY_DOWN };

/* Begin to show one text after the other in the same place. The terminal is as it was when the program ends, also by a
 * signal. False: standard output is no terminal, or the keys are not ours. */
bool screen_begin (void);
/* Replace what is shown, without a moment in which nothing is. *first, the number of lines scrolled, is kept in range.
 * Until the user scrolls, the last sections are left out if they do not fit and have no `n_least`. */
void screen_show (const struct text *text, uint32_t *first);
/* Wait for a key, so long at most. */
enum screen_key screen_wait (int timeout_ms);
/* Write a text once: as wide as the terminal, or in 80 columns without one. */
void screen_print (const struct text *text);

#endif
