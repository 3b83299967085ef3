/* The journal of this peer, and messages that wait for it.
 *
 * A thread of its own writes and syncs, so the loop never waits for a disk. One sync covers all that came during the
 * last one. If no message waits, the thread gathers entries for LAZY_NS first.
 *
 * The programs of roots are copied into the journal's folder: a restarted peer may not have them any more.
 *
 * A large outcome gets a file of its own there (store/outcomes.h), whose mapping then replaces the core's blob.
 *
 * Entries that wait share their bytes with the core, which bounds them. */
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/blob.h"
#include "agent/failover/failover.h"
#include "agent/failover/migration.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/file.h"
#include "base/thread.h"
#include "net/key.h"
#include "store/cache.h"
#include "store/journal.h"
#include "store/ledger.h"
#include "store/outcomes.h"
#include "wire/id.h"

enum { PAUSE_MS = 1 /* between two tries to get memory */ };
enum { INLINE_BYTES = 1 << 20 };
#define LAZY_NS (100 * PXI_MS)
#define REKEY_NS PXI_SECOND /* the loop waits so long until a new key is on disk */

/* An item to write. If it is a root, the file of its program comes with it. */
typedef struct errand {
    pxi_list in_recorder;
    pxi_ledger_item *item;
    bool ends;   /* this item ends a job, so its program may no longer be needed */
    int program; /* -1 = none */
    pxi_digest digest;
    uint64_t outcome;  /* blob of a large outcome; 0 = the item is none */
    pxi_bytes *mapped; /* its file, once that is written; NULL = there is none */
    bool is_left_out;  /* the journal has neither a file nor the bytes of the outcome */
} errand;

/* A message that confirms the first `n_before` entries. */
typedef struct held {
    pxi_list in_recorder;
    pxi_action send;
    uint64_t n_before;
} held;

typedef struct pxi_recorder {
    pxi_agent *agent;
    pxi_journal *journal; /* used by the thread, once that runs */
    pxi_cache programs;
    pthread_t thread;
    bool has_thread;
    bool lacks_program;     /* the last one could not be copied; only the thread uses it */
    atomic_bool is_failing; /* that, or the last sync has failed */
    pxi_list held;          /* messages that wait; only the loop uses this list */
    pxi_list staged;        /* errands of the current step; only the loop uses this list */
    uint64_t n_entries;     /* written so far; only the loop uses it */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under lock. */
    pxi_list errands;
    pxi_list outcomes; /* errands with a large outcome that are done, for the loop */
    uint64_t n_done;   /* entries that are on disk, or that could not be written, as the log says */
    bool is_awaited;   /* a message waits */
    bool closing;
    uint64_t cluster;        /* the id of a new key of the cluster; 0 = none */
    uint64_t synced_cluster; /* the last such id that is on disk */
} pxi_recorder;

/* ---- the thread ------------------------------------------------------------------------------ */

/* Wait for entries or a new key, and take all. Return false if there are none, and the journal is to be closed. */
static bool take_errands (pxi_recorder *recorder, pxi_list *taken, uint64_t *cluster)
{
    pthread_mutex_lock (&recorder->lock);
    while (pxi_list_is_empty (&recorder->errands) && !recorder->cluster && !recorder->closing)
        pthread_cond_wait (&recorder->changed, &recorder->lock);
    uint64_t until_ns = px_deadline_ns (LAZY_NS);
    while (!recorder->is_awaited && !recorder->closing &&
           pxi_wait (&recorder->lock, &recorder->changed, until_ns))
        continue;
    pxi_list_move_all (taken, &recorder->errands);
    recorder->is_awaited = false;
    *cluster = recorder->cluster;
    recorder->cluster = 0;
    pthread_mutex_unlock (&recorder->lock);
    return *cluster || !pxi_list_is_empty (taken);
}

static void keep_program (pxi_recorder *recorder, const errand *todo)
{
    char path[PATH_MAX], why[PX_WHY_SIZE] = "";
    pxi_begun begun;
    recorder->lacks_program &= todo->program < 0;
    if (todo->program < 0 || !recorder->programs.folder[0] ||
        pxi_cache_has (&recorder->programs, &todo->digest))
        return;
    px_err err = pxi_cache_begin (&recorder->programs, &begun, why);
    if (err == PX_OK &&
        !(pxi_file_copy (todo->program, 0, PXI_FILE_REST, begun.fd) && fsync (begun.fd) == 0)) {
        err = pxi_fail (PX_ESYSTEM, why, "%s", strerror (errno));
        pxi_cache_forget (&begun);
    } else if (err == PX_OK) {
        err = pxi_cache_end (&recorder->programs, &begun, &todo->digest, path, why);
    }
    if (err == PX_OK && !pxi_directory_sync (recorder->programs.folder))
        err = pxi_fail (PX_ESYSTEM, why, "%s", strerror (errno));
    recorder->lacks_program = err != PX_OK;
    if (err != PX_OK)
        pxi_log (
            &recorder->agent->log, PX_LOG_WARNING, "journal",
            "%s: cannot store the program of a job, so this peer may be unable to continue the job "
            "after a restart: %s; check that this directory is writable and has free space",
            recorder->programs.folder, why);
}

/* Write a large outcome to its file, and make the item name that file. On failure, an outcome of up to INLINE_BYTES
 * stays in the item, which the journal writes as soon as it can. A larger one could keep the journal from being written
 * at all, so its item then only says that the job is over. */
static void keep_outcome (pxi_recorder *recorder, errand *todo)
{
    const char *folder = recorder->agent->config.journal;
    const pxi_bytes *bytes = todo->item->first;
    pxi_entry entry = pxi_ledger_entry (todo->item);
    todo->mapped = pxi_outcome_file_write (folder, entry.job, bytes);
    if (!todo->mapped && entry.size_bytes <= INLINE_BYTES)
        return;
    if (!todo->mapped)
        pxi_log (&recorder->agent->log, PX_LOG_WARNING, "journal",
                 "%s: the result of a finished job cannot be written, and will not survive a "
                 "restart: %s; check that this directory is writable and has free space",
                 folder, strerror (errno));
    entry.kind = todo->mapped ? PXI_ENTRY_OUTCOME_FILE : PXI_ENTRY_EVICTED;
    entry.name.digest[0] =
        todo->mapped ? pxi_checksum (pxi_bytes_data (bytes), entry.size_bytes) : 0;
    pxi_ledger_item *shorter = pxi_ledger_item_new (&entry, NULL, NULL);
    if (!shorter)
        return;
    pxi_ledger_item_free (todo->item);
    todo->item = shorter;
    todo->is_left_out = !todo->mapped;
}

static bool is_needed (void *context, uint64_t key)
{
    return pxi_journal_needs (context, key);
}

static void release (pxi_agent *agent, void *argument);

static void errand_free (errand *done)
{
    pxi_list_remove (&done->in_recorder);
    if (done->program >= 0)
        close (done->program);
    pxi_bytes_release (done->mapped);
    free (done);
}

/* Add the item to the journal, with its files. */
static void carry_out (pxi_recorder *recorder, errand *todo)
{
    const pxi_entry entry = pxi_ledger_entry (todo->item);
    if (entry.kind == PXI_ENTRY_EXPIRED || entry.kind == PXI_ENTRY_EVICTED)
        pxi_outcome_file_remove (recorder->agent->config.journal, entry.job);
    if (todo->outcome)
        keep_outcome (recorder, todo);
    keep_program (recorder, todo);
    pxi_journal_add (recorder->journal, todo->item);
    if (!todo->outcome) {
        errand_free (todo);
        return;
    }
    pxi_list_remove (&todo->in_recorder);
    pthread_mutex_lock (&recorder->lock);
    pxi_list_add_last (&recorder->outcomes, &todo->in_recorder);
    pthread_mutex_unlock (&recorder->lock);
}

static void *run (void *argument)
{
    pxi_recorder *recorder = argument;
    pxi_list taken;
    uint64_t cluster;
    pxi_list_init (&taken);
    while (take_errands (recorder, &taken, &cluster)) {
        uint64_t n = 0;
        bool ends = false;
        if (cluster)
            pxi_journal_rekey (recorder->journal, cluster);
        for (pxi_list *link; (link = pxi_list_first (&taken)); n++) {
            errand *todo = PXI_LIST_ENTRY (link, errand, in_recorder);
            ends |= todo->ends;
            carry_out (recorder, todo);
        }
        uint64_t began_ns = pxi_clock_ns ();
        recorder->is_failing = !pxi_journal_sync (recorder->journal) || recorder->lacks_program;
        pxi_log (&recorder->agent->log, PX_LOG_DEBUG, "journal",
                 "%" PRIu64 " entries synced in %" PRIu64 " us", n,
                 (pxi_clock_ns () - began_ns) / 1000);
        pthread_mutex_lock (&recorder->lock);
        recorder->n_done += n;
        recorder->synced_cluster = cluster ? cluster : recorder->synced_cluster;
        pthread_cond_signal (&recorder->changed);
        bool closing = recorder->closing;
        pthread_mutex_unlock (&recorder->lock);
        while (!closing && !pxi_agent_post (recorder->agent, release, NULL))
            poll (NULL, 0, PAUSE_MS);
        pxi_journal_tidy (recorder->journal);
        if (ends)
            pxi_cache_remove (&recorder->programs, is_needed, recorder->journal);
    }
    return NULL;
}

/* ---- the loop -------------------------------------------------------------------------------- */

/* The end of an occurrence removes its root, so the next root is written first. Then every prefix of the journal
 * has a root of the series. */
static void stage (pxi_recorder *recorder, errand *added, const pxi_entry *entry)
{
    errand *end =
        entry->kind != PXI_ENTRY_ROOT
            ? NULL
            : PXI_LIST_FIND (errand, at, in_recorder, &recorder->staged,
                             at->ends &&
                                 pxi_job_precedes (pxi_ledger_entry (at->item).job, entry->job));
    pxi_list_add_after (end ? end->in_recorder.previous : recorder->staged.previous,
                        &added->in_recorder);
}

void pxi_recorder_flush (pxi_agent *agent)
{
    pxi_recorder *recorder = agent->recorder;
    if (pxi_list_is_empty (&recorder->staged))
        return;
    pthread_mutex_lock (&recorder->lock);
    PXI_LIST_EACH_OF (const errand, at, in_recorder, &recorder->staged)
        recorder->is_awaited |= pxi_ledger_entry (at->item).kind == PXI_ENTRY_CANCELLED;
    pxi_list_move_all (&recorder->errands, &recorder->staged);
    recorder->is_awaited |= !pxi_list_is_empty (&recorder->held);
    pthread_cond_signal (&recorder->changed);
    pthread_mutex_unlock (&recorder->lock);
}

/* Queue an entry for the thread. Out of memory the entry is not written: a loss of power then costs more work. */
void pxi_recorder_write (pxi_agent *agent, const pxi_action *action)
{
    const pxi_entry *entry = action->entry;
    pxi_recorder *recorder = agent->recorder;
    bool is_root = entry->kind == PXI_ENTRY_ROOT;
    const pxi_blob blob = pxi_blobs_get (&agent->blobs, is_root ? entry->root.blob : entry->blob);
    bool is_large = entry->kind == PXI_ENTRY_OUTCOME && entry->size_bytes > PXI_OUTCOME_SMALL_BYTES;
    if (is_root && pxi_spec_is_private (blob.first))
        return;
    errand *added = calloc (1, sizeof *added);
    pxi_ledger_item *item = added ? pxi_ledger_item_new (entry, blob.first, blob.second) : NULL;
    if (!item) {
        free (added);
        if (is_large)
            pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_UNSPILLED, .blob = entry->blob});
        return;
    }
    added->item = item;
    added->outcome = is_large ? entry->blob : 0;
    added->program = -1;
    added->ends = entry->kind == PXI_ENTRY_OUTCOME || entry->kind == PXI_ENTRY_GONE;
    /* take the file of a root's program, as long as this peer has it */
    const pxi_module *module = is_root ? pxi_programs_find (agent, entry->root.module) : NULL;
    if (module) {
        added->program = recorder->programs.folder[0] ? pxi_programs_open_file (module) : -1;
        added->digest = module->given;
    }
    recorder->n_entries++;
    stage (recorder, added, entry);
    if (!agent->stepping)
        pxi_recorder_flush (agent);
}

static void send_confirmation (pxi_agent *agent, pxi_action send)
{
    send.message.heir.is_journal_failing = agent->recorder->is_failing;
    pxi_mail_send (agent, &send);
}

void pxi_recorder_confirm (pxi_agent *agent, const pxi_action *send)
{
    pxi_recorder *recorder = agent->recorder;
    pthread_mutex_lock (&recorder->lock);
    bool is_done = recorder->n_done == recorder->n_entries;
    pthread_mutex_unlock (&recorder->lock);
    held *kept = is_done ? NULL : malloc (sizeof *kept);
    if (is_done)
        send_confirmation (agent, *send);
    if (!kept)
        return; /* out of memory: drop the message, the other peer asks again */
    *kept = (held){.send = *send, .n_before = recorder->n_entries};
    pxi_list_add_last (&recorder->held, &kept->in_recorder);
    pthread_mutex_lock (&recorder->lock);
    recorder->is_awaited = true;
    pthread_cond_signal (&recorder->changed);
    pthread_mutex_unlock (&recorder->lock);
}

/* Free the memory of large outcomes that are on disk now, and try the cache directory for the others. */
static void replace_outcomes (pxi_agent *agent, pxi_recorder *recorder)
{
    for (;;) {
        pthread_mutex_lock (&recorder->lock);
        errand *done = PXI_LIST_FIRST (errand, in_recorder, &recorder->outcomes);
        if (done)
            pxi_list_remove (&done->in_recorder);
        pthread_mutex_unlock (&recorder->lock);
        if (!done)
            return;
        if (done->mapped)
            pxi_blobs_replace (&agent->blobs, done->outcome, done->mapped);
        else if (done->is_left_out && pxi_blobs_get (&agent->blobs, done->outcome).first)
            pxi_data_spill (agent, &(pxi_action){.blob = done->outcome, .flag = true});
        else
            pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_UNSPILLED, .blob = done->outcome});
        errand_free (done);
    }
}

/* Send the messages whose entries are on disk. */
static void release (pxi_agent *agent, void *argument)
{
    pxi_recorder *recorder = agent->recorder;
    replace_outcomes (agent, recorder);
    pthread_mutex_lock (&recorder->lock);
    uint64_t n_done = recorder->n_done;
    pthread_mutex_unlock (&recorder->lock);
    PXI_LIST_EACH_OF_SAFE (held, next, in_recorder, &recorder->held) {
        if (next->n_before > n_done)
            return;
        pxi_list_remove (&next->in_recorder);
        send_confirmation (agent, next->send);
        free (next);
    }
}

/* ---- after a restart ------------------------------------------------------------------------- */

/* Return the outcome that an entry names, and make the entry one that the core knows. NULL = the log says why not. */
static pxi_bytes *read_outcome (pxi_agent *agent, pxi_entry *entry)
{
    char id[PXI_ID_SIZE];
    pxi_id_print (entry->job, 0, id);
    pxi_bytes *mapped =
        pxi_outcome_file_read (agent->config.journal, entry->job, entry->name.digest[0]);
    if (!mapped)
        pxi_log (&agent->log, PX_LOG_WARNING, "journal",
                 "%s: the result of job %s cannot be read: %s; other peers may still have a copy",
                 agent->config.journal, id,
                 errno == EBADMSG ? "its file is damaged" : strerror (errno));
    entry->kind = PXI_ENTRY_OUTCOME;
    entry->size_bytes = (uint32_t)pxi_bytes_size (mapped);
    return mapped;
}

static bool restore (void *context, const pxi_ledger_item *item)
{
    pxi_agent *agent = context;
    pxi_entry entry = pxi_ledger_entry (item);
    bool is_root = entry.kind == PXI_ENTRY_ROOT, is_file = entry.kind == PXI_ENTRY_OUTCOME_FILE;
    if (entry.kind == PXI_ENTRY_EXPIRED || entry.kind == PXI_ENTRY_EVICTED) {
        pxi_retention_restore (agent, &entry);
        return true;
    }
    if (entry.kind == PXI_ENTRY_CANCELLED) {
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_RESTORE, .entry = &entry});
        return true;
    }
    pxi_bytes *first = is_file ? read_outcome (agent, &entry) : pxi_bytes_acquire (item->first);
    if (is_file && !first)
        return true;
    uint64_t blob = pxi_blobs_put (
        &agent->blobs, (pxi_blob){.first = first, .second = pxi_bytes_acquire (item->second)});
    *(is_root ? &entry.root.blob : &entry.blob) = blob;
    if (!blob)
        return true;
    if (is_root && !pxi_programs_restore (agent, &agent->recorder->programs, entry.root.module)) {
        char id[PXI_ID_SIZE];
        pxi_id_print (entry.job, 0, id);
        pxi_log (&agent->log, PX_LOG_WARNING, "journal",
                 "%s: the program of job %s is missing, so this peer cannot continue the job; "
                 "unless another peer has a replica of the job and continues it, restart this peer "
                 "with --module and the path of the program",
                 agent->config.journal, id);
    }
    if (is_root) {
        entry.root.owner = pxi_spec_owner (item->first, NULL);
        pxi_roster_note (agent, entry.job, &entry.root);
    } else if (entry.kind == PXI_ENTRY_OUTCOME) {
        pxi_roster_note_outcome (agent, entry.job);
    }
    pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_RESTORE, .entry = &entry});
    return true;
}

/* Stop at the entry that names the file of a job, and clear the job's id. */
static bool look_for_file (void *context, const pxi_ledger_item *item)
{
    pxi_job_id *job = context;
    const pxi_entry entry = pxi_ledger_entry (item);
    if (entry.kind == PXI_ENTRY_OUTCOME_FILE && pxi_same_job (entry.job, *job))
        job->origin = 0;
    return job->origin != 0;
}

static bool names_file (void *journal, pxi_job_id job)
{
    pxi_journal_each (journal, look_for_file, &job);
    return !job.origin;
}

px_err pxi_recorder_restore (pxi_agent *agent, char *why)
{
    pxi_recorder *recorder = agent->recorder;
    if (!recorder)
        return PX_OK;
    pxi_migration_each (agent, recorder->journal, &recorder->programs, restore);
    pxi_outcome_files_sweep (agent->config.journal, names_file, recorder->journal);
    pxi_cache_remove (&recorder->programs, is_needed, recorder->journal);
    int result = pxi_background_start (&recorder->thread, run, recorder);
    recorder->has_thread = !result;
    return result ? pxi_fail (PX_ESYSTEM, why,
                              "cannot start a thread for the journal: %s; check the limits on "
                              "processes and memory (ulimit -u, ulimit -v)",
                              strerror (result))
                  : PX_OK;
}

/* ---- beginning and end ----------------------------------------------------------------------- */

/* Set the ids of all accepted keys: a journal of any of them belongs to this cluster. */
static px_err name_cluster (const char *path, pxi_journal_config *config, char *why)
{
    pxi_keys keys;
    px_err err = path ? pxi_keys_read (path, &keys, why) : PX_OK;
    if (!path || err != PX_OK)
        return err;
    config->cluster = keys.all[0].id;
    for (uint32_t i = 1; i < keys.n; i++)
        config->others[i - 1] = keys.all[i].id;
    pxi_keys_wipe (&keys);
    return PX_OK;
}

px_err pxi_recorder_open (pxi_agent *agent, char *why)
{
    pxi_journal_config config = {.folder = agent->config.journal, .log = &agent->log};
    if (!config.folder)
        return PX_OK;
    pxi_recorder *recorder = calloc (1, sizeof *recorder);
    if (!recorder)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    px_err err = name_cluster (agent->config.key, &config, why);
    if (err == PX_OK)
        err = pxi_journal_open (&config, &recorder->journal, why);
    if (err == PX_OK && agent->config.programs == PX_PROGRAMS_ANY)
        err = pxi_cache_open_in (&recorder->programs, config.folder, PXI_CACHE_JOURNALED, why);
    if (err != PX_OK) {
        pxi_journal_close (&recorder->journal);
        free (recorder);
        return err;
    }
    recorder->agent = agent;
    pxi_list_init (&recorder->held);
    pxi_list_init (&recorder->staged);
    pxi_list_init (&recorder->errands);
    pxi_list_init (&recorder->outcomes);
    pxi_wait_init (&recorder->lock, &recorder->changed);
    agent->recorder = recorder;
    return PX_OK;
}

/* People drop the old key once this peer has the new one. After a power cut, a journal of the old key would be
 * refused. */
void pxi_recorder_rekey (void *context)
{
    const pxi_agent *agent = context;
    pxi_recorder *recorder = agent->recorder;
    pxi_cluster_key key;
    if (!recorder || !agent->config.key || pxi_key_read (agent->config.key, &key, NULL) != PX_OK)
        return;
    pthread_mutex_lock (&recorder->lock);
    recorder->cluster = key.id;
    recorder->is_awaited = true;
    pthread_cond_signal (&recorder->changed);
    uint64_t until_ns = px_deadline_ns (REKEY_NS);
    while (recorder->synced_cluster != key.id &&
           pxi_wait (&recorder->lock, &recorder->changed, until_ns))
        continue;
    pthread_mutex_unlock (&recorder->lock);
    pxi_key_wipe (&key);
}

void pxi_recorder_close (pxi_agent *agent)
{
    pxi_recorder *recorder = agent->recorder;
    if (!recorder)
        return;
    pthread_mutex_lock (&recorder->lock);
    recorder->closing = true;
    pthread_cond_signal (&recorder->changed);
    pthread_mutex_unlock (&recorder->lock);
    if (recorder->has_thread)
        pthread_join (recorder->thread, NULL);
    PXI_LIST_EACH_OF_SAFE (errand, left, in_recorder, &recorder->errands) {
        pxi_ledger_item_free (left->item);
        errand_free (left);
    }
    PXI_LIST_EACH_OF_SAFE (errand, done, in_recorder, &recorder->outcomes)
        errand_free (done);
    PXI_LIST_EACH_OF_SAFE (held, left, in_recorder, &recorder->held)
        free (left);
    pxi_journal_close (&recorder->journal);
    pthread_cond_destroy (&recorder->changed);
    pthread_mutex_destroy (&recorder->lock);
    free (recorder);
    agent->recorder = NULL;
}
