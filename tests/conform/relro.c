/* net/router.c with a libzmq whose table of functions is read-only (relro_zmq.c). */
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "net/router.h"

enum { MAPS_SIZE = 8192, THREADS = 4, ROUTERS = 200 };

/* Copy the library's lines of /proc/self/maps, which have the protection of each page. */
static void read_maps (char maps[MAPS_SIZE])
{
    char line[1024];
    FILE *file = fopen ("/proc/self/maps", "r");
    cr_assert_not_null (file);
    maps[0] = '\0';
    while (fgets (line, sizeof line, file)) {
        if (strstr (line, "relro_zmq"))
            strncat (maps, line, MAPS_SIZE - strlen (maps) - 1);
    }
    fclose (file);
    cr_assert (maps[0]);
}

static void *make_routers (void *unused)
{
    for (int i = 0; i < ROUTERS; i++)
        pxi_router_new (NULL);
    return NULL;
}

Test (relro, pages_stay_read_only_and_rand_is_not_called)
{
    char before[MAPS_SIZE], after[MAPS_SIZE];
    pthread_t threads[THREADS];
    srand (1);
    const int first = rand ();
    srand (1);
    read_maps (before);
    for (int i = 0; i < THREADS; i++)
        cr_assert_eq (pthread_create (&threads[i], NULL, make_routers, NULL), 0);
    for (int i = 0; i < THREADS; i++)
        pthread_join (threads[i], NULL);
    read_maps (after);
    cr_expect_str_eq (after, before);
    cr_expect_eq (rand (), first);
}
