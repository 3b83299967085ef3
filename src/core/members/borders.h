/* The borders of a cluster: which peers this one does not meet, although they have its key. */
#ifndef PXI_CORE_MEMBERS_BORDERS_H
#define PXI_CORE_MEMBERS_BORDERS_H

#include "core/state.h"

/* Return whether a message of another peer may be read. One that may not is counted, and gets no answer. */
bool pxi_borders_admit (pxi_core *core, const pxi_message *message);
/* Return whether the record is that of a removed daemon. */
bool pxi_borders_bar (const pxi_core *core, const pxi_peer_record *record);
/* Return whether this peer must not tell `receiver` of `peer`, because that could merge two clusters. */
bool pxi_borders_separate (const pxi_core *core, const pxi_peer *peer, const pxi_peer *receiver);
void pxi_borders_anchor (pxi_core *core, const pxi_event *event);
void pxi_borders_remove (pxi_core *core, const pxi_event *event);

#endif
