/* Tasks on a desktop run niced, and the kernel counts niced time apart. So the rest of the user time in /proc/stat,
 * less that of this process, belongs to the owner. Unlike the load average, it shows a new program within a second.
 *
 * Some desktops, such as KDE, are reported never to set logind's IdleHint. While no session has ever changed the hint,
 * the input devices decide instead, or the screens if the devices cannot be read.
 *
 * libsystemd is loaded only here, so that other hosts do not need it. */
#include "agent/desktop.h"

#include <dlfcn.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "agent/host.h"
#include "agent/state.h"
#include "base/clock.h"
#include "base/number.h"
#include "base/print.h"

#define WINDOW_NS (400 * PXI_MS)
#define CALM_NS (3 * PXI_SECOND) /* without foreign load, before tasks go on */
#define QUIET_MAX_NS (300 * PXI_SECOND)
#define LOAD_MAX 0.5 /* CPUs */
enum { BUS_TIMEOUT_US = 2000000, IS_ON_BATTERY = 16 /* a bit beside a pxi_owner */ };

static void read_line (const char *path, char *line, int size)
{
    FILE *file = fopen (path, "re");
    if (!file || !fgets (line, size, file))
        line[0] = '\0';
    if (file)
        fclose (file);
}

/* ---- foreign load ---------------------------------------------------------------------------- */

static uint64_t foreign_ns (void)
{
    char line[256];
    unsigned long long ticks = 0;
    struct rusage own = {0};
    read_line ("/proc/stat", line, sizeof line);
    if (sscanf (line, "cpu %llu", &ticks) != 1)
        return 0;
    getrusage (RUSAGE_SELF, &own);
    return pxi_above (ticks * (PXI_SECOND / (uint64_t)sysconf (_SC_CLK_TCK)),
                      (uint64_t)own.ru_utime.tv_sec * PXI_SECOND +
                          (uint64_t)own.ru_utime.tv_usec * 1000);
}

static void measure_load (const pxi_agent *agent, pxi_desktop *desktop)
{
    const uint64_t now_ns = pxi_clock_ns (), passed_ns = now_ns - desktop->measured_ns;
    const double most = agent->config.load_max > 0 ? agent->config.load_max : LOAD_MAX;
    if (passed_ns < WINDOW_NS)
        return;
    const uint64_t used_ns = foreign_ns ();
    if (desktop->measured_ns &&
        (double)pxi_above (used_ns, desktop->foreign_ns) > most * (double)passed_ns)
        desktop->loaded_ns = now_ns;
    desktop->foreign_ns = used_ns;
    desktop->measured_ns = now_ns;
}

bool pxi_desktop_is_loaded (const pxi_desktop *desktop)
{
    return desktop->loaded_ns && pxi_clock_ns () - desktop->loaded_ns < CALM_NS;
}

/* ---- logind and the battery ------------------------------------------------------------------ */

/* The scope "Device" is that of a mouse or a headset. */
static bool is_on_battery (void)
{
    glob_t supplies;
    bool found = false;
    if (glob ("/sys/class/power_supply/*", 0, NULL, &supplies) != 0)
        return false;
    for (char **supply = supplies.gl_pathv; *supply && !found; supply++)
        found = pxi_sysfs_is (*supply, "type", "Battery") &&
                !pxi_sysfs_is (*supply, "scope", "Device") &&
                pxi_sysfs_is (*supply, "status", "Discharging");
    globfree (&supplies);
    return found;
}

typedef struct bus_calls {
    int (*open) (void **bus);
    int (*set_timeout) (void *bus, uint64_t us);
    int (*get) (void *bus, const char *service, const char *path, const char *interface,
                const char *property, void *error, char type, void *value);
    void *(*close) (void *bus);
} bus_calls;

static bool find_calls (void *library, bus_calls *calls)
{
    static const char *const names[] = {"sd_bus_open_system", "sd_bus_set_method_call_timeout",
                                        "sd_bus_get_property_trivial", "sd_bus_flush_close_unref"};
    void *found[sizeof names / sizeof *names];
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (!library || !(found[i] = dlsym (library, names[i])))
            return false;
    }
    memcpy (calls, found, sizeof *calls);
    return true;
}

typedef enum hint {
    HINT_NONE, /* logind cannot be asked */
    HINT_IDLE,
    HINT_ACTIVE,
    HINT_NEVER_SET, /* not idle, which is also what a session says whose desktop does not set the hint */
} hint;

static int get_property (const bus_calls *calls, void *bus, const char *name, char type,
                         void *value)
{
    return calls->get (bus, "org.freedesktop.login1", "/org/freedesktop/login1",
                       "org.freedesktop.login1.Manager", name, NULL, type, value);
}

/* If logind cannot be asked, say why, and connect anew the next time. */
static hint read_hint (pxi_desktop *desktop, char why[PX_WHY_SIZE])
{
    bus_calls calls;
    int is_idle = 0;
    uint64_t changed_us = 0;
    if (!desktop->library)
        desktop->library = dlopen ("libsystemd.so.0", RTLD_NOW | RTLD_NODELETE);
    if (!find_calls (desktop->library, &calls)) {
        pxi_format (why, PX_WHY_SIZE, "libsystemd is not installed");
        return HINT_NONE;
    }
    int result = desktop->bus ? 0 : calls.open (&desktop->bus);
    if (result >= 0) {
        calls.set_timeout (desktop->bus, BUS_TIMEOUT_US);
        result = get_property (&calls, desktop->bus, "IdleHint", 'b', &is_idle);
    }
    if (result < 0) {
        pxi_format (why, PX_WHY_SIZE, "%s", strerror (-result));
        desktop->bus = calls.close (desktop->bus);
        return HINT_NONE;
    }
    if (is_idle)
        return HINT_IDLE;
    get_property (&calls, desktop->bus, "IdleSinceHint", 't', &changed_us);
    return changed_us ? HINT_ACTIVE : HINT_NEVER_SET;
}

/* Input devices are open only while logind is of no use. */
static pxi_owner find_owner (pxi_desktop *desktop, hint told)
{
    const pxi_input *input = &desktop->input;
    if (told == HINT_IDLE || told == HINT_ACTIVE) {
        pxi_input_close (&desktop->input);
        return told == HINT_IDLE ? PXI_OWNER_AWAY : PXI_OWNER_ACTIVE;
    }
    if (pxi_input_read (&desktop->input))
        return input->used_ns && pxi_clock_ns () - input->used_ns < desktop->quiet_ns
                   ? PXI_OWNER_TYPES
                   : PXI_OWNER_AWAY;
    return told == HINT_NONE || pxi_screens_are_off () ? PXI_OWNER_AWAY : PXI_OWNER_UNKNOWN;
}

static void ask (pxi_errand *errand)
{
    pxi_desktop *desktop = errand->data;
    errand->size = find_owner (desktop, read_hint (desktop, errand->why));
    errand->size |= is_on_battery () ? IS_ON_BATTERY : 0;
    if (desktop->input.open)
        errand->why[0] = '\0';
}

static void has_asked (pxi_agent *agent, pxi_errand *errand)
{
    pxi_desktop *desktop = errand->data;
    const pxi_owner owner = (pxi_owner)(errand->size % IS_ON_BATTERY);
    const bool is_on_battery = errand->size & IS_ON_BATTERY;
    const bool is_news = owner != desktop->owner || is_on_battery != desktop->is_on_battery;
    if (errand->why[0] && !desktop->has_warned)
        pxi_log (&agent->log, PX_LOG_WARNING, "host",
                 "cannot query logind or read /dev/input, so tasks are not suspended when somebody "
                 "uses the keyboard or the mouse: %s; use --load-max or --busy-file instead",
                 errand->why);
    desktop->has_warned = errand->why[0];
    desktop->owner = owner;
    desktop->is_on_battery = is_on_battery;
    if (is_news)
        pxi_host_look (agent);
    desktop->is_asking = false;
}

static void keep (void *unused)
{
}

void pxi_desktop_look (pxi_agent *agent, pxi_desktop *desktop)
{
    measure_load (agent, desktop);
    pxi_errand *errand = desktop->is_asking ? NULL : pxi_errand_new (ask, has_asked);
    if (!errand)
        return;
    desktop->quiet_ns = 2 * pxi_min (agent->config.desktop_ns, QUIET_MAX_NS / 2);
    errand->data = desktop;
    errand->drop = keep;
    desktop->is_asking = pxi_errands_add (agent, &desktop->errands, errand);
}

void pxi_desktop_fini (pxi_desktop *desktop)
{
    bus_calls calls;
    pxi_errands_fini (&desktop->errands);
    pxi_input_close (&desktop->input);
    if (find_calls (desktop->library, &calls))
        calls.close (desktop->bus);
    if (desktop->library)
        dlclose (desktop->library);
}
