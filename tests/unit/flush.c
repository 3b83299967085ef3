/* A full quota that the file system reports only when a file is closed, as NFS does: no such file counts as written.
 * tests/cluster/tools/full.py has the files that users name. */
#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/file.h"
#include "store/records.h"
#include "store/spill.h"
#include "store/stock.h"

static char folder[] = "/tmp/peerexec-flush-XXXXXX", why[PX_WHY_SIZE], path[PATH_MAX],
            old[PATH_MAX];
static pxi_cache cache;
static pxi_digest digest;
static bool is_full;

/* Linked with --wrap=close. */
int __real_close (int fd);
int __wrap_close (int fd);

int __wrap_close (int fd)
{
    bool fails = is_full && (fcntl (fd, F_GETFL) & O_ACCMODE) != O_RDONLY;
    int result = __real_close (fd);
    return fails ? (errno = EDQUOT, -1) : result;
}

static void begin (void)
{
    cr_assert_not_null (mkdtemp (folder));
    cr_assert_eq (pxi_cache_open_in (&cache, folder, PXI_CACHE_PROGRAMS, why), PX_OK);
    pxi_digest_bytes ("new", 3, &digest);
    snprintf (old, sizeof old, "%s/old", folder);
    snprintf (path, sizeof path, "%s/new", folder);
    cr_assert (pxi_file_put (old, "old", 3, PXI_FILE_USUAL));
    is_full = true;
}

static int remove_one (const char *name, const struct stat *status, int kind, struct FTW *walk)
{
    return remove (name);
}

static void end (void)
{
    nftw (folder, remove_one, 4, FTW_DEPTH | FTW_PHYS);
}

TestSuite (flush, .init = begin, .fini = end);

static pxi_coming *receive (void)
{
    pxi_coming *coming;
    uint64_t others_bytes;
    cr_assert_eq (
        pxi_coming_new (&cache, pxi_digest_key (&digest), true, &coming, &others_bytes, why),
        PX_OK);
    cr_assert_eq (pxi_coming_add (coming, 0, "new", 3, 3, why), PX_OK);
    return coming;
}

static void expect_quota (px_err err)
{
    cr_expect_eq (err, PX_ESYSTEM);
    cr_expect_not_null (strstr (why, strerror (EDQUOT)), "%s", why);
}

Test (flush, a_received_program_or_file_is_not_cached)
{
    int fd = -1;
    pxi_coming *program = receive (), *file = receive ();
    expect_quota (pxi_coming_end (&program, &digest, path, why));
    expect_quota (pxi_stock_keep (&cache, &file, &digest, &fd, path, why));
    cr_expect_not (pxi_cache_has (&cache, &digest));
}

Test (flush, a_delivered_file_does_not_replace_the_old_one)
{
    int fd = open ("/proc/self/exe", O_RDONLY);
    expect_quota (pxi_stock_take (fd, "/nonexistent", old, why));
    close (fd);
    char text[8];
    cr_expect_eq (pxi_file_read (fd = open (old, O_RDONLY), text, sizeof text), 3);
    close (fd);
}

Test (flush, a_result_is_not_moved_to_disk)
{
    pxi_spill *spill = pxi_spill_new (folder);
    pxi_bytes *bytes = pxi_bytes_copy ("new", 3);
    cr_expect (!pxi_spill_put (spill, bytes) && errno == EDQUOT);
    pxi_bytes_release (bytes);
    pxi_spill_free (&spill);
}

Test (flush, a_record_is_not_confirmed)
{
    pxi_records *records;
    cr_assert_eq (pxi_records_open (path, "results", PXI_RECORDS_CREATE, NULL, &records, why),
                  PX_OK);
    cr_expect (pxi_records_flush (records) == PX_ESYSTEM && errno == EDQUOT);
    pxi_records_close (&records);
}
