/* Which of its variables a program's tasks read, as found in its code: built several times, since each way of compiling
 * names variables by other instructions. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peerexec.h>

#include "module/load.h"
#include "module/variables/state.h"

#define FAR __attribute__ ((noinline)) static

typedef struct config {
    int unused;
    double limit;
} config;

/* Tasks read these. */
static long factor = 1, read_by_helper = 2;
static int compared = 3, masked = 7;
static short narrow = 1;
static double weights[100], scale = 1;
static float single = 1;
static char mode[16];
static config whole;
static config pointed_to;
static config *pointer = &pointed_to;
static long twice (long n)
{
    return 2 * n;
}
static long (*operation) (long) = twice;
static long (*last_operation) (long) = twice;
static long in_table = 4;
long shown = 5;

static long memo[10];
static double total;

/* They only count in this one, for which some instructions read. */
static long counter;

/* They do not use these, or no code reads them. */
static long of_program = 1;
static int neighbour_of_compared = 1;
static long table_of_program[100];
long only_written;
int only_set;

FAR long helper (long n)
{
    return n + read_by_helper;
}

FAR long use_table (long n)
{
    return n + in_table;
}

static long (*const table[]) (long) = {helper, use_table};

FAR long call_last (long n)
{
    return last_operation (n); /* a jump, in optimised code */
}

FAR long *lent (void)
{
    static long given[4];
    return given;
}

static void set_all (int n, char **arguments);

static long work (long n)
{
    /* `movabs`, whose constant looks like a jump into the middle of the function that sets the variables */
    __asm__ volatile(".byte 0x48, 0xb8, 0xe9; .long %c0 + 1 - (. + 4); .byte 0, 0, 0"
                     :
                     : "i"(set_all)
                     : "rax");
    if (memo[n % 10] == 0)
        memo[n % 10] = n + 1;
    counter++;
    only_written = n;
    only_set = 100000;
    total += (double)n;
    long sum = n * factor + table[n % 2](n) + memo[n % 10] + narrow;
    if (compared == 1000 || (masked & 0x1234567))
        sum++;
    sum += (long)(weights[n % 100] * scale) + (long)single;
    if (strcmp (mode, "fast") == 0)
        sum += shown;
    sum += lent ()[n % 4];
    return operation (sum) + call_last (n) + (long)whole.limit + (long)pointer->limit;
}
PX_FUNCTION (work, long, long)
PX_MODULE ("reads", "1")

/* Set all of them, as a program does, so that the compiler takes none for a constant. */
FAR void set_all (int n, char **arguments)
{
    factor = read_by_helper = in_table = shown = n;
    compared = masked = neighbour_of_compared = n;
    narrow = (short)n;
    for (int i = 0; i < 100; i++)
        weights[i] = (double)(table_of_program[i * n % 100] = i * n);
    scale = n;
    single = (float)n;
    snprintf (mode, sizeof mode, "%s", arguments[0]);
    whole.limit = whole.unused = n;
    pointer = n > 5 ? &whole : &pointed_to;
    pointed_to.limit = n;
    operation = last_operation = n > 7 ? helper : twice;
    of_program = counter = n;
    only_written = n;
    only_set = n;
    total = n;
    lent ()[1] = n;
}

static const char *const expected[] = {
    "factor",    "read_by_helper", "compared", "masked",         "narrow",     "weights",
    "scale",     "single",         "mode",     "whole",          "pointed_to", "pointer",
    "operation", "in_table",       "shown",    "last_operation", "given",      "memo"};
enum { N_EXPECTED = sizeof expected / sizeof *expected };

static int is_called (const char *name, const char *wanted)
{
    const char *at = strstr (name, wanted); /* C++ and optimisers add something */
    size_t size = strlen (wanted);
    return at && (at == name || at[-1] < 'A' || at[-1] == 'L') && (!at[size] || at[size] == '.');
}

int main (int argc, char **argv)
{
    char why[PX_WHY_SIZE];
    int n_wrong = 0;
    pxi_module *module = NULL;
    set_all (argc, argv);
    if (pxi_module_compiled_in (&px_module_v1, &module, why) != PX_OK)
        return puts (why), 1;
    pxi_variables_lock (module->variables);
    const pxi_task_variables *found = pxi_variables_of (module->variables, 0);
    for (size_t i = 0; i < found->n_uses; i++) {
        const char *name = found->uses[i].variable->name;
        int is_expected = SANITIZED || is_called (name, "counter") || is_called (name, "total");
        for (int j = 0; j < N_EXPECTED; j++)
            is_expected |= is_called (name, expected[j]);
        if (!is_expected)
            n_wrong += printf ("not used by tasks: %s\n", name) > 0;
    }
    for (int j = 0; j < N_EXPECTED; j++) {
        int is_found = 0;
        for (size_t i = 0; i < found->n_uses; i++)
            is_found |= is_called (found->uses[i].variable->name, expected[j]);
        if (!is_found)
            n_wrong += printf ("read by tasks: %s\n", expected[j]) > 0;
    }
    printf ("%ld %zu variables, %d wrong\n",
            of_program + neighbour_of_compared + table_of_program[argc], found->n_uses, n_wrong);
    pthread_mutex_unlock (&module->variables->lock);
    pxi_module_free (&module);
    return n_wrong != 0;
}
