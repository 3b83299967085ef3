/* The cases of test_loop_lengths.py: loops whose length is hard to predict. Local items that are long wait for the end
 * of standard input, so the test can see what other hosts do meanwhile. The program checks that each item has run once,
 * that none has seen the slot buffer of a running item, and that no more have run at once than it has slots. */
#include <peerexec/peerexec.h>

#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ITEMS_MAX = 100000 };

/* The items from `begin` to `end` are long. The first `n_timed` local ones sleep instead of waiting. */
typedef struct shape {
    const char *name;
    size_t n_before; /* short items of each of three earlier calls */
    size_t n, begin, end;
    int n_timed, sleep_ms;
} shape;

static const shape shapes[] = {{"more_before", 20000, 60, 0, 60, 12, 50},
                               {"equal_before", 400, 400, 0, 400, 12, 50},
                               {"two_after_many", 20000, 2, 0, 2, 0, 0},
                               {"two", 0, 2, 0, 2, 0, 0},
                               {"long_last", 0, 20060, 20000, 20060, 12, 50},
                               {"long_first", 0, 400, 0, 400, 200, 5},
                               {"all_wait", 400, 400, 0, 400, 0, 0},
                               {"slot_0", 0, 2000, 0, 2000, 2000, 20},
                               {"one", 0, 1, 0, 1, 1, 1100},
                               {"late", 2, 2, 0, 1, 1, 1100},
                               {"batch", 0, ITEMS_MAX, 3000, 3001, 1, 1100},
                               {"short", 400, 400, 0, 0, 0, 0}};

static pid_t own_pid;
static int counts[ITEMS_MAX];
static atomic_int n_long, n_running;
static int n_users[1025]; /* of each slot's buffer */
PX_SCRATCH (n_users);

static void await_input (void)
{
    char byte;
    while (read (STDIN_FILENO, &byte, 1) > 0)
        continue;
}

static void item (size_t i, void *context)
{
    const shape *of = context;
    const int is_slot_case = !strcmp (of->name, "slot_0");
    if (is_slot_case && getpid () != own_pid)
        puts ("remote");
    counts[i] += 1 + n_users[px_loop_slot ()];
    if (i < of->begin || i >= of->end || getpid () != own_pid)
        return;
    if (++n_running >= px_loop_slots ())
        abort ();
    n_users[px_loop_slot ()]++;
    if (n_long++ >= of->n_timed || (!i && !strcmp (of->name, "long_first")) ||
        (is_slot_case && px_loop_slot () == 0))
        await_input ();
    else
        usleep (1000 * (useconds_t)of->sleep_ms);
    n_users[px_loop_slot ()]--;
    n_running--;
}

static void run (shape of)
{
    memset (counts, 0, sizeof counts);
    if (px_parallel_for (0, of.n, item, &of, PX_WRITES (counts)) != PX_OK)
        abort ();
    for (size_t i = 0; i < of.n; i++) {
        if (counts[i] != 1)
            abort ();
    }
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    own_pid = getpid ();
    const shape *of = shapes;
    while (strcmp (of->name, argv[1]) != 0)
        of++;
    if (argc > 2 && px_peer_wait (px_default_peer (), 1, PX_FOREVER) != PX_OK)
        abort ();
    for (int i = 0; i < 3; i++)
        run ((shape){.name = "", .n = of->n_before});
    printf ("%s\n", px_peer_address (px_default_peer ()));
    fflush (stdout);
    run (*of);
    await_input ();
}
