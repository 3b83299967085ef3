/* The submitter's system software, which it lends to hosts that lack some of it (protocol/system.h). */
#ifndef PXI_COMMANDS_FILES_LENDING_H
#define PXI_COMMANDS_FILES_LENDING_H

#include "commands/files/exports.h"

/* Answer a RECORD_WANT_SYSTEM. Return true if this host has the path. */
bool lending_serve (const exports *command, const record *request, text *to);
/* Export the system's settings from now on, if the job may lend its software. Return true if it does. */
bool lending_begin (const exports *command);

#endif
