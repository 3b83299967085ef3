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
    PXI_QUERY_TEMPORARY, /* a path within the temporary directory: one byte, 1 = the file exists */
    PXI_QUERY_FILE,      /* a path, and as `number` 1 if it is only written: pxi_path_facts */
    PXI_QUERY_CONTENT,   /* a path: one byte, 1 = the file has the checksum `number` */
    PXI_QUERY_ENVIRONMENT, /* a name: a pxi_setting_kind as one byte, and the value */
    PXI_QUERY_LOCALE,      /* its name */
    PXI_QUERY_CXX_LOCALE,  /* one byte, 1 = it is the classic one */
    PXI_QUERY_ZONE,        /* the two results of pxi_settings_zone () */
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
    uint64_t heir;         /* to whom `version` and `why` refer */
    char why[PX_WHY_SIZE]; /* they differ; "" = that is not known */
} pxi_task_purity;

/* The files and environment variables that tasks have read. */
typedef struct pxi_changes {
    _Atomic uint32_t version;
    _Atomic bool has_any;
    _Atomic bool has_foreign; /* a result depends on things that only another pool has noted */
    _Atomic bool is_likely;   /* a task has written to a file since the last look */
    pthread_mutex_t lock;     /* protects the rest */
    struct pxi_noted *all;
    pxi_map known;             /* their names */
    bool has_gaps;             /* memory was short */
    _Atomic uint32_t n_strays; /* pxi_n_strays at the last look */
    uint64_t due_ns;           /* of the next look, if they are many */
} pxi_changes;

typedef struct pxi_claim pxi_claim;

/* Under pool->lock. */
typedef struct pxi_purity {
    pxi_trail
        trail; /* at the submitter that of subtasks that leave, else of a run with the latest changes */
    pxi_claim *claim;
    pxi_changes changes;
    _Atomic uint64_t nonce; /* for a locale that has no name; 0 = the locale has one */
    uint64_t first_locale;  /* key of the submitter's, when the job began */
    _Atomic bool is_heir;   /* the pool runs the job's root after a failover */
    uint32_t n_answering;
    bool keeps_any;
    _Atomic bool keeps_all; /* a task has changed the process */
    pxi_map checksums;      /* of files, by their identities */
    pxi_map shared;         /* directories that the submitter was found to share, by their paths */
    /* At a worker. */
    struct pxi_record *record; /* NULL = the job has none */
    _Atomic bool is_unheard;   /* the submitter takes no questions from this host */
    bool has_once, has_marked;
    _Atomic uint32_t zone_changes; /* of the run that has last compared the time zone */
    _Atomic bool has_directory;
    char directory[PATH_MAX]; /* the submitter's, when it was first asked; "" = not known */
    _Atomic bool has_moved, has_locale, has_zone, has_cxx_locale, is_seeded;
    struct pxi_setting *settings; /* the submitter's, as far as tasks have read them */
    pxi_task_purity *tasks;       /* NULL until one is needed */
} pxi_purity;

/* The thread that uses something. */
typedef struct pxi_user {
    pxi_pool *pool;
    px_task *task;  /* NULL = the thread runs no task */
    uint32_t flags; /* of the trail, as are the next two; 0 = the run is not checked */
    uint32_t changes;
    uint64_t heir;
    bool updates; /* it can also read the file that it opens for writing */
    bool is_sure; /* its run still counts if the submitter no longer answers */
} pxi_user;

/* With the lock, unless there is a task. */
static inline pxi_user pxi_user_of (pxi_pool *pool, px_task *task, const pxi_trail *trail)
{
    const bool is_checked = !pool->config.is_submitter && (trail->flags & PXI_TRAIL_CHECKED);
    return (pxi_user){pool,  task, is_checked ? trail->flags : 0, trail->changes, trail->heir,
                      false, false};
}

/* Return whether the submitter cannot run the task. */
static inline bool pxi_user_is_homeless (const pxi_user *user)
{
    return (user->flags & PXI_TRAIL_HOMELESS) || user->heir;
}

/* Return whether the record of the submitter has to stand in for its answers. */
static inline bool pxi_user_is_alone (const pxi_user *user)
{
    const pxi_purity *purity = user->pool->purity;
    return purity->record && (user->heir || (pxi_user_is_homeless (user) && purity->is_unheard));
}

static inline const char *pxi_user_why_alone (const pxi_user *user)
{
    return user->heir ? "the submitter has left" : "the hosts have no cluster key";
}

/* Return whether workers compare the variables of a run's subtasks with those of this pool. */
static inline bool pxi_purity_is_reference (const pxi_pool *pool, const pxi_trail *trail)
{
    return pool->config.is_submitter ||
           (pool->purity->is_heir && trail->heir == pool->config.peer_id);
}

/* With the lock. NULL = out of memory. */
pxi_task_purity *pxi_purity_of_task (pxi_pool *pool, uint32_t task);

/* ---- runs.c ----------------------------------------------------------------------------------- */

/* Ask the submitter about something that people know as `what`. NULL = there is no answer. The run then no longer
 * counts, unless the user is alone or sure, or `what` is NULL and the hosts have no key. */
pxi_bytes *pxi_user_ask (const pxi_user *user, pxi_query question, const void *more, size_t size,
                         const char *what);
/* Refuse the user's run, for a reason such as "it reads ...". An executor process may exit here, so that the task does
 * not go on. Return false. */
bool pxi_user_refuse (const pxi_user *user, const char *format, ...) PX_PRINTF (2, 3);
/* Return whether the run's result can still count. */
bool pxi_user_counts (const pxi_user *user);
/* Keep other jobs from reusing the results of the task and its ancestors. */
void pxi_user_binds (const pxi_user *user);
/* Note that the task may overwrite or remove a file. */
void pxi_user_writes (const pxi_user *user);
/* Keep this process from the jobs of other submitters. */
void pxi_user_marks_process (const pxi_user *user);

/* ---- hooks.c ---------------------------------------------------------------------------------- */

/* Watch the calls of all loaded files, unless that is done. False = some calls cannot be watched. */
bool pxi_hooks_install (void);

/* ---- threads.c -------------------------------------------------------------------------------- */

typedef struct pxi_beginning pxi_beginning;

/* NULL = out of memory. */
pxi_claim *pxi_claim_new (pxi_pool *pool);
/* Wait until no thread uses the pool. */
void pxi_claim_end (pxi_claim *claim);
/* Take the calls of all threads of this process for those of the pool's tasks, until it ends. */
void pxi_claim_all_threads (pxi_pool *pool);
/* Return whether the calling thread works for tasks, or has done so. */
bool pxi_claim_has_thread (void);
/* Set *pool to that of the calling thread, or to NULL. It stays until the result is given to pxi_claim_leave (). */
pxi_claim *pxi_claim_enter (pxi_pool **pool);
void pxi_claim_leave (pxi_claim *claim);
/* Replace the function and argument of a new thread, so that it belongs to the pool, or with NULL to that of the
 * caller. NULL = out of memory. If the thread does not start, give the result to pxi_claim_take_back (). */
pxi_beginning *pxi_claim_pass_on (const pxi_pool *pool, long call[2]);
void pxi_claim_take_back (pxi_beginning *beginning);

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
void pxi_settings_spend_process (void);
void pxi_settings_fini (pxi_pool *pool);
/* Return the answer to a question about a setting of this process. NULL = out of memory. */
pxi_bytes *pxi_settings_answer (pxi_query_kind kind, const char *name);
bool pxi_settings_is_cxx_classic (void);
/* Return a number for the C locale of this process; 0 = it is "C". */
uint64_t pxi_settings_locale_key (void);
/* Let tasks have this process's value of a variable that one sets. `text` is its name, or NAME=VALUE. */
bool pxi_settings_take_over (const pxi_user *user, const char *text);
/* Set *sum to a checksum of the time zone. Return a value for TZ, which may be in `link`. */
const char *pxi_settings_zone (uint64_t *sum, char link[PATH_MAX]);
/* Return an answer that consists of a head and a text. NULL = out of memory. */
pxi_bytes *pxi_settings_join (const void *head, size_t head_size, const char *text);

/* ---- changes.c -------------------------------------------------------------------------------- */

extern _Atomic bool pxi_is_memoizing; /* some pool of this process is, or was */
extern _Atomic bool
    pxi_has_loaded; /* a subtask or thread may have read something into a variable */
extern _Atomic uint32_t pxi_n_strays; /* uses by threads of no known pool, which are not noted */

void pxi_changes_init (pxi_changes *changes, uint64_t seed);
void pxi_changes_fini (pxi_changes *changes);
/* Call these before a task uses something, here or on a worker. */
void pxi_changes_note_file (pxi_pool *pool, const char *path);
void pxi_changes_note_directory (pxi_pool *pool);
void pxi_changes_note_variable (pxi_pool *pool, const char *name);
/* Look for changes, and return pxi_purity_version (). */
uint32_t pxi_changes_look (pxi_pool *pool);

#endif
