/* Files have a number as their name, so the order of creation needs no clock. Each record has one, too: of two results
 * for the same request, the later one counts, wherever it lies.
 *
 * A place in the index is the file, and where in it the record begins. What the index says is checked when a result is
 * read, so a place that has gone stale costs an evaluation, and never a wrong result. */
#include "store/shelf.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "core/requests/name.h"

enum { FOLDER_MODE = 0700, NAME_SIZE = 32, PATH_SIZE = PATH_MAX + NAME_SIZE, SHARE_SHIFT = 3 };
/* REMOVED takes the place of a result, without a body. */
enum { KIND_RESULT = 1, KIND_NOTE = 2, KIND_REMOVED = 3 };
#define KIND "results" /* with its NUL */
static_assert (sizeof KIND == PXI_RECORDS_KIND_SIZE, "as a file of records wants it");
#define USED (UINT64_C (1) << 55) /* in a place: it was read since it was written */
#define FILE_SHIFT 56
static_assert (PXI_SHELF_FILES_MAX <= 256, "fits 8 bits");

/* The head of a record. The body of a result is its value. */
typedef struct entry {
    uint32_t kind, fate;
    uint64_t number;
    union {
        struct {
            pxi_request_name name;
            uint64_t run_ns;
        } result;
        struct {
            uint64_t task, program, shared;
        } note;
    };
} entry;
static_assert (sizeof (entry) == 40, "as it lies in the file");

/* ---- places ----------------------------------------------------------------------------------- */

static uint64_t place_of (int file, uint64_t at)
{
    return (uint64_t)file << FILE_SHIFT | at >> SHARE_SHIFT;
}

static int file_of (uint64_t place)
{
    return (int)(place >> FILE_SHIFT);
}

static uint64_t at_of (uint64_t place)
{
    return (place & (USED - 1)) << SHARE_SHIFT;
}

static bool find (pxi_shelf *shelf, const pxi_request_name *name, uint64_t *place)
{
    pthread_mutex_lock (&shelf->lock);
    bool found = pxi_map_get (&shelf->index, pxi_request_key (name), place);
    pthread_mutex_unlock (&shelf->lock);
    return found;
}

bool pxi_shelf_has (pxi_shelf *shelf, const pxi_request_name *name)
{
    uint64_t place;
    return find (shelf, name, &place);
}

/* Without memory, or with a full index, the result is found after the next start. */
static void put (pxi_shelf *shelf, const pxi_request_name *name, uint64_t place)
{
    pthread_mutex_lock (&shelf->lock);
    pxi_map_put (&shelf->index, pxi_request_key (name), place);
    pthread_mutex_unlock (&shelf->lock);
}

static void forget (pxi_shelf *shelf, const pxi_request_name *name)
{
    pthread_mutex_lock (&shelf->lock);
    pxi_map_remove (&shelf->index, pxi_request_key (name), NULL);
    pthread_mutex_unlock (&shelf->lock);
}

/* ---- what a record says ----------------------------------------------------------------------- */

static bool get_entry (const pxi_record *record, entry *to)
{
    if (record->head_size != sizeof *to)
        return false;
    memcpy (to, record->head, sizeof *to);
    return true;
}

static bool is_of_request (const entry *said)
{
    return said->kind == KIND_RESULT || said->kind == KIND_REMOVED;
}

/* Return the record of a request at a place; false if it is gone or damaged. */
static bool look (const pxi_shelf *shelf, uint64_t place, pxi_record *record, entry *to)
{
    pxi_records *records = shelf->files[file_of (place)].records;
    return records && pxi_records_at (records, at_of (place), record) && get_entry (record, to) &&
           is_of_request (to);
}

static void take_result (pxi_shelf *shelf, const entry *said, uint64_t place)
{
    uint64_t before;
    pxi_record record;
    entry other;
    bool is_there = find (shelf, &said->result.name, &before);
    if (is_there && (before & ~USED) == place)
        return;
    bool is_older =
        is_there && look (shelf, before, &record, &other) && other.number > said->number;
    if (!is_older)
        put (shelf, &said->result.name, place);
}

/* If there are too many tasks, those that are noted last are left out. */
static void take_note (pxi_shelf *shelf, const pxi_task_note *note, uint64_t number)
{
    uint32_t i = 0;
    pthread_mutex_lock (&shelf->lock);
    while (i < shelf->n_notes && shelf->notes[i].task != note->task)
        i++;
    if (i < PXI_SHELF_NOTES_MAX && (i == shelf->n_notes || shelf->note_numbers[i] < number)) {
        shelf->n_notes += i == shelf->n_notes;
        shelf->notes[i] = *note;
        shelf->note_numbers[i] = number;
    }
    pthread_mutex_unlock (&shelf->lock);
}

static void take_entry (pxi_shelf *shelf, int file, const pxi_record *record)
{
    entry said;
    if (!get_entry (record, &said))
        return;
    shelf->n_written = said.number > shelf->n_written ? said.number : shelf->n_written;
    if (is_of_request (&said))
        take_result (shelf, &said, place_of (file, record->at));
    else if (said.kind == KIND_NOTE)
        take_note (shelf,
                   &(pxi_task_note){said.note.task, said.note.program, said.note.shared, said.fate},
                   said.number);
}

/* ---- files ------------------------------------------------------------------------------------ */

static void path_of (const pxi_shelf *shelf, uint64_t number, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/results-%010" PRIu64, shelf->config->folder, number);
}

static uint64_t number_of (const char *name)
{
    uint64_t number;
    int size = 0;
    return sscanf (name, "results-%10" SCNu64 "%n", &number, &size) == 1 && !name[size] ? number
                                                                                        : 0;
}

static void read_new (pxi_shelf *shelf, int file)
{
    pxi_shelf_file *of = &shelf->files[file];
    pxi_record record;
    if (!of->records)
        return;
    uint64_t damaged = pxi_records_damaged (of->records);
    while (pxi_records_next (of->records, &record))
        take_entry (shelf, file, &record);
    damaged = pxi_records_damaged (of->records) - damaged;
    if (damaged)
        pxi_log (
            shelf->config->log, PX_LOG_WARNING, "results",
            "%" PRIu64 " bytes of %s/results-%010" PRIu64
            " are damaged: the results that were stored in them are computed again. Check the disk",
            damaged, shelf->config->folder, of->number);
}

/* Return the place of the file with this number, or of none, or -1. */
static int find_file (const pxi_shelf *shelf, uint64_t number)
{
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
        if (shelf->files[i].number == number)
            return i;
    }
    return -1;
}

/* Look at size and time of a file. False: it is gone, or another process has just begun it. */
static bool look_at_file (const pxi_shelf *shelf, pxi_shelf_file *file)
{
    char path[PATH_SIZE];
    struct stat status;
    path_of (shelf, file->number, path);
    if (!file->number || stat (path, &status) != 0)
        return false;
    file->size = (uint64_t)status.st_size;
    file->changed_ns =
        (uint64_t)status.st_mtim.tv_sec * PXI_SECOND + (uint64_t)status.st_mtim.tv_nsec;
    return file->size != 0;
}

static void open_file (pxi_shelf *shelf, uint64_t number)
{
    char path[PATH_SIZE], why[PX_WHY_SIZE];
    pxi_shelf_file found = {.number = number};
    int file = find_file (shelf, 0);
    if (file < 0 || !look_at_file (shelf, &found))
        return;
    pxi_shelf_file *of = &shelf->files[file];
    path_of (shelf, number, path);
    *of = found;
    const px_err err =
        pxi_records_open (path, KIND, PXI_RECORDS_READ, shelf->config->disk, &of->records, why);
    if (err != PX_OK)
        pxi_log (shelf->config->log, PX_LOG_WARNING, "results",
                 "%s: the results that were cached in this file will be computed again", why);
    if (err == PX_EMALFORMED) /* no record can be found without the header */
        unlink (path);
}

static void close_file (pxi_shelf *shelf, int file)
{
    pxi_records_close (&shelf->files[file].records);
    shelf->files[file] = (pxi_shelf_file){0};
    shelf->writer = shelf->writer == file ? -1 : shelf->writer;
}

/* Return the file that was changed last, of those that are to be read; -1 = none. */
static int latest_unread (const pxi_shelf *shelf, const bool *is_read)
{
    int latest = -1;
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
        if (shelf->files[i].number && !is_read[i] &&
            (latest < 0 || shelf->files[i].changed_ns > shelf->files[latest].changed_ns))
            latest = i;
    }
    return latest;
}

/* The name of an empty file, which says that some results have replaced others. */
static void path_of_mark (const pxi_shelf *shelf, char path[PATH_SIZE])
{
    snprintf (path, PATH_SIZE, "%s/replaced", shelf->config->folder);
}

void pxi_shelf_refresh (pxi_shelf *shelf, void (*next) (void *context), void *context)
{
    bool is_read[PXI_SHELF_FILES_MAX] = {false};
    char mark[PATH_SIZE];
    path_of_mark (shelf, mark);
    bool has_replaced = access (mark, F_OK) == 0;
    DIR *folder = opendir (shelf->config->folder);
    for (struct dirent *found; (found = pxi_folder_next (&folder));) {
        uint64_t number = number_of (found->d_name);
        if (number && find_file (shelf, number) < 0)
            open_file (shelf, number);
    }
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
        if (!look_at_file (shelf, &shelf->files[i]))
            close_file (shelf, i); /* another process has removed it */
    }
    for (int file; (file = latest_unread (shelf, is_read)) >= 0;) {
        is_read[file] = true;
        read_new (shelf, file);
        if (next && !has_replaced)
            next (context);
    }
}

/* The new result has to be later than all that others have written. */
void pxi_shelf_replace (pxi_shelf *shelf)
{
    char mark[PATH_SIZE];
    path_of_mark (shelf, mark);
    int fd = open (mark, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    pxi_descriptor_close (fd);
    pxi_shelf_refresh (shelf, NULL, NULL);
}

/* ---- appending -------------------------------------------------------------------------------- */

static uint64_t part_size (const pxi_shelf *shelf)
{
    return shelf->config->size_max / PXI_SHELF_PARTS;
}

/* Take over a file that nobody writes to now. */
static bool take_file (pxi_shelf *shelf, int file)
{
    char path[PATH_SIZE];
    pxi_shelf_file *of = &shelf->files[file];
    pxi_records *records;
    path_of (shelf, of->number, path);
    if (pxi_records_open (path, KIND, PXI_RECORDS_WRITE, shelf->config->disk, &records, NULL) !=
        PX_OK)
        return false;
    pxi_records_close (&of->records);
    of->records = records;
    read_new (shelf, file); /* all of it once more, which also finds its end */
    return true;
}

static bool make_file (pxi_shelf *shelf)
{
    int file = find_file (shelf, 0);
    uint64_t number = 0;
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++)
        number = shelf->files[i].number > number ? shelf->files[i].number : number;
    for (px_err err = PX_ESYSTEM; file >= 0 && err != PX_OK;) {
        char path[PATH_SIZE];
        path_of (shelf, ++number, path);
        err = pxi_records_open (path, KIND, PXI_RECORDS_CREATE, shelf->config->disk,
                                &shelf->files[file].records, NULL);
        if (err != PX_OK && errno != EEXIST) {
            int error = errno;
            if (error != EACCES && error != ENOENT)
                unlink (path); /* there was no room for its header */
            errno = error;
            return false;
        }
    }
    if (file < 0)
        return errno = EMFILE, false;
    shelf->files[file].number = number;
    shelf->writer = file;
    return true;
}

/* Have a file to append `size` bytes to. */
static bool choose_writer (pxi_shelf *shelf, uint64_t size)
{
    uint64_t most = part_size (shelf);
    if (shelf->writer >= 0 && pxi_records_end (shelf->files[shelf->writer].records) + size <= most)
        return true;
    if (shelf->writer >= 0) { /* others may take it over, to remove it */
        int full = shelf->writer;
        uint64_t number = shelf->files[full].number;
        shelf->writer = -1;
        pxi_records_close (&shelf->files[full].records);
        char path[PATH_SIZE];
        path_of (shelf, number, path);
        pxi_records_open (path, KIND, PXI_RECORDS_READ, shelf->config->disk,
                          &shelf->files[full].records, NULL);
        return make_file (shelf);
    }
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
        if (shelf->files[i].records && shelf->files[i].size + size <= most &&
            take_file (shelf, i)) {
            shelf->writer = i;
            return true;
        }
    }
    return make_file (shelf);
}

/* Return the place of the record; 0 = errno says why there is none. */
static uint64_t append (pxi_shelf *shelf, entry *head, const void *body, uint64_t size)
{
    uint64_t at;
    if (!choose_writer (shelf, sizeof *head + size + PXI_RECORD_EXTRA))
        return 0;
    pxi_shelf_file *file = &shelf->files[shelf->writer];
    if (pxi_records_append (file->records, head, sizeof *head, body, size, &at) != PX_OK)
        return 0;
    file->size = pxi_records_end (file->records);
    return pxi_records_flush (file->records) == PX_OK ? place_of (shelf->writer, at) : 0;
}

/* ---- room ------------------------------------------------------------------------------------- */

typedef struct kept {
    uint64_t value, place, size;
    pxi_request_name name;
} kept;

static int most_valuable_first (const void *a, const void *b)
{
    const kept *x = a, *y = b;
    return (x->value < y->value) - (x->value > y->value);
}

/* List what still counts of a file. `records` is at its beginning; NULL = none can be read. */
static size_t list_results (pxi_shelf *shelf, int file, pxi_records *records, kept **all,
                            uint64_t *bytes)
{
    size_t n = 0, room = 0;
    pxi_record record;
    entry said;
    uint64_t place;
    while (records && pxi_records_next (records, &record)) {
        if (!get_entry (&record, &said) || !is_of_request (&said) ||
            !find (shelf, &said.result.name, &place) ||
            (place & ~USED) != place_of (file, record.at))
            continue;
        if (n == room) {
            room = room ? 2 * room : 1024;
            kept *larger = realloc (*all, room * sizeof **all);
            if (!larger)
                break;
            *all = larger;
        }
        uint64_t value = said.result.run_ns / (1 + record.body_size / 1024);
        (*all)[n++] = (kept){place & USED ? UINT64_MAX : value, place,
                             record.body_size + PXI_RECORD_EXTRA, said.result.name};
        *bytes += record.body_size + PXI_RECORD_EXTRA;
    }
    return n;
}

static bool write_again (pxi_shelf *shelf, const kept *result)
{
    pxi_record record;
    entry said;
    void *body = NULL;
    uint64_t place = 0;
    if (look (shelf, result->place, &record, &said) &&
        (body = malloc ((size_t)record.body_size + 1)) &&
        pxi_records_body (shelf->files[file_of (result->place)].records, &record, body))
        place = append (shelf, &said, body, record.body_size);
    free (body);
    if (place)
        put (shelf, &result->name, place);
    return place != 0;
}

/* Return the oldest file that nobody writes to, locked; -1 = there is none. *records may be NULL, if it is damaged. */
static int lock_oldest (const pxi_shelf *shelf, pxi_records **records)
{
    uint64_t after = 0;
    for (int oldest = 0; oldest >= 0;) {
        char path[PATH_SIZE];
        oldest = -1;
        for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
            uint64_t number = shelf->files[i].number;
            if (number > after && i != shelf->writer &&
                (oldest < 0 || number < shelf->files[oldest].number))
                oldest = i;
        }
        if (oldest < 0)
            return -1;
        after = shelf->files[oldest].number;
        path_of (shelf, after, path);
        if (pxi_records_open (path, KIND, PXI_RECORDS_WRITE, shelf->config->disk, records, NULL) !=
            PX_EAGAIN)
            return oldest;
    }
    return -1;
}

/* Remove the oldest file, and write again what is to stay of it. */
static bool remove_oldest (pxi_shelf *shelf, bool keeps_all)
{
    char path[PATH_SIZE];
    kept *all = NULL;
    pxi_records *records = NULL;
    uint64_t bytes = 0, again = 0;
    int oldest = lock_oldest (shelf, &records);
    if (oldest < 0)
        return false;
    size_t n = list_results (shelf, oldest, records, &all, &bytes);
    if (n)
        qsort (all, n, sizeof *all, most_valuable_first);
    for (size_t i = 0; i < n; i++) {
        again += all[i].size;
        if ((again > bytes / 2 && !keeps_all) || !write_again (shelf, &all[i]))
            forget (shelf, &all[i].name);
    }
    free (all);
    path_of (shelf, shelf->files[oldest].number, path);
    close_file (shelf, oldest);
    bool removed = unlink (path) == 0 || errno == ENOENT;
    pxi_records_close (&records);
    return removed;
}

/* The results that are written again may begin a further file, so one part stays free. */
static void make_room (pxi_shelf *shelf, uint64_t size)
{
    for (int round = 0; round < PXI_SHELF_FILES_MAX; round++) {
        uint64_t all = size;
        int n = 0;
        for (int i = 0; i < PXI_SHELF_FILES_MAX; i++) {
            all += shelf->files[i].size;
            n += shelf->files[i].number != 0;
        }
        bool fits = all + part_size (shelf) <= shelf->config->size_max &&
                    pxi_map_size (&shelf->index) < PXI_SHELF_INDEX_MAX;
        if ((fits && n < PXI_SHELF_FILES_MAX - 1) || !remove_oldest (shelf, fits))
            return;
    }
}

/* ---- public ----------------------------------------------------------------------------------- */

/* Say once why nothing can be written. */
static void tell (pxi_shelf *shelf, int error)
{
    if (error && error != shelf->told_errno)
        pxi_log (shelf->config->log, PX_LOG_WARNING, "results",
                 "cannot store new memoized results in %s: %s", shelf->config->folder,
                 strerror (error));
    shelf->told_errno = error;
}

/* Return whether the record was written. */
static bool write_entry (pxi_shelf *shelf, entry head, const void *body, uint64_t size)
{
    head.number = ++shelf->n_written;
    make_room (shelf, size + sizeof head + PXI_RECORD_EXTRA);
    uint64_t place = append (shelf, &head, body, size);
    tell (shelf, place ? 0 : errno);
    if (place && is_of_request (&head))
        put (shelf, &head.result.name, place);
    return place != 0;
}

void pxi_shelf_write (pxi_shelf *shelf, const pxi_request_name *name, const pxi_bytes *value,
                      uint64_t run_ns)
{
    uint64_t size = pxi_bytes_size (value);
    if (size + sizeof (entry) + PXI_RECORD_EXTRA <= part_size (shelf) / 2)
        write_entry (shelf, (entry){.kind = KIND_RESULT, .result = {*name, run_ns}},
                     pxi_bytes_data (value), size);
}

/* If the disk is full, the file with the result goes as a whole. Otherwise the next start would find it again. */
void pxi_shelf_remove (pxi_shelf *shelf, const pxi_request_name *name, uint64_t run_ns)
{
    char path[PATH_SIZE];
    uint64_t place;
    pxi_shelf_replace (shelf);
    if (write_entry (shelf, (entry){.kind = KIND_REMOVED, .result = {*name, run_ns}}, NULL, 0) ||
        !find (shelf, name, &place))
        return;
    path_of (shelf, shelf->files[file_of (place)].number, path);
    close_file (shelf, file_of (place));
    unlink (path);
}

pxi_bytes *pxi_shelf_read (pxi_shelf *shelf, const pxi_request_name *name, uint64_t *run_ns)
{
    pxi_record record;
    entry said;
    uint64_t place;
    if (!find (shelf, name, &place))
        return NULL;
    bool found = look (shelf, place, &record, &said) && pxi_same_request (&said.result.name, name);
    if (found && said.kind == KIND_REMOVED)
        return NULL;
    pxi_bytes *value = found ? pxi_bytes_new ((size_t)record.body_size) : NULL;
    if (value && !pxi_records_body (shelf->files[file_of (place)].records, &record,
                                    pxi_bytes_data (value))) {
        pxi_bytes_release (value);
        value = NULL;
    }
    if (!value) {
        forget (shelf, name);
        return NULL;
    }
    put (shelf, name, place | USED);
    *run_ns = said.result.run_ns;
    return value;
}

bool pxi_shelf_noted (pxi_shelf *shelf, uint64_t task, pxi_task_note *note)
{
    bool found = false;
    pthread_mutex_lock (&shelf->lock);
    for (uint32_t i = 0; i < shelf->n_notes && !found; i++) {
        found = shelf->notes[i].task == task;
        if (found)
            *note = shelf->notes[i];
    }
    pthread_mutex_unlock (&shelf->lock);
    return found;
}

void pxi_shelf_note (pxi_shelf *shelf, const pxi_task_note *note)
{
    write_entry (shelf,
                 (entry){.kind = KIND_NOTE,
                         .fate = note->fate,
                         .note = {note->task, note->program, note->shared}},
                 NULL, 0);
    take_note (shelf, note, shelf->n_written);
}

/* Refuse a folder to which other users can write: its files decide what results are. */
static px_err check_folder (const char *folder, char *why)
{
    struct stat status;
    if (!pxi_folder_make (folder, FOLDER_MODE, FOLDER_MODE) || stat (folder, &status) != 0)
        return pxi_fail (PX_ESYSTEM, why, "cannot store memoized results in %s: %s", folder,
                         strerror (errno));
    const char *wrong =
        !S_ISDIR (status.st_mode)     ? "it is not a directory"
        : status.st_uid != geteuid () ? "it belongs to another user: choose a directory of your own"
        : status.st_mode & (S_IWGRP | S_IWOTH) ? "other users can write to it: run chmod go-w on it"
        : access (folder, R_OK | X_OK) != 0    ? strerror (errno)
                                               : NULL;
    return wrong ? pxi_fail (PX_ESYSTEM, why, "cannot store memoized results in %s: %s", folder,
                             wrong)
                 : PX_OK;
}

px_err pxi_shelf_open (pxi_shelf *shelf, const pxi_results_config *config, char *why)
{
    *shelf = (pxi_shelf){.config = config, .writer = -1};
    px_err err = strlen (config->folder) < PATH_MAX
                     ? check_folder (config->folder, why)
                     : pxi_fail (PX_ESYSTEM, why, "cannot store memoized results: %s",
                                 strerror (ENAMETOOLONG));
    if (err != PX_OK)
        return err;
    pthread_mutex_init (&shelf->lock, NULL);
    pxi_map_init (&shelf->index, PXI_SHELF_INDEX_MAX, pxi_system_seed ());
    return PX_OK;
}

void pxi_shelf_close (pxi_shelf *shelf)
{
    for (int i = 0; i < PXI_SHELF_FILES_MAX; i++)
        close_file (shelf, i);
    pxi_map_fini (&shelf->index);
    pthread_mutex_destroy (&shelf->lock);
}
