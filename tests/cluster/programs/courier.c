/* An application that has another host get a file and deliver it back:
 *
 *     courier [--px-OPTION]... FILE COPY
 *
 * It prints the seconds that each way has taken. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

PX_MODULE ("courier", "1")

typedef struct courier_report {
    px_file delivered;
    uint64_t there_ns, back_ns;
} courier_report;

static px_err get (px_task *task, const void *input, size_t input_size)
{
    int fd;
    px_err err = px_task_fetch (task, input, &fd, NULL);
    if (err != PX_OK)
        return err;
    close (fd);
    return px_task_return (task, input, input_size);
}
PX_TASK (get)

/* It has the file already. */
static px_err give (px_task *task, const void *input, size_t input_size)
{
    int fd;
    px_file delivered;
    char path[PX_FILE_PATH_SIZE];
    (void)input_size;
    px_err err = px_task_fetch (task, input, &fd, path);
    if (err != PX_OK)
        return err;
    err = px_task_deliver (task, path, &delivered);
    close (fd);
    return err == PX_OK ? px_task_return (task, &delivered, sizeof delivered) : err;
}
PX_TASK (give)

static px_err run_elsewhere (px_task *task, px_task_fn *function, const px_file *file,
                             px_file *result, uint64_t *took_ns)
{
    uint64_t from_ns = px_now_ns ();
    px_err err =
        px_map (task, "courier.way", function, file, sizeof *file, 1, result, sizeof *result);
    *took_ns = px_now_ns () - from_ns;
    return err;
}

static px_err carry (px_task *task, const void *input, size_t input_size)
{
    courier_report report = {0};
    (void)input_size;
    px_err err = run_elsewhere (task, get, input, &report.delivered, &report.there_ns);
    if (err == PX_OK)
        err = run_elsewhere (task, give, input, &report.delivered, &report.back_ns);
    return err == PX_OK ? px_task_return (task, &report, sizeof report) : err;
}
PX_TASK (carry)

static int fail (const char *why)
{
    fprintf (stderr, "courier: %s\n", why);
    return 1;
}

static int run (px_peer *peer, int argc, char **argv)
{
    px_file file;
    px_outcome outcome;
    px_job *job;
    courier_report report;
    char need[100], why[4000] = "usage: courier FILE COPY";
    px_job_options options = PX_JOB_OPTIONS_INIT;
    if (argc != 3 || px_peer_offer (peer, argv[1], &file, why) != PX_OK)
        return fail (why);
    snprintf (need, sizeof need, "name!=%s", px_peer_name (peer));
    options.need = need;
    if (px_job_submit (peer, "courier.carry", &file, sizeof file, &options, &job) != PX_OK ||
        px_job_wait (job, PX_FOREVER, &outcome) != PX_OK)
        return fail ("no job");
    if (outcome.code != PX_OK) {
        px_outcome_print (&outcome, why, sizeof why);
        px_job_free (&job);
        return fail (why);
    }
    memcpy (&report, outcome.bytes, sizeof report);
    px_err err = px_job_take_file (job, &report.delivered, argv[2], why);
    printf ("%.3f %.3f\n", (double)report.there_ns / 1e9, (double)report.back_ns / 1e9);
    px_job_free (&job);
    return err == PX_OK ? 0 : fail (why);
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
