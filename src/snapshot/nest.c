/* A job does not set the flag of its executor's process, because that process may also run jobs of other submitters. */
#include "snapshot/nest.h"

#include <stdatomic.h>

#include <peerexec/call.h>

#include "exec/port.h"

static atomic_bool is_enabled;

/* A repeated call only reads, so that it costs a remote item no fault. */
void pxi_nest_enable (void)
{
    if (!is_enabled)
        is_enabled = true;
}

bool pxi_nest_is_enabled (void)
{
    return is_enabled || (px_call_stack_inline () && pxi_pool_nests_loops ());
}
