/* The submitter's system software, which it lends to hosts that lack some of it (host/system.h). */
#ifndef PXI_COMMANDS_FILES_LENDING_H
#define PXI_COMMANDS_FILES_LENDING_H

#include "commands/files/recall.h"
#include "commands/host/system.h"

typedef struct lender {
    const exports *command;
    recall *earlier;      /* NULL = misses cannot be remembered */
    const char *peer;     /* that asks */
    system_note_fn *note; /* may be NULL */
    void *context;
} lender;

/* Answer each RECORD_SOFTWARE, RECORD_WANT_SYSTEM and RECORD_NOTICE, and ignore the others. The user is told before
 * the system's settings are exported. Return false if the host has to ask again before it can start. */
bool lending_answer (const lender *by, record_reader requests, text *to);

#endif
