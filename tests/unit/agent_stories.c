/* Situations of an agent, and all that it tells core, executors, peers and people in each. tests/unit/agent has one
 * file per story: see told.h. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <unistd.h>

#include "agent/alarm.h"
#include "agent/blob.h"
#include "agent/contacts.h"
#include "agent/event_loop.h"
#include "agent/host.h"
#include "agent/jobs.h"
#include "agent/monitor/monitor.h"
#include "agent/monitor/report.h"
#include "agent/mail.h"
#include "agent/process/lines.h"
#include "agent/process/processes.h"
#include "agent/process/verdict.h"
#include "agent/root.h"
#include "agent/spec.h"
#include "agent/state.h"
#include "agent_rig.h"
#include "wire/batch.h"
#include "wire/chain.h"
#include "wire/codec.h"

enum { OTHER = 12 };

/* ---- what happens ------------------------------------------------------------------------------ */

/* Time passes, and what was to happen by then does. */
static void wait_ms (uint64_t ms)
{
    uint64_t until_ns = rig.now_ns + ms * PXI_MS;
    tell ("          %u ms pass\n", (unsigned)ms);
    while (pxi_heap_deadline (&rig.agent->alarms) <= until_ns) {
        pxi_heap_node *node = pxi_heap_first (&rig.agent->alarms);
        pxi_agent_alarm *alarm = PXI_LIST_ENTRY (node, pxi_agent_alarm, node);
        rig.now_ns = pxi_heap_deadline (&rig.agent->alarms);
        pxi_heap_remove (&rig.agent->alarms, node);
        alarm->ring (rig.agent, alarm->owner);
    }
    rig.now_ns = until_ns;
}

static pxi_bytes *chain_of (px_err code, const char *message)
{
    px_failure failure = {.code = code,
                          .attempt = 2,
                          .task = "port.one",
                          .peer = "w",
                          .file = "",
                          .message = message};
    px_job_share share = {.peer_id = ME, .peer_name = "here", .subtasks = 4, .work_ns = 50};
    return pxi_chain_encode (&(pxi_chain){
        .failures = &failure, .n_failures = code ? 1 : 0, .shares = &share, .n_shares = 1});
}

static void run (uint64_t id, uint32_t task)
{
    forget (begin (id, task, false));
}

static void finish (uint64_t id, pxi_result result, pxi_outcome outcome)
{
    says (PXI_NOTICE (FINISHED, finished, .run = id, .result = result, .run_ns = 20 * PXI_MS,
                      .outcome = outcome));
}

static uint64_t result_blob (px_err code, size_t size)
{
    return pxi_blobs_put (&rig.agent->blobs,
                          (pxi_blob){size ? bytes_of (size) : NULL, chain_of (code, "no"), code});
}

/* The executor hands over so many subtasks, the second and later ones of one branch. */
static void hand_over (uint64_t token, uint32_t n, size_t shared_size)
{
    pxi_notice notice = {.kind = PXI_NOTE_TAKEN, .taken = {.token = token, .n = n, .n_waiting = 5}};
    notice.taken.items = calloc (n, sizeof *notice.taken.items);
    notice.taken.inputs = calloc (n, sizeof *notice.taken.inputs);
    notice.taken.shared = calloc (n, sizeof *notice.taken.shared);
    for (uint32_t i = 0; i < n; i++) {
        notice.taken.items[i] = (pxi_taken){.subtask = id_here (20 + i),
                                            .branch = id_here (i ? 11 : 10),
                                            .point = 3,
                                            .number = 4,
                                            .most = 5,
                                            .n_subtasks = 6,
                                            .n_done = 7,
                                            .attempts = i,
                                            .crashes = 2 * i,
                                            .expect_ns = 8,
                                            .limit_ns = 9};
        notice.taken.items[i].attempt =
            (pxi_attempt){.task = i % 2, .device = 1, .blob = n - 1 - i};
        notice.taken.items[i].attempt.shared.size_bytes = i && shared_size ? 1 : 0;
        notice.taken.inputs[n - 1 - i] = bytes_of (30 + i);
    }
    if (n > 1 && shared_size)
        notice.taken.shared[1] = bytes_of (shared_size);
    says (notice);
}

static void take (uint64_t token, uint32_t count)
{
    does ((pxi_action){.kind = PXI_DO_TAKE,
                       .job = theirs,
                       .token = token,
                       .count = count,
                       .task = 1,
                       .peer = OTHER,
                       .device = 2,
                       .fixed_ns = 3,
                       .item_cost = 4,
                       .queue_ns = 5,
                       .memory_bytes = 6});
}

static void close_job (pxi_job_id job)
{
    does ((pxi_action){.kind = PXI_DO_CLOSE_JOB, .job = job});
}

/* Write the jobs as peer-top shows them, a line each. */
static void report (void)
{
    pxi_bytes *bytes = pxi_report_make (rig.agent, NULL, false, false);
    char *text = strndup (pxi_bytes_data (bytes), pxi_bytes_size (bytes));
    char *jobs = strstr (text, "\"jobs\":["), *costs = strstr (text, "\"costs\":");
    cr_assert (jobs && costs);
    *costs = 0;
    for (char *line = strtok (jobs, "{}[]"); line; line = strtok (NULL, "{}[]"))
        tell ("report    %s\n", line);
    free (text);
    pxi_bytes_release (bytes);
}

/* ---- the stories of jobs ------------------------------------------------------------------------ */

static void a_run (void)
{
    tell_step ("An attempt comes: the job gets an executor.");
    does ((pxi_action){.kind = PXI_DO_SLOTS, .job = theirs, .count = 2});
    run (1, ONE);
    tell_step ("It says what it does.");
    says (PXI_NOTICE (ACTIVE, active, 1, 2, 1, true));
    says (PXI_NOTICE (SURPLUS, surplus, .count = 3, .task = ONE, .n_items = 70));
    says (PXI_NOTICE (SURPLUS, surplus, .count = 4, .task = WIDE, .n_items = 80));
    says (PXI_NOTICE (SURPLUS, surplus, .count = 5, .task = 99, .n_items = 90));
    says (PXI_NOTICE (PROGRESS, progress, 1, 5, 3, 0, 0));
    says (PXI_NOTICE (PROGRESS, progress, 2, 5, 3, 0, 0));
    says (PXI_NOTICE (DURATION, duration, .task = 1, .nests = true, .run_ns = 2, .input_bytes = 3,
                      .result_bytes = 4, .n_items = 5, .declared = {.work = 6, .result_bytes = 7}));
    says (PXI_NOTICE (DEVICE_WRONG, device_wrong, (pxi_who){THEM, 2}, WIDE));
    says (PXI_NOTICE (DEVICE_WRONG, device_wrong, (pxi_who){ME, 1}, WIDE));
    says (PXI_NOTICE (DEVICE_WRONG, device_wrong, (pxi_who){THEM, 0}, WIDE));
    says (PXI_NOTICE (DEVICE_WRONG, device_wrong, (pxi_who){THEM, 2}, ONE));
    report ();
    tell_step ("The run ends, once.");
    finish (1, PXI_RESULT_OK, (pxi_outcome){PX_OK, bytes_of (3), chain_of (PX_OK, "")});
    finish (1, PXI_RESULT_OK, (pxi_outcome){PX_OK, bytes_of (3), NULL});
    tell_step ("Other ends.");
    for (uint64_t id = 2; id <= 5; id++)
        run (id, TWO);
    finish (2, PXI_RESULT_FAILED, (pxi_outcome){PX_ETIMEOUT, NULL, chain_of (PX_ETIMEOUT, "late")});
    finish (3, PXI_RESULT_FAILED, (pxi_outcome){PX_OK, NULL, NULL});
    finish (4, PXI_RESULT_OK, (pxi_outcome){PX_EFAILED, bytes_of (3), NULL});
    finish (5, PXI_RESULT_LOST, (pxi_outcome){PX_ELOST, NULL, NULL});
    tell_step ("The result of a task that takes microseconds is waited for.");
    run (6, TWO);
    says (PXI_NOTICE (FINISHED, finished, .run = 6, .result = PXI_RESULT_OK, .run_ns = 10000));
    run (7, TWO);
    tell_step ("But not longer.");
    finish (7, PXI_RESULT_OK, (pxi_outcome){0});
    run (8, TWO);
    finish (8, PXI_RESULT_OK, (pxi_outcome){0});
    tell_step ("The job is over here: its executor rests.");
    close_job (theirs);
    says (PXI_NOTICE (ACTIVE, active, 1, 2, 1, true));
    says (PXI_NOTICE (SURPLUS, surplus, .count = 3, .task = ONE, .n_items = 70));
    says (PXI_NOTICE (DURATION, duration, .task = 1));
}

static void resting (void)
{
    tell_step ("A job that comes back finds its executor, which has counted its runs.");
    for (uint64_t id = 1; id <= 3; id++) {
        run (id, ONE);
        finish (id, PXI_RESULT_OK, (pxi_outcome){0});
        says (PXI_NOTICE (ACTIVE, active, .runs = id));
        close_job (theirs);
        wait_ms (20);
    }
    tell_step ("One that does not come back loses it.");
    wait_ms (29);
    wait_ms (1);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    tell_step ("Four may rest.");
    for (uint64_t number = 1; number <= 5; number++) {
        pxi_action action = run_of (10 + number, ONE);
        action.job.number = action.attempt.job.number = number;
        does (action);
        forget (action.attempt.blob);
        finish (10 + number, PXI_RESULT_OK, (pxi_outcome){0});
        close_job (action.job);
    }
    tell_step ("None rests that has something to do, or when the peer leaves.");
    run (20, ONE);
    close_job (theirs);
    run (21, ONE);
    take (1, 1);
    finish (21, PXI_RESULT_OK, (pxi_outcome){0});
    close_job (theirs);
    rig.agent->draining = true;
    run (22, ONE);
    finish (22, PXI_RESULT_OK, (pxi_outcome){0});
    close_job (theirs);
    tell_step ("At the end all are closed.");
    pxi_jobs_close_all (rig.agent);
}

static void subtasks (void)
{
    tell_step ("Nothing can be taken where nothing runs.");
    take (1, 2);
    run (1, ONE);
    tell_step ("Subtasks are handed over, with what their branch shares.");
    take (2, 3);
    hand_over (2, 3, 40);
    tell_step ("Not twice, not more than was asked for, and no other's.");
    hand_over (2, 1, 0);
    take (3, 1);
    hand_over (3, 2, 0);
    hand_over (3, 1, 0);
    tell_step ("A shared input that is too large stays, with its subtasks.");
    does ((pxi_action){.kind = PXI_DO_CAP, .branch = id_here (11), .flag = true, .count = 7});
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (11)));
    take (4, 3);
    hand_over (4, 3, LIMIT + 1);
    tell_step ("What becomes of them.");
    does ((pxi_action){.kind = PXI_DO_COMPLETE,
                       .subtask = id_here (20),
                       .attempts = 2,
                       .peer = THEM,
                       .device = 3,
                       .run_ns = 4,
                       .blob = result_blob (PX_OK, 5)});
    does ((pxi_action){
        .kind = PXI_DO_COMPLETE, .subtask = id_here (21), .attempts = 3, .err = PX_ECRASH});
    does ((pxi_action){.kind = PXI_DO_GIVE_BACK,
                       .subtask = id_here (22),
                       .attempts = 1,
                       .crashes = 1,
                       .blob = result_blob (PX_ENOMODULE, 0)});
    does ((pxi_action){
        .kind = PXI_DO_GIVE_BACK, .subtask = id_here (22), .err = PX_ENOMODULE, .peer = OTHER});
    does ((pxi_action){.kind = PXI_DO_RANGE, .job = theirs, .task = WIDE, .count = PXI_RANK_TRIAL});
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, id_here (10)));
    says (PXI_NOTICE (BRANCH_CLOSED, branch_closed, 99));
    tell_step ("Once the executor has closed, nobody hears of them.");
    take (5, 1);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    does ((pxi_action){
        .kind = PXI_DO_COMPLETE, .subtask = id_here (20), .blob = result_blob (PX_OK, 5)});
    does ((pxi_action){
        .kind = PXI_DO_GIVE_BACK, .subtask = id_here (22), .blob = result_blob (PX_ENOMODULE, 0)});
    does ((pxi_action){.kind = PXI_DO_CAP, .branch = id_here (11)});
    does ((pxi_action){.kind = PXI_DO_RANGE, .job = theirs, .task = WIDE});
    take (6, 1);
}

static void cannot_run (void)
{
    static const px_err codes[] = {PX_ENOMODULE, PX_ENOTASK};
    tell_step ("Modules and tasks that are not here.");
    for (uint64_t i = 0; i < 2; i++) {
        pxi_action action = run_of (1 + i, i ? 99 : ONE);
        action.attempt.module = codes[i] == PX_ENOTASK ? rig.module->key : 1;
        does (action);
        forget (action.attempt.blob);
    }
    tell_step ("A task that has crashed too often, before and after the job has an executor.");
    forget (begin (3, TWO, true));
    run (4, ONE);
    forget (begin (5, TWO, true));
    says (PXI_NOTICE (ACTIVE, active, .runs = 1));
    tell_step ("A device that is gone.");
    pxi_action action = run_of (6, WIDE);
    action.attempt.device = 1;
    does (action);
    forget (action.attempt.blob);
    tell_step ("Runs are stopped once, and only those that are here.");
    for (uint64_t id = 3; id <= 6; id++)
        does ((pxi_action){.kind = PXI_DO_STOP, .run = id});
    does ((pxi_action){.kind = PXI_DO_STOP, .run = 4});
    tell_step ("Nothing begins when the peer ends.");
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    rig.agent->ending = true;
    run (7, ONE);
}

/* ---- the stories of roots ----------------------------------------------------------------------- */

static pxi_root *submit (uint64_t number, uint64_t timeout_ns)
{
    pxi_root *root = pxi_root_new (rig.module, TWO, pxi_spec_is_traced (rig.spec));
    root->id = (pxi_job_id){ME, number};
    root->spec = pxi_bytes_acquire (rig.spec);
    root->input = bytes_of (12);
    root->timeout_ns = timeout_ns;
    rig.agent->n_submitted++;
    pxi_jobs_submit (rig.agent, pxi_root_acquire (root));
    return root;
}

static void tell_root (pxi_root *root)
{
    px_outcome outcome;
    const px_job_progress *progress = &root->progress;
    tell ("root      known=%u done=%u away=%u peers=%u redone=%u",
          (unsigned)progress->subtasks_known, (unsigned)progress->subtasks_done,
          (unsigned)progress->attempts_away, (unsigned)progress->peers_working,
          (unsigned)progress->redone);
    if (pxi_root_wait (root, 0, &outcome) == PX_OK) {
        tell (", %s, %u bytes", px_err_name (outcome.code), (unsigned)outcome.bytes_size);
        for (size_t i = 0; i < outcome.n_failures; i++)
            tell (" [%s on %s: %s]", outcome.failures[i].task, outcome.failures[i].peer,
                  outcome.failures[i].message);
    }
    tell ("\n");
}

static void run_root (uint64_t number)
{
    pxi_action action = {.kind = PXI_DO_RUN, .run = number, .job = {ME, number}, .root = true};
    action.attempt = hears (PXI_EV_SUBMIT)->event.attempt;
    does (action);
}

static void complete (uint64_t number, uint64_t blob, px_err err)
{
    does ((pxi_action){
        .kind = PXI_DO_COMPLETE, .job = {ME, number}, .root = true, .blob = blob, .err = err});
}

static void roots (void)
{
    tell_step ("A job is submitted, runs here, and tells how far it is.");
    pxi_root *root = submit (1, 0);
    run_root (1);
    says (PXI_NOTICE (PROGRESS, progress, 1, 5, 3, 0, 0));
    tell_root (root);
    says (PXI_NOTICE (PROGRESS, progress, 1, 5, 8, 0, 0));
    rig.away[rig.n_away++] = (pxi_away_look){.job = {ME, 1}, .peer = THEM};
    wait_ms (100);
    tell_root (root);
    does ((pxi_action){
        .kind = PXI_DO_COMPLETE, .subtask = id_here (1), .attempts = 3, .err = PX_ELOST});
    wait_ms (200);
    tell_root (root);
    finish (1, PXI_RESULT_OK, (pxi_outcome){PX_OK, bytes_of (3), NULL});
    complete (1, result_blob (PX_OK, 3), PX_OK);
    tell_root (root);
    tell_step ("It completes once, and its executor does not rest.");
    complete (1, result_blob (PX_EFAILED, 0), PX_OK);
    tell_root (root);
    close_job ((pxi_job_id){ME, 1});
    pxi_root_release (root);
    tell_step ("One fails, with a chain or without.");
    for (uint64_t number = 2; number <= 3; number++) {
        root = submit (number, 0);
        complete (number, number == 2 ? result_blob (PX_EFAILED, 0) : 0, PX_ECRASH);
        tell_root (root);
        pxi_root_release (root);
    }
    tell_step ("One is not finished in time.");
    root = submit (4, 250 * PXI_MS);
    wait_ms (250);
    tell_root (root);
    complete (4, 0, PX_ECANCELLED);
    tell_root (root);
    pxi_root_release (root);
    tell_step ("The peer closes.");
    root = submit (5, PXI_SECOND);
    pxi_jobs_cancel_all (rig.agent);
    tell_root (root);
    pxi_root_release (root);
    wait_ms (1000);
}

/* ---- the stories of processes ------------------------------------------------------------------- */

static void open_programs (void)
{
    rig.has_programs = true;
    rig.agent->loop->turn.epoll = epoll_create1 (0);
    ((pxi_module *)rig.module)->image = rig.agent; /* it lies in a file */
}

static void close_programs (void)
{
    rig.process_died = true;
    pxi_processes_end_all (rig.agent);
    for (int i = 0; i < 2; i++)
        pxi_processes_pass (rig.agent);
    ((pxi_module *)rig.module)->image = NULL;
}

static pxi_agent_process *process_now (void)
{
    return PXI_LIST_ENTRY (rig.agent->all_processes.previous, pxi_agent_process, in_agent);
}

/* As the agent hears it: first that it is dead, then the notice. */
static void die (uint64_t culprit, uint32_t task)
{
    pxi_agent_process *process = process_now ();
    rig.process_died = true;
    pxi_processes_event (rig.agent, &process->death, true);
    rig.process_died = false;
    says (PXI_NOTICE (DIED, died, .run = culprit, .task = task, .text = "signal 11"));
    pxi_processes_pass (rig.agent);
}

static void processes (void)
{
    open_programs ();
    tell_step ("A job runs in a process.");
    run (1, ONE);
    finish (1, PXI_RESULT_OK, (pxi_outcome){0});
    tell_step ("The process stays for a while when its job is over, and serves the next.");
    rig.agent->draining = true;
    close_job (theirs);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    wait_ms (9000);
    run (2, ONE);
    tell_step ("That one may take longer.");
    wait_ms (2000);
    finish (2, PXI_RESULT_OK, (pxi_outcome){0});
    close_job (theirs);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    tell_step ("Then it ends, and is killed if it does not.");
    wait_ms (9999);
    wait_ms (1);
    wait_ms (5000);
    rig.process_died = true;
    pxi_processes_pass (rig.agent);
    pxi_processes_pass (rig.agent);
    rig.process_died = false;
    tell_step ("The same if the job never comes for which it was started.");
    char why[PX_WHY_SIZE];
    pxi_agent_process *unused = pxi_processes_get (rig.agent, rig.module, NULL, why);
    pxi_processes_event (rig.agent, &unused->pipe, true);
    wait_ms (10000);
    rig.process_died = true;
    pxi_processes_pass (rig.agent);
    pxi_processes_pass (rig.agent);
    rig.process_died = false;
    tell_step ("One that dies while nobody needs it is forgotten.");
    run (10, ONE);
    finish (10, PXI_RESULT_OK, (pxi_outcome){0});
    close_job (theirs);
    says ((pxi_notice){.kind = PXI_NOTE_CLOSED});
    rig.process_died = true;
    pxi_processes_event (rig.agent, &process_now ()->death, true);
    rig.process_died = false;
    pxi_processes_pass (rig.agent);
    tell_step (
        "A task that does not stop is ended with its process, once nothing else runs there.");
    run (3, ONE);
    run (4, ONE);
    does ((pxi_action){.kind = PXI_DO_STOP, .run = 3});
    wait_ms (2000);
    does ((pxi_action){.kind = PXI_DO_STOP, .run = 4});
    wait_ms (2000);
    die (3, ONE);
    close_programs ();
}

static void refuse_module (void)
{
    strcpy (process_now ()->client->refused, "no such file");
    process_now ()->client->refused_err = PX_ENOMODULE;
}

static void deaths (void)
{
    open_programs ();
    tell_step ("A process dies of a task, with all that was owed.");
    run (1, ONE);
    run (2, TWO);
    says (PXI_NOTICE (ACTIVE, active, 2, 3, 2, false));
    take (1, 1);
    hand_over (1, 1, 0);
    take (2, 1);
    says (PXI_NOTICE (SURPLUS, surplus, .count = 3, .task = ONE, .n_items = 0));
    rig.now_ns += 30 * PXI_MS;
    report ();
    die (2, WIDE);
    report ();
    tell_step ("The next run gets another one.");
    run (3, ONE);
    says (PXI_NOTICE (ACTIVE, active, .runs = 1));
    tell_step ("It had no memory.");
    process_now ()->client->starved = true;
    die (0, ONE);
    tell_step ("It could not load the module.");
    run (4, ONE);
    refuse_module ();
    die (0, ONE);
    tell_step ("We have ended it.");
    run (5, ONE);
    process_now ()->client->killed = true;
    die (5, ONE);
    tell_step ("The same, of a root.");
    for (uint64_t number = 6; number <= 9; number++) {
        pxi_root *root = submit (number, 0);
        run_root (number);
        process_now ()->client->starved = number == 6;
        if (number == 7)
            refuse_module ();
        process_now ()->client->killed = number == 8;
        die (0, ONE);
        complete (number, 0, PX_ECRASH);
        pxi_root_release (root);
    }
    close_programs ();
}

/* ---- the stories of messages -------------------------------------------------------------------- */

static void receive_by (pxi_link link, pxi_message message, pxi_bytes **payloads, uint32_t n)
{
    pxi_bytes *frames[PXI_FRAMES_MAX];
    message.from = THEM;
    message.from_incarnation = 1;
    message.to = ME;
    message.to_incarnation = INCARNATION;
    frames[0] = pxi_codec_encode (&message);
    for (uint32_t i = 0; i < n; i++)
        frames[1 + i] = payloads[i];
    pxi_mail_received (rig.agent, link, frames, n + 1);
}

static void receive (pxi_message message, pxi_bytes **payloads, uint32_t n)
{
    receive_by (LINK, message, payloads, n);
}

/* Two attempts; sizes as the envelope says, and as they are. */
static void receive_inputs (size_t first_head, size_t second_head, uint32_t said, uint32_t size)
{
    pxi_attempt attempts[2] = {{.key = {1, 1}, .job = theirs, .task = 1, .size_bytes = 5},
                               {.key = {2, 1}, .job = theirs, .task = 2, .size_bytes = said}};
    pxi_bytes *heads[2];
    size_t sizes[2] = {first_head, second_head};
    for (int i = 0; i < 2; i++)
        heads[i] = sizes[i] ? pxi_bytes_acquire (rig.spec) : pxi_bytes_new (0);
    receive ((pxi_message){.kind = PXI_DISPATCH,
                           .dispatch = {.lease = 1, .attempts = attempts, .n_attempts = 2}},
             (pxi_bytes *[]){heads[0], bytes_of (5), heads[1], bytes_of (size)}, 4);
}

static void receive_result (uint32_t said, size_t size, pxi_bytes *chain, pxi_result result)
{
    const pxi_returned returned = {.key = {1, 1}, .size_bytes = said, .result = result};
    receive ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}},
             (pxi_bytes *[]){bytes_of (size), chain}, 2);
}

static void receive_shared (uint64_t wrong, bool accepted)
{
    pxi_bytes *bytes = bytes_of (20);
    pxi_message message = {.kind = PXI_SHARED, .has_bytes = accepted};
    message.shared.name = pxi_blob_shared_name (bytes);
    message.shared.name.digest[1] += wrong;
    receive (message, &bytes, accepted);
    if (!accepted)
        pxi_bytes_release (bytes);
}

static void receive_program (size_t size, bool accepted)
{
    pxi_bytes *bytes = bytes_of (size);
    pxi_message message = {
        .kind = PXI_PROGRAM, .has_bytes = accepted, .part = {.module = 1, .file_bytes = 20}};
    receive (message, &bytes, accepted);
    if (!accepted)
        pxi_bytes_release (bytes);
}

static void received (void)
{
    tell_step ("Attempts: the second may have the first one's specification.");
    receive_inputs (1, 0, 6, 6);
    receive_inputs (1, 1, 6, 6);
    tell_step ("Not the other way round, and not with another size.");
    receive_inputs (0, 1, 6, 6);
    rig.now_ns += PXI_SECOND;
    receive_inputs (1, 0, 6, 7);
    receive_inputs (1, 0, LIMIT + 1, LIMIT + 1);
    tell_step ("Results.");
    receive_result (6, 6, pxi_bytes_new (0), PXI_RESULT_OK);
    receive_result (0, 0, chain_of (PX_ETIMEOUT, "late"), PXI_RESULT_FAILED);
    for (pxi_result result = PXI_RESULT_FAILED; result <= PXI_RESULT_CANNOT; result++)
        receive_result (0, 0, pxi_bytes_new (0), result);
    receive_result (5, 6, pxi_bytes_new (0), PXI_RESULT_OK);
    receive_result (6, 6, bytes_of (PXI_CHAIN_SIZE_MAX + 1), PXI_RESULT_OK);
    tell_step ("Shared inputs.");
    receive_shared (0, true);
    receive_shared (0, false);
    receive_shared (1, true);
    tell_step ("Programs.");
    receive_program (20, true);
    receive_program (20, false);
    receive_program (0, true);
    tell_step ("Questions, and what is no message.");
    pxi_bytes *frame = pxi_codec_encode_status (PXI_STATUS_ASK, THEM, 3);
    pxi_mail_received (rig.agent, LINK, (pxi_bytes *[]){frame, bytes_of (1)}, 2);
    frame = pxi_codec_encode_status (PXI_TRACE, THEM, 0);
    pxi_mail_received (rig.agent, LINK, (pxi_bytes *[]){frame, bytes_of (1)}, 2);
    frame = bytes_of (9);
    rig.now_ns += PXI_SECOND;
    pxi_mail_received (rig.agent, LINK, &frame, 1);
    tell_step ("What was sent before may arrive later.");
    rig.sending_since_ns = 7 * PXI_SECOND;
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    rig.sending_since_ns = PXI_MS;
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    tell_step ("Bytes that are arriving.");
    pxi_mail_arriving (rig.agent, LINK);
    pxi_mail_arriving (rig.agent, LINK + 1);
    tell_step ("A large message may still use the former link of a peer that has another one.");
    receive_by (LINK + 1, (pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    pxi_mail_arriving (rig.agent, LINK);
    pxi_mail_arriving (rig.agent, LINK + 1);
}

static uint64_t receiver = THEM;

static void send (pxi_message message, uint64_t incarnation)
{
    message.from = ME;
    message.from_incarnation = INCARNATION;
    message.to = receiver;
    message.to_incarnation = incarnation;
    does ((pxi_action){.kind = PXI_DO_SEND, .message = message});
}

static void sent (void)
{
    pxi_bytes *spec = bytes_of (25);
    uint64_t blobs[3], results[2] = {result_blob (PX_OK, 3), result_blob (PX_EFAILED, 0)};
    for (uint32_t i = 0; i < 3; i++) {
        pxi_bytes *head = pxi_bytes_acquire (i < 2 ? rig.spec : spec);
        blobs[i] = pxi_blobs_put (&rig.agent->blobs,
                                  (pxi_blob){.first = head, .second = bytes_of (6 + i)});
    }
    tell_step ("A specification goes once with attempts in a row that have it.");
    pxi_attempt attempts[3];
    for (uint32_t i = 0; i < 3; i++)
        attempts[i] =
            (pxi_attempt){.key = {i + 1, 1}, .job = theirs, .size_bytes = 6 + i, .blob = blobs[i]};
    send ((pxi_message){.kind = PXI_DISPATCH,
                        .dispatch = {.lease = 1, .attempts = attempts, .n_attempts = 3}},
          1);
    tell_step ("Results go with value and chain.");
    const pxi_returned returned[2] = {{.key = {1, 1}, .size_bytes = 3, .blob = results[0]},
                                      {.key = {2, 1}, .result = 1, .blob = results[1]}};
    send ((pxi_message){.kind = PXI_RESULT, .result = {.results = returned, .n_results = 2}}, 1);
    tell_step ("A shared input goes where there is one.");
    for (int accepted = 0; accepted <= 1; accepted++)
        send ((pxi_message){.kind = PXI_SHARED,
                            .has_bytes = accepted,
                            .blob = blobs[0],
                            .shared.name = {{1, 2}, 6}},
              1);
    tell_step ("The file of a program goes where it is wanted.");
    pxi_kept *file = &((pxi_module *)rig.module)->file, former = *file;
    file->fd = memfd_create ("program", MFD_CLOEXEC);
    cr_assert (file->fd >= 0 && ftruncate (file->fd, PXI_PART_BYTES + 6) == 0);
    for (int accepted = 0; accepted <= 1; accepted++)
        send ((pxi_message){.kind = PXI_PROGRAM,
                            .has_bytes = accepted,
                            .part = {.module = rig.module->key, .offset = PXI_PART_BYTES}},
              1);
    close (file->fd);
    *file = former;
    tell_step ("Large ones are not sent on when they are cancelled.");
    for (uint32_t i = 0; i < 3; i++) {
        rig.large = 70 + i;
        send ((pxi_message){.kind = PXI_DISPATCH,
                            .dispatch = {.lease = 1, .attempts = &attempts[i], .n_attempts = 1}},
              1);
    }
    rig.large = 0;
    for (uint32_t i = 0; i < 3; i++)
        send ((pxi_message){.kind = PXI_CANCEL, .cancel = {.keys = &attempts[i].key, .n_keys = 1}},
              1);
    for (uint32_t i = 0; i < 3; i++)
        forget (blobs[i]);
    forget (results[0]);
    forget (results[1]);
    pxi_bytes_release (spec);
}

static void answered (px_err refused, uint64_t peer, uint16_t port)
{
    does ((pxi_action){.kind = refused ? PXI_DO_REFUSED : PXI_DO_JOINED,
                       .err = refused,
                       .peer = peer,
                       .address = {.kind = 4, .port = port, .ip = {127, 0, 0, 1}}});
}

static void joining (void)
{
    tell_step ("An address is asked again until it answers, ever more seldom.");
    cr_assert_eq (pxi_contacts_add (rig.agent, "tcp://127.0.0.1:5", 0, NULL), PX_OK);
    for (int i = 0; i < 3; i++) /* after reloads, too */
        cr_assert_eq (pxi_contacts_add (rig.agent, "tcp://127.0.0.1:6", 0, NULL), PX_OK);
    wait_ms (20000);
    answered (PX_OK, THEM, 5);
    answered (PX_OK, THEM, 5);
    answered (PX_ESELF, 0, 6);
    answered (PX_EDUPLICATE, 0, 7);
    tell_step ("A peer that does not answer any more is asked again; this peer itself is not.");
    wait_ms (20000);
    tell_step ("It leaves.");
    rig.agent->draining = true;
    does ((pxi_action){.kind = PXI_DO_DRAINED});
    wait_ms (20000);
    pxi_contacts_fini (rig.agent);
}

/* The core's view has changed. */
static void see (bool silent, bool left)
{
    pxi_peer_look *look = &rig.peers[0];
    rig.n_peers = 1;
    *look = (pxi_peer_look){.unresponsive = silent, .left = left};
    look->record = (pxi_peer_record){.id = THEM, .name = "them", .slots = 4};
    look->record.address = (pxi_address){.kind = 4, .port = 5, .ip = {127, 0, 0, 1}};
    does ((pxi_action){.kind = PXI_DO_VIEW, .count = !silent && !left});
}

static void log_nothing (void *context, px_log_level level, const char *scope, const char *text)
{
}

static void around (void)
{
    rig.agent->log = (pxi_log_sink){.fn = log_nothing, .level = PX_LOG_DEBUG};
    tell_step ("A peer answers, is silent, answers again and leaves; each is told once.");
    for (int i = 0; i < 7; i++)
        see (i == 2 || i == 3 || i == 6, i == 6);
    tell_step ("A contact that answers is not asked again.");
    see (false, false);
    cr_assert_eq (pxi_contacts_add (rig.agent, "tcp://127.0.0.1:5", 0, NULL), PX_OK);
    answered (PX_OK, THEM, 5);
    wait_ms (25000);
    tell_step ("Until it is silent.");
    see (true, false);
    wait_ms (10000);
    pxi_contacts_fini (rig.agent);
    tell_step ("The host's owner says \"not now\" with a file, and takes it away.");
    rig.agent->config.busy_file = "/nonexistent/busy";
    pxi_host_begin (rig.agent);
    wait_ms (1500);
    rig.agent->config.busy_file = "/";
    rig.agent->log.fn = NULL;
    wait_ms (2000);
    rig.agent->config.busy_file = "/nonexistent/busy";
    wait_ms (1000);
    rig.agent->config.busy_file = NULL; /* the agent would free it */
}

/* ---- traces ------------------------------------------------------------------------------------- */

static pxi_attempt attempt_of (uint64_t subtask, uint32_t number)
{
    return (pxi_attempt){.key = {subtask, number}, .job = theirs, .task = 2};
}

static void probe (uint64_t id, uint64_t subtask)
{
    const pxi_attempt attempt = attempt_of (subtask, 1);
    send ((pxi_message){.kind = PXI_PROBE,
                        .probe = {.id = id,
                                  .job = theirs,
                                  .n_slots = 1,
                                  .attempts = &attempt,
                                  .n_attempts = 1}},
          1);
}

static void flush_records (uint64_t run)
{
    rig.now_ns += run;
    finish (run, PXI_RESULT_OK, (pxi_outcome){0});
    const pxi_returned returned = {.key = {run, 1}};
    send ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}}, 1);
}

/* Records of THEM: they ran a subtask of ours, and one of theirs ran at OTHER. */
static void receive_records (pxi_job_id job)
{
    static pxi_trace_batch batch;
    batch = (pxi_trace_batch){.job = job, .n_left_out = 4, .n = 2};
    batch.records[0] = (pxi_traced){.master = ME,
                                    .worker = THEM,
                                    .key = {51, 1},
                                    .begin_ns = 100,
                                    .end_ns = 300,
                                    .worker_name = "them"};
    batch.records[1] = (pxi_traced){.master = THEM,
                                    .worker = OTHER,
                                    .key = {1, 1},
                                    .begin_ns = 150,
                                    .end_ns = 250,
                                    .task = 2,
                                    .sent = true,
                                    .worker_name = "other"};
    pxi_bytes *frame = pxi_codec_encode_status (PXI_TRACE, THEM, 0);
    pxi_mail_received (rig.agent, LINK, (pxi_bytes *[]){frame, pxi_trace_encode (&batch)}, 2);
}

static void traced (void)
{
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    tell_step ("A run leaves a record, which goes before its result.");
    run (1, ONE);
    run (2, ONE);
    run (3, ONE);
    flush_records (1);
    tell_step ("What nobody took up was no attempt; what was taken up and given up was one.");
    probe (1, 31);
    probe (2, 32);
    rig.now_ns += 7;
    receive (
        (pxi_message){
            .kind = PXI_OFFER,
            .offer = {.probe = 2, .job = theirs, .has_started = true, .lease_ns = PXI_SECOND}},
        NULL, 0);
    pxi_tracing_settle (rig.agent, 31, 0);
    pxi_tracing_settle (rig.agent, 32, 1);
    tell_step ("One that was busy is no worker of the attempt, who is asked next is.");
    probe (3, 33);
    rig.now_ns += 7;
    receiver = OTHER;
    probe (4, 33);
    receiver = THEM;
    pxi_tracing_settle (rig.agent, 33, 1);
    const pxi_attempt again = attempt_of (34, 1);
    for (receiver = OTHER; receiver; receiver = receiver == OTHER ? THEM : 0)
        send ((pxi_message){.kind = PXI_DISPATCH,
                            .dispatch = {.lease = 1, .attempts = &again, .n_attempts = 1}},
              1);
    receiver = THEM;
    pxi_tracing_settle (rig.agent, 34, 1);
    flush_records (2);
    tell_step ("A probe times out, and is accepted late: only the attempt that ran has records.");
    const pxi_attempt late[2] = {attempt_of (51, 1), attempt_of (36, 1)};
    send (
        (pxi_message){
            .kind = PXI_PROBE,
            .probe = {.id = 5, .job = theirs, .n_slots = 1, .attempts = late, .n_attempts = 2}},
        1);
    pxi_tracing_settle (rig.agent, 51, 1);
    send ((pxi_message){.kind = PXI_CANCEL, .cancel = {.keys = &late[1].key, .n_keys = 1}}, 1);
    receive (
        (pxi_message){
            .kind = PXI_OFFER,
            .offer = {.probe = 5, .job = theirs, .has_started = true, .lease_ns = PXI_SECOND}},
        NULL, 0);
    receive_records (theirs);
    tell_step ("One is answered, one cancelled; one is still away when the job closes.");
    pxi_attempt attempts[3];
    for (uint32_t i = 0; i < 3; i++)
        attempts[i] = attempt_of (41 + i, 1);
    send ((pxi_message){.kind = PXI_DISPATCH,
                        .dispatch = {.lease = 1, .attempts = attempts, .n_attempts = 3}},
          1);
    const pxi_returned returned = {.key = {41, 1}, .result = PXI_RESULT_CRASHED};
    receive ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}},
             (pxi_bytes *[]){pxi_bytes_new (0), pxi_bytes_new (0)}, 2);
    send ((pxi_message){.kind = PXI_CANCEL, .cancel = {.keys = &attempts[1].key, .n_keys = 1}}, 1);
    does ((pxi_action){.kind = PXI_DO_STOP, .run = 3});
    finish (3, PXI_RESULT_FAILED, (pxi_outcome){PX_ECANCELLED, NULL, NULL});
    close_job (theirs);
    tell_step ("Records that arrive after the job has closed go to its origin.");
    receive_records (theirs);
}

static void tell_trace (pxi_root *root)
{
    char path[64], text[8192] = "";
    int fd = memfd_create ("trace", 0);
    snprintf (path, sizeof path, "/proc/self/fd/%d", fd);
    cr_assert_eq (pxi_root_trace_write (root, path), PX_OK);
    cr_assert_gt (pread (fd, text, sizeof text - 1, 0), 0);
    close (fd);
    tell ("%s\n", text);
}

static void traced_root (void)
{
    const pxi_job_id id = {ME, 1};
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    tell_step ("The peer of a traced root keeps the records of all.");
    pxi_root *root = submit (1, 0);
    run_root (1);
    pxi_attempt attempts[2] = {attempt_of (51, 1), attempt_of (52, 1)};
    attempts[0].job = attempts[1].job = id;
    send ((pxi_message){.kind = PXI_DISPATCH,
                        .dispatch = {.lease = 1, .attempts = attempts, .n_attempts = 2}},
          1);
    rig.now_ns += 5000;
    receive_records (id);
    const pxi_returned returned = {.key = {51, 1}};
    receive ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}},
             (pxi_bytes *[]){pxi_bytes_new (0), pxi_bytes_new (0)}, 2);
    rig.now_ns += 5000;
    finish (1, PXI_RESULT_OK, (pxi_outcome){0});
    complete (1, result_blob (PX_OK, 3), PX_OK);
    close_job (id);
    tell_step ("What comes late is added; what is of no job here is not.");
    receive_records (id);
    receive_records ((pxi_job_id){ME, 2});
    tell_trace (root);
    pxi_root_release (root);
}

/* ---- what tasks print --------------------------------------------------------------------------- */

/* A worker passes on what it has, of a task or not, after so many peers. */
static void receive_text (pxi_job_id job, const char *task, const char *text, uint32_t n_hops)
{
    static pxi_output_batch batch;
    batch = (pxi_output_batch){.job = job, .n_hops = n_hops, .n = 1};
    batch.pieces[0] =
        (pxi_output){.peer = "other", .stream = 2, .text = text, .size = strlen (text)};
    strcpy (batch.pieces[0].task, task);
    pxi_bytes *frame = pxi_codec_encode_status (PXI_OUTPUT, OTHER, 0);
    pxi_mail_received (rig.agent, LINK + 1, (pxi_bytes *[]){frame, pxi_output_encode (&batch)}, 2);
}

static void tell_output (void *context, const px_output *output)
{
    tell ("root      prints \"%.*s\" of %s on %s", (int)output->text_size, output->text,
          output->task, output->peer);
    tell_number ("left_out", output->left_out);
    tell ("\n");
}

static void printed (void)
{
    const pxi_returned returned = {.key = {1, 1}};
    px_outcome outcome;
    char text[20001] = "";
    rig.agent->log = (pxi_log_sink){.fn = log_nothing, .level = PX_LOG_NOTICE};
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    tell_step ("Text waits a moment for more, and goes to the master.");
    run (1, ONE);
    receive_text (theirs, "port.one", "one\n", 0);
    receive_text (theirs, "port.one", "two\n", 3);
    receive_text (theirs, "", "three", 1);
    wait_ms (100);
    wait_ms (100);
    tell_step ("It leaves before a result.");
    receive_text (theirs, "", "four\n", 0);
    finish (1, PXI_RESULT_OK, (pxi_outcome){0});
    send ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}}, 1);
    tell_step ("While the master reads nothing it is kept, but no result waits for it.");
    rig.n_waiting = 64;
    receive_text (theirs, "", "four and a half\n", 0);
    wait_ms (200);
    send ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}}, 1);
    rig.n_waiting = 0;
    tell_step ("A peer of many sends little: its share of a second, and then as time passes.");
    memset (text, 'x', sizeof text - 1);
    rig.agent->n_peers = 5000;
    for (int i = 0; i < 6; i++)
        receive_text (theirs, "", text, 0);
    wait_ms (500);
    for (int i = 0; i < 3; i++)
        receive_text (theirs, "", text, 0);
    wait_ms (100);
    tell_step ("It does not travel for ever.");
    receive_text (theirs, "", "five\n", PXI_OUTPUT_HOPS_MAX);
    tell_step ("What is left goes when the job does.");
    receive_text (theirs, "", "seven\n", 0);
    close_job (theirs);
    receive_text (theirs, "", "eight\n", 0);
    tell_step ("A root hands it to the application, or to the log.");
    for (uint64_t number = 1; number <= 2; number++) {
        pxi_root *root = submit (number, 0);
        root->output = number == 1 ? tell_output : NULL;
        root->output_left = 5;
        receive_text (root->id, "port.two", "nine\n", 0);
        receive_text (root->id, "port.two", "ten\n", 0);
        pxi_root_wait (root, 0, &outcome);
        complete (number, result_blob (PX_OK, 3), PX_OK);
        close_job (root->id);
        pxi_root_release (root);
    }
}

/* The loop gets no event for the output, as if the task had printed just after epoll_wait () returned. */
static void overtaken (void)
{
    static _Alignas(64) char page[PXI_SHARED_PAGE_SIZE];
    int output[2];
    open_programs ();
    receive ((pxi_message){.kind = PXI_LEAVE}, NULL, 0);
    run (1, ONE);
    run (2, ONE);
    pxi_process *client = process_now ()->client;
    cr_assert_eq (pipe2 (output, O_NONBLOCK), 0);
    client->page = (void *)page;
    client->is_heard = true;
    client->printed[0] = output[0];
    client->printed[1] = -1;
    cr_assert (pxi_lines_begin (rig.agent, process_now ()));
    for (uint64_t id = 1; id <= 2; id++) {
        tell_step ("A result is read before the task's last output. The output is sent first.");
        dprintf (output[1], "last line of run %d\n", (int)id);
        client->pipe.channel.n_reads++;
        finish (id, PXI_RESULT_OK, (pxi_outcome){0});
        const pxi_returned returned = {.key = {id, 1}};
        send ((pxi_message){.kind = PXI_RESULT, .result = {.results = &returned, .n_results = 1}},
              1);
    }
    close (output[1]);
    die (0, ONE);
    close_programs ();
}

/* ---- all of them -------------------------------------------------------------------------------- */

typedef struct story {
    const char *name;
    void (*happens) (void);
    bool traced;
} story;

static const story stories[] = {
    {"run", a_run, false},           {"resting", resting, false},
    {"subtasks", subtasks, false},   {"cannot-run", cannot_run, false},
    {"roots", roots, false},         {"processes", processes, false},
    {"deaths", deaths, false},       {"received", received, false},
    {"sent", sent, false},           {"joining", joining, false},
    {"around", around, false},       {"traced-root", traced_root, true},
    {"traced", traced, true},        {"printed", printed, false},
    {"overtaken", overtaken, false},
};

Test (agent_port, each_story_is_told_as_it_was_written_down)
{
    for (size_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        rig_open (stories[i].traced);
        stories[i].happens ();
        tell_step ("The end.");
        rig_forget_all ();
        told_check (TEST_STORIES, stories[i].name);
        rig_close ();
    }
}
