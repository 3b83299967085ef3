/* A loop of a submitter with a newer CPU than the worker's (test_snapshot_cpus.py).
 *
 * This CPU could not run the variants that glibc selects for the other one. So the program only looks them up, and
 * prints a line "ADDRESS VALUE" for each word of its memory that would differ on that CPU: glibc's features, and every
 * pointer to a selected function. The test writes these words into the worker's copy of the snapshot.
 *
 * The arguments are the CPU, "avx512" or "fma4", and the names of the functions that glibc selects. */
#include <dlfcn.h>
#include <link.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/platform/x86.h>
#include <unistd.h>
#include <wchar.h>

#include <peerexec/peerexec.h>

#include "../../lib/hold.h"

enum { ITEMS = 64, PAGE = 4096, TEXT_SIZE = 9000, NAMES_MAX = 200 };

static char text[TEXT_SIZE];
static size_t (*volatile stored) (const char *) = strlen;
static pid_t submitter;
static double values[ITEMS];

/* ---- the other CPU ---------------------------------------------------------------------------- */

static unsigned *word_of (unsigned feature)
{
    const struct cpuid_feature *leaf = __x86_get_cpuid_feature_leaf (feature / 128);
    return (unsigned *)(uintptr_t)&leaf->active_array[feature % 128 / 32];
}

static void set (unsigned feature, bool is_active)
{
    unsigned *word = word_of (feature);
    void *page = (void *)((uintptr_t)word / PAGE * PAGE);
    mprotect (page, PAGE, PROT_READ | PROT_WRITE);
    *word = (*word & ~(1u << feature % 32)) | (unsigned)is_active << feature % 32;
    mprotect (page, PAGE, PROT_READ);
}

/* Nothing is bound while the features are wrong: each function that is called then was called before. */
static void print_differences (const char *cpu, char **names, int n_names)
{
    static const unsigned features[] = {x86_cpu_AVX512F,  x86_cpu_AVX512VL, x86_cpu_AVX512BW,
                                        x86_cpu_AVX512DQ, x86_cpu_RTM,      x86_cpu_FMA4,
                                        x86_cpu_FMA};
    enum { N = sizeof features / sizeof *features };
    const bool is_fma4 = !strcmp (cpu, "fma4");
    void *own[NAMES_MAX], *other[NAMES_MAX];
    bool was_active[N];
    unsigned words[N];
    for (int i = 0; i < n_names; i++)
        own[i] = dlsym (RTLD_DEFAULT, names[i]);
    for (int i = 0; i < N; i++)
        set (features[i], was_active[i] = x86_cpu_active (features[i]));
    for (int i = 0; i < N; i++)
        set (features[i], features[i] == x86_cpu_FMA    ? was_active[i] && !is_fma4
                          : features[i] == x86_cpu_FMA4 ? is_fma4
                                                        : !is_fma4);
    for (int i = 0; i < n_names; i++)
        other[i] = dlsym (RTLD_DEFAULT, names[i]);
    for (int i = 0; i < N; i++)
        words[i] = *word_of (features[i]);
    for (int i = 0; i < N; i++)
        set (features[i], was_active[i]);
    for (int i = 0; i < N; i++)
        printf ("features %p %#x\n", (void *)word_of (features[i]), words[i]);
    for (int i = 0; i < n_names; i++) {
        if (own[i] != other[i])
            printf ("function %p %p\n", own[i], other[i]);
    }
}

/* ---- the loop --------------------------------------------------------------------------------- */

/* Most of these functions are first called, and so bound, in the sandbox. snprintf () and qsort () call more. */
static double value_of (size_t i)
{
    char copy[TEXT_SIZE + 100], number[40];
    wchar_t wide[200] = {0};
    const char *from = text + i * i;
    snprintf (number, sizeof number, "%s %zu.%.10s", i % 2 ? "" : " ", i, "1415926535897");
    strncat (strcpy (copy, from), number, i % 30);
    memmove (copy + 1, copy, 50 * i);
    memset (copy + 7, 'q', 3 * i);
    wmemset (wide, L'w', i + 1);
    const size_t sum = stored (copy) + strnlen (from, 100 * i) + wcslen (wide) +
                       strspn (copy + 7, "qa") + (size_t)(strrchr (copy, 'c') - copy) +
                       (size_t)(strstr (from, "xyz") - from) + (memcmp (copy, from, i) > 0) +
                       (size_t)((const char *)memchr (from, 'z', 30 + i) - from) +
                       (strncasecmp (from, "ABCDEFG", i % 8) < 0) + (strcmp (copy, from) < 0) +
                       (strcasecmp (copy, from) < 0);
    return exp (sin ((double)sum + strtod (number, NULL)));
}

/* The worker's copy has only the pages that items have read. */
static int read_variables (struct dl_phdr_info *object, size_t size, void *context)
{
    for (const ElfW (Phdr) *at = object->dlpi_phdr; at < object->dlpi_phdr + object->dlpi_phnum;
         at++) {
        const uintptr_t begin = object->dlpi_addr + at->p_vaddr;
        const uintptr_t end =
            at->p_type == PT_LOAD && (at->p_flags & PF_W) ? begin + at->p_filesz : 0;
        for (uintptr_t page = begin / PAGE * PAGE; page < end; page += PAGE)
            (void)*(const volatile char *)page;
    }
    return 0;
}

/* The test knows by the host's name which items ran after it has changed the snapshot. */
static void item (size_t i, void *context)
{
    dl_iterate_phdr (read_variables, NULL);
    if (getpid () != submitter)
        hold ("closed", 0);
    values[i] = getpid () != submitter ? value_of (i) : -1;
}

int main (int argc, char **argv)
{
    int n_names = 0, n_equal = 0;
    while (n_names + 2 < argc && argv[n_names + 2][0] != '-' && n_names < NAMES_MAX)
        n_names++;
    print_differences (argv[1], argv + 2, n_names);
    printf ("waiting\n");
    fflush (stdout);
    px_start (&argc, &argv);
    submitter = getpid ();
    for (size_t i = 0; i < TEXT_SIZE - 1; i++)
        text[i] = (char)('a' + i % 26);
    PX_TRY (px_parallel_for (0, ITEMS, item, NULL, PX_WRITES (values)));
    for (size_t i = 0; i < ITEMS; i++)
        n_equal += values[i] == value_of (i);
    printf ("%d equal\n", n_equal);
    return 0;
}
