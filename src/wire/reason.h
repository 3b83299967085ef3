/* Why a host runs no tasks of a job (peerexec/reason.h). Reasons are sent and compared as codes, and only reason.c
 * has their words. */
#ifndef PXI_WIRE_REASON_H
#define PXI_WIRE_REASON_H

#include <stdbool.h>

#include <peerexec/reason.h>

/* The modules of stored jobs have these values, so new codes go to the end. A comment names the detail. */
enum {
    PXI_WHY_PAUSED = 16,     /* why the host is paused */
    PXI_WHY_TOO_SMALL,       /* the tasks need more memory or GPUs */
    PXI_WHY_NEEDS_LIBRARIES, /* the submitter's private libraries */
    PXI_WHY_LARGE_BROADCAST,
    PXI_WHY_SAME_HOST, /* it leaves the commands to the slots of peer-run, or keeps its host free */
    PXI_WHY_LACKS_ROOT,   /* the cure */
    PXI_WHY_CANNOT_MOUNT, /* the error, which may be transient */
    PXI_WHY_CANNOT_STORE, /* the error */
    PXI_WHY_SHORTAGE,     /* what is short */
    PXI_WHY_DISK_FULL,
    PXI_WHY_NO_ANSWER,
    PXI_WHY_UNSHARED,
    PXI_WHY_BARRED,
    PXI_WHY_OVER_LIMITS,
    PXI_WHY_IN_PROCESS,
    PXI_WHY_OLD_CPU,
    PXI_WHY_READ_ONLY,
    PXI_WHY_DISK_ERROR, /* the error that a command has printed */
    PXI_WHY_CODES
};

/* A peer that a job did not use. */
typedef struct pxi_unused {
    px_bystander peer; /* its `why` has the words of the reason */
    px_reason reason;
} pxi_unused;

/* Return a reason whose detail is one clean line. `detail` may hold any bytes, or be NULL. */
px_reason pxi_reason_of (uint32_t code, const char *detail);
/* Write the sentence of a reason about its host, and return `text`; "" = there is no reason. */
const char *pxi_reason_word (const px_reason *reason, char *text, size_t size);

/* Return whether a peer is left out on purpose, which is no trouble. */
static inline bool pxi_unused_is_spared (const pxi_unused *unused)
{
    return unused->reason.code == PXI_WHY_SAME_HOST;
}

/* Return the sentence for one peer that ran no commands; NULL = that is no news, such as being busy. */
const char *pxi_unused_explain (const px_bystander *peer);
/* Write "NAME did not respond" or the like. `has_details`: add the reason's sentence. */
void pxi_unused_name (const pxi_unused *unused, bool has_details, char *text, size_t size);
/* Write one line that counts the peers by cause, and sort them. `need` names the constraint that peers do not match, or
 * is "". Return the length as snprintf () does; 0 = there is nothing to say. */
size_t pxi_unused_print (pxi_unused *all, size_t n, size_t n_there, const char *need, char *text,
                         size_t size);

#endif
