/* Two hosts on one: network namespaces joined by a virtual cable, so that what is measured or tried crosses a network
 * as between hosts. They belong to this process and go with it. */
#ifndef PXI_CLI_HOSTS_H
#define PXI_CLI_HOSTS_H

#include <stdbool.h>

#define HOSTS_HERE "10.199.0.1"
#define HOSTS_THERE "10.199.0.2"

/* Move this process to a host of its own and make a second one. Before it has threads or sockets. Needs iproute2, and
 * root or a kernel that lets users make namespaces. False: said on standard error. */
bool hosts_make (const char *program);
/* After a fork: move to the second host. False: errno says why. */
bool hosts_enter_second (void);

#endif
