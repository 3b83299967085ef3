/* repeats SHAPE HANDLER WAY: a tree whose last leaf throws a type that cannot be sent. Each call waits until its last
 * subtask has started on another worker. Leaves append their numbers and processes to the file `leaves`. The program
 * prints its result, or what it has caught. */
#include <peerexec/peerexec.hpp>

#include <cstdio>
#include <string>

#include <fcntl.h>
#include <unistd.h>

enum { LEAVES = 16, RECOVERS_AT = 3 };

struct own_error : std::runtime_error {
    long sum;
    explicit own_error (long first) : std::runtime_error ("own"), sum (first)
    {
    }
};

/* The first letters of the arguments. */
struct plan {
    char shape, handler, way;
    bool is_alone;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (shape, handler, way, is_alone);
    }
};

static long leaf (int number)
{
    usleep (10000);
    const int file = open ("leaves", O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (dprintf (file, "%d %d\n", number, getpid ()) < 0)
        abort ();
    close (file);
    return number == LEAVES - 1 ? throw own_error (number) : number;
}

static std::string marker (int first, int last)
{
    return "started-" + std::to_string (first) + "-" + std::to_string (last);
}

/* A repeated call finds the marker of its first run. */
static void await_start (plan all, int first, int last)
{
    for (int i = 0; !all.is_alone && i < 1000 && access (marker (first, last).c_str (), F_OK); i++)
        usleep (1000);
}

static long tree (plan all, int first, int last);

static long both (plan all, int first, int last)
{
    const int middle = all.shape == 'b' ? (first + last) / 2 : first + 1;
    const auto left = [&] { return tree (all, first, middle); };
    const long early = all.shape == 'l' ? left () : 0;
    const auto beside = [&] {
        const long value = all.shape == 'l' ? early : left ();
        return await_start (all, middle, last), value;
    };
    if (all.way == 'a') {
        auto right = px::async (tree, all, middle, last);
        const long value = beside ();
        return value + right.get ();
    }
    if (all.way == 'f') {
        const auto item = [=] (int i) {
            return i ? tree (all, middle, last) : (await_start (all, middle, last), 0);
        };
        const long value = left ();
        return value + px::for_each (0, 2, item)[1];
    }
    auto right = all.way == 'm' ? px::spawn (px::memoized (tree), all, middle, last)
                                : px::spawn (tree, all, middle, last);
    const long value = beside ();
    return value + right.get ();
}

static long tree (plan all, int first, int last)
{
    close (open (marker (first, last).c_str (), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666));
    if (last - first == 1)
        return px::spawn (leaf, first).get ();
    if (all.handler == 'n') /* none */
        return both (all, first, last);
    try {
        const long value = both (all, first, last);
        return all.handler == 'f' ? throw own_error (value + 1) : value;
    } catch (own_error &thrown) {
        if (all.handler == 'f' && first % 2) /* flip: every other call recovers */
            return thrown.sum;
        if (all.handler == 'c' && first == RECOVERS_AT) /* catch */
            return 1000 + thrown.sum;
        thrown.sum += first;
        throw;
    } catch (...) {
        if (all.handler == 's') /* swallow: the serial program never gets here */
            return -1000000;
        throw;
    }
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const plan all = {*argv[1], *argv[2], *argv[3], argc > 4};
    try {
        std::printf ("value %ld\n", px::spawn (tree, all, 0, int (LEAVES)).get ());
    } catch (const own_error &thrown) {
        std::printf ("caught %ld\n", thrown.sum);
    }
}
