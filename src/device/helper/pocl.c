/* Removes damaged files from the cache of PoCL. That driver trusts each file that exists, and aborts in every run that
 * needs an empty one. It compiles a missing file again.
 *
 * Its files have no checksums. But a power cut empties a file, fills it with zeros or cuts off its end, and the headers
 * of both formats reveal that. */
#include "device/helper/state.h"

#include <endian.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "base/file.h"
#include "base/print.h"
#include "module/elf_file.h"

enum { OPEN_DIRECTORIES_MAX = 8 };
#define BITCODE_MAGIC "BC\xc0\xde"
#define UNFINISHED "tempfile" /* begins the name of a file that the driver is still writing */

static bool read_exactly (int fd, void *to, size_t size, off_t at)
{
    return pxi_file_read_at (fd, to, size, at) == (ssize_t)size;
}

/* The table of sections ends a shared library. */
static bool is_whole_library (int fd)
{
    pxi_elf file = {.fd = fd};
    ElfW (Shdr) last;
    return pxi_elf_read_header (&file) &&
           pxi_elf_section (&file, file.header.e_shnum - 1U, &last) && last.sh_type != SHT_NULL;
}

/* LLVM bitcode is a series of blocks. Each begins with a word that is not 0, and with its length in words. */
static bool is_whole_bitcode (int fd, off_t size)
{
    uint32_t words[2];
    off_t at = sizeof *words;
    if (!read_exactly (fd, words, sizeof words, 0) ||
        memcmp (words, BITCODE_MAGIC, sizeof *words) != 0)
        return false;
    while (at < size && read_exactly (fd, words, sizeof words, at) && words[0])
        at += (off_t)(sizeof words + le32toh (words[1]) * sizeof *words);
    return at == size;
}

static int remove_if_damaged (const char *path, const struct stat *status, int type,
                              struct FTW *place)
{
    const char *name = path + place->base, *suffix = strrchr (name, '.');
    if (type != FTW_F || !suffix || strncmp (name, UNFINISHED, strlen (UNFINISHED)) == 0)
        return 0;
    const bool is_library = strcmp (suffix, ".so") == 0,
               is_bitcode = strcmp (name, "program.bc") == 0;
    const int fd = is_library || is_bitcode ? open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    if (fd >= 0 && !(is_library ? is_whole_library (fd) : is_whole_bitcode (fd, status->st_size)))
        unlink (path);
    pxi_descriptor_close (fd);
    return 0;
}

void pxi_pocl_remove_damaged (const char *cache)
{
    char path[PATH_MAX];
    if (pxi_format (path, sizeof path, "%s/pocl", cache) < PATH_MAX)
        nftw (path, remove_if_damaged, OPEN_DIRECTORIES_MAX, FTW_PHYS);
}
