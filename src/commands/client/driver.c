/* --control: a socket to the program that drives this run. It learns the size of the cluster, can kill commands, and
 * can have values fetched into the directory of --spool (protocol/driven.h). Threads read its lines, so that a fetch
 * waits neither for the loop nor for a slot. The outcome of each task goes to standard output (--completions). */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "commands/protocol/driven.h"

#define FAILED_ON "this call, which ran on %s, has failed: "
#define LOOK_NS UINT64_C (100000000) /* between two checks whether the run ends during a fetch */

enum { LINE_SIZE = 256 };

/* Read one line without its newline. Return false at the end of the input. */
static bool read_line (struct run *in, char line[LINE_SIZE])
{
    size_t size = 0;
    ssize_t n;
    pthread_mutex_lock (&in->driver.reading);
    while ((n = recv ((int)in->settings.control, line + size, 1, 0)) > 0 ? line[size] != '\n'
                                                                         : n < 0 && errno == EINTR)
        size += n > 0 && size < LINE_SIZE - 1;
    pthread_mutex_unlock (&in->driver.reading);
    line[size] = '\0';
    return n > 0;
}

static bool read_reference (const char *hex, px_data *value)
{
    unsigned char *to = (unsigned char *)value;
    if (strspn (hex, "0123456789abcdef") != 2 * sizeof *value)
        return false;
    for (size_t i = 0; i < sizeof *value; i++)
        sscanf (hex + 2 * i, "%2hhx", &to[i]);
    return true;
}

/* Answer with "fetched NAME", "lost NAME" if the value's host does not have it, or "failed NAME WHY". */
static void fetch (struct run *in, const px_data *value)
{
    char input[sizeof *value + PATH_MAX], name[DRIVEN_NAME_SIZE], line[LINE_SIZE];
    px_job *job = NULL;
    px_outcome outcome = {0};
    size_t size =
        (size_t)(stpcpy (mempcpy (input, value, sizeof *value), in->settings.spool_path) - input) +
        1;
    px_err err = px_job_submit (fleet_peer (in->fleet), DRIVEN_FETCH_TASK, input, size, NULL, &job);
    while (job && (err = px_job_wait (job, px_deadline_ns (LOOK_NS), &outcome)) == PX_ETIMEOUT &&
           !in->driver.is_over)
        continue;
    err = err == PX_OK ? outcome.code : err;
    const char *why = outcome.n_failures ? outcome.failures[0].message : px_err_text (err);
    bool is_lost = err == PX_ESTALE || err == PX_ELOST || err == PX_ETIMEOUT;
    pxi_format (line, sizeof line, "%s %s %.200s\n",
                err == PX_OK ? "fetched"
                : is_lost    ? "lost"
                             : "failed",
                driven_name (value->id, name), err == PX_OK || is_lost ? "" : why);
    px_job_free (&job);
    send ((int)in->settings.control, line, strlen (line), MSG_NOSIGNAL);
}

static void *serve (void *context)
{
    struct run *in = context;
    char line[LINE_SIZE];
    uint32_t number;
    px_data value;
    while (read_line (in, line)) {
        if (sscanf (line, "kill %" SCNu32, &number) == 1)
            in->driver.killed = number;
        else if (!strncmp (line, "fetch ", strlen ("fetch ")) &&
                 read_reference (line + strlen ("fetch "), &value))
            fetch (in, &value);
    }
    if (!in->driver.is_over) /* the driver has died */
        stopping_lose_reader (SIGPIPE);
    return NULL;
}

bool driver_open (struct run *in)
{
    pthread_mutex_init (&in->driver.reading, NULL);
    while (in->settings.control && in->driver.n_threads < DRIVER_THREADS &&
           !(errno = pthread_create (&in->driver.threads[in->driver.n_threads], NULL, serve, in)))
        in->driver.n_threads++;
    return !in->settings.control || in->driver.n_threads;
}

void driver_close (struct run *in)
{
    in->driver.is_over = true;
    if (in->driver.n_threads)
        shutdown ((int)in->settings.control, SHUT_RDWR);
    while (in->driver.n_threads)
        pthread_join (in->driver.threads[--in->driver.n_threads], NULL);
}

/* A line that does not fit is sent at the next look. Workers see only the latest request to kill. */
void driver_look (struct run *in, uint32_t slots)
{
    char line[sizeof in->driver.told];
    if (!in->settings.control)
        return;
    int size = snprintf (line, sizeof line, "slots %" PRIu32 " hosts %" PRIu32 "\n", slots,
                         fleet_hosts (in->fleet));
    if (strcmp (line, in->driver.told) &&
        send ((int)in->settings.control, line, (size_t)size, MSG_DONTWAIT | MSG_NOSIGNAL) == size)
        strcpy (in->driver.told, line);
    uint32_t killed = atomic_exchange (&in->driver.killed, 0);
    if (killed)
        fleet_kill (in->fleet, killed);
}

static void explain_failure (const fleet_end *ended, const control_death *death, pxi_printer *to)
{
    const command_result *result = ended->result;
    if (result->err != PX_OK)
        pxi_print (to, FAILED_ON "%.*s", result->peer,
                   (int)pxi_min (result->error_size, PX_WHY_SIZE), ended->errors);
    else if (ended->verdict.answer != COMMIT_DONE)
        pxi_print (to, FAILED_ON "%s", result->peer, ended->verdict.why);
    else
        pxi_print (to, "the process of this call has ended: exit code %d, signal %d",
                   death->exit_code, death->signal);
}

void driver_complete (struct run *in, uint64_t number, const fleet_end *ended,
                      const control_death *death)
{
    char why[2 * PX_WHY_SIZE];
    bool has_failed = death->exit_code || death->signal;
    if (has_failed)
        explain_failure (ended, death, &(pxi_printer){why, sizeof why, 0});
    const driven_completion head = {
        .number = number,
        .size = has_failed ? strlen (why) : ended->result->output_size,
        .exit_code = death->exit_code,
        .signal = death->signal,
        .error = ended->verdict.answer == COMMIT_FAILED ? ended->verdict.error : 0,
        .has_effects = ended->verdict.extent != COMMIT_UNCHANGED};
    fwrite (&head, sizeof head, 1, stdout);
    fwrite (has_failed ? why : ended->output, 1, head.size, stdout);
    if (!output_flush (stdout))
        run_fail (in, "standard output");
}
