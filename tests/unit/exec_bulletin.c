/* px_task_post () in a pool with the test as its agent, and the board that it rests on. */
#include <peerexec/bulletin.h>

#include "exec_rig.h"

PX_TYPED_TASK (posts, uint64_t, uint64_t)

static struct rig_tasks rig_tasks (void)
{
    static const char *const task_names[] = {"posts"};
    static px_task_fn *const functions[] = {px_whole_posts};
    return (struct rig_tasks){task_names, functions, 1};
}

/* Return the bulletin that was there before, and post the input. */
static px_err posts (px_task *task, const uint64_t *posted, uint64_t *before)
{
    const char large[PX_BULLETIN_SIZE_MAX + 1] = "";
    *before = 0;
    const size_t size = px_task_bulletin (task, before, sizeof *before);
    cr_expect_eq (size, *before ? sizeof *before : 0);
    cr_expect_eq (px_task_bulletin (task, NULL, 0), size);
    cr_expect_eq (px_task_post (task, large, 0), PX_EINVAL);
    cr_expect_eq (px_task_post (task, large, sizeof large), PX_ETOOBIG);
    return px_task_post (task, posted, sizeof *posted);
}

static _Atomic unsigned n_notices;

static void count_notice (const pxi_notice *notice)
{
    n_notices += notice->kind == PXI_NOTE_BETTER;
}

Test (bulletin, a_later_task_reads_the_latest_one_and_the_agent_is_notified)
{
    rig_at_notice = count_notice;
    struct rig *rig = rig_new (1, 0);
    for (uint64_t n = 1; n < 4; n++) {
        cr_expect_eq (run (rig, 0, n), n - 1);
        cr_expect_eq (n_notices, n);
    }
    rig_free (rig);
}

static pxi_bulletin bulletin_of (uint64_t version)
{
    pxi_bulletin made = {.version = version, .size = 1 + version % PXI_BULLETIN_SIZE_MAX};
    memset (made.bytes, (int)(version & 255), sizeof made.bytes);
    return made;
}

static bool write_version (pxi_board *board, pxi_board_writer writer, uint64_t version)
{
    const pxi_bulletin written = bulletin_of (version);
    return pxi_board_write (board, writer, &written);
}

Test (bulletin, an_older_one_never_replaces_a_newer_one)
{
    static pxi_board board;
    cr_expect_eq (pxi_board_read (&board).size, 0);
    cr_expect (write_version (&board, PXI_BOARD_TASK, 5));
    cr_expect_not (write_version (&board, PXI_BOARD_AGENT, 5), "its own comes back");
    cr_expect_not (write_version (&board, PXI_BOARD_AGENT, 4));
    cr_expect (write_version (&board, PXI_BOARD_AGENT, 7));
    cr_expect_eq (pxi_board_read (&board).version, 7);
    memset (&board, 0xff, sizeof board);
    cr_expect_eq (pxi_board_read (&board).version, 0, "a damaged board is empty");
}

Test (bulletin, two_of_one_version_end_as_the_same_on_all_peers)
{
    static pxi_board boards[2];
    const pxi_bulletin posted[] = {{1, 1, "a"}, {1, 1, "b"}};
    for (int i = 0; i < 2; i++) {
        pxi_board_write (&boards[i], PXI_BOARD_TASK, &posted[i]);
        pxi_board_write (&boards[i], PXI_BOARD_AGENT, &posted[!i]);
    }
    cr_expect_eq (pxi_board_read (&boards[0]).bytes[0], pxi_board_read (&boards[1]).bytes[0]);
}

enum { N_VERSIONS = 100000 };

static void *write_all (void *board)
{
    for (uint64_t version = 1; version <= N_VERSIONS; version++)
        write_version (board, PXI_BOARD_AGENT, version);
    return NULL;
}

Test (bulletin, a_reader_never_sees_parts_of_two, .timeout = 60)
{
    static pxi_board board;
    pthread_t writer;
    cr_assert_eq (pthread_create (&writer, NULL, write_all, &board), 0);
    bool is_whole = true;
    for (pxi_bulletin read = {0}; is_whole && read.version < N_VERSIONS;) {
        read = pxi_board_read (&board);
        const pxi_bulletin written = bulletin_of (read.version);
        is_whole = !read.version || !memcmp (&read, &written, sizeof read);
    }
    pthread_join (writer, NULL);
    cr_expect (is_whole);
}
