/* exec: whether a task may use a path, from the facts of the submitter and of a worker. */
#include <criterion/criterion.h>
#include <sys/stat.h>

#include "exec/purity/facts.h"

static pxi_path_facts there, here;

/* The same file on a network file system, which has another device number on each host. */
static void share (void)
{
    there = (pxi_path_facts){.kernel = 1,
                             .file = {1, 20, 100, 5, 6, S_IFREG, true, true, true},
                             .parent = {1, 10, 0, 3, 4, S_IFDIR, true, true, true}};
    here = there;
    here.kernel = here.file.device = here.parent.device = 2;
}

static pxi_path_verdict verdict (pxi_file_access access)
{
    return pxi_path_verdict_of (&there, &here, access);
}

TestSuite (paths, .init = share);

Test (paths, a_shared_file_is_read_and_written)
{
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_SAME);
    cr_assert_eq (verdict (PXI_FILE_WRITTEN), PXI_PATH_SAME);
}

Test (paths, an_outdated_view_of_a_shared_file_is_compared)
{
    here.file.written_ns--;
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_IF_EQUAL);
    here.file.size--;
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_DIFFERS);
}

Test (paths, cloned_disks_are_not_shared)
{
    there.file.is_on_network = here.file.is_on_network = false;
    here.file.device = there.file.device;
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_IF_EQUAL);
    cr_assert_eq (verdict (PXI_FILE_WRITTEN), PXI_PATH_DIFFERS);
}

Test (paths, a_new_file_needs_a_shared_directory)
{
    there.file = here.file = (pxi_file_facts){0};
    cr_assert_eq (verdict (PXI_FILE_WRITTEN), PXI_PATH_SAME);
    here.parent.inode++;
    cr_assert_eq (verdict (PXI_FILE_WRITTEN), PXI_PATH_DIFFERS);
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_SAME);
}

Test (paths, a_file_that_one_host_lacks_differs)
{
    here.file = (pxi_file_facts){0};
    cr_assert_eq (verdict (PXI_FILE_PROBED), PXI_PATH_DIFFERS);
}

Test (paths, other_rights_differ)
{
    here.file.can_read = here.file.can_write = false;
    cr_assert_eq (verdict (PXI_FILE_READ), PXI_PATH_DIFFERS);
    cr_assert_eq (verdict (PXI_FILE_WRITTEN), PXI_PATH_DIFFERS);
}
