/* Typed steps over resident results (peerexec/steps.h).
 *
 * A reference carries a tag of its type in `spare`: the class and the spelling. Types of different classes are an
 * error. So are types that are spelt differently, except between plain typed tasks, where that is a warning: C
 * cannot tell a typedef from another struct of the same size.
 *
 * References are copied freely, so none can be counted. Instead a branch remembers the array that received its results.
 * When a later step writes to that array, the core is advised that those results may go (core/data/lineage.c). */
#include <peerexec/steps.h>

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/print.h"
#include "exec/branch.h"
#include "exec/call.h"
#include "exec/data.h"
#include "exec/notes.h"
#include "exec/run.h"

enum { TAG_CLASS = PX_CLASS_SCALAR - 1, TAG_IS_STRICT = PX_CLASS_SCALAR, TAG_SHIFT = 3 };
enum {
    ARGUMENT_INLINE = 1024, /* bytes of an argument in each input; a larger one is broadcast */
    BRANCHES_LOOKED = 64,   /* of a task, the newest first, for results that a step overwrites */
};

/* ---- types ----------------------------------------------------------------------------------- */

static uint64_t tag_of (px_task *task, const px_step *step, int type_class, const char *name)
{
    const bool is_strict = step->argument_size || pxi_call_of (task->fiber->pool, step->typed);
    const char *last = name + strlen (name); /* word: "struct part" is "part" */
    while (last > name && !isspace ((unsigned char)last[-1]))
        last--;
    const uint64_t spelling = type_class & PX_CLASS_SCALAR ? 0 : pxi_point_id (last);
    return spelling << TAG_SHIFT | (is_strict ? TAG_IS_STRICT : 0) | (type_class & TAG_CLASS);
}

static void warn_of_type (px_task *task, const px_step *step)
{
    char message[PXI_TEXT_MAX];
    pxi_pool *pool = task->fiber->pool;
    pxi_format (
        message, sizeof message,
        PXI_NOTE_WARNS
        "the task takes the type '%s', but its inputs (results kept on workers) were created with "
        "another type. If the types are the same, use the same type name for both",
        step->input_name);
    pthread_mutex_lock (&pool->lock);
    pxi_run_note (task->fiber->run, &(px_failure){.code = PX_EMALFORMED,
                                                  .task = step->typed->name,
                                                  .peer = pool->config.peer_name,
                                                  .message = message});
    pthread_mutex_unlock (&pool->lock);
}

static px_err check_types (px_task *task, const px_step *step, const px_data *from, size_t n)
{
    const uint64_t wanted = tag_of (task, step, step->input_class, step->input_name);
    bool is_doubtful = false;
    for (size_t i = 0; i < n; i++) {
        const uint64_t tag = from[i].spare, class = tag & TAG_CLASS;
        if (!tag || from[i].size != from[i].result_size)
            continue;
        if (class != PX_CLASS_OTHER && (wanted & TAG_CLASS) != PX_CLASS_OTHER &&
            class != (wanted & TAG_CLASS))
            return px_task_fail_at (task, "", 0,
                                    "task '%s' takes the type '%s', but its input %zu (a result "
                                    "kept on a worker) contains %s",
                                    step->typed->name, step->input_name, i,
                                    class == PX_CLASS_REAL ? "floating-point numbers" : "integers");
        if (!((tag ^ wanted) >> TAG_SHIFT))
            continue;
        if ((tag | wanted) & TAG_IS_STRICT)
            return px_task_fail_at (
                task, "", 0,
                "task '%s' takes the type '%s', but its input %zu (a result kept on a worker) was "
                "created with another type. If the types are the same, use the same type name for "
                "both, or use PX_DATA ()",
                step->typed->name, step->input_name, i);
        is_doubtful = true;
    }
    if (is_doubtful)
        warn_of_type (task, step);
    return PX_OK;
}

/* ---- the caller ------------------------------------------------------------------------------ */

/* A value as it is sent. */
typedef struct packed {
    const void *bytes;
    size_t size;
    void *memory; /* to be freed */
} packed;

static px_err pack (px_task *task, const void *value, size_t size, packed *to)
{
    *to = (packed){value, pxi_arrays_size (value, size), NULL};
    if (!to->size)
        return px_task_fail_at (task, "", 0, PXI_ARRAYS_MISPLACED);
    to->bytes = to->memory = malloc (to->size);
    if (to->memory)
        pxi_arrays_pack (value, size, to->memory);
    return to->memory ? PX_OK : PX_ENOMEM;
}

static px_err add_all (px_task *task, px_branch branch, const px_step *step,
                       const px_step_operands *of, const packed *argument)
{
    const px_typed_task *typed = step->typed;
    const bool has_arrays = pxi_call_of (task->fiber->pool, typed) != NULL;
    px_err err = PX_OK;
    for (size_t i = 0; i < of->n && err == PX_OK; i++) {
        packed input = {argument->bytes, argument->size <= ARGUMENT_INLINE ? argument->size : 0,
                        NULL};
        if (of->items)
            input =
                (packed){(const char *)of->items + i * typed->input_size, typed->input_size, NULL};
        if (of->items && has_arrays)
            err = pack (task, input.bytes, input.size, &input);
        if (err == PX_OK)
            err = px_branch_add_data (branch, typed->function, input.bytes, input.size,
                                      of->from ? of->from + i : NULL, of->from != NULL);
        free (input.memory);
    }
    return err == PX_OK ? px_branch_join (branch) : err;
}

static px_err fold (px_task *task, px_branch branch, const px_step *step,
                    const px_step_operands *of)
{
    const size_t size = step->typed->result_size;
    px_outcome outcome;
    for (size_t i = 0; i < of->n && px_branch_result (branch, i, &outcome) == PX_OK; i++) {
        const bool is_plain = outcome.bytes_size == size && step->result_alignment <= 16 &&
                              step->typed->typed && !pxi_call_of (task->fiber->pool, step->typed);
        void *value =
            is_plain ? NULL : pxi_arrays_take (task, size, outcome.bytes, outcome.bytes_size);
        if (!is_plain && !value)
            return PX_EFAILED;
        of->reduce (of->total, value ? value : outcome.bytes, size);
        px_value_free (value);
    }
    return PX_OK;
}

static px_data result_of (pxi_open_branch *branch, size_t index)
{
    px_data data = {0};
    px_branch_data (pxi_branch_handle (branch), index, &data);
    return data;
}

/* Give up the results that are about to be overwritten in `made`. */
static void replace_results (px_task *task, const px_step_operands *of)
{
    pxi_open_branch *old = task->branches;
    for (int i = 0; old && (old->closed || old->made != of->made || old->n_added > of->n); i++)
        old = i < BRANCHES_LOOKED ? old->next : NULL;
    if (!old)
        return;
    bool is_consumed = of->is_typed && of->made == of->from;
    for (size_t i = 0; i < old->n_added && is_consumed; i++)
        is_consumed = result_of (old, i).id == of->from[i].id;
    old->made = NULL;
    for (size_t i = 0; i < old->n_added && !is_consumed; i++)
        pxi_data_advise (task, result_of (old, i), PXI_ADVICE_RELEASE);
    if (is_consumed)
        px_branch_close (pxi_branch_handle (old));
}

static void keep_results (px_task *task, px_branch branch, const px_step *step,
                          const px_step_operands *of)
{
    pxi_open_branch *open = pxi_branch_look_up (branch);
    const uint64_t tag = tag_of (task, step, step->result_class, step->result_name);
    replace_results (task, of);
    open->made = of->made;
    for (size_t i = 0; i < of->n; i++) {
        of->made[i] = result_of (open, i);
        of->made[i].spare = tag;
    }
}

px_err px_step_run (px_task *task, const px_step *step, const px_step_operands *of)
{
    px_branch_options options = PX_BRANCH_OPTIONS_INIT;
    packed argument = {NULL, 0, NULL};
    px_branch branch;
    if (!of->n)
        return PX_OK;
    if (!task || !(of->items || of->from) || !(of->made || of->reduce) ||
        (step->argument_size && !of->argument))
        return PX_EINVAL;
    if (of->made && of->n > PX_DATA_MAX) {
        px_task_fail_at (task, "", 0,
                         "cannot create %zu resident results (results kept on their workers): the "
                         "limit is %d; create fewer and larger ones",
                         of->n, PX_DATA_MAX);
        return PX_EFULL;
    }
    px_err err = of->from ? pxi_data_check (task, of->from, of->n) : PX_OK;
    if (err == PX_OK && of->from && !of->is_typed)
        err = check_types (task, step, of->from, of->n);
    if (err == PX_OK && step->argument_size)
        err = pack (task, of->argument, step->argument_size, &argument);
    options.stay = of->made != NULL;
    options.shared = argument.bytes;
    options.shared_size = argument.size > ARGUMENT_INLINE ? argument.size : 0;
    if (err == PX_OK)
        err = px_branch_open (task, step->typed->name, &options, &branch);
    if (err != PX_OK) {
        free (argument.memory);
        return err;
    }
    err = add_all (task, branch, step, of, &argument);
    free (argument.memory);
    if (err == PX_OK && of->made) {
        keep_results (task, branch, step, of);
        return PX_OK;
    }
    err = err == PX_OK ? fold (task, branch, step, of) : err;
    px_branch_close (branch);
    return err;
}

px_err px_data_checkpoint (px_task *task, const px_data *data, size_t n)
{
    const px_err err = task ? pxi_data_check (task, data, n) : PX_EINVAL;
    for (size_t i = 0; err == PX_OK && i < n; i++)
        pxi_data_advise (task, data[i], PXI_ADVICE_REPLICATE);
    return err;
}

/* ---- the subtask ----------------------------------------------------------------------------- */

px_err px_step_call (px_task *task, const px_typed_task *typed, px_step_fn *function,
                     size_t argument_size, const void *input, size_t input_size)
{
    size_t n_data, size;
    const void *bytes;
    const px_data *data = px_task_data (task, &n_data);
    if (n_data != 1)
        return px_task_fail_at (task, "", 0,
                                "this task takes a resident result (one kept on its worker) as its "
                                "input: run it with PX_MAP_STEP () or PX_FOLD_STEP ()");
    if (!input_size)
        input = px_task_shared (task, &input_size);
    px_err code = px_data_read (task, data, &bytes, &size);
    if (code != PX_OK)
        return code;
    void *value = pxi_arrays_take (task, typed->input_size, bytes, size);
    void *argument = value ? pxi_arrays_take (task, argument_size, input, input_size) : NULL;
    void *result = argument ? pxi_arrays_blank (typed->result_size) : NULL;
    code = result ? function (task, value, argument, result) : argument ? PX_ENOMEM : PX_EFAILED;
    code = pxi_arrays_give (task, code, result, typed->result_size);
    px_value_free (argument);
    px_value_free (value);
    return code;
}
