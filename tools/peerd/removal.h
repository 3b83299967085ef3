/* Removing a host from a cluster for good, and adding it again. */
#ifndef TOOLS_PEERD_REMOVAL_H
#define TOOLS_PEERD_REMOVAL_H

#include "peerd/settings.h"

/* Carry out --remove-host or --add-host. Return the exit code. */
int change_hosts (const struct settings *from);

#endif
