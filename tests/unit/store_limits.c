/* store: where one answer ends and the next begins. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "leak.h"
#include "store/profile.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static pxi_profile profile_of (uint32_t slots, uint32_t speed_percent)
{
    return (pxi_profile){
        .date = "2026-11-21T13:00:00Z",
        .module = "uts",
        .task = "uts.tree",
        .digest = DIGEST,
        .cluster = {1, PXI_LINK_LAN, 1, {{1, slots, "cpu", PXI_LINK_LAN, speed_percent}}, 0},
        .runs = 1};
}

static pxi_profile_fit fit_of (const pxi_profile *profile, const pxi_fingerprint *cluster)
{
    char why[PX_WHY_SIZE];
    const pxi_profile_wanted wanted = {
        .module = "uts", .task = "uts.tree", .digest = DIGEST, .cluster = *cluster};
    return pxi_profile_fits (profile, &wanted, why);
}

Test (profile_limits, a_link_is_known_by_its_round_trip)
{
    static const struct {
        uint64_t rtt_ns;
        pxi_link_kind link;
    } rows[] = {{1, PXI_LINK_LAN},          {1999999, PXI_LINK_LAN},  {2000000, PXI_LINK_METRO},
                {19999999, PXI_LINK_METRO}, {20000000, PXI_LINK_WAN}, {UINT64_MAX, PXI_LINK_WAN}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const px_peer_other other = {.slots = 1, .rtt_ns = rows[i].rtt_ns};
        pxi_fingerprint fingerprint;
        pxi_fingerprint_make (1, &other, 1, &fingerprint);
        cr_assert_eq (fingerprint.link, rows[i].link, "%zu", i);
        cr_assert_eq (fingerprint.classes[0].link, rows[i].link, "%zu", i);
    }
}

/* By about the square root of two, up and down. */
Test (profile_limits, a_cluster_may_change_its_size_a_little)
{
    static const struct {
        uint32_t slots;
        pxi_profile_fit fit;
    } rows[] = {{70, PXI_PROFILE_OTHER_CLUSTER},
                {71, PXI_PROFILE_CHANGED},
                {100, PXI_PROFILE_FITS},
                {142, PXI_PROFILE_CHANGED},
                {143, PXI_PROFILE_OTHER_CLUSTER}};
    const pxi_profile profile = profile_of (100, 100);
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_profile now = profile_of (rows[i].slots, 100);
        cr_assert_eq (fit_of (&profile, &now.cluster), rows[i].fit, "%u slots", rows[i].slots);
    }
}

Test (profile_limits, of_two_that_fit_as_well_the_later_one_is_taken)
{
    static const char *const dates[] = {"2026-11-21T13:00:00Z", "2026-12-02T08:00:00Z",
                                        "2026-11-30T23:00:00Z"};
    char directory[] = "/tmp/px-profiles-XXXXXX", path[64], why[PX_WHY_SIZE] = "";
    cr_assert_not_null (mkdtemp (directory));
    pxi_profile profile = profile_of (4, 100), best;
    strcpy (profile.argument, "1");
    for (int i = 0; i < 3; i++) {
        strcpy (profile.date, dates[i]);
        snprintf (path, sizeof path, "%s/%d.zpl", directory, i);
        cr_assert_eq (pxi_profile_write (path, &profile, why), PX_OK, "%s", why);
    }
    const pxi_profile_wanted wanted = {
        .module = "uts", .task = "uts.tree", .digest = DIGEST, .cluster = profile.cluster};
    bool found = false;
    px_err err = pxi_profile_find (directory, &wanted, NULL, NULL, &best, &found, why);
    for (int i = 0; i < 3; i++) {
        snprintf (path, sizeof path, "%s/%d.zpl", directory, i);
        unlink (path);
    }
    rmdir (directory);
    cr_assert_eq (err, PX_OK, "%s", why);
    cr_assert (found);
    cr_assert_str_eq (best.date, dates[1]);
}

Test (profile_limits, one_that_cannot_be_written_leaves_nothing_behind)
{
    char directory[] = "/tmp/px-profiles-XXXXXX", beside[64], why[PX_WHY_SIZE] = "";
    const pxi_profile profile = profile_of (4, 100);
    struct stat status;
    cr_assert_not_null (mkdtemp (directory));
    cr_expect_eq (pxi_profile_write (directory, &profile, why), PX_ESYSTEM);
    cr_expect_not_null (strstr (why, directory), "%s", why);
    snprintf (beside, sizeof beside, "%s.new", directory);
    cr_expect_neq (stat (beside, &status), 0);
    unlink (beside);
    rmdir (directory);
}
