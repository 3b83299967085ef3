/* Branches whose subtasks run on threads outside the pool, unless other peers take them. Parallel loops need them:
 * their items must keep their threads while they wait for inner loops, and any thread may start a loop while all slots
 * are busy. The owner of a proxy keeps the waiting subtasks, and chooses one for each peer.
 *
 * Any thread may call these functions while the task `root` exists, which need not run. */
#ifndef PXI_EXEC_PROXY_H
#define PXI_EXEC_PROXY_H

#include <peerexec/task.h>

#include "base/activity.h"
#include "base/bytes.h"
#include "base/list.h"

struct pxi_item;
struct pxi_pool;
typedef struct pxi_proxy pxi_proxy;

/* They are called with the pool's lock, and must neither block nor call the pool. */
typedef struct pxi_proxy_ops {
    /* Choose a waiting subtask for a peer, and write its input. False: none waits for this peer, which then gets
     * none until further subtasks are offered. */
    bool (*pick) (pxi_proxy *proxy, uint64_t peer, size_t *index, void *input);
    /* The subtask waits again. */
    void (*give_back) (pxi_proxy *proxy, size_t index);
    /* `value` holds the bytes of a large outcome, and may be acquired. */
    void (*end) (pxi_proxy *proxy, size_t index, const px_outcome *outcome, pxi_bytes *value);
} pxi_proxy_ops;

struct pxi_proxy {
    const pxi_proxy_ops *ops;
    const char *point; /* outlives the job */
    px_task_fn *function;
    size_t n_subtasks, input_size; /* the latter is at most ITEM_INPUT_INLINE */
    _Atomic uint32_t n_waiting;    /* that other peers may take */
    atomic_bool
        has_offer; /* for peers that were refused; told with the next local or remote subtask */
    /* Under the pool's lock. */
    pxi_list in_pool;
    struct pxi_open_branch *branch;
    uint32_t *attempts; /* of each subtask */
    size_t n_counted;   /* as done */
};

/* A subtask that runs outside the pool. */
typedef struct pxi_proxy_stint {
    const void *input;
    bool was_away; /* its outcome is still to come, and is counted then */
    uint64_t began_ns;
    pxi_pen *pen; /* NULL = monitors do not show it */
} pxi_proxy_stint;

/* Offer the subtasks to other peers. False: out of memory. */
bool pxi_proxy_open (px_task *root, pxi_proxy *proxy);
/* Cancel the subtasks that are away. No function of the proxy is called afterwards. */
void pxi_proxy_close (pxi_proxy *proxy);
/* Report a subtask to the core's cost model and to monitors. The proxy may be closed. */
void pxi_proxy_begin (px_task *root, pxi_proxy *proxy, pxi_proxy_stint *stint);
void pxi_proxy_end (px_task *root, const pxi_proxy *proxy, const pxi_proxy_stint *stint);
/* Count this many threads outside the pool as busy slots, as far as the job may have slots. */
void pxi_proxy_occupy (px_task *root, uint32_t n_threads);

/* For the pool, with its lock. */
uint32_t pxi_proxies_waiting (const struct pxi_pool *pool);
/* Return a subtask for a peer, of the oldest branch that has one; NULL = there is none. */
struct pxi_item *pxi_proxies_take (struct pxi_pool *pool, uint64_t peer);
/* These two free the item. */
void pxi_proxy_give_back (struct pxi_item *item);
void pxi_proxy_complete (struct pxi_item *item);

#endif
