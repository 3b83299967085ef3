/* Draw shapes with smooth edges, and write the picture as a PGM file. Each row is an item of a parallel loop. */
#include <cmath>
#include <cstdio>
#include <memory>
#include <peerexec/peerexec.hpp>
#include <random>
#include <vector>

struct shape {
    virtual ~shape () = default;
    virtual bool contains (double x, double y) const = 0;
};

struct ring : shape {
    double radius;
    explicit ring (double middle) : radius (middle)
    {
    }
    bool contains (double x, double y) const override
    {
        return std::abs (std::hypot (x - 0.5, y - 0.5) - radius) < 0.01;
    }
};

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const int width = 256, height = 256, samples = 32;
    std::vector<std::unique_ptr<shape>> scene;
    for (int i = 1; i < 10; i++)
        scene.push_back (std::make_unique<ring> (0.05 * i));

    std::vector<unsigned char> image (size_t (width) * height);
    px::parallel_for (0, height, px::writes (image, width), [&] (int y) {
        std::mt19937 random (y); // each item has its own generator
        std::uniform_real_distribution<> jitter;
        for (int x = 0; x < width; x++) {
            int hits = 0;
            for (int i = 0; i < samples; i++) {
                const double u = (x + jitter (random)) / width, v = (y + jitter (random)) / height;
                for (const auto &object : scene)
                    hits += object->contains (u, v);
            }
            image[y * width + x] = 255 * hits / samples;
        }
    });

    std::printf ("P5 %d %d 255\n", width, height);
    std::fwrite (image.data (), 1, image.size (), stdout);
}
