/* store: large files that tasks use. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "store/stock.h"

enum { NOBODY = 65534 };
static char directory[] = "/tmp/peerexec-stock-XXXXXX";
static pxi_cache stock;

/* Linked with --wrap=flock. All tests of the store run as on NFS, which locks a file only by a descriptor that is open
 * for what the lock protects: writing or reading. Folders are locked as anywhere. */
int __real_flock (int fd, int how);
int __wrap_flock (int fd, int how);

int __wrap_flock (int fd, int how)
{
    struct stat status;
    int access = fcntl (fd, F_GETFL) & O_ACCMODE, missing = how & LOCK_EX ? O_RDONLY : O_WRONLY;
    bool is_refused = !(how & LOCK_UN) && access == missing && fstat (fd, &status) == 0 &&
                      S_ISREG (status.st_mode);
    errno = EBADF;
    return is_refused ? -1 : __real_flock (fd, how);
}

/* Root may write to any file, so the tests run as somebody else. */
static void begin (void)
{
    char why[PX_WHY_SIZE] = "";
    cr_assert (geteuid () != 0 || seteuid (NOBODY) == 0);
    cr_assert_not_null (mkdtemp (directory));
    cr_assert_eq (pxi_cache_open_in (&stock, directory, PXI_CACHE_FILES, why), PX_OK, "%s", why);
}

static void end (void)
{
    pxi_cache_sweep (&stock, PXI_EVICT_ALL);
    cr_expect_eq (rmdir (stock.folder), 0, "a file is left");
    rmdir (directory);
}

TestSuite (stock, .init = begin, .fini = end);

/* Keep a file that has come with this text, under the digest that was asked for. */
static px_err keep (const char *text, const pxi_digest *digest, int *fd, char path[PATH_MAX])
{
    char why[PX_WHY_SIZE] = "";
    uint64_t others_bytes, size = strlen (text);
    pxi_coming *coming = NULL;
    cr_assert_eq (pxi_coming_new (&stock, 1, false, &coming, &others_bytes, why), PX_OK, "%s", why);
    cr_assert_eq (pxi_coming_reserve (coming, size, why), PX_OK, "%s", why);
    cr_assert_eq (pxi_coming_add (coming, 0, text, size, size, why), PX_OK, "%s", why);
    px_err err = pxi_stock_keep (&stock, &coming, digest, fd, path, why);
    cr_assert_null (coming);
    return err;
}

static pxi_digest put (const char *text, int *fd, char path[PATH_MAX])
{
    pxi_digest digest;
    pxi_digest_bytes (text, strlen (text), &digest);
    cr_assert_eq (keep (text, &digest, fd, path), PX_OK);
    return digest;
}

static void expect_text (const char *path, const char *text)
{
    char found[100] = "";
    FILE *file = fopen (path, "r");
    cr_assert_not_null (file);
    cr_assert_gt (fread (found, 1, sizeof found - 1, file), 0);
    fclose (file);
    cr_assert_str_eq (found, text);
}

Test (stock, has_a_file_as_long_as_somebody_uses_it)
{
    int fd;
    char path[PATH_MAX], found[PATH_MAX];
    struct stat status;
    pxi_digest digest = put ("a large file", &fd, path);
    int second = pxi_stock_find (&stock, &digest, 12, found);
    cr_assert_gt (second, 0);
    cr_assert_str_eq (found, path);
    expect_text (path, "a large file");
    close (fd);
    for (int i = 0; i < 3; i++)
        cr_assert (pxi_cache_sweep (&stock, PXI_EVICT_ALL), "it is used");
    close (second);
    cr_assert (pxi_cache_sweep (&stock, PXI_EVICT_OLD), "it was used since the last sweep");
    cr_assert (stat (path, &status) == 0 && (status.st_mode & 0777) == 0444,
               "tasks cannot write to it");
    const struct timespec idle[2] = {{.tv_sec = status.st_atime - 60}, {.tv_nsec = UTIME_OMIT}};
    cr_assert_eq (utimensat (AT_FDCWD, path, idle, 0), 0);
    cr_assert_not (pxi_cache_sweep (&stock, PXI_EVICT_OLD));
    cr_assert_eq (pxi_stock_find (&stock, &digest, 12, found), -1);
}

/* The file's mode lets nobody write, but a lock needs a descriptor for writing. */
Test (stock, removes_a_file_that_a_dead_process_had_ended)
{
    char path[PATH_MAX];
    snprintf (path, sizeof path, "%.*s/.begun-0000000000000007", PATH_MAX - 40, stock.folder);
    int fd = open (path, O_CREAT | O_WRONLY | O_CLOEXEC, 0444);
    cr_assert (fd >= 0 && close (fd) == 0);
    cr_assert_not (pxi_cache_sweep (&stock, PXI_EVICT_OLD));
    cr_assert_neq (access (path, F_OK), 0);
}

Test (stock, does_not_keep_another_file_than_was_asked_for)
{
    int fd = -1;
    char path[PATH_MAX];
    pxi_digest digest;
    pxi_digest_bytes ("this", 4, &digest);
    cr_assert_eq (keep ("that", &digest, &fd, path), PX_EMALFORMED);
    cr_assert_eq (fd, -1);
    cr_assert_not (pxi_cache_sweep (&stock, PXI_EVICT_OLD));
}

Test (stock, says_at_once_that_there_is_no_room)
{
    char why[PX_WHY_SIZE] = "";
    uint64_t others_bytes;
    pxi_coming *coming = NULL;
    cr_assert_eq (pxi_coming_new (&stock, 1, false, &coming, &others_bytes, why), PX_OK, "%s", why);
    cr_assert_eq (pxi_coming_reserve (coming, UINT64_C (1) << 60, why), PX_ESYSTEM);
    cr_assert_not_null (strstr (why, "cannot store a file in "), "%s", why);
    pxi_coming_drop (&coming);
}

Test (stock, gives_no_file_that_somebody_has_written_to)
{
    int fd;
    char path[PATH_MAX], found[PATH_MAX];
    pxi_digest digest = put ("as it was", &fd, path);
    cr_assert_eq (chmod (path, 0600), 0);
    int writer = open (path, O_WRONLY);
    cr_assert_eq (write (writer, "like", 4), 4);
    close (writer);
    cr_assert_eq (pxi_stock_find (&stock, &digest, 9, found), -1);
    close (fd);
}

Test (stock, keeps_unused_files_only_while_a_peer_is_running)
{
    int fd;
    char path[PATH_MAX];
    const int first = pxi_stock_enter (&stock);
    const pxi_digest digest = put ("a large file", &fd, path);
    close (fd);
    const int second = pxi_stock_enter (&stock);
    cr_expect_eq (access (path, F_OK), 0);
    close (first);
    close (second);
    const int later = pxi_stock_enter (&stock);
    cr_expect_eq (pxi_stock_find (&stock, &digest, 12, path), -1);
    close (later);
}

Test (stock, moves_a_file_to_its_user_unless_others_use_it)
{
    int fd;
    char path[PATH_MAX], to[PATH_MAX], why[PX_WHY_SIZE] = "";
    struct stat before, after;
    snprintf (to, sizeof to, "%s/taken", directory);
    for (int others = 0; others < 2; others++) {
        pxi_digest digest = put ("a result", &fd, path);
        int other = others ? pxi_stock_find (&stock, &digest, 8, path) : -1;
        cr_assert_eq (stat (path, &before), 0);
        cr_assert_eq (pxi_stock_take (fd, path, to, why), PX_OK, "%s", why);
        cr_assert_eq (stat (to, &after), 0);
        cr_assert_eq (before.st_ino == after.st_ino, !others);
        cr_assert (after.st_mode & S_IWUSR);
        cr_assert_gt (after.st_mtim.tv_sec, before.st_mtim.tv_sec);
        expect_text (to, "a result");
        if (others)
            close (other);
    }
    unlink (to);
    put ("a result", &fd, path);
    cr_assert_eq (pxi_stock_take (fd, path, "/dev/null/taken", why), PX_ESYSTEM);
    cr_assert_str_eq (why, "/dev/null/taken: Not a directory");
    pxi_stock_drop (fd, path);
    cr_assert_neq (access (path, F_OK), 0);
}
