/* First programs, right and wrong, for beginner.py: beginner WAY N MS FOLDER [TOGETHER]. Each way maps a function over
 * N items. */
#include <fcntl.h>
#include <peerexec/peerexec.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "../../lib/unwatched.h"

enum { N_MAX = 64, DATA_SIZE = 3 << 20 };

typedef struct item {
    int number, ms;
    int n_together; /* items that must have begun before any of them goes on */
    char *text;
    char folder[200]; /* that all hosts see */
} item;

typedef struct word {
    char text[64];
} word;

static int squares[N_MAX];

static void init (void)
{
    for (int i = 0; i < N_MAX; i++)
        squares[i] = i * i;
}

/* Return true the first time that any host asks for this name. */
static int is_first (const item *of, const char *name)
{
    char path[300];
    snprintf (path, sizeof path, "%s/%s", of->folder, name);
    int fd = open (path, O_CREAT | O_EXCL | O_WRONLY, 0600);
    return fd >= 0 && close (fd) == 0;
}

static int exists (const item *of, const char *name, int number)
{
    char path[300];
    snprintf (path, sizeof path, "%s/%s-%d", of->folder, name, number);
    return access (path, F_OK) == 0;
}

static int count_begun (const item *of)
{
    int n = 0;
    for (int number = 0; number < N_MAX; number++)
        n += exists (of, "began", number);
    return n;
}

static word host (item of)
{
    word said = {""};
    char name[32];
    snprintf (name, sizeof name, "began-%d", of.number);
    is_first (&of, name);
    while (count_begun (&of) < of.n_together)
        poll (NULL, 0, 10);
    poll (NULL, 0, of.ms);
    snprintf (said.text, sizeof said.text, "%s", getenv ("HOST"));
    return said;
}
PX_FUNCTION (host, item, word)

static int is_away (void)
{
    return strcmp (getenv ("HOST"), "a") != 0;
}

static word pointer (item of)
{
    word said = host (of);
    said.text[0] = of.text[100];
    return said;
}
PX_FUNCTION (pointer, item, word)

static word null (item of)
{
    if (is_away ())
        *(volatile char *)(long)of.ms = 0;
    return host (of);
}
PX_FUNCTION (null, item, word)

/* The first call on another host crashes after it has printed. */
static word prints (item of)
{
    printf ("out %d", of.number);
    printf (" \033[1m\n");
    fprintf (stderr, "error %d\n", of.number);
    if (is_away () && is_first (&of, "crashed"))
        raise (SIGSEGV);
    host (of);
    return (word){""};
}
PX_FUNCTION (prints, item, word)

/* The first call on another host is late, and is repeated. */
static word late (item of)
{
    printf ("out %d\n", of.number);
    of.ms = is_away () && is_first (&of, "late") ? 1500 : of.ms;
    host (of);
    return (word){""};
}
PX_FUNCTION (late, item, word)

/* The first call on another host waits until it is repeated, and then wins the race against the repeat. */
static word overtakes (item of)
{
    char name[32];
    printf ("begin %d\n", of.number);
    if (exists (&of, "straggler", of.number)) {
        snprintf (name, sizeof name, "repeat-%d", of.number);
        is_first (&of, name);
        of.ms = 500;
    } else if (is_away () && is_first (&of, "straggler")) {
        snprintf (name, sizeof name, "straggler-%d", of.number);
        is_first (&of, name);
        for (int ms = 0; ms < 5000 && !exists (&of, "repeat", of.number); ms++)
            poll (NULL, 0, 1);
        of.ms = 0;
    }
    host (of);
    printf ("end %d\n", of.number);
    return (word){""};
}
PX_FUNCTION (overtakes, item, word)

static word floods (item of)
{
    for (int i = 0; i < 12000; i++)
        printf ("%d %0990d\n", of.number, i);
    return host (of);
}
PX_FUNCTION (floods, item, word)

static word looks_up (item of)
{
    size_t size;
    const char *data = px_shared (&size);
    word said = host (of);
    snprintf (said.text + 1, sizeof said.text - 1, " %d %zu %d", squares[of.number], size,
              data[size - 1 - (size_t)of.number]);
    return said;
}
PX_FUNCTION (looks_up, item, word)

static word global (item of)
{
    static volatile int current;
    current = of.number;
    word said = host (of);
    snprintf (said.text + 1, sizeof said.text - 1, " %d %d", current, (int)getpid ());
    return said;
}
PX_FUNCTION (global, item, word)

PX_TYPED_TASK (endless, long, long)
static px_err endless (px_task *task, const long *n, long *result)
{
    PX_SUBTASK (endless) next;
    PX_TRY (PX_SPAWN (task, endless, *n + 1, &next));
    return PX_SYNC (task, &next, result);
}

static int run (px_peer *peer, int argc, char **argv)
{
    static item items[N_MAX];
    static word words[N_MAX];
    static char data[DATA_SIZE];
    const char *way = argv[1];
    int n = atoi (argv[2]);
    long never;
    for (int i = 0; i < n; i++) {
        items[i] = (item){.number = i, .ms = atoi (argv[3]), .text = data};
        items[i].n_together = argc > 5 ? atoi (argv[5]) : 0;
        snprintf (items[i].folder, sizeof items[i].folder, "%s", argv[4]);
        data[DATA_SIZE - 1 - i] = (char)(100 - i);
    }
#define IF_WAY(name) !strcmp (way, #name) ? PX_MAP (peer, name, items, (size_t)n, words)
    px_err err = IF_WAY (host)
        : IF_WAY (pointer)
        : IF_WAY (null)
        : IF_WAY (prints)
        : IF_WAY (late)
        : IF_WAY (overtakes)
        : IF_WAY (floods)
        : IF_WAY (global)
        : !strcmp (way, "endless")
          ? PX_RUN (peer, endless, 0, &never)
          : PX_MAP_BROADCAST (peer, looks_up, items, (size_t)n, words, data, sizeof data);
    for (int i = 0; err == PX_OK && i < n && words[i].text[0]; i++)
        puts (words[i].text);
    return err != PX_OK;
}
PX_PROGRAM_INIT ("beginner", run, init)
