/* peer-run --at: a time that people write, as Unix time. */
#ifndef PXI_CLI_START_TIME_H
#define PXI_CLI_START_TIME_H

#include <stdbool.h>
#include <stdint.h>

enum { START_TIME_WHY_SIZE = 200 };

/* Read a time after now_ns, in one of these forms:
 *     HH:MM[:SS]                      the next time that local clocks say so
 *     YYYY-MM-DD HH:MM[:SS][ZONE]     also with T between them; ZONE is Z or an offset as +01:00, else local time
 *     @SECONDS                        Unix time
 *     +90s +15m +2h +1d               from now on
 * All values are Unix time in ns. False: `why` says what is wrong, or what was understood if that time has passed. */
bool start_time_read (const char *text, uint64_t now_ns, uint64_t *at_ns,
                      char why[START_TIME_WHY_SIZE]);
/* Write "2026-03-29 08:00:00 +0200 (in 2 h 5 min)", in local time. */
void start_time_print (uint64_t at_ns, uint64_t now_ns, char *text, int size);

#endif
