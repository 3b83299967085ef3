/* The header for C++ programs. With C++17 or later it includes parallel.hpp, which is the recommended interface.
 *
 * The rest of this file is a low-level interface that needs only C++11. A macro registers each lambda as a task:
 *
 *     PX_MODULE ("squares", "1")
 *     PX_LAMBDA_TASK (square, [] (double x) { return x * x; })
 *     PX_LAMBDA_TASK (sum, [] (px::task &task, const std::vector<double> &numbers) {
 *         std::vector<double> squares = task.map ("squares.all", square, numbers);
 *         return std::accumulate (squares.begin (), squares.end (), 0.0);
 *     })
 *
 *     double compute (px_peer *peer) { return px::run (peer, sum, {1, 2, 3}); }
 *
 * An input or result must be a trivially copyable object without pointers, a std::vector of such objects, or a
 * std::string. The lambdas must not capture anything, because other peers have the same code but not the same
 * variables.
 *
 * An exception that escapes from a task makes the task fail, and the task that waits for it gets a px::error. You can
 * mix this interface with the C interface, because px::task converts to px_task *. */
#ifndef PEEREXEC_HPP
#define PEEREXEC_HPP

#include <cstring>
#include <memory>
#include <peerexec/error.hpp>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace px
{

/** Converts values of a type to and from the bytes that are sent between peers. */
template <typename value> struct bytes_of {
    static_assert (std::is_trivially_copyable<value>::value && !std::is_pointer<value>::value,
                   "a value that is sent to other hosts must be trivially copyable, a std::string "
                   "or a std::vector");
    static const void *data (const value &from)
    {
        return &from;
    }
    static size_t size (const value &)
    {
        return sizeof (value);
    }
    static value read (const void *data, size_t size)
    {
        value to;
        if (size != sizeof to)
            throw error (PX_EMALFORMED, std::to_string (size) + " bytes were received, but " +
                                            std::to_string (sizeof to) +
                                            " were expected: use the same type on both sides");
        std::memcpy (&to, data, size);
        return to;
    }
};

template <> struct bytes_of<none> {
    static const void *data (const none &)
    {
        return nullptr;
    }
    static size_t size (const none &)
    {
        return 0;
    }
    static none read (const void *, size_t)
    {
        return none ();
    }
};

template <> struct bytes_of<std::string> {
    static const void *data (const std::string &from)
    {
        return from.data ();
    }
    static size_t size (const std::string &from)
    {
        return from.size ();
    }
    static std::string read (const void *data, size_t size)
    {
        return size ? std::string (static_cast<const char *> (data), size) : std::string ();
    }
};

template <typename item> struct bytes_of<std::vector<item>> {
    static_assert (
        std::is_trivially_copyable<item>::value && !std::is_pointer<item>::value &&
            !std::is_same<item, bool>::value,
        "the items of a std::vector that is sent to other hosts must be trivially copyable");
    static const void *data (const std::vector<item> &from)
    {
        return from.data ();
    }
    static size_t size (const std::vector<item> &from)
    {
        return from.size () * sizeof (item);
    }
    static std::vector<item> read (const void *data, size_t size)
    {
        std::vector<item> to (size / sizeof (item));
        if (size % sizeof (item))
            throw error (PX_EMALFORMED,
                         std::to_string (size) +
                             " bytes were received, which is not a multiple of the size of the "
                             "vector's items: use the same type on both sides");
        if (size)
            std::memcpy (to.data (), data, size);
        return to;
    }
};

/** A registered task. PX_LAMBDA_TASK defines one. */
template <typename result, typename input> struct function {
    px_task_fn *run;
    const char *name;
};

namespace detail
{
template <typename type> struct same { /* an argument that does not take part in deduction */
    typedef type as;
};

/* The value that a function returns, constructed in place: on the heap if it is large, else on the stack. */
template <typename type, bool is_large = PX_IS_LARGE (type)> struct local {
    template <typename source> explicit local (const source &make) : value (make ())
    {
    }
    type value;
};
template <typename type> struct local<type, true> {
    template <typename source>
    explicit local (const source &make)
        : memory (px_value_new (sizeof (type), alignof (type)), px_value_free),
          value (*::new (memory ? memory.get () : throw std::bad_alloc ()) type (make ()))
    {
    }
    ~local ()
    {
        value.~type ();
    }
    std::unique_ptr<void, void (*) (void *)> memory;
    type &value;
};

/* A value that is read from bytes. */
template <typename type> struct received : local<type> {
    received (const void *data, size_t size)
        : local<type> ([=] { return bytes_of<type>::read (data, size); })
    {
    }
    type &&take ()
    {
        return std::move (this->value);
    }
};
} // namespace detail

/** A branch whose subtasks all return the type `result`. The destructor closes the branch and cancels unfinished
 *  subtasks. */
template <typename result> class branch
{
  public:
    branch (px_task *task, const char *point, const px_branch_options *options = nullptr)
    {
        check (px_branch_open (task, point, options, &branch_));
    }
    ~branch ()
    {
        px_branch_close (branch_);
    }
    branch (const branch &) = delete;
    branch &operator= (const branch &) = delete;

    template <typename input>
    void add (const function<result, input> &task, const typename detail::same<input>::as &in)
    {
        check (px_branch_add (branch_, task.run, bytes_of<input>::data (in),
                              bytes_of<input>::size (in)));
        n_++;
    }

    /** Wait for all subtasks, and return their results in the order in which the subtasks were added. */
    std::vector<result> join ()
    {
        px_err err = px_branch_join (branch_);
        std::vector<result> results;
        results.reserve (n_);
        for (uint64_t i = 0; i < n_ && (err == PX_OK || err == PX_EFAILED); i++) {
            px_outcome outcome;
            check (px_branch_result (branch_, i, &outcome));
            if (outcome.code != PX_OK)
                throw error (err, text_of (outcome), true);
            results.push_back (
                detail::received<result> (outcome.bytes, outcome.bytes_size).take ());
        }
        check (err);
        return results;
    }

    static std::string text_of (const px_outcome &outcome)
    {
        size_t size = px_outcome_print (&outcome, nullptr, 0);
        if (!size)
            return px_err_text (outcome.code);
        std::string text (size, ' ');
        px_outcome_print (&outcome, &text[0], size + 1);
        return text;
    }

  private:
    px_branch branch_;
    uint64_t n_ = 0;
};

/** The running task. A lambda receives it by declaring `px::task &` as its first parameter. */
class task
{
  public:
    explicit task (px_task *raw) : raw_ (raw)
    {
    }
    operator px_task * () const
    {
        return raw_;
    }
    bool cancelled () const
    {
        return px_task_cancelled (raw_) != 0;
    }

    /** Run a subtask for each item, anywhere in the cluster, and return the results in the order of the items. */
    template <typename result, typename input>
    std::vector<result> map (const char *point, const function<result, input> &subtask,
                             const typename detail::same<std::vector<input>>::as &items) const
    {
        branch<result> all (raw_, point);
        for (const input &item : items)
            all.add (subtask, item);
        return all.join ();
    }

  private:
    px_task *raw_;
};

/** Run a task of this program as the root of a new job, wait for it, and return its result. */
template <typename result, typename input>
result run (px_peer *peer, const function<result, input> &root,
            const typename detail::same<input>::as &in, const px_job_options *options = nullptr)
{
    struct holder {
        px_job *job;
        ~holder ()
        {
            px_job_free (&job);
        }
    } held = {nullptr};
    px_outcome outcome;
    const std::string name = std::string (px_module_name ()) + "." + root.name;
    check (px_job_submit (peer, name.c_str (), bytes_of<input>::data (in),
                          bytes_of<input>::size (in), options, &held.job));
    check (px_job_wait (held.job, PX_FOREVER, &outcome));
    if (outcome.code != PX_OK)
        throw error (outcome.code, branch<result>::text_of (outcome));
    return bytes_of<result>::read (outcome.bytes, outcome.bytes_size);
}

namespace detail
{
/* The input and result of a lambda: (), (input), (px::task &) or (px::task &, input). */
template <typename lambda> struct shape : shape<decltype (&lambda::operator())> {
};
template <typename self, typename result> struct shape<result (self::*) () const> {
    typedef none input;
    typedef result output;
    static result call (const self &run, task &, const void *, size_t)
    {
        return run ();
    }
};
template <typename self, typename result> struct shape<result (self::*) (task &) const> {
    typedef none input;
    typedef result output;
    static result call (const self &run, task &here, const void *, size_t)
    {
        return run (here);
    }
};
template <typename self, typename result, typename in> struct shape<result (self::*) (in) const> {
    typedef typename std::decay<in>::type input;
    typedef result output;
    static result call (const self &run, task &, const void *data, size_t size)
    {
        return run (received<input> (data, size).take ());
    }
};
template <typename self, typename result, typename in>
struct shape<result (self::*) (task &, in) const> {
    typedef typename std::decay<in>::type input;
    typedef result output;
    static result call (const self &run, task &here, const void *data, size_t size)
    {
        return run (here, received<input> (data, size).take ());
    }
};

template <typename output> struct returning {
    typedef output result;
    template <typename lambda>
    static px_err run (const lambda &run, task &here, const void *data, size_t size)
    {
        const local<output> made ([&] { return shape<lambda>::call (run, here, data, size); });
        return px_task_return (here, bytes_of<output>::data (made.value),
                               bytes_of<output>::size (made.value));
    }
};
template <> struct returning<void> {
    typedef none result;
    template <typename lambda>
    static px_err run (const lambda &run, task &here, const void *data, size_t size)
    {
        shape<lambda>::call (run, here, data, size);
        return PX_OK;
    }
};

template <typename lambda>
px_err run (const lambda &run, px_task *raw, const void *data, size_t size)
{
    task here (raw);
    try {
        return returning<typename shape<lambda>::output>::run (run, here, data, size);
    } catch (const error &failed) {
        if (!failed.in_chain ())
            px_task_fail_at (raw, "", 0, "%s", failed.what ());
        return failed.code () != PX_OK ? failed.code () : PX_EFAILED;
    }
}

template <typename lambda>
using function_of = function<typename returning<typename shape<lambda>::output>::result,
                             typename shape<lambda>::input>;
} // namespace detail
} // namespace px

/** Register a lambda as a task. The macro defines the constant `task_name`, which you pass to px::run (),
 *  px::task::map () or px::branch::add (). */
#define PX_LAMBDA_TASK(task_name, ...)                                                             \
    static const auto px_lambda_##task_name = __VA_ARGS__;                                         \
    static px_err px_run_##task_name (px_task *task, const void *input, size_t input_size)         \
    {                                                                                              \
        return px::detail::run (px_lambda_##task_name, task, input, input_size);                   \
    }                                                                                              \
    static const px_task_def px_task_def_##task_name = {#task_name, px_run_##task_name};           \
    PX_IN_SECTION ("px_task_defs")                                                                 \
    static const px_task_def *const px_task_entry_##task_name = &px_task_def_##task_name;          \
    PX_CATCH (px_run_##task_name)                                                                  \
    __attribute__ ((unused)) static const px::detail::function_of<                                 \
        std::decay<decltype (px_lambda_##task_name)>::type>                                        \
        task_name = {px_run_##task_name, #task_name};

#include <peerexec/loop.hpp>
#if __cplusplus >= 201703L
#include <peerexec/parallel.hpp>
#endif

#endif
