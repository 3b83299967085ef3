#include "commands/policy/waste.h"

#include <inttypes.h>
#include <string.h>

#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"

enum { LINE_SIZE = 1024, SUBJECT_MAX = 200 };

static void print_duration (pxi_printer *to, uint64_t ns)
{
    const double seconds = (double)ns / 1e9;
    if (seconds < 600)
        pxi_print (to, "%.*f s", seconds < 1 ? 2 : 1, seconds < 0.01 ? 0.01 : seconds);
    else
        pxi_print (to, "%.0f min", seconds / 60);
}

bool waste_take_advice (waste *in, const reason *why)
{
    const uint64_t hash = *why->advice ? pxi_mix_text (0, why->advice) : why->code;
    size_t i = 0;
    while (i < in->n_advice && in->advice[i] != hash)
        i++;
    if (i < in->n_advice || i == WASTE_ADVICE_MAX)
        return false;
    in->advice[in->n_advice++] = hash;
    return true;
}

/* Return true if the rate limit allows a line now. */
static bool take_line (waste *in, uint64_t now_ns)
{
    if (in->paid_ns > now_ns + (WASTE_BURST - 1) * WASTE_PERIOD_NS)
        return false;
    in->paid_ns = pxi_max (in->paid_ns, now_ns) + WASTE_PERIOD_NS;
    return true;
}

static void tell_loss (const waste *by, const waste_loss *loss, bool advises)
{
    char line[LINE_SIZE];
    pxi_printer to = {line, sizeof line, 0};
    pxi_print (&to, "%.*s%s: discarded ", SUBJECT_MAX, loss->subject,
               loss->runs_locally    ? " restarts locally"
               : loss->runs_in_place ? " restarts in place on the shared file system"
                                     : "");
    print_duration (&to, loss->run_ns);
    pxi_print (&to, " of work on %s: %s%s", loss->host, loss->why,
               advises ? loss->reason->advice : "");
    by->tell (by->context, line);
}

static void tell_sum (waste *by, waste_cause cause)
{
    static const char *const kinds[WASTE_CAUSES] = {[WASTE_ABORT] = "aborted",
                                                    [WASTE_CONFLICT] = "conflicting",
                                                    [WASTE_LOST] = "lost",
                                                    [WASTE_TWIN] = "duplicate",
                                                    [WASTE_FAILURE] = "failed"};
    char line[LINE_SIZE];
    pxi_printer to = {line, sizeof line, 0};
    waste_sum *sum = &by->sums[cause];
    pxi_print (&to, "discarded ");
    print_duration (&to, sum->run_ns);
    pxi_print (&to, " of work in %" PRIu64 " %s attempt%s %s", sum->n, kinds[cause],
               sum->n == 1 ? ":" : "s; the last one:", sum->why);
    by->tell (by->context, line);
    *sum = (waste_sum){0};
}

void waste_add (waste *to, const waste_loss *loss, uint64_t now_ns)
{
    waste_sum *sum = &to->sums[loss->cause];
    const bool has_advice = loss->cause == WASTE_CONFLICT && loss->reason && *loss->reason->advice;
    const bool advises =
        (loss->cause == WASTE_ABORT || has_advice) && waste_take_advice (to, loss->reason);
    const bool is_long = loss->run_ns >= WASTE_LONG_NS && sum->run_ns < WASTE_PERIOD_NS;
    if (advises || (is_long && take_line (to, now_ns))) {
        tell_loss (to, loss, advises);
        return;
    }
    sum->n++;
    sum->run_ns += loss->run_ns;
    pxi_format (sum->why, sizeof sum->why, "%s", loss->why);
    if (sum->run_ns >= WASTE_PERIOD_NS && take_line (to, now_ns))
        tell_sum (to, loss->cause);
}

void waste_tell_local (waste *by, uint64_t n, const char *noun, const char *why)
{
    char line[LINE_SIZE];
    pxi_printer to = {line, sizeof line, 0};
    waste_sum *sum = &by->sums[WASTE_ABORT];
    pxi_print (&to, "%" PRIu64 " %s%s ran locally: %s", n, noun, n == 1 ? "" : "s", why);
    if (sum->n) {
        pxi_print (&to, "; discarded ");
        print_duration (&to, sum->run_ns);
        pxi_print (&to, " of work in %" PRIu64 " aborted attempt%s", sum->n,
                   sum->n == 1 ? "" : "s");
    }
    by->tell (by->context, line);
    *sum = (waste_sum){0};
}

void waste_finish (waste *of)
{
    for (waste_cause cause = 0; cause < WASTE_CAUSES; cause++) {
        const waste_sum *sum = &of->sums[cause];
        if (sum->n && (cause < WASTE_TWIN || sum->run_ns >= WASTE_LONG_NS))
            tell_sum (of, cause);
    }
}
