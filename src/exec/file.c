/* The task's side of large files: peerexec/file.h and publish.h. The agent has a file brought, and answers. The task
 * keeps its slot meanwhile, as it would if it read the file itself: so a host gets no more files at once than it has
 * slots.
 *
 * Threads: questions are under pool->lock; each lies on the stack of its task. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/file.h>
#include <peerexec/publish.h>

#include "base/descriptor.h"
#include "base/digest.h"
#include "base/thread.h"
#include "exec/data.h"
#include "exec/fiber.h"
#include "exec/pool.h"
#include "exec/talk.h"
#include "exec/wait.h"

struct pxi_file_ask {
    struct pxi_file_ask *next;
    pxi_cmd_file answer;
    bool is_answered;
    pthread_cond_t answered;
};

/* ---- the pool's side (with the lock) ---------------------------------------------------------- */

void pxi_file_answer (pxi_pool *pool, pxi_cmd_file *answer)
{
    pxi_file_ask *ask = pool->file_asks;
    while (ask && ask->answer.token != answer->token)
        ask = ask->next;
    if (!ask || ask->is_answered)
        return;
    ask->answer = *answer;
    ask->is_answered = true;
    answer->fd = 0;
    answer->text = NULL;
    pthread_cond_signal (&ask->answered);
}

/* ---- the task's side -------------------------------------------------------------------------- */

static void begin (pxi_pool *pool, pxi_file_ask *ask)
{
    pxi_wait_init_condition (&ask->answered);
    ask->answer.token = ++pool->n_file_asks;
    ask->next = pool->file_asks;
    pool->file_asks = ask;
}

static void end (pxi_pool *pool, pxi_file_ask *ask)
{
    pxi_file_ask **at = &pool->file_asks;
    while (*at != ask)
        at = &(*at)->next;
    *at = ask->next;
    pthread_cond_destroy (&ask->answered);
}

/* Ask, and wait for the answer, whose references are the caller's. Takes the note's descriptor. */
static px_err question (const px_task *task, pxi_note_file note, pxi_cmd_file *answer)
{
    pxi_file_ask ask = {0};
    pxi_pool *pool = task->fiber->pool;
    pthread_mutex_lock (&pool->lock);
    begin (pool, &ask);
    note.token = ask.answer.token;
    pxi_notice notice = {.kind = PXI_NOTE_FILE, .file = note};
    pxi_pool_notify (pool, &notice);
    while (!ask.is_answered && pxi_task_wait (task, &ask.answered))
        continue;
    bool is_answered = ask.is_answered;
    if (!is_answered) {
        notice = PXI_NOTICE (FILE, file, .token = note.token, .word = PXI_FILE_FORGET);
        pxi_pool_notify (pool, &notice);
    }
    end (pool, &ask);
    pthread_mutex_unlock (&pool->lock);
    *answer = ask.answer;
    return is_answered ? (px_err)answer->err : PX_ECANCELLED;
}

/* Say why in the task's failure. */
static void fail (px_task *task, px_err err, const char *what, const pxi_bytes *why)
{
    const char *text = why ? pxi_bytes_data (why) : px_err_text (err);
    if (err != PX_ECANCELLED)
        px_task_fail_at (task, "", 0, "%s: %s", what, text);
}

px_err px_task_fetch (px_task *task, const px_file *file, int *fd, char path[PX_FILE_PATH_SIZE])
{
    pxi_cmd_file answer;
    if (!task || !file || !fd)
        return PX_EINVAL;
    px_err err = question (task, (pxi_note_file){.word = PXI_FILE_FETCH, .file = *file}, &answer);
    if (err == PX_OK && !answer.fd)
        err = PX_ESYSTEM;
    if (err == PX_OK) {
        *fd = answer.fd;
        if (path)
            snprintf (path, PX_FILE_PATH_SIZE, "%s",
                      answer.text ? (const char *)pxi_bytes_data (answer.text) : "");
    } else if (err == PX_ESYSTEM && answer.text) {
        px_task_cannot (task, "%s",
                        (const char *)pxi_bytes_data (answer.text)); /* others may have room */
    } else {
        fail (task, err, "cannot fetch a file that the task needs", answer.text);
    }
    pxi_bytes_release (answer.text);
    return err;
}

/* -1 and errno: it cannot be read, or is no regular file. */
static int open_file (const char *path, bool is_hashed, px_file *file)
{
    struct stat status;
    pxi_digest digest;
    int fd = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (fd < 0)
        return -1;
    int error = fstat (fd, &status) != 0 ? errno : S_ISREG (status.st_mode) ? 0 : EINVAL;
    if (!error &&
        !(is_hashed ? pxi_digest_open_file (fd, &digest) == PX_OK : pxi_digest_nonce (&digest)))
        error = errno;
    if (error) {
        errno = error;
        return pxi_descriptor_close (fd);
    }
    *file = (px_file){.size = (uint64_t)status.st_size};
    memcpy (file->digest, digest.bytes, sizeof file->digest);
    return fd;
}

/* Another job may find a shared result, and would not have the file that it names. */
static void keep_in_job (const px_task *task)
{
    bool is_asked = pxi_item_run (task->item)->is_asked;
    for (const px_task *at = task; at && !is_asked; at = at->item->owner)
        is_asked = at->item->request != NULL;
    if (is_asked)
        pxi_fiber_bind (task->fiber);
}

static px_err deliver (px_task *task, const char *path, bool is_hashed, px_file *file)
{
    px_file named;
    pxi_cmd_file answer;
    if (!task || !path || !file)
        return PX_EINVAL;
    int fd = open_file (path, is_hashed, &named);
    if (fd < 0) {
        px_task_fail_at (task, "", 0, "%s: %s", path, strerror (errno));
        return PX_ESYSTEM;
    }
    px_err err = question (task, (pxi_note_file){.word = PXI_FILE_DELIVER, .fd = fd, .file = named},
                           &answer);
    if (err != PX_OK)
        fail (task, err, path, answer.text);
    pxi_bytes_release (answer.text);
    if (err != PX_OK)
        return err;
    keep_in_job (task);
    *file = named;
    return PX_OK;
}

px_err px_task_deliver (px_task *task, const char *path, px_file *file)
{
    return deliver (task, path, true, file);
}

px_err px_task_deliver_unhashed (px_task *task, const char *path, px_file *file)
{
    return deliver (task, path, false, file);
}

/* ---- published files -------------------------------------------------------------------------- */

static pxi_note_file note_of (pxi_file_word word, const px_data *data)
{
    pxi_note_file note = {.word = word, .file.size = data->size};
    memcpy (note.file.digest, (const uint64_t[]){data->id, data->sum}, 2 * sizeof (uint64_t));
    return note;
}

/* Nothing can recompute the bytes, so a random number serves as their checksum. */
static px_err name_file (const pxi_executor_config *config, int fd, px_data *data,
                         pxi_note_file *note)
{
    struct stat status;
    uint64_t random[2];
    if (fstat (fd, &status) != 0 || !S_ISREG (status.st_mode) || !status.st_size)
        return PX_EINVAL;
    if (getrandom (random, sizeof random, 0) != sizeof random)
        return PX_ESYSTEM;
    const px_data named = {.size = (uint64_t)status.st_size,
                           .mark = PXI_DATA_MARK,
                           .id = (random[0] | 2) & ~UINT64_C (1),
                           .result_size = (uint64_t)status.st_size,
                           .sum = random[1] | 1,
                           .holder = config->peer_id};
    *data = named;
    *note = note_of (PXI_FILE_PUBLISH, &named);
    note->fd = fcntl (fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    return note->fd < 0 ? PX_ESYSTEM : PX_OK;
}

px_err pxi_file_publish_later (pxi_pool *pool, int fd, px_data *data)
{
    pxi_notice notice = {.kind = PXI_NOTE_FILE};
    const px_err err = name_file (&pool->config, fd, data, &notice.file);
    if (err != PX_OK)
        return err;
    pthread_mutex_lock (&pool->lock);
    notice.file.token = ++pool->n_file_asks;
    pxi_pool_notify (pool, &notice);
    pthread_mutex_unlock (&pool->lock);
    return PX_OK;
}

px_err px_task_publish (px_task *task, int fd, px_data *data)
{
    px_data named;
    pxi_note_file note;
    pxi_cmd_file answer;
    px_err err =
        task && data ? name_file (&task->fiber->pool->config, fd, &named, &note) : PX_EINVAL;
    if (err != PX_OK)
        return err;
    pxi_fiber_bind (task->fiber); /* another job could not rely on the reference */
    err = question (task, note, &answer);
    pxi_bytes_release (answer.text);
    if (err == PX_OK)
        *data = named;
    else
        px_task_unpublish (task, &named);
    return err;
}

void px_task_unpublish (px_task *task, const px_data *data)
{
    if (task && data)
        pxi_file_unpublish (task->fiber->pool, data);
}

void pxi_file_unpublish (pxi_pool *pool, const px_data *data)
{
    pthread_mutex_lock (&pool->lock);
    pxi_pool_notify (
        pool, &(pxi_notice){.kind = PXI_NOTE_FILE, .file = note_of (PXI_FILE_UNPUBLISH, data)});
    pthread_mutex_unlock (&pool->lock);
}

px_data px_data_anchor (uint64_t peer_id)
{
    return (px_data){.mark = PXI_DATA_MARK, .holder = peer_id};
}
