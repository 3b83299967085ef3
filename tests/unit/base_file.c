/* base: files that are read, written, copied and replaced as a whole. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/file.h"
#include "leak.h"

enum { SIZE = 3 << 20, LIMIT = 100000 };

static char folder[] = "/tmp/peerexec-file-XXXXXX", path[64], other[64];
static char *bytes, *found;

static void begin (void)
{
    cr_assert_not_null (mkdtemp (folder));
    snprintf (path, sizeof path, "%s/file", folder);
    snprintf (other, sizeof other, "%s/other", folder);
    bytes = malloc (SIZE);
    found = calloc (1, SIZE);
    for (int i = 0; i < SIZE; i++)
        bytes[i] = (char)(i * 31 + i / 4099);
}

static void end (void)
{
    free (bytes);
    free (found);
    unlink (path);
    unlink (other);
    cr_expect_eq (rmdir (folder), 0, "a file is left");
}

TestSuite (file, .init = begin, .fini = end);

/* Return the size of the file at `at`, whose bytes are then in `found`. */
static ssize_t load (const char *at)
{
    int fd = open (at, O_RDONLY | O_CLOEXEC);
    ssize_t size = pxi_file_read (fd, found, SIZE);
    close (fd);
    return size;
}

static mode_t mode_of (const char *at)
{
    struct stat status;
    return stat (at, &status) == 0 ? status.st_mode & 07777 : 0;
}

/* Have writes beyond a size fail, after a part. */
static void limit_size (rlim_t size)
{
    signal (SIGXFSZ, SIG_IGN);
    setrlimit (RLIMIT_FSIZE, &(struct rlimit){size, RLIM_INFINITY});
}

static void note (int number)
{
    (void)number;
}

static void *write_to (void *fd)
{
    return pxi_file_write (*(int *)fd, bytes, SIZE) ? bytes : NULL;
}

/* Both ends are non-blocking, each call moves a part, and a signal comes every 100 us. */
Test (file, passes_a_pipe_whole_in_spite_of_signals)
{
    int ends[2];
    pthread_t writer;
    void *written;
    const struct itimerval often = {{0, 100}, {0, 100}}, never = {{0, 0}, {0, 0}};
    sigaction (SIGALRM, &(struct sigaction){.sa_handler = note}, NULL);
    cr_assert_eq (pipe2 (ends, O_CLOEXEC | O_NONBLOCK), 0);
    setitimer (ITIMER_REAL, &often, NULL);
    pthread_create (&writer, NULL, write_to, &ends[1]);
    cr_expect_eq (pxi_file_read (ends[0], found, SIZE), SIZE);
    pthread_join (writer, &written);
    setitimer (ITIMER_REAL, &never, NULL);
    cr_expect_not_null (written);
    cr_expect_eq (memcmp (found, bytes, SIZE), 0);
    close (ends[1]);
    cr_expect_eq (pxi_file_read (ends[0], found, SIZE), 0, "the end");
    close (ends[0]);
}

Test (file, is_read_and_written_in_parts)
{
    int fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert (pxi_file_write_at (fd, bytes + 5, 95, 5) && pxi_file_write_at (fd, bytes, 5, 0));
    cr_expect_eq (pxi_file_read_at (fd, found, 80, 30), 70);
    cr_expect_eq (memcmp (found, bytes + 30, 70), 0);
    pxi_bytes *part = pxi_file_bytes (fd, 70, 30);
    cr_expect_eq (memcmp (pxi_bytes_data (part), bytes + 30, 70), 0);
    pxi_bytes_release (part);
    cr_expect_null (pxi_file_bytes (fd, 71, 30));
    cr_expect_eq (errno, EIO);
    cr_expect_eq (lseek (fd, 0, SEEK_CUR), 0, "the offset stays");
    close (fd);
    cr_expect_eq (pxi_file_read (fd, found, 1), -1);
    cr_expect_eq (errno, EBADF);
    TEST_NO_LEAKS ();
}

Test (file, is_copied_whole_or_in_part)
{
    cr_assert (pxi_file_put (path, bytes, SIZE, PXI_FILE_USUAL));
    int from = open (path, O_RDONLY | O_CLOEXEC),
        to = open (other, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_expect (pxi_file_copy (from, 0, PXI_FILE_REST, to));
    cr_expect_eq (load (other), SIZE);
    cr_expect_eq (memcmp (found, bytes, SIZE), 0);
    cr_expect_eq (lseek (to, 0, SEEK_CUR), SIZE, "what is written next comes behind it");
    cr_expect (pxi_file_copy (from, 0, PXI_FILE_REST, to));
    cr_expect_eq (lseek (to, 0, SEEK_END), 2 * SIZE);
    cr_assert (ftruncate (to, 0) == 0 && lseek (to, 0, SEEK_SET) == 0);
    cr_expect (pxi_file_copy (from, 7, 1000, to) && pxi_file_copy (from, SIZE - 9, 9, to));
    cr_expect_eq (load (other), 1009);
    cr_expect_eq (memcmp (found, bytes + 7, 1000) | memcmp (found + 1000, bytes + SIZE - 9, 9), 0);
    cr_expect_not (pxi_file_copy (from, SIZE - 9, 10, to));
    cr_expect_eq (errno, EIO);
    int full = open ("/dev/full", O_WRONLY | O_CLOEXEC);
    cr_expect_not (pxi_file_copy (from, 0, PXI_FILE_REST, full));
    cr_expect_eq (errno, ENOSPC);
    close (full);
    close (from);
    close (to);
}

Test (file, stays_as_it_was_if_the_disk_is_full)
{
    cr_assert (pxi_file_put (path, "old", 3, PXI_FILE_USUAL));
    limit_size (LIMIT);
    for (int rule = PXI_FILE_USUAL; rule <= PXI_FILE_SYNCED; rule++) {
        cr_expect_not (pxi_file_put (path, bytes, SIZE, (pxi_file_rule)rule));
        cr_expect_eq (errno, EFBIG);
    }
    limit_size (RLIM_INFINITY);
    cr_expect_eq (load (path), 3);
    cr_expect_not (pxi_file_put ("/dev/full", bytes, 100, PXI_FILE_SYNCED));
    cr_expect_eq (errno, ENOSPC);
    TEST_NO_LEAKS ();
}

static atomic_bool is_over;

static void *read_often (void *halves)
{
    static char seen[LIMIT];
    while (!is_over) {
        int fd = open (path, O_RDONLY | O_CLOEXEC);
        ssize_t size = pxi_file_read (fd, seen, LIMIT);
        *(int *)halves += size != LIMIT || seen[0] != seen[LIMIT - 1];
        close (fd);
    }
    return NULL;
}

Test (file, is_never_seen_half_written)
{
    int halves = 0;
    pthread_t reader;
    memset (bytes, 'a', LIMIT);
    memset (bytes + LIMIT, 'b', LIMIT);
    cr_assert (pxi_file_put (path, bytes, LIMIT, PXI_FILE_USUAL));
    pthread_create (&reader, NULL, read_often, &halves);
    for (int i = 0; i < 300; i++)
        cr_assert (pxi_file_put (path, bytes + i % 2 * LIMIT, LIMIT, PXI_FILE_USUAL));
    is_over = true;
    pthread_join (reader, NULL);
    cr_expect_eq (halves, 0);
}

/* A file with several names keeps them, unless it has to be a new one. */
Test (file, keeps_links_and_permissions)
{
    struct stat before, after;
    cr_assert (pxi_file_put (path, "one", 3, PXI_FILE_USUAL));
    chmod (path, 0640);
    cr_assert_eq (symlink (path, other), 0);
    cr_expect (pxi_file_put (other, "four", 4, PXI_FILE_USUAL));
    cr_expect (lstat (other, &after) == 0 && S_ISLNK (after.st_mode));
    cr_expect_eq (mode_of (path), 0640);
    cr_expect_eq (load (path), 4);
    unlink (other);
    cr_assert (link (path, other) == 0 && stat (path, &before) == 0);
    cr_expect (pxi_file_put (path, "seven", 5, PXI_FILE_USUAL));
    cr_expect (load (other) == 5 && stat (path, &after) == 0 && after.st_ino == before.st_ino);
    cr_expect (pxi_file_put (path, "eleven", 6, PXI_FILE_ANEW));
    cr_expect (load (other) == 5 && load (path) == 6 && mode_of (path) == 0640);
    cr_expect_not (pxi_file_put ("/dev/null", "", 0, PXI_FILE_ANEW));
}

Test (file, loses_only_a_torn_record_when_it_is_trimmed)
{
    const int fd = open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    cr_assert (pxi_file_write (fd, bytes, 21));
    for (int i = 0; i < 2; i++) {
        cr_expect (pxi_file_trim (fd, 8));
        cr_expect_eq (lseek (fd, 0, SEEK_END), 16);
    }
    close (fd);
}
