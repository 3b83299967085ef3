/* A run counts only if it has changed no variable, which the worker checks itself. So what is left to decide is whether
 * the values that it began with are as good as the submitter's.
 *
 * A table that each process builds for itself changes once, and then equals the submitter's. A variable that collects
 * results or carries state from task to task keeps changing, or ends up different. */
#include "module/variables/verdict.h"

static pxi_verdict_kind of_unchanged (const pxi_circumstances *of, const pxi_evidence *is)
{
    const bool may_be_built = is->may_be_written && (is->is_built || is->is_building);
    return may_be_built && !of->is_exhausted ? PXI_VERDICT_UNSURE : PXI_VERDICT_DIFFERS;
}

/* Either side may be in the middle of building it. */
static pxi_verdict_kind of_changed (const pxi_circumstances *of, const pxi_evidence *is)
{
    const bool is_own_table = of->is_homeless ? is->was_equal : is->is_built && is->is_nearly_equal;
    return is_own_table && !is->is_read_outside ? PXI_VERDICT_SAME : PXI_VERDICT_UNSURE;
}

pxi_verdict_kind pxi_verdict_of (const pxi_circumstances *of, const pxi_evidence *is)
{
    if (is->is_opaque || is->is_changed_again || (is->is_changed && of->is_exhausted))
        return PXI_VERDICT_DIFFERS;
    if (of->is_once && !of->is_homeless && is->may_be_written)
        return PXI_VERDICT_DIFFERS;
    if (is->is_equal)
        return PXI_VERDICT_SAME;
    return is->is_changed ? of_changed (of, is) : of_unchanged (of, is);
}
