/* The measurements of a program's tasks in earlier runs: one text file for each program, in the directory "learned"
 * beside that of the profiles.
 *
 *     peerexec-learned 1
 *     digest DIGEST
 *     INPUT SIZE COUNT RUN_NS DEVIATION_NS MEMORY_MIB CPUS RESULT_BYTES KIND
 *
 * The second line identifies the program's code, or has "-". Each further line is a row, the oldest first. INPUT is
 * hexadecimal, and KIND is the rest of the line. A file has no arguments of tasks, only hashes and sizes.
 *
 * The files are a cache. A damaged one is replaced, and if two runs of a program overlap, the later one wins. Any
 * thread. */
#ifndef PXI_STORE_LEARNED_H
#define PXI_STORE_LEARNED_H

#include "store/profile.h"

enum {
    PXI_LEARNED_ROWS_MAX = 4096, /* of a file */
    PXI_LEARNED_FILES_MAX = 256, /* beyond that, the file that was written longest ago is removed */
};

/* The measurements of one command or call, or the means of a C task for inputs of about one size. 0 = not known. */
typedef struct pxi_learned_row {
    char kind[PX_POINT_SIZE_MAX + 1];
    uint64_t input; /* a hash of the arguments */
    uint64_t size_bytes, count, run_ns, deviation_ns, memory_mib, cpus, result_bytes;
} pxi_learned_row;

typedef struct pxi_learned {
    char digest[PXI_DIGEST_HEX_SIZE]; /* "" = none */
    pxi_learned_row *rows;            /* to be freed */
    uint32_t n;
} pxi_learned;

/* Write the directory, or with a `program` the path of its file. False: neither XDG_DATA_HOME nor HOME is set. */
bool pxi_learned_path (const char *program, char path[PXI_PROFILE_PATH_MAX]);
/* Read a file; one that does not exist has no rows. PX_ECONFIG: it is damaged; PX_EVERSION: a later release has written
 * it, so it should not be replaced; PX_ESYSTEM; PX_ENOMEM. `why` has the line, and *learned no rows. */
px_err pxi_learned_read (const char *path, pxi_learned *learned, char *why);
/* Replace a file by the last PXI_LEARNED_ROWS_MAX rows. False: errno says why. */
bool pxi_learned_write (const char *path, const pxi_learned *learned);

typedef void pxi_learned_fn (void *context, const char *program, const char *path);
/* Call a function for each file of the directory, in the order of their names. False: errno says why. */
bool pxi_learned_each (const char *directory, pxi_learned_fn *visit, void *context);

#endif
