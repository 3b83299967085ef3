#include "peer-bench/cluster/prober.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/talk.h>

#include "base/descriptor.h"
#include "base/print.h"
#include "base/wait.h"
#include "cli/scratch.h"
#include "commands/protocol/survey.h"
#include "core/limits.h"
#include "core/need.h"
#include "wire/reason.h"

#define CANCEL_NS (50 * PXI_MS) /* for a cancelled root to end; it runs in this process */
#define STALL_NS (400 * PXI_MS)
enum { WINDOW = 8 };

static px_job *submit (const prober *of, const host *to, const char *task, const void *input,
                       size_t size)
{
    char need[PXI_NEED_SIZE];
    px_job *job = NULL;
    px_job_options options = PX_JOB_OPTIONS_INIT;
    pxi_format (need, sizeof need, "name=%s", to->name);
    options.need = need;
    options.name = "peer-bench cluster";
    options.talks = !input;
    px_job_submit (of->peer, task, input, size, &options, &job);
    return job;
}

/* Return true if the job has a message or an outcome. */
static bool await (const prober *of, px_job *job, uint64_t deadline_ns)
{
    struct pollfd events[] = {{.events = POLLIN}, interrupt_event ()};
    return px_job_fd (job, &events[0].fd) == PX_OK &&
           pxi_poll_until (events, 2, pxi_min (deadline_ns, of->end_ns)) > 0 && events[0].revents;
}

static const char *explain (const px_bystander *host_itself)
{
    switch (host_itself->cause) {
    case PX_BYSTANDER_BUSY:
        return "it had no free slot; measure again when it is idle";
    case PX_BYSTANDER_LATE:
        return "it was still downloading the benchmark's code; measure again, or raise "
               "--time-limit";
    case PX_BYSTANDER_NO_KEY:
        return "it accepts programs from other hosts or users only in a cluster with a key; see "
               "'peerd --new-cluster'";
    default:
        return pxi_unused_explain (host_itself);
    }
}

/* End a job that has not answered, and write why. */
static void give_up (const prober *of, const host *at, px_job **job, char why[PX_WHY_SIZE])
{
    static px_bystander unused[HOSTS_MAX];
    px_outcome outcome = {.code = PX_ECANCELLED};
    const char *reason = NULL;
    px_job_cancel (*job);
    px_job_wait (*job, pxi_min (px_now_ns (), of->end_ns) + CANCEL_NS, &outcome);
    const size_t n = pxi_min (px_job_bystanders (*job, unused, HOSTS_MAX), HOSTS_MAX);
    for (size_t i = 0; i < n; i++)
        reason = strcmp (unused[i].peer_name, at->name) ? reason : explain (&unused[i]);
    if (!reason && outcome.code == PX_ENOBODY) /* a job that fails at once lists no unused peers */
        reason = at->refusal;
    if (!reason && outcome.code != PX_ECANCELLED && outcome.n_failures)
        reason = outcome.code == PX_ENOBODY
                     ? "it does not accept tasks from this host; see the log of its peerd"
                     : outcome.failures[0].message;
    pxi_format (why, PX_WHY_SIZE, "%s",
                reason ? reason : "it did not finish a benchmark task in time; raise --time-limit");
    pxi_print_plain (why);
    px_job_free (job);
}

bool prober_may_ask (const prober *of, const host *asked)
{
    return of->jobs[asked - of->hosts->all] && !interrupt_has_come () && px_now_ns () < of->end_ns;
}

void prober_send (prober *of, const host *to, const probe_order *order)
{
    px_job_tell (of->jobs[to - of->hosts->all], order, sizeof *order, 0);
}

bool prober_receive (prober *of, host *from, uint64_t deadline_ns, probe_reply *reply)
{
    px_job **job = &of->jobs[from - of->hosts->all];
    const void *bytes;
    size_t size = 0;
    px_err err = PX_ETIMEOUT;
    px_outcome outcome;
    while (err == PX_ETIMEOUT && await (of, *job, deadline_ns)) {
        px_job_wait (*job, 0, &outcome); /* takes what tasks have printed */
        err = px_job_hear (*job, 0, &bytes, &size);
    }
    if (err == PX_OK && size == sizeof *reply) {
        memcpy (reply, bytes, sizeof *reply);
        return true;
    }
    if (px_now_ns () < of->end_ns)
        give_up (of, from, job, from->problem);
    else /* not the host's fault; its late reply must not be taken for the next one */
        px_job_free (job);
    return false;
}

/* ---- first tasks ------------------------------------------------------------------------------ */

/* A job for each host whose first task starts an executor there. */
typedef struct errand {
    px_job **jobs; /* by row */
    px_job *(*begin) (prober *of, host *at);
    void (*end) (prober *of, host *at,
                 px_job **job); /* the job has answered, or its time is over */
} errand;

/* End the jobs that have answered. Return how many are left in `rows`. */
static uint32_t end_answered (prober *of, const errand *kind, uint32_t *rows, uint32_t n,
                              uint64_t until_ns)
{
    static struct pollfd events[HOSTS_MAX + 1];
    uint32_t n_left = 0;
    for (uint32_t i = 0; i < n; i++) {
        events[i] = (struct pollfd){.fd = -1, .events = POLLIN};
        px_job_fd (kind->jobs[rows[i]], &events[i].fd);
    }
    events[n] = interrupt_event ();
    pxi_poll_until (events, n + 1, until_ns);
    for (uint32_t i = 0; i < n; i++) {
        if (events[i].revents)
            kind->end (of, &of->hosts->all[rows[i]], &kind->jobs[rows[i]]);
        else
            rows[n_left++] = rows[i];
    }
    return n_left;
}

/* Only a few jobs start at once: on hosts that share CPUs or an uplink, all of them would finish late. The window
 * widens while none answers, so hosts that hang do not block the others. */
static void run_errand (prober *of, const errand *kind, uint64_t deadline_ns)
{
    uint32_t rows[HOSTS_MAX], n = 0, next = 0, window = WINDOW;
    while ((n || next < of->hosts->n) && px_now_ns () < deadline_ns && !interrupt_has_come ()) {
        for (; next < of->hosts->n && n < window; next++) {
            host *at = &of->hosts->all[next];
            if (!*at->problem && (kind->jobs[next] = kind->begin (of, at)))
                rows[n++] = next;
        }
        const uint32_t n_before = n;
        if (n)
            n = end_answered (of, kind, rows, n, pxi_min (px_deadline_ns (STALL_NS), deadline_ns));
        window += n == n_before ? WINDOW / 2 : 0;
    }
    for (uint32_t i = 0; i < n; i++)
        kind->end (of, &of->hosts->all[rows[i]], &kind->jobs[rows[i]]);
}

static px_job *begin_probing (prober *of, host *at)
{
    px_job *job = submit (of, at, PROBER_TASK, NULL, 0);
    if (job)
        px_job_tell (job, &(probe_order){.wants_kernel = 1}, sizeof (probe_order), 0);
    else
        pxi_format (at->problem, sizeof at->problem,
                    "peer-bench could not submit the job that measures it; measure again");
    return job;
}

static void take_kernel (prober *of, host *from, px_job **job)
{
    probe_reply reply;
    if (!prober_receive (of, from, 0, &reply))
        return;
    from->kernel = reply.kernel;
    from->quota = reply.quota_permille < 1000 ? (double)reply.quota_permille / 1000 : 0;
}

void prober_open (prober *of, uint64_t deadline_ns)
{
    run_errand (of, &(errand){of->jobs, begin_probing, take_kernel}, deadline_ns);
    EACH_HOST (at, of->hosts) {
        if (!*at->problem && !of->jobs[at - of->hosts->all])
            pxi_format (at->problem, sizeof at->problem, HOST_TIME_IS_UP);
    }
}

/* ---- file modes ------------------------------------------------------------------------------- */

static survey_question question;

/* Return the lock of the mark by which a host recognizes a shared directory; -1 = none. */
static int describe_place (survey_question *to)
{
    struct stat home;
    place_host_read (&to->from.host);
    to->from.group = getegid ();
    if (!getcwd (to->home, sizeof to->home) || stat (to->home, &home) != 0)
        return -1;
    to->from.inode = home.st_ino;
    return scratch_make_mark (to->home, to->mark);
}

static px_job *begin_survey (prober *of, host *at)
{
    return at->file_mode ? NULL : submit (of, at, COMMAND_SURVEY_TASK, &question, sizeof question);
}

static void take_file_mode (prober *of, host *from, px_job **job)
{
    static const char *const names[SURVEY_MODES] = {[SURVEY_IN_PLACE] = "in place",
                                                    [SURVEY_ROOT] = "virtual root",
                                                    [SURVEY_SHARED] = "shared",
                                                    [SURVEY_COPY] = "copy"};
    px_outcome outcome;
    survey_answer answer;
    const px_err err = px_job_wait (*job, 0, &outcome);
    if (err != PX_OK || outcome.code != PX_OK || outcome.bytes_size != sizeof answer) {
        from->file_mode = err == PX_OK && outcome.code == PX_ENOBODY ? "no commands" : NULL;
        give_up (of, from, job, from->file_note);
        return;
    }
    memcpy (&answer, outcome.bytes, sizeof answer);
    px_job_free (job);
    from->file_mode = answer.mode < SURVEY_MODES ? names[answer.mode] : NULL;
    pxi_reason_word (&answer.why, from->file_note, sizeof from->file_note);
    pxi_print_plain (from->file_note);
}

void prober_find_file_modes (prober *of)
{
    static px_job *jobs[HOSTS_MAX];
    const int lock = describe_place (&question);
    run_errand (of, &(errand){jobs, begin_survey, take_file_mode}, of->end_ns);
    if (*question.mark)
        unlink (question.mark);
    pxi_descriptor_close (lock);
}

/* A job that is cancelled would be listed as such by peer-jobs. */
void prober_close (prober *of)
{
    const uint64_t deadline_ns = px_deadline_ns (4 * CANCEL_NS);
    for (uint32_t i = 0; i < of->hosts->n; i++) {
        if (of->jobs[i])
            px_job_tell_end (of->jobs[i]);
    }
    for (uint32_t i = 0; i < of->hosts->n; i++) {
        if (of->jobs[i])
            px_job_wait (of->jobs[i], deadline_ns, &(px_outcome){0});
    }
    px_peer_close (&of->peer, 0);
    for (uint32_t i = 0; i < of->hosts->n; i++)
        px_job_free (&of->jobs[i]);
}
