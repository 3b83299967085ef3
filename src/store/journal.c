/* Layout: files of records (store/records.h), whose heads are those of store/ledger.c.
 *
 * A new file has a higher number than the one that it replaces. It is complete once it has a record WHOLE. Only then is
 * the older file removed. So a power cut at any moment leaves a file that has all that was synced.
 *
 * Nothing is ever appended after a failure. The kernel tells of a failed fdatasync () once, and may have dropped the
 * bytes. So the next file is written from memory. */
#include "store/journal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "core/limits.h"
#include "store/records.h"

#define KIND "journal" /* with its NUL */
static_assert (sizeof KIND == PXI_RECORDS_KIND_SIZE, "as a file of records wants it");

enum { FOLDER_MODE = 0700, PARENTS_MODE = 0755, NAME_SIZE = 32, PATH_SIZE = PATH_MAX + NAME_SIZE };
enum { ROOM = 2 };                    /* times what counts: size of a file */
#define SIZE_MIN (UINT64_C (4) << 20) /* as in pxi_journal_config */
#define AGAIN_NS (10 * PXI_SECOND)    /* between trials to write a new file */

/* Kinds of records beside those of pxi_entry. */
enum { KIND_BEGIN = 100, KIND_WHOLE = 101 };

/* The head of such a record. */
typedef struct mark {
    uint32_t kind, none;
    pxi_job_id no_job;
    uint64_t version, cluster;
} mark;
static_assert (sizeof (mark) == 40, "as it lies in the file");

struct pxi_journal {
    pxi_journal_config config;
    pxi_ledger ledger; /* what counts */
    int lock;
    pxi_records *records; /* NULL = no file has all that counts */
    uint64_t number;      /* of the newest file */
    uint64_t tried_ns; /* time of the last trial to write a new file that failed; 0 = it did not, */
    uint64_t tidied_ns; /* and of the last one for lack of room */
    uint64_t n_torn, n_damaged,
        n_without_root; /* bytes, bytes and results that could not be read */
};

/* ---- what counts ------------------------------------------------------------------------------ */

void pxi_journal_each (const pxi_journal *journal, pxi_ledger_item_fn *fn, void *context)
{
    pxi_ledger_each (&journal->ledger, fn, context);
}

bool pxi_journal_needs (const pxi_journal *journal, uint64_t module)
{
    return pxi_ledger_needs (&journal->ledger, module);
}

/* ---- writing ---------------------------------------------------------------------------------- */

static void path_of (const pxi_journal *journal, uint64_t number, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/journal-%010" PRIu64, journal->config.folder, number);
}

/* Have the disk keep the names of files. */
static bool sync_folder (const pxi_journal *journal)
{
    int fd = open (journal->config.folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool synced = fd >= 0 && (journal->config.disk ? journal->config.disk->fsync : fsync) (fd) == 0;
    pxi_descriptor_close (fd);
    return synced;
}

static bool append (void *context, const pxi_ledger_item *item)
{
    pxi_records *records = context;
    uint64_t at;
    size_t first = pxi_bytes_size (item->first), second = pxi_bytes_size (item->second);
    const void *body = first ? pxi_bytes_data (item->first) : pxi_bytes_data (item->second);
    char *both = first && second ? malloc (first + second) : NULL;
    errno = ENOMEM;
    if (first && second && !both)
        return false;
    if (both) {
        memcpy (both, pxi_bytes_data (item->first), first);
        memcpy (both + first, pxi_bytes_data (item->second), second);
    }
    bool fits = pxi_records_append (records, item->head, item->head_size, both ? both : body,
                                    first + second, &at) == PX_OK;
    int error = errno;
    free (both);
    errno = error;
    return fits;
}

static bool append_mark (const pxi_journal *journal, pxi_records *records, uint32_t kind)
{
    uint64_t at;
    const mark said = {
        .kind = kind, .version = PXI_JOURNAL_VERSION, .cluster = journal->config.cluster};
    return pxi_records_append (records, &said, sizeof said, NULL, 0, &at) == PX_OK;
}

static bool append_all (const pxi_journal *journal, pxi_records *records)
{
    return append_mark (journal, records, KIND_BEGIN) &&
           pxi_ledger_each (&journal->ledger, append, records) &&
           append_mark (journal, records, KIND_WHOLE);
}

/* Remove all files but the newest. One that stays is removed the next time. */
static void remove_older (const pxi_journal *journal, uint64_t newest)
{
    DIR *folder = opendir (journal->config.folder);
    for (struct dirent *found; (found = pxi_folder_next (&folder));) {
        uint64_t number;
        char path[PATH_SIZE];
        if (sscanf (found->d_name, "journal-%10" SCNu64, &number) != 1 || number == newest)
            continue;
        path_of (journal, number, path);
        unlink (path);
    }
}

/* Write all that counts to a new file, which then replaces the others. False: errno says why, and they stay. */
static bool write_anew (pxi_journal *journal)
{
    char path[PATH_SIZE];
    pxi_records *records = NULL;
    path_of (journal, ++journal->number, path);
    bool written = pxi_records_open (path, KIND, PXI_RECORDS_CREATE, journal->config.disk, &records,
                                     NULL) == PX_OK &&
                   append_all (journal, records) && pxi_records_sync (records) == PX_OK &&
                   sync_folder (journal);
    if (!written) {
        int error = errno;
        pxi_records_close (&records);
        unlink (path);
        errno = error;
        return false;
    }
    pxi_records_close (&journal->records);
    journal->records = records;
    remove_older (journal, journal->number);
    return true;
}

/* The file lacks something, or may do so. Until there is a new one, nothing is on disk that was written since. */
static void give_up_file (pxi_journal *journal, const char *what)
{
    pxi_log (journal->config.log, PX_LOG_WARNING, "journal",
             "%s: %s: %s; rewriting the journal to a new file. If this repeats, check the disk",
             journal->config.folder, what, strerror (errno));
    pxi_records_close (&journal->records);
}

/* Try to write a new file, but not all the time. */
static bool recover (pxi_journal *journal)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (journal->tried_ns && now_ns - journal->tried_ns < AGAIN_NS)
        return false;
    bool was_told = journal->tried_ns;
    bool written = write_anew (journal);
    journal->tried_ns = written ? 0 : now_ns;
    if (!written && !was_told)
        pxi_log (journal->config.log, PX_LOG_WARNING, "journal",
                 "%s: the journal cannot be written: %s; jobs continue, but may be lost in a power "
                 "cut. Retrying every %u s; check the disk and its free space",
                 journal->config.folder, strerror (errno), (unsigned)(AGAIN_NS / PXI_SECOND));
    if (written && was_told)
        pxi_log (journal->config.log, PX_LOG_NOTICE, "journal",
                 "%s: the journal can be written again, and no entries are missing from it",
                 journal->config.folder);
    return written;
}

void pxi_journal_add (pxi_journal *journal, pxi_ledger_item *item)
{
    bool is_written = !journal->records || append (journal->records, item);
    if (!is_written)
        give_up_file (journal, "cannot be written");
    pxi_ledger_keep (&journal->ledger, item);
}

bool pxi_journal_sync (pxi_journal *journal)
{
    if (journal->records && pxi_records_sync (journal->records) == PX_OK)
        return true;
    if (journal->records)
        give_up_file (journal, "the disk may have lost some of the data");
    return recover (journal);
}

void pxi_journal_rekey (pxi_journal *journal, uint64_t cluster)
{
    if (cluster == journal->config.cluster)
        return;
    journal->config.cluster = cluster;
    pxi_records_close (&journal->records);
    journal->tried_ns = 0;
    recover (journal);
}

/* If this fails, the old file is as good as it was. */
void pxi_journal_tidy (pxi_journal *journal)
{
    uint64_t now_ns = pxi_clock_ns ();
    pxi_ledger_drop_late (&journal->ledger, now_ns);
    if (!journal->records ||
        pxi_records_end (journal->records) <=
            ROOM * journal->ledger.bytes + journal->config.size_min ||
        now_ns - journal->tidied_ns < AGAIN_NS)
        return;
    journal->tidied_ns = write_anew (journal) ? 0 : now_ns;
}

/* ---- reading ---------------------------------------------------------------------------------- */

/* Read the body of a record. NULL: it is damaged, or there is no memory. */
static pxi_ledger_item *read_item (pxi_records *records, const pxi_record *record)
{
    pxi_bytes *body = pxi_bytes_new ((size_t)record->body_size);
    pxi_ledger_item *item = body && pxi_records_body (records, record, pxi_bytes_data (body))
                                ? pxi_ledger_item_read (record->head, record->head_size, body)
                                : NULL;
    pxi_bytes_release (body);
    return item;
}

static void read_record (pxi_journal *journal, pxi_records *records, const pxi_record *record)
{
    uint32_t kind;
    memcpy (&kind, record->head, sizeof kind);
    if (kind == KIND_BEGIN || kind == KIND_WHOLE)
        return;
    pxi_ledger_item *item = read_item (records, record);
    if (!item)
        journal->n_damaged += record->body_size;
    else if (!pxi_ledger_keep (&journal->ledger, item))
        journal->n_without_root += kind == PXI_ENTRY_RESULT;
}

static bool is_ours (const pxi_journal_config *config, uint64_t cluster)
{
    bool found = cluster == config->cluster;
    for (size_t i = 0; i < sizeof config->others / sizeof *config->others; i++)
        found |= cluster && cluster == config->others[i];
    return found;
}

/* Return whether the file belongs to this cluster, and has a format that this version reads. */
static px_err check_begin (const pxi_journal *journal, const pxi_record *record, char *why)
{
    mark said = {0};
    memcpy (&said, record->head, record->head_size < sizeof said ? record->head_size : sizeof said);
    if (said.kind != KIND_BEGIN)
        return PX_OK; /* it is damaged, and the rest may not be */
    if (said.version != PXI_JOURNAL_VERSION)
        return pxi_fail (
            PX_EVERSION, why,
            "journal in %s: it has format %u, but this version reads format %d: finish its jobs "
            "with the %s version of peerexec, or choose another directory",
            journal->config.folder, (unsigned)said.version, PXI_JOURNAL_VERSION,
            said.version > PXI_JOURNAL_VERSION ? "newer" : "older");
    if (!is_ours (&journal->config, said.cluster))
        return pxi_fail (PX_ECONFIG, why,
                         "journal in %s: it belongs to another cluster: choose another directory, "
                         "or start this peer with the key of that cluster",
                         journal->config.folder);
    return PX_OK;
}

/* Refuse a journal after a read error, which may be transient: a new file would replace the jobs that were missed. */
static px_err check_read (const pxi_journal *journal, int error, char *why)
{
    if (!error)
        return PX_OK;
    return pxi_fail (
        PX_ESYSTEM, why,
        "journal in %s: cannot be read: %s: check the disk, or choose another directory",
        journal->config.folder, strerror (error));
}

/* Look whether a file is complete. *records is at its beginning then; NULL = nothing in the file can be read. */
static px_err look_at_file (const pxi_journal *journal, uint64_t number, pxi_records **records,
                            bool *is_whole, char *why)
{
    char path[PATH_SIZE], reason[PX_WHY_SIZE];
    pxi_record record;
    path_of (journal, number, path);
    *is_whole = false;
    px_err err =
        pxi_records_open (path, KIND, PXI_RECORDS_READ, journal->config.disk, records, reason);
    if (err == PX_EMALFORMED)
        return PX_OK;
    if (err != PX_OK)
        return pxi_fail (err, why, "journal in %.300s: %.600s", journal->config.folder, reason);
    px_err begin = PX_OK;
    for (bool is_first = true; err == PX_OK && pxi_records_next (*records, &record);
         is_first = false) {
        uint32_t kind;
        memcpy (&kind, record.head, sizeof kind);
        if (is_first)
            begin = check_begin (journal, &record, reason);
        /* Without jobs, it does not matter of which cluster a file is. */
        if (begin != PX_OK && (begin != PX_ECONFIG || (kind != KIND_BEGIN && kind != KIND_WHOLE)))
            err = pxi_fail (begin, why, "%s", reason);
        *is_whole |= kind == KIND_WHOLE;
    }
    if (err == PX_OK)
        err = check_read (journal, pxi_records_read_error (*records), why);
    pxi_records_close (records);
    return err == PX_OK
               ? pxi_records_open (path, KIND, PXI_RECORDS_READ, journal->config.disk, records, why)
               : err;
}

static void read_all (pxi_journal *journal, pxi_records *records, uint64_t number)
{
    char path[PATH_SIZE];
    struct stat status;
    pxi_record record;
    while (pxi_records_next (records, &record))
        read_record (journal, records, &record);
    journal->n_damaged += pxi_records_damaged (records);
    path_of (journal, number, path);
    if (stat (path, &status) == 0 && (uint64_t)status.st_size > pxi_records_end (records))
        journal->n_torn = (uint64_t)status.st_size - pxi_records_end (records);
}

static void tell_what_was_lost (const pxi_journal *journal, bool is_readable)
{
    const char *folder = journal->config.folder;
    if (!is_readable)
        pxi_log (journal->config.log, PX_LOG_WARNING, "journal",
                 "%s: the journal file is damaged at the beginning: this peer has lost the jobs in "
                 "it, but other peers with replicas may still have them. Check the disk",
                 folder);
    if (journal->n_torn)
        pxi_log (journal->config.log, PX_LOG_NOTICE, "journal",
                 "%s: discarded an incomplete record of %" PRIu64
                 " bytes at the end, which no job depends on",
                 folder, journal->n_torn);
    if (journal->n_damaged)
        pxi_log (journal->config.log, PX_LOG_WARNING, "journal",
                 "%s: %" PRIu64 " bytes are damaged, so the subtasks whose results were stored in "
                 "them run again%s. Check the disk",
                 folder, journal->n_damaged,
                 journal->n_without_root
                     ? ", and this peer has lost a job whose top-level task was stored in them"
                     : "");
}

/* List the numbers of all files, the newest first. Returns how many there are; at most `max` are listed. errno is 0
 * unless the directory cannot be read. */
static uint32_t list_files (const pxi_journal *journal, uint64_t *numbers, uint32_t max)
{
    uint32_t n = 0;
    errno = 0;
    DIR *folder = opendir (journal->config.folder);
    for (struct dirent *found; (found = pxi_folder_next (&folder)); errno = 0) {
        uint64_t number;
        int size = 0;
        if (sscanf (found->d_name, "journal-%10" SCNu64 "%n", &number, &size) != 1 ||
            found->d_name[size] || n == max)
            continue;
        uint32_t at = n++;
        for (; at && numbers[at - 1] < number; at--)
            numbers[at] = numbers[at - 1];
        numbers[at] = number;
    }
    return n;
}

/* The newest complete file counts. If there is none, the oldest does: it was complete before it was damaged. */
static px_err read_files (pxi_journal *journal, char *why)
{
    enum { FILES_MAX = 16 };
    uint64_t numbers[FILES_MAX];
    uint32_t n = list_files (journal, numbers, FILES_MAX);
    pxi_records *records = NULL;
    bool is_whole = false;
    px_err err = check_read (journal, errno, why);
    for (uint32_t i = 0; i < n && !is_whole && err == PX_OK; i++) {
        pxi_records_close (&records);
        err = look_at_file (journal, numbers[i], &records, &is_whole, why);
        if (records && (is_whole || i + 1 == n))
            read_all (journal, records, numbers[i]);
    }
    if (err == PX_OK && records)
        err = check_read (journal, pxi_records_read_error (records), why);
    if (err == PX_OK && n)
        tell_what_was_lost (journal, records);
    pxi_records_close (&records);
    journal->number = n ? numbers[0] : 0;
    return err;
}

/* ---- opening ---------------------------------------------------------------------------------- */

/* Inputs and results are private, and whoever can write here decides what runs as us. */
static px_err check_folder (const char *folder, char *why)
{
    struct stat status;
    if (strlen (folder) >= PATH_MAX)
        return pxi_fail (PX_ESYSTEM, why, "journal: %s", strerror (ENAMETOOLONG));
    if (!pxi_folder_make (folder, FOLDER_MODE, PARENTS_MODE) || stat (folder, &status) != 0)
        return pxi_fail (PX_ESYSTEM, why, "journal in %s: %s", folder, strerror (errno));
    const char *wrong =
        !S_ISDIR (status.st_mode)     ? "it is not a directory"
        : status.st_uid != geteuid () ? "it belongs to another user: choose a directory of your own"
        : status.st_mode & 077
            ? "other users can read it: run chmod go-rwx on it, or choose another directory"
            : NULL;
    return wrong ? pxi_fail (PX_ECONFIG, why, "journal in %s: %s", folder, wrong) : PX_OK;
}

/* The lock goes with the process. Executors do not inherit it. */
static px_err lock (pxi_journal *journal, char *why)
{
    char path[PATH_SIZE];
    snprintf (path, sizeof path, "%s/lock", journal->config.folder);
    journal->lock =
        pxi_standard_avoid (open (path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (journal->lock < 0)
        return pxi_fail (PX_ESYSTEM, why, "journal in %s: %s", journal->config.folder,
                         strerror (errno));
    pxi_lock_result result = pxi_file_lock (journal->lock, LOCK_EX | LOCK_NB);
    if (result == PXI_LOCK_DONE)
        return PX_OK;
    if (result == PXI_LOCK_BUSY)
        return pxi_fail (
            PX_EAGAIN, why,
            "journal in %s: another peer uses it: each peer needs a directory of its own",
            journal->config.folder);
    return pxi_fail (
        PX_ESYSTEM, why,
        "journal in %s: cannot lock the journal (%s): choose a directory on a local disk",
        journal->config.folder, strerror (errno));
}

px_err pxi_journal_open (const pxi_journal_config *config, pxi_journal **journal_p, char *why)
{
    px_err err = check_folder (config->folder, why);
    if (err != PX_OK)
        return err;
    pxi_journal *journal = calloc (1, sizeof *journal);
    if (!journal)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    journal->config = *config;
    journal->config.size_min = config->size_min ? config->size_min : SIZE_MIN;
    journal->lock = -1;
    pxi_ledger_init (&journal->ledger);
    err = lock (journal, why);
    if (err == PX_OK)
        err = read_files (journal, why);
    if (err != PX_OK) {
        pxi_journal_close (&journal);
        return err;
    }
    recover (journal);
    *journal_p = journal;
    return PX_OK;
}

void pxi_journal_close (pxi_journal **journal_p)
{
    pxi_journal *journal = *journal_p;
    if (!journal)
        return;
    *journal_p = NULL;
    pxi_ledger_fini (&journal->ledger);
    pxi_records_close (&journal->records);
    pxi_descriptor_close (journal->lock);
    free (journal);
}
