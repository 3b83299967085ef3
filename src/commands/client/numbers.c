/* Branch numbers for commands and calls. Each template and each function of a driver is a branch point.
 *
 * All of them are subtasks of one loop, whose own number could not tell them apart. So a point with the number N has N
 * tokens, and a command holds one for as long as it may run remotely. Other commands are pinned to this host, or wait
 * here. The numbers come from --branch-number, or from tuning (api/tuning/external.h). */
#include <string.h>
#include <unistd.h>

#include "api/tuning/external.h"
#include "base/capacity.h"
#include "base/number.h"
#include "base/print.h"
#include "cli/output.h"
#include "commands/client/state.h"
#include "core/limits.h"

#define SEPARATOR                                                                                  \
    " or " /* of the functions in a driver's batch, of which it names TOKENS_MAX - 1 at most */
#define TELL_NS (2000 * PXI_MS) /* for the last messages of the tuning */

enum {
    POINTS_MAX = 1024, /* further functions have no number */
    PINNED_EACH = 2,   /* commands for each local slot, so that no slot waits for this process */
};

struct branch_point {
    int32_t given, number; /* PX_NUMBER_DEFAULT = none */
    uint32_t n_tokens;     /* that commands hold */
    bool is_used;
};

/* ---- beginning and end ------------------------------------------------------------------------ */

/* A run that uses its profile as usual prints nothing. */
static void tell (void *context, px_log_level level, const char *scope, const char *line)
{
    const struct settings *settings = context;
    if (strcmp (scope, "tune") == 0 ? level <= PX_LOG_WARNING || settings->tunes
                                    : settings->profile != NULL)
        output_tell ("peer-run: %s\n", line);
}

/* peer-tune may name the cluster. The commands must not inherit its request, since they may be programs that tune. */
static pxi_tune_request *take_request (struct settings *settings)
{
    fleet_plan *plan = &settings->fleet;
    const char *const own[] = {"", NULL};
    const bool has_own = plan->n_local || login_options_are_given (&settings->logins);
    px_peer_options options = {.join = has_own ? own : plan->join,
                               .key = plan->key,
                               .cluster = plan->cluster ? plan->cluster : "",
                               .transport = plan->transport,
                               .slots = plan->slots};
    pxi_tune_request *request = plan->head.is_detached ? NULL : pxi_tune_request_take (&options);
    unsetenv (PXI_TUNE_VARIABLE);
    if (!request)
        return NULL;
    plan->transport = options.transport;
    plan->slots = options.slots;
    if (has_own)
        return request;
    plan->join = options.join && options.join[0] ? options.join : NULL;
    plan->key = options.key;
    plan->cluster = options.cluster           ? (*options.cluster ? options.cluster : NULL)
                    : plan->join || plan->key ? NULL
                                              : "none";
    return request;
}

void numbers_take_request (struct run *in)
{
    in->numbers.request = take_request (&in->settings);
    in->numbers.is_tried = in->numbers.request != NULL;
}

static branch_point *get_point (struct run *in, const char *name)
{
    table *points = &in->numbers.points;
    branch_point *point = table_find (points, name);
    if (point || points->n >= POINTS_MAX || !(point = table_get (points, name, sizeof *point)))
        return point;
    point->given = point->number = PX_NUMBER_DEFAULT;
    return point;
}

/* Take one value of --branch-number. Without a name, it is for the point "", which all commands belong to. */
static bool read_given (struct run *in, const char *given)
{
    char name[PX_POINT_SIZE_MAX + 1] = "", *end;
    const fleet_plan *plan = &in->settings.fleet;
    const char *equals = strrchr (given, '='), *digits = equals ? equals + 1 : given;
    const unsigned long number = strtoul (digits, &end, 10);
    if (*digits < '0' || *digits > '9' || *end || number >= PXI_NUMBER_MAX || equals == given)
        return !run_complain (
            "--branch-number",
            "expected a number from 0 to 65534, such as 4, or FUNCTION=N for a Python function");
    if (equals && !in->settings.driver)
        return !run_complain ("--branch-number",
                              "a name is only for Python functions: write the number alone");
    if (!number && (plan->not_here || plan->head.is_detached || in->settings.has_need))
        return !run_complain ("--branch-number",
                              "0 runs everything on this host, so it cannot be combined with "
                              "--not-here, --need, --detach or a list of hosts without ':'");
    if (equals)
        identity_of_function (given, (size_t)(equals - given), name);
    branch_point *point = get_point (in, name);
    if (point)
        point->given = point->number = (int32_t)number;
    return point || !run_complain ("--branch-number", "there are too many");
}

/* A damaged profile is only ignored if the user has not named it. Self-tuning may have yet to make it. */
static bool check_profile (const char *path)
{
    char why[PX_WHY_SIZE] = "";
    pxi_profiles all = {0};
    const bool is_read =
        access (path, F_OK) != 0 || pxi_profiles_load (path, NULL, NULL, &all, why) == PX_OK;
    free (all.files);
    return is_read || !run_complain ("--profile", why);
}

bool numbers_open (struct run *in)
{
    struct settings *settings = &in->settings;
    branch_numbers *own = &in->numbers;
    for (size_t i = 0; i < settings->numbers.n; i++) {
        if (!read_given (in, settings->numbers.items[i]))
            return false;
    }
    own->all = table_find (&own->points, "");
    if (own->all && settings->fleet.head.is_detached)
        settings->fleet.head.branch_number = (uint32_t)own->all->given;
    if (in->kept || settings->fleet.head.is_detached) {
        own->may_limit = own->points.n && in->kept;
        return true;
    }
    if (settings->profile && !check_profile (settings->profile))
        return false;
    /* Most command lines run only once, so "tune = yes" makes no profile for their first run. */
    const pxi_tuning_plan plan = {.profile = settings->no_profile ? NULL
                                             : settings->profile  ? settings->profile
                                                                  : "",
                                  .tunes = settings->tunes ||
                                           (settings->fleet.tunes && in->learning.has_run)};
    pxi_log_init (&own->log, tell, settings, PX_LOG_INFO);
    own->tuning = pxi_external_open (&own->log, &plan, &own->request, in->program, &in->code);
    own->may_limit = own->points.n || pxi_external_may_limit (own->tuning);
    /* A speculative attempt would be one more than the number allows. */
    settings->fleet.has_numbers = own->may_limit;
    return true;
}

/* Return whether this host can run any command. */
static bool runs_here (const struct run *in)
{
    const command_plan *plan = &in->settings.fleet.head;
    return !in->settings.fleet.not_here && !in->settings.has_need && !plan->needs_gpu &&
           (!plan->memory || plan->memory <= pxi_capacity_memory_bytes ());
}

static pxi_fingerprint read_cluster (struct run *in)
{
    pxi_fingerprint cluster;
    fleet_fingerprint (in->fleet, in->numbers.can_pin ? in->local.slots : 1, &cluster);
    return cluster;
}

static void begin (struct run *in)
{
    branch_numbers *own = &in->numbers;
    own->has_begun = true;
    own->can_pin = runs_here (in) && in->local.slots;
    own->cluster = read_cluster (in);
    if (pxi_external_awaits_peers (own->tuning, &own->cluster)) {
        fleet_settle (in->fleet);
        in->review_ns = 0;
        own->cluster = read_cluster (in);
    }
    pxi_external_begin (own->tuning, &own->cluster);
}

static void refresh (struct run *in, branch_point *point)
{
    const branch_numbers *own = &in->numbers;
    const bool is_fixed = point->given < 0 && own->all; /* by the number for all commands */
    const int32_t number = pxi_external_number (
        own->tuning, table_key (point), is_fixed ? own->all->given : point->given, !own->can_pin);
    point->number = is_fixed ? PX_NUMBER_DEFAULT : number;
}

static void report_progress (struct run *in)
{
    branch_numbers *own = &in->numbers;
    pxi_external_progress progress = {
        .busy_ns = own->busy_ns, .work_ns = own->work_ns, .n_lost = own->n_lost};
    progress.busy_ns += own->n_unfinished ? px_now_ns () - own->busy_since_ns : 0;
    progress.n_done = pxi_max (in->n_done * !in->driver.reports, in->driver.n_done);
    progress.n_failed = in->n_failed + in->failed + (loop_interrupted != 0);
    pxi_external_report (own->tuning, &progress);
}

void numbers_review (struct run *in)
{
    if (!in->numbers.tuning || !in->numbers.has_begun)
        return;
    report_progress (in);
    TABLE_EACH (branch_point, point, &in->numbers.points) {
        if (point->is_used)
            refresh (in, point);
    }
}

static void warn_of_unused (const struct run *in, const branch_point *unused)
{
    char names[PX_WHY_SIZE] = "";
    pxi_printer to = {names, sizeof names, 0};
    TABLE_EACH (const branch_point, point, &in->numbers.points) {
        if (point->is_used)
            pxi_print (&to, "%s%s", *names ? ", " : "", table_key (point));
    }
    output_tell ("peer-run: warning: --branch-number names '%s', which was not called; the "
                 "functions were %s\n",
                 table_key (unused), names);
}

/* Say why hosts were idle, unless the user has set the number. */
static void tell_idle (const struct run *in, const branch_point *point)
{
    const branch_numbers *own = &in->numbers;
    if (point->number < 0 || point->given >= 0 || in->settings.tunes || own->is_tried ||
        (uint32_t)point->number + (in->local.slots != 0) >= in->hosts.hosts)
        return;
    output_tell ("peer-run: some hosts were not used, because tuning has set the branch number of "
                 "'%s' to %d; "
                 "to use all hosts, add --no-profile\n",
                 table_key (point), (int)point->number);
}

void numbers_finish (struct run *in)
{
    if (!in->numbers.has_begun)
        return;
    report_progress (in);
    in->numbers.cluster = read_cluster (in);
    TABLE_EACH (const branch_point, point, &in->numbers.points) {
        if (point->is_used)
            tell_idle (in, point);
        else if (point != in->numbers.all)
            warn_of_unused (in, point);
    }
}

void numbers_close (struct run *in)
{
    branch_numbers *own = &in->numbers;
    pxi_external_close (&own->tuning, own->has_begun ? &own->cluster : NULL);
    pxi_tune_request_free (&own->request);
    if (own->log.fn) {
        pxi_log_end (&own->log, TELL_NS);
        pxi_log_fini (&own->log);
    }
    table_clear (&own->points);
}

/* ---- commands --------------------------------------------------------------------------------- */

static void add_point (struct run *in, tokens *to, const char *name)
{
    branch_point *point = get_point (in, name);
    if (point && !point->is_used) {
        point->is_used = true;
        refresh (in, point);
    }
    for (uint32_t i = 0; i < to->n; i++)
        point = to->points[i] == point ? NULL : point;
    if (point && point->number >= 0 && to->n < TOKENS_MAX)
        to->points[to->n++] = point;
}

/* Find the points of a command that have numbers. `functions` is the name of a driver's request, or NULL. */
static tokens find_points (struct run *in, const char *functions)
{
    char name[PX_POINT_SIZE_MAX + 1];
    tokens found = {.n = in->numbers.all != NULL, .points = {in->numbers.all}};
    if (!functions)
        add_point (in, &found, in->program);
    for (const char *at = functions, *end; at; at = end ? end + strlen (SEPARATOR) : NULL) {
        end = strstr (at, SEPARATOR);
        identity_of_function (at, end ? (size_t)(end - at) : strlen (at), name);
        add_point (in, &found, name);
    }
    return found;
}

/* If commands cannot run here, 0 is as 1. */
static bool has_tokens (const tokens *wanted, bool can_pin)
{
    uint32_t i = 0;
    while (i < wanted->n &&
           wanted->points[i]->n_tokens < pxi_max ((uint32_t)wanted->points[i]->number, !can_pin))
        i++;
    return i == wanted->n;
}

bool numbers_admit (struct run *in, const numbers_request *request, tokens *granted)
{
    branch_numbers *own = &in->numbers;
    *granted = (tokens){0};
    if (!own->may_limit && !own->tuning)
        return true;
    if (!own->has_begun && in->fleet)
        begin (in);
    const tokens wanted = find_points (in, request->functions);
    if (!wanted.n || in->is_alone || request->is_local)
        return true;
    const uint32_t n_slots =
        (uint32_t)pxi_max (in->local.slots / pxi_max (in->settings.fleet.head.cpus, 1), 1);
    const bool can_pin = own->can_pin && !request->is_bound;
    own->is_reached = !has_tokens (&wanted, can_pin);
    /* Local slots are filled first, so that the scheduler does not spend tokens on them. */
    if (!(can_pin && own->n_pinned < n_slots) && !own->is_reached) {
        *granted = wanted;
        return true;
    }
    const bool may_wait = !in->settings.halt && !in->settings.delay;
    granted->is_pinned = can_pin && own->n_pinned < (may_wait ? PINNED_EACH : 1) * n_slots;
    return granted->is_pinned;
}

void numbers_hold (struct run *in, struct command *begun)
{
    branch_numbers *own = &in->numbers;
    for (uint32_t i = 0; i < begun->tokens.n; i++)
        begun->tokens.points[i]->n_tokens++;
    own->n_pinned += begun->tokens.is_pinned;
    if (!own->n_unfinished++)
        own->busy_since_ns = px_now_ns ();
}

void numbers_note_local (struct run *in, struct command *running)
{
    tokens *held = &running->tokens;
    if (!held->n || !in->numbers.can_pin)
        return;
    while (held->n)
        held->points[--held->n]->n_tokens--;
    held->is_pinned = true;
    in->numbers.n_pinned++;
}

void numbers_release (struct run *in, const struct command *ended, uint64_t run_ns)
{
    branch_numbers *own = &in->numbers;
    for (uint32_t i = 0; i < ended->tokens.n; i++)
        ended->tokens.points[i]->n_tokens--;
    own->n_pinned -= ended->tokens.is_pinned;
    own->work_ns += run_ns;
    if (!--own->n_unfinished)
        own->busy_ns += px_now_ns () - own->busy_since_ns;
}
