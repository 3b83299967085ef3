/* The tree of a program's parallel loops, with the hosts that ran each level, for --px-report and for monitors.
 *
 * Any thread may call these functions, and all accept NULL for `levels` and `level`. Names may hold any bytes. */
#ifndef PXI_AGENT_MONITOR_LEVELS_H
#define PXI_AGENT_MONITOR_LEVELS_H

#include <stdint.h>

#include "agent/types.h"
#include "base/log.h"
#include "wire/description.h"

enum {
    PXI_LEVELS_MAX = 1024,
    PXI_LEVEL_HOSTS_MAX = 1024, /* further hosts count only in the totals of their level */
};

typedef struct pxi_levels pxi_levels;
typedef struct pxi_level pxi_level;

/* Return an empty tree, which lasts as long as the process. NULL = out of memory. */
pxi_levels *pxi_levels_new (void);
/* Return the level of the loop with this branch point, which is added if it is new. `parent` is the point of the
 * enclosing loop, which may be added later, or "" at depth 0. A loop has a level for each parent and depth. The search
 * takes a lock, so keep the result. NULL = the tree is full, or out of memory. */
pxi_level *pxi_levels_find (pxi_levels *levels, const char *point, const char *parent,
                            uint32_t depth);
/* Add the calls of which a host was the master, and the items that it ran and whose results were used. `host` NULL =
 * this process, which takes no lock. */
void pxi_level_count (pxi_level *level, const char *host, uint64_t n_calls, uint64_t n_items);
/* Log the lines of --px-report. */
void pxi_levels_report (pxi_levels *levels, pxi_log_sink *log);
/* Have monitors show these levels with the agent's job of loops. */
void pxi_levels_show (pxi_agent *agent, pxi_levels *levels);
/* Return the levels of pxi_levels_show (), or NULL. */
pxi_levels *pxi_levels_shown (const pxi_agent *agent);
/* Set the loops of a description, in which this process is `local_name`. If there are too many, it gets those with the
 * most remote items, and their enclosing loops. */
void pxi_levels_describe (pxi_levels *levels, const char *local_name, pxi_description *to);

#endif
