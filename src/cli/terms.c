/* The library checks these values too. Here a mistake is found before any peer is asked, and named by its option. */
#include "cli/terms.h"

#include "base/clock.h"
#include "base/print.h"
#include "base/schedule.h"
#include "cli/output.h"
#include "cli/start_time.h"
#include "cli/units.h"
#include "wire/text.h"

#define SECOND UINT64_C (1000000000)

bool terms_read (job_terms *terms, bool is_quiet)
{
    char why[START_TIME_WHY_SIZE], text[100];
    const uint64_t now_ns = pxi_clock_unix_ns ();
    if (terms->name && !pxi_text_is_job_name (terms->name))
        return output_complain ("--job-name", PXI_JOB_NAME_WANTED);
    if (terms->priority_text && !pxi_priority_read (terms->priority_text, &terms->priority))
        return output_complain ("--priority", PXI_PRIORITY_WANTED);
    if (terms->every && (!units_read_time (terms->every, &terms->every_ns) || !terms->every_ns ||
                         terms->every_ns % SECOND || terms->every_ns > PXI_PERIOD_MAX_NS))
        return output_complain (
            "--every", "expected whole seconds up to 366 days, such as 90s, 10m, 1h or 1d");
    if (!terms->at)
        return true;
    if (!start_time_read (terms->at, now_ns, &terms->start_ns, why))
        return output_complain ("--at", why);
    start_time_print (terms->start_ns, now_ns, text, sizeof text);
    if (!is_quiet)
        output_tell ("peer-run: the job starts at %s\n", text);
    return true;
}

void terms_apply (const job_terms *terms, px_job_options *options)
{
    if (terms->name)
        options->name = terms->name;
    options->priority = terms->priority;
    options->start_ns = terms->start_ns;
    options->every_ns = terms->every_ns;
}
