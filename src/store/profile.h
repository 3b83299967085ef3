/* Profiles: what a program's branch numbers came out as on a cluster, as text that people read and edit.
 *
 * A file is ZPL (base/zpl.h), with sections indented by four spaces. Whatever is not understood is an error with its
 * line. No globals; any thread. */
#ifndef PXI_STORE_PROFILE_H
#define PXI_STORE_PROFILE_H

#include <stdbool.h>

#include <peerexec/job.h>

#include "base/digest.h"

enum {
    PXI_PROFILE_POINTS_MAX = 64,
    PXI_PROFILE_CLASSES_MAX = 16,
    PXI_PROFILE_TEXT_MAX = 255, /* bytes of one value */
    PXI_PROFILE_RUNS_MAX = 1000000,
    PXI_PROFILE_SIZE_MAX = 65536,
    PXI_PROFILES_MAX = 4096, /* files of a directory that are looked at */
    PXI_PROFILE_PATH_MAX = 4096,
};

/* How far most peers are: on this host by their addresses, others by the median round trip. */
typedef enum pxi_link_kind {
    PXI_LINK_NONE, /* no other peer */
    PXI_LINK_HOST,
    PXI_LINK_LAN,   /* below 2 ms */
    PXI_LINK_METRO, /* below 20 ms */
    PXI_LINK_WAN,
    PXI_LINKS
} pxi_link_kind;

/* Peers of one kind: other than the one that submits. */
typedef struct pxi_profile_class {
    uint32_t peers, slots;
    char device[PX_NAME_SIZE_MAX + 1]; /* "cpu", "opencl": beside its slots */
    pxi_link_kind link;
    uint32_t speed_percent; /* of their slots, on an average: 100 = as those here; 0 = not known */
} pxi_profile_class;

/* The identity of a cluster: its hosts and their slots. Speeds and round trips change with the load, so they only
 * describe it. */
typedef struct pxi_fingerprint {
    uint32_t slots_here; /* of the submitting peer */
    pxi_link_kind link;
    uint32_t n_classes;
    pxi_profile_class classes[PXI_PROFILE_CLASSES_MAX]; /* most slots first */
    uint64_t
        hosts; /* hash of the names of the other hosts; 0 = unknown, as in profiles before 0.5 */
} pxi_fingerprint;

typedef struct pxi_profile_point {
    char name[PX_POINT_SIZE_MAX + 1];
    uint32_t number, standard; /* standard: in force without the profile */
    bool grain;                /* no branch point, but a number that the program asks for */
} pxi_profile_point;

typedef struct pxi_profile {
    char date[PXI_PROFILE_TEXT_MAX + 1]; /* ISO 8601, UTC */
    char module[PX_NAME_SIZE_MAX + 1];
    char task[2 * (PX_NAME_SIZE_MAX + 1)]; /* full name; "MODULE.*" = all jobs of a program */
    char argument[PXI_PROFILE_TEXT_MAX + 1];
    char digest[2 * PXI_DIGEST_SIZE + 1]; /* of the module's file, in hexadecimal */
    pxi_fingerprint cluster;
    uint32_t n_points;
    pxi_profile_point points[PXI_PROFILE_POINTS_MAX];
    double makespan_s;                /* measured with these numbers */
    double gain, gain_low, gain_high; /* per cent of the standard's makespan saved; 95 % interval */
    uint32_t runs;
} pxi_profile;

/* PX_ECONFIG: `why` says line and reason. */
px_err pxi_profile_parse (const char *text, size_t size, pxi_profile *profile,
                          char why[PX_WHY_SIZE]);
/* As much as fits is written; returns what is needed without the NUL. */
size_t pxi_profile_print (const pxi_profile *profile, char *text, size_t size);
/* PX_ECONFIG, PX_ESYSTEM: `why` says file, line and reason. */
px_err pxi_profile_read (const char *path, pxi_profile *profile, char why[PX_WHY_SIZE]);
/* In one step: a reader sees the old one or the new one. PX_ESYSTEM. */
px_err pxi_profile_write (const char *path, const pxi_profile *profile, char why[PX_WHY_SIZE]);

/* Return whether a peer is part of the cluster: it has slots, and is not the program of another user or job. */
bool pxi_fingerprint_counts (const px_peer_other *other);
void pxi_fingerprint_make (uint32_t slots_here, const px_peer_other *others, size_t n_others,
                           pxi_fingerprint *fingerprint);
/* For people: "2 slots here, 3 peers of 1 slot, links within a host". */
void pxi_fingerprint_text (const pxi_fingerprint *fingerprint, char *text, size_t size);
/* Return the number of other peers, and the sum of their slots. */
uint64_t pxi_fingerprint_peers (const pxi_fingerprint *fingerprint);
uint64_t pxi_fingerprint_slots (const pxi_fingerprint *fingerprint);
bool pxi_fingerprint_same (const pxi_fingerprint *a, const pxi_fingerprint *b);

/* The program and the cluster for which a profile is wanted. */
typedef struct pxi_profile_wanted {
    const char *module, *task; /* task: full name */
    const char *digest;
    pxi_fingerprint cluster;
    const char *program; /* module of the program's first job; NULL = `module` */
} pxi_profile_wanted;

typedef enum pxi_profile_fit {
    PXI_PROFILE_OTHER_PROGRAM, /* not worth a word */
    PXI_PROFILE_OTHER_CLUSTER, /* ignored, with a notice */
    PXI_PROFILE_CHANGED,       /* used, with a warning: code or cluster have changed a little */
    PXI_PROFILE_FITS,
} pxi_profile_fit;

/* `why` (PX_WHY_SIZE) says what is different. */
pxi_profile_fit pxi_profile_fits (const pxi_profile *profile, const pxi_profile_wanted *wanted,
                                  char *why);

typedef struct pxi_profile_file {
    pxi_profile profile;
    char path[PXI_PROFILE_PATH_MAX];
} pxi_profile_file;

typedef struct pxi_profiles {
    pxi_profile_file *files; /* to be freed */
    uint32_t n;
    bool is_file; /* the path named one profile, not a directory */
} pxi_profiles;

typedef void pxi_profile_say_fn (void *context, px_log_level level, const char *text);

/* Read a profile, or a directory of profiles ("*.zpl"). A directory that does not exist is an empty one.
 * With `skip`, what cannot be read is reported to it and left out. Otherwise it is an error: PX_ECONFIG, PX_ESYSTEM,
 * and `why` has the file, the line and the reason. */
px_err pxi_profiles_load (const char *path, pxi_profile_say_fn *skip, void *context,
                          pxi_profiles *profiles, char why[PX_WHY_SIZE]);
/* The same for those profiles of a directory that pxi_profile_name () has named after this module. */
void pxi_profiles_load_named (const char *directory, const char *module, pxi_profile_say_fn *skip,
                              void *context, pxi_profiles *profiles);
/* Return the profile that fits best; NULL = none fits. `say` (may be NULL) receives what is ignored (PX_LOG_NOTICE),
 * has changed (PX_LOG_WARNING) or is used (PX_LOG_INFO). */
const pxi_profile_file *pxi_profiles_choose (const pxi_profiles *profiles,
                                             const pxi_profile_wanted *wanted,
                                             pxi_profile_say_fn *say, void *context);
/* Load and choose in one call. *found false: none fits. */
px_err pxi_profile_find (const char *path, const pxi_profile_wanted *wanted,
                         pxi_profile_say_fn *say, void *context, pxi_profile *profile, bool *found,
                         char why[PX_WHY_SIZE]);

/* Write the user's directory of profiles: $XDG_DATA_HOME/peerexec/profiles, or below ~/.local/share. False: neither
 * variable is set. */
bool pxi_profiles_directory (char path[PXI_PROFILE_PATH_MAX]);
/* Write the path of a new profile in this directory, which is distinct for each task and cluster, whatever
 * its load. False: too long. */
bool pxi_profile_name (const char *directory, const pxi_profile *profile,
                       char path[PXI_PROFILE_PATH_MAX]);
/* Set the profile's date to this Unix time. */
void pxi_profile_date (pxi_profile *profile, uint64_t unix_ns);
/* Return whether any number differs from its default. */
bool pxi_profile_is_tuned (const pxi_profile *profile);
/* Return the entry of a branch point or grain; NULL = the profile has none. */
const pxi_profile_point *pxi_profile_point_of (const pxi_profile *profile, const char *name);

#endif
