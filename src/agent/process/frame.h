/* Commands and notices of executors (exec/port.h) as frames of the pipe, and back. */
#ifndef PXI_AGENT_FRAME_H
#define PXI_AGENT_FRAME_H

#include <stdbool.h>

#include "agent/process/pipe.h"
#include "exec/port.h"

/* Fill a clean frame, which takes over what the command or notice refers to. The shared input of a RUN is the caller's
 * to add, because a process keeps some of them. */
void pxi_frame_put_command (pxi_frame *frame, const pxi_command *command);
void pxi_frame_put_notice (pxi_frame *frame, const pxi_notice *notice);

/* Make a command or notice, which takes over parts of the frame. The shared input of a RUN is the caller's to add.
 * False = the frame is malformed, or out of memory. */
bool pxi_frame_get_command (pxi_frame *frame, pxi_command *command);
bool pxi_frame_get_notice (pxi_frame *frame, pxi_notice *notice);

#endif
