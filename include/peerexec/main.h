/* px_start () and px_main (), which give a program a peer and the `--px-` options. job.h includes this header. */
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
 *  The output of tasks appears once, on the stream to which they wrote it. `--px-help` lists all options, which the
 *  environment variable PX_OPTIONS can hold, too. The peer is set up with `--px-listen ADDRESS`, `--px-join ADDRESS`
 *  (repeatable), `--px-slots N`, `--px-name NAME`, `--px-key FILE`, `--px-devices LIST` and `--px-stack-kib KIB`.
 *  `--px-processes` gives each slot its own process. `--px-local N` starts N serving copies of the program for this
 *  run, without devices. `--px-with FILE` ships a file (see px_task_file ()), and `--px-also FILE` ships a build for
 *  another CPU type. Both are repeatable.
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
 *             an impure task. docs/reference/purity.md has the exit codes of --px-try.
 *  Threads:   Call it from the program's main thread. px_main () handles SIGTERM and SIGINT while it serves. While it
 *             serves or `run` has jobs, it also handles SIGSEGV to name a task that overflows its stack, unless the
 *             program has its own handler. A parallel loop installs such a handler for good.
 *  Since:     0.1 */
typedef int px_main_fn (px_peer *peer, int argc, char **argv);
PX_API int px_main (int argc, char **argv, const px_module_def *module, px_main_fn *run);

/** Start peerexec in an application that keeps its own main (). Call it first, because remote hosts run the program up
 *  to this call, and then use that process for its tasks.
 *
 *      int main (int argc, char **argv)
 *      {
 *          px_start (&argc, &argv);
 *          ...
 *          PX_MAP (px_default_peer (), price, options, n, prices);
 *
 *  It reads the options of px_main () from the environment variable PX_OPTIONS and from the arguments, and removes them
 *  from *argc and *argv. If `argc` or `argv` is NULL, it reads the arguments of the process, and leaves them in place.
 *  With an option, the peer opens at once, and otherwise when it is first used. exit () closes the peer. A second call
 *  does nothing, but exits with 1 if it comes from another library with tasks and the same module name. PX_MODULE () is
 *  optional: without it, the module has the name of the calling source file.
 *
 *  px_start is a macro, which passes the program's tasks. Other languages call the function, which passes none.
 *  Errors:    The program exits with the codes of px_main (): within this call after an invalid option, `--px-help`,
 *             `--px-serve` and `--px-try`, and at its end if `--px-want` is not met or `--px-verify` fails.
 *  Threads:   Call it from the program's main thread, before others start. Signals are handled as in px_main ().
 *  Since:     0.5 */
PX_API void px_start (int *argc, char ***argv);

/** Return the peer of px_start (), or that of px_main () while `run` runs. If the peer is not open yet in this process,
 *  open it; if that fails, print the reason and exit. So a child of fork () gets a peer of its own. Return NULL if
 *  there is no such peer: before px_start (), after exit () has closed the peer, and in a process that serves other
 *  peers.
 *  Ownership: The library closes the peer. px_peer_close () does nothing to it.
 *  Threads:   Call it from any thread.
 *  Since:     0.5 */
PX_API px_peer *px_default_peer (void);

/** Do what px_start () does, with the tasks of `module`; NULL = none.
 *  Threads:   Call it from the program's main thread.
 *  Since:     0.5 */
PX_API void px_start_module (int *argc, char ***argv, const px_module_def *module);

/* Return the module of a program without PX_MODULE (). Its name is that of `file`, up to the first character that
 * names may not contain. */
PX_INLINE const px_module_def *px_implicit_module (const char *file)
{
    static char name[PX_NAME_SIZE_MAX + 1] = "main";
    static const px_module_def module = PX_MODULE_DEF (name, PX_IMPLICIT_VERSION);
    const char *const slash = __builtin_strrchr (file, '/'), *const stem = slash ? slash + 1 : file;
    size_t size =
        __builtin_strspn (stem, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-");
    if (size && size < sizeof name) {
        __builtin_memcpy (name, stem, size);
        name[size] = 0;
    }
    return &module;
}

PX_INLINE void px_start_in_file (int *argc, char ***argv, const char *file)
{
    const px_module_def *const defined = &px_module_if_defined;
    px_start_module (argc, argv, defined ? defined : px_implicit_module (file));
}

#define px_start(argc, argv) px_start_in_file (argc, argv, __FILE__)

#ifdef __cplusplus
}
#endif
#endif
