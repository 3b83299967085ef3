#!/bin/sh
# Builds peerexec and runs its tests:
#
#     sh tools/check.sh            the quick check: the tests of tests/quick.txt, which cover every feature
#     sh tools/check.sh all        every stage below
#     sh tools/check.sh rest       every stage, without the tests that the quick check runs
#     sh tools/check.sh STAGE...
#     sh tools/check.sh soak [MINUTES]   new cases of the matrix, for 30 minutes by default
#     sh tools/check.sh --strict ...   as in CI: a skipped test that tests/skips.txt does not list is a failure
#
#     gcc      unit, trace, simulator, allocation, conformance and stress tests, built with gcc
#     cluster  real peers in network namespaces; jobs, commands and networks generated from seeds
#     install  install, move the installation, build and run C and C++ programs against it through pkg-config
#     packages build and lint the Debian packages; install, upgrade and remove them on a fresh Debian with systemd
#     parent   use peerexec as a meson subproject
#     compat   peers, programs, scripts and files of earlier releases
#     matrix   interfaces, hosts, users, options and accidents in combination; long runs
#     lint     clang-format, cppcheck, clang-tidy, shellcheck, flake8, mypy; the manual as HTML, its links and search
#     asan     clang with AddressSanitizer and UBSan: tests in one process, some cluster tests; clang's warnings
#     tsan     clang with ThreadSanitizer: the stress tests, and remote commands
#     fuzz     libFuzzer for 40 s, and a planted bug that it must find
#
# The last line is "N passed, N failed, N skipped". It counts written tests, and also seeds that failed; the line
# before it counts all seeds. The exit status is 0 only if nothing failed. Tests that need root are skipped without it.
# Builds and logs are in build-check/. Failures are repeated at the end, and their directories stay until the
# next check.
#
# The stages cluster, install, compat and matrix mostly wait, and lint and tsan follow them. The others run beside
# these, one after the other and at a lower priority, so that no CPU is idle.
set -u

root=$(cd "$(dirname "$0")/.." && pwd) || exit 2
cd "$root" || exit 2
. tools/install-deps.sh
out=$root/build-check
all_stages='gcc cluster install packages parent compat matrix lint asan tsan fuzz'
is_beside='' is_strict=''
if [ "${1-}" = --strict ]; then
    is_strict=yes
    shift
fi
if [ "${1-}" = --beside ]; then # called by itself
    is_beside=beside- not_these=$2 results=$3
    shift 3
else
    not_these=/dev/null # a list of tests that are left out
    results=$out/tmp/results.$$
    [ ! -e "$out/tmp/retained" ] || rm -rf "$out/tmp"
fi
if [ "${1-}" = soak ]; then
    soak_minutes=${2-30}
    set -- soak
fi
stages=${*:-quick} # a list of words, also as one argument
[ "$stages" != rest ] || not_these=tests/quick.txt
[ "$stages" != all ] && [ "$stages" != rest ] || stages=$all_stages
waiting='' computing=''
for stage in $stages; do
    case $stage in
    quick | soak | cluster | install | compat | matrix | lint | tsan) waiting="$waiting $stage" ;;
    gcc | packages | parent | asan | fuzz) computing="$computing $stage" ;;
    *)
        echo "check.sh: there is no stage '$stage'; choose from: quick all rest soak $all_stages" >&2
        exit 2
        ;;
    esac
done
fuzz_seconds=40
n_passed=0 n_failed=0 n_skipped=0 n_seeds_passed=0 n_seeds_failed=0 n_xfailed=0

if [ "$stages" = quick ]; then install_missing build test; else install_missing build test check; fi || {
    echo "0 passed, 1 failed, 0 skipped"
    exit 1
}
[ -z "$packages_installed" ] || [ ! -d "$out/gcc" ] || touch "$out/gcc/meson-private/coredata.dat" # look for them
last=$out/${is_beside}last.log
mkdir -p "$results" && chmod +t "$out/tmp" # like /tmp: so peer-run does not take this repository for a test's project
export TMPDIR="$out/tmp" LC_ALL=C
# Tests start python3 thousands of times: directly, not through the script of a version manager.
python=$(python3 -c 'import os, sys; print(os.path.dirname(os.path.realpath(sys.executable)))') || exit 2
[ "$python" = /usr/bin ] || PATH=$python:$PATH
# ccache shares objects between clones. The compiler tells it what a source includes: with the preprocessor instead, a
# build that fills the cache takes a third longer.
export PATH="/usr/lib/ccache:$PATH" CCACHE_BASEDIR="$root" CCACHE_NOHASHDIR=1 CCACHE_DEPEND=1
[ -w "${HOME-}" ] || export CCACHE_DIR="${CCACHE_DIR-$out/ccache}"
umask 022 # tests run the build as other users
unset DESTDIR CFLAGS CXXFLAGS LDFLAGS
# With huge pages, compilers and linters take a tenth less time.
export GLIBC_TUNABLES=glibc.malloc.hugetlb=1
# Fibers have stacks of their own, which the fake stacks of use-after-return do not know. Freed memory is reused
# after 16 MiB, not 256: so it stays in the processor's cache, and worlds take half of the time.
export ASAN_OPTIONS=detect_stack_use_after_return=0:quarantine_size_mb=16 UBSAN_OPTIONS=print_stacktrace=1
export TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1

# ---- results -----------------------------------------------------------------------------------

say ()
{
    printf '%s\n' "$*"
}

# result passed NAME | failed NAME [LOG] | skipped NAME REASON: one test of ours.
result ()
{
    case $1 in
    passed) n_passed=$((n_passed + 1)) ;;
    skipped)
        n_skipped=$((n_skipped + 1))
        say "$2 # ${3-}" >>"$results/skipped"
        ;;
    failed)
        n_failed=$((n_failed + 1))
        {
            say "FAILED $2"
            [ -z "${3-}" ] || tail -n 40 "$3" | sed 's/^/    /'
        } | tee -a "$results/failures"
        ;;
    esac
}

# try NAME LOG COMMAND...: a test that passes when the command does.
try ()
{
    name=$1 log=$2
    shift 2
    "$@" >"$last" 2>&1
    status=$?
    cat "$last" >>"$log"
    if [ $status = 0 ]; then
        result passed "$name"
    else
        result failed "$name" "$last"
        return 1
    fi
}

# ---- stages that run meson's tests --------------------------------------------------------------

# configure STAGE COMPILER OPTION...
configure ()
{
    stage=$1 compiler=$2
    shift 2
    if [ -f "$out/$stage/build.ninja" ]; then
        ninja -C "$out/$stage" build.ninja || return
        grep -q 'POINTS 1' "$out/$stage/src/base/delay_config.h" ||
            meson setup --reconfigure "$out/$stage" -Ddelay_points=true
        return
    fi
    linker=gold # the quicker one; the stage gcc has the one of users
    [ "$stage" != gcc ] || linker=bfd
    CC_LD=$linker CXX_LD=$linker CC=$compiler CXX=$(echo "$compiler" | sed 's/gcc/g++/; s/clang/clang++/') \
        meson setup "$out/$stage" -Dwerror=true -Ddelay_points=true "$@" || {
        rm -rf "${out:?}/$stage"
        return 1
    }
}

# All stages with gcc share one build. No test asks where a variable is at each instruction.
configure_gcc ()
{
    (
        flock 9
        configure gcc gcc -Dprefix="$out/installed" -Dc_args='-fno-var-tracking -fno-var-tracking-assignments'
    ) 9>"$out/gcc.lock"
}

build_gcc ()
{
    configure_gcc && flock "$out/gcc.lock" ninja -C "$out/gcc"
}

# add_counts FILE: six numbers, as tests/run.py writes them.
add_counts ()
{
    read -r passed failed skipped seeds_passed seeds_failed xfailed <"$1" || return
    n_passed=$((n_passed + passed)) n_failed=$((n_failed + failed)) n_skipped=$((n_skipped + skipped))
    n_seeds_passed=$((n_seeds_passed + seeds_passed)) n_seeds_failed=$((n_seeds_failed + seeds_failed))
    n_xfailed=$((n_xfailed + xfailed))
}

# run_tests STAGE BUILD OPTION...: build and run tests of a build directory.
run_tests ()
{
    stage=$1 build=$out/$2 counts=$results/$1.counts
    shift 2
    : >"$counts"
    pages=$GLIBC_TUNABLES
    if [ "$build" = "$out/gcc" ]; then
        pages= # its tests measure memory
        set -- --except "$not_these" "$@"
    fi
    GLIBC_TUNABLES=$pages timeout --foreground -k 10 2700 python3 tests/run.py "$build" "$stage" "$counts" "$@"
    add_counts "$counts" || result failed "$stage: the tests crashed, or took over 45 minutes"
}

stage_quick ()
{
    try "quick: configure" "$out/quick.log" configure_gcc &&
        run_tests quick gcc --only tests/quick.txt --jobs $(($(nproc) * 2))
}

stage_gcc ()
{
    try "gcc: configure" "$out/gcc.log" configure_gcc &&
        run_tests gcc gcc --no-suite cluster --no-suite compat --no-suite packages --no-suite worlds \
            --no-suite matrix &&
        try "gcc: everything else builds" "$out/gcc.log" build_gcc &&
        try "gcc: pages of options" "$out/gcc.log" python3 packaging/reference/options.py "$out/gcc" --check
}

stage_cluster ()
{
    try "cluster: build" "$out/cluster.log" build_gcc &&
        run_tests cluster gcc --suite cluster --suite worlds --jobs $(($(nproc) * 2))
}

# The stages asan and fuzz share a build. Without optimisation the compiler takes a third of the time, and sanitizers
# see more. Of debug information, only names of functions and lines are needed.
configure_asan ()
{
    configure asan clang -Db_sanitize=address,undefined -Db_lundef=false -Dfuzz=true -Doptimization=0 -Dc_args=-g1 \
        -Dcpp_args=-g1
}

# run_processes asan|tsan: tests with real processes, which fail if any process has a sanitizer's report.
run_processes ()
{
    run_tests "$1-processes" "$1" --only "tests/sanitizers/$1.txt" --wrapper "$root/tests/sanitizers/watch.py"
}

stage_asan ()
{
    try "asan: configure" "$out/asan.log" configure_asan && {
        run_tests asan asan --suite unit --suite trace --suite sim --suite tune --suite conform --suite alloc
        run_processes asan
        try "asan: warnings elsewhere" "$out/asan.log" python3 tests/clang_warnings.py "$out/asan"
    }
}

stage_tsan ()
{
    try "tsan: configure" "$out/tsan.log" configure tsan clang -Db_sanitize=thread -Db_lundef=false \
        -Doptimization=0 -Dc_args=-g1 -Dcpp_args=-g1 &&
        run_tests tsan tsan --suite stress && run_processes tsan
}

stage_packages ()
{
    try "packages: build" "$out/packages.log" build_gcc && run_tests packages gcc --suite packages
}

# The releases are built once, from the history, and kept. Without a history their peers are skipped.
build_with_releases ()
{
    try "$1: build" "$out/$1.log" build_gcc || return
    sh tests/compat/released.sh "$out/released" >>"$out/$1.log" 2>&1
    case $? in
    0) result passed "$1: build of releases" ;;
    77) result skipped "$1: build of releases" "needs the git history" ;;
    *) result failed "$1: build of releases" "$out/$1.log" ;;
    esac
    return 0
}

stage_compat ()
{
    build_with_releases compat && run_tests compat gcc --suite compat --jobs $(($(nproc) * 2))
}

stage_matrix ()
{
    build_with_releases matrix && run_tests matrix gcc --suite matrix --jobs $(($(nproc) * 2))
}

stage_soak ()
{
    build_with_releases soak || return
    if GLIBC_TUNABLES='' pytest-3 --build="$out/gcc" tests/worlds -v -rfEs -o console_output_style=classic \
        --soak="${soak_minutes-30}"; then
        result passed soak
    else
        result failed soak
    fi
}

# ---- the others ----------------------------------------------------------------------------------

# cppcheck knows that assert () does not return when its condition is false; of our macros and Criterion's it does
# not. It takes the value of a statement expression for a statement without effect. What it found is kept for files that
# have not changed since. Typed calls take values, in C++ as well, which it reads tests/unit/typed.c as.
# It takes the result array of PX_MAP_STAY () for an uninitialised input, and cannot parse all templates.
check_c ()
{
    mkdir -p "$out/cppcheck" &&
        cppcheck --quiet --std=c11 --inline-suppr --error-exitcode=1 --cppcheck-build-dir="$out/cppcheck" -j 2 \
            --enable=warning,portability,performance --suppress=missingIncludeSystem \
            --suppress=passedByValue --suppress=constStatement --suppress=memsetClassFloat:tests/unit/typed.c \
            '--suppress=duplicateAssignExpression:*uts/tasks.c' '--suppress=internalAstError:*/detail/*' \
            --suppress=legacyUninitvar:tests/compat/program.c '--suppress=legacyUninitvar:*/pictures.c' \
            '--suppress=legacyUninitvar:*/programs/arrays.c' '--suppress=legacyUninitvar:*/programs/values.c' \
            -DPXI_BASE_ASSERT_H '-DPXI_ASSERT(x)=assert(x)' '-Dcr_assert(x,...)=((x) ? (void)0 : abort ())' \
            '-DTest(suite,name,...)=void test_##suite##_##name (void)' \
            '-DTestSuite(suite,...)=void suite_##suite (void)' \
            '-D_Noreturn=__attribute__((noreturn))' -D_GNU_SOURCE -D__GNUC__=12 -D__x86_64__ \
            -Iinclude -Isrc -Itools -Iexamples -Ibench -Itests -Itests/unit src tools examples bench tests
}

check_scripts ()
{
    find bench docs examples packaging tests tools -name '*.sh' -exec shellcheck -x {} +
}

# Scripts outside tests/ say their types. They import what the tests share.
check_types ()
{
    shared=tests/lib:tests/cluster/failover:tests/cluster/network
    packaging=packaging:packaging/python:packaging/reference:packaging/site
    find bench docs examples packaging tools -name '*.py' -exec env \
        MYPYPATH=.:bench/scripts:$shared:tools/python:$packaging \
        mypy --cache-dir="$out/mypy" --explicit-package-bases --namespace-packages --follow-imports=silent \
        --disallow-untyped-defs {} +
}

# Sources are formatted, except those of earlier releases.
check_format ()
{
    find bench examples include src tests tools -path tests/compat/released -prune -o \
        '(' -name '*.[ch]' -o -name '*.[ch]pp' ')' -exec clang-format --dry-run -Werror {} + 2>"$out/tmp/format" &&
        return
    files=$(sed -n 's/:[0-9]*:[0-9]*: error: .*//p' "$out/tmp/format" | sort -u | xargs)
    echo "To format them: clang-format -i $files"
    return 1
}

# clang-tidy reads the compiler's flags and the generated headers of the gcc build.
check_new_files ()
{
    { configure_gcc && flock "$out/gcc.lock" ninja -C "$out/gcc" src/wire/peerexec.pb-c.h tools/build.h &&
        python3 tests/lint/tidy.py "$out/gcc"; } >"$out/tidy.log" 2>&1
    case $? in
    0) result passed "lint: clang-tidy" ;;
    77) result skipped "lint: clang-tidy" "needs the git history" ;;
    *) result failed "lint: clang-tidy" "$out/tidy.log" ;;
    esac
}

# has_version LINTER VERSION: otherwise count the linter as skipped. Each version formats and warns in its own way, so
# the sources follow one: that of Debian 12.
has_version ()
{
    found=$("$1" --version | grep -Eo '[0-9]+(\.[0-9]+)+' | head -n 1)
    case $found. in
    "$2".* | .) return 0 ;; # a linter that does not start must fail
    esac
    result skipped "lint: $1" "the sources follow version $2, and this is $found"
    return 1
}

stage_lint ()
{
    has_version clang-format 14 && try "lint: clang-format" "$out/lint.log" check_format
    has_version cppcheck 2.10 && try "lint: cppcheck" "$out/lint.log" check_c
    has_version clang-tidy 14 && check_new_files
    has_version shellcheck 0.9 && try "lint: shellcheck" "$out/lint.log" check_scripts
    has_version flake8 5 &&
        try "lint: flake8" "$out/lint.log" flake8 --max-line-length 120 bench docs examples packaging tests tools
    has_version mypy 1.0 && try "lint: mypy" "$out/lint.log" check_types
    try "lint: manual" "$out/lint.log" sh tools/manual.sh "$out/manual" &&
        try "lint: search of the manual" "$out/lint.log" python3 tests/site/search.py "$out/manual/html"
    try "lint: broken manuals are refused" "$out/lint.log" python3 tests/site/faults.py
}

# A program against the installed library, in one language and one way of linking.
build_against ()
{
    language=$1 linking=$2 program=$moved/app-$1-$2
    libs=$(pkg-config --libs peerexec)
    # Static is our library only: Debian's libzmq.pc names archives that Debian does not have.
    [ "$linking" = shared ] ||
        libs="$(echo "$libs" | sed 's/-lpeerexec/-l:libpeerexec.a/')
            $(pkg-config --libs libzmq libprotobuf-c gnutls nettle libzstd jansson) -lpthread -ldl -lm"
    pkg-config --cflags peerexec >"$program.flags" && echo "$libs" >"$program.libs" || return 1
    case $language in
    c) set -- gcc -std=c99 tests/install/app.c ;;
    c++) set -- g++ -std=c++11 tests/install/app.cpp ;;
    esac
    "$@" -Wall -Wextra -pedantic -Werror "@$program.flags" -o "$program" "@$program.libs" || return 1
    timeout 60 "$program"
}

# A project that finds the installed library by find_package ().
build_with_cmake ()
{
    cmake -S tests/install/cmake -B "$moved/cmake" -DCMAKE_PREFIX_PATH="$moved" && cmake --build "$moved/cmake" &&
        timeout 60 "$moved/cmake/app" && timeout 60 "$moved/cmake/mergesort" 100000
}

# Each public header by itself, in both languages.
headers_stand_alone ()
{
    for header in "$moved"/include/peerexec/*.h; do
        for language in c c++; do
            echo "#include <peerexec/$(basename "$header")>" |
                gcc -x $language -fsyntax-only -Wall -Wextra -Werror -I"$moved/include" - ||
                return 1
        done
    done
}

# A module in an executor: it, the program and the library find each other.
runs_where_it_is ()
{
    "$moved/bin/peer-run" "$moved/libexec/peerexec/queens.so" queens.count "--size 9" | grep "solutions 352"
}

# The lines of examples/README.md, as a user would copy them; only that compilers of C run side by side.
build_examples ()
{
    {
        echo 'cc () { command cc "$@" || touch failed & }'
        sed -n 's/^    //p' examples/README.md | sed 's/ -O2 / -O0 /'
        echo 'wait; [ ! -e failed ]; ./embed | grep "4 9 16"'
    } >"$out/tmp/examples.sh" &&
        (cd "$out/tmp" && sh -eu examples.sh)
}

# With the lines that `meson install` ends with, the README's program is compiled and starts in an empty home.
last_lines_work ()
{
    home=$out/tmp/home
    mkdir -p "$home" && cp examples/first.c "$home" && tail -n 2 "$log" >"$home/lines" && cat "$home/lines" &&
        sed -n 's/^    host-a\$ \(cc .*\)/\1 \&\& .\/a.out --px-help \&\& peer-run --help/p' README.md \
            >>"$home/lines" &&
        (cd "$home" && env -i HOME="$home" PATH=/usr/bin:/bin sh -eu lines)
}

# The archive of a release can be configured, here with nothing but the library and its executors.
archive_is_whole ()
{
    version=$(sed -n "s/^  version: '\(.*\)',/\1/p" meson.build)
    meson dist -C "$out/gcc" --no-tests --allow-dirty --formats gztar &&
        tar -C "$out/tmp" -xzf "$out/gcc/meson-dist/peerexec-$version.tar.gz" &&
        meson setup -Dtools=false -Dexamples=false "$out/tmp/archive" "$out/tmp/peerexec-$version"
}

# The last lines come from a process that outlives meson. A pipe is read until that one has closed it, too.
install_gcc ()
{
    text=$(meson install -C "$out/gcc" --no-rebuild)
    status=$?
    say "$text"
    return $status
}

stage_install ()
{
    log=$out/install.log moved=$out/moved
    rm -rf "$out/installed" "$moved"
    try "install: build" "$log" build_gcc || return
    try "install: install" "$log" install_gcc || return
    try "install: its last lines" "$log" last_lines_work || return
    try "install: move" "$log" mv "$out/installed" "$moved" || return
    PKG_CONFIG_PATH=$(dirname "$(find "$moved" -name peerexec.pc)")
    export PKG_CONFIG_PATH
    try "install: public headers stand alone" "$log" headers_stand_alone
    for language in c c++; do
        for linking in shared static; do
            try "install: $language, $linking" "$log" build_against $language $linking
        done
    done
    try "install: CMake" "$log" build_with_cmake
    try "install: a module runs" "$log" runs_where_it_is
    try "install: examples" "$log" build_examples
    unset PKG_CONFIG_PATH
    # It has what is committed.
    if [ -e .git ] && git diff --quiet HEAD; then
        try "install: archive" "$log" archive_is_whole
    else
        result skipped "install: archive" "needs a git clone without uncommitted changes"
    fi
}

# make_repository DIRECTORY: with the files as they are here, committed or not.
make_repository ()
{
    git init -q "$1" && git --git-dir="$1/.git" --work-tree="$root" add . &&
        git --git-dir="$1/.git" -c user.name=check -c user.email=check@localhost commit -q -m check
}

# make_parent DIRECTORY: a project with this one as a subproject.
make_parent ()
{
    mkdir -p "$1/subprojects" && cp tests/install/parent/meson.build tests/install/app.c "$1" &&
        make_repository "$out/tmp/repository" &&
        sed "s|https://.*|file://$out/tmp/repository|" tests/install/parent/peerexec.wrap \
            >"$1/subprojects/peerexec.wrap"
}

# has_no_delay_points LIBRARY
has_no_delay_points ()
{
    nm "$1" | grep -q pxi_turn_give && ! nm "$1" | grep pxi_delay
}

# Only what the parent's program needs is compiled, without optimisation: the other stages optimise.
stage_parent ()
{
    log=$out/parent.log parent=$out/tmp/parent
    try "parent: make" "$log" make_parent "$parent" &&
        try "parent: configure" "$log" env CC=gcc meson setup "$parent/build" "$parent" \
            --force-fallback-for=peerexec -Dpeerexec:werror=true &&
        try "parent: build" "$log" ninja -C "$parent/build" app &&
        try "parent: run" "$log" timeout 60 "$parent/build/app" &&
        try "parent: no delay points by default" "$log" has_no_delay_points "$parent"/build/subprojects/*/src/*.so
}

# fuzz_one PROGRAM SECONDS
fuzz_one ()
{
    name=$(basename "$1")
    work=$out/fuzz-work/$name
    mkdir -p "$work/corpus"
    seeds=tests/fuzz/corpus/$name
    [ -d "$seeds" ] || seeds=
    timeout --foreground -k 5 $(($2 + 60)) "$1" -seed=1 -max_total_time="$2" -rss_limit_mb=2048 \
        -print_final_stats=1 -artifact_prefix="$work/" "$work/corpus" ${seeds:+"$seeds"}
}

# is_caught PROGRAM SECONDS: the fuzzer found an input that it objects to, and kept it.
is_caught ()
{
    rm -f "$out/fuzz-work/$(basename "$1")"/crash-*
    ! fuzz_one "$@" && ls "$out/fuzz-work/$(basename "$1")"/crash-*
}

# has_ended PID LOG: with success; show what it said.
has_ended ()
{
    wait "$1"
    status=$?
    cat "$2"
    return $status
}

stage_fuzz ()
{
    log=$out/fuzz.log
    try "fuzz: configure" "$log" configure_asan || return
    ninja -C "$out/asan" -t targets all | sed -n 's|^\(tests/fuzz/fuzz-[^/.: ]*\): .*|\1|p' >"$out/tmp/targets"
    try "fuzz: there are targets" "$log" test -s "$out/tmp/targets" || return
    try "fuzz: build" "$log" xargs -a "$out/tmp/targets" ninja -C "$out/asan" || return
    targets=$(grep -v canary "$out/tmp/targets") n_targets=$(grep -vc canary "$out/tmp/targets")
    # They run at once.
    at_once=$(nproc) begun=''
    [ "$at_once" -lt "$n_targets" ] || at_once=$n_targets
    for target in $targets; do
        name=$(basename "$target")
        fuzz_one "$out/asan/$target" $((fuzz_seconds / at_once)) >"$out/tmp/$name.log" 2>&1 &
        begun="$begun $!:$name"
    done
    for one in $begun; do
        try "fuzz: ${one#*:}" "$log" has_ended "${one%%:*}" "$out/tmp/${one#*:}.log"
    done
    # Finding nothing in a canary would mean that the fuzzer looks at nothing.
    canaries=$(grep canary "$out/tmp/targets")
    for target in $canaries; do
        try "fuzz: $(basename "$target") is caught" "$log" is_caught "$out/asan/$target" 200
    done
}

# ---- all of it -----------------------------------------------------------------------------------

# Processes whose program lies in build-check: none may be left.
left_over ()
{
    for process in /proc/[0-9]*; do
        case $(readlink "$process/exe" 2>/dev/null) in
        "$out"/*) echo "${process#/proc/}" ;;
        esac
    done
}

# Set used_s to the processor time of all children that have ended, in seconds. (A subshell would tell of its own.)
measure ()
{
    times >"$out/tmp/${is_beside}times"
    used_s=$(sed -n '2s/[ms]/ /gp' "$out/tmp/${is_beside}times" |
        awk '{ printf "%.0f", ($1 + $3) * 60 + $2 + $4 }')
}

# run_stages STAGES: one after the other.
run_stages ()
{
    for running in $1; do
        : >"$out/$running.log"
        measure
        began=$(date +%s) had_used_s=$used_s had_passed=$n_passed had_failed=$n_failed had_skipped=$n_skipped
        say "$running: started"
        "stage_$running"
        measure
        say "$running: $((n_passed - had_passed)) passed, $((n_failed - had_failed)) failed," \
            "$((n_skipped - had_skipped)) skipped" \
            "($(($(date +%s) - began)) s, $((used_s - had_used_s)) s of CPU time)"
    done
}

if [ -n "$is_beside" ]; then
    run_stages "$stages"
    say "$n_passed $n_failed $n_skipped $n_seeds_passed $n_seeds_failed $n_xfailed" >"$results/beside"
    exit
fi

before=$(left_over)
beside=
if [ -n "$waiting" ] && [ -n "$computing" ]; then
    # "timeout" passes signals on to all that was started there.
    timeout 7200 nice -n 5 sh tools/check.sh --beside "$not_these" "$results" "$computing" &
    beside=$!
    trap 'kill $beside; exit 1' INT TERM
    run_stages "$waiting"
    wait $beside
    add_counts "$results/beside" || result failed "stages beside others did not end"
else
    run_stages "$stages"
fi
if [ -z "$before" ]; then # otherwise another check is running here
    left=$(left_over)
    if [ -n "$left" ]; then
        for process in $left; do
            # It may end with the one before it.
            result failed "left over: $process $(tr '\0' ' ' 2>/dev/null <"/proc/$process/cmdline")"
            kill -9 "$process" 2>/dev/null
        done
    fi
fi
if [ -s "$results/skipped" ] && ! python3 tests/skips.py tests/skips.txt "$results/skipped" 2>"$last"; then
    cat "$last"
    [ -z "$is_strict" ] || result failed "tests were skipped that tests/skips.txt does not list" "$last"
fi
rm -f "$last"
if [ -s "$results/failures" ]; then
    say "Summary of failures (complete in $results/failures):"
    awk 'NR <= 250 || (/^FAILED/ && ++n <= 40)' "$results/failures"
    touch "$out/tmp/retained"
else
    rm -rf "$out/tmp"
fi
[ $n_xfailed = 0 ] || say "Expected failures, counted apart: $n_xfailed"
say "Seeds of generated scenarios, counted apart: $n_seeds_passed good, $n_seeds_failed bad"
n_failed=$((n_failed + n_seeds_failed))
say "$n_passed passed, $n_failed failed, $n_skipped skipped"
[ $n_failed = 0 ]
