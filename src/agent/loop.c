/* The loop. One thread at a time owns the sockets, the core and all data of the agent. Mostly this is the loop's own
 * thread. If tasks run in this process, their threads run the loop as well (agent/event_loop.h).
 *
 * A pass takes the output of executor processes, then reads the inbox, the transport and the processes' notices: so
 * text has been read before the result that follows it. Time counts only in a pass that found nothing: a peer that
 * was paused reads its mail before it judges others by the clock.
 *
 * Calls of other threads come through the inbox, too. So only the few words that such threads wait for need a lock. */
#include "agent/loop.h"

#include <poll.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "agent/apply.h"
#include "agent/device/devices.h"
#include "agent/event_loop.h"
#include "agent/failover/failover.h"
#include "agent/neighbours.h"
#include "agent/notices.h"
#include "agent/process/executors.h"
#include "agent/process/processes.h"
#include "agent/requests.h"
#include "agent/spare.h"
#include "agent/state.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/number.h"
#include "base/tsan.h"
#include "core/need.h"

enum {
    EVENTS_MAX = 64,    /* of one epoll_wait, */
    MESSAGES_MAX = 128, /* of one pass: so that each part of it has its turn */
    PAUSE_MS = 1,       /* between two looks for memory */
};
#define GUARD_NS (100 * PXI_MS) /* between two looks at the program's descriptors */
#define GUARD_IDLE_NS                                                                              \
    (3 * PXI_SECOND / 2) /* and so much more at rest, so that gossip comes first */
#define LOAD_WINDOW_NS (100 * PXI_MS)
#define TICK_LATE_NS (20 * PXI_MS) /* a tick may wait this long for mail to be read */

/* ---- events for the core --------------------------------------------------------------------- */

/* An event that arose while actions were carried out. */
typedef struct later_event {
    pxi_event event;
    pxi_list in_agent;
    struct {
        pxi_entry entry;
        char need[PXI_NEED_SIZE];
    } copy[]; /* one, if the event has an entry */
} later_event;

static void step_once (pxi_agent *agent, pxi_event *event)
{
    pxi_actions actions;
    event->now_ns = pxi_clock_ns ();
    pxi_core_step (agent->core, event, &actions);
    pxi_neighbours_publish (agent);
    pxi_apply_all (agent, &actions);
}

static void step_later (pxi_agent *agent, const pxi_event *event)
{
    later_event *later = malloc (sizeof *later + (event->entry ? sizeof *later->copy : 0));
    /* The core is owed this event, and nothing else can give it: as in the core, the few bytes that
     * the contract needs are there or the process cannot go on. */
    PXI_ASSERT (later != NULL);
    PXI_ASSERT (!event->message && !event->taken && !event->devices && !event->requests);
    PXI_ASSERT (!event->need && !event->data);
    later->event = *event;
    if (event->entry) {
        later->copy->entry = *event->entry;
        later->event.entry = &later->copy->entry;
        if (event->entry->need)
            later->copy->entry.need = strcpy (later->copy->need, event->entry->need);
    }
    pxi_list_add_last (&agent->later, &later->in_agent);
}

static void end_step (pxi_agent *agent)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->later));) {
        later_event *later = PXI_LIST_ENTRY (link, later_event, in_agent);
        pxi_list_remove (link);
        step_once (agent, &later->event);
        free (later);
    }
    agent->stepping = false;
    if (agent->recorder)
        pxi_recorder_flush (agent);
}

void pxi_agent_step (pxi_agent *agent, pxi_event *event)
{
    if (agent->stepping) {
        step_later (agent, event);
        return;
    }
    agent->stepping = true;
    step_once (agent, event);
    end_step (agent);
}

void pxi_agent_act (pxi_agent *agent, const pxi_action *action)
{
    PXI_ASSERT (!agent->stepping);
    agent->stepping = true;
    pxi_apply_all (agent, &(pxi_actions){.items = action, .n = 1});
    end_step (agent);
}

/* ---- alarms ---------------------------------------------------------------------------------- */

void pxi_agent_alarm_set (pxi_agent *agent, pxi_agent_alarm *alarm, pxi_alarm_fn *ring, void *owner,
                          uint64_t at_ns)
{
    alarm->ring = ring;
    alarm->owner = owner;
    pxi_heap_remove (&agent->alarms, &alarm->node);
    /* Without memory the alarm is not set: a deadline is missed, and nothing breaks. */
    pxi_heap_add (&agent->alarms, &alarm->node, at_ns, ++agent->alarm_sequence);
}

void pxi_agent_alarm_off (pxi_agent *agent, pxi_agent_alarm *alarm)
{
    pxi_heap_remove (&agent->alarms, &alarm->node);
}

static void ring_due (pxi_agent *agent, uint64_t now_ns)
{
    while (pxi_heap_deadline (&agent->alarms) <= now_ns) {
        pxi_heap_node *node = pxi_heap_first (&agent->alarms);
        pxi_heap_remove (&agent->alarms, node);
        const pxi_agent_alarm *alarm = PXI_LIST_ENTRY (node, pxi_agent_alarm, node);
        alarm->ring (agent, alarm->owner);
        agent->activity++;
    }
}

/* ---- letters --------------------------------------------------------------------------------- */

typedef struct pxi_agent_letter {
    pxi_letter letter;
    pxi_call_fn *call; /* NULL: a notice */
    void *argument;
    bool *done; /* of the caller that waits; under lock. NULL: nobody waits, the letter is freed */
    uint64_t executor;
    pxi_notice notice;
} pxi_agent_letter;

/* Post a notice, which must not be lost. Without memory and spares, wait until the loop gives a spare back. */
void pxi_agent_notify (void *context, pxi_notice *notice)
{
    const pxi_agent_executor *executor = context;
    pxi_agent *agent = executor->agent;
    pxi_agent_letter *posted;
    while (!(posted = pxi_spares_allocate (agent->spares)))
        poll (NULL, 0, PAUSE_MS);
    memset (posted, 0, offsetof (pxi_agent_letter, notice));
    posted->executor = executor->number;
    posted->notice = *notice;
    pxi_turn_post (&agent->loop->turn, &posted->letter, notice->wait_ns);
}

bool pxi_agent_post (pxi_agent *agent, pxi_call_fn *call, void *argument)
{
    pxi_agent_letter *posted = malloc (sizeof *posted);
    if (!posted)
        return false;
    memset (posted, 0, offsetof (pxi_agent_letter, notice));
    posted->call = call;
    posted->argument = argument;
    pxi_turn_post (&agent->loop->turn, &posted->letter, 0);
    return true;
}

void pxi_agent_call (pxi_agent *agent, pxi_call_fn *call, void *argument)
{
    bool done = false;
    pxi_agent_letter posted = {.call = call, .argument = argument, .done = &done};
    pxi_turn_post (&agent->loop->turn, &posted.letter, 0);
    pthread_mutex_lock (&agent->lock);
    while (!done)
        pthread_cond_wait (&agent->changed, &agent->lock);
    pthread_mutex_unlock (&agent->lock);
}

/* The letter of a caller that waits lies on its stack: it is gone as soon as the caller hears that it is done. */
static void answer (pxi_agent *agent, pxi_agent_letter *posted)
{
    bool *done = posted->done;
    posted->call (agent, posted->argument);
    if (!done) {
        free (posted);
        return;
    }
    pthread_mutex_lock (&agent->lock);
    *done = true;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

static void read_inbox (pxi_agent *agent)
{
    pxi_letter *next, *letter = pxi_inbox_take (&agent->loop->turn.inbox);
    for (; letter; letter = next) {
        pxi_agent_letter *posted = (pxi_agent_letter *)letter;
        next = letter->next;
        if (posted->call) {
            answer (agent, posted);
        } else {
            pxi_notices_take (agent, posted->executor, &posted->notice);
            pxi_spares_free (agent->spares, posted);
        }
        agent->activity++;
    }
}

/* ---- waiting --------------------------------------------------------------------------------- */

static void handle_events (pxi_agent *agent, struct epoll_event *events, int n_events, bool waited)
{
    for (int i = 0; i < n_events; i++) {
        const pxi_watch *watch = events[i].data.ptr;
        if (watch && watch->device)
            watch->device->look = true;
        if (!watch || !watch->process)
            continue; /* every pass looks into inbox and transport anyway */
        agent->activity++;
        pxi_processes_event (agent, watch, waited);
    }
}

static uint64_t next_ns (void *context)
{
    const pxi_agent *agent = context;
    uint64_t core_ns = pxi_core_wake_ns (agent->core);
    uint64_t alarm_ns = pxi_heap_deadline (&agent->alarms);
    uint64_t device_ns = pxi_devices_wake_ns (agent);
    uint64_t own_ns = device_ns < alarm_ns ? device_ns : alarm_ns;
    own_ns = pxi_min (agent->guard_ns + GUARD_IDLE_NS, own_ns);
    own_ns = agent->result_due_ns && agent->result_due_ns < own_ns ? agent->result_due_ns : own_ns;
    return core_ns < own_ns ? core_ns : own_ns;
}

/* Give the turn up until the next deadline, unless there is something to do. */
static void wait_for_more (pxi_agent *agent)
{
    struct epoll_event events[EVENTS_MAX];
    uint64_t until_ns = next_ns (agent);
    if (until_ns <= pxi_clock_ns ())
        return;
    pxi_turn_alarm (&agent->loop->turn, until_ns);
    if (!pxi_turn_give (&agent->loop->turn))
        return;
    int n = pxi_turn_rest (&agent->loop->turn, events, EVENTS_MAX);
    handle_events (agent, events, n, true);
}

/* ---- passes ---------------------------------------------------------------------------------- */

static void tick_if_due (pxi_agent *agent, bool quiet)
{
    uint64_t now_ns = pxi_clock_ns (), due_ns = next_ns (agent);
    if (now_ns >= agent->guard_ns) { /* else ZeroMQ's next socket would get a standard descriptor */
        agent->guard_ns = now_ns + GUARD_NS;
        pxi_standard_fill ();
    }
    if (due_ns > now_ns || (!quiet && now_ns - due_ns < TICK_LATE_NS))
        return;
    ring_due (agent, now_ns);
    if (pxi_core_wake_ns (agent->core) <= now_ns) {
        pxi_transport_look (agent->transport);
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_TICK});
        agent->activity++;
    }
}

static bool expects_result (pxi_agent *agent)
{
    if (agent->result_due_ns && pxi_clock_ns () >= agent->result_due_ns)
        agent->result_due_ns = 0;
    return agent->result_due_ns != 0;
}

static void follow_detection_time (pxi_agent *agent)
{
    const uint64_t excess_ns =
        pxi_above (pxi_core_longest_detection_ns (agent->core), PXI_DETECT_NS);
    if (excess_ns == agent->excess_ns)
        return;
    agent->excess_ns = excess_ns;
    pxi_transport_set_excess (agent->transport, excess_ns);
}

static void measure_load (pxi_event_loop *loop, uint64_t now_ns)
{
    if (now_ns - loop->window_ns < LOAD_WINDOW_NS)
        return;
    loop->is_saturated = 4 * loop->busy_ns > 3 * (now_ns - loop->window_ns);
    loop->window_ns = now_ns;
    loop->busy_ns = 0;
}

static pxi_pass pass (void *context)
{
    pxi_agent *agent = context;
    const uint64_t began_ns = pxi_clock_ns ();
    measure_load (agent->loop, began_ns);
    uint64_t before = agent->activity;
    pxi_turn_has_news (&agent->loop->turn); /* all is looked at now */
    if (!pxi_list_is_empty (&agent->all_processes) || agent->devices) {
        struct epoll_event events[EVENTS_MAX];
        int n = pxi_turn_peek (&agent->loop->turn, events, EVENTS_MAX);
        handle_events (agent, events, n, false);
    }
    pxi_neighbours_read (agent);
    read_inbox (agent);
    bool more = pxi_processes_pass (agent);
    const uint64_t after_processes = agent->activity;
    /* all messages of this pass leave together, at its end */
    pxi_transport_hold (agent->transport, true);
    pxi_requests_flush (agent);
    more |= pxi_transport_step (agent->transport, MESSAGES_MAX);
    read_inbox (agent); /* the answers of pools to these messages */
    /* Only the pass over the processes notices that a closing peer has no executor left. */
    more |= agent->ending && agent->activity != after_processes;
    pxi_devices_pass (agent);
    follow_detection_time (agent);
    tick_if_due (agent, agent->activity == before && !more);
    if (pxi_core_gathers (agent->core))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_FLUSH});
    pxi_processes_flush (agent);
    pxi_neighbours_send (agent);
    pxi_transport_hold (agent->transport, expects_result (agent));
    pxi_transport_flush (agent->transport);
    agent->loop->busy_ns += pxi_clock_ns () - began_ns;
    return more ? PXI_PASS_MORE : PXI_PASS_DONE;
}

/* ---- threads of pools that run the loop ------------------------------------------------------ */

/* Read the inbox only. Network messages wake a thread of their own accord. */
static pxi_pass pass_letters (void *context)
{
    pxi_agent *agent = context;
    read_inbox (agent);
    pxi_transport_hold (agent->transport, true);
    pxi_requests_flush (agent);
    if (pxi_core_gathers (agent->core))
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_FLUSH});
    pxi_neighbours_send (agent);
    if (pxi_transport_is_heavy (agent->transport))
        return PXI_PASS_LEFT; /* so that the task goes on meanwhile */
    pxi_transport_hold (agent->transport, expects_result (agent));
    pxi_transport_flush (agent->transport);
    return PXI_PASS_DONE;
}

bool pxi_agent_loop_init (pxi_agent *agent)
{
    pxi_turn *turn = &agent->loop->turn;
    turn->epoll = turn->bell = turn->call = turn->timer = -1;
    agent->loop->pass = pass;
    agent->loop->pass_letters = pass_letters;
    agent->loop->next_ns = next_ns;
    agent->loop->context = agent;
    return pxi_spares_init (agent->spares, sizeof (pxi_agent_letter));
}

void pxi_agent_loop_fini (pxi_agent *agent)
{
    pxi_letter *next, *letter = pxi_inbox_take_all (&agent->loop->turn.inbox);
    for (; letter; letter = next) {
        pxi_agent_letter *posted = (pxi_agent_letter *)letter;
        next = letter->next;
        if (!posted->call)
            pxi_notice_release (&posted->notice);
        pxi_spares_free (agent->spares, posted);
    }
    PXI_LIST_EACH_OF_SAFE (later_event, later, in_agent, &agent->later) {
        pxi_list_remove (&later->in_agent);
        free (later);
    }
    pxi_spares_fini (agent->spares);
}

/* ---- its own thread -------------------------------------------------------------------------- */

void *pxi_agent_loop (void *argument)
{
    pxi_agent *agent = argument;
    pxi_tsan_ignore_begin ();
    pxi_turn_start (&agent->loop->turn);
    while (!agent->stop) {
        if (pass (agent) != PXI_PASS_MORE && !agent->stop)
            wait_for_more (agent);
    }
    pthread_mutex_unlock (&agent->loop->turn.lock);
    pxi_tsan_ignore_end ();
    return NULL;
}
