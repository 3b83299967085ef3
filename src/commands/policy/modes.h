/* Chooses how a command gets its files on a host. A test makes the manual's table from these functions. */
#ifndef PXI_COMMANDS_POLICY_MODES_H
#define PXI_COMMANDS_POLICY_MODES_H

#include <stdbool.h>
#include <stdint.h>

#include "commands/protocol/modes.h"

typedef struct mode_options {
    bool copies;     /* --copy */
    bool is_bound;   /* commands may have nowhere else to run, as with --not-here */
    bool is_managed; /* peer-up starts the hosts, under the user's account */
    bool has_live;
} mode_options;

typedef struct mode_host {
    bool is_like_here; /* it has the files and the account of peer-run */
    bool is_own;       /* it has the slots of peer-run */
    bool has_root, shares;
} mode_host;

static inline uint32_t modes_allow (mode_options given)
{
    if (given.copies)
        return MODES_COPY;
    return MODES_ROOT | (given.has_live     ? 0
                         : given.is_managed ? MODES_COPY | MODES_SHARED
                         : given.is_bound   ? MODES_COPY
                                            : 0);
}

static inline file_mode modes_choose (uint32_t allowed, bool isolates, mode_host host)
{
    if (host.is_like_here && !isolates)
        return FILE_MODE_IN_PLACE;
    if (host.has_root && (allowed & MODES_ROOT))
        return FILE_MODE_ROOT;
    if (host.shares && (allowed & MODES_SHARED) && !isolates)
        return FILE_MODE_IN_PLACE;
    return (allowed & MODES_COPY) || (host.is_own && allowed != MODES_SHARED) ? FILE_MODE_COPY
                                                                              : FILE_MODE_NONE;
}

#endif
