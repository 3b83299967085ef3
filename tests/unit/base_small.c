/* The small files of base: list, log, clock, digest, error, assert. */
#include <criterion/criterion.h>
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <peerexec/peer.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/digest.h"
#include "base/error.h"
#include "base/list.h"
#include "base/log.h"
#include "base/thread.h"
#include "base/names.h"
#include "base/print.h"
#include "german.h"
#include "leak.h"

/* ---- list ------------------------------------------------------------------------------------ */

typedef struct item {
    int value;
    pxi_list link;
} item;

static int list_number (const pxi_list *list)
{
    int number = 0;
    PXI_LIST_EACH (link, list)
        number = number * 10 + PXI_LIST_ENTRY (link, item, link)->value;
    return number;
}

Test (list, keeps_the_order_of_adding_at_either_end)
{
    pxi_list list;
    item items[4];
    pxi_list_init (&list);
    cr_assert (pxi_list_is_empty (&list));
    cr_assert_null (pxi_list_first (&list));
    cr_assert_null (pxi_list_last (&list));
    for (int i = 0; i < 4; i++) {
        items[i].value = i + 1;
        pxi_list_init (&items[i].link);
        cr_assert_not (pxi_list_holds (&items[i].link));
    }
    pxi_list_add_last (&list, &items[1].link);
    pxi_list_add_last (&list, &items[2].link);
    pxi_list_add_first (&list, &items[0].link);
    pxi_list_add_after (&items[1].link, &items[3].link);
    cr_assert_eq (list_number (&list), 1243);
    cr_assert_eq (pxi_list_first (&list), &items[0].link);
    cr_assert_eq (pxi_list_last (&list), &items[2].link);
}

Test (list, links_may_go_while_it_is_walked_and_twice)
{
    pxi_list list;
    item items[6];
    pxi_list_init (&list);
    for (int i = 0; i < 6; i++) {
        items[i].value = i + 1;
        pxi_list_add_last (&list, &items[i].link);
    }
    PXI_LIST_EACH_SAFE (link, &list)
        if (PXI_LIST_ENTRY (link, item, link)->value % 2)
            pxi_list_remove (link);
    cr_assert_eq (list_number (&list), 246);
    pxi_list_remove (&items[0].link);
    cr_assert_eq (list_number (&list), 246);
    cr_assert_not (pxi_list_holds (&items[0].link));
}

/* ---- log ------------------------------------------------------------------------------------- */

static void keep_line (void *context, px_log_level level, const char *scope, const char *text)
{
    snprintf (context, 2 * PXI_LOG_TEXT_MAX, "%d %s: %s", (int)level, scope, text);
}

Test (log, hands_over_lines_up_to_its_level)
{
    char line[2 * PXI_LOG_TEXT_MAX] = "";
    pxi_log_sink sink;
    pxi_log_init (&sink, keep_line, line, PX_LOG_NOTICE);
    pxi_log (&sink, PX_LOG_INFO, "view", "too quiet");
    cr_assert_str_eq (line, "");
    cr_assert_not (pxi_log_wants (&sink, PX_LOG_INFO));
    pxi_log (&sink, PX_LOG_NOTICE, "view", "peer %s is %d", "w3", 7);
    pxi_log_end (&sink, PX_FOREVER);
    cr_assert_str_eq (line, "2 view: peer w3 is 7");
    pxi_log_fini (&sink);
}

Test (log, cuts_a_line_that_is_too_long)
{
    char line[2 * PXI_LOG_TEXT_MAX] = "";
    pxi_log_sink sink;
    pxi_log_init (&sink, keep_line, line, PX_LOG_DEBUG);
    pxi_log (&sink, PX_LOG_ERROR, "s", "%*s", 5000, "x");
    pxi_log_end (&sink, PX_FOREVER);
    cr_assert_eq (strlen (line), strlen ("0 s: ") + PXI_LOG_TEXT_MAX - 1);
    pxi_log_fini (&sink);
}

Test (log, silence_is_fine)
{
    pxi_log_sink sink;
    pxi_log_init (&sink, NULL, NULL, PX_LOG_DEBUG);
    pxi_log (&sink, PX_LOG_ERROR, "s", "nobody reads this");
    pxi_log (NULL, PX_LOG_ERROR, "s", "nor this");
    cr_assert_not (pxi_log_wants (NULL, PX_LOG_ERROR));
    pxi_log_fini (&sink);
}

/* A reader who stands still: it takes the first line, and the next when it may. */
typedef struct slow_reader {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool may_go_on, has_one;
    int n_lines;
    char newest[PXI_LOG_TEXT_MAX];
    char told[PXI_LOG_TEXT_MAX]; /* of lines that were dropped */
} slow_reader;

static void read_slowly (void *context, px_log_level level, const char *scope, const char *text)
{
    slow_reader *reader = context;
    pthread_mutex_lock (&reader->lock);
    reader->has_one = true;
    pthread_cond_broadcast (&reader->changed);
    while (!reader->may_go_on)
        pthread_cond_wait (&reader->changed, &reader->lock);
    bool counts = level == PX_LOG_WARNING && strcmp (scope, "log") == 0;
    snprintf (counts ? reader->told : reader->newest, PXI_LOG_TEXT_MAX, "%s", text);
    reader->n_lines += !counts;
    pthread_mutex_unlock (&reader->lock);
}

static void begin_slowly (slow_reader *reader, pxi_log_sink *sink)
{
    *reader = (slow_reader){.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    pxi_log_init (sink, read_slowly, reader, PX_LOG_DEBUG);
    pxi_log (sink, PX_LOG_INFO, "s", "first");
    pthread_mutex_lock (&reader->lock);
    while (!reader->has_one)
        pthread_cond_wait (&reader->changed, &reader->lock);
    pthread_mutex_unlock (&reader->lock);
}

static void go_on (slow_reader *reader)
{
    pthread_mutex_lock (&reader->lock);
    reader->may_go_on = true;
    pthread_cond_broadcast (&reader->changed);
    pthread_mutex_unlock (&reader->lock);
}

Test (log, delivers_errors_but_waits_only_once_for_a_stalled_reader)
{
    slow_reader reader;
    pxi_log_sink sink;
    begin_slowly (&reader, &sink);
    for (int i = 0; i < PXI_LOG_LINES_MAX; i++)
        pxi_log (&sink, PX_LOG_INFO, "s", "line %d", i);
    pxi_log_deliver (&sink, PX_FOREVER); /* none of them is urgent */
    pxi_log (&sink, PX_LOG_ERROR, "s", "beyond the limit");
    pxi_log_deliver (&sink, 1);
    pxi_log_deliver (&sink, PX_FOREVER);
    go_on (&reader);
    cr_assert (pxi_log_flush (&sink, PX_FOREVER));
    cr_assert_str_eq (reader.newest, "beyond the limit");
    pxi_log (&sink, PX_LOG_WARNING, "s", "after the stall");
    pxi_log_deliver (&sink, PX_FOREVER);
    cr_assert_str_eq (reader.newest, "after the stall");
    pxi_log_fini (&sink);
    TEST_NO_LEAKS ();
}

Test (log, waits_for_no_reader_and_counts_what_it_drops)
{
    slow_reader reader;
    pxi_log_sink sink;
    begin_slowly (&reader, &sink);
    for (int i = 0; i < PXI_LOG_LINES_MAX + 7; i++)
        pxi_log (&sink, PX_LOG_INFO, "s", "line %d", i);
    cr_assert_not (pxi_log_flush (&sink, 0));
    go_on (&reader);
    cr_assert (pxi_log_flush (&sink, PX_FOREVER));
    cr_assert_eq (reader.n_lines, 1 + PXI_LOG_LINES_MAX);
    cr_assert_str_eq (reader.told, "7 log lines dropped: the log was not being read");
    pxi_log (&sink, PX_LOG_INFO, "s", "last");
    pxi_log_end (&sink, PX_FOREVER);
    cr_assert_str_eq (reader.newest, "last");
    pxi_log_fini (&sink);
    TEST_NO_LEAKS ();
}

static void *end_at_once (void *argument)
{
    pxi_log_end (argument, 0);
    return NULL;
}

Test (log, ends_without_what_nobody_read_but_not_before_a_call_is_over)
{
    slow_reader reader;
    pxi_log_sink sink;
    pthread_t thread;
    begin_slowly (&reader, &sink);
    for (int i = 0; i < 3; i++)
        pxi_log (&sink, PX_LOG_INFO, "s", "line %d", i);
    cr_assert_eq (pthread_create (&thread, NULL, end_at_once, &sink), 0);
    for (bool dropped = false; !dropped; sched_yield ()) {
        pthread_mutex_lock (&sink.lock);
        dropped = sink.n_dropped == 3;
        pthread_mutex_unlock (&sink.lock);
    }
    go_on (&reader);
    pthread_join (thread, NULL);
    cr_assert_eq (reader.n_lines, 1);
    cr_assert_str_eq (reader.told, "3 log lines dropped: the log was not being read");
    pxi_log (&sink, PX_LOG_INFO, "s", "too late");
    pxi_log_fini (&sink);
    cr_assert_eq (reader.n_lines, 1);
    TEST_NO_LEAKS ();
}

/* ---- locale ----------------------------------------------------------------------------------- */

Test (print, writes_and_reads_a_decimal_point_in_every_locale)
{
    char text[64], why[PX_WHY_SIZE], *end;
    german_enter ();
    pxi_format (text, sizeof text, "%.2f", 0.25);
    cr_assert_str_eq (text, "0.25");
    pxi_printer printer = {text, sizeof text, 0};
    pxi_print (&printer, "%.6g", 1.5);
    cr_assert_str_eq (text, "1.5");
    pxi_fail (PX_EINVAL, why, "%g", 2.5);
    cr_assert_str_eq (why, "2.5");
    cr_assert_eq (pxi_read_real ("0.75 ", &end), 0.75);
    cr_assert_str_eq (end, " ");
    snprintf (text, sizeof text, "%.2f", 0.25);
    cr_assert_str_eq (text, "0,25", "the program's own locale has changed");
}

Test (names, are_compared_alike_in_every_locale)
{
    char text[64];
    const char *const names[] = {"pi", "LIMIT"};
    turkish_enter ();
    cr_assert (pxi_names_holds ("INTEL Iris", "intel i"));
    cr_assert (pxi_names_holds ("anything", ""));
    cr_assert_not (pxi_names_holds ("Intel", "intel i"));
    pxi_names_list ("limit", names, 2, text, sizeof text);
    cr_assert_str_eq (text, "LIMIT, pi");
}

/* ---- clock ----------------------------------------------------------------------------------- */

Test (clock, deadlines_saturate_at_forever)
{
    uint64_t before = px_now_ns (), deadline = px_deadline_ns (1000000000), after = px_now_ns ();
    cr_assert (before <= after);
    cr_assert (deadline >= before + 1000000000 && deadline <= after + 1000000000);
    cr_assert_eq (px_deadline_ns (PX_FOREVER), PX_FOREVER);
    cr_assert_eq (px_deadline_ns (PX_FOREVER - 1), PX_FOREVER);
}

Test (clock, the_system_gives_different_seeds)
{
    uint64_t a = pxi_system_seed (), b = pxi_system_seed ();
    cr_assert (a != 0 && b != 0 && a != b);
    cr_assert (pxi_clock_unix_ns () > UINT64_C (1500000000) * 1000000000);
}

/* ---- digest ---------------------------------------------------------------------------------- */

Test (digest, follows_the_published_vectors)
{
    static const struct {
        const char *text, *hex;
        uint64_t key;
    } rows[] = {
        {"", "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
         UINT64_C (0xe3b0c44298fc1c14)},
        {"abc", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
         UINT64_C (0xba7816bf8f01cfea)},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        pxi_digest digest;
        char hex[PXI_DIGEST_HEX_SIZE];
        pxi_digest_bytes (rows[i].text, strlen (rows[i].text), &digest);
        pxi_digest_hex (&digest, hex);
        cr_assert_str_eq (hex, rows[i].hex);
        cr_assert_eq (pxi_digest_key (&digest), rows[i].key);
    }
}

Test (digest, of_a_file_is_that_of_its_bytes)
{
    enum { SIZE = 100003 }; /* several chunks and a rest */
    char path[] = "digest-XXXXXX", *bytes = malloc (SIZE);
    pxi_digest of_bytes, of_file;
    for (int i = 0; i < SIZE; i++)
        bytes[i] = (char)(i * 31);
    int fd = mkstemp (path);
    cr_assert (fd >= 0);
    cr_assert_eq (write (fd, bytes, SIZE), SIZE);
    close (fd);
    pxi_digest_bytes (bytes, SIZE, &of_bytes);
    px_err err = pxi_digest_file (path, &of_file);
    unlink (path);
    free (bytes);
    cr_assert_eq (err, PX_OK);
    cr_assert_arr_eq (of_file.bytes, of_bytes.bytes, PXI_DIGEST_SIZE);
    TEST_NO_LEAKS ();
}

Test (digest, a_file_that_cannot_be_read_is_an_error)
{
    pxi_digest digest;
    cr_assert_eq (pxi_digest_file ("/dev/null/file", &digest), PX_ESYSTEM);
    cr_assert_eq (errno, ENOTDIR);
    cr_assert_eq (pxi_digest_file ("/", &digest), PX_ESYSTEM);
    cr_assert_eq (errno, EISDIR);
}

/* ---- error ----------------------------------------------------------------------------------- */

Test (error, every_code_has_its_name_and_a_text_of_its_own)
{
    static const struct {
        px_err err;
        int value;
        const char *name, *text;
    } rows[] = {
#define ROW(name, value, text) {name, value, #name, text},
        PX_ERRORS (ROW)
#undef ROW
    };
    size_t n_rows = sizeof rows / sizeof *rows;
    for (size_t i = 0; i < n_rows; i++) {
        cr_assert_eq ((int)rows[i].err, (int)i, "values are dense and never renumbered");
        cr_assert_str_eq (px_err_name (rows[i].err), rows[i].name);
        cr_assert_str_eq (px_err_text (rows[i].err), rows[i].text);
        for (size_t j = 0; j < i; j++)
            cr_assert_str_neq (rows[i].text, rows[j].text);
    }
    cr_assert_str_eq (px_err_name ((px_err)9999), "PX_E?");
    cr_assert_not_null (px_err_text ((px_err)9999));
}

Test (error, nothing_in_a_reason_acts_on_the_terminal)
{
    char why[PX_WHY_SIZE];
    pxi_fail (PX_EINVAL, why, "%s",
              "a\x1b[31mb\a\r\x7f\xc2\x9b"
              "1m\tm\303\266\303\237ig\n");
    cr_assert_str_eq (why, "a?[31mb?????1m\tm\303\266\303\237ig\n");
}

Test (error, a_reason_is_cut_where_it_does_not_fit_and_may_be_left_out)
{
    char why[PX_WHY_SIZE];
    cr_assert_eq (pxi_fail (PX_EINVAL, why, "port %d", 70000), PX_EINVAL);
    cr_assert_str_eq (why, "port 70000");
    cr_assert_eq (pxi_fail (PX_EFULL, why, "%*s", 3000, "x"), PX_EFULL);
    cr_assert_eq (strlen (why), PX_WHY_SIZE - 1);
    cr_assert_eq (pxi_fail (PX_EFULL, NULL, "nobody reads this"), PX_EFULL);
}

/* ---- assert ---------------------------------------------------------------------------------- */

Test (assert, what_does_not_hold_ends_the_process, .signal = SIGABRT)
{
    int two = 2;
    PXI_ASSERT (two == 2);
    close (STDERR_FILENO); /* the line itself is not wanted among the results */
    PXI_ASSERT (two == 3);
}

/* ---- shares ----------------------------------------------------------------------------------- */

Test (share, is_a_percentage_or_a_fraction)
{
    static const struct {
        const char *text;
        double share;
    } good[] = {{"5%", 0.05}, {"0.05", 0.05}, {"100%", 1},    {"1.0", 1},
                {"0%", 0},    {".5", 0.5},    {"2.5%", 0.025}};
    static const char *const wrong[] = {"",    "%",   "5",    "1",    "0x1p-1", "5 %",
                                        " 5%", "-5%", "+5%",  "nan",  "inf",    "100.1%",
                                        "1.1", "5%%", "1e-2", "0,05", ".",      "1.2.3"};
    double share = 7;
    for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
        cr_expect (pxi_share_read (good[i].text, &share), "%s", good[i].text);
        cr_expect_float_eq (share, good[i].share, 1e-12, "%s", good[i].text);
    }
    share = 7;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        cr_expect (!pxi_share_read (wrong[i], &share) && share > 6, "%s", wrong[i]);
}

/* ---- threads ---------------------------------------------------------------------------------- */

Test (base_thread, leaves_its_processor_within_its_affinity_which_stays_as_it_was)
{
    cpu_set_t before, after, one;
    cr_assert_eq (sched_getaffinity (0, sizeof before, &before), 0);
    cr_expect_not (pxi_thread_move_off (pthread_self (), -1));
    cr_expect_eq (pxi_thread_move_off (pthread_self (), sched_getcpu ()), CPU_COUNT (&before) > 1);
    cr_assert_eq (sched_getaffinity (0, sizeof after, &after), 0);
    cr_expect (CPU_EQUAL (&before, &after));
    const int only = sched_getcpu ();
    CPU_ZERO (&one);
    CPU_SET ((size_t)only, &one);
    cr_assert_eq (sched_setaffinity (0, sizeof one, &one), 0);
    cr_expect_not (pxi_thread_move_off (pthread_self (), only));
    cr_expect_eq (sched_getcpu (), only);
}
