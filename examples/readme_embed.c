#include <peerexec/peerexec.h>
#include <stdio.h>

PX_MODULE ("embed", "1.0")

static double square (double x)
{
    return x * x;
}
PX_FUNCTION (square, double, double)

int main (void)
{
    double items[3] = {2, 3, 4}, results[3];
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.module = &px_module_v1;
    px_peer *peer;
    if (px_peer_open (&options, &peer, NULL) != PX_OK ||
        PX_MAP (peer, square, items, 3, results) != PX_OK)
        return 1;
    printf ("%g %g %g\n", results[0], results[1], results[2]);
    px_peer_close (&peer, 0);
}
