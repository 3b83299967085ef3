/* Cluster files: what a host or a tool needs to belong to a cluster. A cluster file is a key file that also says where
 * peers of the cluster are.
 *
 *     cluster
 *         format = 1
 *         name = "lab"
 *         address = "tcp://10.0.0.5:40123"
 *     curve
 *         public-key = "..."
 *         secret-key = "..." */
#ifndef PXI_STORE_CLUSTER_H
#define PXI_STORE_CLUSTER_H

#include <limits.h>
#include <stdbool.h>

#include <peerexec/peer.h>

enum { PXI_CLUSTER_ADDRESS_SIZE = 272, PXI_CLUSTER_LOCAL_MAX = 4, PXI_CLUSTER_TAGS_SIZE = 37 };

typedef struct pxi_cluster {
    char path[PATH_MAX]; /* also of the key */
    char name[PX_NAME_SIZE_MAX + 1];
    char real_path[PATH_MAX]; /* absolute, for its rendezvous directory */
    const char **addresses;   /* of the file, this host's daemons and the directory; NULL last */
    char **announced;         /* the texts of the directory; NULL = there is none */
    char local[PXI_CLUSTER_LOCAL_MAX][64]; /* the texts of the daemons */
    /* "DIGEST," of the name and the anchor with each public key */
    char tags[PXI_CLUSTER_TAGS_SIZE];
    uint32_t n_addresses, n_lines, n_local; /* in all, of the file, and of the daemons */
    uint32_t anchor;                        /* of its first address; 0 = it is managed */
    bool tunes;                             /* "tune = yes": programs tune themselves */
    bool is_managed; /* "managed = yes": peer-up has made the file, and announces all hosts */
    bool not_here;   /* "not-here = yes": runs keep the submitting host free */
    uint32_t
        local_slots; /* "local-slots = N": slots of a run on the submitting host; 0 = not given */
    uint64_t detect_ns; /* "detect-ms = N": detection time of its peers; 0 = not given */
    /* `addresses` may be incomplete: peer-up was starting hosts, or gets them on demand */
    bool expects_hosts;
} pxi_cluster;

/* Where the file of a cluster is looked for, or made: `name` is that of the file without ".conf", a path if it has a
 * '/', or NULL for the usual one, which $PEEREXEC_CLUSTER may name. False: there is none; `path` is where the user's
 * own would be, "" = nowhere. */
bool pxi_cluster_find (const char *name, char path[PATH_MAX]);
/* Write the path of the user's own file of that name; "" = there is no place for one. */
void pxi_cluster_own_path (const char *name, char path[PATH_MAX]);
/* Return the anchor (core/members/borders.c) of a peer whose first address to join is this; NULL = it has none. */
uint32_t pxi_cluster_anchor (const char *address);
/* Write the path of a daemon's file of this kind, in the state directory of a service or of the user. False: there is
 * none. */
bool pxi_cluster_state_path (const char *kind, uint64_t id, bool may_use_home, char path[PATH_MAX]);
/* Where pxi_cluster_find () finds none: return whether there is one that we cannot read, which `why` names. */
bool pxi_cluster_is_hidden (const char *name, char *why);
/* PX_ESYSTEM, PX_ECONFIG with `why` as for pxi_fail (); PX_ENOMEM. */
px_err pxi_cluster_read (const char *path, pxi_cluster *cluster, char *why);
/* Free the addresses of a file that was read. Harmless after a failed read, and for zeros. */
void pxi_cluster_fini (pxi_cluster *cluster);
/* Let this host's readers of a file with these tags find a daemon, until the returned socket is closed. -1 = failed. */
int pxi_cluster_publish (const char *tags, const char *address);
/* Make the folder in which a file lies. PX_ESYSTEM with `why`. */
px_err pxi_cluster_make_folder (const char *path, char *why);
/* Make a cluster file of the key file at cluster->path. PX_ESYSTEM with `why`. */
px_err pxi_cluster_add (const pxi_cluster *cluster, char *why);
/* Append a detection time, unless it is 0, to a cluster file that has just been made. PX_ESYSTEM with `why`. */
px_err pxi_cluster_add_detection (const char *path, uint64_t detect_ns, char *why);

#endif
