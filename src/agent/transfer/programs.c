/* No file of another peer is opened in this process: an executor loads it and tells which tasks it has. Until then
 * nothing but its path and its digest is known.
 *
 * Two builds of a program have different digests, and are different programs. A program that nothing has used for a
 * while may be forgotten: its file stays on the disk. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/blob.h"
#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/deaths.h"
#include "agent/process/executors.h"
#include "agent/process/process.h"
#include "agent/process/processes.h"
#include "agent/state.h"
#include "agent/transfer/state.h"
#include "agent/transfer/transfer.h"
#include "base/assert.h"
#include "base/descriptor.h"
#include "base/file.h"
#include "module/bundle.h"
#include "module/files.h"
#include "module/told.h"

enum { BROUGHT_MAX = PXI_PEER_MODULES_MAX }; /* programs whose tasks are known */

typedef struct pxi_brought {
    pxi_list in_programs;
    pxi_module *module; /* has no tasks until an executor has told them */
    bool is_own;        /* in the configuration of this peer: is not forgotten for lack of room */
    bool is_rejected;   /* its table was not taken: the next request for the program starts anew */
    int lock;           /* keeps its file from eviction; -1 = none */
} pxi_brought;

static void brought_free (pxi_programs *programs, pxi_brought *brought)
{
    pxi_list_remove (&brought->in_programs);
    programs->n_brought--;
    pxi_module_free (&brought->module);
    pxi_descriptor_close (brought->lock);
    free (brought);
}

static void forget_given (pxi_programs *programs)
{
    for (uint32_t i = 0; i < PXI_PROGRAMS_GIVEN; i++) {
        pxi_bytes_release (programs->given[i].bytes);
        programs->given[i].bytes = NULL;
    }
}

void pxi_programs_fini (pxi_programs *programs)
{
    for (pxi_list *link; (link = pxi_list_first (&programs->brought));)
        brought_free (programs, PXI_LIST_ENTRY (link, pxi_brought, in_programs));
    for (uint32_t i = 0; i < PXI_BRINGS_MAX; i++)
        pxi_coming_drop (&programs->coming[i]);
    forget_given (programs);
}

/* A peer without a cache still says that it takes programs, so that it is asked, and can name the true cause. */
void pxi_programs_open (pxi_agent *agent)
{
    char why[PX_WHY_SIZE] = "", root[PATH_MAX];
    if (pxi_cache_open (&agent->travel->programs.cache, PXI_CACHE_PROGRAMS, why) != PX_OK) {
        pxi_log (&agent->log, PX_LOG_WARNING, "program",
                 "%s; this peer cannot receive programs from other peers, and runs only the "
                 "modules that it has loaded itself",
                 why);
        return;
    }
    pxi_cache_root (&agent->travel->programs.cache, root);
    pxi_cache_limit_of (root, 0, why);
    if (*why)
        pxi_log (&agent->log, PX_LOG_WARNING, "cache", "%s; the setting is ignored", why);
}

/* ---- what is here ---------------------------------------------------------------------------- */

static pxi_brought *find_brought (const pxi_programs *programs, uint64_t key)
{
    return PXI_LIST_FIND (pxi_brought, brought, in_programs, &programs->brought,
                          brought->module->key == key && !brought->is_rejected);
}

const pxi_module *pxi_programs_find (const pxi_agent *agent, uint64_t key)
{
    const pxi_module *own = pxi_registry_find_key (agent->registry, key);
    const pxi_brought *brought = own ? NULL : find_brought (&agent->travel->programs, key);
    return brought && brought->module->n_tasks ? brought->module : own;
}

const pxi_module *pxi_programs_next (const pxi_agent *agent, const pxi_module *at, bool own)
{
    bool passed = !at;
    PXI_LIST_EACH_OF (const pxi_brought, brought, in_programs, &agent->travel->programs.brought) {
        if (passed && (own ? brought->is_own : brought->module->n_tasks))
            return brought->module;
        passed |= brought->module == at;
    }
    return NULL;
}

static bool is_used (const pxi_agent *agent, const pxi_module *module)
{
    return PXI_LIST_FIND (const pxi_agent_job, at, in_agent, &agent->all_jobs,
                          at->module == module) ||
           PXI_LIST_FIND (const pxi_agent_executor, at, in_agent, &agent->all_executors,
                          at->module == module) ||
           PXI_LIST_FIND (const pxi_agent_process, at, in_agent, &agent->all_processes,
                          at->client->module == module);
}

static void forget (pxi_agent *agent, pxi_brought *brought)
{
    const pxi_module *module = brought->module;
    bool was_here = module->n_tasks != 0;
    pxi_event gone = {.kind = PXI_EV_MODULE_GONE, .module = module->key};
    pxi_deaths_forget (agent->deaths, module);
    brought_free (&agent->travel->programs, brought);
    if (was_here)
        pxi_agent_step (agent, &gone);
}

/* Forget programs that could not be run. If there are still too many, forget the oldest unused ones. */
static void make_room (pxi_agent *agent)
{
    pxi_programs *programs = &agent->travel->programs;
    PXI_LIST_EACH_OF_SAFE (pxi_brought, brought, in_programs, &programs->brought) {
        pxi_module *module = brought->module;
        if (brought->is_own || (module->n_tasks && programs->n_brought < BROUGHT_MAX) ||
            is_used (agent, module))
            continue;
        forget (agent, brought);
    }
}

/* ---- this peer's own ------------------------------------------------------------------------- */

void pxi_programs_add (pxi_agent *agent, uint64_t key, pxi_module **module_p)
{
    pxi_programs *programs = &agent->travel->programs;
    pxi_brought *brought = find_brought (programs, key);
    if (!brought && *module_p && (brought = calloc (1, sizeof *brought))) {
        brought->module = *module_p;
        brought->lock = -1;
        *module_p = NULL;
        pxi_list_add_last (&programs->brought, &brought->in_programs);
        programs->n_brought++;
    }
    if (brought)
        brought->is_own = true;
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MODULE, .module = key});
}

bool pxi_programs_is_used (const pxi_agent *agent, uint64_t key)
{
    const pxi_module *module = pxi_programs_find (agent, key);
    return module && is_used (agent, module);
}

void pxi_programs_forget (pxi_agent *agent, uint64_t key)
{
    pxi_brought *brought = find_brought (&agent->travel->programs, key);
    if (brought)
        forget (agent, brought);
    else
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MODULE_GONE, .module = key});
}

/* ---- taking ---------------------------------------------------------------------------------- */

static void cannot (pxi_agent *agent, uint64_t key, const char *why)
{
    pxi_log (&agent->log, PX_LOG_WARNING, "program", "%s", why);
    pxi_reasons_note (agent, agent->id, key, pxi_reason_of (PX_REASON_OTHER, why));
    pxi_agent_step (
        agent,
        &(pxi_event){.kind = PXI_EV_MODULE, .module = key, .flag = true, .err = PX_ENOMODULE});
}

/* Hide the path. The user of tasks may not be allowed to look into our folders, so executors open the file by our
 * descriptor. */
static void hide_path (pxi_module *module)
{
    module->file.path = "";
}

static pxi_brought *brought_new (pxi_programs *programs, const char *path, const pxi_digest *digest,
                                 char *why)
{
    pxi_brought *brought = calloc (1, sizeof *brought);
    if (!brought || pxi_module_told (NULL, 0, path, digest, &brought->module, why) != PX_OK) {
        free (brought);
        return NULL;
    }
    brought->lock = pxi_cache_use (path);
    hide_path (brought->module);
    pxi_list_add_last (&programs->brought, &brought->in_programs);
    programs->n_brought++;
    return brought;
}

/* Start an executor, which tells its tasks and then waits for the first job. The core hears whether it can be run. */
static void begin_executor (pxi_agent *agent, const char *path, const pxi_digest *digest)
{
    char why[PX_WHY_SIZE] = "out of memory";
    uint64_t key = pxi_digest_key (digest);
    make_room (agent);
    pxi_brought *brought = brought_new (&agent->travel->programs, path, digest, why);
    if (!brought) {
        cannot (agent, key, why);
        return;
    }
    const pxi_agent_process *process = pxi_processes_get (agent, brought->module, NULL, why);
    if (!process) /* pxi_processes_get () has told the core */
        pxi_log (&agent->log, PX_LOG_WARNING, "program", "%s", why);
}

/* A program whose bundle an errand unpacks. */
typedef struct unpacked {
    pxi_list in_programs;
    pxi_digest digest;
    pxi_files *files; /* open until the executor has opened them, so that nobody removes them */
    int lock;         /* of the bundle, for the same reason */
} unpacked;

static void unpacked_free (void *dropped)
{
    unpacked *done = dropped;
    pxi_list_remove (&done->in_programs);
    pxi_files_free (&done->files);
    pxi_descriptor_close (done->lock);
    free (done);
}

/* If this fails, begin_executor () fails in the same way, and says why. */
static void unpack (pxi_errand *errand)
{
    unpacked *program = errand->data;
    if (pxi_files_unpack (errand->path, &program->files, NULL) == PX_ESYSTEM &&
        pxi_cache_make_room (errand->stock, 0))
        pxi_files_unpack (errand->path, &program->files, NULL);
}

static void has_unpacked (pxi_agent *agent, pxi_errand *errand)
{
    const unpacked *program = errand->data;
    begin_executor (agent, errand->path, &program->digest);
}

/* Unpack a bundle while the peer goes on, as copying a large file takes seconds. Return false if no thread can be
 * started for it. */
static bool begin_unpacking (pxi_agent *agent, const char *path, const pxi_digest *digest)
{
    pxi_errand *errand = pxi_errand_new (unpack, has_unpacked);
    unpacked *program = errand ? calloc (1, sizeof *program) : NULL;
    if (!program) {
        free (errand);
        return false;
    }
    program->digest = *digest;
    program->lock = pxi_cache_use (path);
    pxi_list_add_last (&agent->travel->programs.unpacks, &program->in_programs);
    errand->data = program;
    errand->drop = unpacked_free;
    errand->stock = &agent->travel->programs.cache;
    strcpy (errand->path, path);
    return pxi_errands_add (agent, &agent->travel->unpacks, errand);
}

static void begin (pxi_agent *agent, const char *path, const pxi_digest *digest)
{
    if (!pxi_is_bundle (path) || !begin_unpacking (agent, path, digest))
        begin_executor (agent, path, digest);
}

/* Return whether the program is here or about to be. The core may ask again while an executor starts; if it has
 * forgotten the program, it is told again. */
static bool is_known (pxi_agent *agent, uint64_t key)
{
    const pxi_brought *brought = find_brought (&agent->travel->programs, key);
    bool can_run = brought && brought->module->n_tasks;
    bool comes = brought && is_used (agent, brought->module);
    PXI_LIST_EACH_OF (const unpacked, program, in_programs, &agent->travel->programs.unpacks)
        comes |= pxi_digest_key (&program->digest) == key;
    if (can_run)
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_MODULE, .module = key});
    return can_run || comes;
}

/* Return true if the program is this installation's px_command.so, which then need not be fetched. */
static bool begin_installed (pxi_agent *agent, uint64_t key)
{
    const pxi_kept *file = &agent->program.commands;
    pxi_digest *digest = &agent->travel->programs.installed;
    if (!file->path || file->fd < 0 || pxi_kept_is_replaced (file) ||
        (!pxi_digest_key (digest) && pxi_digest_file (file->path, digest) != PX_OK) ||
        pxi_digest_key (digest) != key)
        return false;
    begin_executor (agent, file->path, digest);
    return true;
}

bool pxi_programs_restore (pxi_agent *agent, const pxi_cache *copies, uint64_t key)
{
    char path[PATH_MAX];
    pxi_digest digest;
    if (pxi_programs_find (agent, key) || is_known (agent, key))
        return true;
    if (!pxi_cache_find (copies, key, path, &digest))
        return agent->config.programs == PX_PROGRAMS_ANY && begin_installed (agent, key);
    begin (agent, path, &digest);
    return true;
}

/* Return the place of a program whose parts arrive; a free place if it is a new one; NULL = there is no room. */
static pxi_coming **place_of (pxi_programs *programs, uint64_t key)
{
    pxi_coming **place = NULL;
    for (uint32_t i = 0; i < PXI_BRINGS_MAX; i++) {
        if (programs->coming[i] && pxi_coming_key (programs->coming[i]) == key)
            return &programs->coming[i];
        place = programs->coming[i] ? place : &programs->coming[i];
    }
    return place;
}

/* Begin the file before looking for a complete one, which another peer may have made just before. */
bool pxi_programs_near (pxi_agent *agent, const pxi_part_message *bring)
{
    char path[PATH_MAX], why[PX_WHY_SIZE];
    pxi_digest digest;
    uint64_t key = bring->module, others_bytes = 0;
    pxi_coming **place = place_of (&agent->travel->programs, key);
    if (!place || *place)
        return false;
    if (bring->offset)
        return true; /* the first part was asked for just before, with the same answer */
    if (is_known (agent, key) || begin_installed (agent, key))
        return true;
    if (!agent->travel->programs.cache.folder[0] &&
        pxi_cache_open (&agent->travel->programs.cache, PXI_CACHE_PROGRAMS, why) != PX_OK) {
        cannot (agent, key, why);
        return true;
    }
    px_err err = pxi_coming_new (&agent->travel->programs.cache, key, bring->alone, place,
                                 &others_bytes, why);
    if (pxi_cache_find (&agent->travel->programs.cache, key, path, &digest)) {
        pxi_coming_drop (place);
        begin (agent, path, &digest);
        return true;
    }
    if (err == PX_EAGAIN)
        pxi_agent_step (
            agent,
            &(pxi_event){.kind = PXI_EV_PROGRAM_NEAR, .module = key, .progress = others_bytes});
    else if (err != PX_OK)
        cannot (agent, key, why);
    return err != PX_OK;
}

/* Use a program whose parts are all there. */
static void complete (pxi_agent *agent, pxi_coming **place, const pxi_action *action)
{
    char why[PX_WHY_SIZE], path[PATH_MAX];
    pxi_digest digest;
    px_err err = pxi_coming_end (place, &digest, path, why);
    if (err == PX_EMALFORMED) {
        pxi_log (&agent->log, PX_LOG_WARNING, "program",
                 "%s. If this repeats, check the program's file on peer %s, which sent its last "
                 "part",
                 why, pxi_mail_name (agent, action->peer));
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_PROGRAM_BAD, .module = action->module});
    } else if (err != PX_OK) {
        cannot (agent, action->module, why);
    } else {
        pxi_log (&agent->log, PX_LOG_INFO, "program", "received %llu KiB from peer %s: %s",
                 (unsigned long long)(action->file_bytes / 1024),
                 pxi_mail_name (agent, action->peer), path);
        if (!is_known (agent, action->module))
            begin (agent, path, &digest);
    }
}

/* A bundle takes its size again when it is unpacked. */
static void account (pxi_errand *errand)
{
    pxi_cache_add (errand->stock, 2 * errand->size);
}

/* Only a full disk makes the loop wait for an eviction. */
static px_err admit (pxi_agent *agent, pxi_coming *coming, uint64_t file_bytes, char *why)
{
    px_err err = pxi_coming_fits (file_bytes, why);
    if (err == PX_OK)
        err = pxi_coming_reserve (coming, file_bytes, why);
    pxi_errand *errand = err == PX_OK ? pxi_errand_new (account, NULL) : NULL;
    if (errand) {
        errand->stock = &agent->travel->programs.cache;
        errand->size = file_bytes;
        pxi_errands_add (agent, &agent->travel->errands, errand);
    }
    return err;
}

static px_err write_part (pxi_agent *agent, pxi_coming **place, const pxi_action *action,
                          const pxi_bytes *part, char *why)
{
    px_err err = *place ? PX_OK
                        : pxi_coming_new (&agent->travel->programs.cache, action->module, true,
                                          place, NULL, why);
    if (err == PX_OK && !pxi_coming_is_reserved (*place)) /* parts arrive in any order */
        err = admit (agent, *place, action->file_bytes, why);
    return err == PX_OK ? pxi_coming_add (*place, action->offset, pxi_bytes_data (part),
                                          pxi_bytes_size (part), action->here_bytes, why)
                        : err;
}

void pxi_programs_take (pxi_agent *agent, const pxi_action *action)
{
    char why[PX_WHY_SIZE];
    pxi_coming **place = place_of (&agent->travel->programs, action->module);
    if (pxi_files_heard (agent, action))
        return;
    if (!action->blob) {
        if (place)
            pxi_coming_drop (place);
        return;
    }
    PXI_ASSERT (place); /* the core gets no more programs at once */
    pxi_blob blob = pxi_blobs_take (&agent->blobs, action->blob);
    if (write_part (agent, place, action, blob.second, why) != PX_OK) {
        pxi_coming_drop (place);
        cannot (agent, action->module, why);
    } else if (action->flag) {
        complete (agent, place, action);
    }
    pxi_bytes_release (blob.first);
    pxi_bytes_release (blob.second);
}

void pxi_programs_ready (pxi_agent *agent, const pxi_agent_process *process)
{
    char why[PX_WHY_SIZE];
    const pxi_process *client = process->client;
    pxi_brought *brought = find_brought (&agent->travel->programs, client->module->key);
    if (!brought || brought->module != client->module || brought->module->n_tasks)
        return;
    px_err err = pxi_module_learn (brought->module, client->table, agent->config.refuse, why);
    if (err != PX_OK) {
        brought->is_rejected = true;
        pxi_log (&agent->log, PX_LOG_WARNING, "program", "%s", why);
        pxi_reasons_note (agent, agent->id, brought->module->key,
                          pxi_reason_of (PX_REASON_OTHER, why));
    }
    pxi_event event = {
        .kind = PXI_EV_MODULE, .module = brought->module->key, .flag = err != PX_OK, .err = err};
    pxi_agent_step (agent, &event);
}

/* ---- giving ---------------------------------------------------------------------------------- */

/* Open the file through our descriptor: it may have been built again since this peer began to use it. */
int pxi_programs_open_file (const pxi_module *module)
{
    char path[PXI_KEPT_NAME_SIZE];
    if (module->withheld[0])
        return -1;
    snprintf (path, sizeof path, "/proc/self/fd/%d", module->file.fd);
    return open (module->file.fd >= 0 ? path : module->path, O_RDONLY | O_CLOEXEC);
}

/* Return a part of a program. After the last part nothing stays in memory. */
static pxi_bytes *part_of (pxi_programs *programs, const pxi_part_message *program, int fd)
{
    uint32_t at = program->offset / PXI_PART_BYTES % PXI_PROGRAMS_GIVEN;
    uint64_t left = program->file_bytes - program->offset;
    if (programs->given[at].key != program->module ||
        programs->given[at].offset != program->offset || !programs->given[at].bytes) {
        pxi_bytes_release (programs->given[at].bytes);
        programs->given[at].key = program->module;
        programs->given[at].offset = program->offset;
        programs->given[at].bytes = pxi_file_bytes (
            fd, left < PXI_PART_BYTES ? left : PXI_PART_BYTES, (off_t)program->offset);
    }
    pxi_bytes *bytes = pxi_bytes_acquire (programs->given[at].bytes);
    if (left <= PXI_PART_BYTES)
        forget_given (programs);
    return bytes;
}

pxi_bytes *pxi_programs_give (pxi_agent *agent, pxi_part_message *program)
{
    const pxi_module *module = pxi_programs_find (agent, program->module);
    int fd = module ? pxi_programs_open_file (module) : -1;
    struct stat status;
    program->file_bytes = fd >= 0 && fstat (fd, &status) == 0 ? (uint64_t)status.st_size : 0;
    bool is_there = program->offset < program->file_bytes;
    pxi_bytes *bytes = is_there ? part_of (&agent->travel->programs, program, fd) : NULL;
    if (fd >= 0)
        close (fd);
    return bytes;
}
