/* module/elf_file: the dynamic loader that a program names. */
#include <criterion/criterion.h>
#include <limits.h>
#include <sys/mman.h>
#include <unistd.h>

#include "module/elf_file.h"

#define LOADER "/lib/ld-linux.so.2"

Test (elf, this_program_names_a_loader_that_exists)
{
    pxi_elf file;
    char path[PATH_MAX];
    cr_assert (pxi_elf_open ("/proc/self/exe", &file));
    cr_assert (pxi_elf_loader (&file, path, sizeof path));
    cr_expect_eq (access (path, X_OK), 0, "%s", path);
    pxi_elf_close (&file);
}

Test (elf, a_32_bit_program_names_its_loader_unless_it_is_truncated)
{
    typedef struct program {
        Elf32_Ehdr header;
        Elf32_Phdr segments[2];
        char loader[sizeof LOADER];
    } program;
    const program bytes = {.header = {.e_ident = {ELFMAG0, ELFMAG1, ELFMAG2, ELFMAG3, ELFCLASS32},
                                      .e_phoff = offsetof (program, segments),
                                      .e_phentsize = sizeof (Elf32_Phdr),
                                      .e_phnum = 2},
                           .segments[1] = {.p_type = PT_INTERP,
                                           .p_offset = offsetof (program, loader),
                                           .p_filesz = sizeof LOADER},
                           .loader = LOADER};
    char path[sizeof LOADER];
    pxi_elf file = {.fd = memfd_create ("program", 0)};
    cr_assert_eq (write (file.fd, &bytes, sizeof bytes), (ssize_t)sizeof bytes);
    cr_assert (pxi_elf_read_header (&file) && pxi_elf_loader (&file, path, sizeof path));
    cr_expect_str_eq (path, LOADER);
    cr_expect_not (pxi_elf_loader (&file, path, sizeof path - 1));
    cr_assert_eq (ftruncate (file.fd, offsetof (program, loader) + 1), 0);
    cr_assert (pxi_elf_read_header (&file));
    cr_expect_not (pxi_elf_loader (&file, path, sizeof path));
    pxi_elf_close (&file);
}
