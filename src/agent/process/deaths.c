/* Few are enough: between the last crash of a task and the next question for it there is little time. */
#include "agent/process/deaths.h"

#include <stdio.h>
#include <string.h>

static uint32_t find (const pxi_deaths *deaths, const pxi_module *module, uint32_t task)
{
    uint32_t i = 0;
    while (i < PXI_DEATHS_MAX &&
           (deaths->latest[i].module != module || deaths->latest[i].task != task))
        i++;
    return i;
}

void pxi_deaths_note (pxi_deaths *deaths, const pxi_module *module, uint32_t task, const char *text)
{
    uint32_t i = find (deaths, module, task);
    if (i == PXI_DEATHS_MAX)
        i = deaths->n++ % PXI_DEATHS_MAX;
    deaths->latest[i].module = module;
    deaths->latest[i].task = task;
    snprintf (deaths->latest[i].text, sizeof deaths->latest[i].text, "%s", text);
}

const char *pxi_deaths_find (const pxi_deaths *deaths, const pxi_module *module, uint32_t task)
{
    uint32_t i = find (deaths, module, task);
    return i < PXI_DEATHS_MAX ? deaths->latest[i].text : NULL;
}

void pxi_deaths_forget (pxi_deaths *deaths, const pxi_module *module)
{
    for (uint32_t i = 0; i < PXI_DEATHS_MAX; i++) {
        if (deaths->latest[i].module == module)
            deaths->latest[i].module = NULL;
    }
}

/* Linux maps nothing below 4 MiB, so a fault there comes from NULL. Below 4 GiB, an address looks like many a number,
 * and has to be close. */
#define MAPPED_FROM (UINT64_C (4) << 20)
#define NEAR_BEFORE UINT64_C (4096)

static bool points_near (uint64_t value, uint64_t fault)
{
    uint64_t reach = value >> 32 ? UINT64_C (1) << 32 : UINT64_C (1) << 16;
    return value >= MAPPED_FROM && fault - (value - NEAR_BEFORE) < NEAR_BEFORE + reach;
}

bool pxi_deaths_is_by_pointer (const pxi_bytes *input, uint64_t fault)
{
    const char *bytes = pxi_bytes_data (input);
    uint64_t value;
    for (size_t at = 0; fault >= MAPPED_FROM && at + sizeof value <= pxi_bytes_size (input); at++) {
        memcpy (&value, bytes + at, sizeof value);
        if (points_near (value, fault))
            return true;
    }
    return false;
}
