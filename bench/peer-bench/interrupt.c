#include "peer-bench/interrupt.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <sys/eventfd.h>

static atomic_bool has_come;
static int bell = -1;

static void note (int number)
{
    const int before = errno;
    has_come = true;
    eventfd_write (bell, 1);
    errno = before;
}

bool interrupt_catch (void)
{
    const struct sigaction noting = {.sa_handler = note, .sa_flags = SA_RESTART};
    struct sigaction hangup;
    return (bell = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK)) >= 0 &&
           sigaction (SIGINT, &noting, NULL) == 0 && sigaction (SIGTERM, &noting, NULL) == 0 &&
           sigaction (SIGHUP, NULL, &hangup) == 0 &&
           (hangup.sa_handler == SIG_IGN || sigaction (SIGHUP, &noting, NULL) == 0); /* nohup */
}

bool interrupt_has_come (void)
{
    return has_come;
}

struct pollfd interrupt_event (void)
{
    return (struct pollfd){.fd = bell, .events = POLLIN};
}
