/* The rendezvous directory of a cluster, which has the path of its cluster file with ".peers" added. Hosts that share a
 * home find each other there, and peer-up announces the hosts that it starts.
 *
 * Most entries are empty files: the name has all the information, and the time says when the owner last refreshed it.
 * `cluster` is always the path of the cluster file. */
#ifndef PXI_STORE_RENDEZVOUS_H
#define PXI_STORE_RENDEZVOUS_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>

#define PXI_RENDEZVOUS_PEER "peer-"        /* and HOST:PORT of a peerd */
#define PXI_RENDEZVOUS_STARTING "starting" /* peer-up has not heard from some hosts yet */
#define PXI_RENDEZVOUS_ELASTIC "elastic"   /* peer-up gets hosts when they are wanted */
#define PXI_RENDEZVOUS_LOCK "lock"         /* held by peer-up */
#define PXI_RENDEZVOUS_STOPPED "stopped"   /* contains why peer-up submits no allocations */
#define PXI_RENDEZVOUS_IDLE "idle-"        /* and a Slurm job id: the file of peerd --idle-file */
/* These contain a load (store/load.h). */
#define PXI_RENDEZVOUS_WANTED "wanted-" /* and the name of a run with queued tasks */
#define PXI_RENDEZVOUS_SERVED "served-" /* and the name of a run all of whose tasks are running */
#define PXI_RENDEZVOUS_NODE "node-"     /* and JOB-HOST:PORT of a peerd in a Slurm job */

enum {
    PXI_RENDEZVOUS_FRESH_S = 30
}; /* after which an entry that is no address was left by a killed process */

/* Write the path of an entry, or with two empty texts that of the directory. */
void pxi_rendezvous_path (const char *cluster, const char *kind, const char *name,
                          char path[PATH_MAX]);
/* Set the time of an open entry. */
void pxi_rendezvous_refresh (int fd);
/* Create or refresh an entry, or remove it. False: errno says why that failed. */
bool pxi_rendezvous_set (const char *cluster, const char *kind, const char *name, bool is_there);
bool pxi_rendezvous_is_fresh (const char *cluster, const char *kind, const char *name,
                              unsigned age_max_s);
/* Read the first line of an entry without a name; "" = there is none. */
void pxi_rendezvous_read (const char *cluster, const char *kind, char *text, size_t size);
/* Return the names of one kind, NULL last, in one allocation. NULL = there is no directory, or no memory. */
char **pxi_rendezvous_list (const char *cluster, const char *kind);

#endif
