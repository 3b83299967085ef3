/* The loop of bench/scripts/speedup.py: the picture of examples/render.cpp, larger, and with a texture
 * that every row reads at scattered places. Each host therefore needs the same 4 MB.
 *
 *     speedup-render ROWS [PART N_PARTS]
 *
 * With PART, the program runs without peerexec, and draws only every N_PARTS-th row. The checksums of
 * all parts add up to that of the picture. */
#include <peerexec/peerexec.hpp>

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <iostream>
#include <random>
#include <vector>

namespace
{
constexpr size_t WIDTH = 512, N_SAMPLES = 128, N_RINGS = 9, N_TEXELS = 1000000;

struct picture {
    size_t height;
    std::vector<uint32_t> texture; // random, so that compression gains nothing
    std::vector<unsigned char> pixels;
};

/* Not inlined, so that the serial and the parallel loop run the same instructions. */
__attribute__ ((noinline)) void draw_row (picture &image, size_t y)
{
    std::mt19937 random (y);
    std::uniform_real_distribution<> jitter;
    for (size_t x = 0; x < WIDTH; x++) {
        size_t n_hits = 0;
        for (size_t i = 0; i < N_SAMPLES; i++) {
            const double u = (double (x) + jitter (random)) / WIDTH;
            const double v = (double (y) + jitter (random)) / double (image.height);
            for (size_t ring = 1; ring <= N_RINGS; ring++)
                n_hits += std::abs (std::hypot (u - 0.5, v - 0.5) - 0.05 * double (ring)) < 0.01;
        }
        const size_t shade = image.texture[random () % N_TEXELS] % 64;
        image.pixels[y * WIDTH + x] = 192 * n_hits / N_SAMPLES + shade;
    }
}
} // namespace

int main (int argc, char **argv)
{
    const bool is_serial = argc == 4 && argv[1][0] != '-' && argv[2][0] != '-';
    if (!is_serial)
        px_start (&argc, &argv);
    const size_t part = is_serial ? std::strtoul (argv[2], nullptr, 10) : 0;
    const size_t n_parts = is_serial ? std::strtoul (argv[3], nullptr, 10) : 1;
    if ((!is_serial && argc != 2) || part >= n_parts)
        return std::cerr << "usage: speedup-render ROWS [PART N_PARTS]\n", 2;

    const size_t height = std::strtoul (argv[1], nullptr, 10);
    picture image{height, std::vector<uint32_t> (N_TEXELS),
                  std::vector<unsigned char> (WIDTH * height)};
    std::generate (image.texture.begin (), image.texture.end (), std::mt19937 (height));
    if (is_serial) {
        for (size_t y = part; y < height; y += n_parts)
            draw_row (image, y);
    } else {
        px::parallel_for (0, height, px::writes (image.pixels, WIDTH),
                          [&] (size_t y) { draw_row (image, y); });
    }

    uint64_t sum = 0;
    for (size_t i = 0; i < image.pixels.size (); i++)
        sum += (i + 1) * image.pixels[i];
    std::cout << "checksum " << sum << '\n';
}
