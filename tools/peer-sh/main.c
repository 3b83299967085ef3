/* peer-sh: a shell that uses all hosts. Like peer-cc, it is a client of commands/cc/call.h, and links no peer, to start
 * quickly. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/names.h"
#include "commands/cc/make.h"
#include "commands/cc/shell.h"
#include "cli/cluster.h"
#include "cli/output.h"

enum { EXIT_USAGE = 2, EXIT_OTHER = 255 };

struct settings {
    list_option join, with, variables;
    shell_plan plan;
};

#define AT(member) offsetof (struct settings, member)
static const option_entry ENTRIES[] = {
    CALL_ENTRIES (AT (join), AT (plan.cluster.key), AT (plan.cluster.cluster),
                  AT (plan.cluster.transport), AT (plan.cluster.need), AT (plan.cluster.software),
                  AT (plan.cluster.slots)),
    {TEXT ("shell", AT (plan.shell), "SHELL",
           "shell that runs the command, such as bash; default: the SHELL of the makefile, "
           "$PEEREXEC_SHELL, or /bin/sh")},
    {FLAG ("exec", AT (plan.is_program),
           "run PROGRAM directly, without a shell; for use as a wrapper, as in 'meson test "
           "--wrapper'")},
    {LIST ("with", AT (with), "PATH",
           "let remote commands also read and write this file or directory (repeatable)")},
    {LIST ("env", AT (variables), "NAME",
           "send this environment variable even if it looks like a secret (repeatable)")},
};
static const option_table TABLE = {
    .program = "peer-sh",
    .usage = "[OPTION]... [SHELL-OPTION]... {-c COMMAND | SCRIPT | --exec PROGRAM} [ARGUMENT]...",
    .purpose = "Run a shell command on any host of the cluster.\n"
               "Remote hosts need no shared file system. Options such as -e go to the shell.",
    .examples = "# Run the recipes of a Makefile on all hosts of your cluster\n"
                "make -j 64 SHELL=peer-sh\n"
                "# Run one command wherever a slot is free\n"
                "peer-sh -c 'sort big.txt | uniq -c > counts.txt'\n"
                "# Distribute the tests of a Meson project\n"
                "meson test --num-processes 64 --wrapper 'peer-sh --exec'\n",
    .groups = (const option_group[]){{"Running the command", "shell exec with env"},
                                     {"Where commands run", "jobs need software"},
                                     {"Choosing the cluster", "cluster join key transport"},
                                     {NULL, NULL}},
    .main_options = "jobs need with shell",
    .entries = ENTRIES,
    .n_entries = sizeof ENTRIES / sizeof *ENTRIES,
    .letters = (const option_letter[]){{'j', "jobs"}, {0, NULL}},
    .epilogue = "Exit codes: the command's; 2 invalid options; 255 another error.\n",
};

/* Return true for the -S HOST of peer-run. It counts as an option of peer-sh, so that it is rejected with advice. */
static bool names_hosts (char **words)
{
    return !strncmp (*words, "-S", 2) && words[1] &&
           (words[0][2] ? strcmp (*words, "-Sc") != 0 : *words[1] != '-');
}

/* Return the index of the first word that is for the shell. */
static int skip_own_options (int argc, char **argv)
{
    static const char *const of_bash[] = {"--login", "--noprofile", "--norc", "--posix", NULL};
    if (argc == 2 && !strcmp (argv[1], "-h")) /* before a command, it is an option of the shell */
        return argc;
    int i = 1;
    bool names_shell = getenv (MAKE_DEFAULT_SHELL) != NULL; /* which may have an option -S */
    while (i < argc && pxi_names_find (of_bash, argv[i]) < 0) {
        const char *word = argv[i];
        names_shell |= !strncmp (word, "--s", 3);
        if (!strncmp (word, "-j", 2) || (!names_shell && names_hosts (argv + i)))
            i += word[2] ? 1 : 2;
        else if (!strncmp (word, "--", 2) && word[2])
            i += strchr (word, '=') || !strncmp (word, "--exec", strlen (word)) ? 1 : 2;
        else
            break;
    }
    return i < argc ? i : argc;
}

/* A misspelled name would only show as commands that stay on this host. A relative one may be missing in the directory
 * of a recursive make. */
static bool check_with (const list_option *with)
{
    struct stat status;
    for (uint32_t i = 0; i < with->n; i++) {
        const char *path = with->items[i];
        if (*path == '/' && !strpbrk (path, "*?[") && lstat (path, &status) != 0) {
            output_tell ("peer-sh: --with %s: %s\n", path, strerror (errno));
            return false;
        }
    }
    return true;
}

/* make ignores the exit code of a $(shell ...), and would go on with an empty value. */
static int fail (int code)
{
    if (make_is_parent () && make_calls_function ())
        kill (getppid (), SIGTERM);
    return code;
}

int main (int argc, char **argv)
{
    static struct settings settings;
    shell_plan *plan = &settings.plan;
    int first;
    options_end end =
        options_parse (&TABLE, skip_own_options (argc, argv), argv, true, &settings, &first);
    if (end != OPTIONS_RUN)
        return end == OPTIONS_SHOWN ? 0 : fail (EXIT_USAGE);
    first += plan->is_program && first < argc && !strcmp (argv[first], "--");
    if (plan->is_program && first == argc) {
        output_complain ("--exec", "a program must follow, as in peer-sh --exec ./test");
        return fail (EXIT_USAGE);
    }
    /* A $(shell ...) runs locally, and may be what creates the path. */
    if (settings.with.n && !(make_is_parent () && make_calls_function ()) &&
        !check_with (&settings.with))
        return EXIT_USAGE;
    plan->arguments = argv + first;
    plan->with = settings.with.items;
    plan->variables = settings.variables.items;
    plan->cluster.join = settings.join.items;
    int status = shell_run (plan);
    return status < 0 ? fail (EXIT_OTHER) : status;
}
