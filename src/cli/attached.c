#include "cli/attached.h"

#include <stdio.h>
#include <string.h>

#include "cli/cluster.h"
#include "base/error.h"
#include "cli/output.h"
#include "store/job_ids.h"
#include "wire/id.h"
#include "wire/text.h"

#define SECOND UINT64_C (1000000000)
#define RESULT_NS (3 * SECOND)  /* for the job's outcome to be found, if there is one */
#define HEIR_NS (3 * SECOND)    /* for another peer to get the job */
#define CANCEL_NS (20 * SECOND) /* for a job to end that is cancelled */
#define NEAR_NS (3 * SECOND)    /* the same by a peer of this host */

static const char *id_of (const struct attached *wanted)
{
    return wanted->wait ? wanted->wait : wanted->result ? wanted->result : wanted->cancel;
}

/* The peer that runs the job may not be known yet, or the job may just move: so it is asked several times. */
static px_err cancel (px_job *job, uint64_t patience_ns, px_outcome *outcome)
{
    uint64_t until_ns = px_deadline_ns (patience_ns);
    px_err err = PX_ETIMEOUT;
    while (err == PX_ETIMEOUT && px_now_ns () < until_ns) {
        px_job_cancel (job);
        err = px_job_wait (job, px_deadline_ns (SECOND / 2), outcome);
    }
    return err;
}

static const char *explain (const struct attached *wanted, bool has_secret)
{
    if (!wanted->cancel)
        return "the job has not finished; --attach waits for it";
    return has_secret ? "no peer has cancelled the job: check that the id is complete"
                      : "the job was not cancelled, because this id lacks the job's secret (the "
                        "part of the full id that authorises cancelling): give all 39 digits that "
                        "--detach has printed, or cancel the job as the user and on the host that "
                        "have submitted it";
}

static bool read_id (const char *id, pxi_job_id *job)
{
    uint64_t secret;
    return pxi_id_read (id, job, &secret, NULL) == PX_OK;
}

uint32_t attached_occurrence (px_job *job)
{
    char id[PX_JOB_ID_SIZE];
    pxi_job_id read;
    return px_job_id (job, id) == PX_OK && read_id (id, &read) && pxi_job_is_periodic (read)
               ? (uint32_t)read.number
               : 0;
}

/* Raise the id of a series to that of its latest occurrence that has ended. */
static void find_latest (void *context, const px_job_info *job)
{
    pxi_job_id *latest = context, other;
    if (job->state >= PX_JOB_DONE && read_id (job->id, &other) && pxi_job_precedes (*latest, other))
        *latest = other;
}

static px_err hear_once (const struct attached *wanted, const char *id, px_peer *peer, px_job **job,
                         px_outcome *outcome, char *why)
{
    bool has_secret = strlen (id) > PXI_ID_NAME_DIGITS;
    px_err err = px_job_attach (peer, id, job);
    if (err != PX_OK)
        return pxi_fail (err, why, "%.64s: %s", id, px_err_text (err));
    const uint64_t excess_ns = cluster_detection_excess_ns (peer);
    uint64_t deadline_ns = wanted->result ? px_deadline_ns (RESULT_NS + excess_ns) : PX_FOREVER;
    err = wanted->cancel
              ? cancel (*job, (has_secret ? CANCEL_NS : NEAR_NS) + excess_ns, outcome)
              : progress_wait (*job, deadline_ns, wanted->progress && wanted->wait, outcome);
    return err == PX_OK ? err : pxi_fail (err, why, "%.64s: %s", id, explain (wanted, has_secret));
}

/* The search among this user's detached jobs that have not ended. */
typedef struct named {
    const char *name;
    char id[PXI_ID_SIZE]; /* of a job with that name; "" = none */
    bool is_ambiguous;
} named;

static void find_named (void *context, const px_job_info *job)
{
    named *search = context;
    char id[PXI_ID_SIZE];
    pxi_job_id found;
    if (job->state >= PX_JOB_LOST ||
        strcmp (job->job_name[0] ? job->job_name : job->name, search->name) != 0 ||
        !read_id (job->id, &found) || !pxi_job_ids_find (found, id))
        return;
    search->is_ambiguous |= search->id[0] && strcmp (search->id, id) != 0;
    strcpy (search->id, id);
}

/* Write the full id for --cancel, if the user has given the name or the short id of a job of their own. */
static px_err complete_id (px_peer *peer, const char *given, char id[PXI_ID_SIZE], char *why)
{
    char reason[PX_WHY_SIZE];
    named search = {.name = given};
    pxi_job_id job;
    uint64_t secret;
    if (pxi_id_read (given, &job, &secret, reason) == PX_OK) {
        if (secret || !pxi_job_ids_find (job, id) || !id[PXI_ID_NAME_DIGITS])
            strcpy (id, given);
        return PX_OK;
    }
    px_jobs_list (peer, PX_FOREVER, find_named, &search, NULL);
    strcpy (id, search.id);
    if (search.is_ambiguous)
        return pxi_fail (
            PX_EINVAL, why,
            "%s: several of your jobs have this name: give the id that peer-jobs shows", given);
    return *id ? PX_OK
               : pxi_fail (PX_EINVAL, why,
                           "%s: not the name of an unfinished job that you have detached on this "
                           "host, and %.300s",
                           given, reason);
}

/* For a periodic job, --result is about the last occurrence. --cancel goes on with the next one if one has just
 * ended. */
static px_err hear (const struct attached *wanted, px_peer *peer, px_job **job, px_outcome *outcome,
                    char *why)
{
    enum { OCCURRENCES_MAX = 8 };
    char last[PXI_ID_SIZE], full[PXI_ID_SIZE];
    const char *id = wanted->cancel ? full : id_of (wanted);
    pxi_job_id series;
    if (wanted->cancel && complete_id (peer, id_of (wanted), full, why) != PX_OK)
        return PX_EINVAL;
    const bool is_series = read_id (id, &series) && pxi_job_is_series (series);
    if (is_series && wanted->result) {
        px_jobs_list (peer, PX_FOREVER, find_latest, &series, NULL);
        pxi_id_print (series, 0, last);
        id = last;
    }
    px_err err = hear_once (wanted, id, peer, job, outcome, why);
    for (int n = 1; is_series && wanted->cancel && err == PX_OK && n < OCCURRENCES_MAX &&
                    outcome->code != PX_ECANCELLED && outcome->code != PX_ELOST;
         n++) {
        px_job_free (job);
        err = hear_once (wanted, id, peer, job, outcome, why);
    }
    return err;
}

static px_err check (const struct attached *wanted, char *why)
{
    char reason[PX_WHY_SIZE];
    const char *id = id_of (wanted);
    pxi_job_id job;
    uint64_t secret;
    if (id == wanted->cancel && pxi_text_is_job_name (id))
        return PX_OK;
    px_err err = pxi_id_read (id, &job, &secret, reason);
    return err == PX_OK ? err : pxi_fail (err, why, "%.64s%s%.400s", id, *id ? ": " : "", reason);
}

px_err attached_run (const struct attached *wanted, px_peer_options *options, attached_fn *told,
                     void *context, int *code, char *why)
{
    px_peer *peer = NULL;
    px_job *job = NULL;
    px_outcome outcome;
    px_err err = check (wanted, why);
    if (err == PX_OK)
        err = px_peer_open (options, &peer, why);
    if (err != PX_OK)
        return err;
    err = hear (wanted, peer, &job, &outcome, why);
    if (err == PX_OK && wanted->output)
        px_job_printed (job, wanted->output, wanted->output_context);
    if (err == PX_OK)
        *code = told (context, job, &outcome);
    px_job_free (&job);
    px_peer_close (&peer, 0);
    return err;
}

/* The end of the program says whether it could be printed. */
static void print_id (const char *id)
{
    printf ("%s\n", id);
    output_send ();
}

/* No other peer can run the root: it begins here. Other peers keep its outcome. */
static px_err stay (px_job *job, const char *id, const watch_t *watch)
{
    char text[PX_WHY_SIZE];
    px_outcome outcome;
    px_job_wait (job, PX_FOREVER, &outcome);
    if (outcome.code != PX_OK && px_outcome_print (&outcome, text, sizeof text))
        output_tell_lines ("peer-run: %s\n", text);
    if (!atomic_load (&watch->stopped))
        print_id (id);
    return outcome.code;
}

px_err attached_leave (px_job **job, watch_t *watch)
{
    char id[PX_JOB_ID_SIZE];
    px_outcome outcome;
    uint64_t until_ns = px_deadline_ns (ATTACHED_LEAVE_NS - 2 * HEIR_NS);
    px_job_id (*job, id); /* it has copies */
    bool is_told = false;
    while (px_now_ns () < until_ns && px_job_wait (*job, 0, &outcome) != PX_OK) {
        watch_job (watch, NULL);
        px_err err = px_job_detach (job, px_deadline_ns (HEIR_NS));
        if (err == PX_OK) {
            print_id (id);
            return PX_OK;
        }
        watch_job (watch, *job);
        if (err == PX_ETIMEOUT && !is_told)
            fprintf (stderr,
                     "peer-run: no other peer can take over the job yet: this process keeps "
                     "running until one can, or until the job has finished locally\n");
        is_told = true;
    }
    return stay (*job, id, watch);
}
