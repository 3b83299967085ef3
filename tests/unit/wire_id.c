/* Ids of jobs, printed and read. */
#include <criterion/criterion.h>
#include <ctype.h>
#include <string.h>

#include <peerexec/peer.h>

#include "base/prng.h"
#include "wire/id.h"

enum { N_RANDOM = 10000 };

static void check (pxi_job_id job, uint64_t secret)
{
    char text[PXI_ID_SIZE], why[PX_WHY_SIZE] = "";
    pxi_job_id read = {0};
    uint64_t read_secret = 1;
    pxi_id_print (job, secret, text);
    cr_expect_eq (strlen (text), secret ? PXI_ID_DIGITS : PXI_ID_NAME_DIGITS);
    for (int i = 0; i < 2; i++) {
        cr_expect_eq (pxi_id_read (text, &read, &read_secret, why), PX_OK, "%s: %s", text, why);
        cr_expect (pxi_same_job (read, job) && read_secret == secret, "%s", text);
        for (char *at = text; *at; at++)
            *at = (char)toupper ((unsigned char)*at);
    }
}

Test (id, is_read_as_it_was_printed)
{
    pxi_prng prng;
    pxi_prng_init (&prng, 20);
    for (int bit = 0; bit < 64; bit++) {
        check ((pxi_job_id){.origin = UINT64_C (1) << bit}, 0);
        check ((pxi_job_id){.number = UINT64_C (1) << bit}, 0);
        check ((pxi_job_id){0}, UINT64_C (1) << bit);
    }
    check ((pxi_job_id){UINT64_MAX, UINT64_MAX}, UINT64_MAX);
    for (int i = 0; i < N_RANDOM; i++)
        check ((pxi_job_id){pxi_prng_next (&prng), pxi_prng_next (&prng)},
               i % 2 ? pxi_prng_next (&prng) : 0);
}

Test (id, without_its_secret_is_the_beginning_of_the_whole_id)
{
    const pxi_job_id job = {.origin = 20, .number = 26};
    char whole[PXI_ID_SIZE], name[PXI_ID_SIZE];
    pxi_id_print (job, 39, whole);
    pxi_id_print (job, 0, name);
    cr_expect_eq (strncmp (whole, name, PXI_ID_NAME_DIGITS), 0);
}

Test (id, that_is_wrong_is_explained)
{
    static const char *const wrong[][2] = {
        {"", "no id is given"},
        {"x", "it has 1 character,"},
        {"0000000000000000000000000", "it has 25 characters"},
        {"000000000000000000000000000", "it has 27 characters"},
        {"0000000000000000000000000000000000000000", "it has 40 characters"},
        {"00000000000000000o00000000", "character 18 is invalid"},
        {"0000000000000000000000000\n", "character 26 is invalid"},
        {"\xc3\xa4", "character 1 is invalid"},
        {"80000000000000000000000000", "its value is out of range"},
        {"00000000000000000000000000g000000000000", "its value is out of range"},
    };
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        char why[PX_WHY_SIZE] = "";
        pxi_job_id job = {.number = 7};
        uint64_t secret = 7;
        cr_expect_eq (pxi_id_read (wrong[i][0], &job, &secret, why), PX_EINVAL, "%s", wrong[i][0]);
        cr_expect_neq (strstr (why, wrong[i][1]), NULL, "%s: %s", wrong[i][0], why);
        cr_expect (job.number == 7 && secret == 7);
    }
}
