/* exceptions TYPE WAY: a chain of three calls on three workers, the last of which throws. Each call first computes four
 * leaves as subtasks, and appends their numbers to the file `leaves`. The program prints what it has caught. */
#include <peerexec/peerexec.hpp>

#include <array>
#include <cstdio>
#include <numeric>
#include <string>
#include <system_error>
#include <vector>

#include <fcntl.h>
#include <unistd.h>

enum { LEVELS = 3, LEAVES = 4, THROWER = 99 };

struct own_error : std::domain_error {
    std::vector<int> trail;
    explicit own_error (int at) : std::domain_error ("singular"), trail{at}
    {
    }
};

struct sent_error : std::runtime_error, px::serializable_exception<sent_error> {
    std::vector<int> trail;
    sent_error () : std::runtime_error ("no text")
    {
    }
    explicit sent_error (int at) : std::runtime_error ("singular"), trail{at}
    {
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (trail);
    }
};

struct derived_error : sent_error {
    int extra;
    explicit derived_error (int at) : sent_error (at), extra (at + 1)
    {
    }
};

struct plan {
    std::string type, way;
    int submitter; /* its process */
    px::table<std::vector<int>> table;
};

static void append (const char *path, int number)
{
    const int file = open (path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0666);
    if (dprintf (file, "%d\n", number) < 0)
        abort ();
    close (file);
}

static int leaf (int number)
{
    return append ("leaves", number), 0;
}

template <class Standard> static void throw_if (bool condition)
{
    if (condition)
        throw Standard ("singular");
}

static int fail (const std::string &type, int submitter, int at)
{
    leaf (THROWER);
    append ("thrown", 0);
    throw_if<std::logic_error> (type == "logic_error");
    throw_if<std::domain_error> (type == "domain_error");
    throw_if<std::invalid_argument> (type == "invalid_argument");
    throw_if<std::length_error> (type == "length_error");
    throw_if<std::out_of_range> (type == "out_of_range");
    throw_if<std::runtime_error> (type == "runtime_error");
    throw_if<std::range_error> (type == "range_error");
    throw_if<std::overflow_error> (type == "overflow_error");
    throw_if<std::underflow_error> (type == "underflow_error");
    if (type == "long")
        throw std::runtime_error (std::string (PX_THROWN_SIZE_MAX, 'x'));
    if (type == "own")
        throw own_error (at);
    if (type == "sent")
        throw sent_error (at);
    if (type == "derived")
        throw derived_error (at);
    if (type == "int")
        throw at;
    if (type == "host" && getpid () != submitter)
        throw std::system_error (std::make_error_code (std::errc::no_space_on_device));
    return at;
}

static int fail_as_planned (const plan &all, int at)
{
    return fail (all.type, all.submitter, at);
}

/* Counters that change although they are constant. */
struct plain_counter {
    mutable int n = 6;
};

struct named_counter : plain_counter {
    std::string name;
    template <class Archive> void serialize (Archive &archive)
    {
        archive (n, name);
    }
};

static int fail_with_first (const plan &all, std::vector<int> taken)
{
    return fail_as_planned (all, taken.at (0));
}

/* Throw as `way` says. */
static int last_step (const plan &all)
{
    if (all.way == "inner")
        return fail_as_planned (all, 7);
    if (all.way == "moved")
        return px::spawn (fail_with_first, all, std::vector<int>{7}).get ();
    if (all.way == "table") {
        const auto reads = [] (px::table<std::vector<int>> table) {
            return fail ("own", 0, table[7]);
        };
        return px::spawn (reads, all.table).get ();
    }
    if (all.way == "constant") {
        const auto counts = [] (const named_counter &own) { return fail ("own", 0, ++own.n); };
        return px::spawn (counts, named_counter ()).get ();
    }
    if (all.way == "captured")
        return px::spawn ([own = plain_counter ()] { return fail ("own", 0, ++own.n); }).get ();
    if (all.way == "large") {
        const auto counts = [own = std::array<plain_counter, 20> ()] {
            return fail ("own", 0, ++own[0].n);
        };
        return px::spawn (counts).get ();
    }
    if (all.way == "mutable") {
        auto counts = [n = 6] () mutable -> int { return fail ("own", 0, ++n); };
        return px::spawn (counts).get ();
    }
    if (all.way == "pointer") {
        const auto counts = [] (const plan &own, const std::unique_ptr<int> &n) {
            return fail_as_planned (own, ++*n);
        };
        return px::spawn (counts, all, std::make_unique<int> (6)).get ();
    }
    return px::spawn (fail, all.type, all.submitter, 7).get ();
}

/* Occupy the worker until the last call throws, so that each call of the chain has a worker of its own. */
static void hold_slot ()
{
    while (access ("thrown", F_OK) != 0)
        usleep (1000);
}

/* A handler that changes an exception without changing its type or text. */
template <class Get> static int annotated (int level, Get get)
{
    try {
        return get ();
    } catch (own_error &thrown) {
        thrown.trail.push_back (level);
        throw;
    } catch (sent_error &thrown) {
        thrown.trail.push_back (level);
        throw;
    }
}

static int chain (const plan &all, int level)
{
    for (int i = 0; i < LEAVES; i++)
        px::spawn (leaf, 10 * level + i).get ();
    if (level == LEVELS - 1)
        return last_step (all);
    if (all.way == "async") {
        auto next = px::async (chain, all, level + 1);
        hold_slot ();
        return next.get ();
    }
    if (all.way == "map") {
        const auto item = [level] (int i, const plan &own) {
            return i ? chain (own, level + 1) : (hold_slot (), 0);
        };
        return px::for_each (0, 2, item, all)[1];
    }
    auto next = px::spawn (chain, all, level + 1);
    hold_slot ();
    if (all.way == "annotate" && level == 1)
        return annotated (level, [&] { return next.get (); });
    if (all.way == "again" && level == 1) {
        try {
            annotated (level, [&] { return next.get (); });
        } catch (...) {
        }
    }
    return next.get ();
}

static std::string text_of (const std::vector<int> &trail)
{
    std::string text;
    for (const int number : trail)
        text += " " + std::to_string (number);
    return text;
}

static std::string outcome_of (const plan &all)
try {
    return "value " + std::to_string (px::spawn (chain, all, 0).get ());
} catch (const derived_error &thrown) {
    return "derived " + (thrown.what () + text_of (thrown.trail)) + text_of ({thrown.extra});
} catch (const sent_error &thrown) {
    return "sent " + (thrown.what () + text_of (thrown.trail));
} catch (const own_error &thrown) {
    return "own " + (thrown.what () + text_of (thrown.trail));
} catch (const std::exception &thrown) {
    return typeid (thrown).name () + (" " + std::string (thrown.what ()));
} catch (int thrown) {
    return "int " + std::to_string (thrown);
}

int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    const std::string way = argv[2];
    std::vector<int> table (way == "table" ? PX_THROWN_SIZE_MAX : 1);
    std::iota (table.begin (), table.end (), 0);
    std::puts (outcome_of ({argv[1], way, getpid (), px::broadcast (table)}).c_str ());
}
