#include "cli/job_json.h"

#include "base/overhead.h"
#include "wire/description.h"

json_t *job_json_info (const px_job_info *job)
{
    json_t *object = json_pack (
        "{s:s, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:s, s:i}", "id", job->id, "name", job->name,
        "submitter", job->submitter, "state", pxi_job_state_word (job->state), "since",
        (json_int_t)job->submitted_s, "starts", (json_int_t)job->starts_s, "done",
        (json_int_t)job->subtasks_done, "known", (json_int_t)job->subtasks_known, "heirs",
        (json_int_t)job->n_heirs, "user", job->user, "priority", (int)job->priority);
    if (job->every_s)
        json_object_set_new (object, "periodic",
                             json_pack ("{s:I, s:I, s:I, s:s?, s:I}", "every",
                                        (json_int_t)job->every_s, "next", (json_int_t)job->next_s,
                                        "last", (json_int_t)job->last_s, "last_state",
                                        job->last_s ? pxi_job_state_word (job->last_state) : NULL,
                                        "last_failures", (json_int_t)job->last_failed));
    return object;
}

json_t *job_json_bystander (const char *peer, const char *cause, const char *why)
{
    return json_pack ("{s:s, s:s, s:s}", "peer", peer, "cause", cause, "why", why);
}

json_t *job_json_bystanders (const px_bystander *all, size_t n)
{
    static const char *const causes[] = {
        [PX_BYSTANDER_UNABLE] = "unable",       [PX_BYSTANDER_REFUSES] = "refuses",
        [PX_BYSTANDER_RELEASE] = "release",     [PX_BYSTANDER_NO_KEY] = "no key",
        [PX_BYSTANDER_TOO_LARGE] = "too large", [PX_BYSTANDER_BUSY] = "busy",
        [PX_BYSTANDER_LATE] = "late",           [PX_BYSTANDER_SILENT] = "silent",
        [PX_BYSTANDER_UNMET] = "unmet",         [PX_BYSTANDER_UNFIT] = "unfit",
        [PX_BYSTANDER_OLDER] = "older"};
    json_t *array = json_array ();
    for (size_t i = 0; i < n; i++)
        json_array_append_new (
            array, job_json_bystander (all[i].peer_name, causes[all[i].cause], all[i].why));
    return array;
}

void job_json_add_overhead (json_t *summary, const px_job_progress *progress)
{
    const pxi_overhead_percent percent = pxi_overhead_of (progress);
    json_object_set_new (summary, "overhead_percent", json_real (percent.total));
    json_object_set_new (summary, "scheduling_percent", json_real (percent.scheduling));
    json_object_set_new (summary, "duplicate_percent", json_real (percent.duplicate));
}
