/* The texts that peer-up exchanges with Slurm, and with runs and nodes. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "peer-up/sbatch.h"

static scaling policy;

Test (sbatch, options_expand_but_operators_are_literal)
{
    static const char *const rows[][2] = {
        {"--constraint=intel|amd", "<--constraint=intel|amd>"},
        {"-C [(a&b)*2&c*1]", "<-C><[(a&b)*2&c*1]>"},
        {"a;b <c >d #e /*", "<a;b><<c><>d><#e></*>"},
        {"'a|b $X' \"c|'$X\" d\\|e", "<a|b $X><c|'x  y><d|e>"},
        {"$X ~/log ${NONE:-a|b}|c", "<x><y></home/alice/log><a|b|c>"},
        {"$(echo a | tr a ')')|`echo c | cat`|$((1 + (2 * 3)))", "<)|c|7>"},
        {"\"$(echo \"a|b\" | cat)\"|", "<a|b|>"},
        {"a\nb \\\n c '\\'|", "<a><b><c><\\|>"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char escaped[256], words[256] = "";
        sbatch_escape (rows[i][0], escaped);
        setenv ("OPTIONS", escaped, 1);
        /* NOLINTNEXTLINE(cert-env33-c): the shell is what reads these words */
        FILE *shell = popen ("HOME=/home/alice X='x  y'; eval \"printf '<%s>' $OPTIONS\"", "r");
        cr_assert (shell && fgets (words, sizeof words, shell) && pclose (shell) == 0);
        cr_expect_str_eq (words, rows[i][1]);
    }
}

Test (sbatch, the_last_cluster_option_counts)
{
    static const char *const rows[][2] = {
        {"", "default"},
        {"--cluster-constraint=x\n--comment=-Mx", "default"},
        {"-N\n2\n-M\na,b\n-t\n5", "a,b"},
        {"-Ma\n--clusters=b", "b"},
        {"--cluster\nall", "all"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char clusters[16] = "default";
        sbatch_find_clusters (rows[i][0], clusters, sizeof clusters);
        cr_expect_str_eq (clusters, rows[i][1]);
    }
}

Test (sbatch, filters_and_variables_of_an_enclosing_job_are_hidden)
{
    static const char *const hidden[] = {"SQUEUE_PARTITION",  "SCANCEL_INTERACTIVE", "SBATCH_WAIT",
                                         "SLURM_MEM_PER_CPU", "SLURMD_NODENAME",     "SRUN_DEBUG"};
    static const char *const kept[] = {"PATH",           "SBATCH_ACCOUNT", "SLURM_CONF",
                                       "SLURM_CLUSTERS", "SLURM_A B",      "CUDA_VISIBLE_DEVICES"};
    for (size_t i = 0; i < sizeof hidden / sizeof *hidden; i++)
        cr_expect (sbatch_hides (hidden[i], false), "%s", hidden[i]);
    for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
        cr_expect_not (sbatch_hides (kept[i], false), "%s", kept[i]);
    cr_expect (sbatch_hides ("CUDA_VISIBLE_DEVICES", true));
}

Test (sbatch, jobs_are_tracked_by_id_and_cluster)
{
    const allocation *all = policy.all;
    cr_assert_null (sbatch_take_job (&policy, "42 hours are left\n", ""));
    cr_assert (sbatch_take_job (&policy, "Your account is default\n7", "") && all[0].id == 7);
    cr_assert (sbatch_take_job (&policy, "8;far", "b,far") && sbatch_take_job (&policy, "9", ""));
    cr_assert_str_eq (all[1].cluster, "far");
    cr_assert (sbatch_take_states (&policy, "7 RUNNING 3\n\n5 TIMEOUT 1\n6", "", true));
    cr_assert (policy.n == 3 && all[0].state == JOB_RUNNING && all[0].n_nodes == 3);
    cr_assert (all[1].state == JOB_PENDING && all[2].state == JOB_GONE);
    sbatch_take_states (&policy, "CLUSTER: b\n10 COMPLETING 1\n8 TIMEOUT 1", "b,far", false);
    cr_assert (policy.n == 4 && all[3].state == JOB_ENDING && all[0].state == JOB_RUNNING);
    cr_assert_str_eq (all[3].cluster, "b");
    cr_assert (all[1].state == JOB_GONE && strcmp (all[1].state_name, "TIMEOUT") == 0);
}

Test (load, an_entry_is_read_whole_or_not_at_all)
{
    char path[] = "/tmp/px-load-XXXXXX";
    pxi_load large, small = {.serial = 2}, back;
    cr_assert (close (mkstemp (path)) == 0);
    memset (&large, 0xff, sizeof large);
    cr_assert (pxi_load_write (path, &large, true) && pxi_load_read (path, &back));
    cr_assert_arr_eq (&back, &large, sizeof back);
    cr_assert (pxi_load_write (path, &small, false) && pxi_load_read (path, &back));
    cr_assert_arr_eq (&back, &small, sizeof back);
    FILE *torn = fopen (path, "r+");
    cr_assert (torn && fseek (torn, 40, SEEK_SET) == 0 && fputs ("7", torn) >= 0 && !fclose (torn));
    cr_assert_not (pxi_load_read (path, &back));
    cr_assert (truncate (path, 0) == 0 && !pxi_load_read (path, &back) && unlink (path) == 0);
    cr_assert_not (pxi_load_write (path, &large, false));
}

Test (load, further_sizes_are_counted_with_the_last)
{
    pxi_queued_tasks queued[PXI_LOAD_SIZES_MAX] = {{0}};
    pxi_load_add (queued, (pxi_amount){.cpus = 9}, 0);
    for (uint64_t cpus = 0; cpus <= PXI_LOAD_SIZES_MAX + 2; cpus++)
        pxi_load_add (queued, (pxi_amount){.cpus = cpus}, 1);
    cr_assert (queued[0].n == 2 && queued[0].each.cpus == 1);
    cr_assert_eq (queued[PXI_LOAD_SIZES_MAX - 1].n, 3);
}
