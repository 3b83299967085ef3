/* Opening a peer, and the agent's parts, with each of their allocations failing in turn: an error is
 * returned, or it goes on without, and nothing is kept. (While a peer runs, the bytes that the
 * core's contract needs are either there or the process ends: src/core/core.c.) */
#include <criterion/criterion.h>
#include <jansson.h>
#include <string.h>
#include <sys/socket.h>

#include <peerexec/peerexec.h>

#include "agent/blob.h"
#include "agent/failover/listing.h"
#include "agent/process/pipe.h"
#include "agent/root.h"
#include "agent/spare.h"
#include "agent/spec.h"
#include "base/digest.h"
#include "failing.h"
#include "leak.h"
#include "module/libraries.h"

/* Each peer digests this program, which allocates nothing and would take most of the time. */
px_err __real_pxi_digest_file (const char *path, pxi_digest *digest);
px_err __wrap_pxi_digest_file (const char *path, pxi_digest *digest);
px_err __wrap_pxi_digest_file (const char *path, pxi_digest *digest)
{
    return __real_pxi_digest_file ("/proc/self/comm", digest);
}

/* A program with private libraries is digested in full. module.c has the allocations of this search fail. */
px_err __wrap_pxi_libraries_find (const char *path, bool is_loaded, pxi_libraries *found,
                                  char *why);
px_err __wrap_pxi_libraries_find (const char *path, bool is_loaded, pxi_libraries *found, char *why)
{
    *found = (pxi_libraries){0};
    return PX_OK;
}

PX_MODULE ("small", "1")

static px_err nothing (px_task *task, const void *input, size_t input_size)
{
    (void)task, (void)input, (void)input_size;
    return PX_OK;
}
PX_TASK (nothing)

Test (peers, open_or_say_that_memory_is_out, .timeout = 60)
{
    bool met = true;
    long before = failing_n_blocks ();
    for (size_t n = 1; met; n++) {
        px_peer *peer = NULL;
        char why[PX_WHY_SIZE] = "";
        px_peer_options options = PX_PEER_OPTIONS_INIT;
        options.module = &px_module_v1;
        options.name = "small";
        options.busy_file = "/nowhere";
        failing_set (n);
        px_err err = px_peer_open (&options, &peer, why);
        met = failing_was_met ();
        failing_set (0);
        cr_assert_eq (err == PX_OK, peer != NULL);
        cr_assert (err == PX_OK || err == PX_ENOMEM || err == PX_ESYSTEM, "allocation %zu: %s", n,
                   px_err_name (err));
        cr_assert (err == PX_OK || why[0], "allocation %zu: no word why", n);
        px_peer_close (&peer, 0);
        cr_assert_eq (failing_n_blocks (), before, "allocation %zu: %ld blocks are left", n,
                      failing_n_blocks () - before);
    }
    TEST_NO_LEAKS ();
}

static void make_job_parts (void)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    px_point_number number = {"point", 3};
    pxi_bytes *spec = NULL;
    pxi_blobs blobs;
    options.numbers = &number;
    options.n_numbers = 1;
    if (pxi_spec_encode (&options, 1, false, &spec, NULL) != PX_OK)
        return;
    pxi_blobs_init (&blobs);
    uint64_t handle = pxi_blobs_put (&blobs, (pxi_blob){spec, NULL, PX_OK});
    cr_assert (handle == 0 || pxi_blobs_get (&blobs, handle).first == spec);
    pxi_blobs_fini (&blobs);
}

static void lock_spec (void)
{
    px_job_options options = PX_JOB_OPTIONS_INIT;
    const pxi_submitter submitter = {"peer", 7};
    pxi_submitter read;
    pxi_bytes *spec = NULL;
    if (pxi_spec_encode (&options, 1, false, &spec, NULL) != PX_OK)
        return;
    if (pxi_spec_lock (&spec, 7, &submitter, NULL) == PX_OK && pxi_spec_submitter (spec, &read))
        cr_assert_eq (read.unix_s, 7);
    pxi_bytes_release (spec);
}

static void take_jobs (pxi_listing *listing, const char *text)
{
    json_t *answer = json_loads (text, 0, NULL);
    listing->is_out_of_memory |= !answer;
    pxi_listing_take (listing, "", answer);
    json_decref (answer);
}

static void list_jobs (void)
{
    pxi_listing listing = {0};
    take_jobs (&listing, "{\"id\": \"7\", \"roster\": [{\"id\": \"00000000000000000000000007\", "
                         "\"has\": \"runs\"}]}");
    take_jobs (&listing, "{\"id\": \"8\", \"roster\": [{\"id\": \"00000000000000000000000001\", "
                         "\"has\": \"runs\"}]}");
    pxi_listing_join (&listing);
    cr_assert (listing.n == 2 || listing.is_out_of_memory);
    pxi_listing_fini (&listing);
}

static void make_root (void)
{
    const char *names[] = {"one", "two"};
    const pxi_module module = {.name = "module", .n_tasks = 2, .task_names = names};
    pxi_root *root = pxi_root_new (&module, 1, true);
    if (!root)
        return;
    px_outcome result;
    for (int i = 0; i < 300; i++)
        pxi_root_trace_add (root, &(pxi_traced){.begin_ns = 5, .end_ns = 6, .task = 1});
    pxi_outcome outcome = {.code = PX_ELOST};
    pxi_root_finish (root, &outcome, "peer", "gone");
    cr_assert_eq (pxi_root_wait (root, 0, &result), PX_OK);
    cr_assert_eq (result.code, PX_ELOST);
    cr_assert_str_eq (result.failures[0].message, "gone");
    pxi_root_release (root);
}

static void pass_frame (pxi_pipe *from, pxi_pipe *to)
{
    pxi_frame frame = {.header = {.kind = PXI_FRAME_NOTICE, .n_parts = 1, .meta_size = 3}};
    pxi_bytes *part = pxi_bytes_copy ("part", 4);
    if (!part)
        return;
    frame.parts[0] = part;
    frame.meta = strdup ("me");
    if (!pxi_pipe_send (from, &frame))
        return;
    cr_assert_eq (pxi_pipe_flush (from), PXI_CHANNEL_DONE);
    if (pxi_pipe_receive (to, &frame) == PXI_CHANNEL_DONE)
        cr_assert_eq (memcmp (pxi_bytes_data (frame.parts[0]), "part", 4), 0);
    pxi_frame_fini (&frame);
}

static void use_pipes (void)
{
    int fds[2];
    pxi_pipe from, to;
    cr_assert_eq (socketpair (AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds), 0);
    px_err err = pxi_pipe_init (&from, fds[0], 100);
    if (err != PX_OK)
        return; /* the descriptors go with the test's process */
    err = pxi_pipe_init (&to, fds[1], 100);
    if (err == PX_OK) {
        pass_frame (&from, &to);
        pxi_pipe_fini (&to);
    }
    pxi_pipe_fini (&from);
}

Test (agent, parts_survive_each_failing_allocation, .timeout = 60)
{
    static void (*const scenarios[]) (void) = {make_job_parts, lock_spec, list_jobs, make_root,
                                               use_pipes};
    long before = failing_n_blocks ();
    for (size_t i = 0; i < sizeof scenarios / sizeof *scenarios; i++) {
        bool met = true;
        for (size_t n = 1; met; n++) {
            failing_set (n);
            scenarios[i]();
            met = failing_was_met ();
            failing_set (0);
            cr_assert_eq (failing_n_blocks (), before, "scenario %zu, allocation %zu", i, n);
        }
    }
    TEST_NO_LEAKS ();
}

static void *without_memory (pxi_spares *spares)
{
    failing_set (1);
    void *block = pxi_spares_allocate (spares);
    failing_set (0);
    return block;
}

Test (spares, are_there_while_memory_is_out_and_come_back)
{
    pxi_spares spares;
    void *blocks[PXI_SPARES_MAX];
    long before = failing_n_blocks ();
    cr_assert (pxi_spares_init (&spares, 100));
    for (int i = 0; i < PXI_SPARES_MAX; i++) {
        cr_assert_not_null (blocks[i] = without_memory (&spares));
        memset (blocks[i], i, 100);
    }
    cr_assert_null (without_memory (&spares));
    void *usual = pxi_spares_allocate (&spares);
    cr_assert_not_null (usual);
    pxi_spares_free (&spares, usual);
    cr_assert_null (without_memory (&spares), "that was none of them");
    for (int i = 0; i < PXI_SPARES_MAX; i++) {
        cr_assert_eq (((char *)blocks[i])[99], i, "they do not overlap");
        pxi_spares_free (&spares, blocks[i]);
        cr_assert_eq (without_memory (&spares), blocks[i]);
    }
    pxi_spares_fini (&spares);
    cr_assert_eq (failing_n_blocks (), before);
}
