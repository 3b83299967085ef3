/* base/text: one text, saved as editors save it, and what is no text; base/names; base/zpl. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/names.h"
#include "base/text.h"
#include "base/zpl.h"
#include "leak.h"

static char path[] = "/tmp/peerexec-text-XXXXXX";

static void make_file (void)
{
    int fd = mkstemp (path);
    cr_assert_geq (fd, 0);
    close (fd);
}

static void remove_file (void)
{
    unlink (path);
}

TestSuite (text, .init = make_file, .fini = remove_file);

static void save (const char *bytes, size_t size)
{
    FILE *file = fopen (path, "w");
    cr_assert_not_null (file);
    cr_assert_eq (fwrite (bytes, 1, size, file), size);
    cr_assert_eq (fclose (file), 0);
}

#define BYTES(literal) literal, sizeof literal - 1

Test (text, is_the_same_however_it_was_saved)
{
    static const struct {
        const char *bytes;
        size_t size;
        const char *text;
    } rows[] = {
        {BYTES ("a = 1\nb\n"), "a = 1\nb\n"},
        {BYTES ("a = 1\r\nb\r\n"), "a = 1\nb\n"},
        {BYTES ("a = 1\rb\r"), "a = 1\nb\n"},
        {BYTES ("a\r\n\nb\r\rc\n\r"), "a\n\nb\n\nc\n\n"},
        {BYTES ("\xef\xbb\xbf"
                "a = 1\r\nb"),
         "a = 1\nb"},
        {BYTES ("\xff\xfe"
                "a\0\r\0\n\0b\0"),
         "a\nb"},
        {BYTES ("\xfe\xff"
                "\0a\0\r\0\n\0b"),
         "a\nb"},
        /* One character of each length in UTF-8. */
        {BYTES ("\xff\xfe\x7f\0\xe9\0\xac\x20\x3d\xd8\x00\xde"),
         "\x7f\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80"},
        {BYTES ("\xfe\xff\0\x7f\0\xe9\x20\xac\xd8\x3d\xde\x00"),
         "\x7f\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80"},
        /* Without a mark bytes are what they are. */
        {BYTES ("path = /b\xfc"
                "cher\n"),
         "path = /b\xfc"
         "cher\n"},
        {BYTES (""), ""},
        {BYTES ("\xef\xbb\xbf"), ""},
        {BYTES ("\xff\xfe"), ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_text text;
        char why[PX_WHY_SIZE] = "";
        save (rows[i].bytes, rows[i].size);
        cr_assert_eq (pxi_text_read (path, 64, &text, why), PX_OK, "row %zu: %s", i, why);
        cr_expect_str_eq (text.bytes, rows[i].text, "row %zu", i);
        cr_expect_eq (text.size, strlen (rows[i].text));
        pxi_text_free (&text);
        cr_assert_null (text.bytes);
    }
    TEST_NO_LEAKS ();
}

Test (text, what_is_none_is_refused_with_line_and_cause)
{
    static const struct {
        const char *bytes;
        size_t size;
        const char *part; /* of the sentence */
    } rows[] = {
        {BYTES ("a\r\nb\rc\0d\n"), "line 3: contains a NUL byte"},
        {BYTES ("\x7f"
                "ELF\2\1\1\0"),
         "line 1: contains a NUL byte"},
        {BYTES ("\0\0\0\0"), "line 1: the rest of the file is NUL bytes"},
        {BYTES ("a\nb\0\0"), "line 2: the rest of the file is NUL bytes"},
        {BYTES ("a\0=\0"), "save it as UTF-8"}, /* UTF-16 without its mark */
        {BYTES ("\xff\xfe\0\0a\0\0\0"), "line 1: contains a NUL byte"}, /* UTF-32 */
        {BYTES ("\0\0\xfe\xff\0\0\0a"), "line 1: contains a NUL byte"},
        {BYTES ("\xff\xfe\n\0a"), "line 2: invalid UTF-16"},
        {BYTES ("\xff\xfe\x3d\xd8"), "line 1: invalid UTF-16"},
        {BYTES ("\xff\xfe\x3d\xd8z\0"), "line 1: invalid UTF-16"},
        {BYTES ("\xfe\xff\xde\0\0z"), "line 1: invalid UTF-16"},
        {BYTES ("123456789012345678901234567890123"), "is larger than 32 bytes"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_text text;
        char why[PX_WHY_SIZE] = "";
        save (rows[i].bytes, rows[i].size);
        cr_expect_eq (pxi_text_read (path, 32, &text, why), PX_ECONFIG, "row %zu", i);
        cr_expect (strstr (why, rows[i].part) != NULL, "row %zu: %s", i, why);
        cr_expect_null (text.bytes);
        pxi_text_free (&text);
    }
    TEST_NO_LEAKS ();
}

Test (text, what_cannot_be_read_is_refused_with_its_cause)
{
    pxi_text text;
    char why[PX_WHY_SIZE] = "";
    cr_expect_eq (pxi_text_read ("/tmp", 32, &text, why), PX_ECONFIG);
    cr_expect (strstr (why, "is a directory") != NULL, "%s", why);
    cr_expect_eq (pxi_text_read ("/nowhere/at/all", 32, &text, why), PX_ESYSTEM);
    cr_expect (strstr (why, "No such file") != NULL, "%s", why);
    cr_expect_eq (pxi_text_read ("/proc/self/mem", 32, &text, why), PX_ESYSTEM);
    cr_expect (*why != '\0');
    cr_expect_null (text.bytes);
}

Test (text, comes_from_a_pipe_as_well)
{
    pxi_text text;
    char why[PX_WHY_SIZE] = "", name[32];
    int ends[2];
    cr_assert_eq (pipe (ends), 0);
    cr_assert_eq (write (ends[1], "a\rb", 3), 3);
    close (ends[1]);
    snprintf (name, sizeof name, "/dev/fd/%d", ends[0]);
    cr_assert_eq (pxi_text_read (name, 32, &text, why), PX_OK, "%s", why);
    cr_expect_str_eq (text.bytes, "a\nb");
    pxi_text_free (&text);
    close (ends[0]);
}

/* ---- names ------------------------------------------------------------------------------------ */

Test (names, the_nearest_comes_first_and_as_many_as_fit)
{
    static const char *const names[] = {"alpha", "price_all", "price_one", "Tree", "beta"};
    static const struct {
        const char *wanted;
        uint32_t n_names;
        size_t size;
        const char *text;
    } rows[] = {
        {"price_on", 5, 99, "price_one, price_all, Tree, beta, alpha"},
        {"price_oen", 3, 99, "price_one, price_all, alpha"},
        {"tree", 5, 99, "Tree, beta, alpha, price_one, price_all"},
        {"tree", 5, 20, "Tree, beta, ..."},
        {"", 2, 99, "alpha, price_all"},
        {"tree", 0, 99, ""},
        {"tree", 5, 4, "..."},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char text[100];
        pxi_names_list (rows[i].wanted, names, rows[i].n_names, text, rows[i].size);
        cr_expect_str_eq (text, rows[i].text, "row %zu: %s", i, text);
    }
    const char *many[100];
    char text[256];
    for (size_t i = 0; i < 100; i++)
        many[i] = i == 90 ? "near" : "far-away";
    pxi_names_list ("naer", many, 100, text, sizeof text);
    cr_expect (strstr (text, "near, far-away, ") == text, "%s", text);
    cr_expect_str_eq (text + strlen (text) - 5, ", ...");
}

/* Write the parts of a line as "NAME|VALUE|FLAGS", where a missing value is "-". */
static const char *parts_of (const char *text, pxi_zpl_rule rule, char to[64])
{
    const pxi_zpl_line line = pxi_zpl_split (text, rule);
    snprintf (to, 64, "%.*s|%.*s|%s%s%s%s", (int)line.name_size, line.name,
              line.value ? (int)line.value_size : 1, line.value ? line.value : "-",
              line.is_empty ? "e" : "", line.is_indented ? "i" : "", line.is_unclosed ? "u" : "",
              line.has_rest ? "r" : "");
    return to;
}

Test (zpl, the_two_rules_differ_only_in_text_without_quotes)
{
    static const struct {
        const char *text, *words, *phrases;
    } rows[] = {
        {"# a = 1", "|-|e", "|-|e"},
        {" \t\na = 1", "|-|ei", "|-|ei"},
        {"curve # keys\n", "curve|-|", "curve|-|"},
        {"\ta=1 # one\nb", "a|1|i", "a|1|i"},
        {"a = \n1", "a||", "a||"},
        {"a = 'x \" # y' # z", "a|x \" # y|", "a|x \" # y|"},
        {"a = \"x\" y", "a|x|r", "a|x|r"},
        {"a = \"x\n\"", "a|x|u", "a|x|u"},
        {"a = x y ", "a|x|r", "a|x y|"},
        {"a = x#y", "a|x#y|", "a|x|"},
        {"a b = 1", "a|-|r", "a b|1|"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char parts[64];
        cr_expect_str_eq (parts_of (rows[i].text, PXI_ZPL_WORDS, parts), rows[i].words, "row %zu",
                          i);
        cr_expect_str_eq (parts_of (rows[i].text, PXI_ZPL_PHRASES, parts), rows[i].phrases,
                          "row %zu", i);
    }
}
