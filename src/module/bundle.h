/* A bundle is one file with a program, its builds for other kinds of processors, and the files that travel with them.
 * The digest of the bundle names the program, so peers bring and keep bundles as they do with programs that are
 * alone. */
#ifndef PXI_MODULE_BUNDLE_H
#define PXI_MODULE_BUNDLE_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/error.h>

#include "base/digest.h"
#include "module/elf_file.h"

enum {
    PXI_BUNDLED_MAX = 1000,
    PXI_BUNDLED_NAME_SIZE = 256 /* with a NUL, as file systems have it */
};

typedef struct pxi_bundled { /* a file in a bundle */
    char name[PXI_BUNDLED_NAME_SIZE];
    uint64_t offset, size;
    bool is_build;      /* of the program: all builds have one name, and come before other files */
    bool is_executable; /* its x bit */
} pxi_bundled;

typedef struct pxi_bundle {
    pxi_elf bytes; /* of the whole bundle */
    uint32_t n;
    pxi_bundled *files;
} pxi_bundle;

/* The file name of the Nth library that executors preload, counted from 0. */
#define PXI_PRELOAD_NAME "px-preload-%u.so"

typedef struct pxi_library {
    char *name; /* file name that the dynamic linker looks for, or PXI_PRELOAD_NAME */
    char *path;
} pxi_library;

typedef struct pxi_libraries { /* see module/libraries.h */
    pxi_library *all;
    uint32_t n;
    bool has_preloads;
} pxi_libraries;

typedef struct pxi_bundle_plan {
    const char *program;     /* path of the first build */
    const char *name;        /* by which all builds are unpacked */
    const char *const *also; /* paths of further builds, NULL last; may be NULL */
    const char *const *with; /* paths of other files, likewise */
    pxi_libraries libraries; /* of the program; a file of `with` replaces the one of its name */
    uint64_t size_max;
    const char *extra, *extra_name; /* path of a generated file, and its name; NULL = none */
} pxi_bundle_plan;

/* Write a bundle to a file that was opened for it; fd -1 = only its digest is wanted. `why` as for pxi_fail ().
 * PX_EINVAL a path that leads to no file, two files of one name, or two builds for one kind of processor; PX_ETOOBIG;
 * PX_ESYSTEM; PX_ENOMEM. */
px_err pxi_bundle_write (const pxi_bundle_plan *plan, int fd, pxi_digest *digest, char *why);

/* True if the file at `path` begins as a bundle does. */
bool pxi_is_bundle (const char *path);
/* Open a bundle. PX_EMALFORMED it is none, is damaged, or is of a newer release; PX_ENOMEM. */
px_err pxi_bundle_open (const char *path, pxi_bundle *bundle);
void pxi_bundle_close (pxi_bundle *bundle);
/* Return the index of the build for this kind of processor; without one, that of the first build. */
uint32_t pxi_bundle_choose (const pxi_bundle *bundle);

#endif
