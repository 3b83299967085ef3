/* The side of peer-up that a launcher starts on a remote host. */
#ifndef TOOLS_PEER_UP_REMOTE_H
#define TOOLS_PEER_UP_REMOTE_H

/* Be a peer until standard input ends. Return the exit code. */
int remote_run (void);
/* Return a text that is equal for installations that can stand in for each other. */
const char *remote_build (void);

#endif
