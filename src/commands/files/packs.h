/* Packs keep a cold start from growing with the number of hosts. Commands of one job ask for nearly the same files of
 * the user's software, in the same order. The replies to the first host are collected in packs. A host that repeats one
 * of its requests is referred to those packs, which it fetches as shared questions, and so mostly from other hosts.
 *
 * Hosts that start together would ask in lockstep, and the packs would stay tiny. So a host waits for an open pack, for
 * a small part of the time that the collecting has taken. Nobody is elected: whoever asks for something new leads.
 *
 * A command gets only metadata that is newer than its submission. Its commit validates what it has used, except
 * Python's search for modules in a listing. Contents are named by their file's state, and do not age. Any thread. */
#ifndef PXI_COMMANDS_FILES_PACKS_H
#define PXI_COMMANDS_FILES_PACKS_H

#include "commands/files/exports.h"

typedef struct packs packs;

typedef struct packs_visit {
    const exports *command;
    const char *peer;
    uint64_t next; /* the first pack that the attempt may still be referred to */
    uint64_t submitted_ns, now_ns;
} packs_visit;

/* NULL: out of memory. */
packs *packs_new (void);
void packs_free (packs *of);
/* Return true if packs answer some of these requests. Then add a RECORD_PACKS to the reply, postpone all requests for
 * files, and add the other requests to `rest`. */
bool packs_refer (packs *in, const packs_visit *by, record_reader requests, text *reply,
                  text *rest);
/* Collect the records of a reply that all commands of the job would get alike. */
void packs_collect (packs *in, const packs_visit *by, record_reader reply);
/* Close a pack, and return a copy of its records, which the caller frees. It is empty if the pack is gone. */
text packs_read (packs *in, uint64_t index);

#endif
