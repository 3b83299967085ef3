/* Addresses as text, outboxes, key files. */
#include <criterion/criterion.h>
#include <czmq.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <peerexec/peer.h>
#include "base/clock.h"

#include "key.h"
#include "leak.h"
#include "net/key.h"
#include "net/outbox.h"
#include "net/reach.h"
#include "net/transport.h"

Test (net, addresses_are_read_and_written)
{
    static const struct {
        const char *text, *printed; /* NULL = refused, and `word` says why */
        const char *word;
    } table[] = {
        {"tcp://1.2.3.4:5", "tcp://1.2.3.4:5", NULL},
        {"1.2.3.4:65535", "tcp://1.2.3.4:65535", NULL},
        {"tcp://[::1]:5555", "tcp://[::1]:5555", NULL},
        {"[2001:db8::7]:1", "tcp://[2001:db8::7]:1", NULL},
        {"localhost:80", "tcp://127.0.0.1:80", NULL},
        {"", NULL, "no port"},
        {"host", NULL, "no port"},
        {"tcp://1.2.3.4", NULL, "no port"},
        {"1.2.3.4:", NULL, "1 to 65535"},
        {"1.2.3.4:0", NULL, "1 to 65535"},
        {"1.2.3.4:65536", NULL, "1 to 65535"},
        {"1.2.3.4:99999999999", NULL, "too long"},
        {"1.2.3.4:+5", NULL, "1 to 65535"},
        {"1.2.3.4:5x", NULL, "1 to 65535"},
        {"1.2.3.4:*", NULL, "1 to 65535"},
        {":5", NULL, "no host"},
        {"[]:5", NULL, "no host"},
        {"::1:5", NULL, "brackets"},
        {"[1.2.3.4]:5", NULL, "1.2.3.4"},
        {"udp://1.2.3.4:5", NULL, "only tcp://"},
        {"no such host:5", NULL, "no such host"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        pxi_address address = {.kind = 99};
        char why[PX_WHY_SIZE] = "", text[64];
        px_err err = pxi_address_parse (table[i].text, &address, why);
        if (table[i].printed) {
            cr_expect_eq (err, PX_OK, "%s: %s", table[i].text, why);
            pxi_address_print (&address, text);
            cr_expect_str_eq (text, table[i].printed);
        } else {
            cr_expect_eq (err, PX_EADDRESS, "%s", table[i].text);
            cr_expect_eq (address.kind, 99, "untouched on error");
            cr_expect (strstr (why, table[i].word), "'%s': %s", table[i].text, why);
        }
    }
    TEST_NO_LEAKS ();
}

Test (net, addresses_are_the_same_by_kind_ip_and_port)
{
    pxi_address a, b;
    cr_assert_eq (pxi_address_parse ("1.2.3.4:5", &a, NULL), PX_OK);
    b = a;
    cr_expect (pxi_address_same (&a, &b));
    b.ip[9] = 1; /* not of an IPv4 address */
    cr_expect (pxi_address_same (&a, &b));
    b.port = 6;
    cr_expect_not (pxi_address_same (&a, &b));
    b = a;
    b.ip[3] = 5;
    cr_expect_not (pxi_address_same (&a, &b));
    b = a;
    b.kind = 6;
    cr_expect_not (pxi_address_same (&a, &b));
    TEST_NO_LEAKS ();
}

static bool add (pxi_outbox *outbox, size_t size, uint64_t now_ns)
{
    pxi_bytes *frames[2] = {pxi_bytes_new (0), pxi_bytes_new (size)};
    bool added = pxi_outbox_add (outbox, frames, 2, now_ns);
    for (int i = 0; i < 2 && !added; i++)
        pxi_bytes_release (frames[i]);
    return added;
}

Test (net, an_outbox_is_bounded_in_number_bytes_and_time)
{
    pxi_outbox outbox;
    pxi_outbox_init (&outbox);
    cr_expect_null (pxi_outbox_first (&outbox));
    for (uint32_t i = 0; i < PXI_OUTBOX_MESSAGES_MAX; i++)
        cr_assert (add (&outbox, 1, i));
    cr_expect_not (add (&outbox, 1, 0));
    cr_expect_eq (pxi_outbox_expire (&outbox, PXI_OUTBOX_WAIT_NS - 1), 0);
    cr_expect_eq (pxi_outbox_expire (&outbox, PXI_OUTBOX_WAIT_NS + 9), 10);
    cr_expect_eq (outbox.n_messages, PXI_OUTBOX_MESSAGES_MAX - 10);
    cr_expect_eq (outbox.size_bytes, PXI_OUTBOX_MESSAGES_MAX - 10);
    cr_expect_not (add (&outbox, PXI_OUTBOX_BYTES_MAX, 0));
    pxi_outbox_fini (&outbox);
    cr_expect (add (&outbox, PXI_OUTBOX_BYTES_MAX + 1, 0), "a large one alone is taken");
    cr_expect_not (add (&outbox, 1, 0));
    pxi_outbox_fini (&outbox);
    cr_expect_eq (outbox.size_bytes, 0);
    TEST_NO_LEAKS ();
}

/* ---- key files -------------------------------------------------------------------------------- */

static bool has_curve = true;

int __wrap_zmq_has (const char *capability);
int __wrap_zmq_has (const char *capability)
{
    return has_curve && strcmp (capability, "curve") == 0;
}

static char directory[] = "/tmp/peerexec-key-XXXXXX", path[sizeof directory + 8];

static void make_directory (void)
{
    zsys_handler_set (NULL);
    cr_assert_not_null (mkdtemp (directory));
    snprintf (path, sizeof path, "%s/key", directory);
}

static void remove_directory (void)
{
    unlink (path);
    cr_expect_eq (rmdir (directory), 0);
}

TestSuite (key, .init = make_directory, .fini = remove_directory);

Test (key, a_new_one_is_its_owners_and_is_not_overwritten)
{
    char why[PX_WHY_SIZE] = "";
    pxi_cluster_key key, again;
    struct stat status;
    umask (0);
    cr_assert_eq (pxi_key_make (path, why), PX_OK, "%s", why);
    cr_assert_eq (stat (path, &status), 0);
    cr_expect_eq (status.st_mode & 07777, 0600);
    cr_assert_eq (pxi_key_read (path, &key, why), PX_OK, "%s", why);
    cr_expect_not (key.exposed);
    cr_expect_eq (pxi_key_make (path, why), PX_ESYSTEM);
    cr_expect (strstr (why, "already exists"), "%s", why);
    cr_assert_eq (pxi_key_read (path, &again, why), PX_OK);
    cr_expect_str_eq (key.secret_text, again.secret_text);
    static const mode_t others_may[] = {0644, 0640, 0604, 0620, 0602, 0666};
    for (size_t i = 0; i < sizeof others_may / sizeof *others_may; i++) {
        cr_assert_eq (chmod (path, others_may[i]), 0);
        cr_assert_eq (pxi_key_read (path, &again, why), PX_OK);
        cr_expect (again.exposed, "mode %o", (unsigned)others_may[i]);
    }
    cr_expect_eq (pxi_key_make ("/nowhere/key", why), PX_ESYSTEM);
    cr_expect (strstr (why, "/nowhere/key: cannot be created: No such file"), "%s", why);
    TEST_NO_LEAKS ();
}

Test (key, czmq_reads_ours_and_we_read_czmqs)
{
    char why[PX_WHY_SIZE] = "";
    pxi_cluster_key key;
    cr_assert_eq (pxi_key_make (path, why), PX_OK);
    cr_assert_eq (pxi_key_read (path, &key, why), PX_OK);
    zcert_t *cert = zcert_load (path);
    cr_assert_not_null (cert);
    cr_expect_str_eq (zcert_public_txt (cert), key.public_text);
    cr_expect_str_eq (zcert_secret_txt (cert), key.secret_text);
    zcert_destroy (&cert);
    cert = zcert_new ();
    zcert_set_meta (cert, "name", "%s", "curve of another");
    cr_assert_eq (zcert_save_secret (cert, path), 0);
    cr_assert_eq (pxi_key_read (path, &key, why), PX_OK, "%s", why);
    cr_expect_str_eq (zcert_public_txt (cert), key.public_text);
    cr_expect_str_eq (zcert_secret_txt (cert), key.secret_text);
    cr_assert_eq (zcert_save_public (cert, path), 0);
    cr_expect_eq (pxi_key_read (path, &key, why), PX_ECONFIG);
    cr_expect (strstr (why, "the secret half of the key is missing"), "%s", why);
    zcert_destroy (&cert);
}

#define PUBLIC "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID"
#define SECRET "D:)Q[IlAW!ahhC2ac:9*A}h:p?([4%wOTJ%JR%cs" /* of the example in zmq_curve (7) */

Test (key, a_bad_file_is_refused_and_what_is_wrong_is_said)
{
    static const struct {
        const char *text, *word; /* NULL = it is good */
    } table[] = {
        {"curve\n    public-key = \"" PUBLIC "\"\n    secret-key = \"" SECRET "\"\n", NULL},
        {"# a\r\n\r\nmetadata\r\n  x = 1\r\ncurve\r\n\tsecret-key='" SECRET
         "'\r\n\tpublic-key = " PUBLIC,
         NULL},
        {"\xef\xbb\xbf"
         "curve\r    public-key = \"" PUBLIC "\"\r    secret-key = \"" SECRET "\"\r",
         NULL},
        {"", "is empty: not a key file (a CURVE certificate)"},
        {"\n\n\n", "not a key file (a CURVE certificate)"},
        {"curve", "not a key file (a CURVE certificate)"},
        {"curve\n    public-key", "not a key file (a CURVE certificate)"},
        {"curve\n    public-key = \"", "not a key file (a CURVE certificate)"},
        {"curves\n    public-key = \"" PUBLIC "\"\n    secret-key = \"" SECRET "\"\n",
         "not a key file (a CURVE certificate)"},
        {"public-key = \"" PUBLIC "\"\nsecret-key = \"" SECRET "\"\n",
         "not a key file (a CURVE certificate)"},
        {"curve\n    public-key = \"short\"\n    secret-key = \"" SECRET "\"\n",
         "not a key file (a CURVE certificate)"},
        {"curve\n    public-key = \"" PUBLIC "x\"\n    secret-key = \"" SECRET "\"\n",
         "not a key file (a CURVE certificate)"},
        {"curve\n    public-key = \"" PUBLIC "\"\n", "the secret half of the key is missing"},
        {"curve\n    public-key = \"" PUBLIC "\"\nother\n    secret-key = \"" SECRET "\"\n",
         "the secret half of the key is missing"},
        {"curve\n    public-key = \"" SECRET "\"\n    secret-key = \"" SECRET "\"\n",
         "public and secret keys do not match"},
        {"\x7f\x45\x4c\x46\x01", "not a key file (a CURVE certificate)"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        char why[PX_WHY_SIZE] = "", file[32];
        pxi_cluster_key key = {.exposed = true};
        px_err err = pxi_key_read (test_file (file, table[i].text), &key, why);
        if (!table[i].word) {
            cr_expect_eq (err, PX_OK, "line %zu: %s", i, why);
            cr_expect_str_eq (key.secret_text, SECRET);
            continue;
        }
        cr_expect_eq (err, PX_ECONFIG, "line %zu", i);
        cr_expect (strstr (why, table[i].word) && strstr (why, file), "line %zu: %s", i, why);
        cr_expect (key.exposed && !key.secret_text[0], "untouched on error");
    }
    TEST_NO_LEAKS ();
}

#define GOOD "curve\n    public-key = \"" PUBLIC "\"\n    secret-key = \"" SECRET "\"\n"

Test (key, a_file_may_have_several_of_which_the_first_is_used)
{
    char first[200], second[200], text[2000], why[PX_WHY_SIZE] = "", file[32];
    pxi_keys keys;
    pxi_cluster_key alone;
    snprintf (text, sizeof text, "cluster\n    format = 1\n%s# one\n%s\n%s%s",
              test_key_text (first), test_key_text (second), GOOD, first);
    cr_assert_eq (pxi_keys_read (test_file (file, text), &keys, why), PX_OK, "%s", why);
    cr_assert_eq (keys.n, 3, "one that is there twice counts once");
    cr_expect (strstr (first, keys.all[0].secret_text) && strstr (second, keys.all[1].secret_text));
    cr_expect_str_eq (keys.all[2].secret_text, SECRET);
    cr_expect_eq (pxi_keys_find (&keys, keys.all[1].id), 1);
    cr_expect_eq (pxi_keys_find (&keys, keys.all[1].id + 1), PXI_CLUSTER_KEYS_MAX);
    cr_assert_eq (pxi_key_read (file, &alone, why), PX_OK);
    cr_expect_str_eq (alone.secret_text, keys.all[0].secret_text);
    TEST_NO_LEAKS ();
}

Test (key, several_in_a_stored_file_are_read)
{
    char stored[PATH_MAX], why[PX_WHY_SIZE] = "";
    pxi_keys keys;
    const char *folder = getenv ("TESTS_STORED");
    snprintf (stored, sizeof stored, "%s/keys-1.conf", folder ? folder : "tests/compat/stored");
    cr_assert_eq (pxi_keys_read (stored, &keys, why), PX_OK, "%s", why);
    cr_assert_eq (keys.n, 2);
    cr_expect_str_eq (keys.all[0].public_text, "{}ye%J%YHmH5:Yc3wDgyX]U>WXAF-$XN7eHGxkl7");
    cr_expect_str_eq (keys.all[1].public_text, "XihzW=AhxP5e.LMVm4?kTn(9Q^vTDi(#e]&HWT)?");
    TEST_NO_LEAKS ();
}

Test (key, one_bad_key_of_several_is_named_by_its_line)
{
    static const struct {
        const char *text, *word;
    } table[] = {
        {GOOD "curve\n    public-key = \"" PUBLIC "\"\n",
         "section 'curve' in line 4: the secret half of the key is missing"},
        {GOOD "\n\ncurve\n", "section 'curve' in line 6: not a key file (a CURVE certificate)"},
        {GOOD "curve\n    public-key = \"" SECRET "\"\n    secret-key = \"" SECRET "\"\n",
         "section 'curve' in line 4: its public and secret keys do not match"},
        /* halves of one key in two sections */
        {"curve\n    public-key = \"" PUBLIC "\"\ncurve\n    secret-key = \"" SECRET "\"\n",
         "the secret half of the key is missing"},
    };
    char why[PX_WHY_SIZE] = "", file[32], all[2000] = "", text[200];
    pxi_keys keys;
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++) {
        cr_expect_eq (pxi_keys_read (test_file (file, table[i].text), &keys, why), PX_ECONFIG,
                      "line %zu", i);
        cr_expect (strstr (why, table[i].word), "line %zu: %s", i, why);
    }
    for (int i = 0; i <= PXI_CLUSTER_KEYS_MAX; i++)
        strcat (all, test_key_text (text));
    cr_expect_eq (pxi_keys_read (test_file (file, all), &keys, why), PX_ECONFIG);
    cr_expect (strstr (why, "line 13: too many keys: at most 4 are accepted"), "%s", why);
    TEST_NO_LEAKS ();
}

static void write_file (const char *text)
{
    FILE *file = fopen (path, "w");
    cr_assert (file && fputs (text, file) >= 0 && fclose (file) == 0);
}

static void read_file (char *text, size_t size)
{
    FILE *file = fopen (path, "r");
    cr_assert_not_null (file);
    text[fread (text, 1, size - 1, file)] = '\0';
    fclose (file);
}

/* Lines that people and other tools have written stay. */
Test (key, it_changes_in_its_file_and_the_rest_stays)
{
    static const char rest[] = "cluster\n    format = 1\n    name = \"lab\"\n";
    char text[4000], why[PX_WHY_SIZE] = "";
    pxi_keys keys;
    struct stat status;
    snprintf (text, sizeof text, "# ours\n\n%s\n# where\n%s", GOOD, rest);
    write_file (text);
    cr_assert_eq (chmod (path, 0600), 0);
    for (uint32_t n = 2; n <= 3; n++) {
        cr_assert_eq (pxi_keyfile_add (path, why), PX_OK, "%s", why);
        cr_assert_eq (pxi_keys_read (path, &keys, why), PX_OK, "%s", why);
        cr_expect_eq (keys.n, n);
        cr_expect_str_eq (keys.all[n - 1].secret_text, SECRET, "behind the new ones");
    }
    cr_assert_eq (pxi_keyfile_drop (path, why), PX_OK, "%s", why);
    const pxi_cluster_key first = keys.all[0];
    cr_assert_eq (pxi_keys_read (path, &keys, why), PX_OK, "%s", why);
    cr_expect (keys.n == 1 && keys.all[0].id == first.id);
    read_file (text, sizeof text);
    cr_expect (strncmp (text, "# ours\n\ncurve\n", 14) == 0, "%s", text);
    cr_expect (strstr (text, "\n\n# where\n") && strstr (text, rest), "%s", text);
    cr_expect_null (strstr (text, SECRET), "an old key is gone from the disk");
    cr_assert_eq (stat (path, &status), 0);
    cr_expect_eq (status.st_mode & 07777, 0600);
    TEST_NO_LEAKS ();
}

Test (key, a_change_that_cannot_be_made_leaves_the_file_alone)
{
    char before[4000], text[4000], why[PX_WHY_SIZE] = "";
    write_file ("curve\n    public-key = \"" PUBLIC "\"\n");
    cr_expect_eq (pxi_keyfile_add (path, why), PX_ECONFIG);
    cr_expect (strstr (why, "the secret half of the key is missing"), "%s", why);
    write_file (GOOD);
    for (int i = 1; i < PXI_CLUSTER_KEYS_MAX; i++)
        cr_assert_eq (pxi_keyfile_add (path, why), PX_OK, "%s", why);
    read_file (before, sizeof before);
    cr_expect_eq (pxi_keyfile_add (path, why), PX_ECONFIG);
    cr_expect (strstr (why, "already has the maximum of 4 keys: run 'peerd --drop-old-keys' first"),
               "%s", why);
    read_file (text, sizeof text);
    cr_expect_str_eq (text, before);
    cr_expect_eq (pxi_keyfile_drop ("/nowhere/key", why), PX_ESYSTEM);
    TEST_NO_LEAKS ();
}

Test (key, one_that_cannot_be_read_or_used_is_said)
{
    char why[PX_WHY_SIZE] = "", file[32];
    pxi_cluster_key key;
    cr_expect_eq (pxi_key_read (path, &key, why), PX_ESYSTEM);
    cr_expect (strstr (why, "cannot be read: No such file"), "%s", why);
    cr_expect_eq (pxi_key_read (directory, &key, why), PX_ECONFIG);
    cr_expect (strstr (why, "not a file"), "%s", why);
    cr_assert_eq (pxi_key_make (path, why), PX_OK);
    cr_assert_eq (chmod (path, 0), 0);
    if (geteuid () != 0) { /* root reads everything */
        cr_expect_eq (pxi_key_read (path, &key, why), PX_ESYSTEM);
        cr_expect (strstr (why, "Permission denied"), "%s", why);
    }
    has_curve = false;
    cr_expect_eq (pxi_key_read (test_key (file), &key, why), PX_ESYSTEM);
    cr_expect (strstr (why, "libzmq that is built with CURVE"), "%s", why);
    cr_expect_eq (pxi_key_make (path, why), PX_ESYSTEM);
    cr_expect (strstr (why, "libzmq that is built with CURVE"), "%s", why);
    TEST_NO_LEAKS ();
}

/* A peer asks every 4 s at an address where nobody is. */
Test (net, an_address_where_nobody_is_is_told_less_and_less)
{
    pxi_gone gone = {0};
    const pxi_address a = {.kind = 4, .port = 1}, b = {.kind = 4, .port = 2};
    uint32_t n_told = 0;
    const uint64_t day_ns = 86400 * PXI_SECOND;
    for (uint64_t now_ns = PXI_SECOND; now_ns < day_ns; now_ns += 4 * PXI_SECOND)
        n_told += pxi_gone_may_tell (&gone, &a, now_ns);
    cr_assert (n_told >= 24 && n_told <= 30, "%u", n_told);
    cr_assert (pxi_gone_may_tell (&gone, &b, day_ns));
    cr_assert_not (pxi_gone_may_tell (&gone, &b, day_ns + 59 * PXI_SECOND));
    cr_assert (pxi_gone_may_tell (&gone, &b, day_ns + 60 * PXI_SECOND));
    for (uint16_t port = 3; port < 3 + PXI_GONE_MAX; port++)
        cr_assert (pxi_gone_may_tell (&gone, &(pxi_address){.kind = 4, .port = port},
                                      day_ns + 61 * PXI_SECOND));
    cr_assert (pxi_gone_may_tell (&gone, &a, day_ns + 62 * PXI_SECOND), "forgotten for others");
}
