/* The preprocessor of OpenCL C, as far as a host without a compiler can run it. Any thread. */
#ifndef PXI_DEVICE_PREPROCESS_H
#define PXI_DEVICE_PREPROCESS_H

#include "device/source.h"
#include "device/tokens.h"

typedef struct pxi_preprocessed {
    /* without directives and attributes. They point into the source or `pasted` */
    pxi_tokens tokens;
    char *pasted;
    bool is_incomplete; /* a header is missing, or a limit was exceeded */
} pxi_preprocessed;

/* Expand the macros and includes of a source. If a condition depends on the device, all its branches are kept, and a
 * macro that they define becomes all its definitions, one after the other. tokens.failed: out of memory. */
pxi_preprocessed pxi_preprocess (const pxi_source *source);
void pxi_preprocessed_fini (pxi_preprocessed *code);

#endif
