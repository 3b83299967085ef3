/* Reads, writes and lists the files of learned.h. */
#include "store/learned.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/error.h"
#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/text.h"

#define HEAD "peerexec-learned "
#define DIGEST "digest "
#define SUFFIX ".txt"
enum { VERSION = 1, ROW_SIZE_MAX = 256, FILE_SIZE_MAX = (PXI_LEARNED_ROWS_MAX + 2) * ROW_SIZE_MAX };

bool pxi_learned_path (const char *program, char path[PXI_PROFILE_PATH_MAX])
{
    if (!pxi_profiles_directory (path))
        return false;
    const size_t at = (size_t)(strrchr (path, '/') - path), room = PXI_PROFILE_PATH_MAX - at;
    return (size_t)pxi_format (path + at, room, "/learned%s%s%s", program ? "/" : "",
                               program ? program : "", program ? SUFFIX : "") < room;
}

/* ---- reading ---------------------------------------------------------------------------------- */

/* Read a number and the blank after it. */
static bool read_field (char **at, int base, uint64_t *value)
{
    if (!isxdigit ((unsigned char)**at))
        return false;
    errno = 0;
    *value = strtoull (*at, at, base);
    return !errno && *(*at)++ == ' ';
}

static bool read_row (char *at, pxi_learned_row *row)
{
    uint64_t *const fields[] = {&row->size_bytes,   &row->count,      &row->run_ns,
                                &row->deviation_ns, &row->memory_mib, &row->cpus,
                                &row->result_bytes};
    bool is_read = read_field (&at, 16, &row->input);
    for (size_t i = 0; is_read && i < sizeof fields / sizeof *fields; i++)
        is_read = read_field (&at, 10, fields[i]);
    return is_read && *at &&
           (size_t)pxi_format (row->kind, sizeof row->kind, "%s", at) < sizeof row->kind;
}

static bool read_digest (const char *line, pxi_learned *to)
{
    if (!line || strncmp (line, DIGEST, strlen (DIGEST)) != 0)
        return false;
    line += strlen (DIGEST);
    return strcmp (line, "-") == 0 ||
           (size_t)pxi_format (to->digest, sizeof to->digest, "%s", line) < sizeof to->digest;
}

static px_err parse (char *text, pxi_learned *to, char *why)
{
    size_t n_lines = 0;
    for (const char *at = text; (at = strchr (at, '\n')); at++)
        n_lines++;
    const char *head = strsep (&text, "\n");
    const unsigned long version =
        strncmp (head, HEAD, strlen (HEAD)) == 0 ? strtoul (head + strlen (HEAD), NULL, 10) : 0;
    if (version > VERSION)
        return pxi_fail (PX_EVERSION, why,
                         "line 1: this file was written by a later release of peerexec");
    if (!version || !read_digest (strsep (&text, "\n"), to))
        return pxi_fail (PX_ECONFIG, why, "line %d: not a file of learned values", version ? 2 : 1);
    const size_t n_max = pxi_min (n_lines, PXI_LEARNED_ROWS_MAX);
    if (!(to->rows = calloc (n_max + 1, sizeof *to->rows)))
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    unsigned number = 2;
    for (char *line; (line = strsep (&text, "\n"));) {
        number++;
        if (*line && (to->n == n_max || !read_row (line, &to->rows[to->n++])))
            return pxi_fail (PX_ECONFIG, why, "line %u: not a row of learned values", number);
    }
    return PX_OK;
}

px_err pxi_learned_read (const char *path, pxi_learned *learned, char *why)
{
    pxi_text text = {0};
    *learned = (pxi_learned){.n = 0};
    if (access (path, F_OK) != 0)
        return PX_OK;
    px_err err = pxi_text_read (path, FILE_SIZE_MAX, &text, why);
    if (err == PX_OK)
        err = parse (text.bytes, learned, why);
    pxi_text_free (&text);
    if (err != PX_OK) {
        free (learned->rows);
        *learned = (pxi_learned){.n = 0};
    }
    return err;
}

/* ---- the directory ---------------------------------------------------------------------------- */

static int is_learned (const struct dirent *entry)
{
    const char *dot = strrchr (entry->d_name, '.');
    return dot && entry->d_name[0] != '.' && strcmp (dot, SUFFIX) == 0;
}

bool pxi_learned_each (const char *directory, pxi_learned_fn *visit, void *context)
{
    char path[PXI_PROFILE_PATH_MAX];
    struct dirent **entries;
    const int n = scandir (directory, &entries, is_learned, alphasort);
    if (n < 0)
        return errno == ENOENT;
    for (int i = 0; i < n; i++) {
        char *name = entries[i]->d_name;
        const bool fits =
            (size_t)pxi_format (path, sizeof path, "%s/%s", directory, name) < sizeof path;
        name[strlen (name) - strlen (SUFFIX)] = '\0';
        if (fits)
            visit (context, name, path);
        free (entries[i]);
    }
    free (entries);
    return true;
}

typedef struct oldest_file {
    uint32_t n_files;
    struct timespec written;
    char path[PXI_PROFILE_PATH_MAX];
} oldest_file;

static void compare_age (void *context, const char *program, const char *path)
{
    oldest_file *found = context;
    struct stat status;
    if (stat (path, &status) != 0)
        return;
    const struct timespec at = status.st_mtim;
    if (!found->n_files++ || at.tv_sec < found->written.tv_sec ||
        (at.tv_sec == found->written.tv_sec && at.tv_nsec < found->written.tv_nsec)) {
        found->written = at;
        pxi_format (found->path, sizeof found->path, "%s", path);
    }
}

/* Make the directory of a new file, and room in it. */
static bool make_room (const char *path)
{
    char directory[PXI_PROFILE_PATH_MAX];
    oldest_file oldest;
    const char *slash = strrchr (path, '/');
    pxi_format (directory, sizeof directory, "%.*s", slash ? (int)(slash - path) : 1,
                slash ? path : ".");
    if (!pxi_folder_make (directory, 0700, 0755))
        return false;
    do {
        oldest.n_files = 0;
        pxi_learned_each (directory, compare_age, &oldest);
    } while (oldest.n_files >= PXI_LEARNED_FILES_MAX && unlink (oldest.path) == 0 &&
             oldest.n_files > PXI_LEARNED_FILES_MAX);
    return true;
}

bool pxi_learned_write (const char *path, const pxi_learned *learned)
{
    pxi_new_file file;
    if ((access (path, F_OK) != 0 && !make_room (path)) ||
        !pxi_file_begin (&file, path, PXI_FILE_UNSYNCED))
        return false;
    fprintf (file.file, HEAD "%d\n" DIGEST "%s\n", VERSION,
             learned->digest[0] ? learned->digest : "-");
    for (uint64_t i = pxi_above (learned->n, PXI_LEARNED_ROWS_MAX); i < learned->n; i++) {
        const pxi_learned_row *row = &learned->rows[i];
        fprintf (file.file,
                 "%" PRIx64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64
                 " %" PRIu64 " %s\n",
                 row->input, row->size_bytes, row->count, row->run_ns, row->deviation_ns,
                 row->memory_mib, row->cpus, row->result_bytes, row->kind);
    }
    return pxi_file_end (&file);
}
