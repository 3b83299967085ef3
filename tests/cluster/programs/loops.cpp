/* Early ends of loops, folding, px::async (), free serialize () and hints. Each check prints "ok" or "WRONG" and its
 * name. A call that is to be cancelled never returns otherwise, so a missing cancellation hangs the program.
 *
 *     loops CASE [ARGUMENT] */
#include <peerexec/peerexec.hpp>

#include <fcntl.h>
#include <unistd.h>

#if __has_include(<Eigen/Core>)
#include <Eigen/Core>
#endif
#include <array>
#include <filesystem>
#include <thread>

#define UNWATCHED_BY_NAME
#include "../../lib/unwatched.h"

using namespace std::chrono_literals;

static void expect (bool good, const char *name)
{
    std::printf ("%s %s\n", good ? "ok" : "WRONG", name);
}

template <class Exception, class Call> static std::optional<Exception> thrown_by (Call call)
{
    try {
        call ();
    } catch (const Exception &thrown) {
        return thrown;
    }
    return std::nullopt;
}

/* Events are files in $EVENTS, so that they also pass between processes. */
static std::string path_of (const std::string &event)
{
    return std::getenv ("EVENTS") + ("/" + event);
}

static void announce (const std::string &event)
{
    close (open (path_of (event).c_str (), O_CREAT | O_WRONLY, 0600));
}

/* A watched call would bind a memoized result to its job. */
static void announce_unwatched (const std::string &event)
{
    const std::string path = UNWATCHED (getenv) ("EVENTS") + ("/" + event);
    close (UNWATCHED (open) (path.c_str (), O_CREAT | O_WRONLY, 0600));
}

static bool has_happened (const std::string &event)
{
    return access (path_of (event).c_str (), F_OK) == 0;
}

/* The slot stays occupied. */
static void await (const std::string &event)
{
    while (!has_happened (event) && !px::stop_requested ())
        usleep (1000);
}

/* Other tasks use the slot meanwhile. */
static int nap ()
{
    return px_task_sleep (px_call_stack_now ()->task, 5000000), 0;
}

static void await_asleep (const std::string &event)
{
    while (!has_happened (event) && !px::stop_requested ())
        nap ();
}

static int until_cancelled (const std::string &name)
{
    announce (name + "-started");
    await ("never");
    announce (name + "-ended");
    return 0;
}

/* ---- early ends; with two slots, or with --px-not-here and two other peers ---- */

struct bad_item {
    long index;
};

constexpr long endless = 1L << 50;

/* Remote items can start out of order, so those that wait for each other must not occupy the slots. */
static void exceptions ()
{
    const auto lowest = thrown_by<bad_item> ([] {
        px::for_each (0, 200, [] (int i) {
            if (i == 1)
                announce ("thrown");
            await_asleep (i < 2 ? "thrown" : "never");
            throw bad_item{i};
        });
    });
    expect (lowest && lowest->index == 0, "the lowest exception wins, although it comes last");
    const auto inside = thrown_by<bad_item> ([] {
        px::reduce (px::indices (0L, endless), 0L, std::plus<> (), [] (long i) {
            if (i == endless / 256 + 20)
                announce ("inside");
            if (i == 5)
                await_asleep ("inside");
            return i == 5 ? throw bad_item{i} : nap ();
        });
    });
    expect (inside && inside->index == 5, "an exception ends other parts between their items");
    const auto nested = thrown_by<bad_item> ([] {
        px::for_each (0, 2, [] (int outer) {
            if (outer == 0) {
                await_asleep ("nested");
                throw bad_item{7};
            }
            px::reduce (px::indices (0L, endless), 0, std::plus<> (),
                        [] (long) { return announce ("nested"), nap (); });
        });
    });
    expect (nested && nested->index == 7, "and loops that are nested in later items");
}

static void stops ()
{
    const auto doubled =
        px::for_each (0L, endless, [] (long i) { return px::stop_if (i >= 3, 2 * i); });
    expect (doubled == std::vector<long>{0, 2, 4, 6}, "px::stop_if () ends a map after its item");
    const auto is_long = [] (const std::string &word) { return px::stop_if (word.size () > 2); };
    expect (px::map (std::vector<std::string>{"a", "bb", "ccc", "dddd"}, is_long) == "ccc" &&
                !px::map (std::vector<std::string>{"a"}, is_long),
            "a search returns the first item that stops");
    expect (px::reduce (px::indices (0, 100000), 0L, std::plus<> (),
                        [] (int i) {
                            return i > 1500 ? throw bad_item{i} : px::stop_if (i == 1500, i);
                        }) == 1125750,
            "a stop wins over later exceptions in a reduction");
    px::stop_source stop;
    std::thread stopper ([&] { await ("source-started"), stop.request_stop (); });
    const auto loop = [&] {
        px::for_each (stop, 0, 1000, [] (int) { until_cancelled ("source"); });
    };
    const auto stopped = thrown_by<px::error> (loop);
    stopper.join ();
    await ("source-ended");
    expect (stopped && stopped->code () == PX_ECANCELLED && thrown_by<px::error> (loop),
            "a px::stop_source cancels running and later loops");
    px::stop_source unused;
    expect (px::reduce (unused, px::indices (1, 5), 0) == 10, "and nothing without a request");
    px::spawn ([] {
        const auto abandoned = px::spawn ([] {
            px::for_each (0, 9, [] (int) {
                announce ("future-started"), await_asleep ("never"), announce ("future-ended");
            });
        });
        await_asleep ("future-started");
    }).get ();
    await ("future-ended");
    expect (true, "destroying a future cancels its loop");
}

/* ---- folding; with two slots ---- */

/* A total of 1 MiB that counts its instances. */
struct histogram {
    static inline std::atomic<int> n_alive, n_alive_max, n_made;
    std::shared_ptr<void> counted;
    std::vector<char> bins;
    histogram () = default;
    explicit histogram (int) : counted (nullptr, [] (void *) { n_alive--; }), bins (1 << 20, 1)
    {
        n_made++;
        n_alive_max = std::max<int> (n_alive_max, ++n_alive);
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (bins);
    }
};

/* Let other parts run on this slot, until they have nothing more to start. */
static void lag_behind (const std::atomic<int> &n_made)
{
    for (int seen = 0; seen < 8 || seen != n_made;) {
        seen = n_made;
        px_task_sleep (px_call_stack_now ()->task, 50000000);
    }
}

static std::atomic<int> n_results, n_folded, n_held_max;

static px_err large_part (px_task *task, const void *input, size_t)
{
    void *result;
    if (*static_cast<const uint64_t *> (input) == 0)
        lag_behind (n_results);
    n_held_max = std::max<int> (n_held_max, ++n_results - n_folded);
    PX_TRY (px_task_result (task, 1 << 20, &result));
    std::memcpy (result, input, sizeof (uint64_t));
    return PX_OK;
}
PX_TASK (large_part)

static bool folds_in_c (bool is_map)
{
    px_task *const task = px_call_stack_now ()->task;
    const auto fold = [] (void *is_ordered, const void *result, size_t) {
        *static_cast<bool *> (is_ordered) &=
            *static_cast<const uint64_t *> (result) == uint64_t (n_folded++);
    };
    std::vector<uint64_t> items (200);
    bool is_ordered = true;
    for (size_t i = 0; i < items.size (); i++)
        items[i] = i;
    n_results = n_folded = n_held_max = 0;
    px::check (
        is_map
            ? px_map_reduce (task, "map", large_part, items.data (), 8, 200, fold, &is_ordered, 1)
            : px_for_reduce (task, "for", 0, 200, 1, large_part, nullptr, 0, fold, &is_ordered));
    return is_ordered && n_folded == 200 && n_held_max < 40;
}

static void folding ()
{
    const histogram all = px::reduce (
        px::indices (0, 256), histogram (0),
        [] (histogram total, const histogram &part) {
            return total.bins[0] ^= part.bins[0], total;
        },
        [] (int i) { return i ? void () : lag_behind (histogram::n_made), histogram (i); });
    expect (all.bins[0] == 1 && histogram::n_made == 257 && histogram::n_alive_max < 40,
            "large results do not pile up behind a slow part");
    expect (px::spawn (folds_in_c, false).get (), "nor in px_for_reduce ()");
    expect (px::spawn (folds_in_c, true).get (), "nor in px_map_reduce ()");
    expect (px::reduce (px::indices (0, 256), 0, std::plus<> (),
                        [] (int i) {
                            return i == 255 ? announce ("last") : i ? void () : await ("last"), 1;
                        }) == 256,
            "with small results, a slow part holds up no other");
    using large = std::array<int, 1000>;
    expect (px::reduce (
                px::indices (0, 300), large{},
                [] (large sum, const large &more) { return sum[9] += more[9], sum; },
                [] (int i) {
                    large one{};
                    return one[9] = i, one;
                })[9] == 44850,
            "a large total of fixed size");
    double expected = 0;
    for (int part = 0, i = 0; part < 256; part++) {
        double sum = 1.0 / ++i;
        for (int n = 1; n < 3 + (part < 1000 % 256); n++)
            sum += 1.0 / ++i;
        expected += sum;
    }
    expect (px::reduce (px::indices (1, 1001), 0.0, std::plus<> (),
                        [] (int i) { return 1.0 / i; }) == expected,
            "a sum has the bits of 256 parts that are added from the left");
}

/* ---- px::async () ---- */

static long fib (long n)
{
    if (n < 2)
        return n;
    auto first = px::async (fib, n - 1);
    auto second = px::async (fib, n - 2);
    return first.get () + second.get ();
}

static bool waits (const std::string &name)
{
    auto held = px::async (
        [] (const std::string &own) { return announce (own), await_asleep (own + "-go"), 5; },
        name);
    bool good = true;
    do
        good &= held.wait_for (1ms) == std::future_status::timeout;
    while (!has_happened (name));
    good &= held.wait_until (std::chrono::system_clock::now () - 1h) == std::future_status::timeout;
    good &= px::async (fib, 2).get () == 1;
    announce (name + "-go");
    good &= held.wait_for (std::chrono::hours::max ()) == std::future_status::ready;
    return good && held.get () == 5 && !held.valid () &&
           thrown_by<std::future_error> ([&] { held.get (); });
}

static void asyncs ()
{
    auto first = px::async (announce, std::string ("first"));
    await ("first");
    first.get ();
    expect (waits ("outside"), "a call starts at once, and can be waited for with a limit");
    expect (px::async (waits, std::string ("task")).get (), "also in a task");
    expect (px::async (fib, 12).get () == 144, "a recursion");
    std::vector<px::async_future<int>> many;
    long sum = 0;
    for (int i = 0; i < 2000; i++)
        many.push_back (px::async ([] (int n) { return n; }, i));
    std::thread ([&] {
        for (auto &one : many)
            sum += one.get ();
    }).join ();
    expect (sum == 1999000, "many calls, whose results another thread takes");
    expect (thrown_by<bad_item> ([] { px::async ([] { throw bad_item{3}; }).get (); }).has_value (),
            "an exception keeps its type");
    auto bystander = px::async (await_asleep, std::string ("bystander"));
    auto victim = px::async (until_cancelled, std::string ("victim"));
    await ("victim-started");
    many.clear ();
    for (int i = 0; i < 50; i++)
        many.push_back (px::async (until_cancelled, std::string ("queued")));
    many.clear ();
    victim.cancel ();
    const auto cancelled = thrown_by<px::error> ([&] { victim.get (); });
    await ("victim-ended");
    expect (cancelled && cancelled->code () == PX_ECANCELLED &&
                bystander.wait_for (0s) == std::future_status::timeout,
            "cancelling and destroying end only their own calls");
    std::vector<int> row = {0};
    bool is_fresh = true;
    for (row[0] = 0; row[0] < 3; row[0]++)
        is_fresh &= px::async ([table = px::broadcast (row)] { return table[0]; }).get () == row[0];
    expect (is_fresh, "broadcast data may change between calls");
    announce ("bystander");
    bystander.get ();
    static const auto left_over =
        px::async (until_cancelled, std::string ("left")); /* outlives the peer */
}

/* ---- free serialize (); with --px-not-here ---- */

#if __has_include(<Eigen/Core>)
namespace Eigen
{
template <class Archive, class Derived>
void serialize (Archive &archive, PlainObjectBase<Derived> &matrix)
{
    Index rows = matrix.rows (), columns = matrix.cols ();
    archive (rows, columns);
    if (Archive::is_loading::value)
        matrix.resize (rows, columns);
    for (Index i = 0; i < matrix.size (); i++)
        archive (matrix.data ()[i]);
}
} // namespace Eigen

static void eigen ()
{
    const pid_t own = getpid ();
    const Eigen::MatrixXd matrix = Eigen::MatrixXd::Random (5, 3);
    const std::vector<Eigen::Vector3d> points = {{1, 2, 3}, {4, 5, 6}};
    const auto product = [own] (const Eigen::Vector3d &point,
                                const Eigen::MatrixXd &by) -> Eigen::MatrixXd {
        return getpid () == own ? Eigen::MatrixXd () : by * point;
    };
    const std::vector<Eigen::MatrixXd> products = px::map (points, product, matrix);
    expect (products[1].rows () == 5 && products[1].isApprox (matrix * points[1]),
            "Eigen's matrices and vectors");
    expect (px::reduce (points, Eigen::Vector3d (0, 0, 1)) == Eigen::Vector3d (5, 7, 10),
            "a sum of them");
}
#else
static void eigen ()
{
}
#endif

template <> struct px::serializer<std::unique_ptr<int>> {
    template <class Archive> static void serialize (Archive &archive, std::unique_ptr<int> &held)
    {
        if (Archive::is_loading::value)
            held = std::make_unique<int> ();
        archive (*held);
    }
};

struct cached {
    std::string text;
    int *cache;
};
template <class Archive> void serialize (Archive &archive, cached &value, unsigned)
{
    archive &value.text;
}

struct shippable {
    std::vector<shippable> children;
};
template <class Archive> void serialize (Archive &archive, shippable &value)
{
    archive.of_another_library (value);
}

struct explicit_total {
    explicit explicit_total (int size = 0) : text (size, 'x')
    {
    }
    std::string text;
};
template <class Archive> void serialize (Archive &archive, explicit_total &value)
{
    archive (value.text);
}

struct without_default {
    without_default (int given) : n (given)
    {
    }
    int n;
};

static void serialization ()
{
    const auto joins = [] (explicit_total all, const explicit_total &more) {
        return all.text += more.text, all;
    };
    const auto adds = [] (without_default a, without_default b) { return a.n + b.n; };
    expect (px::reduce (
                px::indices (0, 4), explicit_total (), joins,
                [] (int i) {
                    return explicit_total (i);
                }).text == "xxxxxx" &&
                px::reduce (px::indices (0, 4), without_default (1), adds).n == 7,
            "totals with an explicit default constructor, or none");
    const pid_t own = getpid ();
    const auto unpacks = [own] (std::unique_ptr<int> held, const cached &one,
                                const shippable &tree) {
        return getpid () != own && *held == 4 && one.text == "t" && !one.cache &&
               tree.children.size () == 2;
    };
    int cell = 0;
    expect (px::spawn (unpacks, std::make_unique<int> (4), cached{"t", &cell}, shippable{{{}, {}}})
                .get (),
            "a trait, an aggregate with a pointer, and a function that is not needed");
}

/* ---- hints ---- */

static long slow_square (int n)
{
    static std::atomic<int> n_calls;
    PX_SCRATCH (n_calls);
    announce_unwatched ("computed-" + std::to_string (getpid ()) + "-" +
                        std::to_string (n_calls++));
    usleep (20000); /* worth storing */
    return n < 0 ? throw bad_item{n} : n * n;
}

static long ways (int n)
{
    if (n < 2)
        return 1;
    auto first = px::spawn (px::memoized (ways), n - 1);
    return px::memoized (ways) (n - 2) + first.get ();
}

static void hints ()
{
    const auto square = px::memoized (slow_square);
    const auto all = px::map (std::vector<int> (9, 12), square);
    const auto events = std::filesystem::directory_iterator (path_of (""));
    expect (all == std::vector<long> (9, 144) && std::distance (begin (events), end (events)) == 1,
            "equal calls are computed once");
    expect (px::async (square, 3).get () == 9 && square (4) == 16 && ways (70) == 308061521170129,
            "memoized calls in px::async (), px::spawn () and a recursion");
    expect (thrown_by<bad_item> ([&] { px::map (std::vector<int> (3, -1), square); }).has_value (),
            "an exception of a memoized call");
    std::vector<int> row = {1};
    const auto reads = px::memoized ([table = px::broadcast (row)] { return table[0]; });
    expect (px::spawn ([reads] { return reads (); }).get () == 1 && (row[0] = 2, reads () == 2),
            "broadcast data is part of the key");
    const auto meets = px::memoized ([] (int i) {
        announce ("meet" + std::to_string (i));
        return await_asleep ("meet" + std::to_string (1 - i)), i;
    });
    expect (px::for_each (0, 2, meets) == std::vector<int>{0, 1}, "memoized items run in parallel");
    const auto costed = px::with_cost (square, [] (int n) { return n; });
    expect (px::reduce (px::indices (1, 4), 0L, std::plus<> (), costed) == 14 &&
                px::spawn (costed, 2).get () == 4,
            "declared work");
    const auto limited =
        px::with_cost ([] (int i) { return i == 1 ? until_cancelled ("limit") : i; },
                       [] (int i) {
                           return px::cost{1, 4, i == 1 ? 0.05 : 3600};
                       });
    expect (px::async (limited, 2).get () == 2 &&
                thrown_by<px::error> ([&] { px::spawn (limited, 1).get (); }) &&
                thrown_by<px::error> ([&] { px::for_each (0, 9000, limited); }),
            "a time limit holds for each call and item");
}

/* With one slot and one other peer. The blocker takes the slot while the memoized call is looked up. Neither has
 * subtasks, so the other peer sends nothing back that could queue behind the blocker. */
static void leaving ()
{
    px::spawn ([] {
        auto blocker = px::spawn (await, std::string ("left"));
        const int result = px::memoized ([] (int i) { return announce ("left"), i; }) (5);
        blocker.get ();
        expect (result == 5, "a memoized call leaves a busy host");
    }).get ();
}

static int run (px_peer *, int, char **argv)
{
    const std::string what = argv[1];
    std::setvbuf (stdout, nullptr, _IOLBF, 0);
    if (what == "version")
        std::printf ("%ld\n", px::memoized (slow_square, "square", argv[2]) (7));
    for (const auto &[name, function] : {std::pair ("exceptions", &exceptions),
                                         {"stops", stops},
                                         {"folding", folding},
                                         {"asyncs", asyncs},
                                         {"serialization", serialization},
                                         {"eigen", eigen},
                                         {"hints", hints},
                                         {"leaving", leaving}}) {
        if (what == name)
            function ();
    }
    return 0;
}
PX_PROGRAM ("loops", run)
