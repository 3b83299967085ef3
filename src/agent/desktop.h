/* Signs that somebody uses this host: the keyboard and the mouse, programs at normal priority, and the battery. */
#ifndef PXI_AGENT_DESKTOP_H
#define PXI_AGENT_DESKTOP_H

#include "agent/errands.h"
#include "agent/input.h"

typedef enum pxi_owner {
    PXI_OWNER_AWAY,
    PXI_OWNER_ACTIVE,  /* according to logind */
    PXI_OWNER_TYPES,   /* according to the input devices */
    PXI_OWNER_UNKNOWN, /* a session is open, and nothing shows whether it is idle */
} pxi_owner;

typedef struct pxi_desktop {
    pxi_errands errands; /* logind and the battery's driver may take their time */
    bool is_asking, has_warned;
    pxi_owner owner;
    bool is_on_battery;
    uint64_t quiet_ns;                /* without input, after which the owner counts as away */
    uint64_t foreign_ns, measured_ns; /* CPU time of other programs, and when it was read */
    uint64_t loaded_ns;               /* last time that they used too much; 0 = never */
    void *library, *bus;              /* of the errands' thread */
    pxi_input input;                  /* of that thread, too */
} pxi_desktop;

/* Begin to read the signs anew. If logind or the battery say something new, pxi_host_look () is called. */
void pxi_desktop_look (pxi_agent *agent, pxi_desktop *desktop);
bool pxi_desktop_is_loaded (const pxi_desktop *desktop);
void pxi_desktop_fini (pxi_desktop *desktop);

#endif
