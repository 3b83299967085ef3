/* Only a new file shows a server's time on every kind of network file system. It is created as far from the user's
 * files as possible, and removed at once. */
#include "commands/files/clocks.h"

#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <time.h>

#include "base/clock.h"
#include "base/descriptor.h"
#include "base/disk.h"
#include "base/print.h"
#include "base/prng.h"
#include "commands/files/rules.h"
#include "core/limits.h"

#define VALID_NS (60 * PXI_SECOND) /* of a measurement: clocks are set, and devices are reused */

enum { DEVICES_MAX = 32 /* further ones replace the oldest measurement */ };

typedef struct skew {
    int64_t skew_ns, error_ns; /* the true skew is at most this much larger */
    bool is_networked;
} skew;

typedef struct device_clock {
    uint64_t device, measured_ns;
    skew found;
    char writable[PATH_MAX]; /* where the last time stamp was made; "" = none is known */
} device_clock;

static device_clock known[DEVICES_MAX];
static pthread_mutex_t known_lock = PTHREAD_MUTEX_INITIALIZER;

/* The coarse clock is the one that stamps local files. */
static int64_t read_coarse_clock (void)
{
    struct timespec now;
    clock_gettime (CLOCK_REALTIME_COARSE, &now);
    return (int64_t)now.tv_sec * (int64_t)PXI_SECOND + now.tv_nsec;
}

static bool stamp_file_in (const char *directory, int64_t *stamp_ns)
{
    char path[PATH_MAX];
    struct stat status;
    if (pxi_format (path, sizeof path, "%s/." RULES_REDO "-clock-%016" PRIx64, directory,
                    pxi_mix64 (pxi_clock_unix_ns ()) ^ (uint64_t)getpid ()) >= PATH_MAX)
        return false;
    int fd = open (path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
    if (fd < 0)
        return false;
    const bool is_read = fstat (fd, &status) == 0;
    pxi_descriptor_close (fd);
    unlink (path);
    if (is_read)
        *stamp_ns = file_state_of (&status).ctime_ns;
    return is_read;
}

/* Advance *size to the next directory above or at a path that is on the device, from the top. It starts at 0. */
static bool next_directory (const char *path, uint64_t device, size_t *size,
                            char directory[PATH_MAX])
{
    while (path[*size]) {
        *size += *size ? 1 + strcspn (path + *size + 1, "/") : 1;
        pxi_format (directory, PATH_MAX, "%.*s", (int)*size, path);
        const file_state state = file_state_at (directory);
        if (S_ISDIR (state.mode) && state.device == device)
            return true;
    }
    return false;
}

static bool read_server_clock (const char *path, uint64_t device, int64_t *stamp_ns,
                               char directory[PATH_MAX])
{
    for (size_t size = 0; next_directory (path, device, &size, directory);) {
        if (stamp_file_in (directory, stamp_ns))
            return true;
    }
    return false;
}

/* A time stamp that this host's clock could have made counts as agreement, since that is more exact. */
static void measure (device_clock *of, const char *path)
{
    char top[PATH_MAX];
    int64_t stamp_ns;
    path = *of->writable && file_state_at (of->writable).device == of->device ? of->writable : path;
    if (!next_directory (path, of->device, &(size_t){0}, top))
        return;
    of->measured_ns = pxi_clock_ns ();
    of->found.is_networked = pxi_disk_is_networked (top);
    const int64_t before_ns = (int64_t)pxi_clock_unix_ns ();
    if (!of->found.is_networked) {
        of->found.skew_ns = of->found.error_ns = 0;
    } else if (read_server_clock (path, of->device, &stamp_ns, top)) {
        const int64_t after_ns = (int64_t)pxi_clock_unix_ns ();
        const bool agrees = stamp_ns >= before_ns - file_tick_ns (stamp_ns) && stamp_ns <= after_ns;
        strcpy (of->writable, top);
        of->found.skew_ns = agrees ? 0 : stamp_ns - after_ns;
        of->found.error_ns = agrees ? 0 : after_ns - before_ns + file_tick_ns (stamp_ns);
    }
}

static skew find_clock (const char *path, uint64_t device)
{
    if (major (device) || !device) /* a local disk, or a missing file */
        return (skew){0};
    pthread_mutex_lock (&known_lock);
    device_clock *at = known, *oldest = known;
    for (; at < known + DEVICES_MAX && at->device != device; at++)
        oldest = at->measured_ns < oldest->measured_ns ? at : oldest;
    if (at == known + DEVICES_MAX) {
        at = oldest;
        *at = (device_clock){.device = device};
    }
    if (!at->measured_ns || pxi_clock_ns () - at->measured_ns > VALID_NS)
        measure (at, path);
    const skew found = at->found;
    pthread_mutex_unlock (&known_lock);
    return found;
}

int64_t clocks_now_ns (const char *path, uint64_t device)
{
    const int64_t skew_ns = find_clock (path, device).skew_ns;
    return (int64_t)pxi_clock_unix_ns () + skew_ns;
}

int64_t clocks_stamp_ns (const char *path, uint64_t device)
{
    int64_t stamp_ns;
    char directory[PATH_MAX];
    const skew found = find_clock (path, device);
    return found.is_networked && read_server_clock (path, device, &stamp_ns, directory)
               ? stamp_ns
               : read_coarse_clock () + found.skew_ns;
}

bool clocks_may_have_changed (const char *path, const file_state *state, int64_t since_ns)
{
    return state->ctime_ns >= since_ns + find_clock (path, state->device).skew_ns;
}

bool clocks_has_changed (const char *path, const file_state *state, int64_t since_ns)
{
    const skew found = find_clock (path, state->device);
    return state->ctime_ns > since_ns + found.skew_ns + found.error_ns;
}
