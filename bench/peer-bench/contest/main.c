/* A rival of peerexec, which `peer-bench rivals` starts for each measurement: PROGRAM THREADS TEST WORDS. Its answer
 * goes to standard output as a contest_answer. */
#include <stdio.h>
#include <stdlib.h>

#include "peer-bench/contest/contest.h"

int main (int argc, char **argv)
{
    contest_answer answer;
    long n_threads = argc == 4 ? strtol (argv[1], NULL, 10) : 0;
    if (n_threads < 1 || n_threads > 1024) {
        fputs (
            "This program is not meant to be started directly. Run 'peer-bench rivals' instead.\n",
            stderr);
        return 2;
    }
    contest_begin ((uint32_t)n_threads);
    if (!contest_run (argv[2], argv[3], &answer)) {
        fprintf (stderr,
                 "unknown workload or invalid arguments: '%s %s'; run 'peer-bench rivals' instead "
                 "of this program\n",
                 argv[2], argv[3]);
        return 2;
    }
    return fwrite (&answer, sizeof answer, 1, stdout) == 1 ? 0 : 1;
}
