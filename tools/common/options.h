/* One table of options for a tool: parsing (getopt_long), strict checking, --help and --version. */
#ifndef TOOLS_COMMON_OPTIONS_H
#define TOOLS_COMMON_OPTIONS_H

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
              "the cluster's key file ('peerd --new-key FILE' makes one):\nonly its holders can "  \
              "take part, and TCP is encrypted")                                                   \
    }
/* The limits of a peer. */
#define SIZE_ENTRIES(input_at, result_at)                                                          \
    {NUMBER ("input-mib", input_at, "MIB", 1, 1024, "largest input of a task; default 64")},       \
    {                                                                                              \
        NUMBER ("result-mib", result_at, "MIB", 1, 1024,                                           \
                "largest result; default 64. Peers with lower limits get no larger ones")          \
    }
#define STACK_ENTRY(at)                                                                            \
    {                                                                                              \
        NUMBER ("stack-kib", at, "KIB", 16, 1048576,                                               \
                "stack of a task, of which it costs what it touches; default 8192,\nor less if "   \
                "limits on memory demand it")                                                      \
    }
/* Files that go with a program. */
#define FILES_ENTRIES(with_at, also_at)                                                            \
    {LIST ("with", with_at, "FILE",                                                                \
           "FILE travels with the program to other hosts: a library, or data\nthat tasks open by " \
           "px_task_file (); may be given several times")},                                        \
    {                                                                                              \
        LIST ("also", also_at, "FILE",                                                             \
              "the same program built for another kind of processor; may be\ngiven for several")   \
    }
/* Results of shared tasks, which a peer keeps. */
enum { RESULTS_MIB = 64 }; /* before the options are read */
#define RESULTS_ENTRIES(memory_at, folder_at, disk_at)                                             \
    {NUMBER ("results-mib", memory_at, "MIB", 0, 1 << 20,                                          \
             "memory for results of shared tasks; default 64, 0 = none")},                         \
        {TEXT ("keep-results", folder_at, "DIR",                                                   \
               "keep results of shared tasks in DIR, for later runs")},                            \
    {                                                                                              \
        NUMBER ("keep-results-mib", disk_at, "MIB", 1, 1 << 24,                                    \
                "largest size of that DIR; default 1024")                                          \
    }
#define DATA_ENTRY(at)                                                                             \
    {                                                                                              \
        NUMBER (                                                                                   \
            "data-mib", at, "MIB", 1, 1 << 20,                                                     \
            "memory for results that stay on this host; further ones go to\ndisk; default 1024")   \
    }
#define DEVICES_ENTRY(at, fallback)                                                                \
    {                                                                                              \
        TEXT ("devices", at, "LIST",                                                               \
              "OpenCL devices for data-parallel tasks: all, none, or some,\nby numbers and parts " \
              "of names, as 0,geforce; default " fallback)                                         \
    }

/* A short form, as -k for --keep-order. */
typedef struct option_letter {
    char letter;
    const char *name;
} option_letter;

typedef struct option_table {
    const char *program, *usage, *purpose; /* usage without the program's name */
    /* --help, --help=json (reference.h) and --version are always there */
    const option_entry *entries;
    size_t n_entries;
    const char *epilogue;         /* of --help: exit codes, examples; may be NULL */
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
