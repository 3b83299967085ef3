#ifndef PEEREXEC_CATCH_H
#define PEEREXEC_CATCH_H
#include <peerexec/task.h>
typedef void *px_exceptions_fn (void);
typedef struct px_catch_def {
    px_task_fn *function;
    px_task_fn *catching;
    px_exceptions_fn *exceptions;
} px_catch_def;
#if defined(__cplusplus) && defined(__EXCEPTIONS)
extern "C++" {
#include <cstdlib>
#include <cxxabi.h>
#include <exception>
#include <typeinfo>
}
__attribute__ ((unused)) static px_err px_task_fail_caught (px_task *task)
{
    const std::type_info *type = abi::__cxa_current_exception_type ();
    char *plain = type ? abi::__cxa_demangle (type->name (), 0, 0, 0) : 0;
    const char *name = plain  ? plain
                       : type ? type->name ()
                              : "an exception that is not a C++ exception";
    px_err err;
    try {
        throw;
    } catch (const std::exception &exception) {
        err = px_task_fail_at (task, "", 0, "%s: %s", name, exception.what ());
    } catch (const char *text) {
        err = px_task_fail_at (task, "", 0, "%s", text);
    } catch (...) {
        err = px_task_fail_at (task, "", 0, "threw %s", name);
    }
    std::free (plain);
    return err;
}
__attribute__ ((unused)) static void *px_exceptions (void)
{
    return abi::__cxa_get_globals ();
}
#define PX_RETURN_CATCHING(task, call)                                                             \
    try {                                                                                          \
        return call;                                                                               \
    } catch (...) {                                                                                \
        return px_task_fail_caught (task);                                                         \
    }
#define PX_CATCH(function_name)                                                                    \
    static px_err px_catching_##function_name (px_task *px_caller, const void *px_input,           \
                                               size_t px_input_size)                               \
    {                                                                                              \
        PX_RETURN_CATCHING (px_caller, function_name (px_caller, px_input, px_input_size))         \
    }                                                                                              \
    static const px_catch_def px_catch_def_##function_name = {                                     \
        function_name, px_catching_##function_name, px_exceptions};                                \
    PX_IN_SECTION ("px_catch_defs")                                                                \
    static const px_catch_def *const px_catch_entry_##function_name = &px_catch_def_##function_name;
#define PX_CATCH_CHUNK(task_name, c)                                                               \
    static px_err px_chunk_##task_name (px_task *px_caller, const px_chunk *px_part)               \
    {                                                                                              \
        PX_RETURN_CATCHING (px_caller, c (px_caller, px_part))                                     \
    }
#define PX_CHUNK_FUNCTION(task_name, c) px_chunk_##task_name
#else
#define PX_RETURN_CATCHING(task, call) return call;
#define PX_CATCH(function_name)
#define PX_CATCH_CHUNK(task_name, c)
#define PX_CHUNK_FUNCTION(task_name, c) c
#endif
#endif
