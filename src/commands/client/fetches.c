/* Resident values (protocol/driven.h) that a driver wants in the directory of --spool. Each fetch is a small job. */
#include <errno.h>
#include <string.h>

#include "base/print.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"

enum { FETCHES_MAX = 4 /* at once */ };

typedef struct fetch {
    uint64_t id;
    px_data value;
    px_job *job; /* NULL = it has not started */
    int fd;
} fetch;

void fetches_add (struct run *in, uint64_t id, const px_data *value)
{
    text_add (&in->fetches, (const char *)&(fetch){id, *value, NULL, -1}, sizeof (fetch));
    if (in->fetches.failed)
        exit (run_complain ("--spool", strerror (ENOMEM)));
}

static px_err start (struct run *in, fetch *of)
{
    char input[sizeof of->value + PATH_MAX];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.part_of = fleet_job (in->fleet);
    char *end = stpcpy (mempcpy (input, &of->value, sizeof of->value), in->settings.spool_path);
    PX_TRY (px_job_submit (fleet_peer (in->fleet), DRIVEN_FETCH_TASK, input,
                           (size_t)(end + 1 - input), &options, &of->job));
    PX_TRY (px_job_fd (of->job, &of->fd));
    return wakeup_watch (of->fd) ? PX_OK : PX_ESYSTEM;
}

bool fetches_next (struct run *in, uint64_t *id, driver_status *status, char why[PX_WHY_SIZE])
{
    fetch *all = (void *)in->fetches.bytes;
    for (size_t i = 0, n = in->fetches.size / sizeof *all; i < n && i < FETCHES_MAX; i++) {
        px_outcome outcome = {0};
        px_err err = all[i].job ? PX_OK : start (in, &all[i]);
        if (err == PX_OK && (err = px_job_wait (all[i].job, 0, &outcome)) == PX_ETIMEOUT)
            continue;
        err = err == PX_OK ? outcome.code : err;
        bool is_lost = err == PX_ESTALE || err == PX_ELOST || err == PX_ETIMEOUT;
        const char *message = outcome.n_failures ? outcome.failures[0].message : px_err_text (err);
        *id = all[i].id;
        *status = err == PX_OK ? DRIVER_SUCCEEDED : is_lost ? DRIVER_LOST : DRIVER_FAILED;
        pxi_format (why, PX_WHY_SIZE, "%s", *status == DRIVER_FAILED ? message : "");
        wakeup_unwatch (all[i].fd);
        px_job_free (&all[i].job);
        memmove (&all[i], &all[i + 1], (n - i - 1) * sizeof *all);
        in->fetches.size -= sizeof *all;
        return true;
    }
    return false;
}

void fetches_close (struct run *in)
{
    fetch *all = (void *)in->fetches.bytes;
    for (size_t i = 0; i < in->fetches.size / sizeof *all; i++)
        px_job_free (&all[i].job);
    free (all);
}
