/* The core's actions, each by one function, in the core's order. Nothing in here decides. */
#include "agent/apply.h"

#include "agent/compare.h"
#include "agent/device/devices.h"
#include "agent/joins.h"
#include "agent/failover/failover.h"
#include "agent/mail.h"
#include "agent/process/spare_text.h"
#include "agent/process/suspension.h"
#include "agent/requests.h"
#include "agent/state.h"
#include "agent/transfer/transfer.h"
#include "wire/chain.h"

uint32_t pxi_apply_code (pxi_result result, const pxi_bytes *bytes)
{
    if (result == PXI_RESULT_OK)
        return PX_OK;
    pxi_chain chain;
    uint32_t code = result == PXI_RESULT_CRASHED  ? PX_ECRASH
                    : result == PXI_RESULT_LOST   ? PX_ELOST
                    : result == PXI_RESULT_CANNOT ? PX_ENOMODULE
                                                  : PX_EFAILED;
    if (pxi_bytes_size (bytes) == 0 || pxi_chain_decode (bytes, &chain) != PX_OK)
        return code;
    if (chain.n_failures && chain.failures[0].code != PX_OK)
        code = chain.failures[0].code;
    pxi_chain_fini (&chain);
    return code;
}

static void send (pxi_agent *agent, const pxi_action *action)
{
    if (action->flag)
        pxi_recorder_confirm (agent, action);
    else
        pxi_mail_send (agent, action);
}

static void forget (pxi_agent *agent, const pxi_action *action)
{
    pxi_blobs_forget (&agent->blobs, action->blob);
    pxi_spare_text_forget (agent, action->blob);
    if (action->count)
        pxi_retention_dropped (agent, action);
}

static void drained (pxi_agent *agent, const pxi_action *action)
{
    pthread_mutex_lock (&agent->lock);
    agent->drained = true;
    pthread_cond_broadcast (&agent->changed);
    pthread_mutex_unlock (&agent->lock);
}

typedef void apply_fn (pxi_agent *agent, const pxi_action *action);

static apply_fn *const functions[] = {
    [PXI_DO_SEND] = send,
    [PXI_DO_RUN] = pxi_jobs_run,
    [PXI_DO_STOP] = pxi_jobs_stop,
    [PXI_DO_TAKE] = pxi_jobs_take,
    [PXI_DO_GIVE_BACK] = pxi_jobs_give_back,
    [PXI_DO_CAP] = pxi_jobs_cap,
    [PXI_DO_COMPLETE] = pxi_jobs_complete,
    [PXI_DO_SLOTS] = pxi_jobs_slots,
    [PXI_DO_CLOSE_JOB] = pxi_jobs_close,
    [PXI_DO_FORGET] = forget,
    [PXI_DO_JOINED] = pxi_joins_answered,
    [PXI_DO_REFUSED] = pxi_joins_refused,
    [PXI_DO_UNREACHED] = pxi_mail_log_unreached,
    [PXI_DO_CUT_OFF] = pxi_mail_cut_off,
    [PXI_DO_VIEW] = pxi_mail_view_changed,
    [PXI_DO_DRAINED] = drained,
    [PXI_DO_RANGE] = pxi_jobs_range,
    [PXI_DO_PROGRAM] = pxi_programs_take,
    [PXI_DO_BAN] = pxi_device_runs_ban,
    [PXI_DO_COMPARE] = pxi_compare_results,
    [PXI_DO_VERIFIED] = pxi_compare_keep,
    [PXI_DO_ANSWER] = pxi_requests_answer,
    [PXI_DO_OUTCOME] = pxi_outcomes_hear,
    [PXI_DO_READ] = pxi_data_answer,
    [PXI_DO_SPILL] = pxi_data_spill,
    [PXI_DO_RECORD] = pxi_recorder_write,
    [PXI_DO_SUSPEND] = pxi_suspension_set,
    [PXI_DO_RECUR] = pxi_periodic_recur,
    [PXI_DO_PIECE] = pxi_relayed_apply,
};

void pxi_apply_all (pxi_agent *agent, const pxi_actions *actions)
{
    for (uint32_t i = 0; i < actions->n; i++) {
        const pxi_action *action = &actions->items[i];
        agent->runs_follow = i + 1 < actions->n && actions->items[i + 1].kind == PXI_DO_RUN;
        functions[action->kind](agent, action);
    }
}
