/* Does the suite notice? One test per mutant of mutants.h: with it a world must turn red. The world that its line names
 * is played first. If a change of the core has made that one green, others follow until one is red, and its seed is
 * printed for the line. A mutant that survives says that a check is missing. Each world runs in a process of its own,
 * since a mutant may also fail an assertion of the core.
 *
 *     mutants               all of them, and the core as it is, which must stay green
 *     mutants NAME [SEED]   one, with why each seed was red; or of one seed only
 *
 * Writes TAP. */
#include <inttypes.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "memory.h"
#undef calloc
#undef malloc
#include "common/carrier.h"
#include "mutants.h"
#include "sim/swarm.h"

enum { GREEN_SEEDS = 40, SEEDS_MAX = 1000, HANGS_AFTER_S = 60 };
enum { EXIT_GREEN = 0, EXIT_RED = 1 };

px_mutant px_mutant_on;

/* Memory does not run out here. */
void *memory_calloc (size_t n, size_t size)
{
    return calloc (n, size);
}

void *memory_malloc (size_t size)
{
    return malloc (size);
}

typedef struct mutant {
    const char *name, *what;
    uint64_t seed;
} mutant_t;

static const mutant_t mutants[] = {{"NONE", "the core as it is", 0},
#define LINE(name, seed, what) {#name, what, seed},
                                   PX_MUTANTS (LINE)
#undef LINE
};
enum { N_MUTANTS = sizeof mutants / sizeof *mutants };

/* True: it was noticed. */
static bool play (uint64_t seed)
{
    static pxi_world_report report;
    pxi_swarm swarm;
    carrier_t carrier = {0};
    pxi_swarm_draw (&swarm, seed);
    swarm.config.carry = swarm.config.damage_ppm ? carrier_carry : NULL;
    swarm.config.carry_context = &carrier;
    pxi_world *world = pxi_world_new (&swarm.config);
    if (!world)
        abort ();
    pxi_world_play (world, NULL, &report);
    pxi_world_free (&world);
    carrier_fini (&carrier);
    pxi_swarm_fini (&swarm);
    if (report.verdict == PXI_VERDICT_FINE)
        return false;
    report.why[strcspn (report.why, "\n")] = 0;
    printf ("# seed %" PRIu64 ": %s\n", seed, report.why);
    return true;
}

/* In the child. */
static int hunt (px_mutant mutant, uint64_t from, uint64_t to)
{
    px_mutant_on = mutant;
    alarm (HANGS_AFTER_S); /* ended by SIGALRM, which is no red */
    for (uint64_t seed = from; seed <= to; seed++) {
        if (play (seed))
            return EXIT_RED;
    }
    return EXIT_GREEN;
}

static bool is_red (int status)
{
    if (WIFSIGNALED (status))
        printf ("# ended by signal %d\n", WTERMSIG (status));
    return (WIFSIGNALED (status) && WTERMSIG (status) == SIGABRT) ||
           (WIFEXITED (status) && WEXITSTATUS (status) == EXIT_RED);
}

static bool is_green (int status)
{
    return WIFEXITED (status) && WEXITSTATUS (status) == EXIT_GREEN;
}

static int child_of (px_mutant mutant, uint64_t from, uint64_t to)
{
    int status = -1;
    fflush (stdout);
    pid_t child = fork ();
    if (child == 0) {
        int code = hunt (mutant, from, to);
        fflush (stdout);
        _exit (code);
    }
    if (child < 0 || waitpid (child, &status, 0) != child)
        abort ();
    return status;
}

static uint64_t first_of (px_mutant mutant)
{
    const char *name = mutants[mutant].name;
    return !strcmp (name, "HEIR_UNSYNCED")     ? PXI_SWARM_JOURNALS_FROM + 1
           : !strncmp (name, "DEVICE_", 7)     ? PXI_SWARM_DEVICES_FROM + 1
           : !strncmp (name, "LARGE_", 6)      ? PXI_SWARM_LARGE_FROM + 1
           : !strncmp (name, "BRING_", 6)      ? PXI_SWARM_PROGRAMS_FROM + 1
           : !strncmp (name, "NEED_", 5)       ? PXI_SWARM_NEEDS_FROM + 1
           : !strncmp (name, "REQUEST_", 8)    ? PXI_SWARM_REQUESTS_FROM + 1
           : !strncmp (name, "PROCESSOR_", 10) ? PXI_SWARM_VERIFY_FROM + 1
           : !strncmp (name, "HEIR_", 5)       ? PXI_SWARM_HEIRS_FROM + 1
           : !strncmp (name, "ONCE_", 5)       ? PXI_SWARM_ONCE_FROM + 1
           : !strncmp (name, "FILE_", 5)       ? PXI_SWARM_FILES_FROM + 1
           : !strncmp (name, "RELAY_", 6)      ? PXI_SWARM_RELAY_FROM + 1
           : !strncmp (name, "DATA_", 5)       ? PXI_SWARM_DATA_FROM + 1
           : !strncmp (name, "USERS_", 6)      ? PXI_SWARM_USERS_FROM + 1
           : !strncmp (name, "SIZED_", 6)      ? PXI_SWARM_SIZED_FROM + 1
           : !strncmp (name, "TREES_", 6)      ? PXI_SWARM_TREES_FROM + 1
           : !strncmp (name, "MIX_", 4)        ? PXI_SWARM_MIX_FROM + 1
                                               : 1;
}

/* Return the seed of a world that is red with it, counted from the first of its kind; 0: none is. */
static uint64_t notice (px_mutant mutant)
{
    uint64_t before = first_of (mutant) - 1, known = mutants[mutant].seed;
    if (is_red (child_of (mutant, before + known, before + known)))
        return known;
    for (uint64_t seed = 1; seed <= SEEDS_MAX; seed++) {
        if (is_red (child_of (mutant, before + seed, before + seed)))
            return seed;
    }
    return 0;
}

static bool test (px_mutant mutant)
{
    const mutant_t *line = &mutants[mutant];
    uint64_t seed = notice (mutant);
    printf ("%sok %d - %s: without \"%s\", red at seed %" PRIu64 "\n", seed ? "" : "not ",
            mutant + 1, line->name, line->what, seed);
    if (seed != line->seed)
        printf ("# mutants.h names seed %" PRIu64 ", which is green\n", line->seed);
    return seed;
}

static bool test_none (void)
{
    bool fine = is_green (child_of (PX_MUTANT_NONE, 1, GREEN_SEEDS));
    printf ("%sok 1 - the core as it is: green within %d seeds\n", fine ? "" : "not ", GREEN_SEEDS);
    return fine;
}

static int find (const char *name)
{
    for (int i = 0; i < N_MUTANTS; i++) {
        if (!strcmp (mutants[i].name, name))
            return i;
    }
    fprintf (stderr, "mutants: no \"%s\" in mutants.h\n", name);
    exit (2);
}

static int explore (const char *name, const char *only)
{
    px_mutant mutant = (px_mutant)find (name);
    uint64_t from = only ? strtoull (only, NULL, 10) : first_of (mutant);
    uint64_t to = only ? from : from + SEEDS_MAX - 1;
    uint32_t n_red = 0;
    for (uint64_t seed = from; seed <= to; seed++)
        n_red += is_red (child_of (mutant, seed, seed));
    printf ("# %u of %" PRIu64 " seeds red\n", n_red, to - from + 1);
    return 0;
}

int main (int argc, char **argv)
{
    if (argc > 1)
        return explore (argv[1], argc > 2 ? argv[2] : NULL);
    printf ("1..%d\n", N_MUTANTS);
    bool fine = test_none ();
    for (int mutant = 1; mutant < N_MUTANTS; mutant++)
        fine &= test ((px_mutant)mutant);
    return fine ? 0 : 1;
}
