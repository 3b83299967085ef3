/* meet N [ADDRESS PORT]: N subtasks that each wait at the test's barrier, if there is one. Prints the network namespace
 * in which each one ran. */
#include <arpa/inet.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { N_MAX = 64 };
typedef struct sockaddr_in barrier;
typedef struct place {
    char name[32];
} place;

static place meet (barrier at)
{
    place found = {""};
    char ignored;
    const int fd = at.sin_port ? socket (AF_INET, SOCK_STREAM, 0) : -1;
    const int is_released = !at.sin_port || (connect (fd, (struct sockaddr *)&at, sizeof at) == 0 &&
                                             read (fd, &ignored, 1) == 1);
    if (fd >= 0)
        close (fd);
    return is_released && readlink ("/proc/self/ns/net", found.name, sizeof found.name - 1) > 0
               ? found
               : (place){"failed"};
}
PX_FUNCTION (meet, barrier, place)

static int run (px_peer *peer, int argc, char **argv)
{
    barrier barriers[N_MAX] = {{.sin_family = AF_INET}};
    place places[N_MAX];
    const int n = argc > 1 ? atoi (argv[1]) : 0;
    if (n < 1 || n > N_MAX ||
        (argc == 4 && inet_pton (AF_INET, argv[2], &barriers[0].sin_addr) != 1))
        return 2;
    barriers[0].sin_port = argc == 4 ? htons ((uint16_t)atoi (argv[3])) : 0;
    for (int i = 1; i < n; i++)
        barriers[i] = barriers[0];
    PX_TRY (PX_MAP (peer, meet, barriers, (size_t)n, places));
    for (int i = 0; i < n; i++)
        puts (places[i].name);
    return 0;
}
PX_PROGRAM ("meet", run)
