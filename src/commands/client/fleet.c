#include "commands/client/fleet.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <peerexec/peerexec.h>

#include "agent/spec.h"
#include "api/joining.h"
#include "base/capacity.h"
#include "base/clock.h"
#include "base/delay.h"
#include "base/error.h"
#include "base/number.h"
#include "base/print.h"
#include "commands/client/wakeup.h"
#include "commands/policy/causes.h"
#include "commands/policy/describe.h"
#include "commands/protocol/detached.h"
#include "commands/protocol/modes.h"
#include "commands/policy/modes.h"
#include "commands/protocol/outputs.h"
#include "cli/attached.h"
#include "cli/cluster.h"
#include "cli/executor.h"
#include "cli/local.h"
#include "cli/output.h"
#include "core/need.h"
#include "store/cluster.h"
#include "store/unread.h"
#include "net/diagnosis.h"
#include "wire/text.h"

enum {
    EXIT_OTHER = 255,
    OTHERS_MAX = 1024,
    LANES_MAX = 96,
    HOMES_MAX = 64,   /* so that lanes are left for reruns */
    LANES_KEPT = 8,   /* beyond which unused ones are closed, with their workers */
    PIECES_AHEAD = 2, /* for each slot, beyond which a piece waits for more requests */
    HEARTBEATS_MAX = 1 << 16,
    COPIES = 2,           /* of a detached job */
    OUTPUT_MAX = 1 << 30, /* bytes, of one command */
};
#define FIRST_NS UINT64_C (3000000000) /* for another peer to be heard of; */
#define OWN_NS UINT64_C (10000000000)  /* for those that this process has started */
#define GROW_NS UINT64_C (100000000)   /* for a piece to get further requests */

/* An end that fleet_take () has not returned yet. */
struct heard {
    fleet_end end;
    struct heard *next;
    bool is_staged; /* coordinator_stage () has seen it */
};

/* A job, and the threads that hear its root. */
typedef struct lane {
    fleet *in;
    px_job *job; /* NULL = the lane is free */
    fleet_terms terms;
    uint64_t n_sent, n_ended; /* pieces; the latter only of persistent workers */
    pthread_t thread;
    bool has_thread;
    bool has_state;  /* its workers may keep values or suspended tasks */
    bool is_refused; /* fleet_take () has returned its end */
    atomic_bool is_over;
} lane;

struct fleet {
    fleet_plan plan;
    struct local_cluster local;
    px_peer *submitter;       /* it has the jobs */
    px_peer *local_peer;      /* it has the slots of this host; NULL = none */
    coordinator *coordinator; /* NULL = none */
    text input;               /* of each root */
    lane lanes[LANES_MAX];
    int n_lanes; /* that were ever used */
    /* With --not-here, a local peer of this name is opened only for DRIVER_LOCAL; "" = there is no such case. */
    char reserve[PX_NAME_SIZE_MAX + 1];
    px_peer_other others[OTHERS_MAX];
    size_t n_others;
    atomic_bool has_changed;
    atomic_bool has_announced; /* that a host runs commands in place */
    uint64_t flush_ns;         /* when `waiting` leaves at the latest; 0 = not decided */
    text waiting;              /* requests that leave together, */
    lane *waiting_for;         /* in this lane */
    uint32_t n_waiting, batch;
    uint64_t n_begun;
    command_orders orders;
    uint32_t n_slots;  /* at the last fleet_look () */
    text collected;    /* pieces of a detached job */
    watch_t watch;     /* of its submission */
    bool is_over;      /* the first job has ended, and all that it has told was returned */
    bool is_cancelled; /* by fleet_cancel () */
    bool has_tickets;  /* the coordinator decides which results count, or receives large outputs */
    bool has_roots;    /* a result has come from a virtual root */
    pthread_mutex_t lock; /* protects what follows */
    struct heard *first, *last;
    text heartbeats;
    system_news news;
};

#define EACH_LANE(at, of)                                                                          \
    for (lane *at = (of)->lanes; at < (of)->lanes + (of)->n_lanes; at++)                           \
        if (at->job)

/* Nothing can be done about it: an output must not be missing. */
_Noreturn static void fail (const char *what)
{
    output_complain (what, strerror (errno));
    exit (EXIT_OTHER);
}

/* ---- peers ------------------------------------------------------------------------------------ */

bool fleet_is_alone (const fleet_plan *plan)
{
    return cluster_is_none (plan->cluster, plan->join || plan->n_local || plan->key);
}

/* An error in the file is reported when the peers open. */
void fleet_read_cluster (fleet_plan *plan)
{
    char path[PATH_MAX];
    pxi_cluster file = {0};
    const char *name = cluster_choose (plan->cluster, plan->join || plan->n_local || plan->key);
    if (name && pxi_cluster_find (*name ? name : NULL, path) &&
        pxi_cluster_read (path, &file, NULL) == PX_OK) {
        plan->is_managed = file.is_managed;
        plan->has_only_listed = file.is_managed && file.not_here;
        plan->is_left_out = file.not_here;
        plan->not_here |= file.not_here;
        plan->local_slots = file.local_slots;
        plan->tunes = file.tunes;
    }
    pxi_cluster_fini (&file);
}

/* Both peers of this process. */
static px_peer *open_peer (px_peer_options *options, const fleet_plan *plan, const char *module)
{
    char why[PX_WHY_SIZE] = "";
    const char *modules[] = {module, NULL};
    px_peer *peer = NULL;
    options->key = plan->key;
    options->transport = plan->transport;
    options->listen = pxi_joining_listen (plan->key, plan->join);
    options->modules = modules;
    options->result_size_max = OUTPUT_MAX;
    options->guest = 1;
    if (px_peer_open (options, &peer, why) != PX_OK)
        output_complain (plan->join ? "cannot join the cluster" : "cannot start", why);
    return peer;
}

/* Notice changes of the view, and say that a peer is slow, or that nobody of the cluster file answers. */
static void take_log (void *context, px_log_level level, const char *scope, const char *line)
{
    fleet *of = context;
    const fleet_plan *plan = &of->plan;
    if (!strcmp (scope, "view")) {
        of->has_changed = true;
        wakeup_ring (NULL);
    }
    if (level == PX_LOG_WARNING && (!strcmp (scope, "journal") || !strcmp (scope, PXI_SLOW_SCOPE)))
        output_tell ("peer-run: %s\n", line);
    if (!strcmp (scope, PXI_UNREAD_SCOPE))
        output_tell ("peer-run: warning: %s\n", line);
    if (!strcmp (scope, PXI_ALONE_SCOPE))
        output_tell ("peer-run: %s%s\n",
                     plan->not_here ? "" : "commands run locally until a peer answers: ", line);
}

/* People find a run among others by the name of its program. */
static void name_submitter (const fleet_plan *plan, char name[PX_NAME_SIZE_MAX + 1])
{
    char program[PX_JOB_NAME_SIZE];
    describe_name (program, (char *const *)(uintptr_t)plan->words, plan->head.n_words);
    int size = 0;
    while (isascii (program[size]) && (isalnum (program[size]) || program[size] == '_'))
        size++;
    pxi_format (name, PX_NAME_SIZE_MAX + 1, COMMAND_SUBMITTER "%d%s%.*s", (int)getpid (),
                size ? "-" : "", size, program);
}

/* Peers that the user has started for this run, or names by addresses of loopback, may stand in for other hosts. */
static bool has_stand_ins (const fleet_plan *plan)
{
    bool stand_in = plan->n_local || plan->join;
    for (const char *const *address = plan->join; address && *address; address++) {
        const char *host = strstr (*address, "://") ? strstr (*address, "://") + 3 : *address;
        stand_in = stand_in && (!strncmp (host, "127.", 4) || !strncmp (host, "localhost", 9) ||
                                !strncmp (host, "[::1]", 5) || !strncmp (*address, "ipc:", 4));
    }
    return stand_in;
}

static bool has_live_files (const fleet_plan *plan)
{
    return plan->place->live && *plan->place->live;
}

/* With --spool, the packets name the files that a task needs. */
static uint32_t modes_of (const fleet_plan *plan, bool has_spool)
{
    if (plan->lends)
        return MODES_ROOT;
    return modes_allow ((mode_options){.copies = plan->copies,
                                       .is_bound = plan->not_here || plan->need ||
                                                   plan->head.is_detached || has_spool,
                                       .is_managed = plan->is_managed,
                                       .has_live = has_live_files (plan)});
}

/* Open the peer that submits the job. The need of the job names this peer, which keeps the commands away from it. */
static bool open_submitter (fleet *of, const fleet_plan *plan, const char *module)
{
    char name[32];
    const char *local[] = {of->local.n ? of->local.peers[0].address : NULL, NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    name_submitter (plan, name);
    options.name = name;
    options.join = of->local.n ? local : plan->join;
    options.cluster = cluster_choose (plan->cluster, options.join || plan->key);
    if (options.cluster && !options.cluster[0] && fleet_is_alone (plan))
        cluster_warn ("peer-run", "");
    options.slots = 1;
    options.log = take_log;
    options.log_context = of;
    options.log_level = PX_LOG_INFO;
    /* A host gives back a command while it is over a limit. As the result of a speculative attempt, that would end the
     * first one. */
    const command_limits *limits = &plan->head.limits;
    options.speculation = !fleet_is_alone (plan) && !limits->memory && !limits->load &&
                          !limits->load_percent && !has_live_files (plan) && !plan->has_numbers;
    options.busy_file = "/"; /* always there: commands of others would keep the root waiting */
    of->submitter = open_peer (&options, plan, module);
    return of->submitter != NULL;
}

/* As for other hosts, a number in the host list overrides -j. */
static uint32_t local_slots (const fleet_plan *plan)
{
    return plan->local_slots ? plan->local_slots : plan->slots;
}

static bool open_local (fleet *of, const fleet_plan *plan, const char *module, const char *executor)
{
    const char *join[] = {px_peer_address (of->submitter), NULL};
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.join = join;
    options.guest_of = px_peer_name (of->submitter);
    options.cluster = cluster_choose (plan->cluster, plan->join || plan->n_local || plan->key);
    options.slots = local_slots (plan);
    options.executor = executor;
    options.name = *of->reserve ? of->reserve : NULL;
    of->local_peer = open_peer (&options, plan, module);
    return of->local_peer != NULL;
}

void fleet_look (fleet *of)
{
    of->has_changed = false;
    size_t n = px_peer_others (of->submitter, of->others, OTHERS_MAX);
    uint64_t detect_ns = 0;
    of->n_others = 0;
    for (size_t i = 0; i < n && i < OTHERS_MAX; i++) {
        detect_ns = pxi_max (detect_ns, of->others[i].detect_ns);
        if (!*of->reserve || strcmp (of->others[i].name, of->reserve))
            of->others[of->n_others++] = of->others[i];
    }
    of->n_slots = fleet_slots (of, 1);
    coordinator_set_excess (of->coordinator, pxi_above (detect_ns, PXI_DETECT_NS));
}

bool fleet_has_changed (const fleet *of)
{
    return of->has_changed;
}

static bool knows_other_host (fleet *of)
{
    fleet_look (of);
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && others[n - 1].same_host)
        n--;
    return n > 0;
}

/* The slots of this process are those of this host, so its peerd runs no commands, unless only that may match --need. 
 * Stand-ins count as long as there are no other hosts. */
static bool spares_host (fleet *of, const fleet_plan *plan)
{
    return !plan->has_only_listed && (plan->not_here || (of->local_peer && !plan->need)) &&
           (!has_stand_ins (plan) || knows_other_host (of));
}

static bool open_peers (fleet *of, const fleet_plan *plan)
{
    char executor[PATH_MAX], module[PATH_MAX];
    if (!executor_find (executor) || !module_find (COMMAND_MODULE, module))
        return output_complain (COMMAND_MODULE,
                                "this part of peerexec is missing: install peerexec again");
    bool has_slots = !plan->not_here && !plan->head.is_detached;
    const char *modules[] = {module, NULL};
    const struct local_plan local = {.n = (uint32_t)plan->n_local,
                                     .modules = modules,
                                     .key = plan->key,
                                     .transport = plan->transport};
    if ((local.n && !local_start (&of->local, &local)) || !open_submitter (of, plan, module) ||
        (has_slots && !open_local (of, plan, module, executor)))
        return false;
    uint32_t n_wanted = of->local.n + has_slots;
    if (!n_wanted && fleet_is_alone (plan))
        return output_complain (plan->head.is_detached ? "--detach" : "--not-here",
                                "there is no other host: name one with --join, or create a cluster "
                                "with 'peerd --new-cluster'");
    if ((!n_wanted && plan->is_managed) ||
        px_peer_wait (of->submitter, n_wanted ? n_wanted : 1,
                      px_deadline_ns (n_wanted ? OWN_NS : FIRST_NS)) == PX_OK)
        return true;
    return output_complain (
        "hosts", n_wanted ? "the peers that peer-run started on this host cannot connect to each "
                            "other; check that no firewall blocks local connections"
                          : "no other peer answers; check that peerd runs on the other hosts, and "
                            "that no firewall blocks its port");
}

static bool open_reserve (fleet *of)
{
    char executor[PATH_MAX], module[PATH_MAX];
    if (!executor_find (executor) || !module_find (COMMAND_MODULE, module) ||
        !open_local (of, &of->plan, module, executor))
        return false;
    px_peer_wait (of->local_peer, 1, px_deadline_ns (OWN_NS));
    return true;
}

/* ---- the jobs --------------------------------------------------------------------------------- */

/* The constraint that --memory adds comes after any that the user has typed. */
static system_difference choose_difference (const fleet *of, const fleet_plan *plan)
{
    const bool has_typed_need = plan->need && (!plan->head.memory || strchr (plan->need, ' '));
    if (has_typed_need || plan->head.same_programs)
        return DIFFERENCE_IGNORED;
    return of->local_peer && plan->head.memory <= pxi_capacity_memory_bytes ()
               ? DIFFERENCE_BORROWS
               : DIFFERENCE_REPORTED;
}

static void make_input (fleet *of)
{
    const fleet_plan *plan = &of->plan;
    command_plan head = plan->head;
    head.spares_host = spares_host (of, plan);
    head.has_coordinator = of->coordinator && plan->exports;
    head.modes = modes_of (plan, plan->place->spool && *plan->place->spool);
    head.has_fallback = of->local_peer && !head.once && !head.isolates;
    head.has_need = plan->need != NULL;
    head.system = !head.has_coordinator   ? SYSTEM_UNOBSERVED
                  : plan->place->software ? SYSTEM_WARNS
                  : plan->lends           ? SYSTEM_BORROWED
                                          : SYSTEM_RESTARTS;
    head.if_different = choose_difference (of, plan);
    struct utsname own = {0};
    uname (&own);
    pxi_format (head.machine, sizeof head.machine, "%s", own.machine);
    snprintf (head.own_peer, sizeof head.own_peer, "%s",
              of->local_peer ? px_peer_name (of->local_peer) : "");
    if (getrandom (&head.nonce, sizeof head.nonce, GRND_NONBLOCK) != sizeof head.nonce)
        head.nonce = pxi_clock_unix_ns ();
    head.run = head.nonce;
    of->plan.head = head;
    text_add (&of->input, (const char *)&head, sizeof head);
    for (size_t i = 0; i < head.n_words; i++)
        text_push (&of->input, plan->words[i]);
    place_add (&of->input, plan->place);
}

static px_err submit (lane *to, px_job_options *options, const text *input, char *why)
{
    char need[3 * PXI_NEED_SIZE], name[PX_JOB_NAME_SIZE];
    pxi_printer needs = {need, sizeof need, 0};
    const fleet_plan *plan = &to->in->plan;
    px_point_number numbers[2] = {{PXI_SPEC_REST, PXI_SPEC_REST_ALWAYS}};
    size_t n = plan->head.server != COMMAND_ENDS;
    if (options->n_numbers)
        numbers[n++] = options->numbers[0];
    pxi_print (&needs, "name!=%s %s", px_peer_name (to->in->submitter), to->terms.need);
    if (to->terms.is_local || to->terms.is_isolated)
        pxi_print (&needs, " name=%s", px_peer_name (to->in->local_peer));
    else if (*to->in->reserve)
        pxi_print (&needs, " name!=%s", to->in->reserve);
    describe_name (name, (char *const *)(uintptr_t)plan->words, plan->head.n_words);
    px_job_options all = *options;
    all.name = name;
    terms_apply (&plan->terms, &all);
    all.priority = to->terms.priority;
    all.part_of = to->in->lanes[0].job;
    all.need = need;
    all.numbers = numbers;
    all.n_numbers = n;
    all.question_context = to->in->coordinator;
    all.why = why;
    return input->failed
               ? PX_ENOMEM
               : px_job_submit (to->in->submitter, all.talks ? COMMAND_TASK : COMMAND_DETACHED_TASK,
                                input->bytes, input->size, &all, &to->job);
}

/* Return how many of the `n` other peers a job has spared because they are on this host. */
static size_t count_spared (px_job *job, size_t *n)
{
    enum { LOOKED_MAX = 32 };
    px_bystander all[LOOKED_MAX];
    size_t n_spared = 0;
    *n = px_job_bystanders (job, all, LOOKED_MAX);
    for (size_t i = 0; i < *n && i < LOOKED_MAX; i++)
        n_spared += causes_read (all[i].why, NULL) == CAUSE_SAME_HOST;
    return n_spared;
}

void fleet_explain (const fleet *of, int index, char *why, size_t size)
{
    px_outcome outcome = {0};
    char details[4096] = "";
    px_job *job = of->lanes[index].job;
    const char *need = of->lanes[index].terms.need;
    const bool is_typed = of->plan.need && !of->plan.head.memory && !strcmp (need, of->plan.need);
    px_job_wait (job, 0, &outcome);
    size_t n_peers;
    const size_t n_spared = count_spared (job, &n_peers);
    if (outcome.code == PX_ENOBODY && of->plan.not_here && n_spared && n_spared == n_peers) {
        pxi_format (why, size, "%s, and no other host is reachable; start peerd on another host%s",
                    of->plan.is_left_out ? "the cluster file or -S excludes this host"
                                         : "--not-here was given",
                    of->plan.is_left_out ? "" : ", or remove --not-here");
    } else if (outcome.code == PX_ENOBODY) {
        /* The job's own constraint has words that the user did not type, so it is not quoted. */
        if (!px_job_bystanders_print (job, details, sizeof details) && outcome.n_failures &&
            !strstr (outcome.failures[0].message, "--need '"))
            pxi_format (details, sizeof details, "%s", outcome.failures[0].message);
        char *option = is_typed ? NULL : strstr (details, " --need");
        if (option)
            memmove (option, option + strlen (" --need"), strlen (option + strlen (" --need")) + 1);
        pxi_format (
            why, size, "no reachable host can run the commands%s%s%s%s%s",
            !*need     ? ""
            : is_typed ? " with --need "
                       : " with the constraint ",
            need, *details ? ": " : "", details,
            of->plan.not_here && n_spared ? "; with --not-here, no peer on this host is used" : "");
    } else {
        px_outcome_print (&outcome, details, sizeof details);
        pxi_format (why, size, "%s\n%s", px_err_text (outcome.code), details);
    }
}

/* Say why the job has ended before its commands. */
static void tell_why (const fleet *of)
{
    px_outcome outcome;
    char why[5000];
    if (px_job_wait (fleet_job (of), 0, &outcome) != PX_OK || outcome.code == PX_OK ||
        of->is_cancelled)
        return;
    fleet_explain (of, 0, why, sizeof why);
    (outcome.code == PX_ENOBODY ? output_tell : output_tell_lines) ("peer-run: %s\n", why);
}

/* ---- beginnings ------------------------------------------------------------------------------- */

/* A program that stays gets one line, with tabs between several inputs. */
static void add_inputs (text *to, const inputs *added, command_server server)
{
    for (size_t i = 0; i < added->n; i++) {
        text_add (to, "\t", server && i);
        text_add (to, added->items[i], strlen (added->items[i]) + !server);
    }
    text_add (to, "\n", server == COMMAND_LINES);
    if (added->block)
        text_add (to, added->block, added->block_size);
}

static void tell (const lane *to, const void *bytes, size_t size)
{
    px_err err = bytes ? px_job_tell (to->job, bytes, size, PX_FOREVER) : PX_ENOMEM;
    /* ESTATE: the job has failed, which fleet_take () tells */
    if (err != PX_OK && err != PX_ESTATE)
        output_complain ("inputs", px_err_text (err));
}

static void send_waiting (fleet *of)
{
    text *piece = &of->waiting;
    lane *to = of->waiting_for;
    of->collected.failed |= piece->failed;
    if (of->plan.head.is_detached)
        block_add (&of->collected, piece->bytes, piece->size);
    else
        tell (to, piece->failed ? NULL : piece->bytes, piece->size);
    free (piece->bytes);
    *piece = (text){0};
    of->n_waiting = 0;
    of->flush_ns = 0;
    to->n_sent++;
}

static void add_head (text *to, const text *notes)
{
    size_t size = notes ? notes->size : 0;
    const command_head head = {.notes_size = (uint32_t)(size + -size % 8)};
    to->failed |= notes && notes->failed;
    text_add (to, (const char *)&head, sizeof head);
    text_add (to, size ? notes->bytes : "", size);
    text_add (to, "\0\0\0\0\0\0\0", -size % 8);
}

/* Add an end to those that fleet_take () returns. */
static void add_end (fleet *to, const fleet_end *added)
{
    struct heard *heard = malloc (sizeof *heard);
    if (!heard)
        fail ("output");
    PXI_DELAY ("fleet.result");
    *heard = (struct heard){.end = *added};
    pthread_mutex_lock (&to->lock);
    if (to->last)
        to->last->next = heard;
    else
        to->first = heard;
    to->last = heard;
    pthread_mutex_unlock (&to->lock);
}

/* Return true if remote workers may skip the question whether their answer counts. The library cancels the other
 * attempts as soon as it has an answer, which must not hit one in place. So such a piece is refused to any host that
 * wants to run it in place, and it is used only while no host has wanted that. */
static bool is_unclaimed (const fleet *of, const lane *to)
{
    return of->plan.head.is_driven && of->has_roots && of->coordinator && !of->local_peer &&
           !of->plan.is_ordered && !to->terms.is_shared && !has_live_files (&of->plan) &&
           !coordinator_has_claims (of->coordinator);
}

uint64_t fleet_begin (fleet *of, const fleet_command *begun)
{
    text *piece = &of->waiting;
    lane *to = &of->lanes[begun->lane];
    command_server server = (command_server)of->plan.head.server;
    driven_task head = begun->driven;
    if (head.worker.lane != begun->lane) /* it runs again, in other processes */
        head.worker = (driven_worker){0};
    head.flags &= (uint16_t)~DRIVEN_IS_UNCLAIMED;
    if (begun->inputs->block_size >= COMMAND_PACKET_HEAD + sizeof head && is_unclaimed (of, to))
        head.flags |= DRIVEN_IS_UNCLAIMED;
    if (to->is_refused)
        add_end (of, &(fleet_end){.refused_lane = begun->lane});
    if (of->n_waiting && of->waiting_for != to)
        send_waiting (of);
    of->waiting_for = to;
    if (!of->n_waiting)
        add_head (piece, begun->notes);
    const text *files = begun->files, *common = of->n_waiting ? NULL : begun->common;
    size_t at = piece->size + sizeof (command_request);
    uint64_t serial = server ? to->n_sent * COMMAND_BATCH_MAX + of->n_waiting : to->n_sent;
    command_request request = {.serial = (uint64_t)begun->lane << COMMAND_LANE_SHIFT | serial,
                               .number = begun->number,
                               .timeout_ns = begun->timeout_ns,
                               .block_size = begun->inputs->block_size,
                               .files_size =
                                   (files ? files->size : 0) + (common ? common->size : 0)};
    const coordinator_ticket ticket = {.serial = request.serial,
                                       .number = begun->number,
                                       .job = of->plan.exports,
                                       .earlier = of->plan.earlier,
                                       .names = begun->names,
                                       .aborted_at = begun->aborted_at,
                                       .is_local = fleet_is_local_lane (of, begun->lane),
                                       .is_private = begun->is_private,
                                       .refuses_claims = head.flags & DRIVEN_IS_UNCLAIMED,
                                       .allows_direct = !server && !begun->is_repeated &&
                                                        !of->plan.is_ordered &&
                                                        !has_live_files (&of->plan)};
    if (of->has_tickets && !of->n_waiting && !coordinator_add (of->coordinator, &ticket))
        fail ("inputs");
    text_add (piece, (const char *)&request, sizeof request);
    add_inputs (piece, begun->inputs, server);
    if (server && !piece->failed) {
        request.block_size = piece->size - at;
        memcpy (piece->bytes + at - sizeof request, &request, sizeof request);
        if (of->plan.head.is_driven &&
            begun->inputs->block_size >= COMMAND_PACKET_HEAD + sizeof head)
            memcpy (piece->bytes + at + COMMAND_PACKET_HEAD, &head, sizeof head);
    }
    if (files && files->size)
        text_add (piece, files->bytes, files->size);
    if (common && common->size)
        text_add (piece, common->bytes, common->size);
    of->n_begun++;
    if (++of->n_waiting >= of->batch)
        send_waiting (of);
    return request.serial;
}

void fleet_batch (fleet *of, uint32_t n)
{
    of->batch = !of->plan.head.server ? 1 : n < COMMAND_BATCH_MAX ? n : COMMAND_BATCH_MAX;
}

static void send_orders (const lane *to)
{
    const struct {
        command_head head;
        command_orders orders;
    } message = {{.kind = MESSAGE_ORDERS}, to->in->orders};
    tell (to, &message, sizeof message);
}

void fleet_order (fleet *of, const command_orders *orders)
{
    of->orders = *orders;
    EACH_LANE (at, of)
        send_orders (at);
}

void fleet_abandon (fleet *of)
{
    const command_head head = {.kind = MESSAGE_ABANDON};
    EACH_LANE (at, of)
        tell (at, &head, sizeof head);
}

size_t fleet_collected (const fleet *of)
{
    return of->input.size + of->collected.size;
}

bool fleet_detach (fleet *of, const control_limits *limits, const text *memo, bool is_private)
{
    char why[PX_WHY_SIZE] = "";
    of->input.size = 0;
    make_input (of); /* the place has the common snapshot by now */
    text input = {.failed = memo->failed || of->collected.failed || of->input.failed};
    const detached_head head = detached_head_of (limits, of->lanes[0].n_sent, DETACHED_MAGIC);
    px_job_options options = PX_JOB_OPTIONS_INIT;
    options.total = of->n_begun;
    options.copies = COPIES;
    options.leave_ns = ATTACHED_LEAVE_NS;
    options.numbers = &(const px_point_number){PXI_SPEC_PRIVATE, 1};
    options.n_numbers = is_private;
    text_add (&input, (const char *)&head, sizeof head);
    block_add (&input, memo->bytes, memo->size);
    block_add (&input, of->input.bytes, of->input.size);
    text_add (&input, of->collected.size ? of->collected.bytes : "", of->collected.size);
    px_err err = input.size > DETACHED_SIZE_MAX ? pxi_fail (PX_ETOOBIG, why, FLEET_TOO_LARGE)
                                                : submit (&of->lanes[0], &options, &input, why);
    free (input.bytes);
    if (err != PX_OK)
        return output_complain ("--detach", why[0] ? why : px_err_text (err));
    if (!watch_begin (&of->watch))
        return output_complain ("signals", strerror (errno));
    watch_job (&of->watch, of->lanes[0].job);
    err = attached_leave (&of->lanes[0].job, &of->watch);
    watch_end (&of->watch);
    px_job_free (&of->lanes[0].job);
    return err == PX_OK;
}

/* ---- ends ------------------------------------------------------------------------------------- */

fleet_end fleet_end_of (command_result *memory)
{
    const char *output = (const char *)(memory + 1), *errors = output + memory->output_size,
               *files = errors + memory->error_size, *note = files + memory->files_size;
    bool has_note = memory->note_size && !note[memory->note_size - 1];
    memory->note_size = has_note ? memory->note_size : 0;
    memory->peer[sizeof memory->peer - 1] = '\0';
    return (fleet_end){.serial = memory->serial,
                       .result = memory,
                       .output = output,
                       .errors = errors,
                       .files = files,
                       .note = has_note ? note : "",
                       .memory = memory};
}

/* The requests of a persistent worker's piece share one log, which comes with the last result. */
static coordinator_verdict commit_piece (fleet *by, uint64_t serial, const char *at,
                                         const char *end)
{
    coordinator_verdict found = {.answer = COMMIT_DONE};
    for (command_result told; outputs_next (at, end, &told); at += command_result_size (&told)) {
        coordinator_stage (by->coordinator, serial, &told, at + sizeof told);
        if (told.files_size)
            coordinator_commit (by->coordinator, serial,
                                at + sizeof told + told.output_size + told.error_size,
                                told.files_size, told.flags & RESULT_LARGE_FILES, &found);
    }
    return found;
}

/* Return the end of a received result, with a copy of the accesses of its piece. */
static fleet_end end_with_accesses (command_result *result, const coordinator_accesses *told)
{
    const text *accesses = &told->summary;
    const bool has_accesses = !accesses->failed;
    const size_t size = command_result_size (result), n_added = has_accesses ? accesses->size : 0;
    char *grown = n_added ? realloc (result, size + n_added) : (char *)result;
    if (!grown)
        fail ("output");
    if (n_added)
        memcpy (grown + size, accesses->bytes, n_added);
    fleet_end made = fleet_end_of ((command_result *)(void *)grown);
    made.accesses = has_accesses ? grown + size : NULL;
    made.accesses_size = n_added;
    made.is_own = told->is_own;
    return made;
}

/* `verdict` is that of a persistent worker's piece; NULL = there is none. */
static void add_results (const lane *from, const char *at, const char *end,
                         const coordinator_verdict *verdict, const coordinator_accesses *accesses)
{
    fleet *to = from->in;
    for (command_result told; outputs_next (at, end, &told) && !(told.flags & RESULT_IS_RECEIPT);
         at += command_result_size (&told)) {
        /* If all requests of a piece have failed, nobody misses those that it did not have. */
        bool is_piece = to->plan.head.server && !told.slot;
        told.serial *= is_piece ? COMMAND_BATCH_MAX : 1;
        told.serial |= (uint64_t)(from - to->lanes) << COMMAND_LANE_SHIFT;
        if (to->has_tickets && to->plan.head.server)
            coordinator_remove (to->coordinator, told.serial);
        for (uint32_t i = 0; i < (is_piece ? COMMAND_BATCH_MAX : 1); i++, told.serial++) {
            command_result *result = coordinator_receive (to->coordinator, &told, at + sizeof told);
            if (!result)
                fail ("output");
            fleet_end added = to->plan.head.is_driven ? end_with_accesses (result, accesses)
                                                      : fleet_end_of (result);
            added.is_decided = verdict != NULL;
            if (verdict)
                added.verdict = *verdict;
            add_end (to, &added);
        }
        wakeup_ring (NULL);
    }
}

/* On a thread of the coordinator. A persistent worker waits for the verdict, so its log is committed at once. */
static bool take_finished (void *context, uint64_t serial, const void *results, size_t size)
{
    fleet *of = context;
    const lane *from = &of->lanes[serial >> COMMAND_LANE_SHIFT];
    const char *at = results, *end = at + size;
    coordinator_verdict verdict = {.answer = COMMIT_DONE};
    if (of->plan.head.server)
        verdict = commit_piece (of, serial, at, end);
    const coordinator_accesses accesses = of->plan.head.is_driven && verdict.answer == COMMIT_DONE
                                              ? coordinator_take_accesses (of->coordinator, serial)
                                              : (coordinator_accesses){.summary.failed = true};
    add_results (from, at, end, of->plan.head.server ? &verdict : NULL, &accesses);
    free (accesses.summary.bytes);
    return verdict.answer == COMMIT_DONE;
}

/* On a thread of the coordinator. */
static void tell_resumed (void *context, uint64_t number, const char *peer, const char *before)
{
    const fleet *of = context;
    output_tell ("peer-run: %s %" PRIu64
                 " restarts on %s, with the --live files that it had sent back from %s\n",
                 of->plan.head.server ? "task" : "command", number,
                 fleet_is_here (of, peer) ? "this host" : peer, before);
}

/* If the main thread is blocked for long, further heartbeats are dropped. */
static void queue_heartbeat (fleet *of, fleet_heartbeat beat, const char *peer)
{
    beat.heard_ns = px_now_ns ();
    pxi_format (beat.peer, sizeof beat.peer, "%s", peer);
    pthread_mutex_lock (&of->lock);
    if (beat.is_claim || of->heartbeats.size < HEARTBEATS_MAX * sizeof beat)
        text_add (&of->heartbeats, (const char *)&beat, sizeof beat);
    pthread_mutex_unlock (&of->lock);
}

/* On a thread of the coordinator, like the next function. */
static void add_heartbeat (void *context, const question_head *head, const char *peer)
{
    const fleet_heartbeat beat = {head->serial, head->attempt, head->running,
                                  .run_ns = head->run_ns};
    queue_heartbeat (context, beat, peer);
}

static void tell_system (void *context, system_notice kind, const char *peer, const char *about)
{
    char line[PX_WHY_SIZE];
    fleet *of = context;
    pthread_mutex_lock (&of->lock); /* no other host gets /etc before the line is printed */
    if (system_explain (&of->news, kind, peer, about, line))
        output_tell ("peer-run: %s\n", line);
    pthread_mutex_unlock (&of->lock);
}

bool fleet_tell_versions (fleet *of)
{
    text line = {0};
    pthread_mutex_lock (&of->lock);
    system_explain_versions (&of->news, &line);
    pthread_mutex_unlock (&of->lock);
    if (line.size)
        output_tell ("peer-run: %s\n", line.bytes);
    free (line.bytes);
    return line.size;
}

static void add_claim (void *context, uint64_t serial, uint64_t attempt, const char *peer,
                       const char *why)
{
    fleet *of = context;
    const char *cure;
    if (causes_read (why, &cure) == CAUSE_LACKS_ROOT && !atomic_exchange (&of->has_announced, true))
        output_tell ("peer-run: warning: %s shares your directory but cannot use FUSE, so %s run "
                     "in place there: they write directly to your files, and the writes of a "
                     "failed run are not undone; to fix this on that host, %s\n",
                     peer, of->plan.head.server ? "tasks" : "commands", cure);
    queue_heartbeat (of, (fleet_heartbeat){.serial = serial, .attempt = attempt, .is_claim = true},
                     peer);
}

void fleet_commit (fleet *of, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (!ended->is_decided && result->files_size && of && of->coordinator)
        coordinator_commit (of->coordinator, ended->serial, ended->files, result->files_size,
                            result->flags & RESULT_LARGE_FILES, &ended->verdict);
    ended->is_decided = true;
}

void fleet_validate (fleet *of, fleet_end *ended)
{
    const command_result *result = ended->result;
    if (!ended->is_decided && result->files_size && of && of->coordinator)
        coordinator_validate (of->coordinator, ended->serial, ended->files, result->files_size,
                              result->flags & RESULT_LARGE_FILES, &ended->verdict);
    ended->is_decided |= ended->verdict.answer != COMMIT_DONE;
}

bool fleet_accept (fleet *of, uint64_t serial)
{
    return !of->has_tickets || coordinator_accept (of->coordinator, serial);
}

void fleet_forget (fleet *of, uint64_t serial)
{
    if (of && of->coordinator && !of->plan.head.server)
        coordinator_remove (of->coordinator, serial);
}

uint64_t fleet_turn (fleet *of, uint64_t number)
{
    return of->coordinator ? coordinator_tick (of->coordinator, number) : PX_FOREVER;
}

/* The root may wait until this process has heard it, while this process tells it something. So a thread hears. No more
 * ends wait here than commands run at once. */
static void *hear_all (void *context)
{
    lane *own = context;
    fleet *of = own->in;
    const void *bytes;
    size_t size;
    while (px_job_hear (own->job, PX_FOREVER, &bytes, &size) == PX_OK) {
        command_result first = {0};
        const char *end = (const char *)bytes + size;
        const bool is_whole = of->has_tickets && outputs_next (bytes, end, &first) &&
                              !(first.flags & RESULT_IS_RECEIPT);
        const bool is_direct =
            is_whole && (of->plan.head.server ? first.slot : first.flags & RESULT_HAD_ROOT);
        const uint64_t serial = first.serial | (uint64_t)(own - of->lanes) << COMMAND_LANE_SHIFT;
        if (!is_direct || coordinator_accept (of->coordinator, serial))
            add_results (own, bytes, end, NULL,
                         &(coordinator_accesses){.is_own = !of->has_tickets});
    }
    own->is_over = true;
    if (own != of->lanes)
        add_end (of, &(fleet_end){.refused_lane = (int)(own - of->lanes)});
    wakeup_ring (NULL);
    return NULL;
}

/* ---- lanes ------------------------------------------------------------------------------------ */

static void stop_lane (lane *of)
{
    px_job_cancel (of->job);
    if (of->has_thread)
        pthread_join (of->thread, NULL);
    of->has_thread = false;
}

/* The next lane in this place has the same serial numbers, so no end or ticket may be left. */
static void close_lane (lane *closed)
{
    fleet *of = closed->in;
    const int index = (int)(closed - of->lanes);
    stop_lane (closed);
    for (uint64_t i = 0; of->has_tickets && of->plan.head.server && i < closed->n_sent; i++)
        coordinator_remove (of->coordinator,
                            (uint64_t)index << COMMAND_LANE_SHIFT | i * COMMAND_BATCH_MAX);
    px_job_free (&closed->job);
    pthread_mutex_lock (&of->lock);
    of->last = NULL;
    for (struct heard **at = &of->first, *heard; (heard = *at);) {
        const fleet_end *end = &heard->end;
        if ((end->result ? (int)(end->serial >> COMMAND_LANE_SHIFT) : end->refused_lane) == index) {
            *at = heard->next;
            free (end->memory);
            free (heard);
        } else {
            of->last = heard;
            at = &heard->next;
        }
    }
    pthread_mutex_unlock (&of->lock);
}

/* Return the index of a new lane, FLEET_FULL or FLEET_REFUSED. */
static int open_lane (fleet *of, fleet_terms terms, char *why)
{
    int index = 0, error = 0;
    while (index < LANES_MAX && of->lanes[index].job)
        index++;
    if (index == LANES_MAX)
        return FLEET_FULL;
    lane *made = &of->lanes[index];
    px_job_options options = PX_JOB_OPTIONS_INIT;
    command_plan head = of->plan.head;
    options.talks = 1;
    *made = (lane){.in = of, .terms = terms};
    head.once = terms.once;
    head.has_fallback &= !terms.once;
    head.modes = terms.is_shared ? MODES_SHARED : head.modes;
    head.has_need |= *terms.need != '\0';
    if (terms.has_own_need)
        head.if_different = DIFFERENCE_IGNORED;
    head.isolates &= !terms.is_local; /* a driver asks for that to share files with the command */
    if (terms.is_local && *of->reserve)
        strcpy (head.own_peer, of->reserve);
    if (!of->input.failed)
        memcpy (of->input.bytes, &head, sizeof head);
    *why = '\0';
    px_err err = submit (made, &options, &of->input, why);
    if (err != PX_OK && !*why)
        pxi_format (why, PX_WHY_SIZE, "%s", px_err_text (err));
    if (err != PX_OK)
        return FLEET_REFUSED;
    of->n_lanes += index == of->n_lanes;
    error = pthread_create (&made->thread, NULL, hear_all, made);
    made->has_thread = !error;
    if (memcmp (&of->orders, &(command_orders){0}, sizeof of->orders))
        send_orders (made);
    if (!error)
        return index;
    close_lane (made);
    pxi_format (why, PX_WHY_SIZE, "cannot start a thread: %s", strerror (error));
    return FLEET_REFUSED;
}

static bool has_terms (const lane *of, const fleet_terms *terms)
{
    return of->terms.priority == terms->priority && of->terms.once == terms->once &&
           of->terms.is_local == terms->is_local && of->terms.is_isolated == terms->is_isolated &&
           of->terms.is_shared == terms->is_shared && !strcmp (of->terms.need, terms->need);
}

static void add_need (fleet_terms *to, const char *need)
{
    size_t size = strlen (to->need);
    if (need && *need)
        pxi_format (to->need + size, sizeof to->need - size, "%s%s", size ? " " : "", need);
}

/* Close unused lanes, and return true if there is room for another. Those with state go only if they have to. */
static bool make_room (fleet *of, bool (*is_used) (const void *context, int lane),
                       const void *context)
{
    int n = 0;
    EACH_LANE (at, of)
        n++;
    for (int is_urgent = 0; is_urgent < 2; is_urgent++) {
        for (int i = 1; i < of->n_lanes && n >= (is_urgent ? HOMES_MAX : LANES_KEPT); i++) {
            if (of->lanes[i].job && (is_urgent || !of->lanes[i].has_state) &&
                !is_used (context, i)) {
                close_lane (&of->lanes[i]);
                n--;
            }
        }
    }
    return n < HOMES_MAX;
}

/* A constraint that no host has matched gets a new lane, since hosts may have joined. */
int fleet_home (fleet *of, const driver_request *options, const char *need,
                bool (*is_used) (const void *context, int lane), const void *context,
                char why[PX_WHY_SIZE])
{
    if (!options->flags && !*need)
        return 0;
    fleet_terms terms = of->lanes[0].terms;
    terms.priority = options->flags & DRIVER_HAS_PRIORITY ? options->priority : terms.priority;
    terms.once |= (options->flags & DRIVER_ONCE) != 0;
    terms.is_local = options->flags & DRIVER_LOCAL;
    if (terms.is_local)
        *terms.need = '\0';
    add_need (&terms, need);
    terms.has_own_need = *need;
    EACH_LANE (at, of) {
        if (has_terms (at, &terms) && !at->is_refused)
            return (int)(at - of->lanes);
    }
    if (terms.is_local && !of->local_peer && !open_reserve (of)) {
        pxi_format (why, PX_WHY_SIZE, "cannot start a peer on this host to run the command");
        return FLEET_REFUSED;
    }
    return make_room (of, is_used, context) ? open_lane (of, terms, why) : FLEET_FULL;
}

static int find_lane (fleet *of, const fleet_terms *terms)
{
    char why[PX_WHY_SIZE];
    EACH_LANE (at, of) {
        if (has_terms (at, terms))
            return at->is_over ? 0 : (int)(at - of->lanes);
    }
    int index = open_lane (of, *terms, why);
    return index < 0 ? 0 : index;
}

int fleet_lane (fleet *of, int home, const char *need)
{
    fleet_terms terms = of->lanes[home].terms;
    if (!need && (!of->local_peer || of->plan.not_here || of->plan.head.isolates || terms.is_local))
        return 0;
    terms.is_local |= !need;
    add_need (&terms, need);
    return find_lane (of, &terms);
}

int fleet_isolated_lane (fleet *of, int home)
{
    fleet_terms terms = of->lanes[home].terms;
    if (!of->local_peer || of->plan.not_here || !of->plan.head.isolates || terms.is_local)
        return 0;
    terms.is_isolated = true;
    return find_lane (of, &terms);
}

int fleet_shared_lane (fleet *of, int home)
{
    fleet_terms terms = of->lanes[home].terms;
    terms.is_shared = true;
    return find_lane (of, &terms);
}

const fleet_terms *fleet_terms_of (const fleet *of, int index)
{
    return &of->lanes[index].terms;
}

bool fleet_has_lane (fleet *of, int index)
{
    return index < of->n_lanes && of->lanes[index].job && !of->lanes[index].is_over;
}

bool fleet_is_local_lane (const fleet *of, int index)
{
    return of->lanes[index].terms.is_local;
}

/* ---- events ----------------------------------------------------------------------------------- */

/* Each piece holds its slot for a round trip. As in Nagle's algorithm, a small one may grow while all slots have
 * work. */
static bool may_grow (const fleet *of)
{
    const lane *to = of->waiting_for;
    return to->n_sent > to->n_ended + PIECES_AHEAD * (uint64_t)of->n_slots;
}

uint64_t fleet_flush (fleet *of)
{
    if (of->n_waiting && !of->flush_ns)
        of->flush_ns = px_deadline_ns (GROW_NS);
    if (of->n_waiting && (!may_grow (of) || px_now_ns () >= of->flush_ns))
        send_waiting (of);
    return of->n_waiting ? of->flush_ns : PX_FOREVER;
}

text fleet_take_heartbeats (fleet *of)
{
    pthread_mutex_lock (&of->lock);
    const text taken = of->heartbeats;
    of->heartbeats = (text){0};
    pthread_mutex_unlock (&of->lock);
    return taken;
}

static void note_end (fleet *of, const fleet_end *end)
{
    driven_answer head;
    if (end->refused_lane)
        of->lanes[end->refused_lane].is_refused = true;
    if (!end->result || end->serial >> COMMAND_LANE_SHIFT >= LANES_MAX)
        return;
    lane *from = &of->lanes[end->serial >> COMMAND_LANE_SHIFT];
    of->has_roots |= (end->result->flags & RESULT_HAD_ROOT) != 0;
    from->n_ended += !(end->serial % COMMAND_BATCH_MAX);
    if (of->plan.head.is_driven &&
        driven_read_answer (end->output, end->result->output_size, &head))
        from->has_state |= head.value.id || head.n_suspended;
}

/* Stage the next batch of queued ends, unless one is staged. Only this thread removes ends. */
static void stage_batch (fleet *of)
{
    const fleet_end *batch[COORDINATOR_BATCH_MAX];
    size_t n = 0;
    pthread_mutex_lock (&of->lock);
    for (struct heard *at = of->first; at && !at->is_staged && n < COORDINATOR_BATCH_MAX;
         at = at->next) {
        at->is_staged = true;
        batch[n] = &at->end;
        n += at->end.result && !at->end.is_decided;
    }
    pthread_mutex_unlock (&of->lock);
    for (size_t i = 0; of->has_tickets && n > 1 && i < n; i++)
        coordinator_stage (of->coordinator, batch[i]->serial, batch[i]->result, batch[i]->output);
}

bool fleet_take (fleet *of, fleet_end *end)
{
    stage_batch (of);
    pthread_mutex_lock (&of->lock);
    struct heard *heard = of->first;
    bool is_over = !heard && of->lanes[0].is_over;
    if (heard)
        of->first = heard->next;
    if (!of->first)
        of->last = NULL;
    pthread_mutex_unlock (&of->lock);
    if (is_over && !of->is_over)
        tell_why (of);
    of->is_over = is_over;
    if (!heard)
        return false;
    *end = heard->end;
    free (heard);
    note_end (of, end);
    return true;
}

/* ---- the fleet -------------------------------------------------------------------------------- */

static bool begin (fleet *made)
{
    char why[PX_WHY_SIZE] = "";
    fleet_plan *plan = &made->plan;
    made->lanes[0].in = made;
    made->lanes[0].terms = (fleet_terms){.priority = plan->terms.priority, .once = plan->head.once};
    add_need (&made->lanes[0].terms, plan->need);
    if (plan->head.has_driver && plan->not_here)
        pxi_format (made->reserve, sizeof made->reserve, "local-%d", (int)getpid ());
    pthread_mutex_init (&made->lock, NULL);
    if (plan->head.is_detached)
        watch_block (
            &made->watch,
            "peer-run: cancelling the job on all hosts; a second signal exits immediately");
    if (!open_peers (made, plan) ||
        (plan->prepare && !plan->prepare (plan->context, made->submitter, plan)))
        return false;
    const coordinator_plan answers = {.peer = made->submitter,
                                      .finish = take_finished,
                                      .context = made,
                                      .job = plan->exports,
                                      .own_peer = made->local_peer ? px_peer_name (made->local_peer)
                                                                   : made->reserve,
                                      .claims_max = made->local_peer ? local_slots (plan) : 0,
                                      .is_ordered = plan->is_ordered,
                                      .is_persistent = plan->head.server != COMMAND_ENDS,
                                      .has_driver = plan->head.is_driven,
                                      .wake = wakeup_ring,
                                      .note_resumed = has_live_files (plan) ? tell_resumed : NULL,
                                      .note_heartbeat = add_heartbeat,
                                      .note_claim = add_claim,
                                      .note_system = tell_system};
    made->has_tickets = !plan->head.is_detached && (plan->exports || !plan->head.server);
    if ((made->has_tickets || plan->head.streams) &&
        !(made->coordinator = coordinator_open (&answers)))
        return output_complain ("threads", strerror (errno));
    make_input (made);
    return plan->head.is_detached || open_lane (made, made->lanes[0].terms, why) == 0 ||
           output_complain ("command", why);
}

fleet *fleet_open (const fleet_plan *plan)
{
    fleet *made = calloc (1, sizeof *made);
    if (!made) {
        output_complain ("hosts", strerror (errno));
        return NULL;
    }
    made->plan = *plan;
    made->plan.key = cluster_key (plan->key, plan->cluster, plan->join);
    made->plan.key = cluster_local_key (made->plan.key, plan->transport, plan->n_local);
    if (!begin (made))
        fleet_close (&made);
    return made;
}

void fleet_close (fleet **of)
{
    fleet *closed = *of;
    if (!closed)
        return;
    *of = NULL;
    fleet_cancel (closed);
    EACH_LANE (at, closed)
        stop_lane (at);
    coordinator_close (&closed->coordinator);
    EACH_LANE (at, closed)
        close_lane (at);
    px_peer_close (&closed->local_peer, 0);
    px_peer_close (&closed->submitter, 0);
    local_end (&closed->local);
    fleet_tell_versions (closed);
    pthread_mutex_destroy (&closed->lock);
    free (closed->heartbeats.bytes);
    free (closed->waiting.bytes);
    free (closed->input.bytes);
    free (closed->collected.bytes);
    free (closed);
}

coordinator *fleet_coordinator (const fleet *of)
{
    return of->coordinator;
}

px_job *fleet_job (const fleet *of)
{
    return of->lanes[0].job;
}

px_peer *fleet_peer (const fleet *of)
{
    return of->submitter;
}

static bool is_spared (const fleet *of, const px_peer_other *peer)
{
    return peer->same_host && of->plan.head.spares_host && !fleet_is_here (of, peer->name);
}

static bool may_run (const fleet *of, const px_peer_other *peer)
{
    return !peer->unresponsive && !is_spared (of, peer) && !peer->foreign_guest;
}

uint32_t fleet_slots (fleet *of, uint32_t cpus)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    uint64_t slots = 0;
    for (size_t i = 0; i < n; i++)
        slots +=
            may_run (of, &others[i]) ? pxi_max (others[i].slots / cpus, others[i].slots != 0) : 0;
    return slots < UINT32_MAX ? (uint32_t)slots : UINT32_MAX;
}

px_peer_other fleet_local (fleet *of)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && !fleet_is_here (of, others[n - 1].name))
        n--;
    return n ? others[n - 1] : (px_peer_other){0};
}

void fleet_fingerprint (const fleet *of, uint32_t slots_here, pxi_fingerprint *made)
{
    px_peer_other *remote = calloc (of->n_others + 1, sizeof *remote);
    size_t n = 0;
    for (size_t i = 0; remote && i < of->n_others; i++) {
        if (may_run (of, &of->others[i]) && !fleet_is_here (of, of->others[i].name))
            remote[n++] = of->others[i];
    }
    pxi_fingerprint_make (slots_here, remote, n, made);
    free (remote);
}

const px_peer_other *fleet_find (const fleet *of, const char *name)
{
    size_t n = of->n_others;
    while (n && strcmp (of->others[n - 1].name, name))
        n--;
    return n ? &of->others[n - 1] : NULL;
}

uint32_t fleet_hosts (fleet *of)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    uint32_t hosts = 0;
    for (size_t i = 0; i < n; i++)
        hosts += may_run (of, &others[i]);
    return hosts;
}

void fleet_settle (fleet *of)
{
    if (!fleet_is_alone (&of->plan))
        local_settle (of->submitter);
    fleet_look (of);
}

bool fleet_has_hosts (fleet *of, bool (*is_out) (void *context, const char *peer), void *context)
{
    size_t n = of->n_others;
    const px_peer_other *others = of->others;
    while (n && (others[n - 1].foreign_guest || is_spared (of, &others[n - 1]) ||
                 is_out (context, others[n - 1].name)))
        n--;
    return n > 0;
}

bool fleet_lacks_key (fleet *of)
{
    const fleet_plan *plan = &of->plan;
    return plan->join && !plan->key && !cluster_choose (plan->cluster, true) &&
           knows_other_host (of);
}

bool fleet_runs (const fleet *of)
{
    px_job_progress progress = {.size = sizeof progress};
    int i = 0;
    while (i < of->n_lanes &&
           (!of->lanes[i].job || (px_job_progress_read (of->lanes[i].job, &progress) == PX_OK &&
                                  !progress.attempts_away)))
        i++;
    return i < of->n_lanes;
}

void fleet_cancel (fleet *of)
{
    of->is_cancelled = true;
    EACH_LANE (at, of)
        px_job_cancel (at->job);
}

size_t fleet_finish (fleet *of, px_bystander *bystanders, size_t n_max)
{
    px_outcome outcome;
    px_job *job = of->lanes[0].job;
    px_job_tell_end (job);
    px_job_wait (job, px_deadline_ns (OWN_NS), &outcome);
    size_t n = px_job_bystanders (job, bystanders, n_max);
    return n < n_max ? n : n_max;
}

void fleet_name_paused (const fleet *of, char *line, size_t size)
{
    enum { LOOKED_MAX = 32 };
    px_bystander all[LOOKED_MAX];
    const size_t n = px_job_bystanders (of->lanes[0].job, all, LOOKED_MAX);
    for (size_t i = 0; i < n && i < LOOKED_MAX; i++) {
        if (all[i].cause == PX_BYSTANDER_BUSY && all[i].why[0]) {
            pxi_format (line + strlen (line), size - strlen (line), "; %s is %s", all[i].peer_name,
                        all[i].why);
            return;
        }
    }
}

bool fleet_is_here (const fleet *of, const char *peer)
{
    return of && of->local_peer && !strcmp (px_peer_name (of->local_peer), peer);
}

bool fleet_is_over (const fleet *of)
{
    return of->is_over;
}
