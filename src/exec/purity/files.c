/* Decides before each call whether a task may use a path, and which path the call gets. A relative path means what it
 * does at the submitter. Each use is compared anew, since files change while a job runs. */
#include <fcntl.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/digest.h"
#include "base/number.h"
#include "base/print.h"
#include "exec/fiber.h"
#include "exec/purity/record.h"
#include "module/files.h"

static char offered[PATH_MAX]; /* set before the program's own code runs; "" = no directory */

void pxi_purity_offer_files (const char *directory)
{
    pxi_format (offered, sizeof offered, "%s", directory);
    pxi_hooks_install ();
}

bool pxi_files_are_offered (void)
{
    return *offered != '\0';
}

/* ---- files that need no question -------------------------------------------------------------- */

static const char *file_name (const char *path)
{
    const char *slash = strrchr (path, '/');
    return slash ? slash + 1 : path;
}

static bool is_below (const char *path, const char *directory, size_t size)
{
    return size && strncmp (path, directory, size) == 0 && (!path[size] || path[size] == '/');
}

/* `directories` are separated by spaces. */
static bool is_below_any (const char *path, const char *directories)
{
    for (size_t size; (size = strcspn (directories, " "));
         directories += size + !!directories[size]) {
        if (is_below (path, directories, size))
            return true;
    }
    return false;
}

/* Return whether px_task_fetch () has stored the file. */
static bool is_fetched (const char *path)
{
    static const char stock[] = "/files/";
    const char *name = file_name (path);
    return name - path >= (ptrdiff_t)strlen (stock) &&
           strncmp (name - strlen (stock), stock, strlen (stock)) == 0 &&
           strspn (name, "0123456789abcdef") == PXI_DIGEST_HEX_SIZE - 1;
}

static bool is_temporary (const pxi_pool *pool, const char *path)
{
    const char *temporary = pool->config.temporary;
    return temporary && is_below (path, temporary, strlen (temporary));
}

/* Return whether the file has come with the job, and never changes. */
static bool belongs_to_job (const pxi_pool *pool, const char *path)
{
    const pxi_files *files = pool->config.module->files;
    return is_fetched (path) || (files && is_below (path, files->program, files->name_at - 1)) ||
           strcmp (path, pool->config.module->path) == 0;
}

static bool describes_host (const char *path)
{
    return is_below_any (path, "/proc /sys /dev /run /var/run") &&
           !is_below_any (path, "/dev/shm /dev/fd /dev/stdin /run/media");
}

static bool is_in_system_directory (const char *path)
{
    return is_below_any (path, "/usr /lib /lib32 /lib64 /etc /bin /sbin /opt /nix /gnu /snap "
                               "/var/lib /var/cache");
}

static bool is_in_tmp (const char *path)
{
    const size_t directory = (size_t)(file_name (path) - path);
    return (directory == strlen ("/tmp/") && strncmp (path, "/tmp/", directory) == 0) ||
           (directory == strlen ("/var/tmp/") && strncmp (path, "/var/tmp/", directory) == 0);
}

/* Write the path of the shipped file of this name. */
static bool find_shipped (const pxi_pool *pool, const char *path, char found[PATH_MAX])
{
    const char *shipped =
        pool ? pxi_files_find (pool->config.module->files, file_name (path)) : NULL;
    if (shipped)
        pxi_format (found, PATH_MAX, "%s", shipped);
    else if (!pool && *offered && *file_name (path))
        pxi_format (found, PATH_MAX, "%s/%s", offered, file_name (path));
    else
        return false;
    return access (found, F_OK) == 0;
}

/* ---- questions -------------------------------------------------------------------------------- */

uint64_t pxi_files_checksum (pxi_pool *pool, const char *path)
{
    struct stat status;
    uint64_t checksum = 0;
    const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0 && fstat (fd, &status) == 0 && S_ISREG (status.st_mode)) {
        const uint64_t changed_ns =
            (uint64_t)status.st_ctim.tv_sec * PXI_SECOND + (uint64_t)status.st_ctim.tv_nsec;
        const uint64_t key = pxi_mix64 (pxi_mix64 (status.st_dev ^ changed_ns) + status.st_ino);
        pthread_mutex_lock (&pool->lock);
        const bool is_known = pxi_map_get (&pool->purity->checksums, key, &checksum);
        pthread_mutex_unlock (&pool->lock);
        /* A second change within the same tick of the file system's clock would go unnoticed. */
        const bool is_old = changed_ns + PXI_SECOND < pxi_clock_unix_ns ();
        checksum = is_known ? checksum : pxi_checksum_file (fd);
        pthread_mutex_lock (&pool->lock);
        if (is_old)
            pxi_map_put (&pool->purity->checksums, key, checksum);
        pthread_mutex_unlock (&pool->lock);
    }
    pxi_descriptor_close (fd);
    return checksum;
}

/* An empty path asks only for the working directory. */
static bool ask_facts (const pxi_user *user, const char *path, const char *what, bool only_writes,
                       pxi_path_facts *facts)
{
    const pxi_query question = {.kind = PXI_QUERY_FILE, .number = only_writes};
    pxi_bytes *answer = pxi_user_ask (user, question, path, strlen (path) + 1, what);
    if (!answer)
        return false;
    const size_t size = pxi_min (pxi_bytes_size (answer), sizeof *facts - 1);
    memset (facts, 0, offsetof (pxi_path_facts, directory) + 1);
    memcpy (facts, pxi_bytes_data (answer), size);
    ((char *)facts)[size] = '\0';
    pxi_bytes_release (answer);
    return true;
}

/* Return whether the file at `own` serves for the submitter's at `path`. */
static bool serves (const pxi_user *user, const char *path, const pxi_path_facts *there,
                    const char *own, pxi_file_access access, pxi_path_facts *here)
{
    pxi_path_facts_read (own, here);
    const pxi_path_verdict verdict = pxi_path_verdict_of (there, here, access);
    if (verdict != PXI_PATH_IF_EQUAL)
        return verdict == PXI_PATH_SAME;
    const pxi_query check = {.kind = PXI_QUERY_CONTENT,
                             .number = pxi_files_checksum (user->pool, own)};
    pxi_bytes *answer = pxi_user_ask (user, check, path, strlen (path) + 1, path);
    const bool is_equal = pxi_bytes_size (answer) && *(const uint8_t *)pxi_bytes_data (answer);
    pxi_bytes_release (answer);
    return is_equal;
}

/* Return whether a task that the submitter cannot run means a file of this host. */
static bool is_workers_own (const char *path, const pxi_path_facts *there, pxi_file_access how)
{
    if (there->file.type)
        return false;
    return how != PXI_FILE_WRITTEN || !there->parent.type || access (path, F_OK) == 0 ||
           is_in_tmp (path);
}

static bool refuse_write (const pxi_user *user, const char *path)
{
    return pxi_user_refuse (user,
                            "it writes to %.200s, which %s does not share with the submitter: "
                            "return the data as a result, and keep temporary files in $TMPDIR",
                            path, user->pool->config.peer_name);
}

static bool refuse_path (const pxi_user *user, const char *path, const pxi_path_facts *there,
                         const pxi_path_facts *here, pxi_file_access access)
{
    const char *host = user->pool->config.peer_name;
    if (access == PXI_FILE_WRITTEN)
        return refuse_write (user, path);
    if (S_ISREG (there->file.type))
        return pxi_user_refuse (user, "it reads %.150s, which %s on %s: add --px-with %.150s", path,
                                here->file.type ? "differs" : "is missing", host, path);
    return pxi_user_refuse (
        user,
        "it uses %.200s, which is not the same on %s: use a shared file system, "
        "or pass the data as input",
        path, host);
}

/* ---- without the submitter -------------------------------------------------------------------- */

/* Return the innermost of the submitter's directories that has the path; PXI_RECORD_PLACES = none has. */
static size_t place_of (const pxi_record *record, const char *path)
{
    size_t found = *path == '/' ? PXI_RECORD_PLACES : PXI_RECORD_WORK, longest = 1;
    for (size_t i = 0; *path == '/' && i < PXI_RECORD_PLACES; i++) {
        const size_t size = strlen (record->directories[i]);
        if (size > longest && is_below (path, record->directories[i], size)) {
            found = i;
            longest = size;
        }
    }
    return found;
}

/* Read the facts of the file, or of the last directory on the way to it that exists. */
static void read_nearest (const char *path, pxi_path_facts *facts)
{
    char nearest[PATH_MAX];
    pxi_format (nearest, sizeof nearest, "%s", path);
    pxi_path_facts_read (nearest, facts);
    for (char *slash; !facts->file.type && (slash = strrchr (nearest, '/'));) {
        *slash = '\0';
        pxi_path_facts_read (*nearest ? nearest : "/", facts);
    }
}

typedef enum owner { SUBMITTERS, SHARED, WORKERS } owner;

/* `whole` is absolute. Nothing shows that a host's copy of the submitter's directories is up to date. Elsewhere, a file
 * that the worker lacks may be one that only the submitter has. */
static owner owner_of (const pxi_record *record, const char *path, const char *whole,
                       pxi_file_access how)
{
    const size_t place = place_of (record, path);
    pxi_path_facts here, directory = {0};
    read_nearest (whole, &here);
    if (place < PXI_RECORD_PLACES) {
        const pxi_record_place *at = &record->head.places[place];
        const pxi_file_facts there = {.device = at->device,
                                      .inode = at->inode,
                                      .born_ns = at->born_ns,
                                      .type = S_IFDIR,
                                      .is_on_network = at->is_on_network != 0};
        pxi_path_facts_read (record->directories[place], &directory);
        if (!pxi_file_is_same (&there, &directory.file, record->head.host.kernel == here.kernel))
            return SUBMITTERS;
    }
    if ((directory.file.type && directory.file.device == here.file.device) ||
        pxi_file_is_shared (&record->head.host, here.kernel, &here.file))
        return SHARED;
    pxi_path_facts_read (whole, &here);
    const bool is_own =
        here.file.type || (how == PXI_FILE_PROBED && is_in_tmp (whole)) ||
        (how == PXI_FILE_WRITTEN ? here.parent.type != 0 : is_in_system_directory (whole));
    return is_own && *path == '/' ? WORKERS : SUBMITTERS;
}

static bool use_alone (const pxi_user *user, const char *path, pxi_file_access how,
                       char instead[PATH_MAX])
{
    const pxi_record *record = user->pool->purity->record;
    const char *host = user->pool->config.peer_name;
    char copy[PATH_MAX];
    if (*path != '/')
        pxi_format (instead, PATH_MAX, "%s/%s", record->directories[PXI_RECORD_WORK], path);
    const owner of = owner_of (record, path, *instead ? instead : path, how);
    if (of != SHARED && how != PXI_FILE_WRITTEN && pxi_record_is_shipped (record, path) &&
        find_shipped (user->pool, path, copy)) {
        strcpy (instead, copy);
        return true;
    }
    if (of != SUBMITTERS)
        return true;
    if (how == PXI_FILE_WRITTEN)
        return refuse_write (user, path);
    return pxi_user_refuse (
        user,
        "it reads %.200s, which %s does not share with the submitter, and %s: "
        "use a shared file system, or ship each file with --px-with or peer-run --with",
        path, host, pxi_user_why_alone (user));
}

/* ---- with the submitter ----------------------------------------------------------------------- */

/* With the lock. */
static void keep_directory (pxi_purity *purity, const char *directory)
{
    if (!purity->has_directory)
        strcpy (purity->directory, directory);
    purity->has_directory = true;
}

/* With the lock. */
static uint64_t key_of_parent (const pxi_purity *purity, const char *path)
{
    return pxi_checksum (path, (size_t)(file_name (path) - path)) ^
           (*path == '/' ? 0 : pxi_mix_text (1, purity->directory));
}

static void note_shared (pxi_pool *pool, const char *path, const pxi_path_facts *there,
                         const pxi_path_facts *here)
{
    if (!pxi_file_is_same (&there->parent, &here->parent, there->kernel == here->kernel))
        return;
    pthread_mutex_lock (&pool->lock);
    keep_directory (pool->purity, there->directory);
    if (strcmp (pool->purity->directory, there->directory) == 0)
        pxi_map_put (&pool->purity->shared, key_of_parent (pool->purity, path), 1);
    pthread_mutex_unlock (&pool->lock);
}

/* A cancelled task may remove its files, or save its state, when its job has already ended at the submitter. It can do
 * that in the directories that were found to be shared. */
static bool ask_or_recall (const pxi_user *user, const char *path, pxi_file_access access,
                           pxi_path_facts *there, bool *is_recalled)
{
    pxi_purity *purity = user->pool->purity;
    pxi_user asker = *user;
    pthread_mutex_lock (&user->pool->lock);
    asker.is_sure = pxi_map_get (&purity->shared, key_of_parent (purity, path), NULL);
    pthread_mutex_unlock (&user->pool->lock);
    *is_recalled = false;
    if (ask_facts (&asker, path, path, access == PXI_FILE_WRITTEN && !user->updates, there))
        return true;
    *is_recalled = asker.is_sure && !pxi_user_is_alone (user) && pxi_user_counts (user);
    if (*is_recalled)
        strcpy (there->directory, purity->directory);
    return *is_recalled;
}

static bool compare (const pxi_user *user, const char *path, pxi_file_access access,
                     char instead[PATH_MAX])
{
    pxi_path_facts there, here, shipped;
    char copy[PATH_MAX];
    if (access == PXI_FILE_WRITTEN && !pxi_user_counts (user))
        return false;
    if (is_below_any (path, "/dev/fd /dev/stdin"))
        return pxi_user_refuse (
            user, "it reads %.200s, which other hosts do not get: pass the data as input", path);
    bool is_recalled;
    if (!ask_or_recall (user, path, access, &there, &is_recalled))
        return pxi_user_is_alone (user) && use_alone (user, path, access, instead);
    if (*path != '/')
        pxi_format (instead, PATH_MAX, "%s/%s", there.directory, path);
    if (is_recalled)
        return true;
    if (access != PXI_FILE_WRITTEN && there.file.type && find_shipped (user->pool, path, copy)) {
        if (serves (user, path, &there, copy, access, &shipped)) {
            strcpy (instead, copy);
            return true;
        }
        if (!pxi_user_counts (user)) /* the submitter may not have answered */
            return false;
    }
    const bool is_same = serves (user, path, &there, *instead ? instead : path, access, &here);
    note_shared (user->pool, path, &there, &here);
    if (is_same && (there.file.type || access == PXI_FILE_WRITTEN || !pxi_user_is_homeless (user)))
        return true;
    *instead = '\0';
    if (pxi_user_is_homeless (user) &&
        (is_workers_own (path, &there, access) ||
         (access != PXI_FILE_WRITTEN && serves (user, path, &there, path, access, &shipped))))
        return true;
    return pxi_user_counts (user) ? refuse_path (user, path, &there, &here, access) : false;
}

/* ---- uses ------------------------------------------------------------------------------------- */

/* Write the whole path of a file in an open directory, or in the current one of this process. */
static bool make_absolute (int directory, const char *path, char whole[PATH_MAX])
{
    char link[32] = "/proc/self/cwd";
    if (directory != AT_FDCWD)
        pxi_format (link, sizeof link, "/proc/self/fd/%d", directory);
    const ssize_t size = readlink (link, whole, PATH_MAX - 1);
    return size > 0 &&
           pxi_format (whole + size, PATH_MAX - (size_t)size, "/%s", path) < PATH_MAX - size;
}

/* While a program initializes itself, and in a stored job without a record, a shipped file stands for any missing one
 * of its name. */
static void use_unchecked (const pxi_pool *pool, const char *path, pxi_file_access how,
                           char instead[PATH_MAX])
{
    if (how == PXI_FILE_WRITTEN || (pool && pool->config.is_submitter) ||
        !find_shipped (pool, path, instead) || access (path, F_OK) == 0)
        *instead = '\0';
}

/* Each host has its own directory, so a file that is missing here may be one that the root task has written. */
static bool use_temporary (const pxi_user *user, const char *path, pxi_file_access how)
{
    const char *rest = path + strlen (user->pool->config.temporary);
    if (how == PXI_FILE_WRITTEN || access (path, F_OK) == 0)
        return true;
    pxi_bytes *answer = pxi_user_ask (user, (pxi_query){.kind = PXI_QUERY_TEMPORARY}, rest,
                                      strlen (rest) + 1, NULL);
    const bool is_there = pxi_bytes_size (answer) && *(const uint8_t *)pxi_bytes_data (answer);
    pxi_bytes_release (answer);
    return !is_there ||
           pxi_user_refuse (
               user, "it reads $TMPDIR%.200s, which is missing on %s: pass the data as input", rest,
               user->pool->config.peer_name);
}

/* A project may lie in /opt or /usr/src. */
static bool is_in_project (const char *path, const char *directory)
{
    return *directory && strchr (directory + 1, '/') &&
           is_below (path, directory, strlen (directory));
}

/* Return the directory that the submitter had when this pool first needed it; "" = it is not known. */
static const char *first_directory (const pxi_user *user)
{
    pxi_purity *purity = user->pool->purity;
    pxi_path_facts there;
    if (purity->record)
        return purity->record->directories[PXI_RECORD_WORK];
    if (purity->has_directory || purity->is_unheard || !ask_facts (user, "", NULL, false, &there))
        return purity->has_directory ? purity->directory : "";
    pthread_mutex_lock (&user->pool->lock);
    keep_directory (purity, there.directory);
    pthread_mutex_unlock (&user->pool->lock);
    return purity->directory;
}

/* A file that the system lacks may be the user's, as may one with the name of a shipped file. */
static bool belongs_to_system (const pxi_user *user, const char *path, pxi_file_access how)
{
    const pxi_record *record = user->pool->purity->record;
    return how != PXI_FILE_WRITTEN && is_in_system_directory (path) && access (path, F_OK) == 0 &&
           !(pxi_files_find (user->pool->config.module->files, file_name (path)) &&
             (!record || pxi_record_is_shipped (record, path))) &&
           !is_in_project (path, first_directory (user));
}

bool pxi_files_use (const pxi_user *user, int directory, const char *path, pxi_file_access access,
                    char instead[PATH_MAX])
{
    pxi_pool *pool = user->pool;
    char whole[PATH_MAX];
    PXI_ASSERT (pool || !user->flags);
    *instead = '\0';
    if (!path || !*path || strnlen (path, PATH_MAX) == PATH_MAX)
        return true;
    if (*path != '/' && (directory != AT_FDCWD || (user->flags && pool->purity->has_moved))) {
        if (!make_absolute (directory, path, whole))
            return true; /* the call fails, too */
        path = whole;
    }
    const bool is_plain = *path == '/' && !strstr (path, "/../");
    const bool is_hosts = is_plain && describes_host (path);
    const bool is_own = is_plain && pool && is_temporary (pool, path);
    const bool reads = access != PXI_FILE_WRITTEN || user->updates;
    if (is_plain && pool && belongs_to_job (pool, path))
        return true;
    if (reads ? pool || !is_hosts : pool && !is_own)
        pxi_user_binds (user);
    if (is_hosts)
        return true;
    if (!user->flags)
        use_unchecked (pool, path, access, instead);
    else if (is_own ? !use_temporary (user, path, access)
                    : !(is_plain && belongs_to_system (user, path, access)) &&
                          !compare (user, path, access, instead))
        return false;
    if (pool && access == PXI_FILE_WRITTEN)
        pool->purity->changes.is_likely = true;
    if (pool && reads)
        pxi_changes_note_file (pool, *instead ? instead : path);
    return true;
}

bool pxi_files_directory (const pxi_user *user, char path[PATH_MAX])
{
    const pxi_purity *purity = user->pool->purity;
    pxi_path_facts there;
    if (purity->has_moved)
        return false;
    const char *directory =
        ask_facts (user, "", "the current directory", false, &there) ? there.directory
        : pxi_user_is_alone (user) ? purity->record->directories[PXI_RECORD_WORK]
                                   : "";
    pxi_format (path, PATH_MAX, "%s", directory);
    return *path != '\0';
}

static bool is_loopback (const struct sockaddr_storage *to)
{
    const struct in6_addr *six = &((const struct sockaddr_in6 *)to)->sin6_addr;
    const uint32_t four = ntohl (((const struct sockaddr_in *)to)->sin_addr.s_addr);
    return to->ss_family == AF_INET
               ? four >> 24 == IN_LOOPBACKNET || !four
               : to->ss_family == AF_INET6 &&
                     (IN6_IS_ADDR_LOOPBACK (six) ||
                      (IN6_IS_ADDR_V4MAPPED (six) && six->s6_addr[12] == IN_LOOPBACKNET));
}

/* A local service is the same one only in the same network namespace of the same kernel. */
bool pxi_files_connect (const pxi_user *user, const void *address, size_t size)
{
    struct sockaddr_storage to = {0};
    pxi_path_facts there, here;
    memcpy (&to, address, pxi_min (size, sizeof to - 1));
    const char *name = ((const struct sockaddr_un *)&to)->sun_path;
    const char *path = to.ss_family == AF_UNIX && *name ? name : "/proc/self/ns/net";
    pxi_user_binds (user);
    if (!user->flags || pxi_user_is_homeless (user) ||
        (to.ss_family != AF_UNIX && !is_loopback (&to)) || is_temporary (user->pool, path))
        return true;
    if (!ask_facts (user, path, path, false, &there))
        return false;
    pxi_path_facts_read (path, &here);
    return (there.file.type == here.file.type && (!here.file.type || there.kernel == here.kernel) &&
            there.file.device == here.file.device && there.file.inode == here.file.inode) ||
           pxi_user_refuse (user,
                            "it connects to a local service, which is another one on %s: "
                            "connect to the host by its name",
                            user->pool->config.peer_name);
}
