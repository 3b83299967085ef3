/* Loops also run without a peer, and so without a log. These messages therefore go to standard error. */
#include "api/loop_setup.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/main_settings.h"
#include "api/peer.h"
#include "api/plugin.h"
#include "base/print.h"
#include "base/thread.h"
#include "snapshot/nest.h"
#include "snapshot/slot.h"

void px_nest_loops (void)
{
    pxi_nest_enable ();
}

/* ---- the size of stacks ----------------------------------------------------------------------- */

/* As in OpenMP runtimes, a bad value does not end the program. */
static void set_up_process (void)
{
    const char *text = secure_getenv ("OMP_STACKSIZE");
    char shown[40];
    size_t size = 0;
    pxi_plugin_pin (NULL);
    pthread_atfork (NULL, NULL, pxi_slots_after_fork);
    pxi_threads_fit_locals ();
    const bool is_valid = !text || !*text || pxi_item_stack_parse (text, &size);
    if ((pxi_item_stack_raise (size, (uint32_t)px_loop_slots ()) && is_valid) || !text)
        return;
    pxi_format (shown, sizeof shown, "%s", text);
    pxi_print_plain (shown);
    fprintf (stderr, "%s: OMP_STACKSIZE='%s' is ignored, and loops get stacks of %zu MiB: %s\n",
             program_invocation_name, shown, pxi_item_stack_size () >> 20,
             is_valid ? "there is no memory for such a stack. Lower the value, or raise 'ulimit -v'"
                      : "expected a positive whole number with the unit B, K, M or G, such as 64M, "
                        "and at most 64G");
}

void pxi_loop_setup_process (void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once (&once, set_up_process);
}

/* ---- overflows -------------------------------------------------------------------------------- */

static struct sigaction replaced;
static char overflow_text[256];

/* After the return, the fault happens again and has its usual effect. That also keeps other threads from ending the
 * process before the first one has printed. The handler outlives jobs, so it reports their tasks too. */
static void on_fault (int signal, siginfo_t *info, void *context)
{
    static atomic_bool has_begun, has_told;
    const bool is_sent = info->si_code <= 0;
    if (atomic_exchange (&has_begun, true))
        return;
    /* A second thread may have got its signal before the first one removed this handler. */
    const bool tells = !is_sent && !atomic_exchange (&has_told, true);
    if (tells && pxi_item_stack_has_overflowed (info->si_addr, context))
        (void)!write (STDERR_FILENO, overflow_text, strlen (overflow_text));
    else if (tells)
        pxi_fault_tell (info->si_addr, STACK_OPTION);
    sigaction (SIGSEGV, &replaced, NULL);
    has_begun = false;
    if (is_sent)
        raise (SIGSEGV);
}

/* gfortran's runtime prints a backtrace and ends the process, but cannot do so after an overflow. */
static bool is_programs_own (const struct sigaction *action)
{
    Dl_info found;
    return action->sa_handler != SIG_DFL &&
           !(dladdr ((void *)(uintptr_t)action->sa_handler, &found) && found.dli_fname &&
             strstr (found.dli_fname, "libgfortran"));
}

/* Installing the handler for each loop would cost short loops more than all else. */
static void catch_overflows (const px_peer *peer)
{
    const struct sigaction action = {.sa_sigaction = on_fault, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    const size_t mib = pxi_item_stack_size () >> 20;
    struct sigaction now;
    pxi_format (overflow_text, sizeof overflow_text,
                "%.100s: stack overflow in an item of a parallel loop: it needs over %zu MiB. Set "
                "OMP_STACKSIZE=%zuM or more, or move large local arrays to the heap\n",
                program_invocation_name, mib, 4 * mib);
    pxi_fault_leave (peer ? peer->on_fault : NULL);
    if (sigaction (SIGSEGV, NULL, &now) != 0 || is_programs_own (&now))
        return;
    replaced = now;
    sigaction (SIGSEGV, &action, NULL);
}

void pxi_loop_setup_threads (const px_peer *peer)
{
    if (peer)
        pxi_item_stack_raise (pxi_agent_configuration (peer->agent)->stack_size,
                              (uint32_t)px_loop_slots ());
    catch_overflows (peer);
}
