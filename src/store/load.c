/* An entry is one line of decimal numbers: a checksum of the rest, and the words of the struct. It is overwritten in
 * place, because NFS shows new contents at the next open (), but a renamed file only after up to a minute. */
#include "store/load.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/number.h"
#include "base/print.h"
#include "base/prng.h"
#include "store/rendezvous.h"

enum { N_WORDS = sizeof (pxi_load) / sizeof (uint64_t), LINE_SIZE = 2048 };
#define COUNT_MAX UINT32_MAX /* of one size, so that sums cannot overflow */

void pxi_load_add (pxi_queued_tasks queued[PXI_LOAD_SIZES_MAX], pxi_amount each, uint64_t n)
{
    pxi_queued_tasks *at = queued;
    each.cpus = pxi_max (each.cpus, 1);
    while (at < queued + PXI_LOAD_SIZES_MAX - 1 && at->n &&
           memcmp (&at->each, &each, sizeof each) != 0)
        at++;
    if (n && !at->n)
        at->each = each;
    at->n = pxi_min (at->n + pxi_min (n, COUNT_MAX), COUNT_MAX);
}

bool pxi_load_write (const char *path, const pxi_load *load, bool creates)
{
    char numbers[LINE_SIZE], line[LINE_SIZE];
    uint64_t words[N_WORDS];
    pxi_printer to = {numbers, sizeof numbers, 0};
    memcpy (words, load, sizeof words);
    for (size_t i = 0; i < N_WORDS; i++)
        pxi_print (&to, " %" PRIu64, words[i]);
    pxi_format (line, sizeof line, "%" PRIu64 "%s\n", pxi_mix_text (1, numbers), numbers);
    const int fd =
        open (path, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | (creates ? O_CREAT : 0), 0600);
    if (fd < 0)
        return false;
    (void)pxi_file_write (fd, line, strlen (line)); /* on a full disk, the entry stays empty */
    pxi_rendezvous_refresh (fd);
    close (fd);
    return true;
}

bool pxi_load_read (const char *path, pxi_load *load)
{
    char line[LINE_SIZE], *at;
    uint64_t words[N_WORDS];
    const int fd = open (path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return false;
    const ssize_t size = pxi_file_read (fd, line, sizeof line);
    close (fd);
    char *end = size > 0 ? memchr (line, '\n', (size_t)size) : NULL;
    if (!end)
        return false;
    *end = '\0';
    const uint64_t sum = strtoull (line, &at, 10);
    if (!*at || sum != pxi_mix_text (1, at))
        return false;
    for (size_t i = 0; i < N_WORDS; i++)
        words[i] = strtoull (at, &at, 10);
    memcpy (load, words, sizeof words);
    return true;
}
