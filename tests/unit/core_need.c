/* Needs of jobs, compared with the facts of a host. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/prng.h"
#include "core/need.h"

static const char facts[] =
    "memory=16777216000\nprocessors=8\nslots=6\ndevices=0\nlibc=2.36\narch=x86_64\n"
    "features=avx avx2 sse4_2\nos=linux debian debian-12\nname=host7\ngpu=v100 a100\nrow=3\n";

Test (need, holds_or_does_not)
{
    static const struct {
        const char *need;
        bool fits;
    } rows[] = {
        {"memory>=4G", true},
        {"memory>=15.6G", true},
        {"memory>=15.7G", false},
        {"memory>=16G", false},
        {"memory<16G", true},
        {"memory>15000M gpu=A100", true},
        {"memory>=4G gpu=h100", false},
        {"  slots<=6   slots>=6 ", true},
        {"slots<6", false},
        {"slots>6", false},
        {"slots=6", true},
        {"slots!=6", false},
        {"libc>=2.4", true},
        {"libc>=2.36", true},
        {"libc>2.36", false},
        {"libc<2.4", false},
        {"libc<3", true},
        {"features=avx2 features=sse4_2", true},
        {"features=avx512f", false},
        {"features!=avx512f", true},
        {"features!=avx", false},
        {"os=debian", true},
        {"OS=Debian-12", true},
        {"arch=aarch64", false},
        {"gpu!=v100", false},
        {"row=3.0", true},
        {"row>=2", true},
        {"gpu>=2", false},
        {"room=1", false},
        {"room!=1", true},
        {"room<5", false},
        /* From peers that understand more, or nonsense: */
        {"memory~4G", false},
        {"=", false},
        {"memory", false},
        {"slots>=99999999999999999999999", false},
        {"memory>=1.2.3.4.5", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        cr_expect (!pxi_need_distance (rows[i].need, facts) == rows[i].fits, "%s", rows[i].need);
}

Test (need, of_any_letters_is_read_within_its_end)
{
    static const char letters[] = "=<>!~ .0129gGmM-_\nabmemory";
    pxi_prng prng;
    pxi_prng_init (&prng, 1);
    for (uint32_t turn = 0; turn < 100000; turn++) {
        size_t size = pxi_prng_below (&prng, 24);
        char *need = malloc (size + 1), why[PX_WHY_SIZE],
             text[40]; /* its own block: a sanitizer sees what is beyond */
        for (size_t i = 0; i < size; i++)
            need[i] = letters[pxi_prng_below (&prng, sizeof letters - 1)];
        need[size] = 0;
        uint64_t distance = pxi_need_distance (need, facts);
        pxi_need_explain (need, facts, text, sizeof text);
        cr_assert_eq (!distance, !text[0], "%s", need);
        pxi_need_distance ("memory>=4G gpu!=1 slots<7", need);
        pxi_need_check (need, why);
        pxi_need_check_attribute (need, why);
        free (need);
    }
}

Test (need, is_checked_word_by_word)
{
    static const struct {
        const char *need, *fault; /* NULL = none */
    } rows[] = {
        {"memory>=4G gpu=a100", NULL},
        {"features=avx512f libc>=2.34 rack!=4 row<7", NULL},
        {"", "is empty"},
        {"   ", "is empty"},
        {"memory", "'memory': has no operator"},
        {"memory>=", "'memory>=': has no value"},
        {"memory >= 4G", "'memory': has no operator"},
        {">=4G", "does not begin with a name"},
        {"memory>=lots", "'memory>=lots': its value is not a number or size"},
        {"memory>=4X", "not a number or size"},
        {"memory>=1.5", NULL},
        {"memory==4G", "has two operators"},
        {"memmory>=4G", "unknown name; did you mean memory?"},
        {"gpu=a100 procesors>4", "did you mean processors?"},
        {"device=1", "did you mean devices?"},
        {"slost>4", "did you mean slots?"},
        {"arch>=x86_64", "is not a number, so it allows only = and !="},
        {"gpu>=a100", "not a number or size"},
        {"gpu=a\nb=1", "in one line"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char why[PX_WHY_SIZE] = "";
        cr_expect (pxi_need_check (rows[i].need, why) == !rows[i].fault, "%s: %s", rows[i].need,
                   why);
        cr_expect (!rows[i].fault || strstr (why, rows[i].fault), "%s: %s", rows[i].need, why);
        cr_expect (!rows[i].fault || strlen (why) < PX_WHY_SIZE - 1, "%s: cut off", rows[i].need);
    }
    char why[PX_WHY_SIZE] = "", need[PXI_NEED_SIZE + 1];
    memset (need, 'x', PXI_NEED_SIZE);
    need[PXI_NEED_SIZE] = 0;
    cr_expect (!pxi_need_check (need, why) && strstr (why, "255 characters"));
    cr_expect (!pxi_need_check (need + 1, why) && strstr (why, "has no operator"));
}

Test (need, attributes_are_no_measured_facts)
{
    static const struct {
        const char *text;
        bool is_one;
    } rows[] = {
        {"gpu=a100", true},   {"rack=3", true},     {"owner.team=physics-2", true},
        {"gpu", false},       {"gpu=", false},      {"=a100", false},
        {"gpu=a 100", false}, {" gpu=a100", false}, {"gpu>=2", false},
        {"a=b=c", false},     {"memory=4G", false}, {"Slots=4", false},
        {"memori=4G", false}, {"gpu=a\n", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char why[PX_WHY_SIZE] = "";
        cr_expect (pxi_need_check_attribute (rows[i].text, why) == rows[i].is_one, "%s: %s",
                   rows[i].text, why);
        cr_expect (rows[i].is_one || why[0], "%s", rows[i].text);
    }
}

Test (need, says_what_is_there_instead)
{
    static const struct {
        const char *need, *text;
    } rows[] = {
        {"memory>=64G slots>=1 room=1", "memory=15.6G, no room"},
        {"features=avx512f", "no features=avx512f"},
        {"gpu!=v100 slots>99", "gpu=v100, slots=6"},
        {"name=host8 libc>=3", "name=host7, libc=2.36"},
        {"memory>=4G", ""},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char text[200], small[20];
        pxi_need_explain (rows[i].need, facts, text, sizeof text);
        cr_expect_str_eq (text, rows[i].text);
        for (size_t size = 1; size <= sizeof small;
             size++) { /* cut off, and nothing behind it is touched */
            memset (small, 'x', sizeof small);
            pxi_need_explain (rows[i].need, facts, small, size);
            cr_expect (strnlen (small, size) < size &&
                       (size == sizeof small || small[size] == 'x'));
        }
    }
}

Test (need, finds_the_nearest_host)
{
    static const char *const nearer[][3] = {
        /* need, a nearer host, a farther one */
        {"memory>=64G", "memory=34359738368\n", "memory=17179869184\n"},
        {"memory>=64G gpu=a100", "memory=1\ngpu=a100\n", "memory=68719476735\n"},
        {"slots<2", "slots=4\n", "slots=64\n"},
        {"slots>=8", "slots=7\n", "slots=1\n"},
        {"libc>=3.1", "libc=2.9\n", "libc=1.9\n"},
        {"gpu=a100", "gpu=a100\n", "gpu=v100\n"},
        {"memory>=900000T", "memory=34359738368\n", ""},
    };
    for (size_t i = 0; i < sizeof nearer / sizeof *nearer; i++)
        cr_expect (pxi_need_distance (nearer[i][0], nearer[i][1]) <
                       pxi_need_distance (nearer[i][0], nearer[i][2]),
                   "%s", nearer[i][0]);
}

Test (need, is_remembered_by_a_number)
{
    cr_expect (pxi_need_key ("gpu=a100") == pxi_need_key ("gpu=a100"));
    cr_expect (pxi_need_key ("gpu=a100") != pxi_need_key ("gpu=v100"));
    cr_expect (pxi_need_key (""));
}
