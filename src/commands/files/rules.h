/* The inside of an export policy: rules by canonical path. Private to this directory. */
#ifndef PXI_COMMANDS_FILES_RULES_H
#define PXI_COMMANDS_FILES_RULES_H

#include "commands/files/facts.h"
#include "commands/host/paths.h"
#include "commands/host/variables.h"

enum {
    /* For a path and all below it. */
    RULE_NEVER = 1 << 0,
    RULE_SOFTWARE = 1 << 1, /* readable, even in a hidden entry of $HOME */
    RULE_FROZEN = 1 << 2,   /* not writable, even in the project */
    RULE_PROJECT = 1 << 3,
    RULE_NAMED = 1 << 4,
    RULE_WITH = 1 << 5,
    RULE_CACHE = 1 << 6,
    /* For the path alone. */
    RULE_HOME = 1 << 7,
    RULE_PINNED = 1 << 8, /* renaming or replacing it would move a rule away from its files */
    RULE_LISTS = 1 << 9,
    RULE_TAKES_NEW = 1 << 10, /* names that are not hidden */
    RULE_TEMPORARY = 1 << 11, /* takes any new name */
    RULE_CREATES = 1 << 12,   /* a missing directory on the way to a named path */
    RULE_STEM = 1 << 13,      /* files whose names begin like this one count as named */
    RULE_SERVED = 1 << 14,
    RULE_INPUT = 1 << 15,
    RULE_EXAMINED = 1 << 16,  /* as a software prefix */
    RULE_BASE = 1 << 17,      /* such as ~/.config: its entries belong to different applications */
    RULE_READ_STEM = 1 << 18, /* files whose names begin like this one count as arguments */
    RULE_HAS_STEMS = 1 << 19, /* the directory of such a file */
    RULE_EXACT =
        1 << 20, /* the user has spelled this path out, so it is listed even if it is a secret */
    RULE_LISTS_PRIVATE = 1 << 29, /* RULE_LISTS holds even in a hidden entry of $HOME */
    RULE_WRITE_STEM = 1 << 30, /* files with this name plus a suffix count as saved for writing */
    /* For a path and all below it, again. */
    RULE_ARGUMENT = 1 << 21, /* of a call: readable, unless it is private */
    RULE_LISTED = 1 << 22,   /* readable, even in a hidden entry of $HOME, except for secrets */
    RULE_LISTED_WRITE = 1 << 23,
    RULE_SETTINGS = 1 << 24, /* each listed file is examined for credentials */
    RULE_SAVED = 1 << 25,    /* the rule is the user's own */
    RULE_DISPOSABLE = 1 << 26,
    RULE_SECRET = 1 << 27,  /* lists do not export it */
    RULE_PRIVATE = 1 << 28, /* only --with of this path, or of one below it, exports anything */
};

/* RULE_LISTS for a path and all below it. The value does not fit an enum. */
#define RULE_LISTS_ALL (UINT32_C (1) << 31)

/* Patterns for file names in the default list, in the order of their list_kind. */
typedef enum pattern_list {
    PATTERNS_SECRET,
    PATTERNS_EXAMINED,
    PATTERNS_EXAMINED_SAVED,
    PATTERN_LISTS
} pattern_list;

struct exports {
    const exports *job; /* itself for a job */
    table rules;        /* of uint32_t. Each ancestor of a key is a key, too */
    table named, programs;
    bool failed;           /* out of memory */
    const exports *narrow; /* from which exports_widen () has made this one; else NULL */
    const char *reach;

    /* Only in a job. */
    char *directory, *project, *home, *temporary;
    variables environment;
    text secrets; /* file_state of each file that is never exported under any name */
    text links;   /* listed paths that lead through symbolic links, each with a NUL byte */
    text patterns[PATTERN_LISTS];
    char *saved_path, *saved_fault; /* the saved list, and why it cannot be read; NULL = it can */
    file_state saved_state;
    table *lookups; /* lookups.c's own, only while the lists are applied; else NULL */
    uid_t user;
    gid_t group;
    bool is_compiler, has_options, may_lend;
    _Atomic bool is_lending;         /* see lending.h */
    struct temporaries *temporaries; /* that requests have created; it has its own lock */
    table examined;                  /* facts.c's own, under its lock */
    /* A worker may have planted the links and files that are newer, so those never widen the policy. */
    int64_t start_ns;
    uint64_t device; /* of the directory */
};

enum {
    ALLOWS_READ = 1 << 0,
    ALLOWS_WRITE = 1 << 1,
    ALLOWS_CREATE = 1 << 2,    /* of this name, if it is missing */
    ALLOWS_NEW_NAMES = 1 << 3, /* in this directory */
    IS_NEVER = 1 << 4,
    IS_BARRED = 1 << 5, /* not writable, even in a directory that the command has made */
    IS_IN_GIT = 1 << 6,
    IS_CACHE = 1 << 7,
    IS_DISPOSABLE = 1 << 8, /* always with IS_BARRED */
    IS_SECRET = 1 << 9,     /* no list exports it */
    IS_LISTED = 1 << 10,    /* only a list exports it */
    IS_SETTINGS = 1 << 11,  /* not readable if it contains credentials, or is too large to tell */
    IS_EXAMINED = 1 << 12,  /* the same, but a large file is taken for data */
    IS_PRIVATE = 1 << 13,   /* by a line of the saved list */
    IS_REACHED = 1 << 14,   /* by exports_widen () */
    IS_LENT = 1 << 15,      /* only lending exports it */
    IS_SOFTWARE = 1 << 16,  /* as FILE_IS_SOFTWARE */
};

/* Names that begin with this, or with a dot and this, hold the redo records and the staged files of commits. */
#define RULES_REDO "peerexec-redo"

/* exports.c */

/* Return true for such a name. It is neither exported nor listed. */
bool rules_is_redo (const char *name);
/* Return true if a file has changed since the job's start. */
bool rules_is_new (const exports *of, const char *path, const file_state *state);
/* Return the ALLOWS_ and IS_ flags of a canonical path, whose file has `mode`. */
uint32_t rules_judge (const exports *of, const char *path, mode_t mode);
/* Return the RULE_ flags of exactly this path. */
uint32_t rules_at (const exports *of, const char *path);
void rules_add (exports *to, const char *path, uint32_t rules);
bool rules_is_secret (const exports *of, const file_state *state);
/* Return true for a directory that only --with exports: /, $HOME, its ancestors, and sticky directories. */
bool rules_is_too_wide (const exports *of, const char *path);
/* Write the repository around a canonical directory, or else the directory. "" = that is too wide. */
void rules_find_project (const exports *of, const char *directory, char project[PATH_MAX]);
/* Return true if a canonical path lies below a directory of the system that is served. */
bool rules_is_below_served (const exports *of, const char *path);
/* Return the value of one of the user's variables; NULL = it is not set. */
const char *rules_variable (const exports *of, const char *name);

/* Return true if `path` is `directory` or lies below it. Both are canonical. */
bool path_is_within (const char *path, const char *directory);

/* The resolution of a spelled path, as by realpath (), but its end may be missing. */
typedef struct way {
    char path[PATH_MAX];     /* canonical, as far as it has come */
    char rest[2 * PATH_MAX]; /* the components that are left */
    file_state state;        /* of `path` */
    int n_links;
    bool follows_new_links; /* also those that are newer than the job */
    bool is_lost;           /* too long, a loop, or a link that is not followed */
} way;

void way_begin (way *made, const exports *of, const char *spelled);
/* Go to the next component, which may be a symbolic link. Return false at the end, or if the way is lost. */
bool way_next (way *on, const exports *of);
/* Go to the end. Return false if the way is lost. */
bool way_resolve (way *made, const exports *of, const char *spelled);

/* lookups.c: return the state of a canonical path, without following its last component. */
file_state lookups_state (const exports *job, const char *path);

/* mentions.c: add rules for the programs that words name, and for a command also for the paths. */
void mentions_add_words (exports *to, const char *const *words);
/* `by` is one of NAMED_BY_. */
void mentions_add_paths (exports *to, const char *const *paths, uint32_t by);
/* Add the paths among the arguments of calls. */
void mentions_add_arguments (exports *to, const char *const *paths);
/* Add the inputs of a compiler: see exports_new_for_compiler (). */
void mentions_add_served (exports *to, const char *const *paths);

/* prefixes.c: add rules for the software that the user's environment names, or that one program needs. */
void prefixes_add_environment (exports *job);
void prefixes_add_program (exports *to, const char *word);

/* listed.c: add the rules of the default list, the saved list and --read. */
void listed_add_all (exports *job, const char *const *reads);
/* Let commands write the companions of a file, such as its lock, journal or temporary copy. */
void listed_add_companions (exports *to, const char *path, mode_t mode);
/* If a word of a command is pytest, keep its temporary directories on the worker. */
void listed_add_pytest (exports *command, const char *word);
bool listed_matches (const exports *of, pattern_list which, const char *name);

/* lending.c: apply the rules for system settings to a verdict of rules_judge (). */
uint32_t lending_judge (const exports *of, const char *path, uint32_t verdict);
/* Lend the path in /var/lib to which a symbolic link of the lent software leads, as those of aspell do. */
void lending_follow (const exports *of, const char *link, const char *target);
/* Return true for a file or a listing of the system that not every user may read, unless the user has exported it. */
bool lending_withholds (const exports *of, const char *path, uint32_t verdict);

/* credentials.c: return true if a line of a settings file, or of a repository's .git/config, has credentials. */
enum { CREDENTIALS_BYTES_MAX = 1 << 16 /* larger files are not examined */ };
bool credentials_are_in_line (const char *line);
bool credentials_are_in_git_line (const char *line);
/* The same with more caution: a word such as "token", or a string that looks random, is enough. */
bool credentials_may_be_in_settings (const char *line);

#endif
