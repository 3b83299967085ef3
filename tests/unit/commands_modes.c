/* The manual's table of file modes is what policy/modes.h decides. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "base/print.h"
#include "commands/policy/modes.h"

static const char *name_mode (file_mode mode)
{
    return (const char *[]){"not used", "virtual root", "copy mode", "in place"}[mode];
}

Test (commands_modes, the_manual_has_the_table_of_all_choices)
{
    static const struct {
        const char *name;
        mode_options options;
        bool isolates;
    } rows[] = {
        {"none", {0}, false},
        {"`--not-here`, `--need`, `--detach` or `--spool`", {.is_bound = true}, false},
        {"`-S` or Slurm", {.is_managed = true}, false},
        {"`--copy`", {.copies = true}, false},
        {"`--live`, also with the options above", {.is_managed = true, .has_live = true}, false},
        {"`--isolate`", {0}, true},
    };
    static const mode_host hosts[] = {{.is_like_here = true, .is_own = true, .has_root = true},
                                      {.has_root = true, .shares = true},
                                      {.shares = true},
                                      {0}};
    static char page[1 << 16];
    char table[2048];
    pxi_printer to = {table, sizeof table, 0};
    pxi_print (&to, "| Options | Your host | A host with FUSE | A host without, that shares your "
                    "directory | Any other host |\n|---|---|---|---|---|\n");
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_print (&to, "| %s |", rows[i].name);
        for (size_t k = 0; k < sizeof hosts / sizeof *hosts; k++)
            pxi_print (&to, " %s |",
                       name_mode (modes_choose (modes_allow (rows[i].options), rows[i].isolates,
                                                hosts[k])));
        pxi_print (&to, "\n");
    }
    FILE *file = fopen (TEST_FILES_PAGE, "re");
    cr_assert (file && fread (page, 1, sizeof page - 1, file) > 0 && fclose (file) == 0);
    cr_expect (strstr (page, table), "put this table into %s:\n%s", TEST_FILES_PAGE, table);
}
