/* The rendezvous directory of a cluster, which has the path of its cluster file with ".peers" added. Hosts that share a
 * home find each other there, and peer-up announces the hosts that it starts.
 *
 * Each entry is an empty file: its name has all the information, and its time says when its owner last refreshed it.
 * `cluster` is always the path of the cluster file. */
#ifndef PXI_STORE_RENDEZVOUS_H
#define PXI_STORE_RENDEZVOUS_H

#include <limits.h>
#include <stdbool.h>

#define PXI_RENDEZVOUS_PEER "peer-"     /* and HOST:PORT of a peerd */
#define PXI_RENDEZVOUS_WANTED "wanted-" /* and the name of a peer whose subtasks wait for slots */
#define PXI_RENDEZVOUS_STARTING "starting" /* peer-up has not heard from some hosts yet */
#define PXI_RENDEZVOUS_ELASTIC "elastic"   /* peer-up gets hosts when they are wanted */
#define PXI_RENDEZVOUS_LOCK "lock"         /* held by peer-up */

enum {
    PXI_RENDEZVOUS_FRESH_S = 30
}; /* after which an entry that is no address was left by a killed process */

/* Write the path of an entry, or with two empty texts that of the directory. */
void pxi_rendezvous_path (const char *cluster, const char *kind, const char *name,
                          char path[PATH_MAX]);
/* Create or refresh an entry, or remove it. False: errno says why that failed. */
bool pxi_rendezvous_set (const char *cluster, const char *kind, const char *name, bool is_there);
bool pxi_rendezvous_is_fresh (const char *cluster, const char *kind, const char *name,
                              unsigned age_max_s);
/* Return the names of one kind, NULL last, in one allocation. NULL = there is no directory, or no memory. */
char **pxi_rendezvous_list (const char *cluster, const char *kind);

#endif
