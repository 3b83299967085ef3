#include "commands/worker/misses.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/disk.h"
#include "base/print.h"
#include "commands/protocol/table.h"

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
    record_add (&request, &(record){RECORD_WANT_SYSTEM, flags, .path = path});
    bool has_answer = of->ask (of->context, &request, &reply);
    free (request.bytes);
    while (has_answer && (has_answer = record_next (&reply, told)) && told->kind == RECORD_TURN)
        continue;
    return has_answer;
}

/* Small images leave out these files, which change no result. */
static bool is_dispensable (const char *path)
{
    return strstr (path, "/__pycache__") || !strcmp (path, "/usr/share/locale/locale.alias");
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
                          !strncmp (here.boot, of->from->host.boot, sizeof here.boot));
    const bool has_files =
        told.kind == RECORD_LISTING ? told.size && !is_same : told.state.mode != 0;
    make_key (of, has_files ? 'p' : 'i', path, key);
    remember (key, "", 0);
    return has_files;
}

void misses_add_notice (text *to, system_notice kind, const char *about)
{
    record_add (to, &(record){RECORD_NOTICE, kind, .path = "/", .bytes = about,
                              .size = strlen (about) + 1});
}
