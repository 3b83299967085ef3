/* A module with entries in each table that the linker builds, as C and as C++. It prints the size of each table: of its
 * own module, or of the shared object that its argument names. */
#include <dlfcn.h>
#include <peerexec/peerexec.h>
#include <stdio.h>
#ifdef __cplusplus
#include <peerexec/peerexec.hpp>
#endif

static long factor;
PX_GLOBAL (factor);

static px_err plain (px_task *task, const void *input, size_t input_size)
{
    return PX_OK;
}
PX_TASK (plain)
PX_COST (plain, NULL, NULL, NULL)

static long scale (long n)
{
    return n * factor;
}
PX_FUNCTION_SHARED (scale, long, long)

static px_err chunk (px_task *task, const px_chunk *part)
{
    return PX_OK;
}
static const px_arg args[] = {PX_IN (float)};
PX_RANGE_TASK (range, chunk, args, NULL, NULL, 1)

#ifdef __cplusplus
PX_LAMBDA_TASK (lambda, [] (long n) { return n; })
#endif

PX_MODULE ("tables", "1")

int main (int argc, char **argv)
{
    const px_module_def *module = &px_module_v1;
    void *object = argc > 1 ? dlopen (argv[1], RTLD_NOW) : NULL;
    if (argc > 1)
        module = object ? (const px_module_def *)dlsym (object, "px_module_v1") : NULL;
    if (!module)
        return 1;
    printf ("%td tasks, %td ranges, %td costs, %td shared, %td globals, %td catches\n",
            module->tasks_end - module->tasks_begin, module->ranges_end - module->ranges_begin,
            module->costs_end - module->costs_begin, module->reuses_end - module->reuses_begin,
            module->globals_end - module->globals_begin,
            module->catches_end - module->catches_begin);
    return 0;
}
