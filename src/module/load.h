/* A module in this process: where its tasks are, and the digest that says which code they are. Made from a shared
 * object or from the px_module_def of the program itself; never changes after that, so any thread may read it. */
#ifndef PXI_MODULE_LOAD_H
#define PXI_MODULE_LOAD_H

#include <pthread.h>

#include <peerexec/call.h>
#include <peerexec/cost.h>
#include <peerexec/device.h>
#include <peerexec/peer.h>

#include "base/child.h"
#include "base/digest.h"
#include "base/list.h"
#include "base/map.h"
#include "module/image.h"

typedef struct pxi_files pxi_files;
struct px_question;

enum { PXI_TASKS_MAX = 4096 }; /* of one module: far over what people write, bounds the tables */

#define PXI_LOOP_MODULE "px-loop" /* the name of the module of parallel loops */

enum { PXI_LIBRARIES_TEXT_SIZE = 100 };

/* Roots that wait to run with the memory of their submitter (exec/call.c). */
typedef struct pxi_local_roots {
    pthread_mutex_t lock;
    pthread_cond_t returned;
    pxi_list waiting;
} pxi_local_roots;

typedef struct pxi_module {
    const char *name, *version; /* in the module's own image */
    char *path;                 /* absolute; of the program itself when compiled in */
    pxi_digest digest;          /* of that file */
    /* of the file that other peers get: a bundle, if files travel with it */
    pxi_digest given;
    uint64_t key;    /* what messages carry: pxi_digest_key () of the latter */
    void *image;     /* of dlopen (); NULL when compiled in */
    bool is_first;   /* nobody in this process had loaded image before */
    bool is_program; /* its file is an executable: only its px_main () can make an executor of it */
    bool is_implicit; /* px_start () has made it, because the program has no PX_MODULE () */
    bool is_internal; /* it runs parallel loops or commands, which have their own rules */
    bool is_told;     /* by an executor (module/told.h): there are names only, and no functions */
    char interface[PXI_INTERFACE_SIZE]; /* of one that is told; "" = none */
    char *table;                        /* the text that was told; NULL = none */
    void *kernels;                      /* range_of points into, if it was told; NULL = none */
    pxi_kept file;    /* that other peers get, and that executors start from if it came alone */
    pxi_files *files; /* that came with it; NULL = none. Then `file` is a bundle */
    char libraries[PXI_LIBRARIES_TEXT_SIZE]; /* names of its private libraries, for messages */
    /* the reason why no bundle with these libraries exists, so that no peer may fetch `file`; "" = none */
    char withheld[PX_WHY_SIZE];
    /* Tasks in the order of their names: the order in the file is the compiler's whim. The index is
     * what messages carry, beside the digest. The arrays are as pxi_executor_config wants them. */
    uint32_t n_tasks;
    const char **task_names;
    const void **task_functions;
    const void **task_calls; /* what runs each: in C++, a function that catches its exceptions */
    /* Returns what the C++ runtime keeps for the calling thread (pxi_own); NULL = the module has no C++. */
    px_exceptions_fn *exceptions;
    const px_range_def **range_of; /* of each task; NULL = it is not data-parallel */
    const px_cost_def **cost_of;   /* of each task; NULL = it declares nothing */
    const px_reuse_def **reuse_of; /* of each task; NULL = its results are not shared */
    uint32_t n_shared;             /* tasks whose results are */
    const px_call_def **call_of;   /* of each task; NULL = it is no call (peerexec/call.h) */
    uint32_t n_calls;
    bool is_origin; /* this process has read the files of its kernels for the bundle, */
    _Atomic bool has_new_sources;        /* and they have changed since (device/source.h) */
    pxi_local_roots *roots;              /* NULL = it is not loaded in this process */
    struct pxi_places *places;           /* of each call; NULL = as for `roots` */
    pxi_map by_function;                 /* address -> index */
    const px_global_def *const *globals; /* variables whose values travel: module/values.h */
    size_t n_globals, values_size;
    struct pxi_variables
        *variables; /* that its tasks use; NULL = it is internal, or not loaded here */
    /* These are only for the module of parallel loops, which is a part of the library. */
    bool is_builtin;
    char builtin_name[PX_NAME_SIZE_MAX + 1];
    struct pxi_master *master; /* snapshot/master.h; NULL = this peer has submitted no loop */
    /* Receives the questions of its jobs instead of the application, in the loop's thread. False: it is refused.
     * It sets *is_fetching to 1 if the attempts of that peer now wait for data, and to 0 if they no longer do. */
    bool (*take_question) (struct px_question *question, uint64_t peer, int *is_fetching);
} pxi_module;

/* Return whether there is a module, and it has a task. */
bool pxi_module_has_tasks (const px_module_def *def);
/* Load a shared object. `why` as for pxi_fail ().
 * PX_ENOMODULE no such file, not a shared object, or no module in it; PX_EABI; PX_ENOTASK none in
 * it; PX_EDUPLICATE; PX_EINVAL a name; PX_ETOOBIG; PX_ESYSTEM; PX_ENOMEM. */
px_err pxi_module_load (const char *path, pxi_module **module_p, char *why);
/* The module of the program, or of a shared object that is loaded already. Errors as above. */
px_err pxi_module_compiled_in (const px_module_def *def, pxi_module **module_p, char *why);
/* Either of them, by `path` if `def` is NULL, where another process knows the file: the module has no digest. */
px_err pxi_module_known (const px_module_def *def, const char *path, pxi_module **module_p,
                         char *why);
/* A module of the library, for which other peers get the shared object in `file`. The caller sets module->file. */
px_err pxi_module_builtin (const px_module_def *def, const void *file, size_t file_size,
                           pxi_module **module_p, char *why);
/* For module/told.c. An empty module, and room for the names and functions of `n_tasks` tasks; NULL, false: out of
 * memory. pxi_module_free () frees both. */
pxi_module *pxi_module_new (void);
bool pxi_module_make_room (pxi_module *module, size_t n_tasks);
/* Unloads: none of its tasks may be running. */
void pxi_module_free (pxi_module **module_p);
/* Other peers are to get the bundle that `files` were unpacked from, and that has this digest. Takes the files. */
void pxi_module_bundle (pxi_module *module, const pxi_digest *digest, pxi_files *files);

/* Index of a task; -1 where the module has no such task. */
int32_t pxi_module_task (const pxi_module *module, const char *name);
int32_t pxi_module_task_at (const pxi_module *module, const void *function);

/* Names of modules and tasks: letters, digits, '_' and '-', up to PX_NAME_SIZE_MAX of them. */
bool pxi_name_is_valid (const char *name);

#endif
