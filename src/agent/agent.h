/* The agent of one peer, as the api sees it: a thread that owns the sockets, drives the core, and carries out its
 * decisions. Any thread may call these functions, except where stated. */
#ifndef PXI_AGENT_AGENT_H
#define PXI_AGENT_AGENT_H

#include <peerexec/peer.h>

#include "agent/config.h"
#include "agent/spec.h"
#include "agent/types.h"
#include "base/log.h"
#include "core/message.h"
#include "module/registry.h"

/* Options that nobody has set. */
enum {
    PXI_DEFAULT_SLOTS =
        1, /* the slots are the processors of the host, which other peers may use, too */
    PXI_DEFAULT_INPUT = 2, /* input_size_max does not limit broadcast data */
};

#define PXI_DEFAULT_LISTEN "tcp://127.0.0.1:*"

/* Listen, and start the agent's thread. `toward` are the addresses that will be joined. The registry is taken on PX_OK.
 * `defaults` has the PXI_DEFAULT_ bits.
 * PX_EADDRESS, PX_EINUSE, PX_ESYSTEM, PX_ENOMEM, PX_EINVAL, PX_ECONFIG; `why` as for pxi_fail (). */
px_err pxi_agent_new (const pxi_agent_config *config, unsigned defaults, const pxi_address *toward,
                      uint32_t n_toward, pxi_registry **registry_p, pxi_agent **agent_p, char *why);
/* Return whether broadcast data may exceed input_size_max. */
bool pxi_agent_has_broadcasts (const pxi_agent *agent);
/* Cancel the jobs of this peer, finish the work for others until the deadline, hand back the rest, and end every
 * executor and the thread. This waits for tasks in this process that ignore that they are cancelled. */
void pxi_agent_close (pxi_agent **agent_p, uint64_t deadline_ns);

/* Return false in a child of fork (): the agent's thread is in the parent only, and its locks may be held for ever.
 * There, call only pxi_agent_forget () and functions that return a fixed text. */
bool pxi_agent_is_here (const pxi_agent *agent);
/* Close a child's copies of the sockets at which its parent listens. The memory stays, as other threads may have
 * been changing it. */
void pxi_agent_forget (pxi_agent **agent_p);

const pxi_agent_config *pxi_agent_configuration (const pxi_agent *agent);
/* Return the name of this peer and the time, for a job that it submits now. */
pxi_submitter pxi_agent_submitter (const pxi_agent *agent);
/* Return the name of the user of this process. */
const char *pxi_agent_user (const pxi_agent *agent);
/* As px_peer_usage (). */
px_err pxi_agent_usage (pxi_agent *agent, px_usage_fn *told, void *context);
const char *pxi_agent_address (const pxi_agent *agent);
const pxi_registry *pxi_agent_registry (const pxi_agent *agent);

/* Ask the peer at this address, until it answers. It does so only if it has this anchor; 0 = any. */
void pxi_agent_join (pxi_agent *agent, const pxi_address *address, uint32_t anchor);
/* Keep joining the address in `text` for as long as the peer is open. A name that cannot be resolved is tried again,
 * a name that moves is followed, and a lost peer is joined again. PX_EADDRESS, with `why`, if the text is not an
 * address; PX_ENOMEM. */
px_err pxi_agent_keep_joining (pxi_agent *agent, const char *text, uint32_t anchor, char *why);
/* Stop joining the addresses of pxi_agent_keep_joining () that are not among the `n` texts. */
void pxi_agent_keep_only (pxi_agent *agent, const char *const *texts, uint32_t n);
/* Wait until a peer at one of `n` addresses has answered. PX_OK; PX_EDUPLICATE; PX_ESELF, PX_EVERSION: all were
 * refused; PX_ENOPEER. `why` speaks of `texts`. While an address accepts connections, the wait lasts for up to
 * `slow_ns` instead of `timeout_ns`, and the log says so. */
px_err pxi_agent_wait_joined (pxi_agent *agent, const char *const *texts, uint32_t n,
                              uint64_t timeout_ns, uint64_t slow_ns, char *why);
/* Wait until a peer has answered, or each address of a long list (agent/discovery.h) has been tried once. */
void pxi_agent_wait_searched (pxi_agent *agent);
/* Return whether one of the addresses to join has led to this peer itself. */
bool pxi_agent_has_met_self (pxi_agent *agent);
/* Wait until n_peers are known and answer. PX_ETIMEOUT. */
px_err pxi_agent_wait_peers (pxi_agent *agent, uint32_t n_peers, uint64_t deadline_ns);

typedef enum pxi_others {
    PXI_OTHERS_NONE,
    PXI_OTHERS_SOUGHT, /* nobody is there, but this peer joins addresses, or listens for others */
    PXI_OTHERS_AT_HAND, /* peers are there, have answered before their first handshake, or are being started */
} pxi_others;

/* Return whether a job could use other peers. This does not wait for the agent's thread. */
pxi_others pxi_agent_has_others (pxi_agent *agent);

/* Say whether further hosts are starting, or can be had on demand. Jobs that no host can run then wait. Unless
 * `why_not` is "", it says why no more hosts will come, and such jobs fail with it at once. */
void pxi_agent_expect_hosts (pxi_agent *agent, bool are_starting, bool are_elastic,
                             const char *why_not);

struct pxi_saved_cost;

/* As pxi_core_forget_costs (). */
void pxi_agent_forget_costs (pxi_agent *agent, uint64_t module);
/* As pxi_core_save_costs (), and pxi_core_restore_cost () for each of `n`. */
uint32_t pxi_agent_save_costs (pxi_agent *agent, uint64_t module, struct pxi_saved_cost *saved);
void pxi_agent_restore_costs (pxi_agent *agent, struct pxi_saved_cost *saved, uint32_t n);
void pxi_agent_stats (pxi_agent *agent, px_stats *stats);
size_t pxi_agent_others (pxi_agent *agent, px_peer_other *others, size_t n_max);
pxi_log_sink *pxi_agent_log (pxi_agent *agent); /* the caller's */

/* Submit a job. The agent takes a reference of its own on PX_OK. PX_ESTATE closing, PX_EFULL too many jobs,
 * PX_ENOMEM. */
px_err pxi_agent_submit (pxi_agent *agent, pxi_root *root);
/* Wait for the outcome of a job that was submitted elsewhere. Errors as above. */
px_err pxi_agent_attach (pxi_agent *agent, pxi_root *root);
/* The application no longer wants the job, which goes on. */
void pxi_agent_detach (pxi_root *root);
/* End a job with PX_ECANCELLED at once, wherever its parts still run. Also after the peer closed. */
void pxi_agent_cancel (pxi_root *root);

#endif
