/* The bytes of a launch's chunks, and their staging, with a kernel in C that stands for a device. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/prng.h"
#include "device/stage.h"

enum { COUNT_MAX = 2000 };

/* Element i of row r is the sum of the inputs `reach` rows before and after it. Every third one is not written. */
typedef struct fake {
    const pxi_launch *launch;
    uint64_t reach, shift; /* shift: elements by which it writes too far */
    uint32_t *buffers[2];
    uint32_t n_runs, n_samples;
    uint32_t scalars[2]; /* arguments 3 and 4, if the launch has them */
    uint32_t (*combine) (uint32_t before, uint32_t after); /* NULL = the sum */
    uint64_t spoiled; /* an element of the input that it writes; 0 = none */
} fake;

static uint64_t clock_ns; /* a run takes a millisecond */

static uint64_t fake_now_ns (void)
{
    return clock_ns;
}

static px_err fake_write (void *context, uint32_t arg, pxi_span span, const void *bytes,
                          uint64_t pitch)
{
    memcpy ((char *)((fake *)context)->buffers[arg] + span.at, bytes, span.size);
    return PX_OK;
}

static px_err fake_read (void *context, uint32_t arg, pxi_span span, void *bytes, uint64_t pitch)
{
    memcpy (bytes, (char *)((fake *)context)->buffers[arg] + span.at, span.size);
    return PX_OK;
}

static px_err fake_run (void *context, uint64_t begin, uint64_t end, bool is_sample)
{
    fake *device = context;
    const pxi_launch_arg *arg = &device->launch->args[0];
    const uint64_t count = arg->size / 4, stride = arg->stride / 4, by = device->reach * stride;
    const uint32_t *in = device->buffers[0];
    for (uint64_t i = arg->first / 4 + begin * stride; i < arg->first / 4 + end * stride; i++) {
        uint32_t after = in[(i + by) % count], before = in[(i + by * (count - 1)) % count];
        if (i < count && i % 3)
            device->buffers[1][(i + device->shift) % count] =
                device->combine ? device->combine (before, after) : before + after;
    }
    if (device->spoiled)
        device->buffers[0][device->spoiled]++;
    clock_ns += 1000000;
    device->n_samples += is_sample;
    device->n_runs++;
    return PX_OK;
}

static pxi_launch launch_of (uint64_t rows, uint64_t count, uint64_t stride, uint64_t first,
                             uint64_t halo)
{
    pxi_launch launch = {.dims = 1, .n_args = 2, .global = {rows, 1, 1}, .local = {2, 1, 1}};
    launch.args[0] = launch.args[1] = (pxi_launch_arg){.kind = PXI_LAUNCH_OUT,
                                                       .element_size = 4,
                                                       .size = 4 * count,
                                                       .stride = 4 * stride,
                                                       .first = 4 * first};
    launch.args[0].kind = PXI_LAUNCH_IN;
    launch.args[0].halo = 4 * stride * halo;
    return launch;
}

/* Take a chunk all the way from `in` to `out`. Each buffer has its exact size, for the sanitizers. */
static px_err run_chunk (fake *device, pxi_history *history, uint64_t begin, uint64_t end,
                         const uint32_t *in, uint32_t *out)
{
    static const pxi_stage_ops ops = {fake_write, fake_read, fake_run, fake_now_ns, NULL};
    char why[PX_WHY_SIZE];
    pxi_launch_layout layout;
    pxi_launch parsed;
    pxi_launch_lay_out (device->launch, begin, end, &layout);
    void *input = malloc (layout.input_size), *result = malloc (layout.result_size);
    for (int i = 0; i < 2; i++)
        device->buffers[i] = calloc (1, device->launch->args[i].size);
    pxi_launch_put_input (device->launch, begin, end,
                          (const void *[]){in, NULL, &device->scalars[0], &device->scalars[1]},
                          input);
    cr_assert_not (pxi_launch_parse (input, layout.input_size - 1, &parsed, &layout, why));
    pxi_launch_lay_out (device->launch, begin, end, &layout);
    cr_assert (pxi_launch_parse (input, layout.input_size, &parsed, &layout, why), "%s", why);
    const pxi_stage stage = {.launch = &parsed,
                             .layout = &layout,
                             .input = input,
                             .history = history,
                             .kernel = 1,
                             .verifies = begin % 3 == 1,
                             .ops = &ops,
                             .context = device};
    px_err err = pxi_stage_compute (&stage, result, why);
    err = err == PX_OK ? pxi_stage_check (&stage, why) : err;
    if (err == PX_OK)
        pxi_launch_take_output (&parsed, &layout, 1, result, out);
    free (input);
    free (result);
    free (device->buffers[0]);
    free (device->buffers[1]);
    return err;
}

Test (launch, chunks_compute_what_one_launch_does)
{
    for (uint64_t seed = 1; seed <= 300; seed++) {
        pxi_prng prng;
        pxi_prng_init (&prng, seed);
        uint64_t rows = 2 + 2 * pxi_prng_below (&prng, 40), stride = 1 + pxi_prng_below (&prng, 9);
        uint64_t count = 1 + pxi_prng_below (&prng, (rows + 4) * stride),
                 halo = pxi_prng_below (&prng, 5);
        const pxi_launch launch = launch_of (rows, count, stride, pxi_prng_below (&prng, 12), halo);
        uint32_t in[COUNT_MAX], out[COUNT_MAX], right[COUNT_MAX];
        for (uint32_t i = 0; i < COUNT_MAX; i++) {
            in[i] = (uint32_t)pxi_prng_next (&prng);
            out[i] = right[i] = i;
        }
        fake device = {.launch = &launch, .reach = halo, .buffers = {in, right}};
        pxi_history history = {0};
        fake_run (&device, 0, rows, false);
        for (uint64_t begin = 0, end; begin < rows; begin = end) {
            end = begin + 2 + 2 * pxi_prng_below (&prng, (rows - begin) / 2);
            cr_assert_eq (run_chunk (&device, &history, begin, end, in, out), PX_OK);
        }
        cr_assert_arr_eq (out, right, sizeof out, "seed %llu", (unsigned long long)seed);
    }
}

Test (launch, checks_are_sampled_and_a_failed_one_is_repeated)
{
    const pxi_launch launch = launch_of (100, 1000, 10, 0, 1);
    uint32_t in[COUNT_MAX] = {0}, out[COUNT_MAX];
    pxi_history history = {0};
    fake device = {.launch = &launch, .reach = 2};
    for (int i = 0; i < 2; i++)
        cr_assert_eq (run_chunk (&device, &history, 30, 60, in, out), PX_EINVAL);
    device = (fake){.launch = &launch, .reach = 1};
    for (int i = 0; i < 128; i++)
        cr_assert_eq (run_chunk (&device, &history, 30, 60, in, out), PX_OK);
    cr_assert_eq (device.n_runs, 2 * 128 + 2 * 6, "two marks for each chunk, and two checks");
    device.shift = 2;
    cr_assert_eq (run_chunk (&device, NULL, 30, 60, in, out), PX_EINVAL);
}

Test (launch, a_write_to_an_input_is_found_in_any_chunk)
{
    const pxi_launch launch = launch_of (100, 1000, 10, 0, 1);
    const uint64_t places[] = {285, 295, 450, 615}; /* guard, halo, own rows, guard */
    uint32_t in[COUNT_MAX] = {0}, out[COUNT_MAX];
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        fake device = {.launch = &launch, .spoiled = places[i]};
        cr_assert_eq (run_chunk (&device, NULL, 30, 60, in, out), PX_EINVAL);
    }
}

static uint32_t is_alive (uint32_t before, uint32_t after)
{
    return before + after == 1;
}

/* Two neighbours in the same row, of which this is the second, differ. */
static uint32_t has_an_edge (uint32_t before, uint32_t after)
{
    static uint32_t last;
    static unsigned n;
    bool differs = n++ % 2 && before != last;
    last = before;
    return differs;
}

Test (launch, a_missing_halo_is_found_in_empty_data)
{
    uint32_t (*const kernels[]) (uint32_t, uint32_t) = {is_alive, has_an_edge};
    const pxi_launch launch = launch_of (50, 1500, 30, 0, 0);
    uint32_t in[COUNT_MAX] = {0}, out[COUNT_MAX];
    for (size_t i = 0; i < 2; i++) {
        pxi_history history = {0};
        fake device = {.launch = &launch, .reach = 1, .combine = kernels[i]};
        cr_assert_eq (run_chunk (&device, &history, 12, 30, in, out), PX_EINVAL);
    }
}

Test (launch, a_changed_scalar_is_checked_even_beside_a_step_counter)
{
    pxi_launch launch = launch_of (100, 1000, 10, 0, 1);
    launch.n_args = 4;
    launch.args[2] = launch.args[3] =
        (pxi_launch_arg){.kind = PXI_LAUNCH_SCALAR, .element_size = 4, .size = 4};
    uint32_t in[COUNT_MAX] = {0}, out[COUNT_MAX];
    pxi_history history = {0};
    fake device = {.launch = &launch, .reach = 1};
    for (; device.scalars[0] < 1000; device.scalars[0]++)
        cr_assert_eq (run_chunk (&device, &history, 30, 60, in, out), PX_OK);
    cr_assert_lt (device.n_samples, device.n_runs / 8, "the counter is checked within its budget");
    device.reach = device.scalars[1] = 2;
    for (int i = 0; i < 2; i++)
        cr_assert_eq (run_chunk (&device, &history, 30, 60, in, out), PX_EINVAL);
}

Test (launch, the_edges_of_a_long_range_are_checked_even_after_a_slow_compilation)
{
    pxi_launch chunk = launch_of (2000, 2000, 1, 0, 1);
    pxi_history history = {0};
    pxi_check check = {.history = &history, .launch = &chunk, .has_written = true};
    chunk.end = 2000;
    cr_assert (pxi_history_plan (&check, 0));
    cr_assert (pxi_history_passed (&check, 5000000000) && check.row == 0);
    cr_assert (pxi_history_passed (&check, 5000000000) && check.row == 1998);
    cr_assert_not (pxi_history_passed (&check, 5000000000));
}

Test (launch, an_alias_must_be_empty_and_name_an_output)
{
    pxi_launch launch = launch_of (100, 1000, 10, 0, 0);
    launch.args[1].kind = PXI_LAUNCH_INOUT;
    launch.extension.aliases[0] = 2;
    cr_assert_not (pxi_launch_is_valid (&launch, NULL));
    launch.args[0] = (pxi_launch_arg){.kind = PXI_LAUNCH_WHOLE, .element_size = 1};
    for (unsigned alias = 1; alias <= UINT8_MAX; alias++) {
        launch.extension.aliases[0] = (uint8_t)alias;
        cr_assert_eq (pxi_launch_is_valid (&launch, NULL), alias == 2);
    }
}

/* The parts of an accepted chunk lie within its input and its buffers, whatever another peer sends. */
Test (launch, damaged_inputs_are_refused_or_harmless)
{
    const pxi_launch launch = launch_of (100, 1000, 10, 3, 1);
    const uint32_t in[COUNT_MAX] = {0};
    unsigned char input[1024];
    pxi_launch_layout layout;
    pxi_launch_lay_out (&launch, 4, 8, &layout);
    const size_t size = layout.input_size;
    cr_assert_leq (size, sizeof input);
    for (size_t bit = 0; bit < 8 * size; bit++) {
        pxi_launch parsed;
        pxi_launch_put_input (&launch, 4, 8, (const void *[]){in, NULL}, input);
        input[bit / 8] ^= (unsigned char)(1U << bit % 8);
        bool is_accepted = pxi_launch_parse (input, size, &parsed, &layout, NULL);
        for (uint32_t i = 0; is_accepted && i < parsed.n_args; i++) {
            cr_assert_leq (layout.own[i].at + layout.own[i].size, parsed.args[i].size);
            cr_assert_leq (layout.window[i].size, parsed.args[i].size);
            cr_assert_leq (layout.in_at[i], size);
        }
    }
}
