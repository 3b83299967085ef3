/* Files that came with a program. They lie in a folder beside the bundle, which has the program's file as well, so that
 * its libraries are found. */
#ifndef PXI_MODULE_FILES_H
#define PXI_MODULE_FILES_H

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/error.h>

#include "base/digest.h"

typedef struct pxi_files {
    int fd;         /* of the folder, which stays while a process has it open */
    char *bundle;   /* path of the bundle; NULL = not known */
    char *program;  /* path of the program's file */
    size_t name_at; /* where the name begins in each path */
    uint32_t n;
    char **paths;         /* of the other files, in the order of their names */
    pthread_mutex_t lock; /* protects both below */
    bool has_digest;
    pxi_digest digest; /* of the other files */
} pxi_files;

/* Unpack the bundle at `path` unless its files are there and undamaged, and open the directory. `why` as for
 * pxi_fail (). PX_EMALFORMED as for pxi_bundle_open (); PX_ESYSTEM, PX_ENOMEM. */
px_err pxi_files_unpack (const char *path, pxi_files **files_p, char *why);
/* The same for a bundle that this process has unpacked. Only sizes are compared, so an event loop may call it. */
px_err pxi_files_reopen (const char *path, pxi_files **files_p, char *why);
/* Open the folder that the program's file at `program` lies in. NULL: errno says why. */
pxi_files *pxi_files_open (const char *program);
void pxi_files_free (pxi_files **files_p);

/* Return the path of a file; NULL = none of this name came with the program. */
const char *pxi_files_find (const pxi_files *files, const char *name);

/* Digest all that a task can read of the other files: names, contents, and which ones are programs. The first call
 * reads them. False: one cannot be read now. Any thread. */
bool pxi_files_digest (pxi_files *files, pxi_digest *digest);

/* Remove what was unpacked of the bundle at `path`. False: a process uses it. */
bool pxi_files_remove (const char *path);

#endif
