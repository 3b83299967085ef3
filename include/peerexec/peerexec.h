/* peerexec: a decentralised executor for task trees. This header includes all that applications need.
 *
 * A whole program, which runs on all processors of this host and, if its user has a cluster, on those of all hosts:
 *
 *     #include <peerexec/peerexec.h>
 *     #include <stdio.h>
 *
 *     static long fib (long n)
 *     {
 *         return n < 2 ? n : fib (n - 1) + fib (n - 2);
 *     }
 *
 *     static void fill (size_t i, void *found)
 *     {
 *         ((long *)found)[i] = fib (38 + (long)i);
 *     }
 *
 *     int main (int argc, char **argv)
 *     {
 *         px_start (&argc, &argv);
 *         long found[4];
 *         PX_TRY (px_parallel_for (0, 4, fill, found, PX_WRITES (found)));
 *         printf ("%ld %ld %ld %ld\n", found[0], found[1], found[2], found[3]);
 *     }
 *
 *     cc first.c $(pkg-config --cflags --libs peerexec) && ./a.out
 *
 * This header includes the others. A program may also include only those that it needs:
 *
 *     loop.h       loops over the program's own memory: px_parallel_for (), px_parallel_reduce ()
 *     typed.h      functions of values as tasks: PX_FUNCTION, PX_RUN, PX_MAP, PX_SUM, PX_SPAWN, PX_SYNC, PX_PROGRAM
 *     fork.h       recursion without a cutoff: PX_VALUE_TASK, PX_FORK, PX_JOIN
 *     array.h      arrays of run-time size in typed calls
 *     steps.h      typed steps over resident results, checkpoints and shuffles
 *
 * Those five are the recommended interface for C, and peerexec.hpp is the one for C++. These are low-level:
 *
 *     task.h       untyped tasks, the functions that a task may call, and px_best () for searches
 *     module.h     PX_MODULE, PX_TASK: registration of tasks; PX_GLOBAL: variables that are shipped
 *     branch.h     many subtasks: px_branch_open (), px_for (), px_map (), also with a fold; broadcast data
 *     spawn.h      px_spawn (), px_sync (): fork-join with a few subtasks
 *     data.h       resident results, which remain on their workers, for sorts, joins and pipelines
 *     report.h     progress, errors and resource usage for monitors
 *     publish.h    low-level data references, for runtimes of other languages
 *     call.h       subtasks that are serialized only if they leave the host
 *
 * And these serve special purposes:
 *
 *     device.h     loops over arrays, in C and on OpenCL devices
 *     kernel.h     unchanged OpenCL kernels, with ranges of up to three dimensions
 *     buffer.h     data that stays on the devices between launches
 *     resources.h  CPUs, memory and GPUs of subtasks
 *     cost.h       what a task can declare about its work
 *     job.h        root tasks from outside: submit, wait, watch, cancel; px_job_run ()
 *     main.h       px_start () and px_main (): a program with a peer and `--px-` options
 *     attach.h     jobs that outlive the process that submitted them
 *     bulletin.h a message from one task to all tasks of its job
 *     talk.h       root tasks that get inputs and tell results while they run
 *     wait.h       blocking calls that return when their task is cancelled
 *     ask.h        questions of any task to the application that submitted its job
 *     file.h       files that are too large for inputs and results
 *     verify.h     which tasks have turned out not to be pure
 *     peer.h       this process as a peer of a cluster; peer_options.h has its options, and stats.h its counters
 *     key.h        another key for a cluster whose peers work
 *     service.h    peers that stay for months: other options without a restart
 *     error.h      px_err, and the chain of failures that a task ends with
 *     catch.h      exceptions of C++ in tasks
 *     errno.h      errno in tasks that wait */
#ifndef PEEREXEC_H
#define PEEREXEC_H

#include <peerexec/array.h>
#include <peerexec/ask.h>
#include <peerexec/attach.h>
#include <peerexec/branch.h>
#include <peerexec/bulletin.h>
#include <peerexec/buffer.h>
#include <peerexec/call.h>
#include <peerexec/call_control.h>
#include <peerexec/cost.h>
#include <peerexec/data.h>
#include <peerexec/device.h>
#include <peerexec/error.h>
#include <peerexec/file.h>
#include <peerexec/fork.h>
#include <peerexec/idle.h>
#include <peerexec/job.h>
#include <peerexec/kernel.h>
#include <peerexec/key.h>
#include <peerexec/loop.h>
#include <peerexec/main.h>
#include <peerexec/module.h>
#include <peerexec/peer.h>
#include <peerexec/peer_options.h>
#include <peerexec/publish.h>
#include <peerexec/report.h>
#include <peerexec/resources.h>
#include <peerexec/service.h>
#include <peerexec/spawn.h>
#include <peerexec/stats.h>
#include <peerexec/steps.h>
#include <peerexec/talk.h>
#include <peerexec/task.h>
#include <peerexec/typed.h>
#include <peerexec/verify.h>
#include <peerexec/version.h>
#include <peerexec/wait.h>

#endif
