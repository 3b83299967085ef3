/* The kernel tells which pages are touched (mincore). A copy is a sparse mapping of the same layout. */
#include "module/pages.h"

#include <link.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "module/reads.h"

enum {
    COPIED_SIZE_MAX = 256 << 20, /* address space of a copy */
    /* Smaller variables are read without asking the kernel, which takes a swapped page for untouched. */
    SPARSE_SIZE_MIN = 64 << 10,
};

static size_t page_size (void)
{
    return (size_t)sysconf (_SC_PAGESIZE);
}

/* The first object is the program. Its segments are sorted by address. */
static int take_program (struct dl_phdr_info *info, size_t size, void *context)
{
    uintptr_t mask = page_size () - 1, begin = 0, end = 0, file_end = 0;
    for (int i = 0; i < info->dlpi_phnum; i++) {
        const ElfW (Phdr) *part = &info->dlpi_phdr[i];
        uintptr_t at = info->dlpi_addr + part->p_vaddr;
        if (part->p_type != PT_LOAD || !(part->p_flags & PF_W))
            continue;
        if (begin && ((at & ~mask) > end || at < begin))
            return 1;
        begin = begin ? begin : at & ~mask;
        end = (at + part->p_memsz + mask) & ~mask;
        file_end = part->p_filesz ? at + part->p_filesz : file_end;
    }
    if (begin && end - begin <= COPIED_SIZE_MAX)
        *(pxi_pages *)context =
            (pxi_pages){(const char *)begin, end - begin, file_end ? file_end - begin : 0};
    return 1;
}

pxi_pages pxi_pages_of_program (void)
{
    pxi_pages pages = {0};
    dl_iterate_phdr (take_program, &pages);
    return pages;
}

/* Return a byte for each page, which is 0 if the page is zero for certain; NULL = unknown. The caller frees them. */
static unsigned char *touched_pages (const pxi_pages *pages)
{
    size_t page = page_size (), n = (pages->size + page - 1) / page;
    unsigned char *touched = malloc (n);
    if (!touched || mincore ((void *)(uintptr_t)pages->begin, pages->size, touched) != 0) {
        free (touched);
        return NULL;
    }
    for (size_t i = 0; i < n; i++)
        touched[i] = (touched[i] & 1) || i * page < pages->file_size;
    return touched;
}

/* ---- copies ------------------------------------------------------------------------------------ */

void pxi_pages_read (void *to, const void *from, size_t size)
{
#ifdef __x86_64__
    __asm__ volatile("rep movsb" : "+D"(to), "+S"(from), "+c"(size) : : "memory");
#else
    for (size_t i = 0; i < size; i++)
        ((char *)to)[i] = ((const volatile char *)from)[i];
#endif
}

bool pxi_pages_copy (const pxi_pages *pages, char **copy_p)
{
    size_t page = page_size (), n = pages->size / page, n_touched = 0;
    unsigned char *touched = pages->begin ? touched_pages (pages) : NULL;
    for (size_t i = 0; touched && i < n; i++)
        n_touched += touched[i];
    if (!touched || n_touched * page > PXI_PAGES_CHEAP_SIZE) {
        pxi_pages_free_copy (pages, copy_p);
    } else if (!*copy_p) {
        void *room = mmap (NULL, pages->size, PROT_READ | PROT_WRITE,
                           MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        *copy_p = room == MAP_FAILED ? NULL : room;
    }
    for (size_t i = 0; touched && *copy_p && i < n; i++)
        if (touched[i])
            pxi_pages_read (*copy_p + i * page, pages->begin + i * page, page);
    free (touched);
    return *copy_p != NULL;
}

void pxi_pages_free_copy (const pxi_pages *pages, char **copy_p)
{
    if (*copy_p)
        munmap (*copy_p, pages->size);
    *copy_p = NULL;
}

/* ---- checksums --------------------------------------------------------------------------------- */

/* Return 0 for 0, and different numbers for different values at one position. */
static uint64_t mix (uint64_t value, uint64_t position)
{
    value *= (2 * position + 1) * UINT64_C (0x9e3779b97f4a7c15);
    value = (value ^ value >> 32) * UINT64_C (0xd6e8feb86659fd93);
    return value ^ value >> 32;
}

/* Add up the bytes from offset `at` to `end`. The offsets count from the beginning of a page. */
PXI_UNCHECKED static uint64_t add_up (const char *base, size_t at, size_t end)
{
    uint64_t sum = 0, word;
    for (; at < end && at % sizeof word; at++)
        sum += mix ((unsigned char)base[at], at);
    for (; at + sizeof word <= end; at += sizeof word) {
        __builtin_memcpy (&word, base + at, sizeof word);
        sum += mix (word, at);
    }
    for (; at < end; at++)
        sum += mix ((unsigned char)base[at], at);
    return sum;
}

static uint64_t add_up_touched (const pxi_pages *pages, size_t first, uint64_t *n_read)
{
    size_t page = page_size ();
    unsigned char *touched = pages->size >= SPARSE_SIZE_MIN ? touched_pages (pages) : NULL;
    uint64_t sum = 0;
    for (size_t at = first, end; at < pages->size; at = end) {
        end = at - at % page + page < pages->size ? at - at % page + page : pages->size;
        if (touched && !touched[at / page])
            continue;
        sum += add_up (pages->begin, at, end);
        *n_read += end - at;
    }
    free (touched);
    return sum;
}

bool pxi_pages_equal_copy (const pxi_pages *pages, const char *copy)
{
    uint64_t n_read = 0;
    return add_up_touched (pages, 0, &n_read) ==
           add_up_touched (&(pxi_pages){copy, pages->size, pages->file_size}, 0, &n_read);
}

uint64_t pxi_pages_checksum (const char *bytes, size_t size, bool from_file, uint64_t *n_read)
{
    size_t first = (uintptr_t)bytes % page_size ();
    const pxi_pages pages = {bytes - first, first + size, from_file ? first + size : 0};
    return add_up_touched (&pages, first, n_read);
}
