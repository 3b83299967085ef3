/* The expected end of a running job. It comes from the recent rate, or at first from the rate since the start. */
#include "base/number.h"
#include "common/http/cluster.h"

enum { STEP_MS = 15000 /* between the moments that are compared */ };

struct progress *progress_find (struct cluster *cluster, const json_t *job, uint64_t now_ms)
{
    const uint64_t key = job_key (text_of (job, "id"));
    struct progress *found = cluster->progress;
    for (uint32_t i = 0; i < PROGRESS_MAX && found->job != key; i++) {
        if (cluster->progress[i].job == key || cluster->progress[i].seen_ms < found->seen_ms)
            found = &cluster->progress[i];
    }
    if (found->job != key)
        *found = (struct progress){
            .job = key, .begin_ms = pxi_max (pxi_above (now_ms, number_of (job, "age_ms")), 1)};
    found->seen_ms = now_ms;
    return found;
}

/* The rate says nothing about a straggler. So there is no estimate if the job waits only for running tasks, or if the
 * straggler has already taken longer than the rest should take. */
static bool awaits_straggler (const json_t *description, uint64_t left_ms)
{
    const json_t *longest = json_array_get (json_object_get (description, "longest"), 0);
    return is_set (longest, "straggler") &&
           (!number_of (description, "queued") || number_of (longest, "run_ms") > left_ms);
}

static void note_done (struct progress *seen, uint64_t done, uint64_t now_ms)
{
    if (seen->at_ms[1] && now_ms - seen->at_ms[1] <= STEP_MS)
        return;
    seen->at_ms[0] = seen->at_ms[1] ? seen->at_ms[1] : now_ms;
    seen->done[0] = seen->at_ms[1] ? seen->done[1] : done;
    seen->at_ms[1] = now_ms;
    seen->done[1] = done;
}

/* A job without counts of its own gets an estimate for its known subtasks. The monitors show one only with a total. */
void progress_estimate (struct progress *seen, json_t *job, uint64_t now_ms)
{
    const json_t *description = json_object_get (job, "description");
    const bool has_counts = is_set (description, "reported") || number_of (description, "total");
    const uint64_t done = number_of (has_counts ? description : job, "done"),
                   total = has_counts ? number_of (description, "total") : number_of (job, "known");
    note_done (seen, done, now_ms);
    uint64_t n = pxi_above (done, seen->done[0]), span_ms = now_ms - seen->at_ms[0];
    if (n < 2 || span_ms < STEP_MS / 5) {
        n = done;
        span_ms = number_of (job, "age_ms");
    }
    if (!n || total <= done)
        return;
    const uint64_t left_ms = (uint64_t)((double)span_ms / (double)n * (double)(total - done));
    if (!awaits_straggler (description, left_ms))
        json_object_set_new (job, "left_ms", json_integer ((json_int_t)left_ms));
}
