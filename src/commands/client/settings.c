#include "commands/client/settings.h"

#include <ctype.h>
#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "base/cgroup.h"
#include "base/compat.h"
#include "commands/client/misplaced.h"
#include "commands/client/run.h"
#include "commands/client/saved.h"
#include "commands/input/blocks.h"
#include "cli/cluster.h"
#include "cli/local.h"
#include "cli/output.h"
#include "cli/units.h"

#define NEVER_NS                                                                                   \
    (UINT64_MAX / 4) /* a command's time begins when its host starts it, and that host ends it */

#define TRIES_DEFAULT UINT64_MAX

enum { JOBS_MAX = 1024, WAIT_MS_MAX = 86400000 };
enum { TAKE_DEFAULT = SOURCES_TAKE_MAX + 1 }; /* 1, or with --pipe blocks by size */

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    {LIST ("arg-file", AT (files), "FILE", "read inputs from FILE, one per line, like :::: FILE")},
    {FLAG ("null", AT (from.raw), "inputs are terminated by a NUL byte instead of a newline")},
    {TEXT ("delimiter", AT (delimiter), "CHAR",
           "inputs are terminated by CHAR, such as ' ' or '\\t'")},
    {TEXT ("colsep", AT (separator), "REGEX",
           "split each input at REGEX, such as , or '\\t', into the columns {1}, {2}, ...")},
    {FLAG ("csv", AT (csv),
           "parse inputs as CSV rows with quoted fields; --colsep sets another separator than the "
           "comma")},
    {TEXT ("header", AT (header), ":",
           "use the first input of each source as column names, available as {NAME}")},
    {NUMBER ("max-args", AT (take), "N", 0, SOURCES_TAKE_MAX,
             "pass N inputs to each command; with 0, run once for each input without passing it")},
    {FLAG ("fill", AT (fills),
           "pass as many inputs as fit on a command line; the last inputs are spread over several "
           "commands, so that all slots are used")},
    {FLAG ("multiple", AT (splits),
           "like --fill, but the text around {} is not repeated for each input")},
    {NUMBER ("max-lines", AT (lines), "N", 0, SOURCES_TAKE_MAX,
             "like --max-args, but an input line that ends with a blank continues on the next "
             "line. With --pipe, treat every N lines as one record")},
    {FLAG ("shuf", AT (from.shuffles),
           "read all inputs first, and run the commands in random order")},
    {FLAG ("plus", AT (is_plus),
           "enable more replacement strings, such as {..}, {+.}, {##}, {%.gz} and {/old/new}")},
    {FLAG ("quote", AT (is_quoted),
           "do not warn when shell syntax such as '>' is passed to the program as a literal "
           "argument")},
    {TEXT ("workdir", AT (workdir), "DIR",
           "run each command in DIR, which is created if it is missing; DIR may contain {}")},
    {TEXT ("wd", AT (workdir), "DIR", "the same as --workdir")},
    {NUMBER ("nice", AT (fleet.head.nice), "N", 0, 19, "run commands at niceness N")},
    {FLAG ("link", AT (from.link),
           "take one input from each source at a time instead of all combinations; shorter sources "
           "wrap around")},
    {TEXT ("replace", AT (mark), "TEXT", "use TEXT as the replacement string instead of {}")},
    {FLAG ("no-run-if-empty", AT (not_empty), "skip blank inputs")},
    {TEXT ("jobs", AT (jobs), "N",
           "number of commands to run at once on this host; 50%, +1 and -1 are relative to the "
           "default, the number of CPUs")},
    {TEXT ("max-procs", AT (jobs), "N", "the same as --jobs")},
    {NUMBER ("cpus", AT (fleet.head.cpus), "N", 1, JOBS_MAX,
             "reserve N slots for each command, or all slots of a host that has fewer")},
    {TEXT ("memory", AT (reserved), "SIZE",
           "reserve this much memory for each command, such as 4G")},
    {FLAG ("gpu", AT (fleet.head.needs_gpu),
           "reserve one of the host's GPUs for each command, and name it in CUDA_VISIBLE_DEVICES")},
    {LIST ("branch-number", AT (numbers), "N",
           "run at most N commands at once on remote hosts, in addition to the local ones; 0 runs "
           "all of them locally. For Python calls, FUNCTION=N limits one function (repeatable)")},
    {FLAG ("tune", AT (tunes),
           "search for the best branch number over repeated runs, and save it in a profile")},
    {TEXT ("profile", AT (profile), "PATH",
           "file or directory with branch numbers from peer-tune; default: "
           "$XDG_DATA_HOME/peerexec/profiles")},
    {FLAG ("no-profile", AT (no_profile), "ignore tuning profiles")},
    {FLAG ("no-learn", AT (no_learn),
           "neither measure nor remember the memory and CPUs that commands use; a command then "
           "starts as soon as a slot is free")},
    {FLAG ("not-here", AT (fleet.not_here), "run commands only on remote hosts")},
    LOGIN_ENTRIES (AT (logins)),
    {LIST ("slf", AT (logins.files), "FILE", "the same as --sshloginfile")},
    {LIST ("join", AT (join), "ADDRESS", "address of any peer of the cluster (repeatable)")},
    KEY_ENTRY (AT (fleet.key)),
    CLUSTER_ENTRY (AT (fleet.cluster), "--join, --key or --local"),
    TRANSPORT_ENTRY (AT (fleet.transport)),
    {NUMBER ("local", AT (fleet.n_local), "N", 1, LOCAL_MAX,
             "start N additional peers on this host for this run")},
    {TEXT ("need", AT (fleet.need), "NEED",
           "use only hosts that match this constraint, such as 'memory>=4G gpu=a100'")},
    {FLAG ("same-programs", AT (fleet.head.same_programs),
           "use only hosts whose programs in /usr are identical to the local ones")},
    {TEXT ("software", AT (software), "host|mine",
           "'host' uses the programs and environments installed on each remote host instead of "
           "your own; 'mine' always uses this host's /usr and /etc. A size is accepted, and has no "
           "effect")},
    {FLAG (
        "detach", AT (fleet.head.is_detached),
        "print the job's id and exit; 'peer-run --attach ID' later fetches the output and files")},
    JOB_NAME_ENTRY (AT (fleet.terms)),
    PRIORITY_ENTRY (AT (fleet.terms)),
    AT_ENTRY (AT (fleet.terms)),
    EVERY_ENTRY (AT (fleet.terms)),
    {TEXT ("load", AT (load), "N",
           "do not start commands on a host whose load (number of running threads) is N or more; "
           "100% means one thread for each CPU")},
    {TEXT ("memfree", AT (memory), "SIZE",
           "do not start commands on a host with less free memory than SIZE, such as 2G")},
    {FLAG ("persistent", AT (from.lines),
           "start the program once for each slot; it keeps running, reads each input as a line "
           "from standard input, and prints one line in reply")},
    {FLAG ("server", AT (from.lines), "the same as --persistent")},
    {FLAG ("packets", AT (from.packets),
           "with --persistent: exchange binary messages instead of lines; each message is preceded "
           "by its length, as four big-endian bytes")},
    {TEXT ("spool", AT (spool), "DIR",
           "with --packets: pass large task data as files in DIR; each message starts with the "
           "names of the files that its task needs")},
    {NUMBER ("driver", AT (driver), "FD", 3, INT_MAX,
             "take tasks from another program, such as the Python package, which sends them over "
             "the socket FD in peer-run's driver protocol")},
    {TEXT ("shared", AT (shared), "DIR",
           "DIR is a shared file system that contains the current directory: run commands in "
           "place, and copy no files")},
    {FLAG ("no-shared", AT (fleet.head.ignores_mounts),
           "do not use shared file systems: remote commands get all files by transfer, and see "
           "only the exported ones (see --list-exports)")},
    {FLAG ("copy", AT (fleet.copies),
           "run remote commands in a private directory with copies of the files that they name, "
           "instead of mounting your files on the remote host with FUSE")},
    {FLAG ("isolate", AT (fleet.head.isolates),
           "hide each local command's file changes from the others until it ends, as is done for "
           "remote commands, so that scratch files with the same name do not collide")},
    {LIST ("with", AT (with), "FILE",
           "also let remote commands read and write FILE, a file or directory; replacement strings "
           "such as {} work (repeatable)")},
    {LIST ("read", AT (reads), "FILE",
           "also let remote commands read FILE, a file or directory, except for credentials in it "
           "(repeatable)")},
    {CHOICE ("save-export", AT (saved_kind), "read|write|cache|list|private",
             "add the paths that follow to your export list, and exit; that list says which files "
             "remote hosts may use in all later commands, Python calls and builds")},
    {FLAG ("list-exports", AT (lists_exports),
           "print the default export list and your own (the paths that remote commands may use), "
           "and exit")},
    {LIST ("return", AT (returns), "NAME",
           "copy back only the files that match NAME, such as '{.}.*' (repeatable)")},
    {LIST ("live", AT (live), "NAME",
           "copy back the files that match NAME, such as logs and restart files, while a remote "
           "command is still running (repeatable)")},
    {LIST ("env", AT (environment), "NAME",
           "send this environment variable to remote hosts even if it looks like a secret; _ sends "
           "all (repeatable)")},
    {FLAG ("pipe", AT (pipe),
           "split standard input into blocks of whole lines, and pipe one block to each command")},
    {TEXT ("block", AT (block), "SIZE",
           "block size for --pipe, such as 500k or 10M; default 1M. With -N, a block has N lines")},
    {FLAG ("keep-order", AT (in_order), "print output in input order instead of completion order")},
    {FLAG ("line-buffer", AT (fleet.head.streams),
           "print each line immediately instead of when its command finishes")},
    {FLAG ("lb", AT (fleet.head.streams), "the same as --line-buffer")},
    {FLAG ("linebuffer", AT (fleet.head.streams), "the same as --line-buffer")},
    {FLAG ("ungroup", AT (fleet.head.streams), "the same as --line-buffer")},
    {FLAG ("group", AT (groups), "print the output of each command in one piece (the default)")},
    {FLAG ("tag", AT (tagged), "prefix each line of output with the input and a tab")},
    {TEXT ("tagstring", AT (tag), "TEXT",
           "prefix each line of output with TEXT and a tab; TEXT may contain {}, {/.}, {#}")},
    {TEXT ("results", AT (results), "DIR",
           "save output in DIR/1/INPUT/stdout, stderr and seq instead of printing it")},
    {FLAG ("bar", AT (bar), "show a progress bar on standard error")},
    {FLAG ("eta", AT (eta),
           "show the estimated remaining time and the commands finished by each host")},
    {FLAG ("progress", AT (eta), "the same as --eta")},
    {TEXT ("json", AT (json), "FILE",
           "write a JSON summary of what each host did, or why it was not used; use - for standard "
           "error")},
    {TEXT ("delay", AT (delay), "TIME", "wait at least TIME between the starts of two commands")},
    {NUMBER ("retries", AT (tries), "N", 0, UINT32_MAX,
             "run a failing command up to N times in total; 0 = until it succeeds")},
    {FLAG ("once", AT (fleet.head.once),
           "run each command at most once: it fails instead of being retried if its host is lost")},
    {TEXT ("timeout", AT (timeout), "TIME",
           "kill a command after TIME: 2.5, 90s, 10m, or 300% of the median run time")},
    {TEXT ("termseq", AT (termseq), "LIST",
           "signals used to kill a command, each followed by milliseconds to wait; the default, "
           "TERM,2000, sends TERM, and KILL 2 s later")},
    {TEXT ("halt", AT (halt), "RULE",
           "stop early by a rule such as soon,fail=1 or now,success=3 or soon,fail=10%; 'soon' "
           "lets running commands finish, and 'now' kills them")},
    {TEXT ("halt-on-error", AT (halt), "RULE", "the same as --halt")},
    {TEXT ("joblog", AT (joblog), "FILE",
           "log each finished command to FILE; use - for standard output, or +FILE to append")},
    {FLAG ("resume", AT (resume), "skip the commands that are in the job log")},
    {FLAG ("resume-failed", AT (resume_failed),
           "skip only the commands that succeeded according to the job log")},
    {FLAG ("verbose", AT (verbose), "print each command on standard error when it starts")},
    {FLAG ("print-command", AT (heads), "print each command before its output")},
    {FLAG ("dry-run", AT (dry_run), "print the commands without running them")},
    {FLAG ("dryrun", AT (dry_run), "the same as --dry-run")},
    {TEXT ("tmpdir", AT (tmpdir), "DIR", "directory for local temporary files; default: $TMPDIR")},
    {FLAG ("will-cite", AT (ignored), "ignored, for compatibility with GNU parallel")},
    {FLAG ("no-notice", AT (ignored), "the same as --will-cite")},
    {FLAG ("gnu", AT (ignored), "the same as --will-cite")},
    {FLAG ("citation", AT (cites),
           "for compatibility with GNU parallel: ignored if a command is given; otherwise, say "
           "that there is no citation notice and exit")},
};
static const option_letter LETTERS[] = {
    {'a', "arg-file"},        {'0', "null"},          {'d', "delimiter"}, {'C', "colsep"},
    {'n', "max-args"},        {'N', "max-args"},      {'j', "jobs"},      {'P', "jobs"},
    {'r', "no-run-if-empty"}, {'k', "keep-order"},    {'t', "verbose"},   {'X', "fill"},
    {'I', "replace"},         {'v', "print-command"}, {'m', "multiple"},  {'L', "max-lines"},
    {'q', "quote"},           {'u', "ungroup"},       {'S', "sshlogin"},  {0, NULL}};

const option_table commands_options = {
    .program = "peer-run",
    .usage = "[OPTION]... -- COMMAND [::: INPUT...] [:::: FILE...]",
    .purpose =
        "Run a command for each input, in parallel on all hosts of the cluster.\n"
        "Without ::: or ::::, each line of standard input is an input. In the command, {} is the "
        "input,\n"
        "{.} the input without its extension, {/} its base name, and {#} its sequence number.",
    .examples = "# Compress each log file, on whichever host is free\n"
                "peer-run -- gzip -9 {} ::: *.log\n"
                "# Use two ssh logins that have nothing installed, and keep the output in order\n"
                "peer-run -S lab1,lab2 -k -- sha256sum {} ::: *.iso\n"
                "# Run a command for each row of a table\n"
                "peer-run --colsep , -- ./simulate --mass {1} --speed {2} :::: runs.csv\n"
                "# Skip the commands that an earlier, interrupted run has finished\n"
                "peer-run --joblog jobs.log --resume -- ./convert {} {.}.png ::: *.svg\n",
    .groups =
        (const option_group[]){
            {"Inputs", "arg-file null delimiter colsep csv header max-args max-lines fill multiple "
                       "link shuf no-run-if-empty pipe block"},
            {"The command line", "replace plus quote workdir wd dry-run dryrun"},
            {"Resources", "jobs max-procs cpus memory gpu nice load memfree delay"},
            {"Tuning", "branch-number tune profile no-profile no-learn"},
            {"Choosing hosts",
             "cluster join key transport sshlogin sshloginfile launcher slf local not-here need"},
            {"Files and environment", "with read return live env save-export list-exports shared "
                                      "no-shared copy isolate software same-programs tmpdir"},
            {"Output", "keep-order tag tagstring line-buffer lb linebuffer ungroup group results "
                       "print-command verbose"},
            {"Progress and logs", "bar eta progress json joblog resume resume-failed"},
            {"Failures", "retries once timeout termseq halt halt-on-error"},
            {"Detached and scheduled jobs", "detach job-name priority at every"},
            {"Persistent workers", "persistent server packets spool driver"},
            {"Compatibility with GNU parallel", "will-cite no-notice gnu citation"},
            {NULL, NULL}},
    .main_options = "jobs keep-order bar memory retries joblog dry-run tag",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .letters = LETTERS,
    .epilogue = "Exit codes: 0 all commands succeeded; 1 to 100 the number of failed commands; 101 "
                "more than 100\n"
                "failed; 255 another error.\n",
    .lost = 255,
};

/* False: an option of --pipe is wrong, and that was said. */
static bool read_blocks (struct settings *settings)
{
    bool has_lines = settings->lines != TAKE_DEFAULT;
    settings->from.record_lines = has_lines ? settings->lines : 0;
    if (has_lines && !settings->pipe && settings->take == TAKE_DEFAULT)
        settings->take = settings->lines;
    bool is_counted = settings->is_counted = settings->take != TAKE_DEFAULT;
    settings->fills |= settings->splits;
    if (settings->pipe) {
        settings->from.block_size = BLOCKS_SIZE;
        settings->from.block_lines = is_counted ? settings->take : 0;
    }
    if (!is_counted)
        settings->take = settings->fills ? SOURCES_TAKE_MAX : 1;
    settings->fleet.head.repeats = settings->take > 1 && !settings->splits;
    if (settings->fills &&
        (settings->pipe || settings->from.lines || settings->separator || settings->csv))
        return output_complain (settings->splits ? "-m" : "-X",
                                "cannot be combined with --pipe, --persistent, --colsep or --csv");
    if (settings->from.shuffles && (settings->pipe || settings->from.packets))
        return output_complain ("--shuf", "cannot be combined with --pipe or --packets");
    if (settings->block && !settings->pipe)
        return output_complain ("--block", "needs --pipe");
    if (settings->pipe && (settings->from.raw || settings->from.lines))
        return output_complain ("--pipe", "cannot be combined with -0 or --persistent");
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
           output_complain ("--delimiter", "expected one character, \\n, \\t or \\0");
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
           output_complain ("--jobs", "expected a number from 1 to 1024, or a value relative to "
                                      "the number of CPUs, such as 50%, +1 or -1");
}

static bool read_header (const struct settings *settings)
{
    if (settings->header && strcmp (settings->header, ":"))
        return output_complain ("--header", "the only supported value is ':', which uses the first "
                                            "input of each source as column names");
    return !settings->header || !(settings->pipe || settings->from.lines) ||
           output_complain ("--header", "cannot be combined with --pipe or --persistent");
}

static bool read_host (struct settings *settings)
{
    if (settings->load && !units_read_load (settings->load, &settings->fleet.head.limits.load,
                                            &settings->fleet.head.limits.load_percent))
        return output_complain (
            "--load",
            "expected a number of threads, such as 4, or a percentage of the CPUs, such as 100%");
    if (settings->memory &&
        !units_read_size (settings->memory, &settings->fleet.head.limits.memory))
        return output_complain ("--memfree", UNITS_SIZE_WANTED);
    uint64_t ignored;
    const char *software = settings->software ? settings->software : "0";
    settings->uses_hosts_software = !strcmp (software, "host");
    fleet_plan *plan = &settings->fleet;
    plan->lends = !strcmp (software, "mine");
    if (plan->lends &&
        (plan->head.is_detached || plan->copies || settings->shared || plan->head.same_programs))
        return output_complain ("--software mine",
                                "cannot be combined with --detach, --copy, --shared or "
                                "--same-programs, whose commands use the software of their hosts");
    return settings->uses_hosts_software || plan->lends || units_read_size (software, &ignored) ||
           output_complain ("--software", "expected the word 'host' or 'mine'");
}

/* Hosts with less memory than one command needs run none. */
static bool read_reserved (struct settings *settings)
{
    fleet_plan *plan = &settings->fleet;
    if (!settings->driver && (settings->reserved || plan->head.cpus) && settings->from.lines)
        return output_complain (
            "--persistent",
            "cannot be combined with --cpus or --memory: use -j to limit the number of workers");
    if (!settings->reserved)
        return true;
    if (!units_read_size (settings->reserved, &plan->head.memory) || !plan->head.memory)
        return output_complain ("--memory", UNITS_SIZE_WANTED);
    if (plan->head.memory < PX_MIB &&
        !settings->reserved[strspn (settings->reserved, "0123456789.")])
        output_tell ("peer-run: warning: --memory %s has no unit, so it means bytes; for more, "
                     "write %sM or %sG\n",
                     settings->reserved, settings->reserved, settings->reserved);
    /* A size in a constraint has at most six digits. */
    const unsigned long long mib = ((plan->head.memory - 1) >> 20) + 1, most = 999999;
    if (mib >> 10 > most)
        return output_complain ("--memory", "the size is too large: the limit is 999999G");
    int size = snprintf (settings->need, sizeof settings->need, "%s%smemory>=%llu%c",
                         plan->need ? plan->need : "", plan->need ? " " : "",
                         mib > most ? mib >> 10 : mib, mib > most ? 'G' : 'M');
    plan->need = settings->need;
    return size < (int)sizeof settings->need ||
           output_complain ("--need", "the constraint is too long: shorten it");
}

/* Read a signal, as TERM, SIGTERM or 15; 0 = it is none. */
static uint32_t read_signal (const char *name, size_t size)
{
    size_t prefix = size > 3 && !strncasecmp (name, "SIG", 3) ? 3 : 0;
    for (int number = 1; number < SIGRTMIN; number++) {
        char digits[16];
        const char *known = pxi_signal_name (number);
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
    return output_complain ("--termseq", "expected up to 8 signals, each followed by milliseconds "
                                         "to wait, such as INT,500,TERM,10000");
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
        return output_complain (
            "--csv", "needs --colsep to be one character, and cannot be combined with --pipe");
    if (settings->mark && !*settings->mark)
        return output_complain ("-I", "expected a replacement string, such as -I XX");
    if (settings->workdir && !strcmp (settings->workdir, "..."))
        return output_complain ("--workdir",
                                "the directory '...' of GNU parallel is not supported: name a "
                                "directory for each command, such as 'tmp/{#}'");
    if (settings->groups || settings->results)
        settings->fleet.head.streams = false;
    if (!settings->tmpdir)
        return true;
    if (stat (settings->tmpdir, &status) != 0 || !S_ISDIR (status.st_mode) ||
        access (settings->tmpdir, W_OK) != 0)
        return output_complain ("--tmpdir", "expected an existing directory that you can write to");
    char *path = realpath (settings->tmpdir, NULL);
    bool is_set = path && setenv ("TMPDIR", path, 1) == 0;
    free (path);
    return is_set || output_complain ("--tmpdir", strerror (errno));
}

static bool check_driver (const struct settings *of)
{
    if (!of->driver)
        return true;
    if (of->fleet.head.is_detached || of->pipe || of->take != 1 || of->separator || of->csv ||
        of->header || of->results || of->resume || of->resume_failed || of->dry_run)
        return output_complain ("--driver", "does not work with --detach, --dry-run, --results, "
                                            "--resume, or options that split or group inputs");
    return isfdtype ((int)of->driver, S_IFSOCK) == 1 ||
           output_complain ("--driver", "this descriptor is not an open socket");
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
        return output_complain ("--resume", "needs --joblog FILE or --results DIR");
    if (mode == JOBLOG_RESUME_FAILED && !settings->joblog)
        return output_complain ("--resume-failed", "needs --joblog FILE");
    if (is_printed && settings->appends)
        return output_complain (
            "--joblog",
            "a job log on standard output cannot be appended to or resumed: name a file");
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
        return output_complain ("--timeout", UNITS_TIME_WANTED
                                ", or a percentage of the median run time, such as 200%");
    char fault[PX_WHY_SIZE];
    if (settings->fleet.need && !pxi_need_check (settings->fleet.need, fault))
        return output_complain ("--need", fault);
    if (settings->from.packets && !settings->from.lines)
        return output_complain ("--packets", "needs --persistent");
    if (settings->from.packets &&
        (settings->from.raw || settings->take != 1 || settings->tag || settings->results))
        return output_complain (
            "--packets",
            "cannot be combined with -0, -n, --tag or --results, because packets are binary");
    if (settings->spool && (!settings->from.packets || settings->fleet.head.is_detached))
        return output_complain (
            "--spool", "needs --persistent and --packets, and cannot be combined with --detach");
    if (settings->spool && !realpath (settings->spool, settings->spool_path))
        return output_complain (settings->spool, strerror (errno));
    if (login_options_are_given (&settings->logins) &&
        (settings->join.n || settings->fleet.key || settings->fleet.cluster ||
         settings->fleet.n_local))
        return output_complain ("-S",
                                "cannot be combined with --join, --key, --cluster or --local");
    if (login_options_are_given (&settings->logins) && settings->fleet.head.is_detached)
        return output_complain ("--detach", "cannot be combined with -S, whose peers exit with "
                                            "this process: start them with 'peer-up --ssh HOSTS'");
    if (settings->fleet.n_local && settings->join.n)
        return output_complain ("--local", "cannot be combined with --join");
    if (settings->fleet.n_local && settings->fleet.head.is_detached)
        return output_complain (
            "--detach", "cannot be combined with --local, whose peers exit with this process");
    if (settings->fleet.head.is_detached && settings->fleet.head.once)
        return output_complain ("--detach", "cannot be combined with --once: a peer that takes "
                                            "over the job cannot know which commands have started");
    if (settings->live.n && (settings->fleet.head.is_detached || settings->fleet.copies))
        return output_complain ("--live", "does not work with --detach, --every or --copy, which "
                                          "return files only when a command has ended");
    if (settings->no_profile && (settings->tunes || settings->profile))
        return output_complain ("--no-profile", "cannot be combined with --tune or --profile");
    if (settings->fleet.head.is_detached && (settings->tunes || settings->profile))
        return output_complain ("--detach",
                                "cannot be combined with --tune or --profile: use --branch-number");
    if (settings->profile && !settings->tunes && access (settings->profile, R_OK) != 0)
        return output_complain (settings->profile, strerror (errno));
    if (settings->fleet.terms.at && !settings->fleet.head.is_detached)
        return output_complain ("--at", "a start time needs --detach or --every");
    return terms_read (&settings->fleet.terms, false);
}

options_end settings_read (int argc, char **argv, struct settings *read, control_limits *limits,
                           joblog **log, int *first)
{
    bool is_attached = read->is_attached;
    *read = (struct settings){.take = TAKE_DEFAULT,
                              .lines = TAKE_DEFAULT,
                              .tries = TRIES_DEFAULT,
                              .is_attached = is_attached};
    options_end parsed = options_parse (&commands_options, argc, argv, true, read, first);
    read->tag = read->tagged && !read->tag ? "{}" : read->tag;
    read->has_need = read->fleet.need != NULL;
    read->fleet.head.learns = !read->no_learn;
    if (is_attached)
        read->fleet.terms.at = read->fleet.terms.every = NULL;
    read->fleet.head.is_detached |= read->fleet.terms.every != NULL;
    read->fleet.head.is_detached &= !is_attached;
    if (parsed != OPTIONS_RUN)
        return parsed;
    if (read->saved_kind)
        return saved_add (read->saved_kind, argv + *first) ? OPTIONS_SHOWN : OPTIONS_WRONG;
    if (read->lists_exports)
        return saved_print () ? OPTIONS_SHOWN : OPTIONS_WRONG;
    if (read->cites && *first == argc && !is_attached) {
        puts ("peer-run has no citation notice.");
        return OPTIONS_SHOWN;
    }
    read->repeats_unasked = read->take != TAKE_DEFAULT && read->take > 1 &&
                            read->lines == TAKE_DEFAULT && !read->fills && !read->splits &&
                            !read->pipe;
    for (int i = 1; i < *first; i++) /* -N is the same option as -n */
        read->repeats_unasked &= argv[i][0] != '-' || argv[i][1] == '-' || !strchr (argv[i], 'N');
    bool all_right = read_jobs (read) && read_header (read) && read_delimiter (read) &&
                     read_blocks (read) && read_host (read) && read_reserved (read) &&
                     read_termseq (read) && read_texts (read) && is_right (read, limits) &&
                     check_driver (read) && saved_check (read->reads.items, is_attached) &&
                     (is_attached || misplaced_check (&commands_options, read, argv, *first)) &&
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
        return options_find (&commands_options, name);
    }
    while (*++word && (!found || found->kind == OPTION_FLAG)) {
        const option_letter *letter = LETTERS;
        while (letter->letter && letter->letter != *word)
            letter++;
        if (!letter->letter)
            return NULL;
        found = options_find (&commands_options, letter->name);
    }
    *has_value = *word != '\0';
    return found;
}

char **settings_skip_options (char **argv)
{
    bool has_value;
    char **word = argv + 1;
    for (const option_entry *entry;
         *word && **word == '-' && (entry = entry_of (*word, &has_value));)
        word += 1 + (entry->kind != OPTION_FLAG && !has_value && word[1]);
    return word;
}

bool settings_are_among (char **argv, const option_table *others, bool *is_all)
{
    bool are_among = false, has_operands = false, has_value;
    char **word = argv + 1;
    for (const option_entry *entry;
         *word && **word == '-' && (entry = entry_of (*word, &has_value));) {
        are_among = are_among || !options_find (others, entry->name);
        has_operands |= entry->offset == AT (saved_kind);
        word += 1 + (entry->kind != OPTION_FLAG && !has_value && word[1]);
    }
    *is_all = !*word || has_operands || !strcmp (*word, "-h") || !strcmp (*word, "--help");
    return are_among;
}

bool settings_are_of_call (const struct settings *read, char **argv, int first)
{
    static const char *const names[] = {"--shared", "-n",          "-N",        "--max-args",
                                        "--join",   "--key",       "--cluster", "--need",
                                        "--env",    "--transport", NULL};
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
