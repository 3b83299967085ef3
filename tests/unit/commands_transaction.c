/* The transaction rules of both file modes. A test reports uses, and validates the records as a commit would. */
#include <criterion/criterion.h>
#include <dirent.h>
#include <stdlib.h>
#include <string.h>

#include "base/prng.h"
#include "commands/worker/model/model.h"

#define NEVER UINT64_MAX
#define SECOND UINT64_C (1000000000)

static listing_set shown;
static text records;

static void end (void)
{
    listing_set_clear (&shown);
    free (records.bytes);
    records = (text){0};
}

TestSuite (commands_transaction, .fini = end);

/* Return the listing of names between spaces. A directory ends with a slash. */
static text listing_of (const char *names)
{
    text made = {0};
    for (size_t size; *names; names += size + (names[size] == ' ')) {
        size = strcspn (names, " ");
        const bool is_directory = names[size - 1] == '/';
        text_add (&made, &(char){is_directory ? DT_DIR : DT_REG}, 1);
        text_add (&made, names, size - is_directory);
        text_add (&made, "", 1);
    }
    return made;
}

static void list (const char *names, listing_use use)
{
    text listing = listing_of (names);
    use.directory = "/d";
    use.home = use.home ? use.home : "/home";
    use.names = &listing;
    listing_set_note (&shown, &use);
    free (listing.bytes);
}

static bool claim (const char *leaf, uint64_t made_ns, bool is_directory)
{
    return listing_set_claim (&shown, &(name_use){"/d", leaf, made_ns, is_directory, false}, false);
}

/* Write the read set, and return the number of its records. */
static size_t conclude (uint64_t finished_ns, bool only_claims)
{
    size_t n = 0;
    record saw;
    records.size = 0;
    listing_set_add_reads (&shown, finished_ns, only_claims, &records);
    cr_assert (!records.failed);
    for (record_reader from = records_of (records.bytes, records.size); record_next (&from, &saw);)
        n++;
    return n;
}

/* Return true if the read set holds for a directory with these names. */
static bool holds (const char *names)
{
    text listing = listing_of (names);
    bool has_held = true;
    record saw;
    uint64_t sum;
    for (record_reader from = records_of (records.bytes, records.size);
         record_next (&from, &saw);) {
        cr_assert (saw.kind == RECORD_SAW_LISTING && saw.flags & SAW_STRICT);
        has_held &= listing_sum_for (&saw, &listing, &sum) && sum == saw.offset;
    }
    free (listing.bytes);
    return has_held;
}

Test (commands_transaction, only_one_plain_line_is_no_header)
{
    static const struct {
        const char *bytes;
        bool is_entry;
    } all[] = {{"entry\n", true},      {"\xc3\xbc\n", true},  {"\xef\xbc\xa1\n", true},
               {"\n", true},           {"", false},           {"entry", false},
               {"head\n1\n", false},   {"# x\n", false},      {"\xef\xbb\xbfx\n", false},
               {"\xff\xfex\n", false}, {"\xfe\xffx\n", false}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        const size_t size = strlen (all[i].bytes);
        cr_expect_eq (appends_first_line (all[i].bytes, size).size, all[i].is_entry ? size : 0,
                      "row %zu", i);
    }
}

Test (commands_transaction, a_mode_gives_rights_and_may_be_special)
{
    enum { R = FILE_MAY_READ, W = FILE_MAY_WRITE, X = FILE_MAY_EXECUTE };
    static const struct {
        mode_t mode;
        uint32_t of_user, of_root;
        bool is_special;
    } all[] = {{S_IFREG | 0400, R, R | W, false},
               {S_IFREG | 0201, W, R | W | X, false},
               {S_IFDIR, 0, R | W | X, false},
               {S_IFLNK | 0777, R | W | X, R | W | X, false},
               {S_IFIFO | 0600, R | W, R | W, true},
               {S_IFSOCK | 0100, X, R | W | X, true},
               {0, 0, R | W, false}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++) {
        cr_expect_eq (rights_of_mode (all[i].mode, false), FILE_IS_OWNED | all[i].of_user);
        cr_expect_eq (rights_of_mode (all[i].mode, true), FILE_IS_OWNED | all[i].of_root);
        cr_expect_eq (tree_is_special (all[i].mode), all[i].is_special, "row %zu", i);
    }
}

Test (commands_transaction, a_listing_binds_after_a_lock_or_a_finished_write)
{
    static const struct {
        const char *names;
        listing_use use;
        uint64_t finished_ns;
        bool only_claims, binds;
    } all[] = {
        {"a", {.now_ns = 5}, NEVER, false, false},
        {"a", {.now_ns = 5}, 6, false, false},
        {"a", {.now_ns = 5}, 4, false, true},
        {"a", {.now_ns = 5}, 4, true, false},
        {"a", {.now_ns = 5, .is_binding = true}, NEVER, false, true},
        {"a", {.now_ns = 5, .may_be_import = true}, 4, false, true},
        {"a.py", {.now_ns = 5}, 4, false, true},
        {"a.py", {.now_ns = 5, .may_be_import = true}, 4, false, false},
        {"a", {.home = "/d", .now_ns = 5, .may_be_import = true}, 4, false, false},
        {"a", {.now_ns = 5, .may_be_import = true, .has_own_module = true}, 4, false, false},
    };
    for (size_t i = 0; i < sizeof all / sizeof *all; i++, end ()) {
        list (all[i].names, all[i].use);
        conclude (all[i].finished_ns, all[i].only_claims);
        cr_expect (holds (all[i].names), "row %zu", i);
        cr_expect_eq (!holds ("other"), all[i].binds, "row %zu", i);
    }
}

Test (commands_transaction, own_names_and_those_outside_the_patterns_do_not_count)
{
    list ("part1", (listing_use){.now_ns = 5, .patterns = "/part*/"});
    listing_set_note_own (&shown, "/d", "part2");
    conclude (1, false);
    cr_expect (holds ("part1 part2 other") && !holds ("part1 part3"));
    cr_expect_str_eq (listing_set_find_patterns (&shown, "/d")->bytes, "/part*/");
    list ("part1", (listing_use){.home = "/d", .now_ns = 6, .may_be_import = true});
    cr_expect (strstr (listing_set_find_patterns (&shown, "/d")->bytes, LISTING_ALL));
    listing_set_forget (&shown, "/d");
    cr_expect_eq (conclude (1, false), 0);
}

Test (commands_transaction, weak_evidence_claims_only_the_next_name)
{
    static const struct {
        name_use made;
        bool is_import, is_once, must_be_missing;
    } all[] = {
        {{"/d", "run7", 6, false, false}, false, false, true},
        {{"/d", "run7", 4, false, false}, false, false, false},
        {{"/d", "run2", 6, false, false}, false, false, false},
        {{"/d", "runs", 6, false, false}, false, false, false},
        {{"/e", "run7", 6, false, false}, false, false, false},
        {{"/d", "run7", 6, false, true}, false, false, false},
        {{"/d", "run3", 6, false, true}, false, false, true},
        {{"/d", "run7", 6, true, false}, true, false, false},
        {{"/d", "run3", 6, true, false}, true, false, true},
        {{"/d", "run7", 6, true, false}, false, true, false},
        {{"/d", "run3", 6, true, false}, false, true, true},
    };
    for (size_t i = 0; i < sizeof all / sizeof *all; i++, end ()) {
        list ("a.py run2", (listing_use){.now_ns = 5, .may_be_import = all[i].is_import});
        cr_expect_eq (listing_set_claim (&shown, &all[i].made, all[i].is_once),
                      all[i].must_be_missing, "row %zu", i);
        cr_expect_eq (conclude (NEVER, false), 0, "row %zu", i);
    }
}

Test (commands_transaction, a_new_directory_claims_its_number)
{
    list ("0/", (listing_use){.now_ns = 5});
    cr_expect (!claim ("1-a", 6, true));
    listing_set_note_own (&shown, "/d", "1-a");
    conclude (NEVER, true);
    cr_expect (holds ("0/ 2/ 1-file") && !holds ("0/ 1-b/") && !holds ("0/ 1-a/"));
    cr_expect (!claim ("1-a", 6, true) && !claim ("2-a", 7, true));
    conclude (NEVER, true);
    cr_expect (holds ("0/ file") && !holds ("0/ 3/"));
}

Test (commands_transaction, the_first_import_of_a_script_is_no_evidence_if_its_path_is_known)
{
    for (int is_absolute = 0; is_absolute < 2; is_absolute++, end ()) {
        const listing_use use = {
            .home = "/d", .now_ns = 5, .may_be_import = true, .is_absolute = is_absolute};
        list ("a.py", use);
        cr_expect_eq (claim ("run1", 6, true), !is_absolute);
        conclude (NEVER, false);
        list ("a.py", use);
        cr_expect (claim ("run1", 6, true));
        conclude (NEVER, false);
    }
}

Test (commands_transaction, a_later_listing_does_not_cancel_a_claim)
{
    list ("a.py run2", (listing_use){.now_ns = 5, .may_be_import = true});
    list ("a.py run2", (listing_use){.now_ns = 7});
    cr_expect (claim ("run3", 6, false));
    conclude (NEVER, false);
}

Test (commands_transaction, a_change_that_was_polled_for_is_not_binding)
{
    static const struct {
        uint64_t n_before, step_ns;
        bool is_polling;
    } all[] = {{1, SECOND, false}, {2, SECOND, true}, {30, 1, false}, {31, 1, true}};
    for (size_t i = 0; i < sizeof all / sizeof *all; i++, end ()) {
        for (uint64_t k = 0; k <= all[i].n_before; k++)
            list (k < all[i].n_before ? "" : "go", (listing_use){.now_ns = 2 + k * all[i].step_ns});
        conclude (1, false);
        cr_expect_eq (holds ("go"), all[i].is_polling, "row %zu", i);
    }
}

/* Without polling, a read set holds if and only if each listing after the write is still right. A change back to an
 * earlier state is left out: a directory only grows here. */
Test (commands_transaction, random_listings_hold_exactly_if_those_after_the_write_do)
{
    static const char *const states[] = {"", "a", "a b/", "a b/ c"};
    for (uint64_t seed = 1; seed <= 2000; seed++, end ()) {
        uint64_t random = pxi_mix64 (seed), state = 0, binding = 0;
        const uint64_t n = 1 + random % 6, finished_ns = random / 6 % 7;
        for (uint64_t now_ns = 1; now_ns <= n; now_ns++) {
            random = pxi_mix64 (random);
            state += state < 3 && random % 3 == 0;
            list (states[state], (listing_use){.now_ns = now_ns});
            binding |= (uint64_t)(now_ns > finished_ns) << state;
        }
        const size_t n_records = conclude (finished_ns, false);
        cr_assert_leq (n_records, (size_t)__builtin_popcountll (binding), "seed %d", (int)seed);
        for (uint64_t i = 0; i < 4; i++)
            cr_assert_eq (holds (states[i]), !(binding & ~(UINT64_C (1) << i)), "seed %d",
                          (int)seed);
    }
}
