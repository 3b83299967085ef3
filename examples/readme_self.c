#include <peerexec/peerexec.h>
#include <stdio.h>

PX_MODULE ("self", "1.0")

static uint64_t primes (px_range range)
{
    uint64_t n = 0;
    for (uint64_t i = range.begin; i < range.end; i++) {
        uint64_t d = 2;
        while (d * d <= i && i % d != 0)
            d++;
        n += d * d > i;
    }
    return n;
}
PX_FUNCTION (primes, px_range, uint64_t)

static int run (px_peer *peer, int argc, char **argv)
{
    uint64_t n;
    PX_TRY (PX_SUM (peer, primes, 2, 4000000, &n));
    printf ("%llu primes\n", (unsigned long long)n);
    return 0;
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
