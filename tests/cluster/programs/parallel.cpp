/* The C++17 interface. Each check prints "ok" or "WRONG" and its name.
 *
 *     parallel alone | helped | CASE      helped: other peers are there, and must get some of the calls */
#include <peerexec/peerexec.hpp>

#include <unistd.h>

#include <array>
#include <cmath>
#include <complex>
#include <deque>
#include <forward_list>
#include <list>
#include <map>
#include <numeric>
#include <queue>
#include <set>
#include <thread>
#include <unordered_map>

static bool is_helped;

static void expect (bool good, const char *name)
{
    std::printf ("%s %s\n", good ? "ok" : "WRONG", name);
}

/* Check `attempt` until it returns that another process has taken part. It sets `good` each time. */
template <class Attempt> static void remotely (const char *name, Attempt attempt)
{
    bool good = true, was_remote = false;
    for (int i = 0; i < 200 && good && !was_remote; i++)
        was_remote = attempt (good) || !is_helped;
    expect (good && was_remote, name);
}

static pid_t slow_pid ()
{
    usleep (10000);
    return getpid ();
}

/* ---- values ---- */

struct plain {
    char letter;
    double numbers[3];
};

struct tree {
    std::string name;
    int sizes[2];
    std::optional<plain> leaf;
    std::vector<tree> children;
};

class with_cereal
{
    std::string text_;
    int *cache_ = nullptr;

  public:
    with_cereal (std::string text = "") : text_ (std::move (text))
    {
    }
    bool has (const char *text) const
    {
        return text_ == text && !cache_;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (text_);
    }
};

struct with_boost {
    std::list<int> numbers;
    std::string text;
    virtual ~with_boost () = default;
    template <class Archive> void serialize (Archive &archive, unsigned)
    {
        archive &numbers &text;
    }
};

struct without_default {
    explicit without_default (int given) : n (given)
    {
    }
    int n;
};

enum class colour { red, green };
using hash_table = std::unordered_map<std::string, double>;
using nested =
    std::tuple<std::vector<std::string>, std::map<int, std::set<std::string>>,
               std::pair<std::string, colour>, std::variant<std::monostate, int, std::string>,
               std::deque<std::optional<std::wstring>>, std::vector<bool>,
               std::array<std::string, 2>, std::forward_list<long>, std::multimap<int, std::string>,
               std::complex<double>, std::queue<int>>;

template <class T> static std::pair<T, pid_t> echo (T value)
{
    return {std::move (value), slow_pid ()};
}

template <class T, class Check>
static void echoes (const char *name, const T &value, Check is_right)
{
    const std::vector<T> values (6, value);
    remotely (name, [&] (bool &good) {
        bool was_remote = false;
        for (const auto &[back, pid] : px::map (values, echo<T>)) {
            good &= is_right (back);
            was_remote |= pid != getpid ();
        }
        return was_remote;
    });
}

static void values ()
{
    const nested all = {{"a", "", std::string (300, 'x')},
                        {{1, {"p", "q"}}, {2, {}}},
                        {"k", colour::green},
                        "held",
                        {std::nullopt, L"wide"},
                        {true, false, true},
                        {{"x", "y"}},
                        {3, 1, 2},
                        {{1, "b"}, {1, "a"}},
                        {1, 2},
                        std::queue<int> ({4, 5})};
    echoes ("standard containers", all, [&] (const nested &back) { return back == all; });
    const tree root = {
        "root", {1, 2}, std::nullopt, {{"child", {3, 4}, plain{'c', {1, 2, 3}}, {}}}};
    remotely ("std::unique_ptr", [] (bool &good) {
        const auto box = [] (int i) { return std::pair (std::make_unique<int> (i), slow_pid ()); };
        bool was_remote = false;
        for (const auto &[back, pid] : px::map (std::vector<int> (6, 7), box)) {
            good &= *back == 7;
            was_remote |= pid != getpid ();
        }
        return was_remote;
    });
    echoes ("aggregates", root, [] (const tree &back) {
        return back.sizes[1] == 2 && !back.leaf && back.children.at (0).name == "child" &&
               back.children[0].leaf->numbers[2] == 3;
    });
    with_boost boosted;
    boosted.numbers = {7, 8};
    boosted.text = "t";
    echoes ("serialize members", std::make_pair (with_cereal ("secret"), boosted),
            [] (const auto &back) {
                return back.first.has ("secret") && back.second.numbers.back () == 8 &&
                       back.second.text == "t";
            });
    hash_table table;
    for (int i = 0; i < 100; i++)
        table[std::to_string (i * 7919)] = i;
    echoes ("a hash table keeps its order", table, [&] (const hash_table &back) {
        return std::equal (back.begin (), back.end (), table.begin (), table.end ());
    });
    expect (px::spawn ([] (without_default one) { return one; }, without_default (3)).get ().n == 3,
            "no default constructor");
}

/* ---- calls ---- */

static long fib (long n)
{
    if (n < 2)
        return n;
    auto first = px::spawn (fib, n - 1);
    const long second = fib (n - 2);
    return first.get () + second;
}

struct counted {
    static inline std::atomic<int> n_copies, n_serialized;
    std::vector<char> bytes;
    counted () = default;
    counted (counted &&) = default;
    counted (const counted &other) : bytes (other.bytes)
    {
        n_copies++;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        n_serialized++, archive (bytes);
    }
};

static bool moves_without_copy ()
{
    counted large;
    large.bytes.resize (1 << 20);
    const char *const before = large.bytes.data ();
    const counted back = px::spawn ([] (counted given) { return given; }, std::move (large)).get ();
    return back.bytes.data () == before && !counted::n_copies && !counted::n_serialized;
}

static std::pair<long, bool> in_any_order (pid_t parent)
{
    std::vector<px::future<std::pair<int, pid_t>>> all;
    std::pair<long, bool> found = {0, false};
    for (int i = 0; i < 8; i++)
        all.push_back (px::spawn (echo<int>, i));
    px::spawn (fib, 10); /* cancelled at once */
    for (int i : {3, 0, 7, 1, 2, 6, 4, 5}) {
        const auto [n, pid] = all[i].get ();
        found = {found.first * 10 + n, found.second || pid != parent};
    }
    return found;
}

static void calls ()
{
    const int k = getpid () ? 3 : 0;
    const std::list<std::string> words = {"a", "bb", "ccc"};
    expect (px::map (
                words, [k] (const std::string &word, int more) { return word.size () * k + more; },
                1) == std::vector<size_t>{4, 7, 10},
            "map with a capture and a further argument");
    expect (px::map (std::vector<int> (), fib).empty () && px::reduce (px::indices (5, 2), 9) == 9,
            "empty ranges");
    expect (px::for_each (-2, 3, [] (int i) { return i > 0; }) ==
                std::vector<bool>{false, false, false, true, true},
            "for_each");
    px::for_each (0, 3, [] (int) {});
    expect (px::reduce (px::indices (1, 100001), 0L) == 5000050000, "reduce");
    expect (px::reduce (
                px::indices (0, 1000), std::string (">"), std::plus<> (),
                [] (int i) {
                    return std::to_string (i % 10);
                }).substr (0, 12) == ">01234567890",
            "reduce keeps the order");
    expect (px::spawn (fib, 25).get () == 75025 && fib (15) == 610,
            "recursion, in a task and from main");
    const auto recursive = px::recursive ([k] (auto self, long n) -> long {
        return n < 2 ? k : px::spawn (self, n - 1).get () + self (n - 2);
    });
    expect (px::spawn (recursive, 10L).get () == 89 * k, "a lambda that calls itself");
    expect (
        px::map (px::indices (1, 4), [] (int n) { return px::reduce (px::indices (0, n), 0); }) ==
            std::vector<int>{0, 1, 3},
        "nested loops");
    remotely ("futures in any order, in a task", [] (bool &good) {
        const auto [digits, was_remote] = px::spawn (in_any_order, getpid ()).get ();
        good = digits == 30712645;
        return was_remote;
    });
    remotely ("and from main", [] (bool &good) {
        const auto [digits, was_remote] = in_any_order (getpid ());
        good = digits == 30712645;
        return was_remote;
    });
    const char letter = static_cast<char> (k);
    const std::optional<double> half = 0.5;
    expect (px::spawn ([letter, half, k] { return letter + *half + k; }).get () == 6.5,
            "captures with padding and a union");
    long other = 0;
    std::thread ([&] { other = px::spawn (fib, 10).get (); }).join ();
    expect (other == 55, "from another thread");
    if (!is_helped)
        expect (px::spawn (moves_without_copy).get () && moves_without_copy (),
                "a local call copies and serializes nothing");
}

static void tables ()
{
    std::vector<std::string> names (50000, "first");
    std::map<int, int> other = {{1, 10}};
    const auto table = px::broadcast (names);
    for (const std::string now : {"first", "second"}) {
        names[7] = now;
        remotely ("broadcast data, captured and as an argument", [&] (bool &good) {
            bool was_remote = false;
            const auto look = [table] (int, const std::map<int, int> &more) {
                return std::make_pair (table[7] + std::to_string (more.at (1)), slow_pid ());
            };
            for (const auto &[text, pid] : px::for_each (0, 8, look, px::broadcast (other))) {
                good &= text == now + "10";
                was_remote |= pid != getpid ();
            }
            return was_remote;
        });
    }
    remotely ("calls of one task with different tables", [&] (bool &good) {
        const std::vector<std::vector<int>> rows = {{0}, {1}, {2}, {3}, {4}, {5}, {6}, {7}};
        std::vector<px::future<std::pair<int, pid_t>>> all;
        int n_remote = 0;
        for (const auto &row : rows)
            all.push_back (
                px::spawn ([] (px::table<std::vector<int>> one) { return echo (one[0]); },
                           px::broadcast (row)));
        for (int i = 0; i < 8; i++) {
            const auto [n, pid] = all[i].get ();
            good &= n == i;
            n_remote += pid != getpid ();
        }
        return n_remote > 1;
    });
}

/* ---- derived classes ---- */

struct model {
    int n = 1;
    virtual ~model () = default;
    virtual int value () const
    {
        return n;
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (n);
    }
};

struct doubled final : model {
    int value () const override
    {
        return 2 * n;
    }
};

/* It inherits serialize (), and its member lies in the tail padding of the base class. */
struct shifted : model {
    int shift = 0;
    int value () const override
    {
        return n + shift;
    }
};

struct complete : shifted {
    template <class Archive> void serialize (Archive &archive)
    {
        archive (static_cast<model &> (*this), shift);
    }
};

struct holder {
    bool restores_type = false;
    std::shared_ptr<model> held;
    int value () const
    {
        return held->value ();
    }
    template <class Archive> void serialize (Archive &archive)
    {
        archive (restores_type);
        if (Archive::is_loading::value)
            held.reset (restores_type ? new doubled : new model);
        archive (*held);
    }
};

struct weighted : std::vector<int> {
    int weight = 0;
    int value () const
    {
        return weight;
    }
};

template <class T> static std::pair<int, pid_t> value_of (int, const T &object)
{
    return {object.value (), slow_pid ()};
}

/* Expect that all calls have returned 2, and that they ran remotely if `is_shipped`. */
static void all_two (const char *name, bool is_shipped,
                     const std::vector<std::pair<int, pid_t>> &all)
{
    bool good = true;
    for (const auto &[value, pid] : all)
        good &= value == 2 && (pid != getpid ()) == is_shipped;
    expect (good, name);
}

template <class T> static void passes (const char *name, bool is_shipped, const T &object)
{
    all_two (name, is_shipped, px::for_each (0, 2, value_of<T>, object));
}

/* With --px-not-here, every call that can be shipped runs remotely. */
static void derived_classes ()
{
    const doubled twice;
    const model &base = twice;
    complete more;
    weighted list;
    more.shift = 1;
    list.weight = 2;
    passes ("a reference to the base class", false, base);
    passes ("the derived class itself", true, twice);
    passes ("a member that an inherited serialize () omits", false, shifted (more));
    passes ("a serialize () that includes its base class", true, more);
    passes ("a member of a class derived from a container", false, list);
    more.shift = 0;
    more.n = 2;
    passes ("an omitted member with its default value", true, shifted (more));
    passes ("an object of the base class", true, model (more));
    const auto table = px::broadcast (base);
    all_two ("captured broadcast data", false,
             px::for_each (0, 2, [table] (int i) { return value_of (i, *table); }));
    for (const bool restores : {false, true}) {
        const auto make = [restores] {
            return std::make_pair (holder{restores, std::make_shared<doubled> ()}, getpid ());
        };
        const auto [made, pid] = px::spawn (make).get ();
        all_two ("a smart pointer in a result", restores, {{made.value (), pid}});
        all_two ("a smart pointer in an item", restores,
                 px::map (std::vector<holder> (2, made),
                          [] (const holder &one) { return value_of (0, one); }));
    }
}

/* ---- failures ---- */

struct own_error {
    int item;
};

template <class Exception, class Call> static std::optional<Exception> thrown_by (Call call)
{
    try {
        call ();
    } catch (const Exception &thrown) {
        return thrown;
    }
    return std::nullopt;
}

static void failures ()
{
    const auto fails = [] (int i) { return slow_pid (), i ? throw own_error{i} : 0; };
    const auto first = thrown_by<own_error> ([&] { px::for_each (0, 12, fails); });
    expect (first && first->item == 1, "the first item's exception arrives with its type");
    expect (thrown_by<own_error> ([&] {
                px::spawn ([fails] {
                    auto left = px::spawn (fails, 0), right = px::spawn (fails, 4);
                    return right.get () + left.get ();
                }).get ();
            })->item == 4,
            "also through a task with a further call open");
    int local = 1, *pointer = &local;
    expect (thrown_by<std::invalid_argument> ([&] {
                px::spawn ([pointer] { return *pointer; });
            }).has_value (),
            "a captured pointer");
#ifdef PX_CLEARS_PADDING
    expect (thrown_by<std::invalid_argument> ([&] {
                px::spawn ([local, pointer] { return *pointer + local; });
            }).has_value (),
            "also beside padding");
#endif
    double (*foreign) (double) = std::cbrt;
    expect (thrown_by<std::invalid_argument> ([&] {
                px::map (std::vector<double>{8}, foreign);
            }).has_value (),
            "a function of a library");
    auto once = px::spawn (fib, 2);
    once.get ();
    expect (!once.valid () && thrown_by<std::logic_error> ([&] { once.get (); }), "get () twice");
}

static long factor = 1;

static long scaled (int n)
{
    return slow_pid (), n * factor;
}

static int run (px_peer *, int, char **argv)
{
    const std::string what = argv[1];
    if (what == "large") { /* with --px-input-mib 1 --px-result-mib 1 */
        const auto size = [] (const std::string &text) { return slow_pid (), text.size (); };
        const auto text = [] (int) { return slow_pid (), std::string (2 << 20, 'x'); };
        expect (px::map (px::for_each (0, 12, text), size) == std::vector<size_t> (12, 2 << 20),
                "large values");
    } else if (what == "derived") {
        derived_classes ();
    } else if (what == "global") {
        factor = 2;
        px::for_each (0, 12, scaled);
    } else if (what == "uncaught") {
        px::spawn ([] { throw std::out_of_range ("no such row"); }).get ();
    } else {
        is_helped = what == "helped";
        values ();
        calls ();
        tables ();
        failures ();
    }
    return 0;
}
PX_PROGRAM ("parallel", run)
