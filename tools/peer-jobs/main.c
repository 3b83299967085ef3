/* peer-jobs: the jobs of a cluster, asked from any peer. What peers answer is joined by agent/failover/listing.c. */
#include <inttypes.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <time.h>

#include "agent/failover/listing.h"
#include "cli/cluster.h"
#include "common/files.h"
#include "cli/job_json.h"
#include "cli/options.h"
#include "cli/output.h"

enum { EXIT_DONE = 0, EXIT_NOBODY = 1, EXIT_USAGE = 2 };
enum { HEARSAY_MS = 200 }; /* for workers to ask the peer of a job that takes no connections */
#define ASK_NS UINT64_C (1000000000)

struct settings {
    struct asked asked;
    bool all, users, json;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    ASKED_ENTRIES (AT (asked)),
    {FLAG ("all", AT (all), "include finished jobs whose results are still stored")},
    {FLAG ("users", AT (users),
           "list the slot time of each user instead, on all peers since they started")},
    {FLAG ("json", AT (json), "print JSON")},
};

static const option_table TABLE = {
    .program = "peer-jobs",
    .usage = "[--join ADDRESS] [OPTION]...",
    .purpose = "List the jobs of a cluster.",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .epilogue = "DONE counts the finished subtasks, out of those known so far. HEIRS counts the "
                "standby peers\n"
                "that hold a replica; 'peer-run --attach ID' waits for a job that has any. STATE "
                "is waiting (for\n"
                "its start time), running or lost (no peer can continue it), and with --all also "
                "done, failed\n"
                "or cancelled.\n"
                "Exit codes: 0 success; 1 no peer responded; 2 invalid options, or the output "
                "could not be written.\n",
    .lost = EXIT_USAGE,
};

static bool has_ended (const px_job_info *job)
{
    return job->state >= PX_JOB_DONE;
}

/* Write a duration as a person would say it. */
static void print_duration (uint64_t s, char *text, size_t size)
{
    static const struct {
        const char *name;
        uint64_t s;
    } units[] = {{"d", 86400}, {"h", 3600}, {"min", 60}, {"s", 1}};
    uint32_t i = 0;
    while (units[i].s > 1 && s < 2 * units[i].s)
        i++;
    snprintf (text, size, "%" PRIu64 " %s", s / units[i].s, units[i].name);
}

static void print_time (const char *before, uint64_t at_s)
{
    char text[32];
    struct tm local;
    if (localtime_r (&(time_t){(time_t)at_s}, &local) &&
        strftime (text, sizeof text, "%F %T", &local))
        printf ("%s%s", before, text);
}

static void print_schedule (const px_job_info *job)
{
    const uint64_t s = job->every_s, unit_s = s % 60 ? 1 : s % 3600 ? 60 : s % 86400 ? 3600 : 86400;
    printf ("; every %" PRIu64 "%c", s / unit_s,
            "smhd"[(unit_s >= 60) + (unit_s >= 3600) + (unit_s >= 86400)]);
    print_time (", next ", job->next_s);
    if (job->last_s) {
        print_time (", last ", job->last_s);
        printf (" %s", job_json_state (job->last_state));
    }
}

static void print_job (const px_job_info *job, uint64_t now_s)
{
    char age[32] = "?", done[48] = "", state[64];
    if (job->submitted_s)
        print_duration (now_s > job->submitted_s ? now_s - job->submitted_s : 0, age, sizeof age);
    if (job->subtasks_known)
        snprintf (done, sizeof done, "%" PRIu64 "/%" PRIu64, job->subtasks_done,
                  job->subtasks_known);
    int size = snprintf (state, sizeof state, "%s", job_json_state (job->state));
    if (job->state == PX_JOB_WAITING && job->starts_s > now_s) {
        size += snprintf (state + size, sizeof state - (size_t)size, ", starts in ");
        print_duration (job->starts_s - now_s, state + size, sizeof state - (size_t)size);
    }
    printf ("%s %-24s %-16s %-12s %7s %13s %5" PRIu32 " %s", job->id, job->name,
            job->submitter[0] ? job->submitter : "?", job->user[0] ? job->user : "?", age, done,
            job->n_heirs, state);
    if (job->every_s)
        print_schedule (job);
    putchar ('\n');
}

static void print_table (const pxi_listing *listing, bool all)
{
    uint32_t n_shown = 0;
    uint64_t now_s = (uint64_t)time (NULL);
    for (uint32_t i = 0; i < listing->n; i++) {
        const px_job_info *job = pxi_listing_at (listing, i);
        if (has_ended (job) && !all)
            continue;
        if (n_shown++ == 0)
            printf ("%-26s %-24s %-16s %-12s %7s %13s %5s %s\n", "ID", "JOB", "SUBMITTER", "USER",
                    "AGE", "DONE", "HEIRS", "STATE");
        print_job (job, now_s);
    }
    if (!n_shown)
        output_tell ("peer-jobs: no jobs%s\n",
                     listing->n ? "; --all also lists finished jobs" : "");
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

static void print_json (const pxi_listing *listing, bool all)
{
    json_t *jobs = json_array ();
    for (uint32_t i = 0; i < listing->n; i++) {
        const px_job_info *job = pxi_listing_at (listing, i);
        if (all || !has_ended (job))
            json_array_append_new (jobs, job_json_info (job));
    }
    json_t *object = json_pack ("{s:o, s:I, s:O*}", "jobs", jobs, "left_out",
                                (json_int_t)listing->n_left_out, "users", listing->users);
    json_dumpf (object, stdout, JSON_INDENT (2));
    printf ("\n");
    json_decref (object);
}

int main (int argc, char **argv)
{
    static struct settings settings;
    static pxi_listing listing;
    char why[PX_WHY_SIZE] = "";
    int code;
    if (!asked_read (&TABLE, argc, argv, &settings, &settings.asked, &code))
        return code;
    files_raise_limit ();
    const pxi_status_question question = {.addresses = settings.asked.join.items,
                                          .n_addresses = settings.asked.join.n,
                                          .is_any_enough = settings.asked.is_any_enough,
                                          .reach = true,
                                          .key = settings.asked.key,
                                          .about = PXI_STATUS_JOBS,
                                          .timeout_ns = ASK_NS,
                                          .answer = pxi_listing_take,
                                          .context = &listing};
    px_err err = pxi_status_collect (&question, NULL, NULL, why);
    pxi_listing_join (&listing);
    if (err == PX_OK && pxi_listing_has_hearsay (&listing)) {
        pxi_listing_fini (&listing);
        poll (NULL, 0, HEARSAY_MS);
        err = pxi_status_collect (&question, NULL, NULL, why);
        pxi_listing_join (&listing);
    }
    if (err != PX_OK) {
        output_tell ("peer-jobs: %s\n", *why ? why : px_err_text (err));
        return err == PX_EADDRESS || err == PX_ECONFIG ? EXIT_USAGE : EXIT_NOBODY;
    }
    if (settings.json)
        print_json (&listing, settings.all);
    else if (settings.users)
        print_users (listing.users);
    else
        print_table (&listing, settings.all);
    if (listing.n_left_out || listing.is_out_of_memory)
        fprintf (stderr,
                 "peer-jobs: the list is not complete: a peer reports at most %d jobs, and %" PRIu64
                 " more exist\n",
                 PXI_ROSTER_MAX, listing.n_left_out);
    pxi_listing_fini (&listing);
    return EXIT_DONE;
}
