/* The patterns that are found for a real shell, which waits before it runs its command. */
#include <criterion/criterion.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/print.h"
#include "commands/worker/patterns.h"

static void expect (const char *shell, const char *options, const char *variable,
                    const char *command, const char *expected)
{
    char script[1024];
    int input[2], output[2];
    pid_t pid;
    text found = {0};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    pxi_format (script, sizeof script, "echo; read x\n%s", command);
    const char *const words[] = {shell, options, script, NULL}, *const environment[] = {
                                                                    "HOME=/nonexistent", variable,
                                                                    NULL};
    cr_assert (pipe2 (input, O_CLOEXEC) == 0 && pipe2 (output, O_CLOEXEC) == 0);
    posix_spawn_file_actions_init (&actions);
    posix_spawn_file_actions_adddup2 (&actions, input[0], STDIN_FILENO);
    posix_spawn_file_actions_adddup2 (&actions, output[1], STDOUT_FILENO);
    posix_spawnattr_init (&attributes);
    posix_spawnattr_setflags (&attributes, POSIX_SPAWN_SETPGROUP);
    cr_assert_eq (posix_spawn (&pid, shell, &actions, &attributes, (char *const *)(uintptr_t)words,
                               (char *const *)(uintptr_t)environment),
                  0);
    close (output[1]);
    cr_assert_eq (read (output[0], script, 1), 1);
    const char *patterns = patterns_find (pid, &found);
    kill (pid, SIGKILL);
    waitpid (pid, NULL, 0);
    cr_expect_str_eq (patterns, expected, "%s: %s gives %s", shell, command, patterns);
    posix_spawn_file_actions_destroy (&actions);
    posix_spawnattr_destroy (&attributes);
    close (input[0]);
    close (input[1]);
    close (output[0]);
    free (found.bytes);
}

Test (commands_patterns, literal_patterns_are_known)
{
    static const char *const cases[][2] = {
        {"rm -f '7'.tmp*", "/7.tmp*/"},
        {"cat 'a b'.part? | sort > out && cd sub; rm /tmp/d/x[0-9].y", "/a b.part*//tmp/d/x*.y/"},
        {"rm 'a*[b]?\\'.t*", "/a\\*\\[b]\\?\\\\.t*/"},
        {"rm a[[:digit:]]b c[!]]d e[f", "/a*b/c*d/e*f/"},
        {"rm 7.{tmp,log}*", "/7.**/"},
        {"for f in 7.*; do rm \"$f\" \"${f%.*}\"; done", "/7.*/"},
        {"[ -e a ] && cp a . && rm \"$TMPDIR\"/7.*", "/7.*/"},
        {"n=$(cat name); rm \"$n\".tmp* \"${n%.*}\"_?.x \"$*\".y*", "/*.tmp*/*_*.x/*.y*/"},
        {"rm 7_*\"$q\" a*\"$q\"b*c p$((1))-*", "/7_**/a**/*b*c/*-*/"},
        {"f='a b'; prog $HOME/x $f; rm -f -- $f.tmp* ${f%.x}.log*", "/*.tmp*/*.log*/"},
        {"trap 'rm \"$f\".t*' EXIT", "/*.t*/"},
        {"x=$(cat 7.a*); y=$x; echo \"$y\" $? $$ $((1 + 2)) 2>&1; rm 7.b*", "/7.a*/7.b*/"},
        {"(cd sub; prog) && rm 7.t*", "/7.t*/"},
        {"trap 'rm 7.t*' EXIT; awk '{print $1 * `#}' \\$x", "/7.t*/"},
        {"true; \\\nrm \\\n7.\\\nt*", "/7.t*/"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        expect ("/bin/sh", "-c", NULL, cases[i][0], cases[i][1]);
        expect ("/bin/bash", "-ec", NULL, cases[i][0], cases[i][1]);
    }
}

Test (commands_patterns, a_command_that_may_have_other_patterns_gets_all_names)
{
    static const char *const cases[] = {
        "p='a*'; echo $p",
        "p=a; p+=?; echo ${p}",
        "p=a; p[0]=?; echo $p",
        "p=$(cat p); echo $p",
        "p=`cat p`; echo $p",
        "p=\"$q\"; echo $p",
        "export p='a*'; echo $p",
        "p=a; export A=1 \"$q\"; echo $p",
        "for p in 7.a*; do echo $p; done",
        "read p; echo $p",
        "read; echo $REPLY",
        "echo $1",
        "echo $@",
        "echo ${p:-a*}",
        "echo ${p/a/*}",
        "echo $GLOB",
        "echo \"$p\\\nq\".a*",
        "echo $(cat p)",
        "echo `cat p`",
        "echo \"`echo p*`\"",
        "echo \"$(echo \"a\" p*)\"",
        "echo \"${x:-$(echo p*)}\"",
        "echo $((echo p) )",
        "echo x=$GLOB",
        "echo $$$GLOB",
        "echo a[b\"$p\"]",
        "echo {\"$p\",b}c*",
        "echo $'p'*",
        "echo {a/,p}*",
        "eval \"$p\"",
        "'ev'al x",
        "ev\\\nal x",
        "{ev,}al x",
        "ev?l x",
        "\"$e\" x",
        ". ./lib",
        "source lib",
        "x=1 . ./lib",
        "2>err . ./lib",
        "x=$(a)b . ./lib",
        "! . ./lib",
        "command . ./lib",
        "time -p . ./lib",
        "for f do . ./lib; done",
        "cat <(. ./lib)",
        "a=(k=$GLOB)",
        "alias a=b",
        "shopt -s nocaseglob",
        "compgen -G 'p*'",
        "trap \"$p\" EXIT",
        "p='a*'; trap 'echo $p' EXIT",
        "trap ':; p=a*' ERR; echo $p",
        "cat <<E\n'\nE\necho p* \\'",
        "(true)#'\necho p* \\'",
        "echo 'p*",
    };
    char command[256];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        pxi_format (command, sizeof command, "rm 7.t*; %s", cases[i]);
        expect ("/bin/bash", "-c", "GLOB=a*", command, LISTING_ALL);
    }
    expect ("/bin/sh", "-c", NULL, "true", LISTING_ALL);
}

Test (commands_patterns, bash_takes_code_and_options_from_its_environment)
{
    static const char *const variables[] = {"BASH_ENV=/dev/null", "BASHOPTS=nocaseglob",
                                            "SSH_CLIENT=host", "BASH_FUNC_rm%%=() { :; }"};
    for (size_t i = 0; i < sizeof variables / sizeof *variables; i++)
        expect ("/bin/bash", "-c", variables[i], "rm 7.t*", LISTING_ALL);
    expect ("/bin/bash", "-c", "BASH_FUNC_module%%=() { :; }", "rm 7.t*", "/7.t*/");
}

Test (commands_patterns, only_matching_names_count_in_a_record)
{
#define TEXT(literal)                                                                              \
    {                                                                                              \
        .bytes = (char[]){literal}, .size = sizeof (literal)                                       \
    }
    const text then = TEXT ("\10a1\0\10b1"), patterns = TEXT ("/a*//c*/");
    const text later[] = {TEXT ("\10a1\0\10b2"), TEXT ("\10a1\0\10c1"), TEXT ("\10b1")};
    text log = {0};
    record saw;
    uint64_t sum;
    listing_add_record (&log, (record){RECORD_SAW_LISTING, .path = "/"}, &patterns, &then);
    record_reader from = records_of (log.bytes, log.size);
    cr_assert (record_next (&from, &saw));
    for (size_t i = 0; i < sizeof later / sizeof *later; i++) {
        cr_assert (listing_sum_for (&saw, &later[i], &sum));
        cr_expect_eq (sum == saw.offset, i == 0, "%zu", i);
    }
    free (log.bytes);
}
