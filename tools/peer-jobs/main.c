/* peer-jobs: the jobs of a cluster, asked from any peer. What peers answer is joined by agent/failover/listing.c. */
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "agent/description.h"
#include "agent/failover/listing.h"
#include "agent/json.h"
#include "agent/users.h"
#include "base/clock.h"
#include "base/duration.h"
#include "base/number.h"
#include "cli/cluster.h"
#include "common/files.h"
#include "common/http/cluster.h"
#include "cli/job_json.h"
#include "cli/options.h"
#include "cli/output.h"
#include "peer-jobs/details.h"
#include "wire/id.h"

enum { EXIT_DONE = 0, EXIT_NOBODY = 1, EXIT_USAGE = 2 };
enum { HEARSAY_MS = 200 }; /* for workers to ask the peer of a job that takes no connections */
#define ASK_NS UINT64_C (1000000000)

/* The jobs of the cluster. */
struct answers {
    pxi_listing listing;
    struct cluster
        cluster;     /* of the answers about activity, which say whose tasks fill the slots */
    json_t *running; /* joined from `cluster` */
};

struct settings {
    struct asked asked;
    bool all, users, json;
    const char *show;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    ASKED_ENTRIES (AT (asked)),
    {FLAG ("all", AT (all), "include the jobs that have finished during the last day")},
    {TEXT ("show", AT (show), "JOB",
           "show the longest-running tasks, last errors, CPU time and peak memory of the jobs with "
           "this name or id prefix")},
    {FLAG ("users", AT (users),
           "list users instead of jobs; shows how long each user's tasks have occupied slots, "
           "summed over all peers since those peers started")},
    {FLAG ("json", AT (json), "print JSON")},
};

static const option_table TABLE = {
    .program = "peer-jobs",
    .usage = "[--join ADDRESS] [OPTION]...",
    .purpose = "List the jobs of a cluster.",
    .examples = "# List the running and the finished jobs of your cluster\n"
                "peer-jobs --all\n"
                "# Show the last errors and the resource use of the jobs named 'gzip'\n"
                "peer-jobs --show gzip\n",
    .groups = (const option_group[]){{"What to show", "all show users json"},
                                     {"Choosing the cluster", "cluster join key transport"},
                                     {NULL, NULL}},
    .main_options = "all show users json join",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue =
        "DONE counts the finished tasks, out of those known so far. STANDBYS counts the peers "
        "that\n"
        "hold a replica of the job and can take it over. If a job has such peers, you can wait for "
        "it\n"
        "with 'peer-run --attach ID'. STATE is one of: waiting (for the job's start time), "
        "running,\n"
        "lost (no peer can continue the job), and with --all also done, failed or cancelled.\n"
        "Exit codes: 0 success; 1 no peer responded, or --show found no job; 2 invalid options,\n"
        "or the output could not be written.\n",
    .lost = EXIT_USAGE,
};

static bool has_ended (const px_job_info *job)
{
    return job->state >= PX_JOB_DONE;
}

static const char *name_of (const px_job_info *job)
{
    return job->job_name[0] ? job->job_name : job->name;
}

static bool is_wanted (const struct settings *by, const px_job_info *job,
                       const pxi_description *about)
{
    pxi_job_id series, found;
    uint64_t secret;
    if (about->part_of)
        return false;
    if (!by->show)
        return by->all || !has_ended (job);
    return !strcmp (by->show, name_of (job)) ||
           !strncmp (by->show, job->id, strnlen (by->show, PXI_ID_NAME_DIGITS)) ||
           (pxi_id_read (by->show, &series, &secret, NULL) == PX_OK &&
            pxi_listing_occurrence (job, series, &found));
}

static void print_count (uint64_t n, const char *what)
{
    if (n)
        printf (", %" PRIu64 " %s", n, what);
}

static void print_schedule (const px_job_info *job)
{
    const uint64_t s = job->every_s, unit_s = s % 60 ? 1 : s % 3600 ? 60 : s % 86400 ? 3600 : 86400;
    printf ("; every %" PRIu64 "%c", s / unit_s,
            "smhd"[(unit_s >= 60) + (unit_s >= 3600) + (unit_s >= 86400)]);
    print_time (", next ", job->next_s);
    if (job->last_s) {
        print_time (", last ", job->last_s);
        printf (" %s", pxi_job_state_word (job->last_state));
        print_count (job->last_failed, "failed");
    }
}

static void print_job (const px_job_info *job, const pxi_description *about, uint64_t now_s)
{
    char age[PXI_DURATION_SIZE] = "?", done[48] = "";
    if (job->submitted_s)
        pxi_duration_print (pxi_above (now_s, job->submitted_s) * 1000, age);
    const pxi_task_counts *counts = &about->counts;
    if (about->is_reported || counts->known > job->subtasks_known)
        snprintf (done, sizeof done, "%" PRIu64 "/%" PRIu64 "%s", counts->done, counts->known,
                  about->is_reported && !counts->is_total ? "+" : "");
    else if (job->subtasks_known)
        snprintf (done, sizeof done, "%" PRIu64 "/%" PRIu64, job->subtasks_done,
                  job->subtasks_known);
    printf ("%s %-24s %-16s %-12s %7s %13s %8" PRIu32 " %s", job->id, name_of (job),
            job->submitter[0] ? job->submitter : "?", job->user[0] ? job->user : "?", age, done,
            job->n_heirs, pxi_job_state_word (job->state));
    if (job->state == PX_JOB_WAITING && job->starts_s > now_s)
        printf (", starts in %s", pxi_duration_print ((job->starts_s - now_s) * 1000, age));
    if (job->state == PX_JOB_FAILED && *about->why)
        printf (": %s", about->why);
    else
        print_count (counts->failed, "failed");
    if (job->state == PX_JOB_RUNNING && about->is_reported)
        print_count (about->queued, "queued");
    if (job->every_s)
        print_schedule (job);
    putchar ('\n');
}

static void take_activity (void *cluster, const char *address, const json_t *answer)
{
    cluster_take (cluster, address, answer, pxi_clock_ns () / PXI_MS);
}

/* Return false if the job has no description. The reason of a running job is the one that peer-top shows. */
static bool describe (const struct answers *from, uint32_t index, pxi_description *to)
{
    const json_t *job;
    const pxi_listing *listing = &from->listing;
    const bool is_described = pxi_description_read (pxi_listing_description (listing, index), to);
    for (size_t i = 0; !to->ended_s && (job = json_array_get (from->running, i)); i++) {
        if (!strcmp (text_of (job, "id"), pxi_listing_at (listing, index)->id))
            pxi_description_line (to->why, sizeof to->why, text_of (job, "why"));
    }
    for (size_t i = 0; i < PXI_DESCRIBED_MAX; i++) {
        if (*to->longest[i].input && !pxi_users_may_watch (pxi_listing_at (listing, index)->user))
            *to->longest[i].input = '\0';
    }
    return is_described;
}

/* Return the number of jobs that were printed. */
static size_t print_table (const struct answers *from, const struct settings *settings)
{
    const pxi_listing *listing = &from->listing;
    pxi_description about;
    uint32_t n_shown = 0;
    uint64_t now_s = (uint64_t)time (NULL);
    for (uint32_t i = 0; i < listing->n; i++) {
        const px_job_info *job = pxi_listing_at (listing, i);
        describe (from, i, &about);
        if (!is_wanted (settings, job, &about))
            continue;
        if (n_shown++ == 0)
            printf ("%-26s %-24s %-16s %-12s %7s %13s %8s %s\n", "ID", "JOB", "SUBMITTER", "USER",
                    "AGE", "DONE", "STANDBYS", "STATE");
        print_job (job, &about, now_s);
        if (settings->show)
            print_details (&about);
    }
    if (!n_shown && !settings->show)
        output_tell ("peer-jobs: no jobs%s\n",
                     listing->n ? "; --all also lists finished jobs" : "");
    return n_shown;
}

static void print_users (const json_t *users)
{
    const char *name;
    json_int_t running, suspended, slot_ms;
    printf ("%-16s %7s %9s %14s\n", "USER", "RUNNING", "SUSPENDED", "SLOT SECONDS");
    for (size_t i = 0;
         json_unpack (json_array_get (users, i), "{s:s, s:I, s:I, s:I}", "user", &name, "running",
                      &running, "suspended", &suspended, "slot_ms", &slot_ms) == 0;
         i++)
        printf ("%-16s %7lld %9lld %14.1f\n", *name ? name : "?", running, suspended,
                (double)slot_ms / 1000);
}

static size_t print_json (const struct answers *from, const struct settings *settings)
{
    const pxi_listing *listing = &from->listing;
    pxi_description about;
    json_t *jobs = json_array ();
    for (uint32_t i = 0; i < listing->n; i++) {
        const px_job_info *job = pxi_listing_at (listing, i);
        const bool is_described = describe (from, i, &about);
        if (!is_wanted (settings, job, &about))
            continue;
        json_t *info = job_json_info (job);
        json_object_set_new (info, "description",
                             is_described ? pxi_description_json (&about, true) : json_null ());
        json_array_append_new (jobs, info);
    }
    const size_t n_shown = json_array_size (jobs);
    json_t *object = json_pack ("{s:o, s:I, s:O*}", "jobs", jobs, "left_out",
                                (json_int_t)listing->n_left_out, "users", listing->users);
    json_dumpf (object, stdout, JSON_INDENT (2));
    printf ("\n");
    json_decref (object);
    return n_shown;
}

static void tell_mismatches (json_t *all)
{
    for (void *at = json_object_iter (all); at; at = json_object_iter_next (all, at))
        output_tell ("peer-jobs: the list is not complete: %s\n",
                     text_of (json_object_iter_value (at), "why"));
}

static px_err ask (const struct settings *settings, struct answers *to, char *why)
{
    json_t *mismatches = json_object ();
    const pxi_status_question activity = {
        .about = PXI_STATUS_ACTIVITY, .answer = take_activity, .context = &to->cluster};
    const pxi_status_question *last = settings->show || settings->json ? &activity : NULL;
    const pxi_status_question finished = {.next = last,
                                          .about = PXI_STATUS_FINISHED,
                                          .answer = pxi_listing_take_finished,
                                          .context = &to->listing};
    const pxi_status_question question = {.next =
                                              settings->show || settings->all ? &finished : last,
                                          .addresses = settings->asked.join.items,
                                          .n_addresses = settings->asked.join.n,
                                          .is_any_enough = settings->asked.is_any_enough,
                                          .n_hints = settings->asked.n_hints,
                                          .anchor = settings->asked.anchor,
                                          .reach = true,
                                          .key = settings->asked.key,
                                          .transport = settings->asked.transport,
                                          .about = PXI_STATUS_JOBS,
                                          .timeout_ns = ASK_NS,
                                          .note_slow = cluster_note_slow,
                                          .mismatches = mismatches,
                                          .answer = pxi_listing_take,
                                          .context = &to->listing};
    px_err err = pxi_status_collect (&question, NULL, NULL, why);
    pxi_listing_join (&to->listing);
    if (err == PX_OK && pxi_listing_has_hearsay (&to->listing)) {
        pxi_listing_fini (&to->listing);
        poll (NULL, 0, HEARSAY_MS);
        err = pxi_status_collect (&question, NULL, NULL, why);
        pxi_listing_join (&to->listing);
    }
    if (err == PX_OK)
        tell_mismatches (mismatches);
    json_decref (mismatches);
    to->running = jobs_join (&to->cluster, pxi_clock_ns () / PXI_MS, &(uint32_t){0});
    return err;
}

int main (int argc, char **argv)
{
    static struct settings settings;
    static struct answers answers;
    pxi_listing *listing = &answers.listing;
    char why[PX_WHY_SIZE] = "";
    int code;
    if (!asked_read (&TABLE, argc, argv, &settings, &settings.asked, &code))
        return code;
    files_raise_limit ();
    const px_err err = cluster_init (&answers.cluster) ? ask (&settings, &answers, why) : PX_ENOMEM;
    if (err != PX_OK) {
        output_tell ("peer-jobs: %s\n", *why ? why : px_err_text (err));
        return err == PX_EADDRESS || err == PX_ECONFIG ? EXIT_USAGE : EXIT_NOBODY;
    }
    size_t n_shown = 0;
    if (settings.json)
        n_shown = print_json (&answers, &settings);
    else if (settings.users && !settings.show)
        print_users (listing->users);
    else
        n_shown = print_table (&answers, &settings);
    if (listing->n_left_out || listing->is_out_of_memory)
        fprintf (
            stderr,
            "peer-jobs: the list is not complete: each peer reports at most %d jobs, and %" PRIu64
            " more exist\n",
            PXI_ROSTER_MAX, listing->n_left_out);
    pxi_listing_fini (listing);
    json_decref (answers.running);
    cluster_fini (&answers.cluster);
    if (n_shown || !settings.show)
        return EXIT_DONE;
    output_tell ("peer-jobs: --show: no job has this name or id; list all jobs with 'peer-jobs "
                 "--all' or peer-top\n");
    return EXIT_NOBODY;
}
