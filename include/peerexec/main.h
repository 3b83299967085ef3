/* px_main (), which turns a program with tasks into a peer with command-line options. job.h includes this header. */
#ifndef PEEREXEC_MAIN_H
#define PEEREXEC_MAIN_H

#include <peerexec/peer.h>

#ifdef __cplusplus
extern "C" {
#endif

/** Run a complete peerexec program from main (). px_main () reads the options that start with `--px-`, opens a peer,
 *  and calls `run` with the remaining arguments. With `--px-serve`, the program instead works for other peers until it
 *  receives SIGTERM or SIGINT.
 *
 *      int main (int argc, char **argv) { return px_main (argc, argv, &px_module_v1, run); }
 *
 *  The output of tasks appears once, on the stream to which they wrote it. `--px-help` lists all options. The peer is
 *  set up with `--px-listen ADDRESS`, `--px-join ADDRESS` (repeatable), `--px-slots N`, `--px-name NAME`,
 *  `--px-key FILE`, `--px-devices LIST` and `--px-stack-kib KIB`. `--px-processes` gives each slot its own process.
 *  `--px-local N` starts N serving copies of the program for this run, without devices. `--px-with FILE` ships a file
 *  (see px_task_file ()), and `--px-also FILE` ships a build for another CPU type. Both are repeatable.
 *
 *  `--px-want N`, `--px-need NEED`, `--px-verify SHARE` (5% or 0.05), `--px-priority N` and `--px-compute-again` set
 *  the fields of px_job_options with these names. `--px-keep-results DIR` stores memoized results for later runs.
 *  `--px-keep-results-mib` and `--px-results-mib` limit them on disk and in memory. `--px-input-mib` and
 *  `--px-result-mib` allow task inputs and results of up to 1024 MiB. `--px-bar` shows the progress of jobs. `--px-try`
 *  runs the program alone and with other peers, and reports what is not ready for a cluster.
 *
 *  The program's tuning profile is applied automatically, unless `--px-profile FILE|none` overrides it. `--px-tune`
 *  improves the profile by one step. `--px-report` prints the overhead, the branch numbers and their sources.
 *  `--px-job-name NAME` names the program's jobs for monitors.
 *  Units:     Returns the exit code of `run`, except in these cases. It returns 1 if the peer cannot be opened, 2 for
 *             an invalid option, and 5 if --px-want is not met. It returns 6 if `run` returned 0 but --px-verify found
 *             an impure task. docs/guides/purity.md has the exit codes of --px-try.
 *  Threads:   Call it from the program's main thread. px_main () handles SIGTERM and SIGINT while it serves. While it
 *             serves or `run` has jobs, it also handles SIGSEGV to name a task that overflows its stack, unless the
 *             program has its own handler.
 *  Since:     0.1 */
typedef int px_main_fn (px_peer *peer, int argc, char **argv);
PX_API int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run);

#ifdef __cplusplus
}
#endif
#endif
