/* Which profile fits the cluster and the program at hand. A number that was right for three peers is right for four,
 * and for other code of the same program: it is used, and it is said that tuning again would be better. For a cluster
 * of another size it says nothing.
 *
 * Load must not change the answer. So measured speeds are never compared, a peer that is slow to respond still counts,
 * and round trips matter only between clusters that are known to have different hosts. */
#include "store/profile.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/print.h"
#include "base/prng.h"

enum { FEW_PERCENT = 142 }; /* a change of size below a factor of the square root of two is none */

/* ---- fingerprints ----------------------------------------------------------------------------- */

static int smaller_first (const void *a, const void *b)
{
    const uint64_t *left = a, *right = b;
    return *left < *right ? -1 : *left > *right;
}

bool pxi_fingerprint_counts (const px_peer_other *other)
{
    return other->slots && !other->foreign_guest;
}

/* Return the length of a name without a last part of "-" and `least` to `most` of these characters. */
static size_t without_suffix (const char *name, size_t length, const char *characters, size_t least,
                              size_t most)
{
    size_t at = length;
    while (at > 0 && strchr (characters, name[at - 1]))
        at--;
    const bool has_it =
        at > 1 && name[at - 1] == '-' && length - at >= least && length - at <= most;
    return has_it ? at - 1 : length;
}

/* Hash the host of a peer. A name that the user has not chosen is HOST-PID-XXXX, and changes with each start. */
static uint64_t hash_host (const px_peer_other *other)
{
    const size_t length = other->same_host ? 0 : strlen (other->name);
    const size_t with_pid = without_suffix (other->name, length, "0123456789abcdef", 4, 4);
    const size_t host = without_suffix (other->name, with_pid, "0123456789", 1, 10);
    uint64_t hash = pxi_mix64 (1);
    for (size_t i = 0; i < (host < with_pid && with_pid < length ? host : length); i++)
        hash = pxi_mix64 (hash + (unsigned char)other->name[i]);
    return hash;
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
    size_t n = 0, n_near = 0, n_counted = 0;
    for (size_t i = 0; rtts_ns && i < n_others; i++) {
        if (!pxi_fingerprint_counts (&others[i]))
            continue;
        n_counted++;
        n_near += others[i].same_host != 0;
        if (others[i].rtt_ns && !others[i].same_host)
            rtts_ns[n++] = others[i].rtt_ns;
    }
    if (n > 1)
        qsort (rtts_ns, n, sizeof *rtts_ns, smaller_first);
    pxi_link_kind link = link_of_rtt (n ? rtts_ns[n / 2] : 0);
    free (rtts_ns);
    return !n_counted ? PXI_LINK_NONE : 2 * n_near > n_counted ? PXI_LINK_HOST : link;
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
        if (!pxi_fingerprint_counts (&others[i]))
            continue;
        count_peer (fingerprint, &peer);
        fingerprint->hosts += hash_host (&others[i]); /* in any order */
    }
}

static const char *const link_texts[PXI_LINKS] = {"alone", "on one host", "in a local network",
                                                  "in a regional network",
                                                  "in a wide-area network"};

void pxi_fingerprint_text (const pxi_fingerprint *fingerprint, char *text, size_t size)
{
    pxi_printer to = {text, size, 0};
    pxi_print (&to, "%" PRIu32 " local slot%s", fingerprint->slots_here,
               fingerprint->slots_here == 1 ? "" : "s");
    for (uint32_t i = 0; i < fingerprint->n_classes; i++) {
        const pxi_profile_class *class = &fingerprint->classes[i];
        pxi_print (&to, ", %" PRIu32 " peer%s of %" PRIu32 " slot%s%s", class->peers,
                   class->peers == 1 ? "" : "s", class->slots, class->slots == 1 ? "" : "s",
                   strcmp (class->device, "cpu") ? " and OpenCL devices" : "");
        if (!speeds_are_near (class->speed_percent, 100))
            pxi_print (&to, " at %" PRIu32 " %% of the local speed", class->speed_percent);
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

static bool has_same_hosts (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    return a->hosts && a->hosts == b->hosts;
}

static bool has_other_hosts (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    return a->hosts && b->hosts && a->hosts != b->hosts;
}

/* Whether the peers are on this host is known from their addresses. Round trips vary, so the next class is near. */
static bool links_are_near (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    if (a->link <= PXI_LINK_HOST || b->link <= PXI_LINK_HOST)
        return a->link == b->link;
    return !has_other_hosts (a, b) || abs ((int)a->link - (int)b->link) <= 1;
}

bool pxi_fingerprint_same (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    bool same = a->slots_here == b->slots_here && !has_other_hosts (a, b) &&
                links_are_near (a, b) && pxi_fingerprint_slots (a) == pxi_fingerprint_slots (b);
    for (uint32_t i = 0; same && i < a->n_classes; i++)
        same = peers_like (a, &a->classes[i]) == peers_like (b, &a->classes[i]);
    return same;
}

static bool is_near (const pxi_fingerprint *a, const pxi_fingerprint *b)
{
    uint64_t left = pxi_fingerprint_slots (a), right = pxi_fingerprint_slots (b);
    uint64_t less = left < right ? left : right, more = left < right ? right : left;
    return links_are_near (a, b) && more * 100 <= less * FEW_PERCENT;
}

/* ---- fitting ---------------------------------------------------------------------------------- */

#define STILL_USED "; the profile is still used, but consider tuning again"

pxi_profile_fit pxi_profile_fits (const pxi_profile *profile, const pxi_profile_wanted *wanted,
                                  char *why)
{
    char then[PX_WHY_SIZE / 3], now[PX_WHY_SIZE / 3];
    const char *dot = strchr (profile->task, '.');
    const bool is_whole = dot && !strcmp (dot, ".*");
    const char *module = is_whole && wanted->program ? wanted->program : wanted->module;
    if (strcmp (profile->module, module) || (!is_whole && strcmp (profile->task, wanted->task))) {
        pxi_fail (PX_OK, why, "ignored: it was tuned for %s", profile->task);
        return PXI_PROFILE_OTHER_PROGRAM;
    }
    pxi_fingerprint_text (&profile->cluster, then, sizeof then);
    pxi_fingerprint_text (&wanted->cluster, now, sizeof now);
    if (!is_near (&profile->cluster, &wanted->cluster)) {
        pxi_fail (PX_OK, why, "ignored: it was tuned for another cluster (%s; this one: %s)", then,
                  now);
        return PXI_PROFILE_OTHER_CLUSTER;
    }
    bool same_code = !strcmp (profile->digest, wanted->digest);
    bool same_cluster = pxi_fingerprint_same (&profile->cluster, &wanted->cluster);
    const char *also = same_code ? "" : ", and so has the program";
    if (!same_cluster && !strcmp (then, now))
        pxi_fail (
            PX_OK, why,
            "the cluster has changed since the profile was tuned (it has other hosts)%s" STILL_USED,
            also);
    else if (!same_cluster)
        pxi_fail (
            PX_OK, why,
            "the cluster has changed since the profile was tuned (then: %s; now: %s)%s" STILL_USED,
            then, now, also);
    else if (!same_code)
        pxi_fail (PX_OK, why,
                  "the code of module %s has changed since the profile was tuned" STILL_USED,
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

/* Order the profiles that can be used. Among those without hosts, only the class of the link tells clusters apart. */
static int rank_of (const pxi_profile *profile, const pxi_fingerprint *cluster, pxi_profile_fit fit)
{
    const bool has_hosts = has_same_hosts (&profile->cluster, cluster);
    if (fit < PXI_PROFILE_CHANGED)
        return 0;
    return 4 * (int)fit + (has_hosts ? 2 : profile->cluster.link == cluster->link);
}

/* If two profiles fit equally well, the newer one is taken. */
const pxi_profile_file *pxi_profiles_choose (const pxi_profiles *profiles,
                                             const pxi_profile_wanted *wanted,
                                             pxi_profile_say_fn *say, void *context)
{
    const pxi_profile_file *best = NULL;
    int best_rank = 0;
    char reason[PX_WHY_SIZE];
    for (uint32_t i = 0; i < profiles->n; i++) {
        const pxi_profile_file *file = &profiles->files[i];
        const pxi_profile_fit fit = pxi_profile_fits (&file->profile, wanted, reason);
        const int rank = rank_of (&file->profile, &wanted->cluster, fit);
        const bool is_newer =
            best && rank == best_rank && strcmp (file->profile.date, best->profile.date) > 0;
        if (rank > best_rank || is_newer) {
            best = file;
            best_rank = rank;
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
