/* The reader: how bytes of a data get to the task that wants them.
 *
 * A read looks here first, then asks the holder that the data's name suggests. If that one does not have the bytes or
 * does not answer, it asks the master of its run. Data only travels down a task tree, so masters lead to its owner,
 * and each of them can be reached from its workers. A master that is not the owner reads on behalf of its worker. The
 * owner names the present holder, or passes the bytes on if the reader cannot reach that holder. While a lost result is
 * computed again, it answers WAIT, and tasks give their slots back: else they could fill all slots and wait for ever.
 *
 * Bytes are asked for by id and checksum, so those of two computations never mix. Only the owner may replace the
 * checksum in a question, and only if the whole result is wanted.
 *
 * Tasks that want the same bytes share one question, and bytes that have come are kept for a while as a copy, unless
 * the task writes them to a file. Reads on behalf of workers share nothing, since two peers can be masters of each
 * other.
 *
 * Invariants: a read follows another one, or has its timer set; copy_bytes is the size of all copies. */
#include <stdlib.h>

#include "core/admission/admission.h"
#include "core/branch.h"
#include "core/data/state.h"
#include "core/members/handshake.h"
#include "core/members/view.h"

enum {
    COPIES_PART = 4,   /* of the room for data that copies may take */
    COPIES_MAX = 4096, /* however small they are */
    DOUBLINGS = 2,     /* of the patience with a peer that answers others: its disk may be slow */
};
#define COPY_NS PXI_SHARED_KEPT_NS
#define SHUNNED_NS (10 * PXI_SECOND) /* for which a holder that did not answer is not asked */

/* The reads and copies of one data. */
typedef struct wanted {
    uint64_t id;
    pxi_list reads, copies;
} wanted;

typedef struct copy {
    wanted *of;
    pxi_list in_wanted, in_core;
    px_data data;
    uint64_t blob, until_ns;
} copy;

typedef enum read_state {
    READ_FOLLOWS, /* another read, which asks for the same bytes */
    READ_HOLDER,  /* `asked` is the holder */
    READ_MASTER,
    READ_RECIPE, /* this peer is the owner, and computes the result again */
} read_state;

typedef struct pxi_read {
    uint64_t number;
    wanted *of;
    pxi_list in_wanted, in_core;
    px_data data; /* holder 0 = not known */
    uint64_t run; /* that wants it, or that the worker's attempt is below; 0 = none */
    pxi_job_id job;
    uint64_t token;     /* of the task's question, or the number of the worker's read */
    uint64_t worker;    /* on whose behalf it reads; 0 = a task here wants the bytes */
    uint64_t wanted_ns; /* time when that worker last asked */
    uint64_t failed;    /* holder that has not delivered; 0 = none */
    bool waits;         /* the result is being computed again */
    bool is_stored;     /* by its task, so it leaves no copy */
    read_state state;
    uint64_t asked, asked_ns;
    uint32_t n_asked;
    uint32_t attempt; /* of the result that the owner has asked its holder for */
    pxi_timer timer;
} pxi_read;

static void advance (pxi_core *core, pxi_read *read);

static bool is_whole (const px_data *data)
{
    return data->size == data->result_size;
}

static bool covers (const px_data *has, const px_data *part)
{
    return has->sum == part->sum && (has->offset <= part->offset || PXI_MUTANT (DATA_ANY_PART)) &&
           part->offset + part->size <= has->offset + has->size;
}

/* ---- copies --------------------------------------------------------------------------------- */

/* NULL = out of memory. */
static wanted *ensure_wanted (pxi_core *core, uint64_t id)
{
    wanted *of = pxi_map_pointer (&core->data->wanted, id);
    if (!of && (of = pxi_core_alloc_in (core, &core->data->wanted, id, sizeof *of))) {
        of->id = id;
        PXI_LISTS_INIT (&of->reads, &of->copies);
    }
    return of;
}

static void free_if_empty (pxi_core *core, wanted *of)
{
    if (!pxi_list_is_empty (&of->reads) || !pxi_list_is_empty (&of->copies))
        return;
    pxi_map_remove (&core->data->wanted, of->id, NULL);
    pxi_core_release (core, of, sizeof *of);
}

static void copy_free (pxi_core *core, copy *one)
{
    pxi_list_remove (&one->in_wanted);
    pxi_list_remove (&one->in_core);
    core->data->copy_bytes -= one->data.size;
    core->data->n_copies--;
    pxi_core_forget (core, one->blob);
    free_if_empty (core, one->of);
    pxi_core_release (core, one, sizeof *one);
}

static void lapse (pxi_core *core, void *unused)
{
    pxi_read_trim (core);
}

void pxi_read_trim (pxi_core *core)
{
    pxi_core_data *data = core->data;
    uint64_t room = core->config.data_bytes_max;
    room = pxi_min (room / COPIES_PART, pxi_above (room, data->held_bytes));
    for (copy *oldest; (oldest = PXI_LIST_FIRST (copy, in_core, &data->copies));) {
        if (data->copy_bytes <= room && data->n_copies <= COPIES_MAX &&
            oldest->until_ns > core->now_ns) {
            pxi_timer_set (core, &data->copy_timer, lapse, core, oldest->until_ns);
            return;
        }
        copy_free (core, oldest);
    }
}

static void use (pxi_core *core, copy *one)
{
    one->until_ns = core->now_ns + COPY_NS;
    pxi_list_remove (&one->in_core);
    pxi_list_add_last (&core->data->copies, &one->in_core);
}

/* Return false if out of memory. */
static bool keep_copy (pxi_core *core, wanted *of, const px_data *data, uint64_t blob)
{
    copy *one = pxi_core_alloc (core, sizeof *one);
    if (!one)
        return false;
    *one = (copy){.of = of, .data = *data, .blob = blob};
    pxi_list_init (&one->in_core);
    pxi_list_add_first (&of->copies, &one->in_wanted);
    core->data->copy_bytes += data->size;
    core->data->n_copies++;
    use (core, one);
    return true;
}

/* Return the blob that has the bytes at this peer, and where they begin in it. 0 = they are not here. */
static uint64_t find_here (pxi_core *core, const px_data *data, uint64_t *offset)
{
    const pxi_held *held = pxi_hold_find (core, data->id, data->sum);
    *offset = data->offset;
    if (held && data->offset + data->size <= held->bytes.size_bytes)
        return held->bytes.blob;
    wanted *of = pxi_map_pointer (&core->data->wanted, data->id);
    copy *found =
        of ? PXI_LIST_FIND (copy, one, in_wanted, &of->copies, covers (&one->data, data)) : NULL;
    if (!found)
        return 0;
    use (core, found);
    *offset -= found->data.offset;
    return found->blob;
}

/* ---- answers to those who want the bytes ---------------------------------------------------- */

/* The answer to a reader. */
typedef struct reply {
    pxi_data_word word;
    uint64_t blob, offset; /* of a PART */
    uint32_t err;          /* of GONE */
} reply;

static void answer (pxi_core *core, const pxi_peer *to, uint64_t number, const px_data *data,
                    reply what)
{
    core->stats.data_sent_bytes += what.blob ? data->size : 0;
    SEND (core, to, PXI_DATA, .has_bytes = what.blob != 0, .blob = what.blob,
          .data = {.word = what.word,
                   .ref = *data,
                   .read = number,
                   .err = what.err,
                   .offset = what.offset});
}

/* Tell the task or the worker. */
static void tell (pxi_core *core, const pxi_read *read, reply what)
{
    const pxi_peer *worker = read->worker ? pxi_view_find (core, read->worker) : NULL;
    if (worker)
        answer (core, worker, read->token, &read->data, what);
    else if (!read->worker)
        ACT (core, PXI_DO_READ, .job = read->job, .token = read->token, .data = read->data,
             .blob = what.blob, .offset = what.offset, .err = what.err,
             .flag = what.word == PXI_DATA_WAIT);
}

static void tick (pxi_core *core, void *owner);

static void look_again (pxi_core *core, pxi_read *read, uint64_t pause_ns)
{
    pxi_timer_set (core, &read->timer, tick, read, core->now_ns + pause_ns);
}

/* Free a read. Those that follow it go on by themselves, oldest first. */
static void read_free (pxi_core *core, pxi_read *read)
{
    wanted *of = read->of;
    bool leads = read->state != READ_FOLLOWS && !read->worker;
    pxi_timer_clear (core, &read->timer);
    pxi_map_remove (&core->data->reads, read->number, NULL);
    pxi_list_remove (&read->in_core);
    pxi_list_remove (&read->in_wanted);
    PXI_LIST_EACH_OF (pxi_read, other, in_wanted, &of->reads) {
        if (leads && other->state == READ_FOLLOWS)
            look_again (core, other, 0);
    }
    pxi_core_release (core, read, sizeof *read);
    free_if_empty (core, of);
}

static void end (pxi_core *core, pxi_read *read, reply what)
{
    tell (core, read, what);
    read_free (core, read);
}

static void fail (pxi_core *core, pxi_read *read, uint32_t err)
{
    SAY (core, "data cannot be read: %s", px_err_name ((px_err)err));
    end (core, read, (reply){.word = PXI_DATA_GONE, .err = err});
}

static void tell_wait (pxi_core *core, pxi_read *read)
{
    if ((read->worker || !read->waits) && !PXI_MUTANT (DATA_SLOT_KEPT))
        tell (core, read, (reply){.word = PXI_DATA_WAIT});
    read->waits = true;
}

static void wait (pxi_core *core, pxi_read *read)
{
    read->failed = read->data.holder = 0;
    tell_wait (core, read);
    PXI_LIST_EACH_OF (pxi_read, other, in_wanted, &read->of->reads) {
        if (other->state == READ_FOLLOWS)
            tell_wait (core, other);
    }
}

/* ---- questions ------------------------------------------------------------------------------ */

static void ask (pxi_core *core, pxi_read *read, read_state state, const pxi_peer *peer,
                 const pxi_run *run)
{
    pxi_key *key = run ? pxi_core_scratch (core, sizeof *key) : NULL;
    bool again = read->state == state && read->asked == peer->record.id;
    read->n_asked = again && !read->waits ? read->n_asked + 1 : 0;
    read->state = state;
    read->asked = peer->record.id;
    read->asked_ns = core->now_ns;
    look_again (core, read, core->handshake_ns);
    if (run && !key)
        return;
    pxi_message question = {.kind = PXI_DATA,
                            .data = {.word = PXI_DATA_READ,
                                     .ref = read->data,
                                     .read = read->number,
                                     .keys = key,
                                     .n_keys = key != NULL}};
    question.data.ref.holder = run ? read->failed : 0;
    if (run)
        *key = run->spec.key;
    if (run || read->worker) /* a piece has one request, and reads for workers share nothing */
        pxi_core_send (core, peer, &question);
    else
        pxi_relay_request (core, peer, &question, read->data.size);
    SAY (core, "%llu bytes of data wanted -> %s asked", SAY_ID (read->data.size),
         pxi_core_name (peer));
}

/* Return the nearest run above this one that has a master; NULL = none has. */
static const pxi_run *run_with_master (const pxi_core *core, uint64_t id)
{
    const pxi_run *run = pxi_map_pointer (&core->runs, id);
    while (run && run->redo)
        run = pxi_map_pointer (&core->runs, run->redo->subtask->run);
    return run && run->master ? run : NULL;
}

/* Return the end of the pause for a holder; NULL = it has none. */
static uint64_t *find_pause (pxi_core *core, uint64_t holder)
{
    for (uint32_t i = 0; i < PXI_SHUNNED_MAX; i++) {
        if (core->data->shunned[i].peer == holder && core->data->shunned[i].until_ns > core->now_ns)
            return &core->data->shunned[i].until_ns;
    }
    return NULL;
}

static void shun (pxi_core *core, uint64_t holder)
{
    if (find_pause (core, holder))
        return;
    uint32_t at = core->data->n_shunned++ % PXI_SHUNNED_MAX;
    core->data->shunned[at].peer = holder;
    core->data->shunned[at].until_ns = core->now_ns + SHUNNED_NS;
}

static void ask_others (pxi_core *core, pxi_read *read)
{
    const pxi_peer *holder = pxi_view_find (core, read->data.holder);
    if (holder && !holder->unresponsive && !find_pause (core, holder->record.id)) {
        ask (core, read, READ_HOLDER, holder, NULL);
        return;
    }
    const pxi_run *run = run_with_master (core, read->run);
    read->failed = read->data.holder ? read->data.holder : read->failed;
    read->data.holder = 0;
    if (run)
        ask (core, read, READ_MASTER, run->master, run);
    else
        fail (core, read, PX_ESTALE);
}

/* Go on with a read of a result that this peer owns. */
static void ask_recipe (pxi_core *core, pxi_read *read, pxi_recipe *recipe)
{
    if (!recipe->n_users)
        pxi_lineage_keep (core, recipe);
    if (!pxi_recipe_has_result (core, recipe)) {
        read->state = READ_RECIPE;
        look_again (core, read, core->handshake_ns);
        if (recipe->err)
            fail (core, read, recipe->err);
        else
            wait (core, read);
        return;
    }
    const px_data now = pxi_recipe_data (core, recipe);
    if (is_whole (&read->data) || PXI_MUTANT (DATA_MIXED)) {
        read->data.size = is_whole (&read->data) ? now.size : read->data.size;
        read->data.result_size = now.size;
        read->data.sum = now.sum;
    }
    read->data.holder = now.holder;
    read->attempt = recipe->attempt;
    uint64_t offset, blob = find_here (core, &read->data, &offset);
    if (!covers (&now, &read->data))
        fail (core, read, PX_ESTATE);
    else if (blob)
        end (core, read, (reply){.word = PXI_DATA_PART, .blob = blob, .offset = offset});
    else if (read->worker && read->failed != now.holder)
        end (core, read, (reply){.word = PXI_DATA_ELSEWHERE});
    else
        ask (core, read, READ_HOLDER, recipe->holder, NULL);
}

static const pxi_read *find_leader (const pxi_read *read)
{
    return PXI_LIST_FIND (const pxi_read, other, in_wanted, &read->of->reads,
                          other != read && other->state != READ_FOLLOWS && !other->worker &&
                              covers (&other->data, &read->data));
}

/* Take the next step of a read: end it, or ask a peer. */
static void advance (pxi_core *core, pxi_read *read)
{
    uint64_t offset, blob = find_here (core, &read->data, &offset);
    bool may_follow = read->state == READ_FOLLOWS && !read->worker;
    const pxi_read *leader = may_follow ? find_leader (read) : NULL;
    pxi_recipe *recipe = pxi_recipe_find (core, read->data.id);
    if (!pxi_data_fits (&core->self, read->data.size))
        fail (core, read, PX_ETOOBIG);
    else if (blob)
        end (core, read, (reply){.word = PXI_DATA_PART, .blob = blob, .offset = offset});
    else if (leader && leader->waits)
        tell_wait (core, read);
    else if (leader)
        return;
    else if (recipe && (!recipe->is_closed || recipe->n_users))
        ask_recipe (core, read, recipe);
    else
        ask_others (core, read);
}

/* Return whether the answer to the last question may still come. */
static bool is_awaited (pxi_core *core, const pxi_read *read)
{
    const pxi_peer *asked = pxi_view_find (core, read->asked);
    if (!asked || (read->state != READ_HOLDER && read->state != READ_MASTER))
        return false;
    uint64_t patience_ns =
        pxi_max (pxi_detection_ns (core, asked) / 2, pxi_view_patience_ns (core, asked));
    bool is_heard = asked->heard_ns > read->asked_ns;
    patience_ns <<= is_heard ? pxi_min (read->n_asked, DOUBLINGS) : 0;
    return pxi_view_arrives (core, asked) || pxi_relay_delays (core, asked) ||
           (!pxi_ended_seems (core, asked, read->asked_ns) &&
            pxi_silent_ns (core, read->asked_ns) < patience_ns) ||
           PXI_MUTANT (DATA_ASKED_ONCE);
}

static void tick (pxi_core *core, void *owner)
{
    pxi_read *read = owner;
    if (read->worker && pxi_silent_ns (core, read->wanted_ns) > 3 * core->longest_detect_ns) {
        read_free (core, read);
        return;
    }
    if (is_awaited (core, read)) {
        look_again (core, read, core->handshake_ns);
        return;
    }
    if (read->state == READ_HOLDER)
        shun (core, read->asked);
    advance (core, read);
}

void pxi_read_again (pxi_core *core, uint64_t id)
{
    wanted *of = pxi_map_pointer (&core->data->wanted, id);
    if (!of)
        return;
    PXI_LIST_EACH_OF (pxi_read, read, in_wanted, &of->reads) {
        if (read->state == READ_RECIPE)
            look_again (core, read, 0);
    }
}

/* ---- new reads ------------------------------------------------------------------------------ */

/* Return false if out of memory. */
static bool begin (pxi_core *core, const pxi_read *what)
{
    uint64_t number = pxi_core_new_id (core);
    wanted *of = ensure_wanted (core, what->data.id);
    pxi_read *read = of ? pxi_core_alloc_in (core, &core->data->reads, number, sizeof *read) : NULL;
    if (!read) {
        if (of)
            free_if_empty (core, of);
        return false;
    }
    *read = *what;
    read->number = number;
    read->of = of;
    pxi_list_add_last (&of->reads, &read->in_wanted);
    pxi_list_add_last (&core->data->all_reads, &read->in_core);
    advance (core, read);
    return true;
}

void pxi_read_event (pxi_core *core, const pxi_event *event)
{
    pxi_sized_awaits (core, event->run);
    if (event->flag) {
        pxi_read *read =
            PXI_LIST_FIND (pxi_read, one, in_core, &core->data->all_reads,
                           !one->worker && one->run == event->run && one->token == event->token);
        if (read)
            read_free (core, read);
        return;
    }
    const pxi_read what = {.data = *event->data,
                           .run = event->run,
                           .job = event->job,
                           .token = event->token,
                           .is_stored = event->is_stored};
    if (pxi_map_get (&core->runs, event->run, NULL) && !begin (core, &what))
        tell (core, &what, (reply){.word = PXI_DATA_GONE, .err = PX_ENOMEM});
}

void pxi_read_end_run (pxi_core *core, uint64_t run)
{
    PXI_LIST_EACH_OF_SAFE (pxi_read, read, in_core, &core->data->all_reads) {
        if (!read->worker && read->run == run)
            read_free (core, read);
    }
}

/* A question with a key comes from a worker. If its attempt is not known, the worker will soon stop it. */
static void asked_as_master (pxi_core *core, const pxi_peer *from, const pxi_data_message *question)
{
    const pxi_attempt_state *attempt = pxi_branch_find (core, from, question->keys[0]);
    wanted *of = pxi_map_pointer (&core->data->wanted, question->ref.id);
    pxi_read *read =
        of ? PXI_LIST_FIND (pxi_read, one, in_wanted, &of->reads,
                            one->worker == from->record.id && one->token == question->read)
           : NULL;
    if (read) {
        read->wanted_ns = core->now_ns;
        if (read->waits)
            tell_wait (core, read);
    } else if (attempt) {
        pxi_read what = {.data = question->ref,
                         .run = attempt->subtask->run,
                         .token = question->read,
                         .worker = from->record.id,
                         .wanted_ns = core->now_ns,
                         .failed = question->ref.holder};
        what.data.holder = 0;
        begin (core, &what);
    }
}

static void asked (pxi_core *core, const pxi_peer *from, const pxi_data_message *question)
{
    reply what = {.word = PXI_DATA_PART};
    if (!pxi_data_fits (&from->record, question->ref.size) && from->record.slots) {
        what = (reply){.word = PXI_DATA_GONE, .err = PX_ETOOBIG};
    } else if (!(what.blob = find_here (core, &question->ref, &what.offset)) && question->n_keys) {
        asked_as_master (core, from, question);
        return;
    } else if (!what.blob) {
        what.word = PXI_DATA_NONE;
    }
    answer (core, from, question->read, &question->ref, what);
}

/* ---- answers of other peers ----------------------------------------------------------------- */

/* Return whether the data that an answer names is what the read wants, or the whole result as it is now. */
static bool is_answer (const pxi_read *read, const px_data *said)
{
    const px_data *data = &read->data;
    return said->id == data->id &&
           ((is_whole (data) && is_whole (said)) || (covers (said, data) && covers (data, said)) ||
            PXI_MUTANT (DATA_MIXED));
}

/* Followers get the bytes now, as the copy may have no room. */
static void came (pxi_core *core, pxi_read *read, const pxi_message *part)
{
    const reply what = {.word = PXI_DATA_PART, .blob = part->blob};
    read->data = part->data.ref;
    PXI_LIST_EACH_OF_SAFE (pxi_read, other, in_wanted, &read->of->reads) {
        if (other->state == READ_FOLLOWS && other != read && covers (&part->data.ref, &other->data))
            end (core, other,
                 (reply){.word = PXI_DATA_PART,
                         .blob = part->blob,
                         .offset = other->data.offset - part->data.ref.offset});
    }
    bool is_kept = !read->is_stored && keep_copy (core, read->of, &part->data.ref, part->blob);
    end (core, read, what);
    if (!is_kept)
        pxi_core_forget (core, part->blob);
    pxi_read_trim (core);
}

static void has_none (pxi_core *core, pxi_read *read)
{
    pxi_recipe *recipe = pxi_recipe_find (core, read->data.id);
    if (recipe)
        pxi_recipe_missing (recipe, read->attempt);
    read->failed = read->asked;
    read->data.holder = 0;
    advance (core, read);
}

void pxi_read_message (pxi_core *core, pxi_peer *from, const pxi_message *message)
{
    if (message->data.word == PXI_DATA_READ) {
        asked (core, from, &message->data);
        return;
    }
    if (pxi_lineage_answered (core, message))
        return;
    pxi_read *read = pxi_map_pointer (&core->data->reads, message->data.read);
    if (!read || !is_answer (read, &message->data.ref)) {
        pxi_core_forget (core, message->blob);
        return;
    }
    if (message->blob) {
        uint64_t *pause_ns = find_pause (core, from->record.id);
        if (pause_ns)
            *pause_ns = 0;
        came (core, read, message);
    } else if (read->asked != from->record.id) {
        return; /* it answers an earlier question */
    } else if (message->data.word == PXI_DATA_GONE) {
        fail (core, read, message->data.err);
    } else if (message->data.word == PXI_DATA_NONE && read->state == READ_HOLDER) {
        has_none (core, read);
    } else if (message->data.word == PXI_DATA_WAIT && read->state == READ_MASTER) {
        wait (core, read);
    } else if (message->data.word == PXI_DATA_ELSEWHERE && read->state == READ_MASTER) {
        read->data = message->data.ref;
        advance (core, read);
    }
}

void pxi_read_free_all (pxi_core *core)
{
    PXI_LIST_EACH_OF_SAFE (pxi_read, read, in_core, &core->data->all_reads) {
        pxi_list_remove (&read->in_wanted);
        free_if_empty (core, read->of);
        free (read);
    }
    PXI_LIST_EACH_OF_SAFE (copy, one, in_core, &core->data->copies) {
        pxi_list_remove (&one->in_wanted);
        free_if_empty (core, one->of);
        free (one);
    }
}
