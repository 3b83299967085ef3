/* The source that a launch compiles, and its signature. A registered kernel reads them once for each job. A variant
 * reads them when it is made. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/typed.h>

#include "base/clock.h"
#include "base/error.h"
#include "exec/kernel/kernel.h"
#include "exec/pool.h"
#include "exec/task.h"
#include "module/range.h"

static const char variant_mark[] = "variant";

typedef struct variant {
    px_range_def def; /* first; its `file` is variant_mark */
    const px_range_def *registered;
    pxi_bytes *source, *signature;
    _Atomic uint32_t n_references;
} variant;

static variant *variant_of (const px_range_def *kernel)
{
    return kernel && kernel->file == variant_mark ? (variant *)(uintptr_t)kernel : NULL;
}

static px_err check_kernel (const px_range_def *kernel, char *why)
{
    return pxi_range_def_is_valid (kernel, NULL) && pxi_range_def_is_kernel (kernel)
               ? PX_OK
               : pxi_fail (PX_EINVAL, why, "it was not registered with PX_KERNEL ()");
}

static px_err check_text (const char *text, char *why)
{
    if (text && strcmp (text, PX_SOURCE_AT_RUN_TIME) == 0)
        return pxi_fail (PX_EINVAL, why,
                         "it has no source yet: pass one to px_kernel_from_source () or "
                         "px_kernel_from_file (), and launch the kernel that this returns");
    return PX_OK;
}

/* Devices cannot tell whether a header that macros name has changed. So each such variant differs from all others, and
 * is compiled anew. */
static px_err pack_variant (pxi_source source, pxi_bytes **packed, char *why)
{
    pxi_source found;
    char *options;
    PX_TRY (pxi_source_pack (&source, packed, why));
    if (!pxi_source_parse (*packed, &found) || !(found.flags & PXI_SOURCE_IS_COMPUTED))
        return PX_OK;
    pxi_bytes_release (*packed);
    if (asprintf (&options, "%s -DPX_VARIANT=%" PRIu64, source.options, pxi_clock_ns ()) < 0)
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    source.options = options;
    const px_err err = pxi_source_pack (&source, packed, why);
    free (options);
    return err;
}

px_err pxi_kernel_vary (const px_range_def *kernel, pxi_source given,
                        const px_range_def **variant_p, char *why)
{
    pxi_bytes *packed;
    PX_TRY (check_kernel (kernel, why));
    if (variant_of (kernel))
        return pxi_fail (PX_EINVAL, why, "a variant cannot be varied again: pass PX_RANGE (%s)",
                         kernel->name);
    pxi_source source = pxi_source_of (kernel);
    source.kernel = given.kernel ? given.kernel : source.kernel;
    source.options = given.options ? given.options : source.options;
    source.file = given.file ? given.file : source.file;
    source.text = given.file || given.text ? given.text : source.text;
    source.size = source.text ? strlen (source.text) : 0;
    PX_TRY (check_text (source.text, why));
    PX_TRY (pack_variant (source, &packed, why));
    pxi_bytes *signature =
        pxi_source_parse (packed, &source) ? pxi_signature_read (&source, true) : NULL;
    variant *made = signature ? malloc (sizeof *made) : NULL;
    if (!made) {
        pxi_bytes_release (signature);
        pxi_bytes_release (packed);
        return pxi_fail (PX_ENOMEM, why, "%s", px_err_text (PX_ENOMEM));
    }
    *made = (variant){*kernel, kernel, packed, signature, 1};
    made->def.file = variant_mark;
    *variant_p = &made->def;
    return PX_OK;
}

bool pxi_kernel_is_variant (const px_range_def *kernel)
{
    return variant_of (kernel) != NULL;
}

const px_range_def *pxi_kernel_acquire (const px_range_def *kernel)
{
    if (variant_of (kernel))
        variant_of (kernel)->n_references++;
    return kernel;
}

void px_kernel_free (const px_range_def **kernel_p)
{
    variant *made = kernel_p ? variant_of (*kernel_p) : NULL;
    if (!made)
        return;
    *kernel_p = NULL;
    if (--made->n_references)
        return;
    pxi_bytes_release (made->source);
    pxi_bytes_release (made->signature);
    free (made);
}

/* Return the entry of a task in a table of the pool. If it has none yet, `fresh` becomes that. Takes `fresh`, which may
 * be NULL. */
static pxi_bytes *cached (pxi_pool *pool, pxi_bytes ***table_p, uint32_t task, pxi_bytes *fresh)
{
    pthread_mutex_lock (&pool->lock);
    if (!*table_p)
        *table_p = calloc (pool->config.module->n_tasks, sizeof (pxi_bytes *));
    pxi_bytes **table = *table_p;
    if (table && !table[task] && fresh)
        table[task] = pxi_bytes_acquire (fresh);
    pxi_bytes *entry = table ? table[task] : NULL;
    pthread_mutex_unlock (&pool->lock);
    pxi_bytes_release (fresh);
    return entry;
}

static px_err find_headers (pxi_kernel_call *call, uint32_t task, char *why)
{
    pxi_pool *pool = call->task->fiber->pool;
    const pxi_source source = pxi_source_of (call->def);
    call->source = source.flags ? cached (pool, &pool->sources, task, NULL) : NULL;
    if (source.flags && !call->source) {
        pxi_bytes *packed;
        pxi_source_look (pool->config.module);
        PX_TRY (pxi_source_find (pool->config.module, call->def, &packed, why));
        call->source = cached (pool, &pool->sources, task, packed);
        if (!call->source)
            return PX_ENOMEM;
    }
    if (call->source &&
        !(pxi_kernel_source (call).flags & (PXI_SOURCE_HAS_HEADERS | PXI_SOURCE_IS_COMPUTED)))
        call->source = NULL;
    return PX_OK;
}

px_err pxi_kernel_find_code (pxi_kernel_call *call, const px_range_def *kernel, char *why)
{
    PX_TRY (check_kernel (kernel, why));
    const variant *made = variant_of (kernel);
    const int64_t task = pxi_pool_task_index (call->task->fiber->pool, kernel->function);
    if (task < 0)
        return pxi_task_refuse_function (call->task, kernel->function);
    call->def = made ? made->registered : kernel;
    call->source = made ? made->source : NULL;
    call->is_variant = made != NULL;
    if (made)
        return PX_OK;
    PX_TRY (check_text (kernel->source, why));
    return find_headers (call, (uint32_t)task, why);
}

/* A range task whose headers cannot be read still runs in C. */
static pxi_bytes *read_signature (pxi_pool *pool, const px_range_def *def, uint32_t task)
{
    pxi_source source = pxi_source_of (def);
    pxi_bytes *packed = pxi_bytes_acquire (cached (pool, &pool->sources, task, NULL));
    if (source.flags && !packed)
        pxi_source_find (pool->config.module, def, &packed, NULL);
    if (packed)
        pxi_source_parse (packed, &source);
    pxi_bytes *signature = pxi_signature_read (&source, pxi_range_def_is_kernel (def));
    pxi_bytes_release (packed);
    return signature;
}

const pxi_signature *pxi_kernel_signature (pxi_pool *pool, const px_range_def *kernel)
{
    if (variant_of (kernel))
        return pxi_bytes_data (variant_of (kernel)->signature);
    const uint32_t task = (uint32_t)pxi_pool_task_index (pool, kernel->function);
    pxi_bytes *known = cached (pool, &pool->signatures, task, NULL);
    return pxi_bytes_data (
        known ? known
              : cached (pool, &pool->signatures, task, read_signature (pool, kernel, task)));
}

pxi_source pxi_kernel_source (const pxi_kernel_call *call)
{
    pxi_source source;
    return pxi_source_parse (call->source, &source) ? source : pxi_source_of (call->def);
}

void pxi_kernel_free_sources (pxi_pool *pool)
{
    pxi_bytes_release_all (pool->sources, pool->sources ? pool->config.module->n_tasks : 0);
    free (pool->sources);
    pxi_bytes_release_all (pool->signatures, pool->signatures ? pool->config.module->n_tasks : 0);
    free (pool->signatures);
}
