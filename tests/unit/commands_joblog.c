/* Job logs: written, torn, read again, and files that are none. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "commands/client/joblog.h"
#include "leak.h"

#define HEADER "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n"
#define LINE(number, code, signal)                                                                 \
    number "\t:\t1797772902.529\t     0.047\t0\t3\t" code "\t" signal "\techo x\n"

enum { PATH_SIZE = 40, TEXT_MAX = 4096 };

static int make_file (const char *text, char path[PATH_SIZE])
{
    int fd = memfd_create ("log", 0);
    cr_assert (fd >= 0 && write (fd, text, strlen (text)) == (ssize_t)strlen (text));
    snprintf (path, PATH_SIZE, "/proc/self/fd/%d", fd);
    return fd;
}

static void read_file (int fd, char text[TEXT_MAX])
{
    ssize_t size = pread (fd, text, TEXT_MAX - 1, 0);
    cr_assert_geq (size, 0);
    text[size] = '\0';
}

Test (commands_joblog, lines_have_the_columns_of_gnu_parallel)
{
    char path[PATH_SIZE], text[TEXT_MAX], why[PX_WHY_SIZE] = "";
    int fd = make_file ("what was there before\n", path);
    joblog *log = joblog_open (path, JOBLOG_NEW, why);
    cr_assert_not_null (log, "%s", why);
    cr_expect (joblog_add (log, &(joblog_line){.number = 2,
                                               .host = ":",
                                               .start_ns = 1797772902529999999,
                                               .run_ns = 47000000,
                                               .received = 3,
                                               .exit_code = 1,
                                               .command = "echo x"}));
    cr_expect (
        joblog_add (log, &(joblog_line){.number = 1,
                                        .host = "h1",
                                        .start_ns = 1000000,
                                        .run_ns = 1234567000000000,
                                        .exit_code = -1,
                                        .signal = 15,
                                        .command = "a\tb\nc \033[2J\r\xc2\x9b \xff \xc3\xa4"}));
    joblog_close (&log);
    read_file (fd, text);
    cr_expect_str_eq (
        text, HEADER LINE ("2", "1", "0") "1\th1\t0.001\t1234567.000\t0\t0\t-1\t15\t"
                                          "a\\tb\\nc \\x1b[2J\\x0d\\xc2\\x9b \\xff \xc3\xa4\n");
    TEST_NO_LEAKS ();
}

Test (commands_joblog, a_log_says_what_is_left_to_do)
{
#define LINES                                                                                      \
    HEADER LINE ("3", "1", "0") LINE ("1", "0", "0") LINE ("2", "0", "9") LINE ("4", "2", "0")     \
        LINE ("4", "0", "0")
    static const struct {
        const char *text;
        joblog_mode mode;
        const char *skipped, *left;
    } cases[] = {
        {"", JOBLOG_RESUME, "", HEADER},
        {LINES, JOBLOG_NEW, "", HEADER},
        {LINES, JOBLOG_RESUME, "1234", LINES},
        {LINES, JOBLOG_RESUME_FAILED, "14", LINES},
        {LINES "5\t:\t1797772902.529\t  ", JOBLOG_RESUME, "1234", LINES},
        {LINES "5", JOBLOG_RESUME_FAILED, "14", LINES},
        {LINES "\n \t\r\n", JOBLOG_RESUME, "1234", LINES "\n \t\r\n"},
        {"\xEF\xBB\xBF" LINES, JOBLOG_RESUME, "1234", "\xEF\xBB\xBF" LINES},
        {"Seq\tHo", JOBLOG_RESUME, "", HEADER},
        {HEADER, JOBLOG_RESUME, "", HEADER},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char path[PATH_SIZE], text[TEXT_MAX], skipped[10] = "", why[PX_WHY_SIZE] = "";
        int fd = make_file (cases[i].text, path);
        joblog *log = joblog_open (path, cases[i].mode, why);
        cr_assert_not_null (log, "case %zu: %s", i, why);
        for (uint64_t number = 1; number < 8; number++) {
            if (joblog_skips (log, number))
                skipped[strlen (skipped)] = (char)('0' + number);
        }
        joblog_close (&log);
        read_file (fd, text);
        cr_expect_str_eq (skipped, cases[i].skipped, "case %zu: %s", i, skipped);
        cr_expect_str_eq (text, cases[i].left, "case %zu: %s", i, text);
        close (fd);
    }
    TEST_NO_LEAKS ();
}

Test (commands_joblog, commands_are_found_however_they_were_logged)
{
#define START "1\t:\t1.5\t0.5\t0\t0\t0\t0\t"
    static const char text[] =
        "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\r\n"           //
        START "echo crlf\r\n" START "echo 'raw\t\033\xff'\n" START "echo 'new\\t\\x1b\\xff\\n'\n" //
        START "echo\\tbare\n" START "echo gnu\\\tstyle\n" START "echo 'gnu\0line'\n";
    static const char *const commands[] = {
        "echo crlf",  "echo 'raw\t\033\xff'", "echo 'new\t\033\xff\n'",
        "echo\tbare", "echo 'gnu\tstyle'",    "echo 'gnu\nline'"};
    char path[PATH_SIZE], why[PX_WHY_SIZE] = "";
    int fd = make_file ("", path);
    cr_assert_eq (write (fd, text, sizeof text - 1), sizeof text - 1);
    joblog *log = joblog_open (path, JOBLOG_RESUME, why);
    cr_assert_not_null (log, "%s", why);
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++)
        cr_expect (joblog_take (log, commands[i]), "case %zu", i);
    cr_expect_not (joblog_has (log, "echo 'raw \033\xff'"));
    joblog_close (&log);
    close (fd);
    TEST_NO_LEAKS ();
}

Test (commands_joblog, zeros_at_the_end_are_lost_lines)
{
    static const char *const cases[][2] = {
        {"Seq\tHo", HEADER},
        {HEADER LINE ("1", "0", "0"), HEADER LINE ("1", "0", "0")},
        {HEADER LINE ("1", "0", "0") "2\t:", HEADER LINE ("1", "0", "0")},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char path[PATH_SIZE], text[TEXT_MAX], why[PX_WHY_SIZE] = "";
        int fd = make_file (cases[i][0], path);
        cr_assert_eq (ftruncate (fd, 10000), 0);
        joblog *log = joblog_open (path, JOBLOG_RESUME, why);
        cr_assert_not_null (log, "%s", why);
        joblog_close (&log);
        read_file (fd, text);
        cr_expect_str_eq (text, cases[i][1]);
        cr_expect_eq (lseek (fd, 0, SEEK_END), (off_t)strlen (text));
        close (fd);
    }
}

Test (commands_joblog, other_files_are_left_alone)
{
    static const char *const cases[][2] = {
        {"notes without an end",
         "line 1 is not the header of a job log: check that --joblog names the right file"},
        {"notes\n",
         "line 1 is not the header of a job log: check that --joblog names the right file"},
        {HEADER "1\t:\n" LINE ("2", "0", "0"),
         "line 2 is not a valid job log entry: correct or delete that line"},
        {HEADER LINE ("1", "0", "0") LINE ("0", "0", "0"),
         "line 3 is not a valid job log entry: correct or delete that line"},
        {HEADER LINE ("1", "x", "0"),
         "line 2 is not a valid job log entry: correct or delete that line"},
        {HEADER LINE ("99999999999999999999", "0", "0"),
         "line 2 is not a valid job log entry: correct or delete that line"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char path[PATH_SIZE], text[TEXT_MAX], why[PX_WHY_SIZE] = "";
        int fd = make_file (cases[i][0], path);
        cr_expect_null (joblog_open (path, JOBLOG_RESUME, why));
        cr_expect_str_eq (why, cases[i][1]);
        read_file (fd, text);
        cr_expect_str_eq (text, cases[i][0]);
        close (fd);
    }
    char why[PX_WHY_SIZE] = "";
    cr_expect_null (joblog_open ("/nowhere/log", JOBLOG_NEW, why));
    cr_expect_str_eq (why, "No such file or directory");
    cr_expect_null (joblog_open ("/dev/zero", JOBLOG_RESUME, why));
    cr_expect_str_eq (
        why, "line 1 is not the header of a job log: check that --joblog names the right file");
    TEST_NO_LEAKS ();
}
