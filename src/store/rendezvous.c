/* Entries are never locked, so any file system will do. */
#include "store/rendezvous.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/print.h"
#include "net/transport.h"

void pxi_rendezvous_path (const char *cluster, const char *kind, const char *name,
                          char path[PATH_MAX])
{
    pxi_format (path, PATH_MAX, "%s.peers/%s%s", cluster, kind, name);
}

/* The time is this host's, since the clock of a file server may differ. */
void pxi_rendezvous_refresh (int fd)
{
    const struct timespec now = {.tv_sec = time (NULL)};
    futimens (fd, (const struct timespec[]){now, now});
}

bool pxi_rendezvous_set (const char *cluster, const char *kind, const char *name, bool is_there)
{
    char path[PATH_MAX];
    pxi_rendezvous_path (cluster, kind, name, path);
    if (!is_there)
        return unlink (path) == 0 || errno == ENOENT;
    const int fd = open (path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    pxi_rendezvous_refresh (fd);
    close (fd);
    return true;
}

bool pxi_rendezvous_is_fresh (const char *cluster, const char *kind, const char *name,
                              unsigned age_max_s)
{
    char path[PATH_MAX];
    struct stat status;
    pxi_rendezvous_path (cluster, kind, name, path);
    return stat (path, &status) == 0 && time (NULL) - status.st_mtime <= (time_t)age_max_s;
}

void pxi_rendezvous_read (const char *cluster, const char *kind, char *text, size_t size)
{
    char path[PATH_MAX];
    pxi_rendezvous_path (cluster, kind, "", path);
    const int fd = open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const ssize_t n = fd >= 0 ? pxi_file_read (fd, text, size - 1) : 0;
    text[n > 0 ? n : 0] = '\0';
    text[strcspn (text, "\n")] = '\0';
    if (fd >= 0)
        close (fd);
}

char **pxi_rendezvous_list (const char *cluster, const char *kind)
{
    char path[PATH_MAX];
    struct dirent **entries;
    pxi_rendezvous_path (cluster, "", "", path);
    const int n = scandir (path, &entries, NULL, NULL);
    if (n < 0)
        return NULL;
    size_t size = ((size_t)n + 1) * sizeof (char *), n_listed = 0;
    for (int i = 0; i < n; i++)
        size += strlen (entries[i]->d_name) + 1;
    char **names = calloc (1, size), *to = names ? (char *)(names + n + 1) : NULL;
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;
        if (names && name[0] != '.' && strncmp (name, kind, strlen (kind)) == 0 &&
            n_listed < PXI_LISTED_MAX) {
            names[n_listed++] = to;
            to = stpcpy (to, name + strlen (kind)) + 1;
        }
        free (entries[i]);
    }
    free (entries);
    return names;
}
