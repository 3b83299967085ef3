/* exec: the record of a submitter. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "exec/pool.h"
#include "exec/purity/record.h"

/* Return the size of the sample. Its process had RATE=5 and MY_TOKEN=abc, and has shipped data/rate.txt. */
static size_t read_sample (char bytes[PXI_RECORD_SIZE_MAX])
{
    char path[PATH_MAX];
    snprintf (path, sizeof path, "%s/submitter-1", getenv ("TESTS_STORED"));
    FILE *file = fopen (path, "re");
    cr_assert (file);
    const size_t size = fread (bytes, 1, PXI_RECORD_SIZE_MAX, file);
    fclose (file);
    return size;
}

static pxi_setting_kind kind_of (pxi_record *record, const char *name)
{
    static pxi_purity purity;
    static pxi_pool pool = {.purity = &purity};
    purity.record = record;
    pxi_bytes *answer = pxi_record_answer (&(pxi_user){.pool = &pool}, PXI_QUERY_ENVIRONMENT, name);
    const pxi_setting_kind kind = *(const uint8_t *)pxi_bytes_data (answer);
    pxi_bytes_release (answer);
    return kind;
}

Test (record, of_version_1_opens)
{
    char bytes[PXI_RECORD_SIZE_MAX];
    pxi_record *record = pxi_record_read (bytes, read_sample (bytes));
    cr_assert (record);
    cr_assert_str_eq (record->directories[PXI_RECORD_WORK], "/usr/share");
    cr_assert_str_eq (record->directories[PXI_RECORD_HOME], "/home");
    cr_assert_str_eq (record->zone, "XYZ-7");
    cr_assert (pxi_record_is_shipped (record, "/usr/lib/../share/./data//rate.txt"));
    cr_assert (!pxi_record_is_shipped (record, "rate.txt"));
    setenv ("RATE", "5", 1);
    cr_assert_eq (kind_of (record, "RATE"), PXI_SETTING_SET);
    cr_assert_eq (kind_of (record, "MY_TOKEN"), PXI_SETTING_SECRET);
    cr_assert_eq (kind_of (record, "RATES"), PXI_SETTING_UNSET);
    free (record);
}

Test (record, that_is_cut_has_only_whole_parts)
{
    char bytes[PXI_RECORD_SIZE_MAX];
    const size_t size = read_sample (bytes), marks = 5 * sizeof (pxi_record_mark);
    for (size_t cut = 0; cut < size; cut++) {
        pxi_record *record = pxi_record_read (bytes, cut);
        cr_assert_eq (record != NULL,
                      cut >= size - marks && (size - cut) % sizeof (pxi_record_mark) == 0);
        free (record);
    }
}

Test (record, says_if_variables_are_left_out)
{
    char bytes[PXI_RECORD_SIZE_MAX], name[16];
    for (int i = 0; i < 1000; i++) {
        snprintf (name, sizeof name, "NAME_%d", i);
        setenv (name, "value", 1);
    }
    pxi_record *record = pxi_record_read (bytes, pxi_record_write (NULL, 0, bytes));
    cr_assert (record && !record->head.has_all_variables);
    free (record);
}
