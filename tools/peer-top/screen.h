/* The terminal that peer-top writes to. */
#ifndef TOOLS_PEER_TOP_SCREEN_H
#define TOOLS_PEER_TOP_SCREEN_H

#include <stdbool.h>

#include "peer-top/rows.h"

enum screen_key { KEY_NONE, KEY_QUIT, KEY_SORT, KEY_HELP, KEY_UP, KEY_DOWN };

/* Begin to show one text after the other in the same place. The terminal is as it was when the program ends, also by a
 * signal. False: standard output is no terminal, or the keys are not ours. */
bool screen_begin (void);
/* Replace what is shown, without a moment in which nothing is. */
void screen_show (const struct text *text, uint32_t first);
/* Wait for a key, so long at most. */
enum screen_key screen_wait (int timeout_ms);
/* Write a text once: as much of each row as a terminal is wide, and all of it anywhere else. */
void screen_print (const struct text *text);

#endif
