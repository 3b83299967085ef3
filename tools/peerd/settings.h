/* Settings of peerd, from its command line and a configuration file. */
#ifndef TOOLS_PEERD_SETTINGS_H
#define TOOLS_PEERD_SETTINGS_H

#include <stdbool.h>
#include <stdint.h>

#include <peerexec/peer.h>

#include "common/config.h"

enum { EXIT_RUN = 1, EXIT_USAGE = 2 };

struct settings {
    const char *listen, *announce, *hosts, *name, *config, *ready_file, *log_level, *log_file,
        *busy_file, *key, *new_key, *cluster, *devices;
    list_option join, modules, attributes, shares;
    uint64_t slots, input_mib, result_mib, results_mib, keep_results_mib, data_mib, detect_ms,
        stack_kib, drain_ms, beacon;
    uint64_t keep_outcomes_mib, idle_s;
    const char *idle_file;
    double load_max, keep_outcomes_h;
    uint64_t job_memory, job_processes, task_files;
    double task_seconds, preempt_s, hand_back_s;
    const char *task_user, *task_group, *programs, *commands, *keep_results, *journal, *http,
        *http_token;
    const char *transport, *remove_host, *add_host;
    bool no_speculation, in_process, tcp_only, confine, desktop, new_cluster, add_key,
        drop_old_keys;
    config_texts texts;
};
#define SETTINGS_INIT                                                                              \
    {                                                                                              \
        .drain_ms = 30000, .preempt_s = 5, .hand_back_s = 30, .devices = "all",                    \
        .results_mib = RESULTS_MIB                                                                 \
    }

/* Read options, configuration file and addresses to join into `to`, which has the defaults. -1: go on; `why` may have a
 * remark. Otherwise the exit code: help was printed, or there is an error, which `why` says unless it was printed. */
int settings_read (int argc, char **argv, struct settings *to, char why[CONFIG_WHY_SIZE]);
/* Write the names of options that differ, and that an open peer cannot change, apart by ", "; "" = none. */
void settings_fixed (const struct settings *opened, const struct settings *wanted, char *names,
                     size_t size);

/* Fill the options of the peer, which point into `from`. The two paths may be NULL. False: the settings do not fit
 * together, as `why` says. */
bool peer_options_fill (const struct settings *from, const char *executor,
                        const char *device_helper, px_peer_options *options, char why[PX_WHY_SIZE]);

#endif
