/* Data that px_exec and a program that it executes exchange. They lie in the memory that both share
 * with their peer, behind pxi_verdict. */
#ifndef TOOLS_LIBEXEC_HANDOVER_H
#define TOOLS_LIBEXEC_HANDOVER_H

#include <assert.h>
#include <stdint.h>

#include <peerexec/executor.h>

#include "agent/process/verdict.h"

enum { HANDOVER_OFFSET = 1024, HANDOVER_WHY_SIZE = 200 };
enum { HANDOVER_FDS_END = 32 }; /* all that px_exec leaves open for the program is below it */

typedef struct handover {
    /* of this struct. px_exec and px_program.so may be of different releases after an upgrade */
    uint64_t size;
    char why[HANDOVER_WHY_SIZE]; /* the program cannot be started; "" = it can */
    uint64_t key, task_ms;
    uint32_t marks;
    uint32_t has_folder;  /* TMPDIR is the folder of the job */
    uint32_t has_files;   /* files came with the program, and lie beside it */
    uint32_t n_preloaded; /* files that px_exec has put first into LD_PRELOAD */
    uint32_t binds_now;   /* px_exec has set LD_BIND_NOW */
    int32_t printed;    /* descriptor: what the program prints before its px_main () is read here */
    int32_t outputs[2]; /* descriptors: standard output and error of tasks */
    uint32_t has_begun; /* 1 = the program has called px_main () */
} handover;

static_assert (PXI_VERDICT_OFFSET + sizeof (pxi_verdict) <= HANDOVER_OFFSET &&
                   HANDOVER_OFFSET + sizeof (handover) <= PXI_HANDBACK_OFFSET,
               "has its part of the page");

static inline handover *handover_of (px_executor_page *page)
{
    return (handover *)(void *)((char *)page + HANDOVER_OFFSET);
}

#endif
