/* Results that the store keeps on disk: they are brought into memory before the core hears that somebody asks for
 * them. So the core knows them as if they had just been computed here. Subtasks of this peer wait for that, and so do
 * messages of other peers that ask this one as the home of their requests.
 *
 * A disk that does not answer (a lost file server, say) delays nobody for longer than LATE_NS. Then requests are
 * computed until it answers.
 *
 * All results that this peer gets to know are kept, as its own jobs and those for which it is a home will ask again.
 * Those that are computed faster than they would be read are not. */
#include "agent/recall.h"

#include <poll.h>
#include <stdlib.h>

#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/requests.h"
#include "agent/state.h"
#include "base/clock.h"
#include "store/results.h"

enum {
    HELD_MAX = 64 /* further messages do not wait: their requests are computed again */,
    PAUSE_MS = 1
};

#define LATE_NS (2 * PXI_SECOND)

/* A message whose requests are being read. */
typedef struct held_message {
    pxi_link link;
    uint32_t n_reads, n_frames;
    pxi_bytes *frames[];
} held_message;

/* A result that is being read, for a subtask or a message. */
typedef struct recall {
    pxi_list in_agent;
    pxi_agent *agent;
    pxi_request_name name;
    uint64_t begun_ns;
    uint64_t subtask;
    held_message *message; /* NULL = for the subtask */
    bool is_late;          /* nobody waits for it any more */
    bool is_outdated;      /* a job has computed it again meanwhile */
    pxi_bytes *value;      /* NULL = there is none */
    uint64_t run_ns;
} recall;

/* ---- what was read --------------------------------------------------------------------------- */

static void recall_free (recall *done)
{
    pxi_list_remove (&done->in_agent);
    pxi_bytes_release (done->value);
    free (done);
}

void pxi_recall_tell (pxi_agent *agent, const pxi_request_name *name, pxi_bytes *value,
                      uint64_t run_ns, bool replace)
{
    const pxi_asked asked = {.name = *name};
    pxi_event event = {.kind = PXI_EV_RECALLED,
                       .requests = &asked,
                       .n_requests = 1,
                       .size_bytes = (uint32_t)pxi_bytes_size (value),
                       .run_ns = run_ns,
                       .flag = replace};
    event.blob = pxi_blobs_put (&agent->blobs, (pxi_blob){.first = pxi_bytes_acquire (value)});
    if (event.blob)
        pxi_agent_step (agent, &event);
}

/* Go on with the subtask, or receive the message again once all its requests have been read. */
static void go_on (pxi_agent *agent, uint64_t subtask, held_message *message, bool found)
{
    if (!message)
        pxi_requests_recalled (agent, subtask, found);
    if (!message || --message->n_reads)
        return;
    agent->recalls->n_held--;
    agent->recalls->redelivers = true;
    pxi_mail_received (agent, message->link, message->frames, message->n_frames);
    agent->recalls->redelivers = false;
    free (message);
}

static void recalled (pxi_agent *agent, void *argument)
{
    recall *done = argument;
    uint64_t subtask = done->subtask;
    held_message *message = done->message;
    bool is_found = done->value && !done->is_outdated &&
                    pxi_bytes_size (done->value) <= agent->config.result_size_max;
    bool is_late = done->is_late;
    if (is_found)
        pxi_recall_tell (agent, &done->name, done->value, done->run_ns, false);
    recall_free (done);
    agent->recalls->disk_is_late = false;
    if (!is_late)
        go_on (agent, subtask, message, is_found);
}

/* The disk takes too long. The oldest ones are at the beginning of the list. */
static void stop_waiting (pxi_agent *agent, void *unused)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->recalls->waited_for));) {
        recall *at = PXI_LIST_ENTRY (link, recall, in_agent);
        if (pxi_clock_ns () - at->begun_ns < LATE_NS) {
            pxi_agent_alarm_set (agent, &agent->recalls->alarm, stop_waiting, agent,
                                 at->begun_ns + LATE_NS);
            return;
        }
        if (!agent->recalls->disk_is_late)
            pxi_log (&agent->log, PX_LOG_WARNING, "results",
                     "the disk of the result cache %s does not respond: cached results are "
                     "recomputed until it does; check that disk",
                     agent->config.keep_results);
        agent->recalls->disk_is_late = at->is_late = true;
        pxi_list_remove (link);
        pxi_list_add_last (&agent->recalls->late, link);
        go_on (agent, at->subtask, at->message, false);
    }
}

/* Take a result from the store's thread. It must not be lost, so without memory this waits for some. */
static void found (void *context, void *waiter, pxi_bytes *value, uint64_t run_ns)
{
    recall *done = waiter;
    done->value = value;
    done->run_ns = run_ns;
    while (!pxi_agent_post (context, recalled, done))
        poll (NULL, 0, PAUSE_MS);
}

/* ---- reading --------------------------------------------------------------------------------- */

static bool begin (pxi_agent *agent, const pxi_request_name *name, uint64_t subtask,
                   held_message *message)
{
    if (!agent->results || agent->recalls->disk_is_late || name->digest[1] & PXI_REQUEST_PASSES ||
        pxi_core_knows (agent->core, name))
        return false;
    recall *begun = calloc (1, sizeof *begun);
    if (!begun)
        return false;
    *begun = (recall){.agent = agent,
                      .name = *name,
                      .begun_ns = pxi_clock_ns (),
                      .subtask = subtask,
                      .message = message};
    if (pxi_list_is_empty (&agent->recalls->waited_for))
        pxi_agent_alarm_set (agent, &agent->recalls->alarm, stop_waiting, agent,
                             begun->begun_ns + LATE_NS);
    pxi_list_add_last (&agent->recalls->waited_for, &begun->in_agent);
    if (pxi_results_find (agent->results, name, begun))
        return true;
    recall_free (begun);
    return false;
}

bool pxi_recall_begin (pxi_agent *agent, const pxi_request_name *name, uint64_t subtask)
{
    return begin (agent, name, subtask, NULL);
}

bool pxi_recall_holds (pxi_agent *agent, pxi_link link, pxi_bytes *const *frames, uint32_t n_frames,
                       const pxi_message *message)
{
    if (!agent->results || message->kind != PXI_REQUEST || agent->recalls->redelivers ||
        agent->recalls->n_held == HELD_MAX)
        return false;
    held_message *held = malloc (sizeof *held + n_frames * sizeof (pxi_bytes *));
    if (!held)
        return false;
    held->link = link;
    held->n_reads = 0;
    held->n_frames = n_frames;
    for (uint32_t i = 0; i < message->request.n_notes; i++) {
        const pxi_request_note *note = &message->request.notes[i];
        bool asks = note->word == PXI_REQUEST_WANTED || note->word == PXI_REQUEST_AWAITED ||
                    note->word == PXI_REQUEST_LATE;
        held->n_reads += asks && begin (agent, &note->name, 0, held);
    }
    if (!held->n_reads) {
        free (held);
        return false;
    }
    for (uint32_t i = 0; i < n_frames; i++)
        held->frames[i] = pxi_bytes_acquire (frames[i]);
    agent->recalls->n_held++;
    return true;
}

/* ---- writing --------------------------------------------------------------------------------- */

void pxi_recall_keep (pxi_agent *agent, const pxi_request_name *name, pxi_bytes *value,
                      uint64_t run_ns)
{
    if (agent->results && run_ns >= PXI_RECALL_MIN_NS && !(name->digest[1] & PXI_REQUEST_PASSES))
        pxi_results_keep (agent->results, name, value, run_ns);
}

/* If the result is not the one that is known here, a job has computed it again. */
void pxi_recall_hear (pxi_agent *agent, const pxi_request_message *message, pxi_bytes *value)
{
    if (message->n_notes != 1)
        return;
    const pxi_request_name *name = &message->notes[0].name;
    uint64_t known = pxi_core_knows (agent->core, name);
    if (known && !pxi_bytes_are_same (pxi_blobs_get (&agent->blobs, known).first, value))
        pxi_recall_tell (agent, name, value, message->run_ns, true);
    pxi_recall_keep (agent, name, value, message->run_ns);
}

static void outdate_reads (pxi_list *recalls, const pxi_request_name *name)
{
    PXI_LIST_EACH_OF (recall, at, in_agent, recalls)
        at->is_outdated |= pxi_same_request (&at->name, name);
}

void pxi_recall_outdate (pxi_agent *agent, const pxi_request_note *replaced)
{
    const pxi_asked asked = {.name = replaced->name};
    uint64_t known = pxi_core_knows (agent->core, &asked.name);
    if (known &&
        pxi_results_checksum (pxi_blobs_get (&agent->blobs, known).first) != replaced->peer)
        pxi_agent_step (
            agent, &(pxi_event){
                       .kind = PXI_EV_RECALLED, .requests = &asked, .n_requests = 1, .flag = true});
    if (!agent->results)
        return;
    pxi_results_outdate (agent->results, &asked.name, replaced->peer);
    outdate_reads (&agent->recalls->waited_for, &asked.name);
    outdate_reads (&agent->recalls->late, &asked.name);
}

/* ---- beginning and end ----------------------------------------------------------------------- */

static px_err open_results (pxi_agent *agent, char *why)
{
    const pxi_results_config config = {.folder = agent->config.keep_results,
                                       .size_max = agent->config.keep_results_size,
                                       .log = &agent->log,
                                       .found = found,
                                       .context = agent};
    return pxi_results_open (&config, &agent->results, why);
}

void pxi_recall_open (pxi_agent *agent)
{
    char why[PX_WHY_SIZE];
    if (agent->config.keep_results && open_results (agent, why) != PX_OK)
        pxi_log (&agent->log, PX_LOG_WARNING, "results", "%s", why);
}

void pxi_recall_reopen (pxi_agent *agent)
{
    char why[PX_WHY_SIZE];
    if (agent->config.keep_results && !agent->results && open_results (agent, why) == PX_OK)
        pxi_log (&agent->log, PX_LOG_NOTICE, "results",
                 "%s has become usable, and stores memoized results", agent->config.keep_results);
}

static void free_all (pxi_list *recalls)
{
    PXI_LIST_EACH_OF_SAFE (recall, left, in_agent, recalls) {
        held_message *message = left->is_late ? NULL : left->message;
        recall_free (left);
        if (message && --message->n_reads == 0) {
            pxi_bytes_release_all (message->frames, message->n_frames);
            free (message);
        }
    }
}

void pxi_recall_close (pxi_agent *agent)
{
    pxi_results_close (&agent->results);
    free_all (&agent->recalls->waited_for);
    free_all (&agent->recalls->late);
}
