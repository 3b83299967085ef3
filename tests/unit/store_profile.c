/* store: profiles as text, and which of them fits. */
#include <criterion/criterion.h>
#include <czmq.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "german.h"
#include "leak.h"
#include "store/profile.h"

#define DIGEST "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

static const pxi_profile sample = {
    .date = "2026-11-21T13:00:00Z",
    .module = "uts",
    .task = "uts.tree",
    .argument = "-t 1 -a 3",
    .digest = DIGEST,
    .cluster =
        {2, PXI_LINK_LAN, 2, {{3, 4, "cpu", PXI_LINK_LAN, 90}, {1, 2, "cpu", PXI_LINK_LAN, 0}}, 0},
    .n_points = 3,
    .points = {{"uts.children", 12, 64, false},
               {"uts.roots", 0, 64, false},
               {"uts.leaves.grain", 70000, 4096, true}},
    .makespan_s = 1.25,
    .gain = 12.5,
    .gain_low = 8,
    .gain_high = 16,
    .runs = 11,
};

static const pxi_profile_wanted wanted = {
    .module = "uts",
    .task = "uts.tree",
    .digest = DIGEST,
    .cluster = {
        2, PXI_LINK_LAN, 2, {{3, 4, "cpu", PXI_LINK_LAN, 90}, {1, 2, "cpu", PXI_LINK_LAN, 0}}, 0}};

static char *text_of (const pxi_profile *profile)
{
    size_t size = pxi_profile_print (profile, NULL, 0) + 1;
    char *text = malloc (size);
    pxi_profile_print (profile, text, size);
    return text;
}

Test (profile, comes_back_as_it_was_written)
{
    char why[PX_WHY_SIZE] = "";
    pxi_profile back;
    char *text = text_of (&sample);
    cr_assert_eq (pxi_profile_parse (text, strlen (text), &back, why), PX_OK, "%s", why);
    char *again = text_of (&back);
    cr_assert_str_eq (text, again);
    cr_assert (pxi_fingerprint_same (&back.cluster, &sample.cluster));
    cr_assert_eq (back.points[0].number, 12);
    cr_assert_str_eq (back.points[1].name, "uts.roots");
    cr_assert (back.points[2].grain && !back.points[1].grain && back.points[2].number == 70000);
    cr_assert_eq (back.gain_low, 8);
    free (text);
    free (again);
    TEST_NO_LEAKS ();
}

/* A profile is written on one host and read on another. */
Test (profile, is_the_same_where_a_decimal_point_is_a_comma)
{
    char why[PX_WHY_SIZE] = "";
    pxi_profile back;
    char *text = text_of (&sample);
    german_enter ();
    char *german = text_of (&sample);
    cr_assert_str_eq (german, text);
    cr_assert_eq (pxi_profile_parse (text, strlen (text), &back, why), PX_OK, "%s", why);
    cr_assert_eq (back.makespan_s, 1.25);
    free (text);
    free (german);
}

/* Other programs read the same values in it. */
Test (profile, is_what_zconfig_reads)
{
    char *text = text_of (&sample);
    zconfig_t *root = zconfig_str_load (text);
    cr_assert_not_null (root);
    cr_assert_str_eq (zconfig_get (root, "module", ""), "uts");
    cr_assert_str_eq (zconfig_get (root, "argument", ""), "-t 1 -a 3");
    cr_assert_str_eq (zconfig_get (root, "cluster/link", ""), "lan");
    cr_assert_str_eq (zconfig_get (root, "point/name", ""), "uts.children");
    cr_assert_str_eq (zconfig_get (root, "point/number", ""), "12");
    cr_assert_str_eq (zconfig_get (root, "gain/percent", ""), "12.5");
    zconfig_destroy (&root);
    free (text);
}

/* `old` becomes `new`: the error must name this line and this word. */
static const struct {
    const char *old, *new, *where;
} corruptions[] = {
    {"profile = 1", "profile = 2", "line 1: profile"},
    {"date = ", "daet = ", "line 2: daet: no such key"},
    {"module = \"uts\"", "module = \"uts", "line 3: module: a quote is not closed"},
    {"digest = \"0", "digest = \"x", "line 4: digest: expected 64"},
    {"task = \"uts.tree\"\n", "task = \"\"\n", "line 5: task: is empty"},
    {"task = \"uts.tree\"\n", "", "line 1: the file: 'task' is missing"},
    {"runs = 11", "runs = 11\nruns = 12", "line 8: runs: given twice"},
    {"cluster\n", "clutser\n", "line 8: clutser: expected key = value, or a section name: cluster"},
    {"    link = lan", "    link = near", "line 10: link: expected none"},
    {"    link = lan", "  link = lan", "line 10: link: the keys of a section"},
    {"    link = lan", "link = lan", "line 10: link: the keys of a section"},
    {"    slots-here = 2", "    slots-here = -2",
     "line 9: slots-here: expected a whole number from 1"},
    {"    slots-here = 2", "    slots-here = 2 peers",
     "line 9: slots-here: expected a whole number"},
    {"    number = 12", "    number = 70000",
     "line 25: number: expected a whole number from 0 to 65535"},
    {"    number = 12  #", "    #", "line 23: point: 'number' is missing"},
    {"uts.roots", "uts.children", "uts.children: this loop (branch point) is given twice"},
    {"number = 70000", "number = 0", "number: expected a whole number from 1"},
    {"uts.leaves.grain", "uts.roots", "uts.roots: this loop (branch point) is given twice"},
    {"grain\n    name", "grian\n    name",
     "grian: expected key = value, or a section name: cluster, class, point, grain"},
    {"percent = 12.5", "percent = nan", "percent: expected a number"},
    {"gain\n", "gain\n    what\n", "what: expected key = value"},
    {"gain\n", "cluster\n    slots-here = 2\n    link = lan\ngain\n", "cluster: given twice"},
};

Test (profile, says_line_and_reason_of_what_is_wrong)
{
    for (size_t i = 0; i < sizeof corruptions / sizeof *corruptions; i++) {
        char why[PX_WHY_SIZE] = "", changed[8192];
        pxi_profile back;
        char *text = text_of (&sample), *at = strstr (text, corruptions[i].old);
        cr_assert_not_null (at, "%s", corruptions[i].old);
        snprintf (changed, sizeof changed, "%.*s%s%s", (int)(at - text), text, corruptions[i].new,
                  at + strlen (corruptions[i].old));
        cr_assert_eq (pxi_profile_parse (changed, strlen (changed), &back, why), PX_ECONFIG, "%s",
                      corruptions[i].new);
        cr_assert_not_null (strstr (why, corruptions[i].where), "%s: %s", corruptions[i].where,
                            why);
        free (text);
    }
}

/* Reading a file of any bytes ends. */
Test (profile, survives_any_cut_and_any_byte)
{
    char *text = text_of (&sample), why[PX_WHY_SIZE];
    size_t size = strlen (text);
    pxi_profile back;
    for (size_t i = 0; i < size; i++) {
        cr_assert_neq (pxi_profile_parse (text, i, &back, why), PX_ENOMEM);
        char kept = text[i];
        for (int byte = 0; byte < 256; byte += 5) {
            text[i] = (char)byte;
            pxi_profile_parse (text, size, &back, why);
        }
        text[i] = kept;
    }
    cr_assert_eq (pxi_profile_parse ("", 0, &back, why), PX_ECONFIG);
    free (text);
    TEST_NO_LEAKS ();
}

Test (profile, fits_the_same_cluster_and_with_a_warning_one_like_it)
{
    char why[PX_WHY_SIZE];
    pxi_profile_wanted other = wanted;
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_FITS);
    other.cluster.classes[0].peers = 4;
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_CHANGED);
    cr_assert_not_null (strstr (why, "the cluster has changed"), "%s", why);
    other.cluster.classes[0].peers = 30;
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_OTHER_CLUSTER);
    cr_assert_not_null (strstr (why, "30 peers of 4 slots, 1 peer of 2 slots"), "%s", why);
    other = wanted;
    other.cluster.link = PXI_LINK_HOST;
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_OTHER_CLUSTER);
    other = wanted;
    other.digest = "f";
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_CHANGED);
    cr_assert_not_null (strstr (why, "code of module uts has changed"), "%s", why);
    other.task = "uts.other";
    cr_assert_eq (pxi_profile_fits (&sample, &other, why), PXI_PROFILE_OTHER_PROGRAM);
}

Test (profile, fingerprint_counts_peers_by_slots)
{
    px_peer_other others[] = {{.slots = 1, .rtt_ns = 30000000, .same_host = 1},
                              {.slots = 4, .rtt_ns = 3000000},
                              {.slots = 1, .rtt_ns = 60000, .same_host = 1},
                              {.slots = 8, .foreign_guest = 1},
                              {.slots = 0, .same_host = 1}};
    pxi_fingerprint fingerprint;
    pxi_fingerprint_make (2, others, 5, &fingerprint);
    cr_assert_eq (fingerprint.n_classes, 2);
    cr_assert (fingerprint.classes[0].slots == 4 && fingerprint.classes[0].peers == 1);
    cr_assert (fingerprint.classes[1].slots == 1 && fingerprint.classes[1].peers == 2);
    cr_assert_eq (fingerprint.classes[1].link, PXI_LINK_HOST);
    cr_assert_eq (fingerprint.classes[0].link, PXI_LINK_METRO);
    cr_assert_eq (fingerprint.link, PXI_LINK_HOST, "however long a round trip takes there");
    others[0].same_host = others[2].same_host = 0;
    pxi_fingerprint_make (2, others, 5, &fingerprint);
    cr_assert_eq (fingerprint.link, PXI_LINK_METRO, "the median of three");
    pxi_fingerprint_make (2, NULL, 0, &fingerprint);
    cr_assert_eq (fingerprint.link, PXI_LINK_NONE);
    TEST_NO_LEAKS ();
}

Test (profile, fingerprint_tells_speeds_and_devices_apart)
{
    px_peer_other others[] = {{.slots = 2, .speed_percent = 100},
                              {.slots = 2, .speed_percent = 140},
                              {.slots = 2},
                              {.slots = 2, .speed_percent = 25},
                              {.slots = 2, .speed_percent = 120, .devices = 1}};
    pxi_fingerprint fingerprint;
    char text[PX_WHY_SIZE];
    pxi_fingerprint_make (1, others, 5, &fingerprint);
    pxi_fingerprint_text (&fingerprint, text, sizeof text);
    cr_assert_str_eq (text,
                      "1 local slot, 3 peers of 2 slots, 1 peer of 2 slots at 25 % of the "
                      "local speed, 1 peer of 2 slots and OpenCL devices, in a local network");
    cr_assert_eq (fingerprint.classes[0].speed_percent, 120);
    others[1].speed_percent = 70; /* noise */
    pxi_fingerprint later;
    pxi_fingerprint_make (1, others, 5, &later);
    cr_assert (pxi_fingerprint_same (&fingerprint, &later));
    for (int i = 0; i < 5; i++)
        others[i].speed_percent = 0; /* of a peer that has just come nobody knows it */
    pxi_fingerprint_make (1, others, 5, &later);
    cr_assert (pxi_fingerprint_same (&fingerprint, &later));
    others[0].devices = 1;
    pxi_fingerprint_make (1, others, 5, &later);
    cr_assert_not (pxi_fingerprint_same (&fingerprint, &later));
    for (size_t n = 0; n < 3; n++) { /* more kinds than are kept apart: none is lost */
        px_peer_other many[20];
        uint32_t peers = 0;
        for (uint32_t i = 0; i < 20; i++)
            many[i] = (px_peer_other){.slots = n == 0 ? 20 - i : n == 1 ? 1 + i : 1 + i * 7 % 20};
        pxi_fingerprint_make (1, many, 20, &later);
        for (uint32_t i = 0; i < later.n_classes; i++)
            peers += later.classes[i].peers;
        cr_assert_eq (peers, 20);
    }
    TEST_NO_LEAKS ();
}

static pxi_profile profile_on (const px_peer_other others[2])
{
    pxi_profile profile = sample;
    pxi_fingerprint_make (2, others, 2, &profile.cluster);
    return profile;
}

static pxi_profile_fit fit_on (const pxi_profile *profile, const px_peer_other others[2])
{
    char why[PX_WHY_SIZE];
    pxi_profile_wanted now = wanted;
    now.cluster = profile_on (others).cluster;
    return pxi_profile_fits (profile, &now, why);
}

static const px_peer_other idle[] = {
    {.name = "node-1-4711-0a1f", .slots = 4, .rtt_ns = 100000, .speed_percent = 100},
    {.name = "node-2", .slots = 4, .rtt_ns = 100000, .speed_percent = 100}};
static const px_peer_other loaded[] = {
    {.name = "node-2", .slots = 4, .rtt_ns = 90000000, .speed_percent = 5, .unresponsive = 1},
    {.name = "node-1-98-77c0", .slots = 4, .rtt_ns = 50000000, .speed_percent = 11}};

Test (profile, load_and_restarts_do_not_make_another_cluster)
{
    char name[PXI_PROFILE_PATH_MAX], name_loaded[PXI_PROFILE_PATH_MAX];
    pxi_profile profile = profile_on (idle), later = profile_on (loaded);
    cr_assert_eq (fit_on (&profile, loaded), PXI_PROFILE_FITS);
    cr_assert_eq (fit_on (&later, idle), PXI_PROFILE_FITS);
    cr_assert (pxi_profile_name ("d", &profile, name) &&
               pxi_profile_name ("d", &later, name_loaded));
    cr_assert_str_eq (name, name_loaded);
    later.cluster.hosts = 0; /* as an earlier release has recorded it */
    cr_assert_eq (fit_on (&later, idle), PXI_PROFILE_FITS);
}

Test (profile, clusters_of_the_same_size_are_told_apart_by_their_hosts)
{
    char why[PX_WHY_SIZE];
    px_peer_other others[] = {idle[0], idle[1]};
    strcpy (others[0].name, "node-3-4711-0a1f");
    static pxi_profile_file files[3];
    files[0].profile = profile_on (others);
    files[1].profile = files[2].profile = profile_on (idle);
    files[1].profile.cluster.hosts = 0;
    char *text = text_of (&files[2].profile);
    cr_assert_eq (pxi_profile_parse (text, strlen (text), &files[2].profile, why), PX_OK, "%s",
                  why);
    free (text);
    pxi_profile_wanted now = wanted;
    now.cluster = profile_on (loaded).cluster;
    for (uint32_t n = 2; n <= 3; n++)
        cr_assert_eq (pxi_profiles_choose (&(pxi_profiles){files, n, false}, &now, NULL, NULL),
                      &files[n - 1]);
    cr_assert_eq (fit_on (&files[2].profile, others), PXI_PROFILE_CHANGED);
    others[0].rtt_ns = others[1].rtt_ns = 50000000;
    cr_assert_eq (fit_on (&files[2].profile, others), PXI_PROFILE_OTHER_CLUSTER);
}

Test (profile, is_read_however_an_editor_has_saved_it)
{
    char path[] = "/tmp/px-profile-XXXXXX", why[PX_WHY_SIZE] = "";
    pxi_profile back;
    char *text = text_of (&sample);
    FILE *file = fdopen (mkstemp (path), "w");
    fputs ("\xef\xbb\xbf", file);
    for (const char *at = text; *at; at++)
        fputc (*at == '\n' ? '\r' : *at, file);
    fclose (file);
    cr_assert_eq (pxi_profile_read (path, &back, why), PX_OK, "%s", why);
    cr_expect_eq (back.points[0].number, 12);
    fclose (fopen (path, "w"));
    cr_expect_eq (pxi_profile_read (path, &back, why), PX_ECONFIG);
    cr_expect (strstr (why, path) && strstr (why, "is empty"), "%s", why);
    unlink (path);
    cr_expect_eq (pxi_profile_read ("/tmp", &back, why), PX_ECONFIG);
    cr_expect_not_null (strstr (why, "/tmp: is a directory"), "%s", why);
    free (text);
    TEST_NO_LEAKS ();
}

/* ---- directories ------------------------------------------------------------------------------ */

static char said[4][PX_WHY_SIZE];
static px_log_level said_level[4];
static int n_said;

static void note (void *context, px_log_level level, const char *text)
{
    said_level[n_said] = level;
    snprintf (said[n_said++ % 4], PX_WHY_SIZE, "%s", text);
}

static void write_at (const char *directory, const char *name, const pxi_profile *profile)
{
    char path[256], why[PX_WHY_SIZE];
    snprintf (path, sizeof path, "%s/%s", directory, name);
    cr_assert_eq (pxi_profile_write (path, profile, why), PX_OK, "%s", why);
}

Test (profile, of_a_directory_the_best_is_taken_and_the_others_are_named)
{
    char directory[] = "/tmp/px-profile-XXXXXX", path[64], why[PX_WHY_SIZE] = "";
    pxi_profile found_profile, other = sample;
    bool found;
    cr_assert_not_null (mkdtemp (directory));
    snprintf (path, sizeof path, "%s/none", directory);
    cr_assert_eq (pxi_profile_find (path, &wanted, note, NULL, &found_profile, &found, why), PX_OK);
    cr_assert (!found && n_said == 0);
    other.points[0].number = 7;
    strcpy (other.date, "2026-11-22");
    other.cluster.classes[0].peers = 4;
    write_at (directory, "a.zpl", &other);
    other.cluster.link = PXI_LINK_HOST;
    write_at (directory, "b.zpl", &other);
    write_at (directory, "c.zpl", &sample);
    cr_assert_eq (pxi_profile_find (directory, &wanted, note, NULL, &found_profile, &found, why),
                  PX_OK, "%s", why);
    cr_assert (found && found_profile.points[0].number == 12);
    cr_assert_eq (n_said, 2);
    cr_assert (said_level[0] == PX_LOG_NOTICE &&
               strstr (said[0], "b.zpl: ignored: it was tuned for another cluster"));
    cr_assert (said_level[1] == PX_LOG_INFO && strstr (said[1], "c.zpl: in force"));

    snprintf (path, sizeof path, "%s/d.zpl", directory);
    FILE *file = fopen (path, "w");
    fputs ("profile = 1\nnonsense\n", file);
    fclose (file);
    cr_assert_eq (pxi_profile_find (directory, &wanted, note, NULL, &found_profile, &found, why),
                  PX_ECONFIG);
    cr_assert_not_null (strstr (why, "d.zpl: line 1:"), "%s", why);
    for (char c = 'a'; c <= 'd'; c++) {
        snprintf (path, sizeof path, "%s/%c.zpl", directory, c);
        unlink (path);
    }
    cr_assert_eq (rmdir (directory), 0, "nothing is left beside the profiles");
    TEST_NO_LEAKS ();
}
