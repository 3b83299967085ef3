/* A system call that the observer has paused. */
#ifndef PXI_COMMANDS_WORKER_COPY_REQUEST_H
#define PXI_COMMANDS_WORKER_COPY_REQUEST_H

#include <linux/audit.h>

#include "base/compat.h"
#include "commands/worker/copy/state.h"

#if defined __x86_64__
#define ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined __aarch64__
#define ARCHITECTURE AUDIT_ARCH_AARCH64
#else
#define ARCHITECTURE 0 /* the probe fails */
#endif

enum { NONE = -1 /* in place of the index of an argument */ };
enum { NO_FOLLOW = 1 << 30 /* among the uses: a symbolic link at the end is not followed */ };

typedef struct request {
    copy_tree *in;
    pxi_seccomp_question asked;
    char at[PATH_MAX];    /* the canonical path on this host, as far as it is resolved */
    char rest[FULL_SIZE]; /* of the path */
    struct stat status;   /* of `at` */
    bool exists;
    item *copy;           /* of `at`; NULL = it is outside the private directory */
    bool only_reads;      /* the call opens a file for reading, */
    bool is_redirected;   /* and `at` is the copy that stands for its path */
    bool may_wait;        /* the call itself can wait until a signal interrupts it */
    bool needs_directory; /* the call fails for any other file */
    int access;           /* R_OK, W_OK and X_OK: what the call needs of an existing file */
    int error;            /* with which the observer answers the call; 0 = none */
    int result;           /* or else the result; -1 = the kernel carries out the call */
} request;

/* ---- request.c -------------------------------------------------------------------------------- */

/* Return how many bytes were read, up to the end of a page. 0: the kernel will refuse the call. */
size_t request_read (const request *of, uint64_t address, void *to, size_t size);
/* Write to the memory of the process. False: the kernel will refuse the call. */
bool request_write (const request *of, uint64_t address, void *bytes, size_t size);
/* Read at most `size` bytes of a string into `rest`. */
bool request_read_string (request *of, uint64_t address, size_t size);
/* Begin at a descriptor of the process. */
bool request_begin_at (request *of, int fd);
/* Prepare the path in `rest` for a use. Return true if it was resolved. */
bool request_use_rest (request *of, int directory, uint32_t uses);
/* The same for the arguments at these indexes. An empty path stands for the descriptor. */
bool request_use_path (request *of, int directory, int path, uint32_t uses);
/* Find the copy that a descriptor stands for, without a use of it. `status` is the descriptor's. */
bool request_find_open_copy (request *of, int fd);

/* ---- calls.c ---------------------------------------------------------------------------------- */

/* Install the seccomp filter in the calling child, and return its listener, or -1. */
int calls_install_filter (void);
/* Return true if the filter may pause the system call with this number. */
bool calls_is_paused (int number);
/* Prepare all that a call uses, and decide on its answer, or abort. */
void calls_examine (request *of);

#endif
