/* Stories: two to five virtual peers, scripted faults, and what they must say about it, line by line.
 *
 *     stories DIRECTORY [NAME]      writes TAP; with a name, that story's text
 *
 * DIRECTORY has one file per story. PX_TRACE_UPDATE=1 writes them anew: read what changed, line by line,
 * before it is believed. A line is "milliseconds  who  fact -> action". */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/world.h"

enum { PEERS_MAX = 5, FAULTS_MAX = 4, FILES_MAX = 4, TEXT_MAX = 1 << 20 };
#define START_NS PXI_SECOND /* the peers know each other by then; what was before is not told */

typedef struct told {
    char *text;
    size_t size;
    uint64_t from_ns;
} told_t;

struct story {
    const char *name;
    const char *what;
    uint32_t slots[PEERS_MAX]; /* as many peers as are not 0 */
    pxi_world_job jobs[2];     /* as many as have a tree */
    pxi_fault faults[FAULTS_MAX];
    pxi_world_file files[FILES_MAX]; /* as many as have a size */
    bool has_one_worker;
    bool speculation, volunteers, may_end, twice; /* twice: every message comes twice */
    /* peers, from 1: takes no connections; begins with a fault of kind START. 0 = none */
    uint32_t hidden, late;
    /* peers that take programs, and those that can run none of them: a bit each */
    uint32_t takes, unfit;
    uint32_t fits;    /* peers with a GPU, the same */
    uint32_t other;   /* peers with another kind of processor, the same */
    bool embedded;    /* tasks run inside the processes of their peers */
    uint64_t sync_ns; /* of journals; 0 = none */
    uint64_t last_ns; /* told until the jobs are over, and this much longer */
};

#define TREE(n, time, size, ...)                                                                   \
    {                                                                                              \
        .depth_max = 1, .fan_min = n, .fan_max = n, .leaf = {PXI_LAW_CONSTANT, time}, .seed = 1,   \
        .size_min = size, .size_max = size, __VA_ARGS__                                            \
    }
#define LOOP(n, time) TREE (n, time, 64, .n_numbers = 0)
#define LARGE(n, time) TREE (n, time, 100000, .n_numbers = 0)
#define SHARED(n, time)                                                                            \
    TREE (n, time, 64, .n_numbers = 0, .shared_ppm = 1000000, .shared_kinds = 1,                   \
          .shared_size_max = 1000000)
/* n subtasks that all ask for the same one. */
#define SAME(which, n, time, ...)                                                                  \
    {                                                                                              \
        .kind = PXI_TREE_RECURRENCE, .depth_max = 2, .fan_max = n, .seed = which,                  \
        .leaf = {PXI_LAW_CONSTANT, time}, .inner = {PXI_LAW_CONSTANT, 20 * PXI_MS},                \
        .size_min = 64, .size_max = 64, __VA_ARGS__                                                \
    }
#define FORKS(n, time, first)                                                                      \
    TREE (2, time, 64, .kind = PXI_TREE_FORK, .work_ns = (n) * (time), .leaf_ns = time,            \
          .first_percent = first, .computes_beside = true)
#define NUMBERED(n, time, number) TREE (n, time, 64, .n_numbers = 1, .numbers = {number})
#define AT(ms) (START_NS + (ms)*PXI_MS)
#define UPGRADE(which, ms, down_ms)                                                                \
    {                                                                                              \
        .kind = PXI_FAULT_UPGRADE, .at_ns = AT (ms), .peer = which,                                \
        .duration_ns = (down_ms)*PXI_MS                                                            \
    }
#define UNDER_WAY (PXI_MS / 4) /* what was sent then has not arrived yet */

static const struct story stories[] = {
    {.name = "free",
     .what = "A probe carries the oldest subtask; the peer is free and runs it at once.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 100 * PXI_MS)}}},
    {.name = "large",
     .what = "An input that fits no probe: first the question, then the dispatch under a lease.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LARGE (3, 100 * PXI_MS)}}},
    {.name = "shared",
     .what = "An input that all subtasks of the branch have: the worker asks for it once.",
     .slots = {1, 2},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = SHARED (6, 100 * PXI_MS)}}},
    {.name = "shared-lost",
     .what =
         "What was asked for is lost on its way: it is asked for again, and the subtask begins.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = SHARED (2, 100 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_ISOLATE,
                 .at_ns = AT (0) + 3 * UNDER_WAY,
                 .peer = 0,
                 .way = 1,
                 .duration_ns = 50 * PXI_MS}}},
    {.name = "shared-gone",
     .what = "The job is cancelled while the worker asks: it is not here any more, nothing begins.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = SHARED (2, 100 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CANCEL, .at_ns = AT (0) + 3 * UNDER_WAY, .peer = 0}},
     .may_end = true,
     .last_ns = PXI_SECOND / 2},
    {.name = "short",
     .what = "Tasks shorter than a round trip, once that is known, go several in one message.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (60, PXI_MS / 4)}}},
    {.name = "busy",
     .what = "The peer is busy and keeps a reservation; when its slot comes free it offers it.",
     .slots = {1, 1},
     .jobs = {{.peer = 1, .at_ns = AT (0), .tree = NUMBERED (1, 200 * PXI_MS, 0)},
              {.peer = 0, .at_ns = AT (50), .tree = LOOP (4, 100 * PXI_MS)}}},
    {.name = "killed",
     .what = "The worker crashes and stays away: after the limit its attempt is redone elsewhere.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (3, 500 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 1}}},
    {.name = "ended",
     .what = "Only the worker's process ends: its host refuses connections, and its attempt is "
             "redone soon.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (3, 500 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 1, .way = 1}}},
    {.name = "frozen",
     .what = "The worker stands still past the limit; its late result is dropped when it resumes.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 500 * PXI_MS)}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (200), .peer = 1, .duration_ns = 4 * PXI_SECOND}},
     .last_ns = 3 * PXI_SECOND},
    {.name = "silent",
     .what =
         "Nothing is left to do but wait for a worker that stands still: it is asked out of turn,\n"
         "# and when it answers nothing its subtask is done here as well.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 500 * PXI_MS)}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (200), .peer = 1, .duration_ns = 4 * PXI_SECOND}},
     .speculation = true,
     .last_ns = 3 * PXI_SECOND},
    {.name = "hiccup",
     .what = "The worker stands still for less than the limit: nothing is lost, nothing redone.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 500 * PXI_MS)}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (200), .peer = 1, .duration_ns = PXI_SECOND}}},
    {.name = "unable",
     .what =
         "A peer starts no executors: it hands back what it has taken, tells who asks, and tries\n"
         "# again after a second.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (8, 200 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_UNABLE,
                 .at_ns = AT (0) - PXI_MS,
                 .peer = 1,
                 .duration_ns = 500 * PXI_MS}}},
    {.name = "cancelled",
     .what = "The job is cancelled: what is away is cancelled there as well.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (8, 500 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CANCEL, .at_ns = AT (700), .peer = 0}},
     .may_end = true,
     .last_ns = PXI_SECOND},
    {.name = "crashes",
     .what = "A task takes its executor with it twice: it is tried at another peer each time.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (3, 100 * PXI_MS),
               .crash_times = 2,
               .crash_pick = 1}}},
    {.name = "crashes-one-helper",
     .what = "The master has no isolated executor and one helper: the task is tried there again.",
     .slots = {1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (2, 100 * PXI_MS),
               .crash_times = 1,
               .crash_pick = 1}},
     .embedded = true},
    {.name = "crashes-always",
     .what = "A task that takes every executor with it: after three times that is its outcome.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (3, 100 * PXI_MS),
               .crash_times = UINT32_MAX,
               .crash_pick = 1}},
     .may_end = true},
    {.name = "crashes-together",
     .what =
         "The same deep in a tree: each crash takes those along who count the others, and what\n"
         "# they had is asked for anew. The peers remember: without that it went on for ever.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = {.depth_max = 4,
                        .fan_min = 2,
                        .fan_max = 2,
                        .leaf = {PXI_LAW_CONSTANT, 100 * PXI_MS},
                        .seed = 1,
                        .size_min = 64,
                        .size_max = 64},
               .crash_times = UINT32_MAX,
               .crash_pick = 4}},
     .may_end = true},
    {.name = "drained",
     .what = "A peer leaves and hands everything back at once: it is taken up elsewhere.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (4, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_DRAIN, .at_ns = AT (100), .peer = 1, .way = 1}}},
    {.name = "leaving",
     .what = "A peer leaves and finishes what it has; it gets nothing new.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (5, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_DRAIN, .at_ns = AT (100), .peer = 1}}},
    {.name = "restarted",
     .what = "A worker crashes and is back before the limit: its new incarnation says so at once.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 800 * PXI_MS)}},
     .faults =
         {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 1, .duration_ns = 300 * PXI_MS}}},
    {.name = "list",
     .what = "Each task forks the rest, computes and waits: however long it waits, it is not late.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = FORKS (9, 800 * PXI_MS, 100)}},
     .speculation = true,
     .volunteers = true},
    {.name = "adopted",
     .what = "A master in a tree crashes: the next attempt adopts what other peers have of it.",
     .slots = {1, 1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = FORKS (4, 5000 * PXI_MS, 100)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (1500), .peer = 2}},
     .volunteers = true},
    {.name = "adopted-paused",
     .what = "That master only stands still: its subtasks answer both it and its duplicate.",
     .slots = {1, 1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = FORKS (8, 2000 * PXI_MS, 100)}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (3500), .peer = 2, .duration_ns = 1900 * PXI_MS}},
     .speculation = true,
     .volunteers = true},
    {.name = "adopter-waits",
     .what = "Long orphans hold all slots that the next attempt could get: one is stopped for it.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = FORKS (3, 12 * PXI_SECOND, 100)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (1500), .peer = 2}}},
    {.name = "not-adopted",
     .what = "A master crashes with its own master, so nobody adopts the orphan: its worker "
             "becomes free.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = FORKS (4, 60 * PXI_SECOND, 100)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (1500), .peer = 0},
                {.kind = PXI_FAULT_CRASH, .at_ns = AT (1500), .peer = 2}},
     .may_end = true,
     .last_ns = 8 * PXI_SECOND},
    {.name = "orphaned",
     .what = "The master crashes for ever: its worker abandons the attempt within the limit.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 60 * PXI_SECOND)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 0}},
     .may_end = true,
     .last_ns = 3 * PXI_SECOND},
    {.name = "volunteer",
     .what = "A peer that has just finished offers itself, and gets the oldest subtask that waits.",
     .slots = {1, 1},
     .jobs = {{.peer = 1, .at_ns = AT (0), .tree = NUMBERED (1, 100 * PXI_MS, 0)},
              {.peer = 0, .at_ns = AT (20), .tree = LOOP (4, 100 * PXI_MS)}},
     .volunteers = true},
    {.name = "number-1",
     .what = "Branch number 1: two peers are free, and only one works for the branch at a time.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = NUMBERED (4, 100 * PXI_MS, 1)}}},
    {.name = "kept-for-others",
     .what = "The executor keeps its subtasks for one peer: that one is fed, and the other is "
             "passed over.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 100 * PXI_MS)}},
     .has_one_worker = true},
    {.name = "number-0",
     .what = "Branch number 0: not a word leaves the peer.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = NUMBERED (4, 100 * PXI_MS, 0)}},
     .speculation = true},
    {.name = "saturated",
     .what = "Everybody is busy and one peer is slow: nothing is done twice before a slot is free.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (10, 100 * PXI_MS)},
              {.peer = 1, .at_ns = AT (0), .tree = NUMBERED (20, 100 * PXI_MS, 0)}},
     .faults = {{.kind = PXI_FAULT_SLOW,
                 .at_ns = AT (10),
                 .peer = 1,
                 .factor = 3,
                 .duration_ns = 10 * PXI_SECOND}},
     .speculation = true},
    {.name = "straggler",
     .what = "A slow peer holds the last subtask: it is done again where a slot is free, and wins "
             "there.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (9, 100 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_SLOW,
                 .at_ns = AT (150),
                 .peer = 1,
                 .factor = 20,
                 .duration_ns = 20 * PXI_SECOND}},
     .speculation = true,
     .last_ns = PXI_SECOND / 2},
    {.name = "result-lost",
     .what = "The result is lost on its way: the next handshake has it sent again.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_ISOLATE,
                 .at_ns = AT (290),
                 .peer = 1,
                 .way = 1,
                 .duration_ns = 50 * PXI_MS}}},
    {.name = "owner",
     .what = "The owner of a host says \"not now\": it is busy until he says otherwise.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (100), .tree = LOOP (30, 100 * PXI_MS)}},
     .faults =
         {{.kind = PXI_FAULT_HOST_BUSY, .at_ns = AT (50), .peer = 1, .duration_ns = PXI_SECOND}}},
    {.name = "neighbour-last",
     .what = "w2 has the processors of the master's host: it is asked after the other host.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (1), .tree = LOOP (3, 100 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_NEIGHBOUR,
                 .at_ns = AT (0),
                 .peer = 0,
                 .way = 2,
                 .duration_ns = PXI_SECOND}}},
    {.name = "neighbour-full",
     .what = "Another program uses both processors of the worker's host for a while: it is busy so "
             "long.",
     .slots = {1, 2},
     .jobs = {{.peer = 0, .at_ns = AT (1), .tree = LOOP (3, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_NEIGHBOUR,
                 .at_ns = AT (0),
                 .peer = 1,
                 .factor = 2,
                 .duration_ns = 100 * PXI_MS}}},
    {.name = "killed-asked",
     .what = "The worker crashes before the probe is there: no answer, so it is placed elsewhere.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (3, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + UNDER_WAY, .peer = 1}}},
    {.name = "killed-answered",
     .what = "The worker crashes right after it sent the result: that counts, nothing is redone.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (3, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (300) + 3 * UNDER_WAY, .peer = 1}}},
    {.name = "orphaned-asked",
     .what = "The master crashes before its probe is there: the worker takes it, then abandons it.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 60 * PXI_SECOND)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + UNDER_WAY, .peer = 0}},
     .may_end = true,
     .last_ns = 3 * PXI_SECOND},
    {.name = "orphaned-answered",
     .what = "The master crashes while the result is on its way: the worker is free at once.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 300 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (300) + 3 * UNDER_WAY, .peer = 0}},
     .may_end = true},
    {.name = "both-killed",
     .what = "Master and worker crash at once: the other worker abandons what it had of them.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (3, 60 * PXI_SECOND)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 0},
                {.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 1}},
     .may_end = true,
     .last_ns = 3 * PXI_SECOND},
    {.name = "twice",
     .what = "Every message comes twice: every subtask runs once and is delivered once.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (4, 100 * PXI_MS)}},
     .twice = true},
    {.name = "hidden",
     .what = "A peer takes no connections: a newcomer gives it no work before it has called, and "
             "then does.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 2, .at_ns = AT (450), .tree = LOOP (3, 100 * PXI_MS)},
              {.peer = 2, .at_ns = AT (3000), .tree = LOOP (3, 100 * PXI_MS)}},
     .faults = {{.kind = PXI_FAULT_START, .at_ns = AT (400), .peer = 2}},
     .hidden = 2,
     .late = 3},
    {.name = "program",
     .what = "Nobody else has the program: the others get it from the master, and offer slots once "
             "they can run it.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (6, 100 * PXI_MS),
               .program = 1,
               .program_bytes = 1000000}},
     .takes = 6},
    {.name = "program-lost",
     .what = "The master dies before it has sent the program: another one that has it is asked.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (8, 400 * PXI_MS), .program = 1},
              {.peer = 1, .at_ns = AT (0), .tree = LOOP (8, 400 * PXI_MS), .program = 1}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + 3 * UNDER_WAY, .peer = 0}},
     .may_end = true,
     .takes = 4},
    {.name = "program-rest",
     .what =
         "The master dies when a part of the program has come: another one is asked for the rest.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (8, 400 * PXI_MS),
               .program = 1,
               .program_bytes = 5000000},
              {.peer = 1, .at_ns = AT (0), .tree = LOOP (8, 400 * PXI_MS), .program = 1}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + 7 * UNDER_WAY, .peer = 0}},
     .may_end = true,
     .takes = 4},
    {.name = "program-cannot",
     .what = "One of the others cannot run the program: it says so, is not asked again soon, and "
             "the other one helps.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 100 * PXI_MS), .program = 1}},
     .takes = 6,
     .unfit = 2},
    {.name = "need",
     .what = "Two of the others do not fit what the job needs: they say so, and only the third one "
             "helps.",
     .slots = {1, 1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 100 * PXI_MS), .need = "gpu=1"}},
     .fits = 9},
    {.name = "need-elsewhere",
     .what = "The job's own peer does not fit what it needs: only its root runs there.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (4, 100 * PXI_MS), .need = "gpu=1"}},
     .speculation = true,
     .volunteers = true,
     .fits = 4},
    {.name = "need-silent",
     .what =
         "A worker freezes, and the job's own peer cannot run its subtask: it asks another peer.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 500 * PXI_MS), .need = "gpu=1"}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (200), .peer = 1, .duration_ns = 4 * PXI_SECOND}},
     .speculation = true,
     .fits = 6},
    {.name = "request",
     .what = "Subtasks at three peers ask for the same: one peer computes it, the others wait and "
             "get the result.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = SAME (8, 3, 100 * PXI_MS, .n_numbers = 0)}}},
    {.name = "request-large",
     .what = "The same with a large result: it stays where it was computed until another peer asks "
             "for it.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = SAME (8, 3, 100 * PXI_MS, .result_size = 1000000)}}},
    {.name = "request-lost",
     .what = "Two jobs ask for the same. The peer of the first dies: the other one computes what "
             "was begun there.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 1, .at_ns = AT (0), .tree = SAME (8, 1, 100 * PXI_MS, .n_numbers = 0)},
              {.peer = 0, .at_ns = AT (5), .tree = SAME (8, 1, 100 * PXI_MS, .n_numbers = 0)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (50), .peer = 1}},
     .may_end = true},
    {.name = "request-home-lost",
     .what =
         "The home of the request dies: who computes it and who waits for it turn to the next one.",
     .slots = {1, 1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = SAME (1, 3, 100 * PXI_MS, .n_numbers = 0)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (50), .peer = 1}}},
    {.name = "verify",
     .what = "What another peer has computed is repeated here once a slot is idle. The results are "
             "alike.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 100 * PXI_MS), .verify_ppm = 1000000}}},
    {.name = "verify-elsewhere",
     .what = "The job's peer has another kind of processor than the others, so these repeat each "
             "other's subtasks.\n"
             "# The tasks are impure.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = TREE (3, 100 * PXI_MS, 64, .impure_ppm = 1000000),
               .verify_ppm = 1000000}},
     .other = 6},
    {.name = "verify-alone",
     .what = "No other peer has the processor of the one that has computed a subtask: the job "
             "ends, and says so.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 100 * PXI_MS), .verify_ppm = 1000000}},
     .other = 2},
    {.name = "once",
     .what = "Subtasks that start at most once. One worker dies, and what it had is not started "
             "again. What another\n"
             "# one was too busy for goes on.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = TREE (4, 500 * PXI_MS, 64, .once_levels = 1)},
              {.peer = 2, .at_ns = AT (0) - PXI_MS, .tree = NUMBERED (1, 300 * PXI_MS, 0)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (200), .peer = 1}}},
    {.name = "once-asked",
     .what = "The worker dies before it answers. Its subtask may have started, so the answer is "
             "awaited until the\n"
             "# peer is lost, and with it the subtask.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = TREE (3, 500 * PXI_MS, 64, .once_levels = 1)}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + UNDER_WAY, .peer = 1}}},
    {.name = "file",
     .what = "A task needs a large file that the first peer offers: it comes in parts, a few at a "
             "time.",
     .slots = {1, 1},
     .files = {{.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 9000000}}},
    {.name = "file-queue",
     .what = "Tasks of one peer need four files: two come at once, the others after them.",
     .slots = {1, 1},
     .files = {{.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 3000000},
               {.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 9000000},
               {.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 1000},
               {.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 1000}}},
    {.name = "file-frozen",
     .what = "The peer that offers a file stands still for a while: the others wait, and get the "
             "rest from it.",
     .slots = {1, 1},
     .files = {{.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 9000000}},
     .faults = {{.kind = PXI_FAULT_PAUSE,
                 .at_ns = AT (0) + 5 * UNDER_WAY,
                 .peer = 0,
                 .duration_ns = 4 * PXI_SECOND}}},
    {.name = "file-lost",
     .what = "The peer that offers a file dies: the task hears that the file does not come.",
     .slots = {1, 1},
     .files = {{.from = 0, .to = 1, .at_ns = AT (0), .size_bytes = 9000000}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (0) + 5 * UNDER_WAY, .peer = 0}}},
    {.name = "heir",
     .what = "The submitter of a job with one copy dies: its heir runs the root again, and finds "
             "what has ended.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 300 * PXI_MS), .copies = 1}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (500), .peer = 0}}},
    {.name = "heir-lost",
     .what = "The heir dies: another one is chosen, and gets all that has ended.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, PXI_SECOND), .copies = 1}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (500), .peer = 1}}},
    {.name = "heir-twice",
     .what = "The submitter stands still, and an heir takes its place. It resumes: the root that "
             "ends first ends both.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, PXI_SECOND), .copies = 1}},
     .faults =
         {{.kind = PXI_FAULT_PAUSE, .at_ns = AT (500), .peer = 0, .duration_ns = 4 * PXI_SECOND}},
     .last_ns = PXI_SECOND},
    {.name = "heir-leaving",
     .what = "The submitter leaves at once: it says so, and its heir goes on without a pause.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 300 * PXI_MS), .copies = 1}},
     .faults = {{.kind = PXI_FAULT_DRAIN, .at_ns = AT (500), .peer = 0, .way = 1}}},
    {.name = "heir-left",
     .what = "An application leaves its job alone: the root begins at an heir, and only there.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0,
               .at_ns = AT (0),
               .tree = LOOP (2, 300 * PXI_MS),
               .copies = 1,
               .leave_ns = 30 * PXI_SECOND}},
     .faults = {{.kind = PXI_FAULT_DRAIN, .at_ns = AT (20), .peer = 0, .way = 1}}},
    {.name = "heir-waits",
     .what = "The submitter leaves, and finishes the root first: its heirs wait for that.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (12, PXI_SECOND), .copies = 2}},
     .faults =
         {{.kind = PXI_FAULT_DRAIN, .at_ns = AT (500), .peer = 0, .duration_ns = 20 * PXI_SECOND}}},
    {.name = "heir-power-cut",
     .what = "All peers lose their power, and the submitter stays away: another one goes on with "
             "what its journal has.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (6, 300 * PXI_MS), .copies = 2}},
     .faults = {{.kind = PXI_FAULT_POWER_CUT,
                 .at_ns = AT (500),
                 .peer = 1,
                 .duration_ns = PXI_SECOND,
                 .factor = 3}},
     .sync_ns = 5 * PXI_MS},
    {.name = "upgrade",
     .what = "The peers are upgraded one by one, the root's peer first. It finds the job in its "
             "journal and leaves it to the old side. The last one goes on with the job.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (5, 8 * PXI_SECOND), .copies = 2}},
     .faults = {UPGRADE (0, 500, 4000), UPGRADE (1, 14000, 4000), UPGRADE (2, 28000, 500)},
     .sync_ns = 5 * PXI_MS},
    {.name = "upgrade-ended",
     .what = "The job ends on the old side, which is upgraded afterwards: the peer that has "
             "waited with the root hears the outcome, and does not run the job again.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 1, .at_ns = AT (0), .tree = LOOP (2, 2 * PXI_SECOND), .copies = 2}},
     .faults = {UPGRADE (0, 500, 500), UPGRADE (1, 9000, 500), UPGRADE (2, 10000, 500)},
     .sync_ns = 5 * PXI_MS,
     .last_ns = 35 * PXI_SECOND},
    {.name = "upgrade-heir",
     .what = "An heir is upgraded, and waits while the root's peer refuses it. That peer dies for "
             "good: the heir takes over.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, 12 * PXI_SECOND), .copies = 1}},
     .faults = {UPGRADE (1, 500, 500), {.kind = PXI_FAULT_CRASH, .at_ns = AT (10000), .peer = 0}},
     .sync_ns = 5 * PXI_MS},
    {.name = "upgrade-other",
     .what = "A peer that has never had the job is upgraded. It does not hold up the heir when "
             "the root's peer dies.",
     .slots = {1, 1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (9000), .tree = LOOP (2, PXI_SECOND), .copies = 1}},
     .faults = {UPGRADE (2, 100, 500), {.kind = PXI_FAULT_CRASH, .at_ns = AT (9500), .peer = 0}}},
    {.name = "upgrade-runner",
     .what = "The root's peer stops responding, and comes back with another version before the "
             "detection time is over. Both sides wait until the heir is upgraded, too.",
     .slots = {1, 1},
     .jobs = {{.peer = 0, .at_ns = AT (0), .tree = LOOP (2, PXI_SECOND), .copies = 1}},
     .faults = {{.kind = PXI_FAULT_CRASH, .at_ns = AT (500), .peer = 0},
                UPGRADE (0, 501, 0),
                {.kind = PXI_FAULT_START, .at_ns = AT (1000), .peer = 0},
                UPGRADE (1, 12000, 500)},
     .sync_ns = 5 * PXI_MS},
};

enum { N_STORIES = sizeof stories / sizeof stories[0] };

static void tell (void *context, uint64_t now_ns, const char *who, const char *line)
{
    told_t *told = context;
    if (now_ns < told->from_ns || told->size + 600 > TEXT_MAX)
        return;
    told->size +=
        (size_t)snprintf (told->text + told->size, TEXT_MAX - told->size, "%6llu  %-5s  %s\n",
                          (unsigned long long)((now_ns - told->from_ns) / PXI_MS), who, line);
}

static void describe (const struct story *story, pxi_world_config *config, pxi_world_peer *peers)
{
    *config = pxi_world_config_default ();
    for (config->n_peers = 0; config->n_peers < PEERS_MAX && story->slots[config->n_peers];)
        config->n_peers++;
    for (uint32_t i = 0; i < config->n_peers; i++)
        peers[i] = (pxi_world_peer){.slots = story->slots[i],
                                    .speed_permille = 1000,
                                    .has_one_worker = story->has_one_worker,
                                    .takes = story->takes >> i & 1,
                                    .unfit = story->unfit >> i & 1,
                                    .facts = story->fits >> i & 1 ? "gpu=1\n" : NULL,
                                    .processor = story->other >> i & 1,
                                    .hidden = story->hidden == i + 1,
                                    .absent = story->late == i + 1};
    while (config->n_jobs < 2 && story->jobs[config->n_jobs].tree.fan_max)
        config->n_jobs++;
    while (config->n_faults < FAULTS_MAX && story->faults[config->n_faults].at_ns)
        config->n_faults++;
    while (config->n_files < FILES_MAX && story->files[config->n_files].size_bytes)
        config->n_files++;
    config->files = story->files;
    config->peers = peers;
    config->trial_ns = 20 * PXI_MS;
    config->jobs = story->jobs;
    config->faults = story->faults;
    config->core.speculation = story->speculation;
    config->core.volunteers = story->volunteers;
    config->core.isolated = !story->embedded;
    config->sync_ns = story->sync_ns;
    config->network.duplicate_ppm = story->twice ? 1000000 : 0;
}

/* NULL: fine; else what went wrong. */
static const char *play (const struct story *story, told_t *told)
{
    static char why[PXI_WORLD_WHY_SIZE];
    pxi_world_peer peers[PEERS_MAX];
    pxi_world_config config;
    pxi_world_report report;
    describe (story, &config, peers);
    told->from_ns = START_NS;
    told->size = (size_t)snprintf (told->text, TEXT_MAX, "# %s\n", story->what);
    config.sink = tell;
    config.sink_context = told;
    pxi_world *world = pxi_world_new (&config);
    pxi_world_run_jobs (world, START_NS + 60 * PXI_SECOND);
    pxi_world_read (world, &report);
    if (story->last_ns)
        pxi_world_run_until (world, report.now_ns + story->last_ns);
    told->from_ns = UINT64_MAX; /* told enough */
    pxi_world_settle (world);
    pxi_world_read (world, &report);
    bool over = pxi_world_jobs_over (world) && (story->may_end || !report.n_jobs_ended);
    pxi_world_free (&world);
    if (report.verdict != PXI_VERDICT_FINE) {
        memcpy (why, report.why, sizeof why);
        return why;
    }
    return over ? NULL : "the job did not finish";
}

static size_t read_file (const char *path, char *text)
{
    FILE *file = fopen (path, "r");
    if (!file)
        return 0;
    size_t size = fread (text, 1, TEXT_MAX - 1, file);
    fclose (file);
    text[size] = 0;
    return size;
}

static bool write_file (const char *path, const told_t *told)
{
    FILE *file = fopen (path, "w");
    bool fine = file && fwrite (told->text, 1, told->size, file) == told->size;
    if (file && fclose (file))
        fine = false;
    return fine;
}

static void print_difference (const char *expected, const char *told)
{
    uint32_t line = 1;
    const char *start = told, *expected_start = expected;
    for (; *told && *told == *expected; told++, expected++) {
        if (*told != '\n')
            continue;
        line++;
        start = told + 1;
        expected_start = expected + 1;
    }
    printf ("# line %u: expected \"%.*s\"\n", line, (int)strcspn (expected_start, "\n"),
            expected_start);
    printf ("# line %u: got      \"%.*s\"\n", line, (int)strcspn (start, "\n"), start);
}

static bool test_story (const struct story *story, const char *directory, told_t *told,
                        char *expected)
{
    char path[1024];
    snprintf (path, sizeof path, "%s/%s.txt", directory, story->name);
    const char *why = play (story, told);
    if (why) {
        printf ("# %s\n", why);
        return false;
    }
    if (getenv ("PX_TRACE_UPDATE"))
        return write_file (path, told);
    size_t size = read_file (path, expected);
    if (size == told->size && !memcmp (expected, told->text, size))
        return true;
    print_difference (size ? expected : "", told->text);
    return false;
}

int main (int argc, char **argv)
{
    if (argc < 2 || argc > 3) {
        fprintf (stderr, "usage: stories DIRECTORY [NAME]\n");
        return 2;
    }
    told_t told = {.text = malloc (TEXT_MAX)};
    char *expected = calloc (1, TEXT_MAX);
    if (!told.text || !expected)
        return 2;
    bool fine = true;
    if (argc == 2)
        printf ("1..%d\n", N_STORIES);
    for (uint32_t i = 0; i < N_STORIES; i++) {
        if (argc == 3 && strcmp (argv[2], stories[i].name) != 0)
            continue;
        if (argc == 3) {
            const char *why = play (&stories[i], &told);
            printf ("%s%s\n", told.text, why ? why : "");
            continue;
        }
        bool passed = test_story (&stories[i], argv[1], &told, expected);
        printf ("%sok %u - %s: %s\n", passed ? "" : "not ", i + 1, stories[i].name,
                stories[i].what);
        fine = fine && passed;
    }
    free (told.text);
    free (expected);
    return fine ? 0 : 1;
}
