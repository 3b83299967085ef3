/* The checksum by which the submitter and a worker find out whether they have the same page. It is NH with 64-bit words
 * (Krovetz, "Message authentication on 64-bit architectures", 2006), folded to one word. The worker's module can link
 * no library, and this needs only one multiplication for 16 bytes, so it keeps up with memory on any CPU. */
#ifndef PXI_SNAPSHOT_PAGE_SUM_H
#define PXI_SNAPSHOT_PAGE_SUM_H

#include <string.h>
#include <unistd.h>

#include "base/prng.h"
#include "snapshot/format.h"

enum { PXI_PAGE_WORDS = PXI_PAGE / sizeof (uint64_t) };

typedef struct pxi_page_key {
    uint64_t words[PXI_PAGE_WORDS];
    uint64_t zero_sum; /* of a page of zeros */
} pxi_page_key;

/* Return the checksum of a page, which is never 0. The CPU's own prefetcher would stop at the end of each page. */
static inline uint64_t pxi_page_sum_of (const pxi_page_key *key, const void *page)
{
    __extension__ typedef unsigned __int128 wide;
    enum { LINE_WORDS = 8 };
    wide sum = 0;
    for (size_t line = 0; line < PXI_PAGE_WORDS; line += LINE_WORDS) {
        const char *bytes = (const char *)page + line * sizeof (uint64_t);
        __builtin_prefetch ((const void *)((uintptr_t)bytes + PXI_PAGE), 0, 2);
#pragma GCC unroll 4
        for (size_t i = 0; i < LINE_WORDS; i += 2) {
            uint64_t a, b;
            memcpy (&a, bytes + i * sizeof a, sizeof a);
            memcpy (&b, bytes + (i + 1) * sizeof b, sizeof b);
            sum += (wide)(a + key->words[line + i]) * (b + key->words[line + i + 1]);
        }
    }
    const uint64_t folded = pxi_mix64 ((uint64_t)(sum >> 64)) ^ (uint64_t)sum;
    return folded ? folded : 1;
}

static inline void pxi_page_key_init (pxi_page_key *key)
{
    static const char zeros[PXI_PAGE];
    uint64_t word = UINT64_C (0x7065657265786563);
    for (size_t i = 0; i < PXI_PAGE_WORDS; i++)
        key->words[i] = word = pxi_mix64 (word + i);
    key->zero_sum = pxi_page_sum_of (key, zeros);
}

/* Return the name of a library's contents; 0 = it is none. Its first page has the linker's digest of the whole
 * file, the build id. Different files without one can get the same name, so the name only suggests where to look. */
static inline uint64_t pxi_library_name (const pxi_page_key *key, int fd)
{
    char page[PXI_PAGE];
    if (pread (fd, page, sizeof page, 0) != sizeof page || memcmp (page, "\177ELF", 4) != 0)
        return 0;
    return pxi_mix64 (pxi_page_sum_of (key, page) + (uint64_t)lseek (fd, 0, SEEK_END)) | 1;
}

#endif
