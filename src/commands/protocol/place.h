/* Where commands start, and with which environment and files. peer-run tells it once for all commands, and each host
 * reads it.
 *
 * Commands can start in the directory of peer-run, on every host. But the same path can lead to different directories
 * on different hosts. So peer-run leaves a file with a random name there, the mark, and a host that does not see it
 * runs no commands. If all peers are on one host, the numbers of device and inode are enough.
 *
 * Without that, a command runs in place only on the host of peer-run, and elsewhere in a virtual root. */
#ifndef PXI_COMMANDS_PROTOCOL_PLACE_H
#define PXI_COMMANDS_PROTOCOL_PLACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <peerexec/peer.h>

struct text; /* commands/support/text.h */

enum { PLACE_LIMITS = 7, PLACE_GROUPS_MAX = 32 };
extern const int place_resources[PLACE_LIMITS]; /* whose soft limits travel */

/* The identity of a host. Network namespaces are hosts, and so are containers. */
typedef struct place_host {
    char boot[40]; /* random, of the kernel's start; "" = not known */
    uint64_t network, processes;
    uint64_t mounts, user; /* these may differ within a host */
} place_host;

/* The process of peer-run. */
typedef struct place_process {
    place_host host;
    uint64_t pid; /* 0 = it does not stay */
    uint64_t group, umask, limits[PLACE_LIMITS];
    uint64_t device, inode; /* of the folder, if there is no mark */
    uint64_t home_inode;    /* of the user's home directory */
    uint64_t n_groups;      /* supplementary ones; above the maximum, they are not listed */
    uint32_t groups[PLACE_GROUPS_MAX];
} place_process;

typedef struct command_place {
    place_process from;
    const char *folder;    /* "" = that of the executor */
    const char *mark;      /* path of a file; "" = there is none */
    const char *home;      /* the directory of peer-run, if other hosts lack it; else "" */
    const char *user_home; /* $HOME; "" = none */
    const char *path;      /* folders that come before those of a host's PATH */
    /* the time zone: its name, or "", and its rule as POSIX has it, for hosts that lack the name */
    const char *zone, *zone_rule;
    const char *spool;              /* --spool, as an absolute path; "" = none */
    const char *workdir;            /* --workdir, as of template_text (); "" = none */
    const char *shell;              /* for what /bin/sh does not know; "" = none */
    const char *const *environment; /* "NAME=VALUE", or "NAME" if it is not set; NULL last */
    const char *user, *group;       /* their lines of /etc/passwd and /etc/group; "" = none */
    const char *const *ambient;     /* the user's further variables, but no secrets; NULL last */
    const char *const *returns;     /* --return, as of template_text (); NULL last */
    const char *const *live;        /* --live, in the same form */
    const char *const *programs;    /* that commands need; NULL last */
    const char *const *versions;    /* for each program, as of program_version () */
    const char *const *locales;     /* that commands need; NULL last */
    const char *const *software;    /* directories that each host has for itself; NULL last */
    const char *files;              /* of all commands, as facts (commands/protocol/records.h) */
    size_t files_size;
} command_place;

/* Add the place to what is told. */
void place_add (struct text *to, const command_place *added);
/* Read it again. Its texts are those of `bytes`. False: something is missing, or there is no memory. */
bool place_read (const char *bytes, size_t size, command_place *read);
/* The parts of a place that a release has written. Later releases have only added parts at the end of each. */
typedef struct place_layout {
    size_t process_size, n_texts, n_lists;
} place_layout;
/* Like place_read (), for a stored place. The parts that it lacks are zeros and NULL. */
bool place_read_as (const char *bytes, size_t size, const place_layout *layout,
                    command_place *read);
void place_free (command_place *of);

void place_host_read (place_host *read);
/* Return true if both are one host. */
bool place_host_is (const place_host *one, const place_host *other);
/* Return true if the folder is the one that is meant. If not, `why` is for people. */
bool place_is_here (const command_place *of, char why[PX_WHY_SIZE]);
/* Return true if this host has the locale. */
bool place_has_locale (const char *name);
/* Read the POSIX rule of a time zone, which is the last line of its file. False: it has none. */
bool place_read_zone_rule (const char *path, char *rule, size_t size);

#endif
