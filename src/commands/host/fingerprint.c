/* Each name adds its own checksum to a sum, since the order of a listing differs between hosts. Inode numbers and the
 * times of directories differ, too, and do not count. */
#include "commands/host/fingerprint.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/file.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/protocol/records.h"
#include "commands/host/system.h"

enum { HEAD_BYTES = 64 << 10, KEPT_MAX = 32 /* runs that use one host at once */ };

/* These differ between hosts that run the same commands alike. */
#define IGNORED "@(.*|__pycache__|nvidia-*|peerd|peer-*|*peerexec*)"

typedef enum detail {
    BY_CONTENT,
    BY_SIZE,  /* of a database that also has the times of installation */
    BY_NAMES, /* in a directory */
    BY_FILES  /* and the version of each file and link */
} detail;

static const struct source {
    const char *pattern;
    fingerprint_part part;
    detail by;
    int depth; /* of directories below it */
} SOURCES[] = {
    {"/{etc/os-release,var/lib/dpkg/status,lib/apk/db/installed}", FINGERPRINT_PACKAGES, BY_CONTENT,
     0},
    {"/var/lib/rpm/{Packages,Packages.db,rpmdb.sqlite}", FINGERPRINT_PACKAGES, BY_SIZE, 0},
    {"/var/{lib/pacman/local,db/pkg/*}", FINGERPRINT_PACKAGES, BY_NAMES, 0},
    {"/etc/alternatives", FINGERPRINT_PROGRAMS, BY_FILES, 0},
    {"/{usr/share/fonts,usr/local/share/fonts,etc/fonts/conf.d}", FINGERPRINT_FONTS, BY_NAMES, 3},
    {"/usr/local", FINGERPRINT_LOCAL, BY_NAMES, 0},
    {"/usr/local/{etc,include,lib,lib64,libexec,share}", FINGERPRINT_LOCAL, BY_FILES, 1},
    {"/usr/local/lib{,64}/*/{dist-packages,site-packages,site-library}", FINGERPRINT_LOCAL,
     BY_NAMES, 0}};

const char *const fingerprint_fonts[] = {"/usr/share/fonts", "/usr/local/share/fonts", NULL};

static uint64_t sum_head (int directory, const char *name, const struct stat *status)
{
    char *head = malloc (HEAD_BYTES);
    const int fd = head ? openat (directory, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    const ssize_t size = fd >= 0 ? pxi_file_read (fd, head, HEAD_BYTES) : 0;
    const uint64_t sum = size > 0 ? pxi_checksum (head, (size_t)size) : 0;
    pxi_descriptor_close (fd);
    free (head);
    return pxi_mix64 (sum ^ (uint64_t)status->st_size) | 1;
}

/* A package gives a file the same time on all hosts, in whole seconds. Other files have to be read. */
static uint64_t sum_version (int directory, const struct dirent *entry)
{
    char target[PATH_MAX] = "";
    struct stat status;
    if (entry->d_type != DT_REG && readlinkat (directory, entry->d_name, target, PATH_MAX - 1) > 0)
        return pxi_mix_text (0, target);
    if (fstatat (directory, entry->d_name, &status, 0) != 0 || !S_ISREG (status.st_mode))
        return 0;
    return status.st_mode ^ (status.st_mtim.tv_nsec ? sum_head (directory, entry->d_name, &status)
                                                    : pxi_mix64 ((uint64_t)status.st_mtime) +
                                                          (uint64_t)status.st_size);
}

/* A missing directory counts as an empty one. */
static uint64_t sum_directory (int parent, const char *name, detail by, int depth)
{
    uint64_t sum = 0;
    const int fd = openat (parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *all = fd >= 0 ? fdopendir (fd) : NULL;
    if (!all)
        pxi_descriptor_close (fd);
    for (const struct dirent *entry; (entry = pxi_folder_next (&all));) {
        if (fnmatch (IGNORED, entry->d_name, FNM_EXTMATCH) == 0)
            continue;
        uint64_t own = pxi_mix_text (0, entry->d_name);
        if (by == BY_FILES && entry->d_type != DT_DIR)
            own ^= sum_version (fd, entry);
        if (depth && (entry->d_type == DT_DIR || entry->d_type == DT_UNKNOWN))
            own ^= sum_directory (fd, entry->d_name, by, depth - 1);
        sum += pxi_mix64 (own);
    }
    return sum;
}

static void add_path (uint64_t *to, const char *path, detail by, int depth)
{
    const int fd = by == BY_CONTENT ? open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    const uint64_t sum = fd >= 0         ? pxi_checksum_file (fd)
                         : by == BY_SIZE ? file_state_at (path).size
                                         : sum_directory (AT_FDCWD, path, by, depth);
    pxi_descriptor_close (fd);
    *to += sum * (pxi_mix_text (0, path) | 1);
}

static fingerprint compute (const char *search_path)
{
    fingerprint made = {0};
    text programs = {0};
    for (const struct source *at = SOURCES; at < SOURCES + sizeof SOURCES / sizeof *at; at++) {
        glob_t found;
        if (glob (at->pattern, GLOB_BRACE | GLOB_NOSORT, NULL, &found) != 0)
            continue;
        for (size_t i = 0; i < found.gl_pathc; i++)
            add_path (&made.parts[at->part], found.gl_pathv[i], at->by, at->depth);
        globfree (&found);
    }
    fingerprint_list_programs (search_path, &programs);
    for (const char *path; (path = text_pop (&programs));)
        add_path (&made.parts[FINGERPRINT_PROGRAMS], path, BY_FILES, 0);
    free (programs.bytes);
    return made;
}

fingerprint fingerprint_take (const char *search_path, uint64_t run)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* protects what follows */
    static struct {
        uint64_t key;
        fingerprint value;
    } kept[KEPT_MAX];
    static size_t n_ever;
    const uint64_t key = pxi_mix_text (pxi_mix64 (run), search_path ? search_path : "") | 1;
    size_t i = 0;
    pthread_mutex_lock (&lock);
    while (i < KEPT_MAX && kept[i].key != key)
        i++;
    if (i == KEPT_MAX) {
        i = n_ever++ % KEPT_MAX;
        kept[i].key = key;
        kept[i].value = compute (search_path);
    }
    const fingerprint found = kept[i].value;
    pthread_mutex_unlock (&lock);
    return found;
}

const char *fingerprint_name (uint32_t parts)
{
    static const char *const names[FINGERPRINT_PARTS] = {"packages", "programs", "fonts",
                                                         "files in /usr/local"};
    PXI_ASSERT (parts && parts < 1U << FINGERPRINT_PARTS);
    return names[__builtin_ctz (parts)];
}

void fingerprint_list_programs (const char *search_path, text *to)
{
    char spelled[PATH_MAX], real[PATH_MAX];
    table seen = {0};
    for (const char *at = search_path && *search_path ? search_path : "/usr/bin:/bin"; *at;
         at += *at == ':') {
        const size_t size = strcspn (at, ":");
        pxi_format (spelled, sizeof spelled, "%.*s", (int)size, at);
        at += size;
        if (system_has (system_software, spelled) && realpath (spelled, real) &&
            system_has (system_software, real) && !table_find (&seen, real) &&
            table_get (&seen, real, 1))
            text_push (to, real);
    }
    table_clear (&seen);
}

uint64_t fingerprint_file (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 && S_ISREG (status.st_mode)
               ? sum_head (AT_FDCWD, path, &status)
               : 0;
}
