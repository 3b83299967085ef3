/* A sweep over parameters: how far a ball flies with drag, for many angles and speeds. Prints the best shot.
 * `sweep 0.01` is for another drag than 0.006. */
#include <math.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#include <stdlib.h>

enum { ANGLES = 80, SPEEDS = 25 };

typedef struct shot {
    short angle; /* degrees */
    double speed;
} shot;

typedef struct flight {
    double distance, seconds;
} flight;

static double drag = 0.006;
PX_GLOBAL (drag); /* tasks on all hosts see what run () sets */

static flight fly (shot start)
{
    const double step = 2e-5;
    double angle = start.angle * 0.017453292519943295, x = 0, y = 0;
    double vx = start.speed * cos (angle), vy = start.speed * sin (angle);
    flight done = {0, 0};
    for (; y >= 0; done.seconds += step) {
        double v = sqrt (vx * vx + vy * vy);
        vx -= drag * v * vx * step;
        vy -= (9.81 + drag * v * vy) * step;
        x += vx * step;
        y += vy * step;
    }
    done.distance = x;
    return done;
}
PX_FUNCTION (fly, shot, flight)

static int run (px_peer *peer, int argc, char **argv)
{
    shot shots[ANGLES * SPEEDS];
    flight flights[ANGLES * SPEEDS];
    int best = 0;
    if (argc > 1)
        drag = atof (argv[1]);
    for (int i = 0; i < ANGLES * SPEEDS; i++) {
        shots[i].angle = (short)(5 + i % ANGLES);
        shots[i].speed = 10 + i / ANGLES;
    }
    PX_TRY (PX_MAP (peer, fly, shots, ANGLES * SPEEDS, flights));
    for (int i = 1; i < ANGLES * SPEEDS; i++)
        best = flights[i].distance > flights[best].distance ? i : best;
    printf ("%.1f m at %d degrees and %.0f m/s, in %.1f s\n", flights[best].distance,
            shots[best].angle, shots[best].speed, flights[best].seconds);
    return 0;
}
PX_PROGRAM ("sweep", run)
