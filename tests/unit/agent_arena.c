/* The shared memory between the agent and an executor, with both ends in this process. */
#include <criterion/criterion.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/process/pipe.h"
#include "emulated.h"
#include "leak.h"

enum { HALF = PXI_ARENA_GRANULES * PXI_ARENA_GRANULE, MIB = 1 << 20 };

typedef struct ends {
    pxi_arena *agent, *executor;
    int fd;
} ends;

static ends open_ends (void)
{
    ends made = {0};
    cr_assert_not_null (made.agent = pxi_arena_create (&made.fd));
    cr_assert_not_null (made.executor = pxi_arena_attach (made.fd));
    return made;
}

static void close_ends (ends *of)
{
    pxi_arena_free (&of->agent);
    pxi_arena_free (&of->executor);
    close (of->fd);
}

static int32_t put (pxi_arena *arena, size_t size, int byte)
{
    pxi_bytes *bytes = pxi_bytes_new (size);
    memset (pxi_bytes_data (bytes), byte, size);
    int32_t first = pxi_arena_put (arena, bytes);
    pxi_bytes_release (bytes);
    return first;
}

static bool is_all (const pxi_bytes *bytes, int byte)
{
    const char *data = pxi_bytes_data (bytes);
    return *data == (char)byte && !memcmp (data, data + 1, pxi_bytes_size (bytes) - 1);
}

Test (arena, is_used_only_once_attached_and_only_for_sizes_that_fit)
{
    ends of = {0};
    of.agent = pxi_arena_create (&of.fd);
    cr_assert_eq (put (of.agent, MIB, 1), PXI_ARENA_NONE);
    of.executor = pxi_arena_attach (of.fd);
    cr_assert_eq (put (of.agent, PXI_ARENA_GRANULE - 1, 1), PXI_ARENA_NONE);
    cr_assert_eq (put (of.agent, HALF + 1, 1), PXI_ARENA_NONE);
    cr_assert_eq (put (of.agent, HALF, 1), 0);
    cr_assert_eq (put (of.agent, PXI_ARENA_GRANULE, 1), PXI_ARENA_NONE, "it is full");
    cr_assert_eq (put (of.executor, MIB, 1), 0, "the other direction has room of its own");
    close_ends (&of);
    TEST_NO_LEAKS ();
}

Test (arena, reuses_a_block_only_after_its_last_reference)
{
    ends of = open_ends ();
    cr_assert_eq (put (of.agent, MIB, 1), 0);
    pxi_bytes *first = pxi_arena_take (of.executor, 0, MIB), *part = pxi_bytes_part (first, 5, 10);
    pxi_bytes_release (first);
    int32_t behind = put (of.agent, MIB + 1, 2);
    cr_assert_eq (behind, MIB / PXI_ARENA_GRANULE);
    pxi_bytes *second = pxi_arena_take (of.executor, (uint32_t)behind, MIB + 1);
    cr_assert (is_all (part, 1));
    pxi_bytes_release (part);
    cr_assert_eq (put (of.agent, MIB + 1, 3), 2 * behind + 1, "the gap is too small");
    cr_assert_eq (put (of.agent, MIB, 4), 0);
    close_ends (&of);
    cr_assert (is_all (second, 2), "a payload outlives the arena");
    pxi_bytes_release (second);
    TEST_NO_LEAKS ();
}

Test (arena, a_task_that_overwrites_or_shrinks_it_does_not_harm_the_agent)
{
    skip_if_emulated ();
    struct stat file;
    ends of = open_ends ();
    pxi_bytes *result = pxi_arena_take (of.agent, (uint32_t)put (of.executor, MIB, 7), MIB);
    cr_assert_eq (put (of.agent, MIB, 1), 0);
    cr_assert (fstat (of.fd, &file) == 0 && ftruncate (of.fd, 0) != 0);
    void *all = mmap (NULL, (size_t)file.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, of.fd, 0);
    memset (all, 0xff, (size_t)file.st_size);
    cr_assert (is_all (result, 7));
    cr_assert_eq (put (of.agent, HALF, 1), 0);
    cr_assert (pxi_arena_trim (of.agent) && !pxi_arena_trim (of.agent));
    cr_assert (fstat (of.fd, &file) == 0 && file.st_blocks * 512 < MIB);
    munmap (all, (size_t)file.st_size);
    pxi_bytes_release (result);
    close_ends (&of);
    TEST_NO_LEAKS ();
}

Test (arena, a_frame_that_names_a_block_outside_closes_the_pipe)
{
    const uint64_t in_arena = UINT64_C (1) << 63, last = PXI_ARENA_GRANULES - 1;
    const uint64_t sizes[] = {in_arena | last << 32 | PXI_ARENA_GRANULE,
                              in_arena | last << 32 | (PXI_ARENA_GRANULE + 1),
                              in_arena | (last + 1) << 32 | 1, UINT64_MAX - 1, in_arena | 1};
    const pxi_frame_header header = {
        .version = PXI_PIPE_VERSION, .header_size = sizeof header, .n_parts = 1};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        int fds[2], file = -1;
        pxi_pipe pipe;
        pxi_frame frame = {0};
        cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM, 0, fds), 0);
        cr_assert_eq (pxi_pipe_init (&pipe, fds[0], UINT32_MAX), PX_OK);
        pipe.arena = sizes[i] == (in_arena | 1) ? NULL : pxi_arena_create (&file);
        cr_assert_eq (write (fds[1], &header, sizeof header), (ssize_t)sizeof header);
        cr_assert_eq (write (fds[1], &sizes[i], sizeof *sizes), (ssize_t)sizeof *sizes);
        cr_assert_eq (pxi_pipe_receive (&pipe, &frame), i ? PXI_CHANNEL_CLOSED : PXI_CHANNEL_DONE);
        pxi_frame_fini (&frame);
        pxi_pipe_fini (&pipe);
        close (fds[1]);
        if (file >= 0)
            close (file);
    }
    TEST_NO_LEAKS ();
}

Test (arena, is_not_made_under_a_limit_of_file_size)
{
    int fd;
    cr_assert_eq (setrlimit (RLIMIT_FSIZE, &(struct rlimit){MIB, RLIM_INFINITY}), 0);
    cr_assert_null (pxi_arena_create (&fd));
    setrlimit (RLIMIT_FSIZE, &(struct rlimit){RLIM_INFINITY, RLIM_INFINITY});
}
