/* Which profile fits the cluster and the program at hand. A number that was right for three peers is right for four,
 * and for other code of the same program: it is used, and it is said that tuning again would be better. For a cluster
 * of another size or another kind of link it says nothing. */
#include "store/profile.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/print.h"

enum { FAR_TIMES = 4 };     /* in speed: what pays on the one may not on the other */
enum { FEW_PERCENT = 142 }; /* a change of size below a factor of the square root of two is none */

/* ---- fingerprints ----------------------------------------------------------------------------- */

static int smaller_first (const void *a, const void *b)
{
    const uint64_t *left = a, *right = b;
    return *left < *right ? -1 : *left > *right;
}

static pxi_link_kind link_of_rtt (uint64_t rtt_ns)
{
    static const uint64_t limits_ns[] = {2000000, 20000000};
    uint32_t link = PXI_LINK_LAN;
    while (link < PXI_LINK_WAN && rtt_ns >= limits_ns[link - PXI_LINK_LAN])
        link++;
    return (pxi_link_kind)link;
}

/* A round trip is no sign of the same host: while that is busy it takes milliseconds. */
static pxi_link_kind link_of (const px_peer_other *others, size_t n_others)
{
    uint64_t *rtts_ns = malloc ((n_others + 1) * sizeof *rtts_ns);
    size_t n = 0, n_near = 0;
    for (size_t i = 0; rtts_ns && i < n_others; i++) {
        n_near += others[i].same_host != 0;
        if (others[i].rtt_ns && !others[i].same_host)
            rtts_ns[n++] = others[i].rtt_ns;
    }
    if (n > 1)
        qsort (rtts_ns, n, sizeof *rtts_ns, smaller_first);
    pxi_link_kind link = link_of_rtt (n ? rtts_ns[n / 2] : 0);
    free (rtts_ns);
    return !n_others ? PXI_LINK_NONE : 2 * n_near > n_others ? PXI_LINK_HOST : link;
}

/* Speeds are measured, so those within a factor of two are one class. */
static bool speeds_are_near (uint64_t a, uint64_t b)
{
    return !a || !b || (a <= 2 * b && b <= 2 * a);
}

static bool is_of_class (const pxi_profile_class *class, const pxi_profile_class *peer)
{
    return class->slots == peer->slots && class->link == peer->link &&
           !strcmp (class->device, peer->device) &&
           speeds_are_near (class->speed_percent, peer->speed_percent);
}

static void count_peer (pxi_fingerprint *fingerprint, const pxi_profile_class *peer)
{
    uint32_t n = fingerprint->n_classes, at = 0, before = 0;
    while (at < n && !is_of_class (&fingerprint->classes[at], peer))
        at++;
    pxi_profile_class *class = &fingerprint->classes[at];
    if (at < n || n == PXI_PROFILE_CLASSES_MAX) { /* what is one too many goes to the smallest */
        class -= at == PXI_PROFILE_CLASSES_MAX;
        uint64_t sum = (uint64_t) class->speed_percent * class->peers + peer->speed_percent;
        if (class->speed_percent && peer->speed_percent)
            class->speed_percent = (uint32_t)(sum / (class->peers + 1));
        else
            class->speed_percent += peer->speed_percent;
        class->peers++;
        return;
    }
    while (before < n && fingerprint->classes[before].slots >= peer->slots)
        before++;
    class = &fingerprint->classes[before];
    memmove (class + 1, class, (n - before) * sizeof *class);
    *class = *peer;
    fingerprint->n_classes++;
}

void pxi_fingerprint_make (uint32_t slots_here, const px_peer_other *others, size_t n_others,
                           pxi_fingerprint *fingerprint)
{
    *fingerprint = (pxi_fingerprint){.slots_here = slots_here, .link = link_of (others, n_others)};
    for (size_t i = 0; i < n_others; i++) {
        pxi_profile_class peer = {.peers = 1,
                                  .slots = others[i].slots,
                                  .link = others[i].same_host ? PXI_LINK_HOST
                                                              : link_of_rtt (others[i].rtt_ns),
                                  .speed_percent = others[i].speed_percent};
        strcpy (peer.device, others[i].devices ? "opencl" : "cpu");
        if (others[i].slots && !others[i].unresponsive && !others[i].foreign_guest)
            count_peer (fingerprint, &peer);
    }
}

static const char *const link_texts[PXI_LINKS] = {"alone", "on one host", "in a local network",
                                                  "in one region", "far away"};

void pxi_fingerprint_text (const pxi_fingerprint *fingerprint, char *text, size_t size)
{
    pxi_printer to = {text, size, 0};
    pxi_print (&to, "%" PRIu32 " slots here", fingerprint->slots_here);
    for (uint32_t i = 0; i < fingerprint->n_classes; i++) {
        const pxi_profile_class *class = &fingerprint->classes[i];
        pxi_print (&to, ", %" PRIu32 " peer%s of %" PRIu32 " slot%s%s", class->peers,
                   class->peers == 1 ? "" : "s", class->slots, class->slots == 1 ? "" : "s",
                   strcmp (class->device, "cpu") ? " and devices" : "");
        if (!speeds_are_near (class->speed_percent, 100))
            pxi_print (&to, " at %" PRIu32 " %% of the speed here", class->speed_percent);
    }
    pxi_print (&to, ", %s", link_texts[fingerprint->link]);
}

/* However they differ in speed and link: those are measured. */
static uint64_t peers_like (const pxi_fingerprint *fingerprint, const pxi_profile_class *like)
{
    uint64_t peers = 0;
    for (uint32_t i = 0; i < fingerprint->n_classes; i++) {
        const pxi_profile_class *class = &fingerprint->classes[i];
        bool alike = class->slots == like->slots && !strcmp (class->device, like->device);
        peers += alike ? class->peers : 0;
    }
    return peers;
}

uint64_t pxi_fingerprint_peers (const pxi_fingerprint *fingerprint)
{
    uint64_t peers = 0;
    for (uint32_t i = 0; i < fingerprint->n_classes; i++)
        peers += fingerprint->classes[i].peers;
    return peers;
}

uint64_t pxi_fingerprint_slots (const pxi_fingerprint *fingerprint)
{
    uint64_t slots = 0;
    for (uint32_t i = 0; i < fingerprint->n_classes; i++)
        slots += (uint64_t)fingerprint->classes[i].peers * fingerprint->classes[i].slots;
    return slots;
}

/* Return the average speed of the slots whose speed is known; 0 = there are none. */
static uint64_t speed_of (const pxi_fingerprint *fingerprint)
{
    uint64_t sum = 0, slots = 0;
    for (uint32_t i = 0; i < fingerprint->n_classes; i++) {
        const pxi_profile_class *class = &fingerprint->classes[i];
        uint64_t n = (uint64_t) class->peers * class->slots;
        sum += n * class->speed_percent;
        slots += class->speed_percent ? n : 0;
    }
    return slots ? sum / slots : 0;
}

bool pxi_fingerprint_same (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    bool same = a->slots_here == b->slots_here && a->link == b->link &&
                pxi_fingerprint_slots (a) == pxi_fingerprint_slots (b) &&
                speeds_are_near (speed_of (a), speed_of (b));
    for (uint32_t i = 0; same && i < a->n_classes; i++)
        same = peers_like (a, &a->classes[i]) == peers_like (b, &a->classes[i]);
    return same;
}

/* Round trips vary, so the next class is near; what is on this host is not. */
static bool links_are_near (pxi_link_kind a, pxi_link_kind b)
{
    bool far = a > PXI_LINK_HOST && b > PXI_LINK_HOST;
    return a == b || (far && (a + 1 == b || b + 1 == a));
}

static bool is_near (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    uint64_t left = pxi_fingerprint_slots (a), right = pxi_fingerprint_slots (b);
    uint64_t less = left < right ? left : right, more = left < right ? right : left;
    uint64_t slow = speed_of (a), fast = speed_of (b);
    return links_are_near (a->link, b->link) && more * 100 <= less * FEW_PERCENT &&
           (!slow || !fast || (slow <= FAR_TIMES * fast && fast <= FAR_TIMES * slow));
}

/* ---- fitting ---------------------------------------------------------------------------------- */

pxi_profile_fit pxi_profile_fits (const pxi_profile *profile, const pxi_profile_wanted *wanted,
                                  char *why)
{
    char then[PX_WHY_SIZE / 3], now[PX_WHY_SIZE / 3];
    const char *dot = strchr (profile->task, '.');
    const bool is_whole = dot && !strcmp (dot, ".*");
    const char *module = is_whole && wanted->program ? wanted->program : wanted->module;
    if (strcmp (profile->module, module) || (!is_whole && strcmp (profile->task, wanted->task))) {
        pxi_fail (PX_OK, why, "ignored: it is of %s", profile->task);
        return PXI_PROFILE_OTHER_PROGRAM;
    }
    pxi_fingerprint_text (&profile->cluster, then, sizeof then);
    pxi_fingerprint_text (&wanted->cluster, now, sizeof now);
    if (!is_near (&profile->cluster, &wanted->cluster)) {
        pxi_fail (PX_OK, why, "ignored: it is of another cluster (%s; this one: %s)", then, now);
        return PXI_PROFILE_OTHER_CLUSTER;
    }
    bool same_code = !strcmp (profile->digest, wanted->digest);
    bool same_cluster = pxi_fingerprint_same (&profile->cluster, &wanted->cluster);
    if (!same_cluster)
        pxi_fail (PX_OK, why, "the cluster has changed since it was tuned%s (%s; now: %s)",
                  same_code ? "" : ", and so has the code", then, now);
    else if (!same_code)
        pxi_fail (PX_OK, why, "the code of module %s has changed since it was tuned",
                  profile->module);
    return same_code && same_cluster ? PXI_PROFILE_FITS : PXI_PROFILE_CHANGED;
}

static void say_of (pxi_profile_say_fn *say, void *context, px_log_level level, const char *path,
                    const char *reason)
{
    char text[PXI_PROFILE_PATH_MAX + PX_WHY_SIZE];
    pxi_format (text, sizeof text, "%s: %s", path, reason);
    if (say)
        say (context, level, text);
}

/* If two profiles fit equally well, the newer one is taken. */
const pxi_profile_file *pxi_profiles_choose (const pxi_profiles *profiles,
                                             const pxi_profile_wanted *wanted,
                                             pxi_profile_say_fn *say, void *context)
{
    const pxi_profile_file *best = NULL;
    pxi_profile_fit best_fit = PXI_PROFILE_OTHER_CLUSTER;
    char reason[PX_WHY_SIZE];
    for (uint32_t i = 0; i < profiles->n; i++) {
        const pxi_profile_file *file = &profiles->files[i];
        const pxi_profile_fit fit = pxi_profile_fits (&file->profile, wanted, reason);
        const bool is_newer =
            best && fit == best_fit && strcmp (file->profile.date, best->profile.date) > 0;
        if (fit > best_fit || is_newer) {
            best = file;
            best_fit = fit;
        }
        if (fit == PXI_PROFILE_OTHER_CLUSTER || (fit < PXI_PROFILE_CHANGED && profiles->is_file))
            say_of (say, context, PX_LOG_NOTICE, file->path, reason);
    }
    if (best && pxi_profile_fits (&best->profile, wanted, reason) == PXI_PROFILE_CHANGED)
        say_of (say, context, PX_LOG_WARNING, best->path, reason);
    else if (best)
        say_of (say, context, PX_LOG_INFO, best->path, "in force");
    return best;
}

px_err pxi_profile_find (const char *path, const pxi_profile_wanted *wanted,
                         pxi_profile_say_fn *say, void *context, pxi_profile *profile, bool *found,
                         char why[PX_WHY_SIZE])
{
    pxi_profiles all;
    px_err err = pxi_profiles_load (path, NULL, NULL, &all, why);
    const pxi_profile_file *best =
        err == PX_OK ? pxi_profiles_choose (&all, wanted, say, context) : NULL;
    *found = best != NULL;
    *profile = best ? best->profile : (pxi_profile){0};
    free (all.files);
    return err;
}
