/* Which cluster file a tool uses: the usual one, unless its options say otherwise. */
#ifndef PXI_CLI_CLUSTER_H
#define PXI_CLI_CLUSTER_H

#include <stdbool.h>
#include <stddef.h>

#include <peerexec/peer.h>

#include "cli/options.h"

#define CLUSTER_ENTRY(at, without)                                                                 \
    {                                                                                              \
        TEXT ("cluster", at, "NAME",                                                               \
              "cluster file to use: a name, a path that contains '/', or none. By default, "       \
              "~/.config/peerexec/cluster.conf or /etc/peerexec/cluster.conf is used unless you "  \
              "give " without)                                                                     \
    }

/* For px_peer_options.cluster. `is_told`: other options say already which peers are meant. */
const char *cluster_choose (const char *given, bool is_told);
/* Return true if no other peer is meant: no option names one, and there is no cluster file. */
bool cluster_is_none (const char *given, bool is_told);
/* Return true if peer-up is still starting the hosts of the cluster, or gets them on demand. */
bool cluster_expects_hosts (const char *given, bool is_told);
/* Return by how much the longest detection time with any known peer exceeds the default. Add this to a time-out that
 * gives up on other peers. */
uint64_t cluster_detection_excess_ns (px_peer *peer);
/* Print the notice that the tool waits for a slow peer. */
void cluster_note_slow (const char *notice);
/* Return the key for peers to join, as pxi_joining_key () does. The text lasts until the next call. Further calls with
 * the same list do not ask its peers again. */
const char *cluster_key (const char *key, const char *cluster, const char *const *join);
/* Return the key for `n_local` peers that the tool starts, as pxi_joining_local_key () does. Call it once. */
const char *cluster_local_key (const char *key, const char *transport, uint64_t n_local);
/* Where no file was found for what cluster_choose () returned: say if there is one that cannot be read. False: there is
 * none. */
bool cluster_warn (const char *program, const char *name);
/* Print a warning for each ignored line of a cluster file or key file that no peer of this process opens. */
void cluster_warn_of_lines (const char *path);

/* Peers that a tool asks what they do, if it is no peer itself. */
struct asked {
    list_option join;
    const char *key, *cluster, *transport;
    bool is_any_enough;       /* for pxi_status_question: `join` is a cluster file's, or as long */
    uint32_t n_hints, anchor; /* for pxi_status_question; 0 = `join` is no cluster file's */
};

/* `offset` is that of a struct asked in the tool's settings. */
#define ASKED_ENTRIES(offset)                                                                      \
    {LIST ("join", (offset) + offsetof (struct asked, join), "ADDRESS",                            \
           "address of a peer to query first (repeatable)")},                                      \
        TRANSPORT_ENTRY ((offset) + offsetof (struct asked, transport)),                           \
        KEY_ENTRY ((offset) + offsetof (struct asked, key)),                                       \
        CLUSTER_ENTRY ((offset) + offsetof (struct asked, cluster), "--join")

/* Fill in the key and the addresses of the cluster file, if one is meant. False: an error was printed. */
bool asked_find (const char *program, struct asked *asked);
/* Read the command line of such a tool, which takes options only, and find out whom to ask. False: the tool ends, with
 * exit code 0 if help was printed, or 2. */
bool asked_read (const option_table *table, int argc, char **argv, void *settings,
                 struct asked *asked, int *code);

#endif
