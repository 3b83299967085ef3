/* Where each call runs (call.h). Calls wait in the order of their arrival. A slot of this host comes first. No more
 * calls leave than other hosts have slots, so the rest can still go wherever a slot becomes free.
 *
 * Only a success counts from another host, once its files are committed: after a failure, a conflict or an abort, the
 * command runs here. If a slot here is idle, it takes back a call that no host has started, or a compiler that is late.
 * So a slow cluster delays no build for long. A recipe may take any time, and is never late. */
#ifndef PXI_COMMANDS_CC_DISPATCHER_H
#define PXI_COMMANDS_CC_DISPATCHER_H

#include "commands/cc/hosts.h"

/* Serve the clients of a listening socket, until none has come for a while. The peer of the hosts is closed then.
 * `secrets` are as in exports_plan. `is_quiet`: do not warn if no other host is reachable. */
void dispatcher_run (int listener, hosts *with, const char *const *secrets, bool is_quiet);
/* Give a line to the first client that waits there. It prints the line, and connects again. */
void dispatcher_notify (int listener, const char *line);
/* Tell all clients that wait there why nothing can run. */
void dispatcher_refuse (int listener, const char *why);

#endif
