/* Side effects of a program on a worker: the global variables that its tasks change, the values that they start with,
 * and the files that it uses. The worker observes them, and module/findings.h judges them in the submitter.
 *
 * A report is text. Each line has a letter, three hexadecimal numbers, and perhaps a path:
 *
 *     i OFFSET CHECKSUM 0          the value of a variable before the first task
 *     c OFFSET CHECKSUM REPEATED   tasks have changed the variable; REPEATED 1 = again and again
 *     u OFFSET 0 0                 the variable has its first value again, as a lock does
 *     f USE IDENTITY IN_INIT PATH  a file was used (px_file_use); IDENTITY is that of pxi_effects_identity ()
 *
 * Any thread. */
#ifndef PXI_MODULE_EFFECTS_H
#define PXI_MODULE_EFFECTS_H

#include <peerexec/executor.h>
#include <stdatomic.h>

#include "base/bytes.h"
#include "module/reads.h"

typedef struct pxi_effects pxi_effects;

/* The state of one job. All 0 = it has run nothing. */
typedef struct pxi_effects_job {
    atomic_uint n_running; /* the caller adds 1 before a run starts */
    uint64_t version;      /* of the variables that were reported */
    uint32_t n_files;      /* that were reported */
} pxi_effects_job;

/* Takes ownership of the report. */
typedef void pxi_effects_send_fn (void *context, pxi_bytes *report);

enum { PXI_IDENTITY_MISSING = 0, PXI_IDENTITY_DIRECTORY = 1 /* a bit */ };

/* `module` is compiled into this program, and outlives the result. NULL = out of memory. */
pxi_effects *pxi_effects_new (const pxi_module *module);
void pxi_effects_free (pxi_effects **effects_p);
/* Record the values of the variables. Only the first call does, and no task may have run before it returns. */
void pxi_effects_begin (pxi_effects *effects);
/* End a run: check the variables, if that is cheap enough now, and send the job a report of any news.
 * `send` is called under a lock, so reports keep their order. `used_file` is that of px_executor_host, or NULL. */
void pxi_effects_end_run (pxi_effects *effects, pxi_effects_job *job, px_used_file_fn *used_file,
                          pxi_effects_send_fn *send, void *context);
/* Return whether a report has more than initial values, so that later jobs of its process would hear of it, too. */
bool pxi_effects_are_lasting (const pxi_bytes *report);

/* Return a checksum of a variable's bytes that does not depend on addresses, so that processes can compare it. */
uint64_t pxi_effects_portable (const char *bytes, size_t size);
/* Return the checksum of a line `c` for the variable as it is in this process. */
uint64_t pxi_effects_value (const pxi_variable *variable);
/* Return a number that two hosts agree on only if the path leads to the same file of a shared file system. For a file
 * that is being written, the upper half is from its inode number, and the lower half grows with the time of its last
 * change. */
uint64_t pxi_effects_identity (const char *path, bool is_written);

#endif
