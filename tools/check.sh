#!/bin/sh
# Builds peerexec and runs its tests:
#
#     sh tools/check.sh                  the quick check: the tests of tests/quick.txt, a sample of each part
#     sh tools/check.sh gate lint        what CI adds to the quick check: the tests of tests/gate.txt, the syntax
#                                        of all sources with the headers of glibc 2.28, and the linters
#     sh tools/check.sh all              every stage below, and so every test except those of "machines"
#     sh tools/check.sh resume           the stages below that have not passed since the last "all" began
#     sh tools/check.sh STAGE...
#     sh tools/check.sh soak [MINUTES]   new seeds of the generated tests, for 30 minutes by default
#     sh tools/check.sh machines         virtual machines with Debian's kernels: NFS, systemd, AppArmor, power cuts
#     sh tools/check.sh --strict ...     as in CI: a skipped test that tests/skips.txt does not list is a failure
#
#     gcc      unit, trace, simulator, allocation, conformance and stress tests, built with gcc
#     cluster  real peers in network namespaces; jobs, commands and networks generated from seeds
#     install  install, move the installation, build and run C and C++ programs against it through pkg-config
#     packages build and lint the Debian packages; install, upgrade and remove them on a fresh Debian with systemd;
#              with micromamba, also compile for glibc 2.28, compile programs with GCC 8, and build and run the bundle
#     parent   use peerexec as a meson subproject
#     compat   scripts and stored files of earlier releases
#     matrix   interfaces, hosts, users, options and accidents in combination; long runs
#     pythons  the tests of the Python package with the oldest and the newest supported Python; needs micromamba
#     manual   the manual as HTML, its links and its search
#     lint     clang-format, clang-tidy, shellcheck, flake8, mypy
#     asan     clang with AddressSanitizer and UBSan: tests in one process, some cluster tests; clang's warnings
#     tsan     clang with ThreadSanitizer: the stress tests, and remote commands
#     fuzz     libFuzzer for 40 s, and a planted bug that it must find
#
# The check has two phases. In the first, the stages build, lint and run the tests that only compute, two stages at a
# time. In the second, they run their tests with real peers, one stage after the other. Peers rightly react to a loaded
# host, so the phases never overlap. The stages are defined in tools/check/.
#
# The check ends with its slowest tests, the time of each stage, and the line "N passed, N failed, N skipped". That line
# counts written tests, and also seeds that failed; the line before it counts all seeds. The exit status is 0 only if
# nothing failed. Tests that need root are skipped without it. Builds and logs are in build-check/. Failures are
# repeated at the end, and their directories stay until the next check.
#
# A check takes only builds, installed programs and the passes of simulated tests from an earlier one.
set -u

root=$(cd "$(dirname "$0")/.." && pwd) || exit 2
cd "$root" || exit 2
. tools/install-deps.sh
. tools/check/results.sh
. tools/check/stages.sh
. tools/check/meson.sh
. tools/check/lint.sh
. tools/check/install.sh
. tools/check/fuzz.sh
. tools/check/pythons.sh
out=$root/build-check
records=$out/stages
all_stages='gcc cluster install packages parent compat matrix pythons manual lint asan tsan fuzz'

# ---- what to run -------------------------------------------------------------------------------

is_strict=
if [ "${1-}" = --strict ]; then
    is_strict=--strict
    shift
fi
if [ "${1-}" = --compute ]; then # called by itself, in the environment below
    compute_stage "$2"
    exit 0
fi
if [ "${1-}" = soak ]; then
    soak_minutes=${2-30}
    if [ $# -gt 2 ] || ! say "$soak_minutes" | grep -Eqx '[0-9]*\.?[0-9]*[1-9][0-9]*(\.[0-9]+)?'; then
        echo "check.sh: soak takes one positive number of minutes, as in 'soak 30'" >&2
        exit 2
    fi
    set -- soak
fi
case $* in
all | resume) stages=$all_stages ;;
*) stages=${*:-quick} ;; # a list of words, also as one argument
esac
due='' lists='build test'
for stage in $stages; do
    [ "$*" = resume ] && has_passed "$stage" && continue
    case "$due " in *" $stage "*) continue ;; esac
    case $stage in
    quick | gate | soak | machines | cluster | install | compat | matrix | pythons | manual | tsan | gcc | packages | \
        parent | lint | asan | fuzz)
        due="$due $stage"
        ;;
    all | resume)
        echo "check.sh: '$stage' chooses the stages itself, and takes no other argument" >&2
        exit 2
        ;;
    -h | --help) exec sed -n '2,/^set/s/^# \{0,1\}//p' tools/check.sh ;;
    *)
        echo "check.sh: there is no stage '$stage'; choose from: all resume quick gate soak machines $all_stages" >&2
        exit 2
        ;;
    esac
    case $stage in
    quick) ;;
    gate | lint | manual | machines) lists="$lists $stage" ;;
    *) lists="$lists check" ;;
    esac
done
mkdir -p "$out" && touch "$out/lock" || exit 2
exec 8<"$out/lock"
if ! flock -n 8; then
    echo "check.sh: another check is running in $root; wait for it, or use another clone" >&2
    exit 2
fi
forget_stages "$due"

# ---- the environment of the stages -------------------------------------------------------------

remove_temporary_files ()
{
    [ ! -L "$out/tmp/public" ] || rm -rf "$(readlink "$out/tmp/public")"
    rm -rf "$out/tmp"
}

# shellcheck disable=SC2086 # a list of words
install_missing $lists 8>&- || {
    echo "0 passed, 1 failed, 0 skipped"
    exit 1
}
[ -z "$packages_installed" ] || [ ! -d "$out/gcc" ] || touch "$out/gcc/meson-private/coredata.dat" # look for them
remove_temporary_files
results=$out/tmp/results
mkdir -p "$results" && chmod +t "$out/tmp" # like /tmp: so peer-run does not take this repository for a test's project
# Tests that change users work here if this repository is in a closed home.
public=$(mktemp -d /tmp/px-XXXXXX) && chmod 1777 "$public" && ln -s "$public" "$out/tmp/public" || exit 2
export TMPDIR="$out/tmp" LC_ALL=C
# Tests start python3 thousands of times: directly, not through the script of a version manager.
python=$(python3 -c 'import os, sys; print(os.path.dirname(os.path.realpath(sys.executable)))') || exit 2
[ "$python" = /usr/bin ] || PATH=$python:$PATH
# Without bytecode, the Python package takes twice as long to start. Many tests forbid their programs to write any.
unset PYTHONDONTWRITEBYTECODE PYTHONUNBUFFERED
python3 -m compileall -q tools/python || exit 2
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

# ---- running and reporting ---------------------------------------------------------------------

# Processes whose program lies in build-check: none may be left.
left_over ()
{
    for process in /proc/[0-9]*; do
        case $(readlink "$process/exe" 2>/dev/null) in
        "$out"/*) echo "${process#/proc/}" ;;
        esac
    done
}

sources=$(digest_sources) before=$(left_over) began=$(date +%s)
# Each stage uses all CPUs most of the time. The second one takes those that the first leaves idle.
say "$due" | xargs -r -n 1 -P 2 sh tools/check.sh $is_strict --compute 8>&-
computed=$(date +%s)
for stage in $due; do
    finish_stage "$stage"
done 8>&-
for process in $(left_over | grep -vxF "$before"); do
    # It may end with the one before it.
    result failed "left over: $process $(tr '\0' ' ' 2>/dev/null <"/proc/$process/cmdline")"
    kill -9 "$process" 2>/dev/null
done
for stage in $due; do
    [ ! -e "$records/$stage/failures" ] || cat "$records/$stage/failures" >>"$results/failures"
done
report_slowest "$due"
if [ -s "$results/failures" ]; then
    say "Summary of failures (complete in $results/failures):"
    awk 'NR <= 250 || (/^FAILED/ && ++n <= 40)' "$results/failures"
fi
n_left_over=$n_failed
report_stages "$stages" "$due"
say "Computing took $((computed - began)) s, and the tests with real peers $(($(date +%s) - computed)) s"
[ $n_left_over = 0 ] || forget_stages "$due" # any of them may be the cause
n_failed=$((n_failed + n_seeds_failed))
[ $n_failed != 0 ] || remove_temporary_files
[ $n_xfailed = 0 ] || say "Expected failures, counted apart: $n_xfailed"
say "Seeds of generated scenarios, counted apart: $n_seeds_passed good, $n_seeds_failed bad"
say "$n_passed passed, $n_failed failed, $n_skipped skipped"
[ $n_failed = 0 ]
