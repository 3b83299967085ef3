/* peer-run --job-name, --priority, --at and --every, for tasks and for commands. */
#ifndef PXI_CLI_TERMS_H
#define PXI_CLI_TERMS_H

#include <stdbool.h>

#include <peerexec/job.h>

#include "cli/options.h"

typedef struct job_terms {
    const char *priority_text, *at, *every, *name; /* NULL = not given */
    int32_t priority;
    uint64_t start_ns, every_ns;
} job_terms;

#define PRIORITY_ENTRY(at)                                                                         \
    {                                                                                              \
        TEXT ("priority", (at) + offsetof (job_terms, priority_text), "N",                         \
              "order among your own jobs, from -1000 to 1000: higher ones run first; default 0")   \
    }
#define JOB_NAME_ENTRY(at)                                                                         \
    {                                                                                              \
        TEXT ("job-name", (at) + offsetof (job_terms, name), "NAME",                               \
              "name of the job in peer-jobs, peer-top and the dashboard; default: the name of "    \
              "its program, script or task")                                                       \
    }
#define AT_ENTRY(at_)                                                                              \
    {                                                                                              \
        TEXT (                                                                                     \
            "at", (at_) + offsetof (job_terms, at), "TIME",                                        \
            "start the job at TIME: 14:30, '2026-12-24 18:00', @UNIXSECONDS, or a delay such as "  \
            "+90s, +15m, +2h, +1d")                                                                \
    }
#define EVERY_ENTRY(at)                                                                            \
    {                                                                                              \
        TEXT ("every", (at) + offsetof (job_terms, every), "PERIOD",                               \
              "detach the job, and repeat it at this interval, such as 10m or 1d, until it is "    \
              "cancelled")                                                                         \
    }

/* Parse the texts, and say when the job begins unless `is_quiet`. False: an error was printed. */
bool terms_read (job_terms *terms, bool is_quiet);
void terms_apply (const job_terms *terms, px_job_options *options);

#endif
