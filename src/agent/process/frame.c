/* The form of frames. Their header is flat: a field serves several kinds, with a meaning of its own in each, which
 * only the tables here know.
 *
 * The agent believes nothing that a process sends, so a notice is checked before it is made. */
#include "agent/process/frame.h"

#include <assert.h>
#include <ctype.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"

static_assert (PXI_PIPE_TAKEN_MAX * sizeof (pxi_taken) <= PXI_PIPE_META_MAX,
               "a full TAKEN is one frame");

enum { FIELDS_MAX = 26, PARTS_MAX = 2, COMMAND_PARTS = 4 };

/* A number, bool or name of a command or notice, and its place in the header. */
typedef struct frame_field {
    uint16_t at, size; /* size 0 = the end of the list */
    uint16_t header_at, header_size;
    uint32_t bit; /* of the header's field; 0 = all of it */
} frame_field;

typedef struct frame_part {
    uint16_t at;   /* of a pxi_bytes *; 0 = the end of the list */
    uint16_t part; /* its index in the frame */
} frame_part;

typedef struct frame_layout {
    frame_field fields[FIELDS_MAX];
    frame_part parts[PARTS_MAX];
} frame_layout;

#define PLACE(type, member) offsetof (type, member), sizeof ((type *)NULL)->member
#define CMD(member, field) PLACE (pxi_command, member), PLACE (pxi_frame_header, field), 0
#define CMD_BIT(member, bit) PLACE (pxi_command, member), PLACE (pxi_frame_header, flag), bit
#define CMD_PART(member, part) offsetof (pxi_command, member), part
#define NOTE(member, field) PLACE (pxi_notice, member), PLACE (pxi_frame_header, field), 0
#define NOTE_PART(member, part) offsetof (pxi_notice, member), part

static const frame_layout commands[] = {
    [PXI_CMD_RUN] = {{{CMD (run.run, run)},
                      {CMD (run.task, task)},
                      {CMD (run.attempt, attempt)},
                      {CMD (run.trail.n_hops, count)},
                      {CMD (run.trail.flags, result)},
                      {CMD (run.trail.first_task, code)},
                      {CMD (run.trail.version, crashes)},
                      {CMD (run.trail.changes, wanted)},
                      {CMD (run.trail.heir, peer)},
                      {CMD (run.trail.kept.digest[0], token)},
                      {CMD (run.trail.kept.digest[1], branch)},
                      {CMD_BIT (run.more, 1)},
                      {CMD_BIT (run.elsewhere, 2)},
                      {CMD_BIT (run.keeps, 4)},
                      {CMD_BIT (run.repeats, 8)},
                      {CMD_BIT (run.talks, 16)},
                      {CMD_BIT (run.once, 32)},
                      {CMD_BIT (run.is_asked, 64)},
                      {CMD_BIT (run.stays, 128)},
                      {CMD (run.granted.cpus, attempts)},
                      {CMD (run.granted.memory_mib, memory_bytes)},
                      {CMD (run.granted.gpus, n_items)},
                      {CMD (run.n_data, n_taken)}},
                     {{CMD_PART (run.input, 0)}, {CMD_PART (run.orphans, 1)}}},
    [PXI_CMD_STOP] = {{{CMD (stop.run, run)}, {CMD (stop.returns, flag)}}, {{0}}},
    [PXI_CMD_TAKE] = {{{CMD (take.token, token)},
                       {CMD (take.count, count)},
                       {CMD (take.task, task)},
                       {CMD (take.who.peer, peer)},
                       {CMD (take.who.device, device)},
                       {CMD (take.fixed_ns, fixed_ns)},
                       {CMD (take.item_cost, item_cost)},
                       {CMD (take.wave, n_items)},
                       {CMD (take.queue_ns, queue_ns)},
                       {CMD (take.memory_bytes, memory_bytes)}},
                      {{0}}},
    [PXI_CMD_GIVE_BACK] = {{{CMD (give_back.subtask, subtask)},
                            {CMD (give_back.attempts, attempts)},
                            {CMD (give_back.crashes, crashes)},
                            {CMD (give_back.answer, wanted)}},
                           {{CMD_PART (give_back.why, 2)}}},
    [PXI_CMD_RANGE] = {{{CMD (range.task, task)},
                        {CMD (range.use, count)},
                        {CMD (range.failed, token)}},
                       {{CMD_PART (range.why, 2)}}},
    [PXI_CMD_CAP] =
        {{{CMD (cap.branch, branch)}, {CMD (cap.capped, flag)}, {CMD (cap.number, count)}}, {{0}}},
    [PXI_CMD_COMPLETE] = {{{CMD (complete.subtask, subtask)},
                           {CMD (complete.attempts, attempts)},
                           {CMD (complete.outcome.code, code)},
                           {CMD (complete.who.peer, peer)},
                           {CMD (complete.who.device, device)},
                           {CMD (complete.run_ns, run_ns)},
                           {CMD (complete.answer, wanted)},
                           {CMD (complete.peer_name, peer_name)},
                           {CMD_BIT (complete.known, 1)}},
                          {{CMD_PART (complete.outcome.value, 1)},
                           {CMD_PART (complete.outcome.chain, 2)}}},
    [PXI_CMD_SLOTS] = {{{CMD (slots.count, count)}, {CMD (slots.extra_for, run)}}, {{0}}},
    [PXI_CMD_TELL] = {{{CMD (tell.run, run)}, {CMD (tell.n_heard, done)}, {CMD (tell.ended, flag)}},
                      {{CMD_PART (tell.bytes, 0)}}},
    [PXI_CMD_FILE] = {{{CMD (file.token, token)}, {CMD (file.err, code)}},
                      {{CMD_PART (file.text, 1)}}},
    [PXI_CMD_CLOSE] = {{{0}}, {{0}}},
    [PXI_CMD_READ] = {{{CMD (read.token, token)}, {CMD (read.err, code)}, {CMD (read.waits, flag)}},
                      {{CMD_PART (read.bytes, 0)}}},
    [PXI_CMD_ANSWER] = {{{CMD (answer.token, token)}, {CMD (answer.err, code)}},
                        {{CMD_PART (answer.bytes, 0)}}},
    [PXI_CMD_CHECK] = {{{CMD (answer.token, token)}}, {{CMD_PART (answer.bytes, 0)}}},
};

/* TAKEN, and the meta of REQUEST and FILE, have functions of their own. */
static const frame_layout notices[] = {
    [PXI_NOTE_SURPLUS] = {{{NOTE (surplus.count, count)},
                           {NOTE (surplus.task, task)},
                           {NOTE (surplus.n_items, n_items)},
                           {NOTE (surplus.launch, token)},
                           {NOTE (surplus.range_flags, flag)}},
                          {{0}}},
    [PXI_NOTE_ACTIVE] = {{{NOTE (active.executing, count)},
                          {NOTE (active.wanted, wanted)},
                          {NOTE (active.runs, runs)},
                          {NOTE (active.none_waits, done)}},
                         {{0}}},
    [PXI_NOTE_FINISHED] = {{{NOTE (finished.run, run)},
                            {NOTE (finished.result, result)},
                            {NOTE (finished.run_ns, run_ns)},
                            {NOTE (finished.outcome.code, code)},
                            {NOTE (finished.bound, flag)},
                            {NOTE (finished.is_discounted, done)},
                            {NOTE (finished.sum, token)}},
                           {{NOTE_PART (finished.outcome.value, 0)},
                            {NOTE_PART (finished.outcome.chain, 1)}}},
    [PXI_NOTE_BRANCH_CLOSED] = {{{NOTE (branch_closed.branch, branch)}}, {{0}}},
    [PXI_NOTE_PROGRESS] = {{{NOTE (progress.run, run)},
                            {NOTE (progress.n_done, done)},
                            {NOTE (progress.n_known, known)},
                            {NOTE (progress.n_here, runs)},
                            {NOTE (progress.run_ns, run_ns)}},
                           {{0}}},
    [PXI_NOTE_DURATION] = {{{NOTE (duration.task, task)},
                            {NOTE (duration.nests, count)},
                            {NOTE (duration.run_ns, run_ns)},
                            {NOTE (duration.input_bytes, done)},
                            {NOTE (duration.result_bytes, known)},
                            {NOTE (duration.n_items, n_items)},
                            {NOTE (duration.declared.work, token)},
                            {NOTE (duration.declared.result_bytes, branch)}},
                           {{0}}},
    [PXI_NOTE_DEVICE_WRONG] = {{{NOTE (device_wrong.who.peer, peer)},
                                {NOTE (device_wrong.who.device, device)},
                                {NOTE (device_wrong.task, task)}},
                               {{0}}},
    [PXI_NOTE_REQUEST] = {{{NOTE (request.parent, peer)},
                           {NOTE (request.run, run)},
                           {NOTE (request.again, flag)},
                           {NOTE (request.subtask, subtask)},
                           {NOTE (request.task, task)},
                           {NOTE (request.version, done)},
                           {NOTE (request.shared, known)},
                           {NOTE (request.name.digest[0], token)},
                           {NOTE (request.name.digest[1], branch)}},
                          {{0}}},
    [PXI_NOTE_SETTLED] = {{{NOTE (settled.subtask, subtask)},
                           {NOTE (settled.result, result)},
                           {NOTE (settled.run_ns, run_ns)},
                           {NOTE (settled.bound, flag)}},
                          {{NOTE_PART (settled.value, 0)}}},
    [PXI_NOTE_KEEP] = {{{NOTE (kept.run_ns, run_ns)},
                        {NOTE (kept.name.digest[0], token)},
                        {NOTE (kept.name.digest[1], branch)}},
                       {{NOTE_PART (kept.value, 0)}}},
    [PXI_NOTE_RECALL] = {{{NOTE (kept.subtask, subtask)},
                          {NOTE (kept.name.digest[0], token)},
                          {NOTE (kept.name.digest[1], branch)}},
                         {{0}}},
    [PXI_NOTE_TOLD] = {{{NOTE (told.run, run)}, {NOTE (told.n_heard, done)}},
                       {{NOTE_PART (told.bytes, 0)}}},
    [PXI_NOTE_FILE] = {{{NOTE (file.token, token)}, {NOTE (file.word, count)}}, {{0}}},
    [PXI_NOTE_READ] = {{{NOTE (read.run, run)},
                        {NOTE (read.token, token)},
                        {NOTE (read.forget, flag)},
                        {NOTE (read.is_stored, wanted)},
                        {NOTE (read.advice, count)},
                        {NOTE (read.data.size, done)},
                        {NOTE (read.data.offset, known)},
                        {NOTE (read.data.id, subtask)},
                        {NOTE (read.data.result_size, n_items)},
                        {NOTE (read.data.sum, branch)},
                        {NOTE (read.data.holder, peer)}},
                       {{0}}},
    [PXI_NOTE_ASK] = {{{NOTE (ask.token, token)},
                       {NOTE (ask.heir, peer)},
                       {NOTE (ask.is_shared, flag)}},
                      {{NOTE_PART (ask.bytes, 0)}}},
    [PXI_NOTE_CHECKED] = {{{NOTE (ask.token, token)}}, {{NOTE_PART (ask.bytes, 0)}}},
};

/* ---- fields ---------------------------------------------------------------------------------- */

/* Numbers have 4 or 8 bytes, or are bool. */
static uint64_t read_number (const char *at, size_t size)
{
    uint32_t number = 0;
    uint64_t large = 0;
    if (size == sizeof (bool))
        return *at != 0;
    memcpy (size == sizeof large ? (void *)&large : &number, at, size);
    return size == sizeof large ? large : number;
}

static void write_number (char *at, size_t size, uint64_t large)
{
    const uint32_t number = (uint32_t)large;
    if (size == sizeof (bool))
        *at = large != 0;
    else
        memcpy (at, size == sizeof large ? (const void *)&large : &number, size);
}

static void put (pxi_frame *frame, const frame_layout *layout, const void *from)
{
    char *header = (char *)&frame->header;
    for (const frame_field *field = layout->fields; field->size; field++) {
        const char *value = (const char *)from + field->at;
        char *to = header + field->header_at;
        if (field->size > sizeof (uint64_t))
            memcpy (to, value, field->size);
        else if (!field->bit)
            write_number (to, field->header_size, read_number (value, field->size));
        else if (*value)
            frame->header.flag |= field->bit;
    }
    for (uint32_t i = 0; i < PARTS_MAX && layout->parts[i].at; i++)
        memcpy (&frame->parts[layout->parts[i].part], (const char *)from + layout->parts[i].at,
                sizeof *frame->parts);
}

/* Take a part out of the frame. */
static pxi_bytes *move_part (pxi_frame *frame, uint32_t part)
{
    pxi_bytes *bytes = frame->parts[part];
    frame->parts[part] = NULL;
    return bytes;
}

static void get (pxi_frame *frame, const frame_layout *layout, void *to)
{
    const char *header = (const char *)&frame->header;
    for (const frame_field *field = layout->fields; field->size; field++) {
        char *value = (char *)to + field->at;
        if (field->size > sizeof (uint64_t)) { /* a name, whose NUL is there already */
            memcpy (value, header + field->header_at, field->size - 1u);
            continue;
        }
        uint64_t number = read_number (header + field->header_at, field->header_size);
        write_number (value, field->size, field->bit ? number & field->bit : number);
    }
    for (uint32_t i = 0; i < PARTS_MAX && layout->parts[i].at; i++) {
        pxi_bytes *part = move_part (frame, layout->parts[i].part);
        memcpy ((char *)to + layout->parts[i].at, &part, sizeof part);
    }
}

/* ---- commands -------------------------------------------------------------------------------- */

void pxi_frame_put_command (pxi_frame *frame, const pxi_command *command)
{
    frame->header.kind = PXI_FRAME_COMMAND;
    frame->header.sub = (uint32_t)command->kind;
    frame->header.n_parts = COMMAND_PARTS;
    put (frame, &commands[command->kind], command);
    if (command->kind == PXI_CMD_FILE)
        frame->file = command->file.fd;
}

bool pxi_frame_get_command (pxi_frame *frame, pxi_command *command)
{
    pxi_frame_header *header = &frame->header;
    if (header->n_parts != COMMAND_PARTS || header->sub > PXI_CMD_CHECK)
        return false;
    header->wanted = header->wanted < PX_ANSWERS_MAX ? header->wanted : 0; /* px_answer */
    *command = (pxi_command){.kind = (pxi_command_kind)header->sub};
    get (frame, &commands[header->sub], command);
    if (command->kind == PXI_CMD_FILE) {
        command->file.fd = frame->file;
        frame->file = 0;
    }
    return true;
}

/* ---- notices --------------------------------------------------------------------------------- */

/* Only a subtask that is handed over unasked, without a token, may have resources. */
static void check_resources (const pxi_frame_header *header, pxi_resources *resources)
{
    if (header->token || !resources->cpus || resources->gpus > PXI_GPUS_MAX ||
        resources->pinned_gpu > PXI_GPUS_MAX)
        *resources = (pxi_resources){0};
    resources->flags = 0; /* only the core sets them */
}

/* The items are the frame's meta, the inputs its first parts, and the shared inputs those after them. */
static void put_taken (pxi_frame *frame, const pxi_note_taken *taken)
{
    pxi_frame_header *header = &frame->header;
    PXI_ASSERT (taken->n <= PXI_PIPE_TAKEN_MAX);
    header->token = taken->token;
    header->count = taken->n_waiting;
    header->n_taken = taken->n;
    header->meta_size = (uint32_t)(taken->n * sizeof (pxi_taken));
    header->n_parts = 2 * taken->n;
    frame->meta = taken->items;
    for (uint32_t i = 0; i < taken->n; i++) {
        frame->parts[i] = taken->inputs[taken->items[i].attempt.blob];
        frame->parts[taken->n + i] = taken->shared[i];
    }
    free (taken->inputs);
    free (taken->shared);
}

static bool taken_is_valid (const pxi_frame *frame)
{
    const pxi_frame_header *header = &frame->header;
    if (header->n_taken > PXI_PIPE_TAKEN_MAX || header->n_parts != 2 * header->n_taken ||
        header->meta_size != header->n_taken * sizeof (pxi_taken))
        return false;
    for (uint32_t i = 0; i < header->n_taken; i++) {
        if (!frame->parts[i])
            return false;
    }
    return true;
}

/* False = out of memory. */
static bool get_taken (pxi_frame *frame, pxi_notice *notice)
{
    uint32_t n = frame->header.n_taken;
    pxi_note_taken taken = {.token = frame->header.token, .n_waiting = frame->header.count};
    if (n) {
        taken.items = calloc (n, sizeof *taken.items);
        taken.inputs = calloc (n, sizeof *taken.inputs);
        taken.shared = calloc (n, sizeof *taken.shared);
    }
    if (n && (!taken.items || !taken.inputs || !taken.shared)) {
        free (taken.items);
        free (taken.inputs);
        free (taken.shared);
        return false;
    }
    for (; taken.n < n; taken.n++) {
        taken.items[taken.n] = ((const pxi_taken *)frame->meta)[taken.n];
        check_resources (&frame->header, &taken.items[taken.n].attempt.resources);
        taken.items[taken.n].attempt.blob = taken.n;
        taken.inputs[taken.n] = move_part (frame, taken.n);
        taken.shared[taken.n] = move_part (frame, n + taken.n);
    }
    *notice = (pxi_notice){.kind = PXI_NOTE_TAKEN, .taken = taken};
    return true;
}

static uint32_t count_parts (uint32_t kind)
{
    uint32_t n = 0;
    while (n < PARTS_MAX && notices[kind].parts[n].at)
        n++;
    return n;
}

/* Put the file, or the name of a request, into the frame. Without memory, the request has no name for people. The
 * notice of a file is then not valid, and the process ends. */
static void put_meta (pxi_frame *frame, const void *data, uint32_t size, bool is_needed)
{
    frame->meta = malloc (size);
    if (frame->meta)
        memcpy (frame->meta, data, size);
    frame->header.meta_size = frame->meta || is_needed ? size : 0;
}

void pxi_frame_put_notice (pxi_frame *frame, const pxi_notice *notice)
{
    frame->header.kind = PXI_FRAME_NOTICE;
    frame->header.sub = (uint32_t)notice->kind;
    if (notice->kind == PXI_NOTE_TAKEN) {
        put_taken (frame, &notice->taken);
        return;
    }
    put (frame, &notices[notice->kind], notice);
    frame->header.n_parts = count_parts (notice->kind);
    if (notice->kind == PXI_NOTE_REQUEST && notice->request.step[0])
        put_meta (frame, notice->request.step, sizeof notice->request.step, false);
    if (notice->kind == PXI_NOTE_FILE) {
        put_meta (frame, &notice->file.file, sizeof notice->file.file, true);
        frame->file = notice->file.fd;
    }
    if (notice->kind == PXI_NOTE_FINISHED)
        frame->file = notice->finished.fd;
}

static bool notice_is_valid (const pxi_frame *frame)
{
    const pxi_frame_header *header = &frame->header;
    if (header->result > PXI_RESULT_CANNOT || header->sub > PXI_NOTE_CHECKED ||
        header->sub == PXI_NOTE_DIED) /* which is the peer's to say */
        return false;
    if (header->sub == PXI_NOTE_TAKEN)
        return taken_is_valid (frame);
    uint32_t meta_size = header->sub == PXI_NOTE_FILE      ? sizeof (px_file)
                         : header->sub == PXI_NOTE_REQUEST ? PXI_REQUEST_STEP_SIZE
                                                           : 0;
    return (header->meta_size == meta_size ||
            (!header->meta_size && header->sub == PXI_NOTE_REQUEST)) &&
           header->n_taken == 0 && header->n_parts == count_parts (header->sub);
}

static void get_step (const pxi_frame *frame, char step[PXI_REQUEST_STEP_SIZE])
{
    const char *given = frame->meta;
    for (size_t i = 0; frame->header.meta_size && i < PXI_REQUEST_STEP_SIZE - 1 && given[i]; i++)
        step[i] = (char)(isprint ((unsigned char)given[i]) ? given[i] : '?');
}

bool pxi_frame_get_notice (pxi_frame *frame, pxi_notice *notice)
{
    if (!notice_is_valid (frame))
        return false;
    if (frame->header.sub == PXI_NOTE_TAKEN)
        return get_taken (frame, notice);
    *notice = (pxi_notice){.kind = (pxi_notice_kind)frame->header.sub};
    get (frame, &notices[notice->kind], notice);
    if (notice->kind == PXI_NOTE_REQUEST)
        get_step (frame, notice->request.step);
    if (notice->kind == PXI_NOTE_FILE) {
        memcpy (&notice->file.file, frame->meta, sizeof notice->file.file);
        notice->file.fd = frame->file;
        frame->file = 0;
    }
    if (notice->kind == PXI_NOTE_FINISHED) {
        notice->finished.fd = frame->file;
        frame->file = 0;
    }
    return true;
}
