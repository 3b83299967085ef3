/* The data that the files of this directory share, and the questions of workers. All hosts are little-endian. */
#ifndef PXI_EXEC_PURITY_STATE_H
#define PXI_EXEC_PURITY_STATE_H

#include <limits.h>

#include "exec/purity/purity.h"
#include "module/variables/variables.h"

/* ---- questions -------------------------------------------------------------------------------- */

/* Each with what follows the question, and with its answer. */
typedef enum pxi_query_kind {
    PXI_QUERY_VARIABLES, /* their description, and void_ns as `number`: a pxi_query_verdict, and a list or reason */
    PXI_QUERY_FILE,        /* a path: pxi_path_facts */
    PXI_QUERY_CONTENT,     /* a path: one byte, 1 = the file has the checksum `number` */
    PXI_QUERY_ENVIRONMENT, /* a name: a pxi_setting_kind as one byte, and the value */
    PXI_QUERY_LOCALE,      /* its name */
    PXI_QUERY_CXX_LOCALE,  /* one byte, 1 = it is the classic one */
    PXI_QUERY_ZONE,        /* pxi_zone_sum (), and a value for TZ */
} pxi_query_kind;

typedef struct pxi_query {
    uint64_t mark; /* PXI_CHECK_MARK */
    uint64_t number;
    uint32_t kind, task;
    uint8_t is_homeless, is_exhausted, is_once;
    char worker[PXI_NAME_SIZE];
} pxi_query;

typedef struct pxi_query_verdict {
    uint32_t verdict, version;
} pxi_query_verdict;

typedef enum pxi_setting_kind {
    PXI_SETTING_UNSET,
    PXI_SETTING_SET,
    PXI_SETTING_SECRET,
} pxi_setting_kind;

/* ---- pools ------------------------------------------------------------------------------------ */

typedef struct pxi_task_purity {
    bool is_kept;          /* at this master */
    uint32_t n_void;       /* runs at this worker since the last one that counted */
    uint64_t void_ns;      /* the longest of them */
    uint32_t version;      /* of the submitter's variables that were found the same; 0 = none */
    uint64_t stamp;        /* of those here at that time */
    char why[PX_WHY_SIZE]; /* they differ; "" = that is not known */
} pxi_task_purity;

/* Under pool->lock. */
typedef struct pxi_purity {
    uint32_t
        flags; /* of the trails of subtasks: at the submitter those that leave, else those that have come */
    uint32_t n_answering;
    bool keeps_any;
    pxi_map checksums; /* of files, by their identities */
    /* At a worker. */
    bool has_once, has_marked, has_moved, sets_environment;
    _Atomic bool has_locale, has_zone, has_cxx_locale, is_seeded;
    struct pxi_setting *settings; /* the submitter's, as far as tasks have read them */
    pxi_task_purity *tasks;       /* NULL until one is needed */
} pxi_purity;

/* The thread that uses something. */
typedef struct pxi_user {
    pxi_pool *pool;
    px_task *task;  /* NULL = a task has started the thread */
    uint32_t flags; /* of the trail; 0 = the run is not checked */
} pxi_user;

static inline bool pxi_user_is_homeless (const pxi_user *user)
{
    return user->flags & PXI_TRAIL_HOMELESS;
}

/* With the lock. NULL = out of memory. */
pxi_task_purity *pxi_purity_of_task (pxi_pool *pool, uint32_t task);

/* ---- runs.c ----------------------------------------------------------------------------------- */

/* Ask the submitter about something that people know as `what`. NULL = there is no answer: unless the user is homeless,
 * its run then no longer counts. */
pxi_bytes *pxi_user_ask (const pxi_user *user, pxi_query question, const void *more, size_t size,
                         const char *what);
/* Refuse the user's run, for a reason such as "it reads ...". An executor process may exit here, so that the task does
 * not go on. Return false. */
bool pxi_user_refuse (const pxi_user *user, const char *format, ...) PX_PRINTF (2, 3);
/* Return whether the run's result can still count. */
bool pxi_user_counts (const pxi_user *user);
/* Keep other jobs from reusing the results of the task and its ancestors. */
void pxi_user_binds (const pxi_user *user);
/* Keep this process from the jobs of other submitters. */
void pxi_user_marks_process (const pxi_user *user);

/* ---- hooks.c ---------------------------------------------------------------------------------- */

/* Watch the calls of all loaded files, unless that is done. False = some calls cannot be watched. */
bool pxi_hooks_install (void);
/* Take the calls of all threads of this process for those of the pool's tasks; NULL = no longer. */
void pxi_hooks_claim_threads (pxi_pool *pool);

/* ---- files.c and settings.c: these return whether the call may be made ------------------------ */

typedef enum pxi_file_access { PXI_FILE_PROBED, PXI_FILE_READ, PXI_FILE_WRITTEN } pxi_file_access;

/* `path` is relative to the open `directory`. If the call has to use another path, that is written to `instead`, which
 * is otherwise empty. `user` has no pool while the program initializes itself. */
bool pxi_files_use (const pxi_user *user, int directory, const char *path, pxi_file_access access,
                    char instead[PATH_MAX]);
bool pxi_files_are_offered (void);
bool pxi_files_connect (const pxi_user *user, const void *address, size_t size);
/* Write the submitter's working directory. */
bool pxi_files_directory (const pxi_user *user, char path[PATH_MAX]);
/* Return the checksum of a regular file; 0 = it cannot be read. */
uint64_t pxi_files_checksum (pxi_pool *pool, const char *path);

/* Set *value to the submitter's value of an environment variable. It stays valid. False = use the own one. */
bool pxi_settings_read (const pxi_user *user, const char *name, char **value);
bool pxi_settings_use_locale (const pxi_user *user);
/* Before a call that chooses a locale by its name, or by the environment if that is "". */
bool pxi_settings_choose_locale (const pxi_user *user, const char *name);
bool pxi_settings_use_cxx_locale (const pxi_user *user);
bool pxi_settings_use_zone (const pxi_user *user);
void pxi_settings_fini (pxi_pool *pool);
/* Return the answer to a question about a setting of this process. NULL = out of memory. */
pxi_bytes *pxi_settings_answer (pxi_query_kind kind, const char *name);
bool pxi_settings_have_locale (void);

#endif
