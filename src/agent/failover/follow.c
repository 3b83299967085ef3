/* Progress of jobs whose root runs at another peer, for applications here that wait for them, and for people who look
 * at this peer: often nobody but the peers that work for it can reach the one that runs the root.
 *
 * Once a second this peer asks the one that runs the root. As long as that is not known, or if it does not answer, the
 * question goes to all peers in reach, and only the peer that runs the root answers. So the root may move. */
#include <string.h>

#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/failover/state.h"
#include "agent/monitor/monitor.h"
#include "agent/process/executors.h"
#include "agent/progress.h"
#include "agent/root.h"
#include "agent/state.h"
#include "base/clock.h"
#include "wire/codec.h"
#include "wire/text.h"

#define SILENCE_NS (5 * PXI_SECOND / 2)

enum { WORDS = 2 }; /* the job's origin and number; an answer has more: */
enum { KNOWN = WORDS, DONE, AWAY, WORKING, REDONE, COPIES, AGE_MS, NAME, WORD_SIZE = 8 };
enum {
    NAME_WORDS = (PXI_FULL_NAME_SIZE + WORD_SIZE - 1) / WORD_SIZE,
    ANSWER_WORDS = NAME + NAME_WORDS
};
#define PAUSE_NS (500 * PXI_MS) /* time between questions about a job that this peer works for */

static void put_name (uint64_t *words, const char *name)
{
    for (size_t i = 0; i < NAME_WORDS; i++)
        words[i] = 0;
    for (size_t i = 0; name[i]; i++)
        words[i / WORD_SIZE] |= (uint64_t)(unsigned char)name[i] << 8 * (i % WORD_SIZE);
}

static void get_name (const uint64_t *words, char name[PXI_FULL_NAME_SIZE])
{
    char text[PXI_FULL_NAME_SIZE];
    for (size_t i = 0; i < sizeof text; i++)
        text[i] = (char)(words[i / WORD_SIZE] >> 8 * (i % WORD_SIZE));
    pxi_text_clean (name, PXI_FULL_NAME_SIZE - 1, text, strnlen (text, sizeof text - 1));
}

static void take (pxi_root *root, const px_job_progress *progress)
{
    pthread_mutex_lock (&root->lock);
    if (!root->done) {
        root->progress = *progress;
        root->progress.peers_there = 0;
    }
    pthread_mutex_unlock (&root->lock);
}

void pxi_follow_ask (pxi_agent *agent, pxi_root *root)
{
    const uint64_t words[WORDS] = {root->id.origin, root->id.number};
    const pxi_agent_job *job = pxi_jobs_find (agent, root->id);
    if (job && pxi_core_root (agent->core, root->id).runs) {
        const px_job_progress progress = pxi_progress_of (agent, job);
        if (job->root != root)
            take (root, &progress);
        return;
    }
    bool is_silent = pxi_clock_ns () - root->runner_ns >= SILENCE_NS;
    pxi_tell_peers (agent, is_silent ? 0 : root->runner, PXI_JOB_ASK, words, WORDS);
}

/* Return the job's entry, or the one that was asked about longest ago. */
static pxi_followed *place_of (const pxi_agent *agent, pxi_job_id job)
{
    pxi_followed *all = agent->lasting->followed, *oldest = all;
    for (pxi_followed *at = all; at < all + PXI_FOLLOWED_MAX; at++) {
        if (pxi_same_job (at->job, job))
            return at;
        oldest = at->asked_ns < oldest->asked_ns ? at : oldest;
    }
    return oldest;
}

const pxi_followed *pxi_follow_find (const pxi_agent *agent, pxi_job_id job)
{
    const pxi_followed *found = place_of (agent, job);
    return pxi_same_job (found->job, job) ? found : NULL;
}

/* An executor rests between two subtasks of its job, so it counts in place of the job. */
void pxi_follow_masters (pxi_agent *agent)
{
    uint64_t now_ns = pxi_clock_ns ();
    PXI_LIST_EACH_OF (const pxi_agent_executor, executor, in_agent, &agent->all_executors) {
        const pxi_job_id job = pxi_sheets_owner (agent, executor->job_id);
        const uint64_t words[WORDS] = {job.origin, job.number};
        pxi_followed *entry = place_of (agent, job);
        if (job.origin == agent->id || now_ns - entry->asked_ns < PAUSE_NS)
            continue;
        if (!pxi_same_job (entry->job, job))
            *entry = (pxi_followed){.job = job};
        entry->asked_ns = now_ns;
        pxi_tell_peer (agent, job.origin, PXI_JOB_ASK, words, WORDS);
    }
}

/* Keep what people see of a job that another peer runs. */
static void describe (pxi_agent *agent, pxi_job_id id, const uint64_t *words)
{
    pxi_followed *entry = place_of (agent, id);
    if (!pxi_same_job (entry->job, id))
        return;
    uint64_t now_ns = pxi_clock_ns (),
             age_ns = words[AGE_MS] < now_ns / PXI_MS ? words[AGE_MS] * PXI_MS : 0;
    entry->n_known = words[KNOWN];
    entry->n_done = words[DONE];
    entry->submitted_ns = now_ns - age_ns;
    get_name (&words[NAME], entry->name);
}

bool pxi_follow_answers (pxi_agent *agent, pxi_link link, const pxi_bytes *body)
{
    uint64_t words[ANSWER_WORDS];
    if (!pxi_words_decode (body, words, WORDS))
        return false;
    const pxi_job_id id = {words[0], words[1]};
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    const pxi_root_look look = pxi_core_root (agent->core, id);
    if (!job || !look.runs)
        return true;
    const px_job_progress progress = pxi_progress_of (agent, job);
    words[KNOWN] = progress.subtasks_known;
    words[DONE] = progress.subtasks_done;
    words[AWAY] = progress.attempts_away;
    words[WORKING] = progress.peers_working;
    words[REDONE] = progress.redone;
    words[COPIES] = look.tells_outcome;
    const pxi_roster_entry entry = pxi_roster_of (agent, job);
    words[AGE_MS] = entry.age_ms;
    put_name (&words[NAME], entry.name);
    pxi_summaries_send (agent, link, job);
    pxi_tell_back (agent, link, PXI_JOB_TOLD, words, ANSWER_WORDS);
    return true;
}

bool pxi_follow_hears (pxi_agent *agent, uint64_t from, const pxi_bytes *body)
{
    uint64_t words[ANSWER_WORDS];
    if (!pxi_words_decode (body, words, ANSWER_WORDS))
        return false;
    const pxi_job_id id = {words[0], words[1]};
    const px_job_progress progress = {.size = sizeof progress,
                                      .subtasks_known = words[KNOWN],
                                      .subtasks_done = words[DONE],
                                      .attempts_away = words[AWAY],
                                      .peers_working = words[WORKING],
                                      .redone = words[REDONE]};
    describe (agent, id, words);
    for (pxi_root *root = NULL; (root = pxi_outcomes_next (agent, id, root));) {
        root->runner = from;
        root->runner_ns = pxi_clock_ns ();
        take (root, &progress);
    }
    if (!words[COPIES])
        pxi_outcomes_end_attached (agent, id, PX_ESTATE,
                                   "the job is running, but has no replicas, so only its submitter "
                                   "can receive its result: submit it with --detach or --replicas");
    return true;
}
