/* A buffer has the chunk's window, and on both sides a guard, which is filled with a pattern. A write outside the own
 * part is noticed because it changes a guard or the halo. A read outside the window is noticed by running the same rows
 * with other patterns: a correct kernel computes the same each time. That costs six more runs, so it is done for one
 * row of work groups, when device/history.c asks for it. The guards then usually cover the whole buffer. The
 * window always has its real values: with others, a correct kernel could index out of bounds, or never end.
 *
 * An input that the kernel is able to write is compared with its original after each chunk.
 *
 * An output is not sent to the device, but the kernel may leave elements unwritten. So it starts filled with a mark,
 * and the master skips the elements that still have it. For floating-point numbers, the mark is a NaN that no
 * computation produces. An integer may equal any mark: if one does, the chunk runs again with another mark. */
#include "device/stage.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/error.h"
#include "base/number.h"
#include "base/prng.h"

enum {
    GUARD = 64,           /* bytes beside one stride */
    GUARD_WIDE = 1 << 18, /* bytes beside GUARD_STRIDES */
    GUARD_STRIDES = 16,
    BLOCK = 1 << 20, /* bytes of a guard that are copied at once */
    MARKS = 4,
    PROOF_RUNS = 48,     /* before an argument is blamed */
    VERIFIED_PARTS = 64, /* of a chunk, which are checked one by one */
    PART_PATTERNS = 3,   /* with which such a part is checked */
    VARIED_UNITS = 251,  /* after which the pattern VARIED repeats: a prime, so rows differ */
    SEED = VARIED_UNITS *
           32, /* bytes of a pattern that a device multiplies by itself: whole periods */
};

/* As floats and as doubles: a NaN, a large positive number, a large negative one, and zero. A minimum or a maximum
 * ignores some of them, but not all. In a buffer that is read, two words stand for small numbers of its own type: ONES
 * for kernels that count or compare, and VARIED for those in which equal neighbours cancel. ECHO repeats the
 * values of the rows themselves, for kernels that react only to plausible ones. It is used if planes are suspected. */
enum { ONES = 0x01010101, VARIED = 0x02030507, ECHO = 0x04040404 };
static const uint32_t patterns[] = {0x7ff9c35a, 0x4e6e6b28, ONES, 0xce6e6b28, 0, VARIED, ECHO};
enum { N_PATTERNS = sizeof patterns / sizeof *patterns };
/* Outputs get other patterns than inputs, so that a copy of an input's guard counts as written. */
#define OUTPUT_BITS UINT32_C (0x00035aa5)

typedef enum stage_guard { NARROW, WIDE, WHOLE } stage_guard;

/* One run of the kernel. */
typedef struct stage_pass {
    const pxi_stage *stage;
    uint64_t begin, end; /* rows, within those of the chunk */
    pxi_launch_layout layout;
    stage_guard guard;
    bool is_sample, is_narrow, has_written;
    uint32_t fills[PX_KERNEL_ARGS_MAX];
    char *block; /* 2 * BLOCK bytes */
    char *why;
} stage_pass;

static void set_fill (stage_pass *pass, uint32_t index, uint32_t pattern)
{
    bool is_output = pass->stage->launch->args[index].kind == PXI_LAUNCH_OUT;
    pass->fills[index] = is_output ? pattern ^ OUTPUT_BITS : pattern;
}

static void set_fills (stage_pass *pass, uint32_t pattern)
{
    for (uint32_t i = 0; i < pass->stage->launch->n_args; i++)
        set_fill (pass, i, pattern);
}

/* Return the size of an argument's guards. To save time, a sample looks for writes beyond the next row with only two
 * patterns: a NaN, which an assignment changes, and small numbers, which any arithmetic changes. */
static uint64_t guard_of (const stage_pass *pass, uint32_t index, bool is_compared)
{
    const pxi_launch_arg *arg = &pass->stage->launch->args[index];
    const uint32_t pattern = pass->fills[index] ^ (arg->kind == PXI_LAUNCH_OUT ? OUTPUT_BITS : 0);
    const bool finds_writes =
        (pattern == patterns[0] || pattern == VARIED) && !(pass->stage->read_only >> index & 1);
    const bool finds_reads = !is_compared && arg->kind != PXI_LAUNCH_OUT;
    if (pass->guard == NARROW || (pass->is_sample && is_compared && !finds_writes))
        return arg->stride + GUARD;
    if (pass->guard == WHOLE && (!pass->is_sample || finds_writes || finds_reads))
        return arg->size;
    return GUARD_STRIDES * (arg->stride + arg->halo) + GUARD_WIDE;
}

static uint64_t planes_of (const stage_pass *pass, uint32_t index)
{
    return pxi_launch_planes (pass->stage->launch, index);
}

/* Return the bytes of an argument in the result. */
static uint64_t output_size (const stage_pass *pass, uint32_t index)
{
    return planes_of (pass, index) * pass->layout.own[index].size;
}

/* ---- one run --------------------------------------------------------------------------------- */

/* Write one period of the pattern ONES or VARIED, and return its size. A struct counts as integers. */
static size_t put_numbers (char *to, const pxi_launch_arg *arg, uint32_t word)
{
    const uint32_t each = arg->element_size, n = word == ONES ? 1 : VARIED_UNITS;
    const size_t unit = each == 8 ? 8 : each % 4 == 0 ? 4 : each % 2 == 0 ? 2 : 1;
    for (uint32_t i = 0; i < n; i++) {
        uint64_t drawn = pxi_mix64 (i + 1);
        uint8_t value = word == ONES ? 1 : (uint8_t)(drawn >> 8 & (drawn % 4 ? 1 : 0xff));
        union {
            uint8_t u8;
            uint16_t u16;
            uint32_t u32;
            uint64_t u64;
            float f32;
            double f64;
        } number;
        if (arg->number == PX_NUMBER_FLOAT)
            number.f32 = value;
        else if (arg->number == PX_NUMBER_DOUBLE)
            number.f64 = value;
        else if (unit == 8)
            number.u64 = value;
        else if (unit == 4)
            number.u32 = value;
        else if (unit == 2)
            number.u16 = value;
        else
            number.u8 = value;
        memcpy (to + i * unit, &number, unit);
    }
    return n * unit;
}

/* Return the bytes of the chunk's input for a piece that lies within its window. */
static const char *input_of (const pxi_stage *stage, uint32_t index, pxi_span piece)
{
    uint64_t total = stage->launch->args[index].size;
    if (stage->launch->args[index].kind == PXI_LAUNCH_WHOLE)
        return (const char *)stage->wholes[index] + piece.at;
    return (const char *)stage->input + stage->layout->in_at[index] +
           (piece.at + total - stage->layout->window[index].at) % total;
}

/* Write what a piece of an argument's buffer has if the buffer is filled with its pattern. */
static void fill (char *to, const stage_pass *pass, uint32_t index, pxi_span piece)
{
    const uint32_t word = pass->fills[index];
    char bytes[VARIED_UNITS * sizeof (uint64_t)];
    uint64_t filled = 0, period = sizeof word;
    if (word == ONES || word == VARIED)
        period = put_numbers (bytes, &pass->stage->launch->args[index], word);
    else
        memcpy (bytes, &word, sizeof word);
    const pxi_span own = pass->layout.own[index];
    const char *from = word == ECHO && own.size ? input_of (pass->stage, index, own) : bytes;
    period = from == bytes ? period : own.size;
    for (; filled < period && filled < piece.size; filled++)
        to[filled] = from[(piece.at + filled) % period];
    for (; filled < piece.size; filled *= 2)
        memcpy (to + filled, to, pxi_min (filled, piece.size - filled));
}

typedef px_err piece_fn (stage_pass *pass, uint32_t index, pxi_span piece);

/* Call a function for the pieces of some spans, at most BLOCK bytes at a time. */
static px_err for_pieces (stage_pass *pass, uint32_t index, const pxi_span *spans, uint32_t n_spans,
                          piece_fn *function)
{
    const uint64_t most = BLOCK / planes_of (pass, index);
    for (uint32_t i = 0; i < 2 * n_spans; i++) {
        pxi_span pieces[2];
        pxi_span_pieces (spans[i / 2], pass->stage->launch->args[index].size, pieces);
        const pxi_span piece = pieces[i % 2];
        for (uint64_t done = 0; done < piece.size; done += most)
            PX_TRY (function (pass, index,
                              (pxi_span){piece.at + done, pxi_min (most, piece.size - done)}));
    }
    return PX_OK;
}

static px_err write_fill (stage_pass *pass, uint32_t index, pxi_span piece)
{
    fill (pass->block, pass, index, piece);
    pxi_planes_copy (pass->block + piece.size, piece.size, pass->block, 0, piece.size,
                     planes_of (pass, index) - 1);
    return pass->stage->ops->write (pass->stage->context, index, piece, pass->block, piece.size);
}

static px_err write_fills (stage_pass *pass, uint32_t index, pxi_span span)
{
    const pxi_stage *stage = pass->stage;
    pxi_span pieces[2];
    if (!stage->ops->copy || planes_of (pass, index) > 1 || pass->fills[index] == ECHO ||
        span.size < 8 * (uint64_t)SEED)
        return for_pieces (pass, index, &span, 1, write_fill);
    pxi_span_pieces (span, stage->launch->args[index].size, pieces);
    for (const pxi_span *piece = pieces; piece < pieces + 2 && piece->size; piece++) {
        PX_TRY (write_fill (pass, index, (pxi_span){piece->at, pxi_min (piece->size, SEED)}));
        for (uint64_t done = SEED; done < piece->size; done *= 2)
            PX_TRY (stage->ops->copy (stage->context, index,
                                      (pxi_span){piece->at, pxi_min (done, piece->size - done)},
                                      piece->at + done));
    }
    return PX_OK;
}

static px_err write_input (stage_pass *pass, uint32_t index, pxi_span piece)
{
    const pxi_stage *stage = pass->stage;
    return stage->ops->write (stage->context, index, piece, input_of (stage, index, piece),
                              stage->layout->window[index].size);
}

px_err pxi_stage_blame_write (const pxi_launch *launch, pxi_span rows, uint32_t index, pxi_span own,
                              uint64_t at, char *why)
{
    const pxi_launch_arg *arg = &launch->args[index];
    const uint64_t each = arg->element_size, first = launch->offset[launch->split] + rows.at;
    if (!pxi_launch_is_written (arg))
        return pxi_fail (PX_EINVAL, why,
                         "argument %u is declared as an input, but the kernel writes it: pass it "
                         "with one of the INOUT or OUT macros, or check "
                         "whether an argument's element count is too small",
                         index + 1);
    return pxi_fail (
        PX_EINVAL, why,
        "the work items of rows %" PRIu64 " to %" PRIu64 " write element %" PRIu64
        " of argument %u, outside their part of that buffer (%" PRIu64 " elements from %" PRIu64
        " on): correct the count, the element type, the stride or the split dimension. Use "
        "PX_PLANES () for an index such as k * n + i, a GROUPS_OUT argument for get_group_id (), "
        "and otherwise WHOLE_INOUT",
        first, first + rows.size - 1, at / each, index + 1, own.size / each, own.at / each);
}

static px_err expect (stage_pass *pass, uint32_t index, pxi_span piece, const char *expected,
                      uint64_t pitch)
{
    const pxi_stage *stage = pass->stage;
    PX_TRY (stage->ops->read (stage->context, index, piece, pass->block, piece.size));
    for (uint64_t plane = 0; plane < planes_of (pass, index); plane++) {
        const char *found = pass->block + plane * piece.size, *right = expected + plane * pitch;
        uint64_t at = 0;
        if (memcmp (found, right, piece.size) == 0)
            continue;
        while (found[at] == right[at])
            at++;
        return pxi_stage_blame_write (
            stage->launch, (pxi_span){pass->begin, pass->end - pass->begin}, index,
            pass->layout.own[index], plane * stage->launch->args[index].size + piece.at + at,
            pass->why);
    }
    return PX_OK;
}

static px_err expect_fill (stage_pass *pass, uint32_t index, pxi_span piece)
{
    fill (pass->block + BLOCK, pass, index, piece);
    return expect (pass, index, piece, pass->block + BLOCK, 0);
}

static px_err expect_input (stage_pass *pass, uint32_t index, pxi_span piece)
{
    return expect (pass, index, piece, input_of (pass->stage, index, piece),
                   pass->stage->layout->window[index].size);
}

static px_err upload (stage_pass *pass, uint32_t index)
{
    const pxi_launch_arg *arg = &pass->stage->launch->args[index];
    const pxi_span *window = &pass->layout.window[index];
    pxi_span guards[2];
    pxi_span_flanks (*window, guard_of (pass, index, false), arg->size, guards);
    PX_TRY (write_fills (pass, index, guards[0]));
    PX_TRY (write_fills (pass, index, guards[1]));
    return arg->kind == PXI_LAUNCH_OUT ? write_fills (pass, index, *window)
                                       : for_pieces (pass, index, window, 1, write_input);
}

static px_err download (stage_pass *pass, uint32_t index, char *result)
{
    const pxi_stage *stage = pass->stage;
    const pxi_launch_arg *arg = &stage->launch->args[index];
    const pxi_span own = pass->layout.own[index];
    pxi_span halos[2], guards[2];
    pxi_span_flanks (own, arg->halo, arg->size, halos);
    pxi_span_flanks (pass->layout.window[index], guard_of (pass, index, true), arg->size, guards);
    PX_TRY (for_pieces (pass, index, halos, 2,
                        arg->kind == PXI_LAUNCH_OUT ? expect_fill : expect_input));
    PX_TRY (for_pieces (pass, index, guards, 2, expect_fill));
    return own.size ? stage->ops->read (stage->context, index, own,
                                        result + pass->layout.out_at[index], own.size)
                    : PX_OK;
}

/* The bytes of a whole input are not compared after the runs of a check, of which there are many. */
static px_err expect_unwritten (stage_pass *pass, uint32_t index)
{
    const pxi_launch_arg *arg = &pass->stage->launch->args[index];
    const pxi_span *window = &pass->layout.window[index];
    pxi_span guards[2];
    bool may_write =
        pass->guard == NARROW ? !(pass->stage->read_only >> index & 1) : arg->kind == PXI_LAUNCH_IN;
    if (!may_write)
        return PX_OK;
    pxi_span_flanks (*window, guard_of (pass, index, true), arg->size, guards);
    PX_TRY (for_pieces (pass, index, window, 1, expect_input));
    return for_pieces (pass, index, guards, 2, expect_fill);
}

static px_err run_once (stage_pass *pass, char *result)
{
    const pxi_stage *stage = pass->stage;
    const pxi_launch *launch = stage->launch;
    uint64_t filled = 0;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        bool is_copied = launch->args[i].kind == PXI_LAUNCH_WHOLE && pass->guard == NARROW &&
                         !(stage->read_only >> i & 1);
        if (is_copied || pxi_launch_is_sliced (&launch->args[i]))
            PX_TRY (upload (pass, i));
    }
    PX_TRY (stage->ops->run (stage->context, pass->begin, pass->end, pass->is_narrow));
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (launch->args[i].kind == PXI_LAUNCH_IN || launch->args[i].kind == PXI_LAUNCH_WHOLE)
            PX_TRY (expect_unwritten (pass, i));
        if (!pxi_launch_is_written (&launch->args[i]))
            continue;
        memset (result + filled, 0, pass->layout.out_at[i] - filled);
        filled = pass->layout.out_at[i] + output_size (pass, i);
        PX_TRY (download (pass, i, result));
    }
    return PX_OK;
}

/* ---- reads outside the windows --------------------------------------------------------------- */

/* The results of two runs. `first` had the first pattern, and `other` the present fills. */
typedef struct stage_results {
    char *first, *other;
    char *cleared; /* at the first byte of each element: 1 = the patterns do not decide its value */
} stage_results;

static bool differs (const stage_pass *pass, const stage_results *results, uint32_t index,
                     uint64_t at)
{
    const pxi_launch_arg *arg = &pass->stage->launch->args[index];
    return memcmp (results->first + at, results->other + at, arg->element_size) != 0 &&
           !(pxi_launch_is_mark (arg, results->first + at, patterns[0] ^ OUTPUT_BITS) &&
             pxi_launch_is_mark (arg, results->other + at, pass->fills[index]));
}

typedef enum stage_expectation { SAME, DIFFERENT, UNKNOWN } stage_expectation;

/* Run again, and clear the elements that do not meet the expectation. Set whether any others meet it, or for UNKNOWN,
 * whether any differ. */
static px_err run_and_compare (stage_pass *pass, stage_results *results, stage_expectation expected,
                               bool *any)
{
    const pxi_launch *launch = pass->stage->launch;
    PX_TRY (run_once (pass, results->other));
    *any = false;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const uint64_t begin = pass->layout.out_at[i], size = output_size (pass, i);
        if (!pxi_launch_is_written (&launch->args[i]) ||
            (expected == UNKNOWN &&
             memcmp (results->first + begin, results->other + begin, size) == 0))
            continue;
        for (uint64_t at = begin; at < begin + size; at += launch->args[i].element_size) {
            const bool meets =
                !results->cleared[at] && differs (pass, results, i, at) == (expected != SAME);
            *any |= meets;
            if (expected != UNKNOWN)
                results->cleared[at] = (char)!meets;
        }
    }
    return PX_OK;
}

static px_err blame (const stage_pass *pass, uint32_t index)
{
    const pxi_launch *launch = pass->stage->launch;
    const pxi_launch_arg *arg = &launch->args[index];
    uint64_t offset = launch->offset[launch->split];
    if (arg->kind == PXI_LAUNCH_OUT)
        return pxi_fail (PX_EINVAL, pass->why,
                         "argument %u is declared as an output, but the kernel reads it, or writes "
                         "only a part of an element: pass it with PX_ROWS_INOUT () or "
                         "PX_BUFFER_INOUT (), or check "
                         "whether an argument's element count is too small",
                         index + 1);
    return pxi_fail (
        PX_EINVAL, pass->why,
        "the work items of rows %" PRIu64 " to %" PRIu64
        " read argument %u beyond its halo of %" PRIu64
        ": declare a larger halo, correct the count, the stride or the split dimension, use "
        "PX_PLANES () for an index such as k * n + i, or pass the whole buffer",
        offset + pass->begin, offset + pass->end - 1, index + 1,
        arg->halo / pxi_max (arg->stride, 1));
}

/* The results have changed with a pattern. That may be chance: atomic sums, for example, depend on the order of the
 * work groups. So an element must follow the pattern as that comes and goes irregularly. Then find the argument, by
 * adding the pattern to one after the other. */
static px_err find_culprit (stage_pass *pass, uint32_t pattern, stage_results *results)
{
    const pxi_launch *launch = pass->stage->launch;
    bool any = true;
    for (uint32_t i = 0; i < PROOF_RUNS && any; i++) {
        const bool has_pattern = pxi_mix64 (i + 1) & 1;
        set_fills (pass, has_pattern ? pattern : patterns[0]);
        PX_TRY (run_and_compare (pass, results, has_pattern ? DIFFERENT : SAME, &any));
    }
    set_fills (pass, patterns[0]);
    for (uint32_t i = 0; i < launch->n_args && any; i++) {
        bool is_culprit = false;
        if (!pxi_launch_is_sliced (&launch->args[i]))
            continue;
        set_fill (pass, i, pattern);
        PX_TRY (run_and_compare (pass, results, UNKNOWN, &is_culprit));
        if (is_culprit)
            return blame (pass, i);
    }
    if (pass->stage->is_noisy)
        *pass->stage->is_noisy = true;
    memset (results->cleared, 0, pass->layout.result_size);
    return PX_OK;
}

/* Return whether a run with the first pattern has changed any element of the first planes. */
static bool has_written (const stage_pass *pass, const char *result)
{
    const pxi_launch *launch = pass->stage->launch;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        const pxi_span own = pass->layout.own[i];
        const char *bytes = result + pass->layout.out_at[i];
        if (arg->kind == PXI_LAUNCH_INOUT && own.size &&
            memcmp (bytes, input_of (pass->stage, i, own), own.size) != 0)
            return true;
        for (uint64_t at = 0; arg->kind == PXI_LAUNCH_OUT && at < own.size;
             at += arg->element_size) {
            if (!pxi_launch_is_mark (arg, bytes + at, pass->fills[i]))
                return true;
        }
    }
    return false;
}

static px_err compare_patterns (stage_pass *pass, uint32_t n_patterns, stage_results *results)
{
    set_fills (pass, patterns[0]);
    PX_TRY (run_once (pass, results->first));
    pass->has_written = has_written (pass, results->first);
    for (uint32_t i = 1; i < n_patterns; i++) {
        bool any = false;
        set_fills (pass, patterns[i]);
        PX_TRY (run_and_compare (pass, results, UNKNOWN, &any));
        if (any)
            PX_TRY (find_culprit (pass, patterns[i], results));
    }
    return PX_OK;
}

static px_err check_rows (stage_pass *pass, uint64_t begin, uint64_t end, stage_guard guard,
                          uint32_t n_patterns)
{
    pass->begin = begin;
    pass->end = end;
    pass->guard = guard;
    pxi_launch_lay_out (pass->stage->launch, begin, end, &pass->layout);
    const size_t size = pass->layout.result_size;
    char *all = calloc (3, size);
    const px_err err =
        all ? compare_patterns (pass, n_patterns, &(stage_results){all, all + size, all + 2 * size})
            : pxi_fail (PX_ENOMEM, pass->why, "%s", px_err_text (PX_ENOMEM));
    free (all);
    return err;
}

static px_err verify (stage_pass *pass)
{
    const pxi_launch *launch = pass->stage->launch;
    uint64_t local = launch->local[launch->split], n_groups = (launch->end - launch->begin) / local;
    uint64_t step = (n_groups + VERIFIED_PARTS - 1) / VERIFIED_PARTS * local;
    for (uint64_t row = launch->begin; n_groups > 1 && row < launch->end; row += step)
        PX_TRY (check_rows (pass, row, pxi_min (row + step, launch->end), WIDE, PART_PATTERNS));
    return check_rows (pass, launch->begin, launch->end, WHOLE, N_PATTERNS);
}

/* ---- unwritten elements ---------------------------------------------------------------------- */

/* Set the marks of a result. Return a hash of the places of integers that equal the mark; 0 = there are none. */
static uint64_t find_marks (const stage_pass *pass, uint32_t mark, char *result)
{
    const pxi_launch *launch = pass->stage->launch;
    pxi_launch_marks marks = {.mark = mark};
    uint64_t hash = 0;
    for (uint32_t i = 0; i < launch->n_args; i++) {
        const pxi_launch_arg *arg = &launch->args[i];
        uint64_t at = pass->layout.out_at[i], end = at + output_size (pass, i);
        for (; arg->kind == PXI_LAUNCH_OUT && at < end; at += arg->element_size) {
            if (memcmp (result + at, &mark, sizeof mark) != 0 ||
                !pxi_launch_is_mark (arg, result + at, mark))
                continue;
            marks.unwritten |= UINT32_C (1) << i;
            if (arg->number != PX_NUMBER_BYTES)
                break;
            hash = pxi_mix64 (hash ^ at) | 1;
        }
    }
    memcpy (result, &marks, sizeof marks);
    return hash;
}

/* Elements that have the mark in two runs with different marks were not written. */
static px_err compute (stage_pass *pass, char *result)
{
    uint64_t before = 0;
    pass->begin = pass->stage->launch->begin;
    pass->end = pass->stage->launch->end;
    pass->guard = NARROW;
    pass->layout = *pass->stage->layout;
    for (uint32_t i = 0; i < MARKS; i++) {
        uint32_t pattern = patterns[0] + i * 0x1357; /* still a NaN */
        set_fills (pass, pattern);
        PX_TRY (run_once (pass, result));
        uint64_t places = find_marks (pass, pattern ^ OUTPUT_BITS, result);
        if (!places || places == before)
            break;
        before = places;
    }
    return PX_OK;
}

/* ---- entry points ---------------------------------------------------------------------------- */

static px_err begin_pass (stage_pass *pass, const pxi_stage *stage, char *why)
{
    *pass = (stage_pass){.stage = stage, .block = malloc ((size_t)2 * BLOCK), .why = why};
    if (pass->block)
        return PX_OK;
    pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    return PX_ENOMEM;
}

px_err pxi_stage_compute (const pxi_stage *stage, void *result, char *why)
{
    stage_pass pass;
    px_err err = begin_pass (&pass, stage, why);
    err = err == PX_OK ? compute (&pass, result) : err;
    free (pass.block);
    return err;
}

px_err pxi_stage_sample (const pxi_stage *stage, pxi_check *check, char *why)
{
    const uint64_t end = check->row + stage->launch->local[stage->launch->split];
    stage_pass pass;
    px_err err = begin_pass (&pass, stage, why);
    pass.is_sample = true;
    pass.is_narrow = !check->is_wide;
    if (err == PX_OK && check->only_times)
        err = check_rows (&pass, check->row, end, NARROW, 1);
    else if (err == PX_OK)
        err = check_rows (&pass, check->row, end, check->is_whole ? WHOLE : WIDE,
                          N_PATTERNS - !check->suspects_planes);
    check->has_written = pass.has_written;
    free (pass.block);
    return err;
}

px_err pxi_stage_check (const pxi_stage *stage, char *why)
{
    const pxi_launch *launch = stage->launch;
    pxi_check check = {.history = stage->history,
                       .launch = launch,
                       .kernel = stage->kernel,
                       .job = stage->job,
                       .passed = stage->passed};
    if (!stage->history || !pxi_launch_is_splittable (launch))
        return PX_OK;
    if (stage->verifies) {
        stage_pass pass;
        px_err err = begin_pass (&pass, stage, why);
        err = err == PX_OK ? verify (&pass) : err;
        free (pass.block);
        return err;
    }
    for (uint32_t i = 0; i < launch->n_args; i++) {
        if (pxi_history_is_parameter (&launch->args[i]))
            pxi_history_add_parameter (&check, i, input_of (stage, i, (pxi_span){0, 0}));
    }
    if (!pxi_history_plan (&check, stage->ops->now_ns ()))
        return PX_OK;
    for (uint32_t i = 0; i < launch->n_args && check.is_whole && stage->passed; i++) {
        if (launch->args[i].kind == PXI_LAUNCH_WHOLE && launch->args[i].size)
            pxi_history_add_data (&check, stage->wholes[i], launch->args[i].size);
    }
    if (check.is_whole && stage->passed)
        pxi_history_add_data (&check, stage->input, stage->layout->input_size);
    for (bool is_due = !pxi_history_recalls (&check, stage->ops->now_ns ()); is_due;
         is_due = pxi_history_passed (&check, stage->ops->now_ns ()))
        PX_TRY (pxi_stage_sample (stage, &check, why));
    return PX_OK;
}
