/* Roots that talk with their application, and tasks that wait for large files or for answers. */
#ifndef PXI_EXEC_TALK_H
#define PXI_EXEC_TALK_H

#include "exec/state.h"

/* file.c, with the lock: a task's question about a file has its answer. Takes what the task needs of it. */
void pxi_file_answer (pxi_pool *pool, pxi_cmd_file *answer);

/* question.c, with the lock: the application has answered a task. Takes the bytes if the task still waits. */
void pxi_question_answered (pxi_pool *pool, pxi_cmd_answer *answer);

/* question.c, without the lock: send a question to the submitter, and wait for its answer. Takes the question. `task`
 * is NULL in a thread that a task has started. The errors are those of px_task_ask (). */
px_err pxi_question_ask (pxi_pool *pool, const px_task *task, uint64_t heir, pxi_bytes *question,
                         pxi_bytes **answer);

/* talk.c */
pxi_talk *pxi_talk_new (void);       /* NULL = out of memory */
void pxi_talk_free (pxi_talk *talk); /* NULL is fine */
/* With the lock. The caller completes the returned items after releasing it. */
pxi_item *pxi_talk_tell (pxi_pool *pool, pxi_cmd_tell *command);
void pxi_talk_wake (pxi_pool *pool, const pxi_pool_run *run); /* the run was stopped */
/* A branch has found the item by which its task is woken. */
void pxi_talk_woken (pxi_pool *pool, const pxi_pool_run *run);

#endif
