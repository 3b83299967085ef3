/* Why an attempt was discarded, as data, and the words that the user reads. Only reasons.c has those words, except for
 * the advice on exports, which files/explain.c finds. */
#ifndef PXI_COMMANDS_POLICY_REASONS_H
#define PXI_COMMANDS_POLICY_REASONS_H

#include "commands/protocol/records.h"

/* Each abort_cause is a code, too. */
enum {
    REASON_NEVER_EXPORTED = ABORT_CAUSES,
    REASON_SECRET,
    REASON_PRIVATE,
    REASON_PRIVATE_CHANGED,
    REASON_INPUT,
    REASON_UNNAMED_OPERATION,
    REASON_NOT_SENT_WITH_JOB,
    REASON_UNSHARED,
    REASON_DAMAGED,
    REASON_UNRECEIVED,
    REASON_UNAPPLIED, /* and one for each further commit_extent */
    REASON_PENDING,
    REASON_PARTLY_APPLIED,
    REASON_CODES
};

enum { REASON_PATH_SIZE = 300, REASON_SIZE = 400 };

typedef struct reason {
    uint32_t code;
    char path[REASON_PATH_SIZE];  /* canonical, or a directory above it; "" = none */
    char shown[REASON_PATH_SIZE]; /* the path as the user would write it */
    char what[REASON_SIZE];       /* a sentence about the command */
    char advice[REASON_SIZE];     /* begins with "; "; "" = none */
} reason;

/* Set the code of a reason whose `shown` is set, and word it. `detail` is the host or the error, if there is one. */
void reason_word (reason *of, uint32_t code, const char *detail);

#endif
