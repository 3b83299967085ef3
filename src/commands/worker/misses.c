#include "commands/worker/misses.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/disk.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/model/listing_set.h"

enum { KEPT_MAX = 1 << 16, KEY_SIZE = PATH_MAX + 24 };

/* An answer that needs no action: the names of a listing, or nothing for a path that is missing on both hosts. */
typedef struct answer {
    size_t size;
    char bytes[];
} answer;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static table answers;

static void make_key (const misses *of, char kind, const char *path, char key[KEY_SIZE])
{
    pxi_format (key, KEY_SIZE, "%" PRIx64 "%c%s", pxi_checksum (of->from, sizeof *of->from), kind,
                path);
}

static bool recall (const char *key, text *to)
{
    pthread_mutex_lock (&lock);
    const answer *known = table_find (&answers, key);
    if (known && known->size && to)
        text_add (to, known->bytes, known->size);
    pthread_mutex_unlock (&lock);
    return known != NULL;
}

static void remember (const char *key, const char *bytes, size_t size)
{
    pthread_mutex_lock (&lock);
    if (answers.n >= KEPT_MAX)
        table_clear (&answers);
    answer *made =
        table_find (&answers, key) ? NULL : table_get (&answers, key, sizeof *made + size);
    if (made) {
        made->size = size;
        memcpy (made->bytes, bytes, size);
    }
    pthread_mutex_unlock (&lock);
}

__attribute__ ((destructor)) static void forget_all (void)
{
    if (pthread_mutex_trylock (&lock) != 0)
        return;
    table_clear (&answers);
    pthread_mutex_unlock (&lock);
}

static bool ask (const misses *of, const char *path, uint32_t flags, record *told)
{
    text request = {0};
    record_reader reply = {0};
    const bool restarts = of->use == SYSTEM_RESTARTS && !(flags & WANT_NAMES);
    record_add (&request, &(record){RECORD_WANT_SYSTEM, flags,
                                    .state.inode = restarts ? of->key : 0, .path = path});
    bool has_answer = of->ask (of->context, &request, &reply);
    free (request.bytes);
    while (has_answer && (has_answer = record_next (&reply, told)) && told->kind == RECORD_TURN)
        continue;
    return has_answer;
}

/* Small images leave out these files, which change no result. Python reads the last kind at each start, but an import
 * of that package would miss its directory. */
static bool is_dispensable (const char *path)
{
    return strstr (path, "/__pycache__") || !strcmp (path, "/usr/share/locale/locale.alias") ||
           strstr (path, "-nspkg.pth");
}

bool misses_note (const misses *of, const char *path, abort_cause *cause)
{
    char key[KEY_SIZE];
    record told;
    const bool warns = of->use == SYSTEM_WARNS;
    make_key (of, warns ? 'w' : 'm', path, key);
    if (recall (key, NULL) || is_dispensable (path) || !record_path_is_valid (path))
        return true;
    *cause = ABORT_CHANGED;
    if (!ask (of, path, (warns ? WANT_WARNING : 0) | (system_has_library (path) ? 0 : WANT_LIBRARY),
              &told))
        return false;
    *cause = of->use == SYSTEM_RESTARTS ? ABORT_BORROWS : ABORT_LACKS;
    if (told.state.mode && !warns)
        return false;
    remember (key, "", 0);
    return true;
}

/* A command that cannot restart would not find the names that it is shown. */
bool misses_list (const misses *of, const char *directory, text *to)
{
    char key[KEY_SIZE];
    record told;
    text names = {0};
    make_key (of, 'l', directory, key);
    if (of->use == SYSTEM_WARNS || is_dispensable (directory) || recall (key, to))
        return true;
    if (!ask (of, directory, WANT_NAMES, &told))
        return false;
    const int fd = open (directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    for (size_t at = 0, size; fd >= 0 && told.kind == RECORD_LISTING && at < told.size;
         at += size) {
        struct stat status;
        const char *entry = (const char *)told.bytes + at;
        size = strlen (entry + 1) + 2;
        if (fstatat (fd, entry + 1, &status, AT_SYMLINK_NOFOLLOW) != 0 &&
            strcmp (entry + 1, "__pycache__") != 0)
            text_add (&names, entry, size);
    }
    to->failed |= names.failed || fd < 0;
    if (!to->failed) {
        remember (key, names.size ? names.bytes : "", names.size);
        text_add (to, names.size ? names.bytes : "", names.size);
    }
    pxi_descriptor_close (fd);
    free (names.bytes);
    return true;
}

/* Local disks that were cloned from one image have equal inode numbers and times, too. */
bool misses_are_possible (const misses *of, const char *path)
{
    char key[KEY_SIZE];
    record told;
    place_host here;
    make_key (of, 'p', path, key);
    if (recall (key, NULL))
        return true;
    make_key (of, 'i', path, key);
    if (recall (key, NULL) || !ask (of, path, WANT_NAMES, &told))
        return false;
    const file_state own = file_state_at (path);
    place_host_read (&here);
    const bool is_same = own.inode == told.state.inode && own.ctime_ns == told.state.ctime_ns &&
                         (pxi_disk_is_networked (path) ||
                          (own.device == told.state.device &&
                           !strncmp (here.boot, of->from->host.boot, sizeof here.boot)));
    const bool has_files =
        told.kind == RECORD_LISTING ? told.size && !is_same : told.state.mode != 0;
    make_key (of, has_files ? 'p' : 'i', path, key);
    remember (key, "", 0);
    return has_files;
}

/* ---- notices ---------------------------------------------------------------------------------- */

/* Return true the first time in a run. */
static bool is_news (const misses *of, char kind, const char *path)
{
    char key[KEY_SIZE];
    make_key (of, kind, path, key);
    const bool is_known = recall (key, NULL);
    remember (key, "", 0);
    return !is_known && record_path_is_valid (path);
}

static void send_notices (const misses *of, text *notices)
{
    if (notices->size)
        of->ask (of->context, notices, &(record_reader){0});
    free (notices->bytes);
}

/* Return true if a path exists, and is no empty directory. */
static bool is_substantial (const char *path)
{
    int n_names = 0;
    DIR *all = opendir (path);
    if (!all)
        return access (path, F_OK) == 0;
    while (n_names < 3 && readdir (all))
        n_names++;
    closedir (all);
    return n_names == 3;
}

/* Translations are left out, since most programs probe for them. */
static bool tell_hidden (const misses *of, const char *path)
{
    text notice = {0};
    if (is_dispensable (path) || strstr (path, "/locale") || !is_news (of, 'h', path) ||
        !is_substantial (path))
        return false;
    record_add (&notice, &(record){RECORD_NOTICE, NOTICE_HIDES, .path = path});
    send_notices (of, &notice);
    return true;
}

/* Interpreters and libraries list the places of their own parts, which always differ. So only data counts. */
static void tell_unlisted (const misses *of, const char *directory, const text *listing)
{
    char path[PATH_MAX + NAME_MAX + 2];
    table listed = {0};
    if (!system_has (system_software, directory) ||
        fnmatch ("*/@(?(s)bin|lib?(32|x32|64|exec)|font*|perl*|tex*)?(/*)", directory,
                 FNM_EXTMATCH) == 0 ||
        !is_news (of, 'u', directory))
        return;
    listing_set_index_names (listing, &listed);
    DIR *all = opendir (directory);
    bool is_told = false;
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        pxi_format (path, sizeof path, "%s/%s", directory, entry->d_name);
        is_told = is_told || (*entry->d_name != '.' && !table_find (&listed, entry->d_name) &&
                              tell_hidden (of, path));
    }
    table_clear (&listed);
}

void misses_note_hidden (const misses *of, const char *path, const text *listing)
{
    if (listing)
        tell_unlisted (of, path, listing);
    else if (system_has (system_software, path) || system_has (system_settings, path))
        tell_hidden (of, path);
}

void misses_note_used (const misses *of, const text *paths)
{
    text notices = {0};
    EACH_PATH (path, *paths) {
        const bool is_font = system_has (fingerprint_fonts, path);
        if (!is_news (of, 'v', is_font ? fingerprint_fonts[0] : path))
            continue;
        const uint64_t version = is_font ? 1 : fingerprint_file (path);
        if (version)
            record_add (&notices, &(record){RECORD_NOTICE, NOTICE_USES, .state.inode = version,
                                            .path = path});
    }
    send_notices (of, &notices);
}

/* ---- drivers ---------------------------------------------------------------------------------- */

/* The paths in the loader's cache come first, since it prefers them. */
void misses_list_drivers (text *to)
{
    text all = {0};
    glob_t found = {0};
    system_list_libraries (&all);
    glob ("/usr/{lib/*-linux-gnu,lib64,lib,bin}/{libcuda*,libnv*,lib*_nvidia.so*,nvidia-smi}",
          GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        text_push (&all, found.gl_pathv[i]);
    EACH_PATH (at, all) {
        if (fnmatch (MISSES_DRIVER, strrchr (at, '/') + 1, FNM_EXTMATCH) == 0 &&
            access (at, F_OK) == 0)
            text_push (to, at);
    }
    globfree (&found);
    free (all.bytes);
}
