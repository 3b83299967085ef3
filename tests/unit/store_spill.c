/* store: buffers in spill files. */
#include <criterion/criterion.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "emulated.h"
#include "leak.h"
#include "store/spill.h"

static char folder[] = "/tmp/peerexec-spill-XXXXXX";
static pxi_spill *spill;

static void begin (void)
{
    cr_assert_not_null (mkdtemp (folder));
    cr_assert_not_null (spill = pxi_spill_new (folder));
}

static void end (void)
{
    pxi_spill_free (&spill);
    rmdir (folder);
}

TestSuite (spill, .init = begin, .fini = end);

static uint32_t count_mappings (void)
{
    char line[1024];
    uint32_t n = 0;
    FILE *maps = fopen ("/proc/self/maps", "r");
    while (fgets (line, sizeof line, maps))
        n += strstr (line, folder) != NULL;
    fclose (maps);
    return n;
}

/* Return the disk space of the one file that is open. */
static uint64_t space_bytes (void)
{
    for (int fd = 0; fd < 100; fd++) {
        char link[64], path[1024] = "";
        struct stat status;
        snprintf (link, sizeof link, "/proc/self/fd/%d", fd);
        if (readlink (link, path, sizeof path - 1) > 0 && strstr (path, folder) &&
            !fstat (fd, &status))
            return (uint64_t)status.st_blocks * 512;
    }
    return 0;
}

static pxi_bytes *put (uint32_t number, size_t size)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    memset (pxi_bytes_data (bytes), (int)(number % 255 + 1), size);
    pxi_bytes *copy = pxi_spill_put (spill, bytes);
    int error = errno;
    pxi_bytes_release (bytes);
    errno = error;
    return copy;
}

static bool is_intact (const pxi_bytes *bytes, uint32_t number, size_t size)
{
    const uint8_t *data = pxi_bytes_data (bytes);
    return pxi_bytes_size (bytes) == size && data[0] == number % 255 + 1 &&
           !memcmp (data, data + 1, size - 1);
}

Test (spill, buffers_share_a_few_mappings_that_go_with_them)
{
    enum { N = 3000 };
    static pxi_bytes *all[N];
    for (uint32_t i = 0; i < N; i++)
        all[i] = put (i, 1 + 5 * i);
    cr_expect_leq (count_mappings (), 20);
    for (uint32_t i = 0; i < N; i++) {
        if (i % 7)
            pxi_bytes_release (all[i]);
    }
    pxi_spill_trim (spill);
    cr_expect_not (pxi_spill_needs_trim (spill) || pxi_spill_is_empty (spill));
    for (uint32_t i = 0; i < N; i += 7) {
        cr_assert (is_intact (all[i], i, 1 + 5 * i), "buffer %u", i);
        pxi_bytes_release (all[i]);
    }
    cr_expect (pxi_spill_needs_trim (spill));
    pxi_spill_trim (spill);
    cr_expect (pxi_spill_is_empty (spill));
    cr_expect_eq (count_mappings (), 0);
    TEST_NO_LEAKS ();
}

Test (spill, gives_back_the_space_of_a_buffer_between_others)
{
    skip_if_emulated ();
    enum { LARGE = 8 << 20 };
    pxi_bytes *before = put (1, 10), *large = put (2, LARGE), *after = put (3, 10);
    pxi_bytes *part = pxi_bytes_part (large, 0, 5);
    pxi_bytes_release (large);
    cr_expect_not (pxi_spill_needs_trim (spill), "a part keeps its buffer");
    pxi_bytes_release (part);
    pxi_spill_trim (spill);
    cr_expect_lt (space_bytes (), LARGE / 2);
    cr_expect (is_intact (before, 1, 10) && is_intact (after, 3, 10));
    pxi_bytes_release_all ((pxi_bytes *[]){before, after}, 2);
}

Test (spill, stays_within_the_limit_of_file_sizes_and_goes_on_after_a_failure)
{
    enum { LIMIT = 1 << 20, N = 5, SIZE = 400000 };
    pxi_bytes *all[N];
    struct rlimit limit;
    getrlimit (RLIMIT_FSIZE, &limit);
    signal (SIGXFSZ, SIG_IGN);
    cr_assert_eq (setrlimit (RLIMIT_FSIZE, &(struct rlimit){LIMIT, limit.rlim_max}), 0);
    for (uint32_t i = 0; i < N; i++) {
        all[i] = put (i, SIZE);
        cr_expect (!put (i, LIMIT + 1) && errno == EFBIG);
    }
    setrlimit (RLIMIT_FSIZE, &limit);
    for (uint32_t i = 0; i < N; i++)
        cr_expect (is_intact (all[i], i, SIZE));
    pxi_bytes_release_all (all, N);
    pxi_spill_trim (spill);
    cr_expect_eq (count_mappings (), 0);
    TEST_NO_LEAKS ();
}
