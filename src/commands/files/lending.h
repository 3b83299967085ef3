/* The submitter's system software, which it lends to hosts that lack some of it (protocol/system.h). */
#ifndef PXI_COMMANDS_FILES_LENDING_H
#define PXI_COMMANDS_FILES_LENDING_H

#include "commands/files/recall.h"
#include "commands/protocol/system.h"

typedef struct lender {
    const exports *command;
    recall *earlier; /* NULL = misses cannot be remembered */
    void (*tell) (void *context, system_notice kind, const char *about);
    void *context;
} lender;

/* Answer a RECORD_SOFTWARE, a RECORD_WANT_SYSTEM or a RECORD_NOTICE, and ignore other requests. The user is told before
 * the system's settings are exported. Return false if the host has to ask again before it can start. */
bool lending_answer (const lender *by, const record *request, text *to);

#endif
