/* A run from its command line to its exit status. */
#include "commands/client/run.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "commands/cc/client.h"
#include "commands/cc/compiler.h"
#include "commands/input/references.h"
#include "commands/input/words.h"
#include "commands/protocol/detached.h"
#include "commands/host/programs.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"
#include "commands/files/staging.h"
#include "cli/output.h"
#include "module/elf_file.h"

enum { WAITING_MAX = 64 << 20 /* bytes of outputs that wait for their turn in memory */ };

/* ---- what is meant ---------------------------------------------------------------------------- */

/* NULL: there is no -- before the first word that is no option. */
static char **find_command (char **argv)
{
    for (char **word = argv + 1; *word; word++) {
        if (!strcmp (*word, "--"))
            return word + 1;
    }
    return NULL;
}

static bool has_tasks (const char *file)
{
    const char *ending = strrchr (file, '.');
    return (ending && !strcmp (ending, ".so")) || pxi_executable_fault (file) == NULL;
}

bool commands_are_meant (char **argv, const option_table *tasks)
{
    bool is_all;
    char **command = find_command (argv);
    if (!command)
        return settings_are_among (argv, tasks, &is_all) && is_all;
    return !*command || command[sources_n_command ((const char *const *)command)] ||
           !has_tasks (*command);
}

/* make and others call their shell as SHELL [-e] [-o pipefail] -c COMMAND. */
bool commands_are_for_shell (char **argv)
{
    char **word = settings_skip_options (argv);
    word += *word && !strcmp (*word, "--");
    for (; *word && word[1] && word[2]; word++) {
        if (fnmatch ("@(-+([a-z])|pipefail)", *word, FNM_EXTMATCH) != 0)
            return false;
    }
    return *word && word[1] && fnmatch ("-*([a-z])c", *word, FNM_EXTMATCH) == 0 &&
           word[1][strspn (word[1], "0123456789")]; /* else -c may be meant as --cpus */
}

bool commands_lack_dashes (char **argv, const option_table *tasks)
{
    char path[PATH_MAX];
    bool is_all;
    if (find_command (argv) || !argv[1])
        return false;
    bool is_program = !strchr (argv[1], '/') && access (argv[1], F_OK) != 0 &&
                      program_find (&(program_search){environ, ""}, argv[1], path) &&
                      !has_tasks (path);
    return is_program || argv[sources_n_command ((const char *const *)argv)] ||
           settings_are_among (argv, tasks, &is_all);
}

/* ---- words and inputs ------------------------------------------------------------------------- */

/* Return the text with the places that templates know. The caller frees it. NULL: what is wrong was said. */
static char *read_places (const struct run *in, const char *given)
{
    const struct settings *settings = &in->settings;
    char why[PX_WHY_SIZE];
    const words_plan plan = {.mark = settings->mark,
                             .names = in->shape.names,
                             .is_plus = settings->is_plus,
                             .splits = settings->splits,
                             .sources = settings->fleet.head.is_detached ? NULL : in->sources,
                             .n_slots =
                                 settings->fleet.slots ? settings->fleet.slots : pxi_processors ()};
    char *read = words_translate (&plan, given, why);
    if (!read)
        run_complain (given, why);
    return read;
}

static bool read_command (struct run *in, const char *const *words)
{
    size_t n = sources_n_command (words);
    in->shape.words = calloc (n + 1, sizeof *in->shape.words);
    for (size_t i = 0; in->shape.words && i < n; i++) {
        if (!(in->shape.words[i] = read_places (in, words[i])))
            return false;
    }
    return in->shape.words || !run_complain ("command", strerror (ENOMEM));
}

/* With -X, each input is repeated with the word that it stands in. */
static void measure_places (const char *const *words, const char *mark, sources_plan *to)
{
    for (size_t i = 0, n = sources_n_command (words); i < n; i++) {
        for (const char *at = words[i]; *at; at++) {
            size_t size = strcspn (at, " \t\n");
            to->fill_places += *at == '{' || (mark && !strncmp (at, mark, strlen (mark)));
            to->fill_context = size > to->fill_context ? size : to->fill_context;
        }
    }
    to->fill_places += !to->fill_places;
}

static void warn (char *warning)
{
    if (warning)
        output_tell ("peer-run: warning: %s\n", warning);
    free (warning);
}

static void add_references (const struct settings *settings, references *to)
{
    const char *const *words = settings->from.words;
    references_add_command (to, words, sources_n_command (words));
    if (settings->tag && strcmp (settings->tag, "{}"))
        references_add_text (to, settings->tag, REFERENCE_ARGUMENT);
    references_add_text (to, settings->results, REFERENCE_OUTPUT);
    references_add_text (to, settings->workdir, REFERENCE_OUTPUT);
}

/* Open the sources. The names that the command uses help to find the header of a table. */
static sources *open_sources (const struct settings *settings, char *why)
{
    sources_plan plan = settings->from;
    references names = {.mark = settings->mark, .is_plus = settings->is_plus};
    if (plan.header)
        add_references (settings, &names);
    plan.detects_separator = plan.csv && !settings->separator;
    plan.references = &names;
    plan.warn = warn;
    sources *opened = names.failed ? NULL : sources_new (&plan, why);
    if (opened && !plan.header && (plan.csv || plan.columns) && !settings->is_quoted) {
        add_references (settings, &names);
        warn (references_warn_without_header (&names));
    }
    references_fini (&names);
    return opened;
}

/* Inputs come from standard input. Say so if the user has probably forgotten or misspelled the separator. */
static void warn_of_standard_input (const char *const *words)
{
    struct stat input, null;
    for (; *words; words++) {
        const size_t size = strlen (*words);
        const bool is_glued = size > 3 && !strchr (*words, ' ') &&
                              (!strncmp (*words, ":::", 3) || !strcmp (*words + size - 3, ":::"));
        if (is_glued || !strcmp (*words, "::"))
            output_tell ("peer-run: warning: '%s' is taken as part of the command; to list inputs, "
                         "write ::: as a separate word\n",
                         *words);
    }
    if (isatty (STDIN_FILENO))
        fputs ("peer-run: reading inputs from the terminal, one per line; press Ctrl-D to finish, "
               "or list the inputs after :::\n",
               stderr);
    else if (fstat (STDIN_FILENO, &input) == 0 && stat ("/dev/null", &null) == 0 &&
             S_ISCHR (input.st_mode) && input.st_rdev == null.st_rdev)
        fputs ("peer-run: warning: there are no inputs, because standard input is /dev/null; list "
               "the inputs after :::\n",
               stderr);
}

static bool read_sources (struct run *in, const char *const *words)
{
    struct settings *settings = &in->settings;
    char why[PX_WHY_SIZE] = "out of memory";
    sources_plan *plan = &settings->from;
    if (settings->separator && !plan->csv &&
        !(in->columns = columns_new (settings->separator, why)))
        return !run_complain ("--colsep", why);
    plan->words = words;
    plan->files = settings->files.items;
    plan->n_files = settings->files.n;
    plan->columns = in->columns;
    plan->header = settings->header;
    plan->skips_blank = settings->not_empty;
    plan->take = (uint32_t)settings->take;
    if (settings->fills)
        measure_places (words, settings->mark, plan);
    bool is_default = !words[sources_n_command (words)] && !settings->files.n;
    if (settings->driver && !is_default)
        return !run_complain (
            "--driver",
            "the program on the --driver socket supplies the inputs: remove :::, :::: and -a");
    if (is_default && !settings->driver)
        warn_of_standard_input (words);
    in->sources = open_sources (settings, why);
    if (!in->sources)
        return !run_complain ("inputs", why);
    sources_spread (in->sources, settings->fleet.slots ? settings->fleet.slots : pxi_processors ());
    in->shape = (shape){.n_inputs = sources_n_inputs (in->sources),
                        .n_sources = sources_n_sources (in->sources),
                        .names = sources_names (in->sources)};
    return read_command (in, words);
}

/* A program that stays has the same words for each task, so its line stands for the task in logs and messages. */
static template *read_template (const struct run *in, char *why)
{
    const char *const *words = (const char *const *)in->shape.words;
    bool stays = in->settings.from.lines;
    template *of_program = stays ? template_new_server (words, text_count (words), why) : NULL;
    bool is_right = !stays || of_program;
    template_free (&of_program);
    return is_right ? template_new (words, stays ? 0 : text_count (words), in->shape.n_inputs, why)
                    : NULL;
}

static bool open_outputs (struct run *in)
{
    struct settings *settings = &in->settings;
    char why[PX_WHY_SIZE];
    bool is_default = settings->tagged && !strcmp (settings->tag, "{}") && settings->mark;
    if ((settings->tag &&
         !(in->tag = read_places (in, is_default ? settings->mark : settings->tag))) ||
        (settings->results && !(in->to = read_places (in, settings->results))) ||
        (settings->workdir && !(in->workdir = read_places (in, settings->workdir))))
        return false;
    in->template = read_template (in, why);
    if (!in->template)
        return !run_complain ("command", why);
    in->printer = printer_new (in->tag, in->shape.n_inputs, WAITING_MAX, why);
    if (!in->printer)
        return !run_complain ("--tagstring", why);
    in->report = report_new (settings->bar, settings->eta);
    if (!in->report)
        return !run_complain ("--bar", strerror (errno));
    if (in->to)
        in->results =
            results_new (in->to, in->shape.names, in->shape.n_sources, in->shape.n_inputs, why);
    return !in->to || in->results || !run_complain ("--results", why);
}

/* Check the text of an option in which inputs are replaced. NULL is fine. */
static bool check_text (const struct run *in, const char *option, const char *given)
{
    char why[PX_WHY_SIZE];
    if (!given)
        return true;
    bool is_supported = template_is_supported (&given, 1, in->settings.is_plus, why);
    bool is_per_slot = in->settings.from.lines && given == in->workdir;
    template *read = !is_supported ? NULL
                     : is_per_slot ? template_new_server (&given, 1, why)
                                   : template_text (given, in->shape.n_inputs, why);
    if (!read)
        return !run_complain (option, why);
    sources_need_columns (in->sources, template_n_positions (read));
    template_free (&read);
    return true;
}

/* Check every text in which inputs are replaced. `given` is the command as the user wrote it. */
static bool check_texts (const struct run *in, const char *const *given)
{
    const char *const *words = (const char *const *)in->shape.words;
    const struct settings *settings = &in->settings;
    size_t n = text_count (words);
    char why[PX_WHY_SIZE];
    if (!template_is_supported (words, n, settings->is_plus, why))
        return !run_complain ("command", why);
    if (settings->is_quoted && (!n || (n == 1 && template_is_for_shell (in->template))))
        return !run_complain ("-q", "expected the program and its arguments as separate words");
    sources_need_columns (in->sources, template_n_positions (in->template));
    bool is_right = check_text (in, "--tagstring", in->tag) &&
                    check_text (in, "--results", in->to) &&
                    check_text (in, "--workdir", in->workdir);
    for (size_t i = 0; is_right && i < settings->with.n; i++)
        is_right = check_text (in, "--with", settings->with.items[i]);
    for (size_t i = 0; is_right && i < settings->returns.n; i++)
        is_right = check_text (in, "--return", settings->returns.items[i]);
    for (size_t i = 0; is_right && i < settings->live.n; i++)
        is_right = check_text (in, "--live", settings->live.items[i]);
    if (is_right && !settings->is_quoted && !settings->from.lines)
        warn (words_warn_of_shell (given, n));
    if (is_right && settings->repeats_unasked)
        warn (words_warn_of_context (words, n));
    if (is_right)
        warn (words_warn_of_typo (words, n, in->shape.names));
    return is_right;
}

static char *line_for_log (const void *context, const queue_item *item)
{
    return run_line (context, item, 1);
}

/* Commands that look alike and are not, as those of --pipe, are known by their numbers. Percentages of --halt are of
 * all commands. */
static bool open_queue (struct run *in)
{
    const struct settings *settings = &in->settings;
    char why[PX_WHY_SIZE];
    bool is_whole;
    bool is_told =
        in->shape.n_inputs && !settings->from.packets && template_tells_inputs (in->template);
    const queue_plan from = {.sources = settings->driver ? NULL : in->sources,
                             .log = in->kept ? NULL : in->log,
                             .line_of = is_told ? line_for_log : NULL,
                             .context = in,
                             .results = settings->resume && !in->log ? in->results : NULL,
                             .not_empty = settings->not_empty,
                             .is_shuffled = settings->from.shuffles &&
                                            (settings->resume || settings->resume_failed)};
    in->queue = queue_new (&from);
    if (!in->queue || (in->kept && !kept_queue (in->kept, in->queue)))
        return !run_complain ("inputs", strerror (errno));
    if (queue_find_logged (in->queue, why) == QUEUE_FAILED ||
        (in->limits.halt.is_percent && queue_read_all (in->queue, why) == QUEUE_FAILED))
        return !run_complain ("inputs", why);
    in->limits.total = queue_count (in->queue, &is_whole) - queue_skipped (in->queue);
    return true;
}

/* ---- beginning and end ------------------------------------------------------------------------ */

static int dry_run (struct run *in)
{
    queue_item next;
    while (run_next_item (in, &next) == QUEUE_ITEM) {
        char *line = run_line (in, &next, 1);
        puts (line);
        free (line);
        inputs_free (&next.inputs);
    }
    return in->failed ? EXIT_OTHER : 0;
}

static origin_plan origin_of (const struct run *in, bool is_alone)
{
    const struct settings *settings = &in->settings;
    return (origin_plan){.shared = settings->shared,
                         .workdir = in->workdir,
                         .alone = is_alone,
                         .names = settings->environment.items,
                         .n_names = settings->environment.n,
                         .words = settings->fleet.words,
                         .n_words = settings->fleet.head.n_words,
                         .cpus = settings->fleet.head.cpus,
                         .uses_hosts_software = settings->uses_hosts_software,
                         .is_detached = settings->fleet.head.is_detached};
}

/* Start the hosts of -S. As in GNU parallel, a plain number of -j then applies to each host. */
static bool find_hosts (struct run *in)
{
    struct settings *settings = &in->settings;
    const char *jobs = settings->jobs ? settings->jobs : "";
    const uint32_t slots = jobs[strspn (jobs, "0123456789")] ? 0 : settings->fleet.slots;
    settings->fleet.head.fixes_local_slots = settings->fleet.slots != 0;
    if (login_options_are_given (&settings->logins)) {
        settings->fleet.head.fixes_remote_slots = slots != 0;
        if (!login_options_start (&settings->logins, slots, settings->fleet.transport, &in->up))
            return false;
        settings->fleet.cluster = in->up.cluster;
    }
    fleet_read_cluster (&settings->fleet);
    return true;
}

/* With --attach, the fleet is opened only if a command has to run. False: what is wrong was said. */
static bool prepare (struct run *in)
{
    struct settings *settings = &in->settings;
    fleet_plan *plan = &settings->fleet;
    plan->words = (const char *const *)in->shape.words;
    plan->head.n_words = text_count (plan->words);
    plan->head.n_inputs = in->shape.n_inputs;
    plan->head.server = settings->from.packets ? COMMAND_PACKETS
                        : settings->from.lines ? COMMAND_LINES
                                               : COMMAND_ENDS;
    plan->head.is_driven = settings->from.packets && settings->driver && settings->spool;
    plan->head.has_driver = settings->driver != 0;
    if (!in->kept)
        plan->join = settings->join.n ? settings->join.items : NULL;
    if (in->results && !results_begin (in->results))
        return !run_complain (settings->results, strerror (errno));
    if (plan->head.isolates && settings->shared)
        return !run_complain ("--isolate",
                              "cannot be combined with --shared, which runs all commands in place");
    numbers_take_request (in);
    if (!find_hosts (in))
        return false;
    identity_find (in);
    learning_open (in);
    if (!numbers_open (in))
        return false;
    const origin_plan from = origin_of (in, fleet_is_alone (plan) && !plan->head.isolates);
    if (!origin_open (&in->origin, &from) ||
        !sharing_open (&in->sharing, settings, in->workdir, &in->origin) ||
        (!in->kept && !run_open_fleet (in)))
        return false;
    if (settings->fills && in->sources) {
        fleet_settle (in->fleet);
        sources_spread (in->sources, fleet_slots (in->fleet, 1));
    }
    in->limits.slots = 1;
    in->limits.slots_max = RUNNING_MAX;
    in->control = control_new (&in->limits);
    in->commands = calloc (RUNNING_MAX, sizeof *in->commands);
    return (in->control && in->commands) || !run_complain ("commands", strerror (errno));
}

static int run_all (struct run *in)
{
    const struct settings *settings = &in->settings;
    bool shows = settings->bar || settings->eta;
    if (!in->limits.halt.is_percent &&
        !queue_read_ahead (in->queue, shows && !settings->pipe, wakeup_ring, NULL))
        return run_complain ("inputs", strerror (errno));
    if (!wakeup_open () || !driver_open (in))
        return run_complain ("event loop", strerror (errno));
    loop_run (in);
    if (in->log && !joblog_end (in->log))
        run_fail (in, settings->joblog);
    report_hide (in->report);
    numbers_finish (in);
    losses_finish (in);
    advice_finish (in);
    sharing_tell (&in->sharing, &in->origin);
    int code = in->failed ? EXIT_OTHER : control_exit_code (in->control);
    code = helpers_report (in, code) ? code : EXIT_OTHER;
    if (in->fleet)
        live_hear (in);
    driver_close (in);
    return code;
}

/* Return true for `--shared DIR -n 0 -- PROGRAM ARGUMENT... ::: x` in a cluster, of which `make -j` starts many. */
static bool is_call (struct run *in, char **argv, int first)
{
    const char *const *words = (const char *const *)argv + first;
    size_t n = sources_n_command (words);
    in->settings.fleet.join = in->settings.join.n ? in->settings.join.items : NULL;
    return n > 1 && text_count (words) == n + 2 && !strcmp (words[n], ":::") &&
           settings_are_of_call (&in->settings, argv, first) &&
           !fleet_is_alone (&in->settings.fleet) && !variables_function (environ, words[0]);
}

/* A compiler is treated as peer-cc does, since another host may have another one, or another processor. */
static int hand_over (struct run *in)
{
    fleet_plan *plan = &in->settings.fleet;
    queue_item only;
    plan->words = (const char *const *)in->shape.words;
    plan->head.n_words = text_count (plan->words);
    const origin_plan from = origin_of (in, false);
    if (run_next_item (in, &only) != QUEUE_ITEM)
        return EXIT_OTHER;
    const template_values values = run_values (in, &only, 1);
    char **words = template_fill (in->template, &values);
    const bool keeps_software = in->settings.uses_hosts_software || plan->head.same_programs;
    const call_plan call = {CALL_SHARED,
                            (const char *const *)words,
                            &in->origin,
                            {plan->join, plan->key, plan->cluster, plan->need,
                             keeps_software ? "host" : NULL, plan->transport, 0}};
    bool is_ready =
        words && setenv ("PARALLEL_SEQ", "1", 1) == 0 && setenv ("PARALLEL_JOBSLOT", "1", 1) == 0;
    if (!is_ready)
        run_complain ("command", strerror (ENOMEM));
    int status = -1;
    if (is_ready && compiler_is_named (words[0]))
        status = call_compile (call.words, &call.cluster);
    else if (is_ready && origin_open (&in->origin, &from))
        status = call_run (&call);
    inputs_free (&only.inputs);
    free (words);
    return status < 0 ? EXIT_OTHER : status != 0;
}

/* Return the exit status, unless a signal has ended the run. */
static int clean (struct run *in, int code)
{
    bool is_free = queue_free (&in->queue);
    for (uint32_t i = 0; i < in->n_used; i++) /* `commands` may be NULL */
        run_forget (&in->commands[i]);
    copies_close (&in->copies);
    fleet_close (&in->fleet);
    numbers_close (in);
    learning_close (in);
    pxi_up_end (&in->up);
    advice_close (&in->advice);
    sharing_close (&in->sharing);
    origin_close (&in->origin);
    if (!in->settings.dry_run)
        staging_sweep ();
    rerun_free (&in->policy);
    free (in->lost_hosts.bytes);
    free (in->commands);
    printer_free (&in->printer);
    report_free (&in->report);
    results_free (&in->results);
    control_free (&in->control);
    joblog_close (&in->log);
    template_free (&in->template);
    text_free_all (in->shape.words);
    free (in->tag);
    free (in->to);
    free (in->workdir);
    if (!kept_close (&in->kept))
        code = EXIT_OTHER;
    if (is_free) {
        sources_free (&in->sources);
        columns_free (&in->columns);
    }
    stopping_exit ();
    return code;
}

static void tell_recovery (const char *message)
{
    output_tell ("peer-run: %s\n", message);
}

int commands_run (int argc, char **argv)
{
    static struct run run;
    int first;
    options_end read = settings_read (argc, argv, &run.settings, &run.limits, &run.log, &first);
    if (read == OPTIONS_SHOWN)
        return 0;
    if (read != OPTIONS_RUN || (!run.settings.dry_run && !commit_recover (tell_recovery)) ||
        !read_sources (&run, (const char *const *)argv + first) || !open_outputs (&run) ||
        !check_texts (&run, (const char *const *)argv + first) || !open_queue (&run))
        return clean (&run, EXIT_OTHER);
    advice_open (&run);
    if (run.settings.dry_run)
        return clean (&run, dry_run (&run));
    if (is_call (&run, argv, first))
        return clean (&run, hand_over (&run));
    if (!prepare (&run))
        return clean (&run, EXIT_OTHER);
    if (run.settings.fleet.head.is_detached)
        return clean (&run, detach_all (&run, argv, first) ? 0 : EXIT_OTHER);
    return clean (&run, run_all (&run));
}

bool commands_are_kept (const void *result, size_t size)
{
    return size >= strlen (DETACHED_MAGIC) &&
           !memcmp (result, DETACHED_NAME, strlen (DETACHED_NAME));
}

/* Files that name the cluster are found before the directory changes. */
int commands_attach (const void *result, size_t size, uint32_t occurrence_s,
                     const commands_cluster *cluster)
{
    static struct run run = {.settings = {.is_attached = true}};
    static char key[PATH_MAX], file[PATH_MAX];
    bool has_key = cluster->key && realpath (cluster->key, key);
    bool has_file =
        cluster->cluster && strchr (cluster->cluster, '/') && realpath (cluster->cluster, file);
    int n, first;
    if (!commit_recover (tell_recovery))
        return EXIT_OTHER;
    run.kept = kept_open (result, size, occurrence_s);
    char **options = run.kept ? kept_options (run.kept, &n) : NULL;
    if (!options ||
        settings_read (n, options, &run.settings, &run.limits, &run.log, &first) != OPTIONS_RUN)
        return clean (&run, EXIT_OTHER);
    run.settings.fleet.join = cluster->join;
    run.settings.fleet.transport = cluster->transport;
    run.settings.fleet.key = has_key ? key : cluster->key;
    run.settings.fleet.cluster = has_file ? file : cluster->cluster;
    run.limits.delay_ns = 0; /* hosts keep it for commands that still run */
    kept_shape (run.kept, &run.shape);
    bool is_ready =
        open_outputs (&run) && open_queue (&run) && prepare (&run) && kept_back_up (run.kept);
    return clean (&run, is_ready ? run_all (&run) : EXIT_OTHER);
}
