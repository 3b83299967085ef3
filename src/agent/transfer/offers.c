/* Giving large files. An application offers them to tasks; a task delivers one to the peer of its job's root, which
 * gets it as tasks get theirs. Each offer keeps its file open, so it may be removed. If somebody writes to it, its
 * parts are refused from then on.
 *
 * A branch offers its large broadcast data (exec/broadcast.h) in the same way.
 *
 * A delivery is told again until the other peer answers that all of the file is there. One thread, the loop's. */
#include <endian.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/blob.h"
#include "agent/errands.h"
#include "agent/jobs.h"
#include "agent/failover/failover.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/state.h"
#include "agent/transfer/dialog.h"
#include "agent/transfer/state.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "wire/codec.h"

#define AGAIN_NS (500 * PXI_MS)
enum { DIGEST_WORDS = 4 };
/* A message that tells of a delivery, and the answer. */
enum { ORIGIN, NUMBER, DELIVERY, SIZE, DIGEST, WORDS = DIGEST + DIGEST_WORDS };
enum { ARRIVED, ERR, ANSWER_WORDS };

typedef struct pxi_offer {
    pxi_list in_files;
    px_file file;
    int fd;
    int64_t changed_ns;       /* time of its last change */
    uint32_t n;               /* offers by applications; 0 = a task delivers the file */
    uint64_t number;          /* number of the delivery, */
    uint64_t executor, token; /* the task, */
    pxi_job_id job;           /* and its job */
    uint64_t heard_ns;        /* when the peer of its root last answered */
    pxi_shared_name shared; /* reference to it, if it is the broadcast data of the branch `token` */
    bool is_closed;         /* that branch is, but repeats of its subtasks may need the data */
    char path[];
} pxi_offer;

static int64_t changed_ns (const struct stat *status)
{
    return status->st_mtim.tv_sec * INT64_C (1000000000) + status->st_mtim.tv_nsec;
}

/* Takes `fd` if it returns an offer. NULL: out of memory, or it is no regular file. */
static pxi_offer *offer_new (pxi_agent *agent, int fd, const px_file *file, const char *path)
{
    struct stat status;
    size_t size = strlen (path) + 1;
    bool is_file = fstat (fd, &status) == 0 && S_ISREG (status.st_mode);
    pxi_offer *offer = is_file ? calloc (1, sizeof *offer + size) : NULL;
    if (!offer)
        return NULL;
    offer->file = *file;
    offer->fd = fd;
    offer->changed_ns = changed_ns (&status);
    memcpy (offer->path, path, size);
    pxi_list_add_last (&agent->travel->files.offers, &offer->in_files);
    return offer;
}

static void offer_free (pxi_offer *offer)
{
    pxi_list_remove (&offer->in_files);
    close (offer->fd);
    free (offer);
}

void pxi_offers_fini (pxi_agent *agent)
{
    for (pxi_list *link; (link = pxi_list_first (&agent->travel->files.offers));)
        offer_free (PXI_LIST_ENTRY (link, pxi_offer, in_files));
}

static pxi_offer *find_key (const pxi_agent *agent, uint64_t key)
{
    return PXI_LIST_FIND (pxi_offer, offer, in_files, &agent->travel->files.offers,
                          pxi_file_key (&offer->file) == key);
}

/* Return the offer of an application. */
static pxi_offer *find (const pxi_agent *agent, const px_file *file)
{
    return PXI_LIST_FIND (pxi_offer, offer, in_files, &agent->travel->files.offers,
                          offer->n && pxi_file_same (&offer->file, file));
}

int pxi_offers_file (const pxi_agent *agent, const px_file *file)
{
    const pxi_offer *offer = find_key (agent, pxi_file_key (file));
    int fd = offer ? fcntl (offer->fd, F_DUPFD_CLOEXEC, 3) : -1;
    return fd > 0 ? fd : 0;
}

bool pxi_offers_has (const pxi_agent *agent, uint64_t key)
{
    return find_key (agent, key) != NULL;
}

/* Open the offered file by its path, unless another file has taken the path. */
int pxi_offers_open (const pxi_agent *agent, const px_file *file, const char **path)
{
    struct stat status, found;
    const pxi_offer *offer =
        PXI_LIST_FIND (pxi_offer, one, in_files, &agent->travel->files.offers,
                       one->shared.size_bytes && pxi_file_same (&one->file, file));
    if (offer) { /* it has no path */
        *path = offer->path;
        return fcntl (offer->fd, F_DUPFD_CLOEXEC, 3);
    }
    offer = find (agent, file);
    int fd = offer ? pxi_standard_avoid (open (offer->path, O_RDONLY | O_CLOEXEC)) : -1;
    if (fd < 0)
        return -1;
    if (fstat (offer->fd, &status) == 0 && changed_ns (&status) == offer->changed_ns &&
        fstat (fd, &found) == 0 && found.st_dev == status.st_dev && found.st_ino == status.st_ino) {
        *path = offer->path;
        return fd;
    }
    close (fd);
    return -1;
}

/* ---- parts ----------------------------------------------------------------------------------- */

static void read_part (pxi_errand *errand)
{
    struct stat status;
    bool is_same = fstat (errand->fd, &status) == 0 && changed_ns (&status) == errand->changed_ns;
    errand->bytes =
        is_same ? pxi_file_bytes (errand->fd, errand->size, (off_t)errand->offset) : NULL;
}

static void send_part (pxi_agent *agent, pxi_errand *errand)
{
    pxi_mail_send_part (agent, &errand->action, errand->bytes);
    errand->bytes = NULL;
}

bool pxi_offers_give (pxi_agent *agent, const pxi_action *action)
{
    const pxi_message *message = &action->message;
    const pxi_offer *offer = message->has_bytes ? find_key (agent, message->part.module) : NULL;
    if (!offer)
        return false;
    if (message->part.offset >= offer->file.size)
        return true; /* the offset is behind the end: do not answer */
    uint64_t left = offer->file.size - message->part.offset;
    pxi_errand *errand = pxi_errand_new (read_part, send_part);
    int fd = errand ? fcntl (offer->fd, F_DUPFD_CLOEXEC, 3) : -1;
    if (fd < 0) {
        free (errand);
        return true; /* out of memory: the part counts as lost, and is asked for again */
    }
    errand->action = *action;
    errand->action.message.part.file_bytes = offer->file.size;
    errand->fd = fd;
    errand->offset = message->part.offset;
    errand->size = left < PXI_PART_BYTES ? left : PXI_PART_BYTES;
    errand->changed_ns = offer->changed_ns;
    pxi_errands_add (agent, &agent->travel->errands, errand);
    return true;
}

/* ---- broadcast data -------------------------------------------------------------------------- */

void pxi_offers_broadcast (pxi_agent *agent, const pxi_agent_executor *executor,
                           pxi_note_file *note)
{
    pxi_bytes *reference = note->fd ? pxi_broadcast_reference (&note->file) : NULL;
    pxi_offer *offer = reference ? offer_new (agent, note->fd, &note->file, "") : NULL;
    if (offer) {
        note->fd = 0;
        offer->executor = executor->number;
        offer->token = note->token;
        offer->shared = pxi_blob_shared_name (reference);
    }
    pxi_bytes_release (reference);
}

static void withdraw_unused (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (pxi_offer, offer, in_files, &agent->travel->files.offers) {
        if (offer->is_closed && pxi_core_uses_shared (agent->core, &offer->shared))
            pxi_files_wake (agent, pxi_clock_ns () + AGAIN_NS);
        else if (offer->is_closed)
            offer_free (offer);
    }
}

void pxi_offers_close_branch (pxi_agent *agent, uint64_t branch)
{
    PXI_LIST_EACH_OF (pxi_offer, offer, in_files, &agent->travel->files.offers)
        offer->is_closed |= offer->shared.size_bytes && offer->token == branch;
    withdraw_unused (agent);
}

/* ---- deliveries to other peers --------------------------------------------------------------- */

static void tell (pxi_agent *agent, const pxi_offer *offer)
{
    uint64_t words[WORDS] = {offer->job.origin, offer->job.number, offer->number, offer->file.size};
    memcpy (words + DIGEST, offer->file.digest, sizeof offer->file.digest);
    for (uint32_t i = DIGEST; i < WORDS; i++)
        words[i] = be64toh (words[i]);
    pxi_tell_peer (agent, offer->job.origin, PXI_FILE_GIVE, words, WORDS);
}

static void describe (pxi_agent *agent, const pxi_offer *offer, px_err err, char *why)
{
    const char *name = pxi_mail_name (agent, offer->job.origin);
    if (err == PX_ESTALE)
        pxi_fail (err, why, "the file has changed during the transfer, or the job has ended");
    else if (err == PX_ELOST)
        pxi_fail (err, why,
                  "peer %s, which has submitted the job, does not answer: check that it is still "
                  "running and reachable",
                  name);
    else
        pxi_fail (err, why, "peer %s cannot store the file: %s", name,
                  err == PX_ESYSTEM
                      ? "check that its cache directory is writable and has free space"
                      : px_err_text (err));
}

static void end_delivery (pxi_agent *agent, pxi_offer *offer, px_err err)
{
    char why[PX_WHY_SIZE];
    if (err != PX_OK)
        describe (agent, offer, err, why);
    pxi_files_answer (agent, offer->executor, offer->token, err, 0, err == PX_OK ? NULL : why);
    offer_free (offer);
}

/* The peer of the job's root has the file, or cannot have it. PX_EAGAIN: it is getting the file. */
static void has_arrived (pxi_agent *agent, uint64_t from, uint64_t number, px_err err)
{
    PXI_LIST_EACH_OF_SAFE (pxi_offer, offer, in_files, &agent->travel->files.offers) {
        if (offer->n || offer->number != number || offer->job.origin != from)
            continue;
        offer->heard_ns = pxi_clock_ns ();
        if (err != PX_EAGAIN)
            end_delivery (agent, offer, err);
    }
}

void pxi_offers_alarm (pxi_agent *agent)
{
    uint64_t now_ns = pxi_clock_ns ();
    withdraw_unused (agent);
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): a freed offer has left the list */
    PXI_LIST_EACH_OF_SAFE (pxi_offer, offer, in_files, &agent->travel->files.offers) {
        if (offer->n || offer->shared.size_bytes || offer->job.origin == agent->id)
            continue;
        if (now_ns - offer->heard_ns > pxi_dialog_lost_ns (agent, offer->job.origin)) {
            end_delivery (agent, offer, PX_ELOST);
            continue;
        }
        tell (agent, offer);
        pxi_files_wake (agent, now_ns + AGAIN_NS);
    }
}

void pxi_offers_tell_arrived (pxi_agent *agent, uint64_t peer, uint64_t number, px_err err)
{
    const uint64_t words[ANSWER_WORDS] = {number, err};
    if (peer == agent->id)
        has_arrived (agent, peer, number, err);
    else
        pxi_tell_peer (agent, peer, PXI_FILE_GIVEN, words, ANSWER_WORDS);
}

static void take_delivery (pxi_agent *agent, pxi_job_id id, const px_file *file, uint64_t number)
{
    const pxi_agent_job *job = pxi_jobs_find (agent, id);
    bool is_here = job && job->root && pxi_root_was_delivered (job->root, file, number);
    px_err err = is_here ? PX_OK : job && job->root ? PX_EAGAIN : PX_ESTALE;
    pxi_offers_tell_arrived (agent, file->peer, number, err);
    if (err == PX_EAGAIN)
        pxi_files_bring (agent, job->root, file, number);
}

bool pxi_offers_given (pxi_agent *agent, pxi_link link, uint64_t from, const pxi_bytes *body)
{
    uint64_t words[WORDS];
    if (!pxi_words_decode (body, words, WORDS) || !pxi_link_is_trusted (agent, link))
        return false;
    px_file file = {.size = words[SIZE], .peer = from};
    for (uint32_t i = DIGEST; i < WORDS; i++)
        words[i] = htobe64 (words[i]);
    memcpy (file.digest, words + DIGEST, sizeof file.digest);
    take_delivery (agent, (pxi_job_id){words[ORIGIN], words[NUMBER]}, &file, words[DELIVERY]);
    return true;
}

bool pxi_offers_arrived (pxi_agent *agent, pxi_link link, uint64_t from, const pxi_bytes *body)
{
    uint64_t words[ANSWER_WORDS];
    if (!pxi_words_decode (body, words, ANSWER_WORDS) || !pxi_link_is_trusted (agent, link))
        return false;
    has_arrived (agent, from, words[ARRIVED],
                 pxi_err_is_known ((px_err)words[ERR]) ? (px_err)words[ERR] : PX_ESYSTEM);
    return true;
}

void pxi_offers_deliver (pxi_agent *agent, const pxi_agent_executor *executor, pxi_note_file *note)
{
    bool is_here = executor->job_id.origin == agent->id;
    bool is_known = is_here || pxi_core_trusts (agent->core, executor->job_id.origin);
    pxi_offer *offer = note->fd && is_known ? offer_new (agent, note->fd, &note->file, "") : NULL;
    if (!offer) {
        pxi_files_answer (agent, executor->number, note->token, is_known ? PX_ENOMEM : PX_ELOST, 0,
                          is_known ? NULL
                                   : "cannot send the file to the submitting peer: check that it "
                                     "still runs, and that both peers have the same key");
        return;
    }
    note->fd = 0;
    offer->number = ++agent->travel->files.n_deliveries;
    offer->executor = executor->number;
    offer->token = note->token;
    offer->job = executor->job_id;
    offer->heard_ns = pxi_clock_ns ();
    if (is_here) {
        px_file file = offer->file;
        file.peer = agent->id;
        take_delivery (agent, offer->job, &file, offer->number);
    } else {
        tell (agent, offer);
        pxi_files_wake (agent, pxi_clock_ns () + AGAIN_NS);
    }
}

void pxi_offers_forget (pxi_agent *agent, uint64_t executor, uint64_t token)
{
    PXI_LIST_EACH_OF_SAFE (pxi_offer, offer, in_files, &agent->travel->files.offers) {
        if (!offer->n && offer->executor == executor && (!token || offer->token == token))
            offer_free (offer);
    }
}

/* ---- applications ---------------------------------------------------------------------------- */

struct offering {
    int fd;
    const char *path;
    const px_file *file;
    px_err err;
};

/* Add an offer. An older one of the same bytes may have changed, so the new one counts for both. */
static void offer_here (pxi_agent *agent, void *argument)
{
    struct offering *offering = argument;
    pxi_offer *before = find (agent, offering->file);
    pxi_offer *offer = offer_new (agent, offering->fd, offering->file, offering->path);
    if (!offer) {
        offering->err = PX_ENOMEM;
        return;
    }
    offering->fd = 0;
    offer->n = 1;
    if (before) {
        offer->n += before->n;
        offer_free (before);
    }
}

px_err pxi_agent_offer (pxi_agent *agent, int fd, const char *path, px_file *file)
{
    file->peer = agent->id;
    struct offering offering = {fd, path, file, PX_OK};
    pxi_agent_call (agent, offer_here, &offering);
    if (offering.fd)
        close (offering.fd);
    return offering.err;
}

static void withdraw_here (pxi_agent *agent, void *argument)
{
    struct offering *offering = argument;
    pxi_offer *offer = find (agent, offering->file);
    offering->err = offer ? PX_OK : PX_ESTALE;
    if (offer && !--offer->n)
        offer_free (offer);
}

px_err pxi_agent_withdraw (pxi_agent *agent, const px_file *file)
{
    struct offering offering = {.file = file};
    pxi_agent_call (agent, withdraw_here, &offering);
    return offering.err;
}
