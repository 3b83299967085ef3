#ifndef PEEREXEC_ASK_H
#define PEEREXEC_ASK_H
#include <peerexec/job.h>
#include <peerexec/peer.h>
#include <peerexec/task.h>
#ifdef __cplusplus
extern "C" {
#endif
typedef struct px_question {
    void *context;
    const char *peer_name;
    const void *bytes;
    size_t size;
} px_question;
PX_API px_err px_task_ask (px_task *task, const void *bytes, size_t size, const void **answer,
                           size_t *answer_size);
typedef int px_ask_next_fn (void *context, const void **bytes, size_t *size);
typedef void px_ask_answer_fn (void *context, const void *answer, size_t size);
enum { PX_ASK_AHEAD_MAX = 16 };
PX_API px_err px_task_ask_pipelined (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                                     px_ask_answer_fn *take, void *context) __attribute__ ((weak));
PX_API px_err px_task_ask_shared (px_task *task, unsigned n_ahead, px_ask_next_fn *next,
                                  px_ask_answer_fn *take, void *context) __attribute__ ((weak));
PX_API px_err px_peer_question (px_peer *peer, uint64_t deadline_ns, px_question **question);
PX_API px_err px_question_answer (px_question **question, const void *bytes, size_t size);
PX_API void px_peer_questions_end (px_peer *peer);
#ifdef __cplusplus
}
#endif
#endif
