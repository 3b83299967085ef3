/* The attempts of one command that may publish live files (QUESTION_PUBLISH).
 *
 * An attempt that was taken for lost may still run. Two attempts must not both continue the same files, so whichever
 * publishes first makes the other one stale. A stale attempt neither publishes nor commits. */
#ifndef PXI_COMMANDS_FILES_PUBLICATIONS_H
#define PXI_COMMANDS_FILES_PUBLICATIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/support/text.h"

/* Zeros: no attempt is known. */
typedef struct publications {
    text attempts;  /* an array of all that have asked a question */
    size_t n_stale; /* the first ones of these, except the publisher */
    uint64_t publisher;
} publications;

/* Return true if this is the first question of an attempt. */
bool publications_meet (publications *in, uint64_t attempt);
/* Let an attempt change the live files. False: it is stale. */
bool publications_grant (publications *in, uint64_t attempt);
void publications_clear (publications *of);

#endif
