/* The tables of running and finished jobs. */
#include "agent/users.h"
#include "peer-top/top.h"

#include <inttypes.h>

#include "agent/description.h"

static double place (const struct top *top, const json_t *job)
{
    static const char *const members[ORDERS] = {[ORDER_BUSY] = "peers", [ORDER_DONE] = "done"};
    const json_t *description = json_object_get (job, "description");
    return (double)top_number (description && top->order == ORDER_DONE ? description : job,
                               members[top->order] ? members[top->order] : "age_ms");
}

/* Write a count; nothing for 0. */
static const char *count (const json_t *object, const char *name, char text[24])
{
    snprintf (text, 24, "%lld", top_number (object, name));
    return number_of (object, name) ? text : "";
}

/* Write a measured time; nothing for 0, which is not known. */
static const char *measured (uint64_t ms, char text[PXI_DURATION_SIZE])
{
    return ms ? pxi_duration_print (ms, text) : "";
}

/* Write "33/1000", or "33/?" if the total is not known. A job without a description counts only its subtasks. */
static const char *progress (const json_t *job, char text[48])
{
    char total[24];
    const json_t *description = json_object_get (job, "description");
    snprintf (text, 48, "%lld%s%s", top_number (description ? description : job, "done"),
              *count (description, "total", total) ? "/"
              : json_object_get (job, "ended_ms")  ? ""
                                                   : "/?",
              count (description, "total", total));
    return text;
}

static void write_job (const json_t *job, struct text *text)
{
    char age[PXI_DURATION_SIZE], left[PXI_DURATION_SIZE] = "", share[16] = "", done[48], failed[24],
                                 running[24], queued[24];
    const json_t *description = json_object_get (job, "description");
    const uint64_t total = number_of (description, "total");
    const char *bystanders = text_of (job, "bystanders"), *why = text_of (job, "why");
    if (total && json_object_get (job, "left_ms"))
        pxi_duration_print_age (number_of (job, "left_ms"), left);
    if (total)
        snprintf (share, sizeof share, "%u%%",
                  (unsigned)(100 * number_of (description, "done") / total));
    text_row (text, "%s\v%s\v%s\v%s\v%s\v%s\v%s\v%s\v%s\v%s\f%s%s%s", job_title (job),
              text_of (job, "user"), text_of (job, "state"),
              pxi_duration_print_age (number_of (job, "age_ms"), age), progress (job, done), share,
              count (description, "failed", failed), count (description, "running", running),
              count (description, "queued", queued), left, why, *why && *bystanders ? "; " : "",
              bystanders);
}

static void write_finished (const struct top *top, const json_t *job, struct text *text)
{
    char ago[PXI_DURATION_SIZE], took[PXI_DURATION_SIZE], cpu[PXI_DURATION_SIZE], memory[16],
        done[48], failed[24];
    const json_t *description = json_object_get (job, "description");
    const uint64_t ended_ms = number_of (job, "ended_ms"), n = number_of (description, "measured");
    const char *why = text_of (description, "why"),
               *unused = *why ? text_of (description, "unused") : "";
    text_row (text, "%s\v%s\v%s\v%s\v%s\v%s\v%s\v%s\f%s%s%s", job_title (job),
              text_of (job, "state"),
              pxi_duration_print_age (top->now_ms > ended_ms ? top->now_ms - ended_ms : 0, ago),
              measured (number_of (job, "run_ms"), took), progress (job, done),
              count (description, "failed", failed),
              measured (n ? number_of (description, "cpu_ms") / n : 0, cpu),
              top_bytes (number_of (description, "memory_max_bytes"), memory), why,
              *unused ? "; " : "", unused);
}

/* Write a row for each host. A loop that has no counts yet gets one row, too. */
static void write_loop (const char *title, const pxi_loop_level *level, struct text *text)
{
    pxi_loop_host host = {0};
    for (size_t i = 0; pxi_loop_level_host (level, i, &host) || !i; i++) {
        char calls[24];
        snprintf (calls, sizeof calls, "%" PRIu64, host.n_calls);
        text_row (text, "%s\v%*s%s\v%s\v%" PRIu64 "\v%s", i ? "" : title, 2 * (int)level->depth, "",
                  i ? "" : level->point, host.peer, host.n_items, host.n_calls ? calls : "");
    }
}

/* Only the first row names the job, so that two runs of a program are told apart. */
static void write_loops (const json_t *job, struct text *text)
{
    pxi_description description;
    pxi_description_read (json_object_get (job, "description"), &description);
    for (size_t i = 0; i < description.n_loops; i++)
        write_loop (i ? "" : job_title (job), &description.loops[i], text);
    if (description.n_loops_cut)
        text_row (text, "\v... %" PRIu64 " more", description.n_loops_cut);
}

static void write_heaviest (const json_t *job, struct text *text)
{
    char took[PXI_DURATION_SIZE], cpu[PXI_DURATION_SIZE], memory[16];
    const json_t *task, *tasks = json_object_get (json_object_get (job, "description"), "heaviest");
    for (size_t i = 0; (task = json_array_get (tasks, i)); i++)
        text_row (text, "%s\v#%lld\v%s\v%s\v%s\v%s", job_title (job), top_number (task, "number"),
                  text_of (task, "peer"), measured (number_of (task, "run_ms"), took),
                  measured (number_of (task, "cpu_ms"), cpu),
                  top_bytes (number_of (task, "memory_bytes"), memory));
}

/* The subtasks of a job that counts for itself are batches and retries, which would only mislead. */
static void write_kinds (const struct top *top, const json_t *job, struct text *text)
{
    const json_t *kind;
    if (is_set (json_object_get (job, "description"), "reported"))
        return;
    for (size_t i = 0; (kind = json_array_get (json_object_get (job, "kinds"), i)); i++) {
        char mean[PXI_DURATION_SIZE];
        text_row (text, "%s\v%s\v%lld\v%lld\v%lld\v%lld\v%s", job_title (job), top_kind (top, kind),
                  top_number (kind, "done"), top_number (kind, "known"),
                  top_number (kind, "running"), top_number (kind, "failed"),
                  top_mean (number_of (kind, "mean_us"), mean));
    }
}

static void write_points (const json_t *job, struct text *text)
{
    const json_t *point;
    for (size_t i = 0; (point = json_array_get (json_object_get (job, "points"), i)); i++)
        text_row (text, "%s\v%s\v%lld", job_title (job), text_of (point, "point"),
                  top_number (point, "number"));
}

static bool runs_on_wanted_host (const struct top *top, const json_t *job)
{
    const json_t *index;
    for (size_t i = 0; (index = json_array_get (json_object_get (job, "hosts"), i)); i++) {
        const json_t *told = top->cluster.hosts[json_integer_value (index)]->told;
        if (top_wants (top, text_of (told, "name")) || top_wants (top, text_of (told, "host")))
            return true;
    }
    return false;
}

static bool is_wanted (const struct top *top, const json_t *job)
{
    return runs_on_wanted_host (top, job) || top_wants (top, job_title (job)) ||
           top_wants (top, text_of (job, "name")) || top_wants (top, text_of (job, "submitter")) ||
           top_wants (top, text_of (job, "id")) || top_wants (top, text_of (job, "user")) ||
           top_wants (top, text_of (job, "from"));
}

static void write_users (const struct top *top, struct text *text)
{
    const json_t *user;
    char time[PXI_DURATION_SIZE];
    json_t *users = cluster_users (&top->cluster, top->now_ms);
    text_section (text, 0, "USER\v>RUNNING\v>SUSPENDED\v>SLOT TIME");
    for (size_t i = 0; (user = json_array_get (users, i)); i++) {
        const char *name = text_of (user, "user");
        if (top_wants (top, name))
            text_row (text, "%s\v%lld\v%lld\v%s", *name ? name : "?", top_number (user, "running"),
                      top_number (user, "suspended"),
                      pxi_duration_print_age (number_of (user, "slot_ms"), time));
    }
    json_decref (users);
}

/* Return a new array of the running jobs that pass the filter, and perhaps the finished ones after them. */
static json_t *select_jobs (const struct top *top, json_t *finished)
{
    json_t *jobs = top_sorted (top->jobs, "id", place, top);
    json_array_extend (jobs, finished);
    for (size_t i = json_array_size (jobs); i--;) {
        if (!is_wanted (top, json_array_get (jobs, i)))
            json_array_remove (jobs, i);
    }
    return jobs;
}

void jobs_write (const struct top *top, struct text *text)
{
    json_t *jobs = select_jobs (top, NULL), *job;
    text_section (text, 3, "JOB\vUSER\vSTATE\v>AGE\v>DONE\v>\v>FAILED\v>RUNNING\v>QUEUED\v>LEFT");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_job (job, text);
    if (top->n_jobs_cut)
        text_row (text, "... %u more", top->n_jobs_cut);
    json_decref (jobs);
}

static void write_running (const struct top *top, const json_t *job, struct text *text)
{
    char number[24], time[PXI_DURATION_SIZE];
    pxi_description description;
    pxi_description_read (json_object_get (top->details, text_of (job, "id")), &description);
    for (size_t i = 0; i < PXI_DESCRIBED_MAX && description.longest[i].task.run_ns; i++) {
        const pxi_task_usage *task = &description.longest[i].task;
        snprintf (number, sizeof number, task->number ? "#%" PRIu64 : "?", task->number);
        text_row (text, "%s\v%s\v%s\v%s\v%s\f%s", job_title (job), number, task->peer,
                  pxi_duration_print_age (task->run_ns / 1000000, time),
                  description.longest[i].is_straggler ? "straggler" : "",
                  pxi_users_may_watch (text_of (job, "user")) ? description.longest[i].input : "");
    }
}

void running_write (const struct top *top, struct text *text)
{
    json_t *jobs = select_jobs (top, NULL), *job;
    text_section (text, 1, "JOB\vLONGEST\vPEER\v>RUNS FOR\vNOTE\f");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_running (top, job, text);
    json_decref (jobs);
}

void finished_write (const struct top *top, struct text *text)
{
    const json_t *job;
    text_section (text, 2, "FINISHED\vSTATE\v>AGO\v>TOOK\v>DONE\v>FAILED\v>CPU/TASK\v>PEAK");
    for (size_t i = 0; (job = json_array_get (top->finished, i)); i++) {
        if (is_wanted (top, job))
            write_finished (top, job, text);
    }
}

void job_details_write (const struct top *top, struct text *text)
{
    char peers[24];
    json_t *jobs = select_jobs (top, top->finished), *job;
    text_section (text, 0, "JOB\vLOOP\vPEER\v>ITEMS\v>MASTER");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_loops (job, text);
    text_section (text, 0, "JOB\vLARGEST\vPEER\v>TOOK\v>CPU\v>PEAK");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_heaviest (job, text);
    text_section (text, 0, "JOB\vSUBMITTER\vHOST\v>PEERS\v>ID");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        text_row (text, "%s\v%s\v%s\v%s\v%s", job_title (job), text_of (job, "submitter"),
                  text_of (job, "from"), count (job, "peers", peers), text_of (job, "id"));
    text_section (text, 0, "JOB\vTASK\v>DONE\v>KNOWN\v>RUNNING\v>FAILED\v>MEAN");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_kinds (top, job, text);
    text_section (text, 0, "JOB\vBRANCH POINT\v>NUMBER");
    for (size_t i = 0; (job = json_array_get (jobs, i)); i++)
        write_points (job, text);
    write_users (top, text);
    json_decref (jobs);
}
