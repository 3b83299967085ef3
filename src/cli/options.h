/* One table of options for a tool: parsing (getopt_long), strict checking, --help and --version. */
#ifndef PXI_CLI_OPTIONS_H
#define PXI_CLI_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    LIST_MAX = 64,           /* values of one repeatable option, */
    ADDRESS_LIST_MAX = 4096, /* unless they are an ADDRESS: a list may name every host */
};

/* NULL-ended, as the library wants its lists. Values point into argv, or are strings of config.h. */
typedef struct list_option {
    const char *items[ADDRESS_LIST_MAX + 1];
    uint32_t n;
} list_option;

typedef enum option_kind {
    OPTION_FLAG,   /* bool */
    OPTION_NUMBER, /* uint64_t, between low and high */
    OPTION_REAL,   /* double, between low and high */
    OPTION_MEMORY, /* uint64_t, bytes between low and high: 500M, 4G; without a unit in MiB */
    OPTION_TEXT,   /* const char * */
    OPTION_CHOICE, /* const char *: one of the words of `argument`, which | separates */
    OPTION_LIST,   /* list_option: may be given several times */
} option_kind;

typedef struct option_entry {
    const char *name; /* without the dashes */
    option_kind kind;
    size_t offset;        /* in the settings structure */
    const char *argument; /* as help shows it; NULL for flags */
    const char *text;     /* what it does, one or several lines separated by \n */
    double low, high;     /* of numbers; both included */
} option_entry;

/* The members of an entry, as {FLAG ("quiet", AT (quiet), "print no progress")}. */
#define FLAG(name, at, text) name, OPTION_FLAG, at, NULL, text, 0, 0
#define TEXT(name, at, argument, text) name, OPTION_TEXT, at, argument, text, 0, 0
#define CHOICE(name, at, words, text) name, OPTION_CHOICE, at, words, text, 0, 0
#define LIST(name, at, argument, text) name, OPTION_LIST, at, argument, text, 0, 0
#define NUMBER(name, at, argument, low, high, text)                                                \
    name, OPTION_NUMBER, at, argument, text, low, high
#define REAL(name, at, argument, low, high, text) name, OPTION_REAL, at, argument, text, low, high
#define MEMORY(name, at, argument, low, high, text)                                                \
    name, OPTION_MEMORY, at, argument, text, low, high

/* Entries of several tools. First of all that talk to peers. */
#define KEY_ENTRY(at)                                                                              \
    {                                                                                              \
        TEXT ("key", at, "FILE",                                                                   \
              "key file of the cluster, made by 'peerd --new-key'. It authenticates peers and "    \
              "encrypts their traffic")                                                            \
    }
#define TRANSPORT_ENTRY(at)                                                                        \
    {                                                                                              \
        CHOICE ("transport", at, "streams|zeromq",                                                 \
                "how peers exchange messages: streams (the default) uses TLS and Unix sockets; "   \
                "zeromq uses only ZeroMQ, and is slower")                                          \
    }
/* Hosts that are started for one run (cli/logins.h). `at` is the offset of a struct login_options. */
#define LOGIN_ENTRIES(at)                                                                          \
    {LIST ("sshlogin", (at) + offsetof (struct login_options, hosts), "HOSTS",                     \
           "run on these ssh logins, such as alice@lab1,4/lab2 (4/ means four slots). The hosts "  \
           "need nothing installed. The local host is used only if the list contains ':' "         \
           "(repeatable)")},                                                                       \
        {LIST ("sshloginfile", (at) + offsetof (struct login_options, files), "FILE",              \
               "read ssh logins from FILE, one per line (repeatable)")},                           \
    {                                                                                              \
        TEXT ("launcher", (at) + offsetof (struct login_options, launcher), "COMMAND",             \
              "use COMMAND in place of ssh, such as 'docker exec -i {}'; {} is the host")          \
    }
/* The limits of a peer. */
#define SIZE_ENTRIES(input_at, result_at)                                                          \
    {NUMBER ("input-mib", input_at, "MIB", 1, 1024,                                                \
             "maximum size of a task's input; default 64")},                                       \
    {                                                                                              \
        NUMBER ("result-mib", result_at, "MIB", 1, 1024,                                           \
                "maximum size of a task's result; default 64")                                     \
    }
#define STACK_ENTRY(at)                                                                            \
    {                                                                                              \
        NUMBER ("stack-kib", at, "KIB", 16, 1048576,                                               \
                "stack size of each task; default 8192, or less under a memory limit. Only the "   \
                "pages that a task touches use memory")                                            \
    }
/* Files that go with a program. */
#define FILES_ENTRIES(with_at, also_at)                                                            \
    {LIST ("with", with_at, "FILE",                                                                \
           "ship FILE to remote hosts with the program: a shared library, or data that tasks "     \
           "read (repeatable)")},                                                                  \
    {                                                                                              \
        LIST ("also", also_at, "FILE",                                                             \
              "also ship FILE, a build of the same program for another CPU architecture "          \
              "(repeatable)")                                                                      \
    }
/* Results of shared tasks, which a peer keeps. */
enum { RESULTS_MIB = 64 }; /* before the options are read */
#define RESULTS_ENTRIES(memory_at, folder_at, disk_at)                                             \
    {NUMBER ("results-mib", memory_at, "MIB", 0, 1 << 20,                                          \
             "size of the in-memory cache of memoized results; default 64, 0 disables it")},       \
        {TEXT ("keep-results", folder_at, "DIR",                                                   \
               "store memoized results in DIR and reuse them in later runs")},                     \
    {                                                                                              \
        NUMBER ("keep-results-mib", disk_at, "MIB", 1, 1 << 24,                                    \
                "maximum size of the directory named by --keep-results; default 1024")             \
    }
#define DATA_ENTRY(at)                                                                             \
    {                                                                                              \
        NUMBER ("data-mib", at, "MIB", 1, 1 << 20,                                                 \
                "memory limit for resident results (those kept on the peer that computed them); "  \
                "the excess is moved to disk; default 1024")                                       \
    }
#define DEVICES_ENTRY(at, fallback)                                                                \
    {                                                                                              \
        TEXT ("devices", at, "LIST",                                                               \
              "OpenCL devices for data-parallel tasks: all, none, or a list of device numbers "    \
              "and substrings of device names, such as 0,geforce; default " fallback)              \
    }

/* A short form, as -k for --keep-order. */
typedef struct option_letter {
    char letter;
    const char *name;
} option_letter;

/* Options that --help lists under one heading. */
typedef struct option_group {
    const char *heading;
    const char *names; /* separated by blanks */
} option_group;

typedef struct option_table {
    const char *program, *usage, *purpose; /* usage without the program's name */
    /* -h, --help, --help=json (reference.h) and --version are always there */
    const option_entry *entries;
    size_t n_entries;
    /* Each is a line "# What it does" and lines of commands, of at most 78 columns. The man page has them too. */
    const char *examples;
    const option_group
        *groups;              /* the last one has no heading; options in no group are listed last */
    const char *main_options; /* names of the options that -h lists, separated by blanks */
    const struct option_table *first_form; /* another use of the tool, which help explains first */
    const char *epilogue;                  /* of --help: notes and exit codes; may be NULL */
    const option_letter *letters; /* the last one has none; NULL = there are no short forms */
    int lost;                     /* exit code if standard output cannot be written; 0 = 1 */
} option_table;

typedef enum options_end {
    OPTIONS_RUN,   /* go on */
    OPTIONS_SHOWN, /* --help or --version was printed: exit 0 */
    OPTIONS_WRONG, /* said on standard error: exit 2 */
} options_end;

/* Fill `settings`; *first = index of the first argument that is no option (options end there when
 * `stop_at_first`; otherwise they may come anywhere). */
options_end options_parse (const option_table *table, int argc, char **argv, bool stop_at_first,
                           void *settings, int *first);
/* One value, as from a configuration file. False: `why` (size bytes) says what is wrong. */
bool options_set (const option_entry *entry, void *settings, const char *value, char *why,
                  size_t size);
const option_entry *options_find (const option_table *table, const char *name);

#endif
