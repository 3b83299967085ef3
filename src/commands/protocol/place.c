#include "commands/protocol/place.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "commands/support/text.h"

/* The number of processes is left out: it counts those of a user, who is another one on each host. */
const int place_resources[PLACE_LIMITS] = {RLIMIT_AS,      RLIMIT_CPU,    RLIMIT_DATA, RLIMIT_FSIZE,
                                           RLIMIT_MEMLOCK, RLIMIT_NOFILE, RLIMIT_STACK};

#define AT(member) offsetof (command_place, member)
static const size_t texts[] = {AT (folder),  AT (mark),      AT (home),  AT (path),
                               AT (zone),    AT (zone_rule), AT (shell), AT (spool),
                               AT (workdir), AT (user),      AT (group), AT (user_home)};
static const size_t lists[] = {AT (environment), AT (returns),  AT (programs), AT (versions),
                               AT (locales),     AT (software), AT (ambient),  AT (live)};
enum { N_TEXTS = sizeof texts / sizeof *texts, N_LISTS = sizeof lists / sizeof *lists };
#define TEXT_OF(place, i) (*(const char **)((uintptr_t)(place) + texts[i]))
#define LIST_OF(place, i) (*(const char *const **)((uintptr_t)(place) + lists[i]))

/* The head of a written place. Behind it are the texts and the lists, each string with a NUL byte, and the files. */
typedef struct place_head {
    place_process from;
    uint64_t n[N_LISTS], files_size;
} place_head;
_Static_assert(sizeof (place_head) == 384 && N_TEXTS == 12, "journals store this: see detached.h");

void place_add (text *to, const command_place *added)
{
    place_head head = {.from = added->from, .files_size = added->files_size};
    for (size_t i = 0; i < N_LISTS; i++)
        head.n[i] = text_count (LIST_OF (added, i));
    text_add (to, (const char *)&head, sizeof head);
    for (size_t i = 0; i < N_TEXTS; i++)
        text_push (to, TEXT_OF (added, i) ? TEXT_OF (added, i) : "");
    for (size_t i = 0; i < N_LISTS; i++) {
        for (size_t k = 0; k < head.n[i]; k++)
            text_push (to, LIST_OF (added, i)[k]);
    }
    text_add (to, added->files ? added->files : "", added->files_size);
}

bool place_read (const char *bytes, size_t size, command_place *read)
{
    return place_read_as (bytes, size, &(place_layout){sizeof read->from, N_TEXTS, N_LISTS}, read);
}

bool place_read_as (const char *bytes, size_t size, const place_layout *layout, command_place *read)
{
    place_head head;
    const size_t counts_size = layout->n_lists * sizeof *head.n,
                 head_size = layout->process_size + counts_size + sizeof head.files_size;
    *read = (command_place){0};
    if (size < head_size)
        return false;
    const char *at = bytes + head_size, *end = bytes + size;
    memcpy (&read->from, bytes, layout->process_size);
    memcpy (head.n, bytes + layout->process_size, counts_size);
    memcpy (&head.files_size, at - sizeof head.files_size, sizeof head.files_size);
    const char **strings = text_strings (&at, end, layout->n_texts);
    bool is_whole = strings != NULL;
    for (size_t i = 0; is_whole && i < layout->n_texts; i++)
        TEXT_OF (read, i) = strings[i];
    free (strings);
    for (size_t i = 0; is_whole && i < layout->n_lists; i++)
        is_whole = (LIST_OF (read, i) = text_strings (&at, end, head.n[i])) != NULL;
    read->files = at;
    read->files_size = head.files_size;
    if (is_whole && head.files_size == (uint64_t)(end - at) &&
        text_count (read->versions) == text_count (read->programs))
        return true;
    place_free (read);
    return false;
}

void place_free (command_place *of)
{
    for (size_t i = 0; i < N_LISTS; i++) {
        free ((void *)(uintptr_t)LIST_OF (of, i));
        LIST_OF (of, i) = NULL;
    }
}

static uint64_t inode_of (const char *path)
{
    struct stat status;
    return stat (path, &status) == 0 ? status.st_ino : 0;
}

void place_host_read (place_host *read)
{
    *read = (place_host){.network = inode_of ("/proc/self/ns/net"),
                         .processes = inode_of ("/proc/self/ns/pid"),
                         .mounts = inode_of ("/proc/self/ns/mnt"),
                         .user = geteuid ()};
    FILE *file = fopen ("/proc/sys/kernel/random/boot_id", "re");
    if (!file || !fgets (read->boot, sizeof read->boot, file))
        read->boot[0] = '\0';
    if (file)
        fclose (file);
}

bool place_host_is (const place_host *one, const place_host *other)
{
    return one->boot[0] && !strncmp (one->boot, other->boot, sizeof one->boot) &&
           one->network == other->network && one->processes == other->processes;
}

bool place_is_here (const command_place *of, char why[PX_WHY_SIZE])
{
    struct stat folder, mark;
    if (!*of->folder)
        return true;
    if (stat (of->folder, &folder) != 0)
        snprintf (why, PX_WHY_SIZE, "%s: %s", of->folder, strerror (errno));
    else if (*of->mark ? stat (of->mark, &mark) != 0
                       : folder.st_dev != of->from.device || folder.st_ino != of->from.inode)
        snprintf (why, PX_WHY_SIZE,
                  "%s is a different directory on that host than on the submitting host",
                  of->folder);
    else
        return true;
    return false;
}

bool place_read_zone_rule (const char *path, char *rule, size_t size)
{
    char end[NAME_MAX];
    int fd = open (path, O_RDONLY | O_CLOEXEC);
    off_t whole = fd < 0 ? 0 : lseek (fd, 0, SEEK_END),
          at = whole > NAME_MAX ? whole - NAME_MAX : 0;
    ssize_t n = whole > 0 ? pxi_file_read_at (fd, end, NAME_MAX, at) : 0;
    const char *before = n > 1 && end[n - 1] == '\n' ? memrchr (end, '\n', (size_t)n - 1) : NULL;
    pxi_descriptor_close (fd);
    if (before)
        snprintf (rule, size, "%.*s", (int)(end + n - before - 2), before + 1);
    return before != NULL;
}

bool place_has_locale (const char *name)
{
    locale_t found = newlocale (LC_CTYPE_MASK, name, (locale_t)0);
    if (found)
        freelocale (found);
    return found != (locale_t)0;
}
