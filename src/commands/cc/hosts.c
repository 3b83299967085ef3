#include "commands/cc/hosts.h"

#include <string.h>
#include <sys/eventfd.h>

#include "base/cgroup.h"
#include "base/number.h"
#include "base/print.h"
#include "core/limits.h"

#define OUT_NS UINT64_C (60000000000)
#define CONNECT_NS UINT64_C (1000000000) /* for the first answer of a host */

void hosts_wake (void *context)
{
    const hosts *of = context;
    eventfd_write (of->bell, 1);
}

void hosts_note_system (void *context, system_notice kind, const char *peer, const char *about)
{
    char line[PX_WHY_SIZE];
    hosts *of = context;
    pthread_mutex_lock (&of->lock);
    const bool is_news = system_explain (&of->news, kind, peer, about, line);
    if (is_news)
        text_push (&of->notices, line);
    pthread_mutex_unlock (&of->lock);
    if (is_news)
        hosts_wake (of);
}

void hosts_take_notices (hosts *of, text *to)
{
    pthread_mutex_lock (&of->lock);
    if (of->notices.size)
        text_add (to, of->notices.bytes, of->notices.size);
    of->notices.size = 0;
    pthread_mutex_unlock (&of->lock);
}

void hosts_take_log (void *context, px_log_level level, const char *scope, const char *line)
{
    if (!strcmp (scope, "view"))
        hosts_wake (context);
}

/* NULL: there are too many. */
static call_host *find (hosts *in, const char *name)
{
    size_t i = 0;
    while (i < in->n && strcmp (in->known[i].name, name))
        i++;
    if (i == in->n && i < HOSTS_MAX) {
        in->known[in->n++].known_ns = px_now_ns ();
        pxi_format (in->known[i].name, sizeof in->known->name, "%s", name);
    }
    return i < in->n ? &in->known[i] : NULL;
}

/* A peer whose name finds no room in the need is asked, and refuses. */
static void add_excluded (hosts *to, const char *name)
{
    size_t size = strlen (to->need);
    if (size + strlen (" name!=") + strlen (name) < sizeof to->need)
        pxi_format (to->need + size, sizeof to->need - size, " name!=%s", name);
}

/* The peerd of this host runs no calls. But its owner has said how many slots the host has. */
void hosts_look (hosts *of)
{
    static px_peer_other others[HOSTS_MAX];
    size_t n = px_peer_others (of->peer, others, HOSTS_MAX);
    uint32_t beside = 0;
    of->slots_away = 0;
    of->has_others = false;
    of->excess_ns = 0;
    pxi_format (of->need, sizeof of->need, "name!=%s %s", px_peer_name (of->peer),
                of->wanted ? of->wanted : "");
    for (const px_peer_other *peer = others; peer < others + n && peer < others + HOSTS_MAX;
         peer++) {
        of->excess_ns = pxi_max (of->excess_ns, pxi_above (peer->detect_ns, PXI_DETECT_NS));
        if (peer->unresponsive || peer->foreign_guest)
            continue;
        const call_host *known = find (of, peer->name);
        of->has_others |= !peer->same_host;
        if (peer->same_host && peer->slots > beside)
            beside = peer->slots;
        if (peer->same_host || (known && known->out_ns > px_now_ns ()))
            add_excluded (of, peer->name);
        else
            of->slots_away += peer->slots;
    }
    of->slots_here = of->slots_given ? of->slots_given : beside ? beside : pxi_processors ();
}

bool hosts_leave_out (hosts *of, const char *name, const char *why, bool is_transient,
                      char line[PX_WHY_SIZE])
{
    call_host *host = find (of, name);
    if (!host)
        return false;
    bool is_news = why && !host->is_told;
    if (is_transient)
        rerun_pause (&of->policy, name, why, px_now_ns ());
    const rerun_host *paused = is_transient ? rerun_find (&of->policy, name, false) : NULL;
    host->out_ns = paused ? paused->outage.until_ns : px_deadline_ns (OUT_NS);
    host->is_told |= is_news;
    if (is_news)
        pxi_format (line, PX_WHY_SIZE, "%s %s: %s", name,
                    is_transient ? "is paused, and will be tried again" : "is not used", why);
    hosts_look (of);
    return is_news;
}

bool hosts_note_silence (hosts *of, const char *name)
{
    call_host *host = find (of, name);
    const rerun_host *used = rerun_find (&of->policy, name, false);
    if (!host || host->is_told || host->is_accounted || (used && used->n_successes) ||
        px_now_ns () - host->known_ns < CONNECT_NS)
        return false;
    host->is_accounted = true;
    return true;
}
