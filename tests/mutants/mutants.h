/* The core with one protection taken away at a time: each must turn a world red.
 *
 * Included ahead of every source of the core when it is compiled for the tests of this folder. In src/core such a
 * place reads PXI_MUTANT (NAME), which is a constant 0 everywhere else. */
#ifndef PX_TESTS_MUTANTS_H
#define PX_TESTS_MUTANTS_H

/*  NAME (DEVICE_...: of the worlds with devices; LARGE_...: of those with large payloads; BRING_...: of those with
    programs; NEED_...: of those with needs; REQUEST_...: of those with requests; PROCESSOR_...: of those that compare
    results; HEIR_...: of those with copies; ONCE_...: of those whose subtasks start at most once; FILE_...: of those
    with large files; DATA_...: of those with results that stay; USERS_...: of those with several users; MIX_...:
    of those whose users need different resources; TREES_...: of those with trees of forks),
    seed of a world that is red without it, what is taken away */
#define PX_MUTANTS(X)                                                                              \
    X (TREES_WAITING_LATE, 20, "an attempt that waits for its subtasks is not late")               \
    X (TREES_RESULT_NOT_KEPT, 17, "a worker keeps results in case their master is lost")           \
    X (TREES_ORPHAN_STOPPED, 5, "a run outlives its master, so that it can be adopted")            \
    X (FORMER_SENDER, 31, "messages of a former self are dropped")                                 \
    X (FORMER_RECEIVER, 20, "messages for a former self are dropped")                              \
    X (RESTART_IGNORED, 1, "a restart ends what was shared with the former self")                  \
    X (LEASE_LAPSED, 2, "under a lapsed lease only what is free starts")                           \
    X (LEASE_FOREVER, 2, "a lease lapses")                                                         \
    X (RESERVATION_FOREVER, 8, "a reservation lapses")                                             \
    X (DISPATCH_TWICE, 2, "a dispatch that comes twice starts nothing twice")                      \
    X (PROBE_TWICE, 2, "a probe that comes twice starts nothing twice")                            \
    X (RESULT_TWICE, 5, "the first result ends the other attempts")                                \
    X (RESULT_OF_FORMER_ATTEMPT, 4, "a result counts for its own attempt only")                    \
    X (RESULT_OF_WRONG_PEER, 62, "a result counts from the peer that has the attempt only")        \
    X (NUMBER_IGNORED, 1, "the branch number caps the remote subtasks of a branch")                \
    X (BUDGET_IGNORED, 13, "speculation stays within its budget")                                  \
    X (BATCH_UNCOUNTED, 75, "each subtask of a batch counts as a worker of its branch")            \
    X (BATCH_BY_ITS_FIRST, 75, "what comes in a batch starts or goes back, each of it")            \
    X (CRASHES_FOREVER, 19, "what crashed PXI_CRASHES_MAX times is not tried again")               \
    X (CRASHERS_FORGOTTEN, 153, "what crashed a peer PXI_CRASHES_MAX times is not started there")  \
    X (CANCEL_NOT_SENT, 1, "what is no longer wanted is cancelled")                                \
    X (STOP_NOT_TOLD, 1, "a run that is stopped is told to the executor")                          \
    X (NEVER_ABANDONS, 24, "a worker abandons a silent master's attempts")                         \
    X (UNLISTED_RUNS_ON, 69, "what a handshake does not list is abandoned")                        \
    X (MISSING_IGNORED, 30, "what a worker's answer does not list is lost")                        \
    X (SHARED_NOT_AWAITED, 1, "a run waits for its shared input")                                  \
    X (FETCH_ONCE, 58, "a shared input that has not come is asked for again")                      \
    X (FETCH_FOR_EACH, 8, "a shared input is asked for once, whoever waits for it")                \
    X (LARGE_RESULT_FORGOTTEN, 29, "a worker says that a result is on its way")                    \
    X (LARGE_RESULT_REPEATED, 127, "a subtask whose result arrives is not done again")             \
    X (LARGE_INPUT_MISSED, 4, "an attempt whose input is on its way is not missing")               \
    X (LARGE_INPUTS_PILE_UP, 60, "no inputs are sent for slots whose inputs are on their way")     \
    X (LARGE_LEASE_LAPSES, 12, "a slot is held while its input arrives")                           \
    X (LARGE_SHARED_TWICE, 64, "a shared input that is on its way is not sent again")              \
    X (BRING_FOR_EACH, 7, "a program is asked for once, whoever waits for it")                     \
    X (BRING_IGNORED, 3, "subtasks go only to peers that have their program")                      \
    X (BRING_ONCE, 7, "a program that has not come is asked for again")                            \
    X (BRING_ANEW, 7, "another peer is asked for the rest of a program")                           \
    X (NEED_IGNORED, 1, "a peer that does not fit what a job needs runs none of it")               \
    X (BRING_UNTRUSTED, 10, "without a key, programs are not exchanged with other hosts")          \
    X (REQUEST_TWICE, 18, "who asks for what another peer computes waits for that")                \
    X (REQUEST_CLAIMED_FOREVER, 4, "a request whose peer is lost is computed by another one")      \
    X (REQUEST_ASKED_ONCE, 3, "a request whose answer has not come is repeated")                   \
    X (PROCESSOR_IGNORED, 7, "results of different kinds of processors are not compared")          \
    X (REQUEST_CYCLES_KEPT, 16, "a job fails if its requests wait for each other")                 \
    X (HEIR_NEVER, 18, "an heir goes on with the job of a lost peer")                              \
    X (HEIR_FOREVER, 157, "a lost heir is replaced")                                               \
    X (HEIR_KNOWS_NOTHING, 27, "heirs get what has ended")                                         \
    X (HEIR_TWICE, 86, "of two roots one stops")                                                   \
    X (HEIR_UNSYNCED, 1, "an heir with a journal confirms what is on disk")                        \
    X (ONCE_AGAIN, 3, "a subtask that starts at most once and was lost is not started again")      \
    X (FILE_ONCE, 1, "a part of a large file that has not come is asked for again")                \
    X (FILE_GIVEN_UP, 1, "a task hears that its file does not come")                               \
    X (RELAY_UNCHECKED, 10, "a relayed piece must have the checksum that its source has named")    \
    X (RELAY_ONCE, 10, "a holder that does not deliver is replaced")                               \
    X (DATA_MIXED, 13, "a part of a result that was computed again must have the same bytes")      \
    X (DATA_ANY_BYTES, 41, "a holder sends only the computation that is asked for")                \
    X (DATA_ANY_PART, 5, "a copy serves only the bytes that it has")                               \
    X (DATA_ROOM_IGNORED, 1, "results without room go to disk, or travel home")                    \
    X (DATA_SLOT_KEPT, 742, "a task that waits for lost data gives its slot back")                 \
    X (DATA_NOT_REDONE, 7, "a lost result is computed again")                                      \
    X (DATA_ASKED_ONCE, 1, "data that has not come is asked for again")                            \
    X (DATA_HELD_FOREVER, 35, "the data of a lost owner is dropped")                               \
    X (USERS_RETRY_GIVEN_BACK, 13, "a crashed subtask that is refused waits for another peer")     \
    X (USERS_GUEST_SERVES_ALL, 13, "a guest runs only its own jobs")                               \
    X (SIZED_ONE_SLOT, 7, "a wide task holds all its CPUs")                                        \
    X (SIZED_SPACE_IGNORED, 3, "memory and GPUs are given out once")                               \
    X (SIZED_NO_DRAIN, 13, "a host drains for a large task")                                       \
    X (SIZED_NEVER_RESUMED, 6, "a task that has waited gets its CPUs back")                        \
    X (SIZED_NOT_LENT, 4, "a task that waits for subtasks lends them its memory and GPUs")         \
    X (MIX_TURN_REVOKED, 208, "a wide task keeps its turn until it starts")                        \
    X (MIX_GRANT_UNUSED, 208, "a grant of a job with a suspended task resumes that task")          \
    X (DEVICE_LEASE_KEPT, 2, "a lease of a device ends with its slots")                            \
    X (DEVICE_OVERBOOKED, 2, "a device has no more chunks than slots")

typedef enum px_mutant {
    PX_MUTANT_NONE,
#define PX_MUTANT_ENUM(name, seed, what) PX_MUTANT_##name,
    PX_MUTANTS (PX_MUTANT_ENUM)
#undef PX_MUTANT_ENUM
} px_mutant;

extern px_mutant px_mutant_on;

#undef PXI_MUTANT
#define PXI_MUTANT(name) (px_mutant_on == PX_MUTANT_##name)

#endif
