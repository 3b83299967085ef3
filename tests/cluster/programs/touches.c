/* A program whose loops read chosen pages. It performs the steps that its arguments name, as STEP or STEP=VALUE.
 *
 * Each loop prints its number of remote items, and aborts unless a serial loop afterwards has the same results. An item
 * that has read its pages waits while its host is named "closed": see tests/lib/hold.h. */
#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <peerexec/peerexec.h>

#include "../../lib/hold.h"

enum { ITEMS = 64, PAGE = 4096, AREA = 32 << 20 };

/* The test finds a page in a worker's copy by its label. Items read only `value`, so they copy no label elsewhere. */
typedef struct page {
    char label[24];
    uint64_t noise[PAGE / 8 - 4];
    uint64_t value;
} page;

static page *pages;
static size_t n_pages, parameter;
static const char **held_secret;
static long item_ns;
static void *loaded;

static void need (bool is_true)
{
    if (!is_true)
        abort ();
}

static uint64_t mix (uint64_t value)
{
    value = (value ^ value >> 31) * UINT64_C (0x9e3779b97f4a7c15) + 1;
    return value ^ value >> 29;
}

/* ---- loops ------------------------------------------------------------------------------------ */

typedef uint64_t reader_fn (size_t item);

typedef struct call {
    reader_fn *reader;
    pid_t submitter;
    uint64_t sums[ITEMS];
    bool was_remote[ITEMS];
} call;

static void item (size_t i, void *context)
{
    call *of = context;
    of->sums[i] = of->reader (i);
    of->was_remote[i] = getpid () != of->submitter;
    if (item_ns)
        nanosleep (&(struct timespec){0, item_ns}, NULL);
    hold ("closed", of->was_remote[i]);
}

static void loop (reader_fn *reader)
{
    call of = {.reader = reader, .submitter = getpid ()};
    int n_remote = 0;
    need (!px_parallel_for (0, ITEMS, item, &of, PX_WRITES (of.sums), PX_WRITES (of.was_remote)));
    for (size_t i = 0; i < ITEMS; i++) {
        need (of.sums[i] == reader (i));
        n_remote += of.was_remote[i];
    }
    printf ("%d remote\n", n_remote);
}

/* Each item reads one of the pages from number `parameter` on. */
static uint64_t read_from (size_t i)
{
    return pages[parameter + i].value;
}

/* Each item reads the first `parameter` pages. */
static uint64_t read_first (size_t i)
{
    uint64_t sum = i;
    for (size_t at = 0; at < parameter; at++)
        sum = mix (sum + pages[at].value);
    return sum;
}

/* Each item reads all pages whose numbers are multiples of `parameter`. */
static uint64_t read_every (size_t i)
{
    uint64_t sum = i;
    for (size_t at = 0; at < n_pages; at += parameter)
        sum = mix (sum + pages[at].value);
    return sum;
}

/* Only two items do so. */
static uint64_t read_twice_every (size_t i)
{
    return i < 2 ? read_every (i) : i;
}

/* Each item reads `parameter` pages. */
static uint64_t read_randomly (size_t i)
{
    uint64_t sum = i;
    for (size_t k = 0; k < parameter; k++)
        sum = mix (sum + pages[sum % n_pages].value);
    return sum;
}

/* Each item reads its own part of the table, and the page on each side of that part. */
static uint64_t stencil (size_t i)
{
    uint64_t sum = i;
    for (size_t k = 0; k < n_pages / ITEMS + 2; k++)
        sum = mix (sum + pages[(n_pages / ITEMS * i + k + n_pages - 1) % n_pages].value);
    return sum;
}

/* The result ignores the contents, which other threads change. */
static uint64_t touch_all (size_t i)
{
    for (size_t at = 0; at < n_pages; at++)
        (void)*(volatile uint64_t *)&pages[at].value;
    return i;
}

static uint64_t hash_text (uint64_t hash, const char *text)
{
    while (text && *text)
        hash = mix (hash + (uint8_t)*text++);
    return hash;
}

static uint64_t read_plain_variables (size_t i)
{
    return hash_text (hash_text (i, getenv ("BEFORE")), getenv ("AFTER"));
}

static uint64_t read_held_secret (size_t i)
{
    return hash_text (i, *held_secret);
}

/* ---- other steps ------------------------------------------------------------------------------ */

static void map (size_t size, int protection, int flags, int file)
{
    n_pages = size / PAGE;
    need ((pages = mmap (NULL, size, protection, flags, file, 0)) != MAP_FAILED);
}

/* The pages of this table compress well. */
static void blank_table (const char *count)
{
    map (strtoul (count, NULL, 10) * PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    for (size_t at = 0; at < n_pages; at++)
        pages[at].value = mix (mix (at));
}

static void table (const char *count)
{
    blank_table (count);
    for (page *at = pages; at < pages + n_pages; at++) {
        uint64_t word = at->value;
        snprintf (at->label, sizeof at->label, "<page %d>", (int)(at - pages));
        for (size_t k = 0; k < sizeof at->noise / sizeof word; k++)
            at->noise[k] = word = mix (word);
    }
}

/* Shrink the table to one of the aligned areas that a worker reads ahead as a whole. */
static void one_area (const char *unused)
{
    need (n_pages >= 2 * AREA / PAGE);
    pages += -(uintptr_t)pages % AREA / PAGE;
    n_pages = AREA / PAGE;
}

static void change (const char *number)
{
    pages[atoi (number)].value++;
}

static void change_all (const char *unused)
{
    for (size_t at = 0; at < n_pages; at++)
        pages[at].value = mix (pages[at].value);
}

static void exclude (const char *number)
{
    need (!px_snapshot_exclude (&pages[atoi (number)], PAGE));
}

/* Read a line of standard input into a page of the table, in place of data that no item uses. */
static void read_into (const char *number)
{
    page *to = &pages[atoi (number)];
    need (fgets ((char *)to->noise, sizeof to->noise, stdin) != NULL);
}

/* Items that sleep leave work for every host, however few CPUs the hosts share. */
static void item_ms (const char *count)
{
    item_ns = atol (count) * 1000000;
}

static void map_shared (const char *path, int mode, int protection)
{
    const int file = open (path, mode);
    map ((size_t)lseek (file, 0, SEEK_END), protection, MAP_SHARED, file);
    close (file);
}

static void read_only_file (const char *path)
{
    map_shared (path, O_RDONLY, PROT_READ);
}

static void writable_file (const char *path)
{
    map_shared (path, O_RDWR, PROT_READ | PROT_WRITE);
}

/* Map a file of the same size at the table's address. */
static void other_file (const char *path)
{
    const int file = open (path, O_RDONLY);
    need (mmap (pages, n_pages * PAGE, PROT_READ, MAP_SHARED | MAP_FIXED, file, 0) == pages);
    close (file);
}

/* Make the constant pages of a library the table. loop_hosts.py builds such libraries, all for one address. */
static void library (const char *path)
{
    static const page *earlier;
    need ((loaded = dlopen (path, RTLD_NOW)) != NULL);
    pages = dlsym (loaded, "first_page");
    n_pages = (size_t)((page *)dlsym (loaded, "end_of_pages") - pages);
    need (!earlier || pages == earlier);
    earlier = pages;
}

static void unload (const char *unused)
{
    need (!dlclose (loaded));
}

/* Change a constant page, which stays writable. */
static void patch (const char *number)
{
    need (!mprotect (&pages[atoi (number)], PAGE, PROT_READ | PROT_WRITE));
    change (number);
}

static void protect (const char *unused)
{
    need (!mprotect (pages, n_pages * PAGE, PROT_READ));
}

/* Make the code of a library the table, and print its number of pages. */
static void code_of (const char *name)
{
    char line[PAGE];
    unsigned long begin = 0, end = 0;
    FILE *maps = fopen ("/proc/self/maps", "r");
    while (fgets (line, sizeof line, maps)) {
        if (strstr (line, name) && strstr (line, " r-xp "))
            need (sscanf (line, "%lx-%lx", &begin, &end) == 2);
    }
    fclose (maps);
    pages = (page *)begin;
    printf ("%zu pages\n", n_pages = (end - begin) / PAGE);
}

/* Make the heap the table. It contains the buffer of standard input. */
static void heap (const char *unused)
{
    char line[PAGE];
    unsigned long begin = 0, end = 0;
    FILE *maps = fopen ("/proc/self/maps", "r");
    need (maps && mallopt (M_TRIM_THRESHOLD, -1) && getchar () != EOF);
    while (fgets (line, sizeof line, maps)) {
        if (strstr (line, "[heap]"))
            need (sscanf (line, "%lx-%lx", begin ? &end : &begin, &end) == 2);
    }
    fclose (maps);
    pages = (page *)begin;
    n_pages = (end - begin) / PAGE;
}

/* The only lasting pointer is in the last page of the table, which no item has read before. */
static void hold_secret (const char *name)
{
    held_secret = (const char **)pages[n_pages - 1].noise;
    need ((*held_secret = getenv (name)) != NULL);
}

static void wait_for_line (const char *unused)
{
    printf ("waiting\n");
    while (getchar () > '\n')
        continue;
}

#define STEP(name) {#name, name, NULL},
#define LOOP(name) {#name, NULL, name},

static const struct {
    const char *name;
    void (*run) (const char *value);
    reader_fn *reader;
} steps[] = {
    STEP (blank_table) STEP (table) STEP (one_area) STEP (change) STEP (read_only_file)
        STEP (writable_file) STEP (other_file) STEP (heap) STEP (hold_secret) STEP (change_all)
            STEP (exclude) STEP (read_into) STEP (item_ms) STEP (library) STEP (unload) STEP (patch)
                STEP (protect) STEP (code_of) STEP (wait_for_line) LOOP (stencil) LOOP (read_from)
                    LOOP (read_every) LOOP (read_twice_every) LOOP (read_randomly) LOOP (touch_all)
                        LOOP (read_plain_variables) LOOP (read_held_secret) LOOP (read_first)};

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    setlinebuf (stdout);
    for (int i = 1; i < argc; i++) {
        char *value = argv[i];
        const char *name = strsep (&value, "=");
        size_t at = 0;
        while (strcmp (steps[at].name, name) != 0)
            need (++at < sizeof steps / sizeof *steps);
        parameter = value ? strtoul (value, NULL, 10) : 0;
        if (steps[at].run)
            steps[at].run (value);
        else
            loop (steps[at].reader);
    }
    return 0;
}
