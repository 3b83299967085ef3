/* Only the time of an event is kept. Its content, which may be a key of a password, is wiped. */
#include "agent/input.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <linux/input.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/print.h"
#include "core/limits.h"

#define SCAN_NS (2 * PXI_SECOND)
enum { EVENTS_AT_ONCE = 64, READS_MAX = 64 };

/* Sensors and audio jacks report events without a user. Every keyboard, mouse and touchpad has keys or buttons. */
static bool has_keys (int fd)
{
    unsigned long kinds = ~0UL;
    ioctl (fd, EVIOCGBIT (0, sizeof kinds), &kinds);
    return kinds & (1UL << EV_KEY);
}

/* An ignored device is not opened again while it exists, since opening it may wake it. */
static void scan (pxi_input *input)
{
    for (unsigned i = 0; i < PXI_INPUT_DEVICES_MAX; i++) {
        char path[32];
        const uint64_t bit = UINT64_C (1) << i;
        pxi_format (path, sizeof path, "/dev/input/event%u", i);
        if ((input->ignored & bit) && access (path, F_OK) != 0)
            input->ignored &= ~bit;
        if ((input->open | input->ignored) & bit)
            continue;
        const int fd = open (path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (fd >= 0 && has_keys (fd)) {
            input->fds[i] = fd;
            input->open |= bit;
        } else if (fd >= 0) {
            close (fd);
            input->ignored |= bit;
        }
    }
}

/* False: the device was unplugged. */
static bool drain (pxi_input *input, int fd)
{
    struct input_event events[EVENTS_AT_ONCE];
    ssize_t n = 1;
    for (int i = 0; i < READS_MAX && n > 0; i++) {
        if ((n = read (fd, events, sizeof events)) > 0)
            input->used_ns = pxi_clock_ns ();
    }
    const bool is_there = n >= 0 || errno == EAGAIN || errno == EINTR;
    explicit_bzero (events, sizeof events);
    return is_there;
}

bool pxi_input_read (pxi_input *input)
{
    if (!input->scanned_ns || pxi_clock_ns () - input->scanned_ns >= SCAN_NS) {
        scan (input);
        input->scanned_ns = pxi_clock_ns ();
    }
    for (unsigned i = 0; i < PXI_INPUT_DEVICES_MAX; i++) {
        if ((input->open >> i & 1) && !drain (input, input->fds[i])) {
            close (input->fds[i]);
            input->open &= ~(UINT64_C (1) << i);
        }
    }
    return input->open != 0;
}

void pxi_input_close (pxi_input *input)
{
    for (unsigned i = 0; i < PXI_INPUT_DEVICES_MAX; i++) {
        if (input->open >> i & 1)
            close (input->fds[i]);
    }
    *input = (pxi_input){0};
}

bool pxi_sysfs_is (const char *directory, const char *attribute, const char *value)
{
    char path[PATH_MAX], text[64];
    pxi_format (path, sizeof path, "%s/%s", directory, attribute);
    const int fd = open (path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    const ssize_t size = read (fd, text, sizeof text - 1);
    close (fd);
    text[size > 0 ? size : 0] = '\0';
    text[strcspn (text, "\n")] = '\0';
    return strcmp (text, value) == 0;
}

bool pxi_screens_are_off (void)
{
    glob_t connectors;
    unsigned n_connected = 0, n_off = 0;
    if (glob ("/sys/class/drm/card*-*", 0, NULL, &connectors) != 0)
        return false;
    for (char **connector = connectors.gl_pathv; *connector; connector++) {
        const bool is_connected = pxi_sysfs_is (*connector, "status", "connected");
        n_connected += is_connected;
        n_off += is_connected && pxi_sysfs_is (*connector, "dpms", "Off");
    }
    globfree (&connectors);
    return n_connected && n_off == n_connected;
}
