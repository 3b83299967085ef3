// Promises of peerexec.hpp: values of each kind arrive as they were sent, and errors are exceptions.
#include <cstdio>
#include <numeric>
#include <peerexec/peerexec.hpp>

PX_MODULE ("lambdas", "1")

struct point {
    double x, y;
};

PX_LAMBDA_TASK (half, [] (double x) { return x / 2; })
PX_LAMBDA_TASK (swapped, [] (const point &p) { return point{p.y, p.x}; })
PX_LAMBDA_TASK (reversed,
                [] (const std::string &text) { return std::string (text.rbegin (), text.rend ()); })
PX_LAMBDA_TASK (sums, [] (const std::vector<int> &numbers) {
    std::vector<long> sums (1);
    for (int number : numbers)
        sums.push_back (sums.back () + number);
    return sums;
})
PX_LAMBDA_TASK (answer, [] { return 42; })
PX_LAMBDA_TASK (nothing, [] (px::task &) {})
PX_LAMBDA_TASK (fails, [] (int n) {
    if (n == 3)
        throw std::out_of_range ("3 is too many");
    return n;
})

static void expect (bool right, const char *what)
{
    if (!right)
        throw std::logic_error (what);
}

PX_LAMBDA_TASK (values, [] (px::task &task) {
    expect (task.map ("lambdas.half", half, {1, 2}) == std::vector<double>{0.5, 1}, "numbers");
    expect (task.map ("lambdas.half", half, {}).empty (), "nothing to do");
    expect (task.map ("lambdas.swapped", swapped, {{1, 2}})[0].x == 2, "structs");
    std::vector<std::string> texts =
        task.map ("lambdas.reversed", reversed, {"abc", "", std::string (1000, 'x')});
    expect (texts[0] == "cba" && texts[1].empty () && texts[2].size () == 1000, "strings");
    expect (task.map ("lambdas.sums", sums, {{1, 2, 3}, {}})[0] == std::vector<long>{0, 1, 3, 6},
            "vectors");
    expect (task.map ("lambdas.answer", answer, {{}, {}}) == std::vector<int>{42, 42}, "no input");
    expect (task.map ("lambdas.nothing", nothing, {{}}).size () == 1, "no result");
    expect (!task.cancelled (), "it goes on");
})

/* The error names its cause, the task goes on after it, and fails with it if nobody catches it. */
PX_LAMBDA_TASK (errors, [] (px::task &task, bool catches) {
    try {
        task.map ("lambdas.fails", fails, {1, 2, 3, 4});
    } catch (const px::error &failure) {
        expect (failure.code () == PX_EFAILED &&
                    std::strstr (failure.what (), "std::out_of_range: 3 is too many"),
                failure.what ());
        if (!catches)
            throw;
    }
    px::branch<int> others (task, "lambdas.others");
    others.add (fails, 1);
    others.add (answer, {});
    return others.join ();
})

/* Called with bytes that are no double. */
static px_err misused (px_task *task, const void *, size_t)
{
    return px_task_return (task, "abc", 3);
}
PX_TASK (misused)

template <typename root, typename input>
static std::string failure_of (px_peer *peer, const root &task, const input &in)
{
    try {
        px::run (peer, task, in);
    } catch (const px::error &failure) {
        return failure.what ();
    }
    return "";
}

static void test (px_peer *peer)
{
    px::run (peer, values, {});
    expect (px::run (peer, errors, true) == std::vector<int>{1, 42}, "a branch of several tasks");
    expect (px::run (peer, reversed, "over") == "revo", "a root");
    std::string chain = failure_of (peer, errors, false);
    expect (chain.find ("lambdas.errors") != chain.npos &&
                chain.find ("lambdas.fails") != chain.npos &&
                chain.find ("3 is too many") != chain.npos,
            chain.c_str ());
    const px::function<double, px::none> wrong = {misused, "misused"};
    expect (failure_of (peer, wrong, px::none ()).find ("3 bytes") != chain.npos,
            "a result of another type");
    const px::function<double, px::none> unknown = {misused, "unknown"};
    expect (!failure_of (peer, unknown, px::none ()).empty (), "a task that is not there");
}

static int run (px_peer *peer, int, char **)
{
    try {
        test (peer);
        return 0;
    } catch (const std::exception &failure) {
        std::fprintf (stderr, "%s\n", failure.what ());
        return 1;
    }
}

int main (int argc, char **argv)
{
    return px_main (argc, argv, &px_module_v1, run);
}
