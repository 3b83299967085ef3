#include "commands/settings.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "base/cgroup.h"
#include "commands/blocks.h"
#include "common/cluster.h"
#include "common/local.h"
#include "common/output.h"
#include "common/units.h"

#define NEVER_NS                                                                                   \
    (UINT64_MAX / 4) /* a command's time begins when its host starts it, and that host ends it */

#define TRIES_DEFAULT UINT64_MAX
#define SOFTWARE_DEFAULT "2G"

enum { JOBS_MAX = 1024, WAIT_MS_MAX = 86400000 };
enum { TAKE_DEFAULT = SOURCES_TAKE_MAX + 1 }; /* 1, or with --pipe blocks by size */

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    {LIST ("arg-file", AT (files), "FILE", "take the lines of FILE as inputs, as :::: FILE does")},
    {FLAG ("null", AT (from.raw), "inputs in files end with a NUL byte, not with a line")},
    {TEXT ("delimiter", AT (delimiter), "CHAR",
           "they end with CHAR, as ' ' or '\\t', and are kept as they are")},
    {TEXT ("colsep", AT (separator), "REGEX",
           "inputs are rows: {1}, {2}, ... are columns, with REGEX between\nthem, as , or '\\t'")},
    {FLAG ("csv", AT (csv),
           "inputs are rows of CSV, whose columns may stand in quotes;\n--colsep names another "
           "character than the comma")},
    {TEXT ("header", AT (header), ":",
           "the first input of each source is its name, or has those of its\ncolumns: {NAME} is "
           "such an input")},
    {NUMBER ("max-args", AT (take), "N", 0, SOURCES_TAKE_MAX,
             "N inputs for each command; 0 = run it once for each\ninput, without it")},
    {FLAG ("fill", AT (fills),
           "each command gets as many inputs as fit; the last ones are\nshared among all slots")},
    {FLAG ("link", AT (from.link), "all sources advance together, and shorter ones begin again")},
    {TEXT ("replace", AT (mark), "TEXT", "TEXT stands for the input, in place of {}")},
    {FLAG ("no-run-if-empty", AT (not_empty), "leave out inputs that are blank")},
    {TEXT ("jobs", AT (jobs), "N",
           "commands that run at once on this host, also as 50%, +1 or -1 of\nits processors, "
           "which are the default")},
    {TEXT ("max-procs", AT (jobs), "N", "the same as --jobs")},
    {NUMBER ("cpus", AT (fleet.head.cpus), "N", 1, JOBS_MAX,
             "each command takes N slots of its host, or all if there are fewer")},
    {TEXT ("memory", AT (reserved), "SIZE", "reserve SIZE for each command on its host, as 4G")},
    {FLAG ("not-here", AT (fleet.not_here), "keep this host free: only others run commands")},
    {LIST ("join", AT (join), "ADDRESS", "any peer of the cluster; may be given several times")},
    KEY_ENTRY (AT (fleet.key)),
    CLUSTER_ENTRY (AT (fleet.cluster), "--join, --key and --local"),
    {NUMBER ("local", AT (fleet.n_local), "N", 1, LOCAL_MAX,
             "start N further peers on loopback for this run")},
    {TEXT ("need", AT (fleet.need), "NEED", "use only hosts that fit, as 'memory>=4G gpu=a100'")},
    {FLAG ("same-programs", AT (fleet.head.same_programs),
           "use only hosts whose programs in /usr are the same as here")},
    {TEXT ("software", AT (software), "SIZE",
           "your own programs travel with their environments, if each has at\nmost SIZE; default "
           "2G. host = hosts use what they have")},
    {FLAG ("detach", AT (fleet.head.is_detached),
           "print the job's id and end, while other hosts run the commands;\n'peer-run --attach "
           "ID' brings their outputs and files")},
    {TEXT ("load", AT (load), "N",
           "a host starts none while N threads run there; 100% = its\nprocessors")},
    {TEXT ("memfree", AT (memory), "SIZE",
           "a host starts none while less memory is free there, as 2G")},
    {FLAG ("server", AT (from.lines),
           "keep the program: it gets a line for each task on its\nstandard input, and answers "
           "with one")},
    {FLAG ("packets", AT (from.packets),
           "with --server: not lines, but four bytes of length, the\nmost significant first, and "
           "so many bytes")},
    {TEXT (
        "spool", AT (spool), "DIR",
        "with --packets: each packet begins with the names of files in DIR\nthat its task needs")},
    {TEXT ("shared", AT (shared), "DIR",
           "hosts share DIR, which has the current directory in it:\ncommands start there, and no "
           "file is copied")},
    {LIST (
        "with", AT (with), "FILE",
        "commands find FILE, too; {} and the like stand for inputs;\nmay be given several times")},
    {LIST ("return", AT (returns), "NAME",
           "of the files that commands write, only those that fit NAME\ncome back, as '{.}.*'; may "
           "be given several times")},
    {LIST ("env", AT (environment), "NAME",
           "commands on other hosts get this variable, too; _ = all;\nmay be given several times")},
    {FLAG (
        "pipe", AT (pipe),
        "cut standard input at line ends: each command gets a block on\nits own standard input")},
    {TEXT ("block", AT (block), "SIZE",
           "size of these blocks, as 500k or 10M; default 1M. With -N, each\nhas N lines")},
    {FLAG ("keep-order", AT (in_order), "print in the order of the inputs, not as commands end")},
    {FLAG ("line-buffer", AT (fleet.head.streams),
           "print lines as they come, not when their command has ended")},
    {FLAG ("lb", AT (fleet.head.streams), "the same as --line-buffer")},
    {FLAG ("group", AT (groups), "print each output whole, which is the default")},
    {FLAG ("tag", AT (tagged), "print the inputs and a tab in front of each line")},
    {TEXT ("tagstring", AT (tag), "TEXT", "print TEXT and a tab there; it may have {}, {/.}, {#}")},
    {TEXT ("results", AT (results), "DIR",
           "write what commands print to files, and do not print it:\nDIR/1/INPUT/stdout, stderr, "
           "seq")},
    {FLAG ("bar", AT (bar), "show on standard error how far the commands are")},
    {FLAG ("eta", AT (eta), "the same as text, with the hosts")},
    {TEXT ("json", AT (json), "FILE",
           "write at the end what each host has done, and which did not\nhelp and why; - = "
           "standard error")},
    {TEXT ("delay", AT (delay), "TIME", "wait at least TIME between two starts")},
    {NUMBER ("retries", AT (tries), "N", 0, UINT32_MAX,
             "start a command that fails up to N times in all; 0 = until\nit is successful")},
    {FLAG ("once", AT (fleet.head.once),
           "never start a command a second time because its host is lost or\nslow: it has failed")},
    {TEXT ("timeout", AT (timeout), "TIME",
           "end a command after TIME: 2.5, 90s, 10m, or 300% of the\nmedian of successful ones")},
    {TEXT ("termseq", AT (termseq), "LIST",
           "signals that end a command, each with milliseconds to wait;\ndefault: TERM,2000, and "
           "then KILL")},
    {TEXT ("halt", AT (halt), "RULE", "stop early: soon,fail=1 or now,success=3 or soon,fail=10%")},
    {TEXT (
        "joblog", AT (joblog), "FILE",
        "write a line for each command that has ended; - = standard\noutput, +FILE adds to FILE")},
    {FLAG ("resume", AT (resume), "skip the commands that the job log has")},
    {FLAG ("resume-failed", AT (resume_failed), "skip those of them that were successful")},
    {FLAG ("verbose", AT (verbose), "print each command on standard error when it starts")},
    {FLAG ("print-command", AT (heads), "print each command in front of its output")},
    {FLAG ("dry-run", AT (dry_run), "print the commands")},
    {FLAG ("dryrun", AT (dry_run), "the same as --dry-run")},
    {TEXT ("tmpdir", AT (tmpdir), "DIR",
           "keep temporary files of this host in DIR; default: $TMPDIR")},
    {FLAG ("will-cite", AT (ignored), "does nothing; scripts for GNU parallel have it")},
};
static const option_letter LETTERS[] = {
    {'a', "arg-file"},        {'0', "null"},          {'d', "delimiter"}, {'C', "colsep"},
    {'n', "max-args"},        {'N', "max-args"},      {'j', "jobs"},      {'P', "jobs"},
    {'r', "no-run-if-empty"}, {'k', "keep-order"},    {'t', "verbose"},   {'X', "fill"},
    {'I', "replace"},         {'v', "print-command"}, {0, NULL}};

static const option_table TABLE = {
    .program = "peer-run",
    .usage = "[OPTION]... -- COMMAND [::: INPUT...] [:::: FILE...]",
    .purpose =
        "Run a program for each input; without any source, for each line of standard input.\n"
        "{} is the input, {.} without its extension, {/} without folders, {#} its number.",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .letters = LETTERS,
    .epilogue =
        "Exit codes: 0 all were successful; 1 to 100 so many failed; 101 more; 255 other errors.\n",
    .lost = 255,
};

/* False: an option of --pipe is wrong, and that was said. */
static bool read_blocks (struct settings *settings)
{
    bool is_counted = settings->is_counted = settings->take != TAKE_DEFAULT;
    if (settings->pipe) {
        settings->from.block_size = BLOCKS_SIZE;
        settings->from.block_lines = is_counted ? settings->take : 0;
    }
    if (!is_counted)
        settings->take = settings->fills ? SOURCES_TAKE_MAX : 1;
    settings->fleet.head.repeats = settings->take > 1;
    if (settings->fills &&
        (settings->pipe || settings->from.lines || settings->separator || settings->csv))
        return output_complain ("-X", "does not go with --pipe, --server, --colsep or --csv");
    if (settings->block && !settings->pipe)
        return output_complain ("--block", "want --pipe, too");
    if (settings->pipe && (settings->from.raw || settings->from.lines))
        return output_complain ("--pipe", "does not go with -0 or --server");
    if (settings->block &&
        !(units_read_size (settings->block, &settings->from.block_size) &&
          settings->from.block_size && settings->from.block_size <= BLOCKS_SIZE_MAX))
        return output_complain ("--block", UNITS_SIZE_WANTED ", and at most 63M");
    return true;
}

/* Read one byte, or what stands for one. */
static bool read_delimiter (struct settings *settings)
{
    static const char letters[] = "nt0\\", bytes[] = "\n\t\0\\";
    const char *given = settings->delimiter;
    if (!given)
        return true;
    const char *letter = given[0] == '\\' && given[1] ? strchr (letters, given[1]) : NULL;
    settings->from.raw = true;
    settings->from.end = letter ? bytes[letter - letters] : given[0];
    return (given[0] && !given[letter ? 2 : 1]) ||
           output_complain ("--delimiter", "want one character, \\n, \\t or \\0");
}

/* Read a number, or one that depends on the processors. */
static bool read_jobs (struct settings *settings)
{
    const char *given = settings->jobs;
    char *end = NULL;
    if (!given)
        return true;
    long n_processors = (long)pxi_processors (), n = strtol (given, &end, 10);
    bool is_read = end > given && n >= -JOBS_MAX && n <= JOBS_MAX;
    if (is_read && !strcmp (end, "%"))
        n = n > 0 && n * n_processors < 100 ? 1 : n * n_processors / 100;
    else if (is_read && (*given == '+' || *given == '-'))
        n = n_processors + n > 0 ? n_processors + n : 1;
    is_read = is_read && (!*end || !strcmp (end, "%")) && n >= 1 && n <= JOBS_MAX;
    settings->fleet.slots = is_read ? (uint32_t)n : 0;
    return is_read ||
           output_complain ("--jobs",
                            "want a number from 1 to 1024, or 50%, +1 or -1 of the processors");
}

static bool read_header (const struct settings *settings)
{
    if (settings->header && strcmp (settings->header, ":"))
        return output_complain ("--header", "want a colon, for the first input of each source");
    return !settings->header || !(settings->pipe || settings->from.lines) ||
           output_complain ("--header", "does not go with --pipe or --server");
}

static bool read_host (struct settings *settings)
{
    if (settings->load && !units_read_load (settings->load, &settings->fleet.head.limits.load,
                                            &settings->fleet.head.limits.load_percent))
        return output_complain ("--load", "want a number of threads, as 4 or 100%");
    if (settings->memory &&
        !units_read_size (settings->memory, &settings->fleet.head.limits.memory))
        return output_complain ("--memfree", UNITS_SIZE_WANTED);
    const char *software = settings->software ? settings->software : SOFTWARE_DEFAULT;
    settings->uses_hosts_software = !strcmp (software, "host");
    return settings->uses_hosts_software ||
           units_read_size (software, &settings->fleet.head.software_max) ||
           output_complain ("--software", UNITS_SIZE_WANTED "; or the word host");
}

/* Hosts with less memory than one command needs run none. */
static bool read_reserved (struct settings *settings)
{
    fleet_plan *plan = &settings->fleet;
    if ((settings->reserved || plan->head.cpus) && settings->from.lines)
        return output_complain ("--server", "does not go with --cpus or --memory: use -j");
    if (!settings->reserved)
        return true;
    if (!units_read_size (settings->reserved, &plan->head.memory) || !plan->head.memory)
        return output_complain ("--memory", UNITS_SIZE_WANTED);
    int size = snprintf (settings->need, sizeof settings->need, "%s%smemory>=%lluM",
                         plan->need ? plan->need : "", plan->need ? " " : "",
                         (unsigned long long)(plan->head.memory + (1 << 20) - 1) >> 20);
    plan->need = settings->need;
    return size < (int)sizeof settings->need || output_complain ("--need", "is too long");
}

/* Read a signal, as TERM, SIGTERM or 15; 0 = it is none. */
static uint32_t read_signal (const char *name, size_t size)
{
    size_t prefix = size > 3 && !strncasecmp (name, "SIG", 3) ? 3 : 0;
    for (int number = 1; number < SIGRTMIN; number++) {
        char digits[16];
        const char *known = sigabbrev_np (number);
        snprintf (digits, sizeof digits, "%d", number);
        if ((known && strlen (known) == size - prefix &&
             !strncasecmp (known, name + prefix, size - prefix)) ||
            (strlen (digits) == size && !strncmp (digits, name, size)))
            return (uint32_t)number;
    }
    return 0;
}

static bool read_termseq (struct settings *settings)
{
    command_ending *to = &settings->fleet.head.ending;
    const char *at = settings->termseq ? settings->termseq : "TERM,2000";
    for (char *end; to->n < COMMAND_SIGNALS_MAX; at = end + 1) {
        size_t size = strcspn (at, ",");
        to->steps[to->n].signal = read_signal (at, size);
        end = (char *)(uintptr_t)at + size;
        if (*end && !isdigit ((unsigned char)end[1]))
            break;
        unsigned long wait_ms = *end ? strtoul (end + 1, &end, 10) : 0;
        if (!to->steps[to->n].signal || wait_ms > WAIT_MS_MAX || (*end && *end != ','))
            break;
        to->steps[to->n++].wait_ms = (uint32_t)wait_ms;
        if (!*end)
            return true;
    }
    return output_complain ("--termseq", "want up to 8 signals, each with milliseconds to wait, as "
                                         "INT,500,TERM,10000");
}

/* The column of --csv is one byte. */
static bool read_texts (struct settings *settings)
{
    struct stat status;
    const char *separator = settings->separator ? settings->separator : ",";
    settings->not_empty |= settings->csv;
    if (settings->csv)
        settings->from.csv = !strcmp (separator, "\\t")    ? '\t'
                             : *separator && !separator[1] ? *separator
                                                           : 0;
    if (settings->csv && (!settings->from.csv || settings->pipe))
        return output_complain ("--csv", "want one character as --colsep, and no --pipe");
    if (settings->mark && !*settings->mark)
        return output_complain ("-I", "want the text that stands for the input, as -I XX");
    if (settings->groups || settings->results)
        settings->fleet.head.streams = false;
    if (!settings->tmpdir)
        return true;
    if (stat (settings->tmpdir, &status) != 0 || !S_ISDIR (status.st_mode) ||
        access (settings->tmpdir, W_OK) != 0)
        return output_complain ("--tmpdir", "want a folder in which you can write");
    char *path = realpath (settings->tmpdir, NULL);
    bool is_set = path && setenv ("TMPDIR", path, 1) == 0;
    free (path);
    return is_set || output_complain ("--tmpdir", strerror (errno));
}

static bool open_log (struct settings *settings, joblog **log)
{
    char why[PX_WHY_SIZE];
    bool adds = settings->joblog && settings->joblog[0] == '+' && settings->joblog[1];
    joblog_mode mode = settings->resume_failed ? JOBLOG_RESUME_FAILED
                       : settings->resume      ? JOBLOG_RESUME
                       : adds                  ? JOBLOG_APPEND
                                               : JOBLOG_NEW;
    if (adds)
        settings->joblog++;
    settings->appends = mode != JOBLOG_NEW;
    bool is_printed = settings->joblog && !strcmp (settings->joblog, "-");
    if (mode == JOBLOG_RESUME && !settings->joblog && !settings->results)
        return output_complain ("--resume", "want --joblog FILE or --results DIR, too");
    if (mode == JOBLOG_RESUME_FAILED && !settings->joblog)
        return output_complain ("--resume-failed", "want --joblog FILE, too");
    if (is_printed && settings->appends)
        return output_complain ("--joblog", "standard output cannot be read again: name a file");
    if (!settings->joblog || (is_printed && settings->fleet.head.is_detached) ||
        (settings->dry_run && mode <= JOBLOG_APPEND))
        return true;
    *log = joblog_open (settings->joblog, mode, why);
    return *log || output_complain (settings->joblog, why);
}

/* False: an option is wrong, and that was said. */
static bool is_right (struct settings *settings, control_limits *limits)
{
    settings->has_tries = settings->tries != TRIES_DEFAULT;
    limits->tries = settings->has_tries ? (uint32_t)settings->tries : 1;
    limits->slack_ns = NEVER_NS;
    if (settings->halt && !halt_read (settings->halt, &limits->halt))
        return output_complain ("--halt", HALT_WANTED);
    if (settings->delay && !units_read_time (settings->delay, &limits->delay_ns))
        return output_complain ("--delay", UNITS_TIME_WANTED);
    settings->fleet.head.limits.delay_ns = limits->delay_ns;
    if (settings->timeout && !control_read_timeout (settings->timeout, limits))
        return output_complain ("--timeout", UNITS_TIME_WANTED ", or more than 100%");
    char fault[PX_WHY_SIZE];
    if (settings->fleet.need && !pxi_need_check (settings->fleet.need, fault))
        return output_complain ("--need", fault);
    if (settings->from.packets && !settings->from.lines)
        return output_complain ("--packets", "want --server, too");
    if (settings->from.packets &&
        (settings->from.raw || settings->take != 1 || settings->tag || settings->results))
        return output_complain ("--packets",
                                "does not go with -0, -n, --tag or --results: it is not text");
    if (settings->spool && (!settings->from.packets || settings->fleet.head.is_detached))
        return output_complain ("--spool", "want --server and --packets, and no --detach");
    if (settings->spool && !realpath (settings->spool, settings->spool_path))
        return output_complain (settings->spool, strerror (errno));
    if (settings->fleet.n_local && settings->join.n)
        return output_complain ("--local", "does not go with --join");
    if (settings->fleet.n_local && settings->fleet.head.is_detached)
        return output_complain ("--detach",
                                "does not go with --local, whose peers end with this process");
    if (settings->fleet.head.is_detached && settings->fleet.head.once)
        return output_complain ("--detach",
                                "does not go with --once: a peer that goes on with the job "
                                "cannot know which commands have started");
    return true;
}

options_end settings_read (int argc, char **argv, struct settings *read, control_limits *limits,
                           joblog **log, int *first)
{
    bool is_attached = read->is_attached;
    *read =
        (struct settings){.take = TAKE_DEFAULT, .tries = TRIES_DEFAULT, .is_attached = is_attached};
    options_end parsed = options_parse (&TABLE, argc, argv, true, read, first);
    read->tag = read->tagged && !read->tag ? "{}" : read->tag;
    read->fleet.head.is_detached &= !is_attached;
    if (parsed != OPTIONS_RUN)
        return parsed;
    bool all_right = read_jobs (read) && read_header (read) && read_delimiter (read) &&
                     read_blocks (read) && read_host (read) && read_reserved (read) &&
                     read_termseq (read) && read_texts (read) && is_right (read, limits) &&
                     open_log (read, log);
    return all_right ? OPTIONS_RUN : OPTIONS_WRONG;
}

/* Return the entry of a word that is an option; NULL = none. `has_value`: the value is in the same word. */
static const option_entry *entry_of (const char *word, bool *has_value)
{
    char name[32];
    const option_entry *found = NULL;
    if (word[1] == '-') {
        snprintf (name, sizeof name, "%.*s", (int)strcspn (word + 2, "="), word + 2);
        *has_value = strchr (word, '=') != NULL;
        return options_find (&TABLE, name);
    }
    while (*++word && (!found || found->kind == OPTION_FLAG)) {
        const option_letter *letter = LETTERS;
        while (letter->letter && letter->letter != *word)
            letter++;
        if (!letter->letter)
            return NULL;
        found = options_find (&TABLE, letter->name);
    }
    *has_value = *word != '\0';
    return found;
}

bool settings_are_among (char **argv, const option_table *others, bool *is_all)
{
    bool are_among = false, has_value;
    char **word = argv + 1;
    for (const option_entry *entry;
         *word && **word == '-' && (entry = entry_of (*word, &has_value));) {
        are_among = are_among || !options_find (others, entry->name);
        word += 1 + (entry->kind != OPTION_FLAG && !has_value && word[1]);
    }
    *is_all = !*word;
    return are_among;
}

bool settings_are_of_call (const struct settings *read, char **argv, int first)
{
    static const char *const names[] = {"--shared", "-n",        "-N",     "--max-args", "--join",
                                        "--key",    "--cluster", "--need", "--env",      NULL};
    for (int i = 1; i < first - 1; i++) {
        const char *const *name = names;
        while (*name && strncmp (argv[i], *name, strlen (*name)))
            name++;
        if (!*name)
            return false;
        i += !argv[i][strlen (*name)]; /* its value is the next word */
    }
    return read->shared && !read->take;
}
