/* The last crashes of tasks in executors of this peer. The core does not start again a task that has crashed too
 * often, and the peer that asks for it has to hear the cause. */
#ifndef PXI_AGENT_DEATHS_H
#define PXI_AGENT_DEATHS_H

#include "module/load.h"
#include "wire/chain.h"

enum { PXI_DEATHS_MAX = 8 /* tasks whose crashes are known */ };

typedef struct pxi_deaths {
    struct {
        const pxi_module *module; /* NULL = none */
        uint32_t task;
        char text[PXI_TEXT_MAX]; /* as in the chain of failures */
    } latest[PXI_DEATHS_MAX];
    uint32_t n; /* so far */
} pxi_deaths;

/* Keep the text in place of an earlier one of this task, or of the task that crashed first. */
void pxi_deaths_note (pxi_deaths *deaths, const pxi_module *module, uint32_t task,
                      const char *text);
/* The module is about to go. */
void pxi_deaths_forget (pxi_deaths *deaths, const pxi_module *module);
/* Return the latest text of a task; NULL = not known. */
const char *pxi_deaths_find (const pxi_deaths *deaths, const pxi_module *module, uint32_t task);
/* Return true if the input has a value near the address that a task could not access. */
bool pxi_deaths_is_by_pointer (const pxi_bytes *input, uint64_t fault);

#endif
