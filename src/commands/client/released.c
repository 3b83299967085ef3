/* --control, for the Python package of release 0.4.0. That package writes requests to standard input, and reads answers
 * from standard output and failures from the job log. All else is lines of text on this socket. */
#include <inttypes.h>
#include <string.h>

#include "base/print.h"
#include "commands/client/state.h"
#include "commands/client/wakeup.h"

static void take_line (struct run *in, const char *line)
{
    uint32_t number;
    px_data value;
    unsigned char *to = (unsigned char *)&value;
    if (sscanf (line, "kill %" SCNu32, &number) == 1)
        fleet_kill (in->fleet, number);
    if (strncmp (line, "fetch ", strlen ("fetch ")))
        return;
    const char *hex = line + strlen ("fetch ");
    if (strspn (hex, "0123456789abcdef") != 2 * sizeof value)
        return;
    for (size_t i = 0; i < sizeof value; i++)
        sscanf (hex + 2 * i, "%2hhx", &to[i]);
    fetches_add (in, value.id, &value);
}

void released_serve (struct run *in, bool is_readable)
{
    char why[PX_WHY_SIZE], line[PX_WHY_SIZE];
    channel *with = &in->driver.channel;
    driver_hosts *told = &in->driver.hosts;
    driver_status status;
    if (is_readable)
        channel_read (with);
    for (char *at, *end;
         with->in.size > with->n_taken && (end = memchr (at = with->in.bytes + with->n_taken, '\n',
                                                        with->in.size - with->n_taken));) {
        *end = '\0';
        take_line (in, at);
        with->n_taken += (size_t)(end + 1 - at);
    }
    for (uint64_t id; fetches_next (in, &id, &status, why);) {
        const char *failure = status == DRIVER_LOST ? "lost" : "failed";
        pxi_format (line, sizeof line, "%s %016" PRIx64 " %.200s\n",
                    status == DRIVER_SUCCEEDED ? "fetched" : failure, id, why);
        text_put (&with->out, line);
    }
    if (told->slots != in->hosts.slots || told->hosts != in->hosts.hosts) {
        *told = in->hosts;
        pxi_format (line, sizeof line, "slots %u hosts %u\n", told->slots, told->hosts);
        text_put (&with->out, line);
    }
    channel_flush (with);
    if (with->is_closed && is_readable) {
        wakeup_unwatch (with->fd);
        stopping_lose_reader (SIGPIPE);
    }
}
