/* The serial baseline of examples/records.c: sort a file of 100-byte records in memory.
 *
 *     radix FROM TO
 *
 * An LSD radix sort orders the first eight bytes of each record with its index. An insertion sort then breaks ties. */
#include <err.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { RECORD = 100, BITS = 8, DIGITS = 1 << BITS, BATCH = 10000 };

typedef struct key {
    uint64_t first;
    const unsigned char *record;
} key;

static void sort_by_digit (const key *from, key *to, size_t n, int shift)
{
    size_t starts[DIGITS + 1] = {0};
    for (size_t i = 0; i < n; i++)
        starts[(from[i].first >> shift) % DIGITS + 1]++;
    for (size_t digit = 0; digit < DIGITS; digit++)
        starts[digit + 1] += starts[digit];
    for (size_t i = 0; i < n; i++)
        to[starts[(from[i].first >> shift) % DIGITS]++] = from[i];
}

static void sort (key *keys, key *other, size_t n)
{
    for (int shift = 0; shift < 64; shift += 2 * BITS) {
        sort_by_digit (keys, other, n, shift);
        sort_by_digit (other, keys, n, shift + BITS);
    }
    for (size_t i = 1; i < n; i++) {
        const key next = keys[i];
        size_t at = i;
        for (; at && keys[at - 1].first == next.first &&
               memcmp (keys[at - 1].record, next.record, RECORD) > 0;
             at--)
            keys[at] = keys[at - 1];
        keys[at] = next;
    }
}

int main (int argc, char **argv)
{
    static unsigned char batch[BATCH][RECORD];
    struct stat status;
    if (argc != 3)
        errx (2, "usage: radix FROM TO");
    FILE *from = fopen (argv[1], "rb"), *to = from ? fopen (argv[2], "wb") : NULL;
    if (!to || fstat (fileno (from), &status) != 0)
        err (1, "%s", argv[from ? 2 : 1]);
    size_t n = (size_t)status.st_size / RECORD;
    unsigned char *records = malloc (n * RECORD + 1);
    key *keys = malloc (2 * n * sizeof *keys + 1);
    if (!records || !keys || fread (records, RECORD, n, from) != n)
        err (1, "%s", argv[1]);
    for (size_t i = 0; i < n; i++) {
        keys[i] = (key){0, records + i * RECORD};
        for (int byte = 0; byte < 8; byte++)
            keys[i].first = keys[i].first << 8 | keys[i].record[byte];
    }
    sort (keys, keys + n, n);
    for (size_t i = 0; i < n; i++) {
        memcpy (batch[i % BATCH], keys[i].record, RECORD);
        if (i % BATCH == BATCH - 1 || i == n - 1)
            fwrite (batch, RECORD, i % BATCH + 1, to);
    }
    if (ferror (to) || fclose (to) != 0)
        err (1, "%s", argv[2]);
    fclose (from);
    free (keys);
    free (records);
    return 0;
}
