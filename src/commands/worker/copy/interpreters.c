/* The file that the kernel opens to run a program, without a system call: the interpreter of a script, or the dynamic
 * loader of an ELF file. */
#include <fcntl.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "commands/worker/copy/state.h"
#include "module/elf_file.h"

enum { HEAD_SIZE = 256 /* bytes that the kernel reads of a script */ };

bool interpreters_find (const char *program, char path[PATH_MAX])
{
    char line[HEAD_SIZE + 1] = "";
    pxi_elf file = {.fd = open (program, O_RDONLY | O_CLOEXEC)};
    bool is_found = file.fd >= 0 && pxi_file_read (file.fd, line, HEAD_SIZE) > 0;
    if (!strncmp (line, "#!", 2)) {
        const char *name = line + 2 + strspn (line + 2, " \t");
        pxi_format (path, PATH_MAX, "%.*s", (int)strcspn (name, " \t\n"), name);
    } else {
        is_found =
            is_found && pxi_elf_read_header (&file) && pxi_elf_loader (&file, path, PATH_MAX);
    }
    pxi_descriptor_close (file.fd);
    return is_found && *path;
}
