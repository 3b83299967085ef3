/* The facts that a job carries about its submitter, for workers that cannot ask it: after a failover, or without a
 * cluster key. The record has no content of a file, and no value of a variable.
 *
 * Journals store it. Version 1 is a pxi_record_head, four texts that each end with NUL (the working directory, the home
 * directory, the locale, and a value for TZ), and then pxi_record_marks. */
#ifndef PXI_EXEC_PURITY_RECORD_H
#define PXI_EXEC_PURITY_RECORD_H

#include "exec/purity/facts.h"

enum { PXI_RECORD_WORK, PXI_RECORD_HOME, PXI_RECORD_PLACES };

typedef struct pxi_record_place {
    uint64_t device, inode, born_ns; /* inode 0 = there is no such directory */
    uint64_t is_on_network;
} pxi_record_place;

typedef struct pxi_record_head {
    pxi_host_facts host;
    pxi_record_place places[PXI_RECORD_PLACES];
    uint64_t zone;              /* pxi_settings_zone () */
    uint32_t is_cxx_classic;    /* std::locale::global () was not called */
    uint32_t has_all_variables; /* there was room for their marks */
} pxi_record_head;

/* Short hashes of an environment variable, or of the path of a shipped file. */
typedef struct pxi_record_mark {
    uint8_t name[3];
    uint8_t value[3]; /* all 0 = a secret, or a file */
} pxi_record_mark;

typedef struct pxi_record {
    pxi_record_head head;
    const char *directories[PXI_RECORD_PLACES]; /* "" = not known */
    const char *locale, *zone;
    const pxi_record_mark *marks;
    size_t n_marks;
    char bytes[];
} pxi_record;

/* The caller frees the result. NULL = the bytes are malformed, or memory is short. */
pxi_record *pxi_record_read (const void *bytes, size_t size);
/* Return whether the file at this path of the submitter was shipped. */
bool pxi_record_is_shipped (const pxi_record *record, const char *path);
/* Return the answer that the submitter would have given about a setting. NULL = the user's run is refused. */
pxi_bytes *pxi_record_answer (const pxi_user *user, pxi_query_kind kind, const char *name);

#endif
