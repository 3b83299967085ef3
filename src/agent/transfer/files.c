/* Getting large files. The core asks the peer that offers a file for its parts, as for those of a program
 * (core/programs/bring.c). Each part is written before the core hears of it, so the core asks for no more than the disk
 * takes. All tasks that want a file wait for one transfer. Processes of this user on this host do so, too: the one that
 * gets the file holds a lock (store/coming.c), and the others look now and then whether it is there.
 *
 * One thread, the loop's. A fetch is shared with the thread of errands: `coming` and what describes it belong to that
 * thread, everything else to the loop. */

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/errands.h"
#include "agent/loop.h"
#include "agent/mail.h"
#include "agent/process/executors.h"
#include "agent/root.h"
#include "agent/state.h"
#include "agent/transfer/state.h"
#include "agent/transfer/transfer.h"
#include "base/clock.h"
#include "base/descriptor.h"
#include "base/error.h"
#include "base/file.h"
#include "store/stock.h"

#define LOOK_NS (100 * PXI_MS)     /* time between looks at a transfer of another process */
#define STUCK_NS (5 * PXI_SECOND)  /* without progress there, this process gets the file */
#define SWEEP_NS (30 * PXI_SECOND) /* time between looks for files that no task uses */
enum { CHUNK_SIZE = 65536 };

/* A task that waits for a file. */
typedef struct pxi_wish {
    pxi_list in_fetch;
    uint64_t peer;            /* peer that offers the file */
    uint64_t executor, token; /* task here that waits for the file; 0 = no task does */
    pxi_root *root;           /* job that the file is delivered to; NULL = a task waits */
    uint64_t number;          /* number of the delivery at that peer */
} pxi_wish;

typedef struct pxi_fetch {
    pxi_list in_files;
    px_file file; /* its peer is the one that is asked now */
    pxi_list wishes;
    uint32_t n_errands;
    bool is_over;  /* nobody waits: the last errand frees this */
    bool is_asked; /* the core asks for parts */
    /* time to look again at the transfer of another process; 0 = there is none */
    uint64_t look_ns;
    uint64_t near_bytes, near_ns; /* progress of that process, and when it was seen */
    bool alone;                   /* get the file although another process gets it */
    uint64_t here_bytes;          /* written without a gap, as the core has last said */
    pxi_coming *coming;           /* only the thread of errands uses it */
} pxi_fetch;

/* ---- errands --------------------------------------------------------------------------------- */

static void fetch_free (pxi_fetch *fetch)
{
    pxi_list_remove (&fetch->in_files);
    pxi_coming_drop (&fetch->coming);
    free (fetch);
}

/* Note that an errand is done. Return false if nobody wants the file any more. */
static bool is_wanted (pxi_errand *errand)
{
    pxi_fetch *fetch = errand->fetch;
    fetch->n_errands--;
    if (!fetch->is_over)
        return true;
    if (!fetch->n_errands)
        fetch_free (fetch);
    return false;
}

static void fail (pxi_agent *agent, pxi_fetch *fetch, px_err err, const char *why);

static void add_errand (pxi_agent *agent, pxi_fetch *fetch, pxi_errand *errand)
{
    if (!errand) {
        fail (agent, fetch, PX_ENOMEM, NULL);
        return;
    }
    errand->fetch = fetch;
    fetch->n_errands++;
    if (pxi_errands_add (agent, &agent->travel->errands, errand))
        return;
    fetch->n_errands--;
    fail (agent, fetch, PX_ENOMEM, NULL);
}

/* Remove what has come, in the thread: removing a large file takes long. */
static void drop (pxi_errand *errand)
{
    pxi_coming_drop (&errand->fetch->coming);
}

static void dropped (pxi_agent *agent, pxi_errand *errand)
{
    is_wanted (errand);
}

/* End a fetch for which nobody waits any more. */
static void end (pxi_agent *agent, pxi_fetch *fetch)
{
    bool was_asked = fetch->is_asked;
    pxi_event event = {.kind = PXI_EV_FILE, .module = pxi_file_key (&fetch->file), .flag = true};
    fetch->is_over = true;
    fetch->is_asked = false;
    pxi_errand *errand = pxi_errand_new (drop, dropped);
    if (errand)
        errand->fetch = fetch;
    if (errand && pxi_errands_add (agent, &agent->travel->errands, errand))
        fetch->n_errands++;
    else if (!fetch->n_errands)
        fetch_free (fetch); /* out of memory: the loop removes the parts itself */
    if (was_asked)
        pxi_agent_step (agent, &event);
}

/* ---- answers --------------------------------------------------------------------------------- */

void pxi_files_answer (pxi_agent *agent, uint64_t number, uint64_t token, px_err err, int fd,
                       const char *text)
{
    pxi_agent_executor *executor = pxi_map_pointer (&agent->executors, number);
    pxi_command command =
        PXI_COMMAND (FILE, file, .token = token, .err = err, .fd = fd,
                     .text = text ? pxi_bytes_copy (text, strlen (text) + 1) : NULL);
    if (executor)
        pxi_executors_submit (executor, command);
    else
        pxi_command_release (&command);
}

static void wish_free (pxi_wish *wish)
{
    pxi_list_remove (&wish->in_fetch);
    pxi_root_release (wish->root);
    free (wish);
}

/* Return a new descriptor of the file, with a lock and an offset of its own. */
static int open_again (int fd)
{
    char path[PXI_KEPT_NAME_SIZE];
    snprintf (path, sizeof path, "/proc/self/fd/%d", fd);
    int again = pxi_standard_avoid (open (path, O_RDONLY | O_CLOEXEC));
    if (again >= 0)
        pxi_file_lock (again, LOCK_SH);
    return again;
}

static void fulfil (pxi_agent *agent, const px_file *file, const pxi_wish *wish, int fd,
                    const char *path)
{
    int own = open_again (fd);
    px_file delivered = *file;
    delivered.peer = wish->peer;
    px_err err = own < 0 ? PX_ESYSTEM : PX_OK;
    if (wish->root && err == PX_OK) {
        err = pxi_root_deliver (wish->root, &delivered, wish->number, own, path);
        own = 0;
    }
    if (wish->executor)
        pxi_files_answer (agent, wish->executor, wish->token, err, own > 0 ? own : 0,
                          err == PX_OK ? path : NULL);
    else
        pxi_offers_tell_arrived (agent, wish->peer, wish->number, err);
}

static void begin (pxi_agent *agent, pxi_fetch *fetch);

/* Give the file to all that wait for it. Takes `fd`. */
static void succeed (pxi_agent *agent, pxi_fetch *fetch, int fd, const char *path)
{
    PXI_LIST_EACH_OF_SAFE (pxi_wish, wish, in_fetch, &fetch->wishes) {
        fulfil (agent, &fetch->file, wish, fd, path);
        wish_free (wish);
    }
    close (fd);
    end (agent, fetch);
}

static void describe (pxi_agent *agent, const px_file *file, px_err err, char *why)
{
    const char *name = pxi_mail_name (agent, file->peer);
    if (err == PX_ESTALE)
        pxi_fail (err, why,
                  "peer %s no longer offers the file, or the file has changed on that host", name);
    else if (err == PX_ELOST)
        pxi_fail (err, why,
                  "peer %s, which has the file, does not answer or refuses the transfer: to "
                  "exchange files between hosts, both peers need the same key",
                  name);
    else
        pxi_fail (err, why, "%s", px_err_text (err));
}

/* Fail the wishes for the file of this peer, or all if the fault is ours. The others get it from another peer. */
static void fail (pxi_agent *agent, pxi_fetch *fetch, px_err err, const char *text)
{
    char why[PX_WHY_SIZE];
    bool is_theirs = err == PX_ELOST || err == PX_ESTALE;
    if (!text)
        describe (agent, &fetch->file, err, why);
    PXI_LIST_EACH_OF_SAFE (pxi_wish, wish, in_fetch, &fetch->wishes) {
        if (is_theirs && wish->peer != fetch->file.peer)
            continue;
        if (wish->executor)
            pxi_files_answer (agent, wish->executor, wish->token, err, 0, text ? text : why);
        else if (err != PX_ELOST) /* after PX_ELOST that peer asks again, if it is there */
            pxi_offers_tell_arrived (agent, wish->peer, wish->number, err);
        wish_free (wish);
    }
    pxi_list *next = pxi_list_first (&fetch->wishes);
    if (next) {
        fetch->file.peer = PXI_LIST_ENTRY (next, pxi_wish, in_fetch)->peer;
        begin (agent, fetch);
    } else {
        end (agent, fetch);
    }
}

/* ---- is it here, or on its way? -------------------------------------------------------------- */

/* Digest the parts that came before their turn, and move the complete file into the stock. */
static void keep (pxi_errand *errand)
{
    pxi_digest digest;
    pxi_fetch *fetch = errand->fetch;
    memcpy (digest.bytes, fetch->file.digest, sizeof digest.bytes);
    errand->err =
        pxi_coming_add (fetch->coming, fetch->file.size, "", 0, fetch->file.size, errand->why);
    if (errand->err == PX_OK)
        errand->err = pxi_stock_keep (errand->stock, &fetch->coming, &digest, &errand->fd,
                                      errand->path, errand->why);
}

/* Copy a file that lies at this host. */
static void copy (pxi_errand *errand)
{
    char chunk[CHUNK_SIZE];
    pxi_fetch *fetch = errand->fetch;
    uint64_t at = 0;
    while (errand->err == PX_OK && at < fetch->file.size) {
        ssize_t n = pxi_file_read_at (errand->source, chunk, sizeof chunk, (off_t)at);
        if (n <= 0) {
            errand->err = pxi_fail (PX_ESTALE, errand->why,
                                    "the file was truncated while it was being read: do not change "
                                    "it while the job runs");
            return;
        }
        at += (uint64_t)n;
        errand->err =
            pxi_coming_add (fetch->coming, at - (uint64_t)n, chunk, (size_t)n, at, errand->why);
    }
}

static void look (pxi_errand *errand)
{
    pxi_digest digest;
    pxi_fetch *fetch = errand->fetch;
    memcpy (digest.bytes, fetch->file.digest, sizeof digest.bytes);
    int *entered = errand->data;
    if (*entered <= 0)
        *entered = pxi_stock_enter (errand->stock);
    int fd = pxi_stock_find (errand->stock, &digest, fetch->file.size, errand->path);
    if (fd >= 0) {
        errand->fd = fd;
        return;
    }
    if (!fetch->coming) {
        errand->err = pxi_coming_new (errand->stock, pxi_file_key (&fetch->file), errand->alone,
                                      &fetch->coming, &errand->size, errand->why);
    }
    if (errand->err == PX_OK && pxi_digest_is_nonce (&digest))
        pxi_coming_skip_digest (fetch->coming);
    if (errand->err == PX_OK) {
        pxi_cache_add (errand->stock, fetch->file.size);
        errand->err = pxi_coming_reserve (fetch->coming, fetch->file.size, errand->why);
    }
    if (errand->err == PX_OK && errand->source)
        copy (errand);
    if (errand->err == PX_OK && (errand->source || !fetch->file.size))
        keep (errand);
}

/* Wait for the transfer of another process. */
static void wait_near (pxi_agent *agent, pxi_fetch *fetch, uint64_t bytes)
{
    uint64_t now_ns = pxi_clock_ns ();
    if (!fetch->look_ns || bytes != fetch->near_bytes)
        fetch->near_ns = now_ns;
    fetch->near_bytes = bytes;
    fetch->alone = now_ns - fetch->near_ns > STUCK_NS;
    fetch->look_ns = now_ns + LOOK_NS;
    pxi_files_wake (agent, fetch->look_ns);
}

static void has_looked (pxi_agent *agent, pxi_errand *errand)
{
    pxi_fetch *fetch = errand->fetch;
    if (!is_wanted (errand))
        return;
    if (errand->err == PX_EAGAIN) {
        wait_near (agent, fetch, errand->size);
        return;
    }
    fetch->look_ns = 0;
    if (errand->fd) {
        succeed (agent, fetch, errand->fd, errand->path);
        errand->fd = 0;
    } else if (errand->err != PX_OK) {
        fail (agent, fetch, errand->err, errand->why);
    } else {
        const bool is_for_task =
            PXI_LIST_FIND (const pxi_wish, wish, in_fetch, &fetch->wishes, wish->executor);
        fetch->is_asked = true;
        fetch->here_bytes = 0;
        pxi_agent_step (agent, &(pxi_event){.kind = PXI_EV_FILE,
                                            .left_bytes = is_for_task ? fetch->file.size : 0,
                                            .module = pxi_file_key (&fetch->file),
                                            .peer = fetch->file.peer});
    }
}

static pxi_errand *errand_new (pxi_agent *agent, void (*work) (pxi_errand *),
                               void (*done) (pxi_agent *, pxi_errand *))
{
    pxi_errand *errand = pxi_errand_new (work, done);
    if (errand) {
        errand->stock = &agent->travel->files.stock;
        errand->data = &agent->travel->files.entered;
    }
    return errand;
}

bool pxi_files_open_stock (pxi_agent *agent, char *why)
{
    pxi_agent_files *files = &agent->travel->files;
    if (files->stock.folder[0])
        return true;
    if (pxi_cache_open (&files->stock, PXI_CACHE_FILES, why) != PX_OK)
        return false;
    files->sweep_ns = pxi_clock_ns () + SWEEP_NS;
    pxi_files_wake (agent, files->sweep_ns);
    return true;
}

void pxi_files_begin (pxi_agent *agent)
{
    if (pxi_stock_is_there (&agent->travel->programs.cache))
        pxi_files_open_stock (agent, NULL);
}

/* Begin or continue to get the file. */
static void begin (pxi_agent *agent, pxi_fetch *fetch)
{
    char why[PX_WHY_SIZE];
    if (!pxi_files_open_stock (agent, why)) {
        fail (agent, fetch, PX_ESYSTEM, why);
        return;
    }
    pxi_errand *errand = errand_new (agent, look, has_looked);
    if (errand) {
        errand->alone = fetch->alone;
        errand->source = fetch->file.peer == agent->id ? pxi_offers_file (agent, &fetch->file) : 0;
    }
    add_errand (agent, fetch, errand);
}

/* ---- parts ----------------------------------------------------------------------------------- */

static pxi_fetch *find_key (const pxi_agent *agent, uint64_t key)
{
    return PXI_LIST_FIND (pxi_fetch, fetch, in_files, &agent->travel->files.fetches,
                          !fetch->is_over && fetch->is_asked && pxi_file_key (&fetch->file) == key);
}

static void write_part (pxi_errand *errand)
{
    pxi_fetch *fetch = errand->fetch;
    if (!fetch->coming) /* the fetch has ended meanwhile */
        return;
    errand->err = pxi_coming_add (fetch->coming, errand->offset, pxi_bytes_data (errand->bytes),
                                  pxi_bytes_size (errand->bytes), errand->size, errand->why);
}

static void has_written (pxi_agent *agent, pxi_errand *errand)
{
    pxi_fetch *fetch = errand->fetch;
    if (!is_wanted (errand))
        return;
    if (errand->err != PX_OK) {
        fail (agent, fetch, errand->err, errand->why);
        return;
    }
    pxi_message *message = &errand->action.message;
    pxi_event event = {.kind = PXI_EV_MESSAGE, .message = message};
    message->blob =
        pxi_blobs_put (&agent->blobs, (pxi_blob){.second = pxi_bytes_acquire (agent->empty)});
    pxi_agent_step (agent, &event);
}

bool pxi_files_want (const pxi_agent *agent, uint64_t key)
{
    return find_key (agent, key) != NULL;
}

bool pxi_files_take (pxi_agent *agent, const pxi_message *message, pxi_bytes *part)
{
    pxi_fetch *fetch = message->kind == PXI_PROGRAM && message->has_bytes
                           ? find_key (agent, message->part.module)
                           : NULL;
    if (!fetch)
        return false;
    pxi_errand *errand = message->part.file_bytes == fetch->file.size
                             ? errand_new (agent, write_part, has_written)
                             : NULL;
    if (!errand)
        return true; /* out of memory: the part counts as lost, and is asked for again */
    errand->action.message = (pxi_message){.kind = PXI_PROGRAM,
                                           .from = message->from,
                                           .from_incarnation = message->from_incarnation,
                                           .to = message->to,
                                           .to_incarnation = message->to_incarnation,
                                           .is_trusted = message->is_trusted,
                                           .part = message->part,
                                           .has_bytes = true};
    errand->bytes = pxi_bytes_acquire (part);
    errand->offset = message->part.offset;
    errand->size = fetch->here_bytes;
    add_errand (agent, fetch, errand);
    return true;
}

static void has_kept (pxi_agent *agent, pxi_errand *errand)
{
    pxi_fetch *fetch = errand->fetch;
    if (!is_wanted (errand))
        return;
    if (errand->err == PX_OK) {
        succeed (agent, fetch, errand->fd, errand->path);
        errand->fd = 0;
    } else {
        fail (agent, fetch, errand->err == PX_EMALFORMED ? PX_ESTALE : errand->err,
              errand->err == PX_EMALFORMED ? NULL : errand->why);
    }
}

bool pxi_files_heard (pxi_agent *agent, const pxi_action *action)
{
    pxi_fetch *fetch = find_key (agent, action->module);
    if (!fetch)
        return false;
    pxi_blobs_forget (&agent->blobs, action->blob);
    fetch->here_bytes = action->here_bytes;
    fetch->is_asked = action->blob && !action->flag;
    if (!action->blob)
        fail (agent, fetch, (px_err)action->err, NULL);
    else if (action->flag)
        add_errand (agent, fetch, errand_new (agent, keep, has_kept));
    return true;
}

/* ---- asking ---------------------------------------------------------------------------------- */

static pxi_fetch *find (const pxi_agent *agent, const px_file *file)
{
    return PXI_LIST_FIND (pxi_fetch, fetch, in_files, &agent->travel->files.fetches,
                          !fetch->is_over && pxi_file_same (&fetch->file, file));
}

/* Add a wish for a file, and begin to get the file if nobody has asked before. Takes the wish's root. */
static px_err want (pxi_agent *agent, const px_file *file, const pxi_wish *wanted)
{
    pxi_fetch *fetch = find (agent, file);
    bool is_new = !fetch;
    pxi_wish *wish = malloc (sizeof *wish);
    if (wish && is_new)
        fetch = calloc (1, sizeof *fetch);
    if (!wish || !fetch) {
        free (wish);
        pxi_root_release (wanted->root);
        return PX_ENOMEM;
    }
    if (is_new) {
        fetch->file = *file;
        pxi_list_init (&fetch->wishes);
        pxi_list_add_last (&agent->travel->files.fetches, &fetch->in_files);
    }
    *wish = *wanted;
    pxi_list_add_last (&fetch->wishes, &wish->in_fetch);
    if (is_new)
        begin (agent, fetch);
    else if (wish->peer != fetch->file.peer)
        pxi_files_wake (agent, pxi_clock_ns () + LOOK_NS);
    return PX_OK;
}

static void fetch_for (pxi_agent *agent, const pxi_agent_executor *executor,
                       const pxi_note_file *note)
{
    const char *path;
    int fd = pxi_offers_open (agent, &note->file, &path);
    if (fd >= 0) {
        pxi_files_answer (agent, executor->number, note->token, PX_OK, fd, path);
        return;
    }
    const pxi_wish wish = {
        .peer = note->file.peer, .executor = executor->number, .token = note->token};
    px_err err = want (agent, &note->file, &wish);
    if (err != PX_OK)
        pxi_files_answer (agent, executor->number, note->token, err, 0, NULL);
}

void pxi_files_bring (pxi_agent *agent, pxi_root *root, const px_file *file, uint64_t number)
{
    const pxi_fetch *fetch = find (agent, file);
    if (!fetch ||
        !PXI_LIST_FIND (const pxi_wish, wish, in_fetch, &fetch->wishes,
                        !wish->executor && wish->peer == file->peer && wish->number == number))
        want (agent, file,
              &(pxi_wish){.peer = file->peer, .number = number, .root = pxi_root_acquire (root)});
}

/* ---- tasks that no longer wait --------------------------------------------------------------- */

void pxi_files_forget (pxi_agent *agent, uint64_t executor, uint64_t token)
{
    PXI_LIST_EACH_OF_SAFE (pxi_fetch, fetch, in_files, &agent->travel->files.fetches) {
        bool had_some = !pxi_list_is_empty (&fetch->wishes);
        PXI_LIST_EACH_OF_SAFE (pxi_wish, wish, in_fetch, &fetch->wishes) {
            if (wish->executor == executor && (!token || wish->token == token))
                wish_free (wish);
        }
        if (had_some && pxi_list_is_empty (&fetch->wishes))
            end (agent, fetch);
    }
    pxi_offers_forget (agent, executor, token);
}

void pxi_files_ask (pxi_agent *agent, pxi_agent_executor *executor, pxi_note_file *note)
{
    executor->has_published |= note->word == PXI_FILE_PUBLISH;
    if (note->word == PXI_FILE_FETCH)
        fetch_for (agent, executor, note);
    else if (note->word == PXI_FILE_DELIVER)
        pxi_offers_deliver (agent, executor, note);
    else if (note->word == PXI_FILE_BROADCAST)
        pxi_offers_broadcast (agent, executor, note);
    else if (note->word == PXI_FILE_PUBLISH || note->word == PXI_FILE_UNPUBLISH)
        pxi_data_publish (agent, executor->number, note);
    else if (note->token)
        pxi_files_forget (agent, executor->number, note->token);
}

/* ---- time ------------------------------------------------------------------------------------ */

void pxi_files_wake (pxi_agent *agent, uint64_t at_ns)
{
    pxi_agent_alarm *alarm = &agent->travel->files.due;
    if (!pxi_heap_holds (&alarm->node) || alarm->node.deadline > at_ns)
        pxi_agent_alarm_set (agent, alarm, pxi_files_alarm, agent, at_ns);
}

static void sweep (pxi_errand *errand)
{
    pxi_cache_sweep (errand->stock, PXI_EVICT_OLD);
}

static void sweep_if_due (pxi_agent *agent, uint64_t now_ns)
{
    pxi_agent_files *files = &agent->travel->files;
    if (!files->sweep_ns)
        return;
    pxi_errand *errand = files->sweep_ns <= now_ns ? errand_new (agent, sweep, NULL) : NULL;
    if (errand) {
        pxi_errands_add (agent, &agent->travel->errands, errand);
        files->sweep_ns = now_ns + SWEEP_NS;
    }
    pxi_files_wake (agent, files->sweep_ns > now_ns ? files->sweep_ns : now_ns + SWEEP_NS);
}

/* The core has long patience with a silent peer. If others offer the same bytes, ask them in turn. */
static void leave_silent_peer (pxi_agent *agent, pxi_fetch *fetch, uint64_t now_ns)
{
    uint64_t asked = fetch->file.peer, other = asked;
    PXI_LIST_EACH_OF (pxi_wish, wish, in_fetch, &fetch->wishes) {
        if (wish->peer == asked)
            continue;
        pxi_files_wake (agent, now_ns + LOOK_NS);
        bool is_next = other == asked || wish->peer - asked < other - asked; /* ids are a ring */
        other = is_next && pxi_core_answers (agent->core, wish->peer) ? wish->peer : other;
    }
    if (other == asked || !fetch->is_asked || fetch->n_errands ||
        !pxi_core_asks_again (agent->core, pxi_file_key (&fetch->file)))
        return;
    pxi_event event = {.kind = PXI_EV_FILE, .module = pxi_file_key (&fetch->file), .flag = true};
    fetch->is_asked = false;
    fetch->file.peer = other;
    pxi_agent_step (agent, &event);
    begin (agent, fetch);
}

void pxi_files_alarm (pxi_agent *agent, void *unused)
{
    uint64_t now_ns = pxi_clock_ns ();
    PXI_LIST_EACH_OF_SAFE (pxi_fetch, fetch, in_files, &agent->travel->files.fetches) {
        if (!fetch->is_over && fetch->look_ns && fetch->look_ns <= now_ns && !fetch->n_errands)
            begin (agent, fetch);
        else if (!fetch->is_over && fetch->look_ns > now_ns)
            pxi_files_wake (agent, fetch->look_ns);
        else if (!fetch->is_over)
            leave_silent_peer (agent, fetch, now_ns);
    }
    pxi_offers_alarm (agent);
    sweep_if_due (agent, now_ns);
}

/* Call this after the last errand. */
void pxi_files_fini (pxi_agent *agent)
{
    PXI_LIST_EACH_OF_SAFE (pxi_fetch, fetch, in_files, &agent->travel->files.fetches) {
        PXI_LIST_EACH_OF_SAFE (pxi_wish, wish, in_fetch, &fetch->wishes)
            wish_free (wish);
        fetch_free (fetch);
    }
    pxi_offers_fini (agent);
    if (agent->travel->files.sweep_ns) /* this peer has used the stock */
        pxi_cache_sweep (&agent->travel->files.stock, PXI_EVICT_ALL);
    if (agent->travel->files.entered > 0)
        close (agent->travel->files.entered);
}
