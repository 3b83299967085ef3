/* store: programs of other peers on the disk. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "store/cache.h"

static char directory[] = "/tmp/peerexec-cache-XXXXXX";
static pxi_cache cache;

static void begin (void)
{
    char why[PX_WHY_SIZE] = "";
    cr_assert_not_null (mkdtemp (directory));
    cr_assert_eq (pxi_cache_open_in (&cache, directory, PXI_CACHE_PROGRAMS, why), PX_OK, "%s", why);
}

static void end (void)
{
    cr_expect_eq (rmdir (cache.folder), 0, "a file is left");
    rmdir (directory);
}

TestSuite (cache, .init = begin, .fini = end);
TestSuite (coming, .init = begin, .fini = end);

static pxi_coming *coming_new (uint64_t key, bool alone)
{
    char why[PX_WHY_SIZE] = "";
    pxi_coming *coming = NULL;
    uint64_t others_bytes;
    px_err err = pxi_coming_new (&cache, key, alone, &coming, &others_bytes, why);
    cr_assert_eq (err, PX_OK, "%s", why);
    return coming;
}

static void add (pxi_coming *coming, uint64_t offset, const char *text, uint64_t here_bytes)
{
    char why[PX_WHY_SIZE] = "";
    px_err err = pxi_coming_add (coming, offset, text, strlen (text), here_bytes, why);
    cr_assert_eq (err, PX_OK, "%s", why);
}

static pxi_digest put (const char *text, char path[PATH_MAX])
{
    char why[PX_WHY_SIZE] = "";
    pxi_digest digest;
    pxi_digest_bytes (text, strlen (text), &digest);
    pxi_coming *coming = coming_new (pxi_digest_key (&digest), false);
    add (coming, 0, text, strlen (text));
    cr_assert_eq (pxi_coming_end (&coming, &digest, path, why), PX_OK, "%s", why);
    return digest;
}

Test (cache, finds_a_program_that_is_whole)
{
    char path[PATH_MAX], found[PATH_MAX];
    pxi_digest digest = put ("a program", path), found_digest;
    uint64_t key = pxi_digest_key (&digest);
    cr_expect_not (pxi_cache_find (&cache, key + 1, found, &found_digest));
    cr_assert (pxi_cache_find (&cache, key, found, &found_digest));
    cr_expect_str_eq (found, path);
    cr_expect_eq (memcmp (&found_digest, &digest, sizeof digest), 0);
    chmod (path, 0700);
    cr_assert_eq (truncate (path, 3), 0);
    cr_expect_not (pxi_cache_find (&cache, key, found, &found_digest));
    cr_expect_neq (access (path, F_OK), 0, "what is left of a program is removed");
}

Test (coming, is_whole_when_all_parts_are_there_whatever_their_order)
{
    char path[PATH_MAX], why[PX_WHY_SIZE];
    pxi_digest digest;
    pxi_digest_bytes ("abcdefgh", 8, &digest);
    uint64_t key = pxi_digest_key (&digest);
    for (uint64_t wrong = 0; wrong < 2; wrong++) {
        pxi_coming *coming = coming_new (key + wrong, false);
        add (coming, 3, "def", 0);
        add (coming, 0, "abc", 6);
        add (coming, 6, "gh", 8);
        cr_expect_eq (pxi_coming_end (&coming, &digest, path, why), wrong ? PX_EMALFORMED : PX_OK);
        cr_assert_null (coming);
    }
    cr_assert (pxi_cache_find (&cache, key, path, &digest));
    cr_expect_eq (unlink (path), 0);
}

Test (coming, is_got_by_one_process_and_seen_by_the_others)
{
    char why[PX_WHY_SIZE];
    uint64_t others_bytes = 99;
    pxi_coming *first = coming_new (7, false), *second = NULL;
    cr_expect_eq (pxi_coming_new (&cache, 7, false, &second, &others_bytes, why), PX_EAGAIN);
    cr_expect_eq (others_bytes, 0);
    add (first, 0, "abc", 3);
    cr_expect_eq (pxi_coming_new (&cache, 7, false, &second, &others_bytes, why), PX_EAGAIN);
    cr_expect_eq (others_bytes, 3);
    second = coming_new (7, true);
    pxi_cache_sweep (&cache, PXI_EVICT_OLD);
    pxi_coming_drop (&first);
    first = coming_new (7, false);
    pxi_coming_drop (&first);
    pxi_coming_drop (&second);
    cr_expect_eq (rmdir (cache.folder), 0, "a file in use was swept away, or a file is left");
    cr_assert_eq (mkdir (cache.folder, 0700), 0);
}

Test (coming, leaves_nothing_of_a_process_that_has_died)
{
    char path[PATH_MAX];
    snprintf (path, sizeof path, "%.*s/.begun-0000000000000007", PATH_MAX - 40, cache.folder);
    int fd = open (path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    cr_assert (fd >= 0 && close (fd) == 0);
    pxi_cache_sweep (&cache, PXI_EVICT_OLD);
    cr_expect_neq (access (path, F_OK), 0);
}

Test (coming, is_no_larger_than_the_cache)
{
    char why[PX_WHY_SIZE];
    cr_expect_eq (pxi_coming_fits (PXI_PROGRAM_BYTES_MAX, why), PX_OK);
    cr_expect_eq (pxi_coming_fits (PXI_PROGRAM_BYTES_MAX + 1, why), PX_ETOOBIG);
    cr_expect_str_eq (why, "the program is too large: it has 1025 MiB, and at most 1024 MiB can be "
                           "shipped; strip it, or move its data to files");
}

Test (cache, a_relative_folder_is_kept_with_its_whole_path)
{
    char why[PX_WHY_SIZE] = "", whole[PATH_MAX];
    pxi_cache relative;
    cr_assert_eq (chdir (directory), 0);
    cr_assert_eq (pxi_cache_open_in (&relative, "journal", PXI_CACHE_JOURNALED, why), PX_OK, "%s",
                  why);
    snprintf (whole, sizeof whole, "%s/journal/programs", directory);
    cr_expect_str_eq (relative.folder, whole);
    cr_expect_eq (rmdir (whole), 0);
    cr_expect_eq (rmdir ("journal"), 0);
}
