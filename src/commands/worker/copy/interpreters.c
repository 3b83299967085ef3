/* The file that the kernel opens to run a program, without a system call: the interpreter of a script, or the dynamic
 * loader of an ELF file. */
#include <elf.h>
#include <fcntl.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/copy/state.h"

enum { HEAD_SIZE = 256 /* bytes that the kernel reads of a script */ };

typedef union head {
    char line[HEAD_SIZE + 1];
    Elf32_Ehdr narrow;
    Elf64_Ehdr wide;
} head;

/* Read an entry of the program header table, in the 64-bit form. */
static bool read_segment (int fd, const head *of, size_t index, Elf64_Phdr *found)
{
    Elf32_Phdr narrow;
    if (of->line[EI_CLASS] == ELFCLASS64)
        return index < of->wide.e_phnum &&
               pxi_file_read_at (fd, found, sizeof *found,
                                 (off_t)(of->wide.e_phoff + index * sizeof *found)) ==
                   sizeof *found;
    if (index >= of->narrow.e_phnum ||
        pxi_file_read_at (fd, &narrow, sizeof narrow,
                          (off_t)(of->narrow.e_phoff + index * sizeof narrow)) != sizeof narrow)
        return false;
    *found = (Elf64_Phdr){
        .p_type = narrow.p_type, .p_offset = narrow.p_offset, .p_filesz = narrow.p_filesz};
    return true;
}

static bool read_loader (int fd, const head *of, char path[PATH_MAX])
{
    Elf64_Phdr segment;
    for (size_t i = 0; read_segment (fd, of, i, &segment); i++) {
        const size_t size = segment.p_filesz;
        if (segment.p_type == PT_INTERP)
            return size > 1 && size <= PATH_MAX &&
                   pxi_file_read_at (fd, path, size, (off_t)segment.p_offset) == (ssize_t)size &&
                   !path[size - 1];
    }
    return false;
}

bool interpreters_find (const char *program, char path[PATH_MAX])
{
    head start = {0};
    const int fd = open (program, O_RDONLY | O_CLOEXEC);
    bool is_found = fd >= 0 && pxi_file_read (fd, start.line, HEAD_SIZE) > 0;
    if (!strncmp (start.line, "#!", 2)) {
        const char *name = start.line + 2 + strspn (start.line + 2, " \t");
        pxi_format (path, PATH_MAX, "%.*s", (int)strcspn (name, " \t\n"), name);
    } else {
        is_found =
            is_found && !memcmp (start.line, ELFMAG, SELFMAG) && read_loader (fd, &start, path);
    }
    pxi_descriptor_close (fd);
    return is_found && *path;
}
