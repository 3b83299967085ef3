/* Hosts that peer-up starts through a launcher, and announces in the rendezvous directory of its cluster. */
#ifndef TOOLS_PEER_UP_HOSTS_H
#define TOOLS_PEER_UP_HOSTS_H

#include "peer-up/logins.h"

/* `cluster` is the path of the cluster file. Both arguments stay the caller's. */
void hosts_begin (const logins *all, const char *cluster);
/* Call these before and after waits_run (). */
void hosts_wait (void);
void hosts_step (void);
/* Return whether some host may still come up for the first time. */
bool hosts_are_starting (void);
uint32_t hosts_count_up (void);
/* Close all connections, and wait a few seconds at most for the launchers to exit. */
void hosts_end (void);

#endif
