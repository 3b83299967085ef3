/* The application's side of questions of tasks: checks arguments, and hands over to the agent. */
#include <peerexec/ask.h>

#include <stdlib.h>

#include "agent/transfer/transfer.h"
#include "api/keep.h"
#include "api/peer.h"

px_err px_peer_question (px_peer *peer, uint64_t deadline_ns, px_question **question)
{
    PXI_KEEP_ERRNO;
    if (!peer || !question)
        return PX_EINVAL;
    if (!pxi_agent_is_here (peer->agent))
        return PX_ESTATE;
    return pxi_questions_next (peer->agent, deadline_ns, question);
}

static px_err answer (px_question **question, const void *bytes, size_t size, void *owned)
{
    PXI_KEEP_ERRNO;
    if (!question || !*question) {
        free (owned);
        return PX_EINVAL;
    }
    px_question *answered = *question;
    *question = NULL;
    return pxi_questions_answer (answered, bytes, size, owned);
}

px_err px_question_answer (px_question **question, const void *bytes, size_t size)
{
    return answer (question, bytes, size, NULL);
}

px_err px_question_answer_owned (px_question **question, void *bytes, size_t size)
{
    return answer (question, bytes, size, bytes);
}

px_err px_question_note_idle (px_question *question, px_idle_cause cause, uint32_t n_tasks,
                              uint64_t for_ns)
{
    if (!question || (uint32_t)cause >= PXI_IDLE_CAUSES)
        return PX_EINVAL;
    pxi_questions_note_stall (question, &(pxi_stall){cause, n_tasks, for_ns});
    return PX_OK;
}

void px_peer_questions_end (px_peer *peer)
{
    PXI_KEEP_ERRNO;
    if (peer && pxi_agent_is_here (peer->agent))
        pxi_questions_end (peer->agent);
}
