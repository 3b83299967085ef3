/* The right to run an event loop, which one thread has at a time.
 *
 * A loop has a thread of its own. Threads of a pool may run it as well (agent/event_loop.h), so that they need not wake
 * that thread, or be woken by it.
 *
 * Any thread posts letters to the inbox without a lock. The thread that has the turn reads them, and looks for new ones
 * before it gives the turn up. */
#ifndef PXI_AGENT_TURN_H
#define PXI_AGENT_TURN_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/epoll.h>

#include <peerexec/error.h>

#include "agent/inbox.h"

typedef struct pxi_turn {
    pthread_mutex_t lock; /* locked by the thread that has the turn */
    /* that thread will look for news and letters before it gives the turn up */
    atomic_bool busy;
    atomic_bool woken; /* a sender has rung since the turn was last taken or given up */
    atomic_bool news;  /* another thread has seen events that are not handled yet */
    pxi_inbox inbox;
    _Atomic uint64_t alarm_ns;    /* time for which the timer is set; UINT64_MAX = off */
    int epoll, bell, timer, call; /* descriptors; -1 = not open */
    /* epoll_pwait2 () is refused: short waits are rounded up to milliseconds */
    atomic_bool whole_ms;
    atomic_bool watched;     /* a thread of a pool waits for events */
    atomic_bool stands_by;   /* the loop's own thread sleeps until that one stops */
    pthread_mutex_t relief;  /* for `relieved` */
    pthread_cond_t relieved; /* signalled when `watched` ends */
} pxi_turn;

/* Open the descriptors. Events of the bell and the timer carry `data`, which must not be NULL. PX_ESYSTEM: errno has
 * the cause. Call pxi_turn_fini () in every case. */
px_err pxi_turn_init (pxi_turn *turn, void *data);
/* Close the descriptors. Letters that are still in the inbox belong to the caller. */
void pxi_turn_fini (pxi_turn *turn);
/* Wake one waiting thread each time that `fd` becomes readable. That thread must read everything, since no further
 * event reports the rest. */
bool pxi_turn_watch (const pxi_turn *turn, int fd, void *data);

/* ---- any thread ---- */

/* Put a letter into the inbox, whose reader then owns it. The reader takes it within wait_ns. If wait_ns is
 * PXI_NOTE_MINE, no thread is woken: the sender calls pxi_turn_claim () next. */
void pxi_turn_post (pxi_turn *turn, pxi_letter *letter, uint64_t wait_ns);
/* Take the turn if no thread has it. False = another thread reads the caller's letters. */
bool pxi_turn_claim (pxi_turn *turn);
/* Wake a waiting thread, so that it looks for work. */
void pxi_turn_ring (const pxi_turn *turn);
/* Wake the thread that began to wait last, for something other than the loop. */
void pxi_turn_call (const pxi_turn *turn);
/* Have a waiting thread woken at at_ns, or earlier. */
void pxi_turn_alarm (pxi_turn *turn, uint64_t at_ns);

/* ---- the thread that has the turn ---- */

/* Give the turn up. False = news or letters have come, and the caller keeps the turn. */
bool pxi_turn_give (pxi_turn *turn);
/* Return whether another thread has seen events since the last call. */
bool pxi_turn_has_news (pxi_turn *turn);
/* Give the turn up in any case, and wake another thread to go on. */
void pxi_turn_drop (pxi_turn *turn);
/* Return the events that are there, without waiting. */
int pxi_turn_peek (pxi_turn *turn, struct epoll_event *events, int n_max);

/* ---- the loop's own thread ---- */

/* Take the turn for the first time. */
void pxi_turn_start (pxi_turn *turn);
/* After pxi_turn_give (): sleep until there are events, and take the turn. Return the number of events. */
int pxi_turn_rest (pxi_turn *turn, struct epoll_event *events, int n_max);

/* ---- a thread of a pool ---- */

/* Register the caller as the thread that waits for events. False = another thread of a pool does so already. */
bool pxi_turn_begin_watch (pxi_turn *turn);
void pxi_turn_end_watch (pxi_turn *turn);
/* Wait for events until until_ns; UINT64_MAX = no limit, 0 = return at once. Return the number of events, as
 * epoll_wait () does. No other thread sees these events, so the caller has to take the turn, or ring. */
int pxi_turn_wait (pxi_turn *turn, uint64_t until_ns, struct epoll_event *events, int n_max);
/* Take the turn to handle events. False = another thread has the turn and handles them before it gives the turn up. */
bool pxi_turn_take (pxi_turn *turn);
/* Return whether the event comes from pxi_turn_call (). */
bool pxi_turn_is_call (const struct epoll_event *event);
/* Repeat a call that the caller has received instead of the thread that watches: that thread was about to wait. */
void pxi_turn_pass_on (const pxi_turn *turn, const struct epoll_event *events, int n);

#endif
