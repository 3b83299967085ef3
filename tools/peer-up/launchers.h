/* Shell commands that run further words on the host $1. The shell never parses the host's name. */
#ifndef TOOLS_PEER_UP_LAUNCHERS_H
#define TOOLS_PEER_UP_LAUNCHERS_H

#include <stdbool.h>

/* Return the launcher for a command in which {} is the host. Without {}, the host is appended. The caller frees it. */
char *launcher_make (const char *command);
/* Return whether the first word of a command is ssh, with any directory. */
bool launcher_is_ssh (const char *command);

#endif
