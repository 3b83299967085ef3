#!/bin/sh
# Measures which lines of src/ and tools/ the tests execute:
#
#     sh tools/coverage.sh                    the suites unit, trace, alloc and cluster
#     sh tools/coverage.sh ARGUMENT...        the tests that these arguments of `meson test` select
#     sh tools/coverage.sh --add ARGUMENT...  the same, added to the counts of earlier runs
#
# It prints a table of directories, and lists the unreached lines in build-check/coverage/unreached.txt. The exit status
# is that of the tests.
#
# In clang's continuous mode (%c), a process maps its counters from a file when it starts. Its lines therefore count
# even if it then changes its root or its user, calls _exit () or is killed.
set -eu

cd "$(dirname "$0")/.."
build=$(pwd -P)/build-check/coverage
profile=$build/all.profdata
export LC_ALL=C CCACHE_DISABLE=1 # objects contain the paths of their sources
for program in clang-22 llvm-cov-22 llvm-profdata-22 setfacl; do
    command -v $program >/dev/null || {
        echo "coverage.sh: $program is missing; install clang-22, libclang-rt-22-dev, llvm-22 and acl" >&2
        exit 2
    }
done
if [ "${1-}" = --add ]; then shift; else rm -f "$profile"; fi
[ $# -gt 0 ] || set -- --suite unit --suite trace --suite alloc --suite cluster

flags='-fprofile-instr-generate -fcoverage-mapping -fprofile-update=atomic -mllvm -runtime-counter-relocation'
[ -f "$build/build.ninja" ] ||
    LLVM_PROFILE_FILE=/dev/null CC=clang-22 CXX=clang++-22 meson setup "$build" -Doptimization=0 -Ddebug=false \
        -Dc_args="$flags" -Dc_link_args=-fprofile-instr-generate -Dcpp_link_args=-fprofile-instr-generate

# Some tests start programs as other users, who may have no access to the clone.
counters=$(mktemp -d /tmp/peerexec-coverage.XXXXXX)
trap 'rm -rf "$counters"' EXIT
trap 'exit 1' INT TERM
chmod 733 "$counters"
setfacl -d -m g::rw,o::rw "$counters" || echo "coverage.sh: processes of other users are not counted" >&2
status=0
LLVM_PROFILE_FILE=$counters/%m%c.profraw meson test -C "$build" --timeout-multiplier 5 "$@" || status=$?
[ -n "$(ls "$counters")" ] || {
    echo "coverage.sh: no program has run; 'meson test -C $build --list' shows the tests" >&2
    exit 1
}
[ ! -f "$profile" ] || cp "$profile" "$counters"
llvm-profdata-22 merge --failure-mode=all -o "$profile" "$counters"/*

# llvm-cov wants its first program without an option.
cd "$build"
find src tools tests -type f -perm -u+x -exec grep -l __llvm_covmap {} + | sed '2,$s/^/-object=/' |
    xargs llvm-cov-22 export -format=lcov -skip-functions -skip-expansions -instr-profile="$profile" >all.lcov
: >unreached.txt
printf '\n%-28s %7s %10s %8s %9s\n' directory lines unreached covered branches
root=$build/../../ awk -F '[:,]' '
    $1 == "SF" {
        path = substr($0, 4)
        directory = file = substr(path, length(ENVIRON["root"]) + 1)
        sub("/[^/]*$", "", directory)
        is_ours = index(path, ENVIRON["root"]) == 1 && file ~ "^(src|tools)/"
        for (n = 1; is_ours && (getline source[n] <path) > 0; n++)
            continue
        close(path)
    }
    !is_ours { next }
    $1 == "DA" { lines[directory]++ }
    $1 == "DA" && $3 == 0 { unreached[directory]++; print file ":" $2 ":" source[$2] >"unreached.txt" }
    $1 == "BRF" { branches[directory] += $2 }
    $1 == "BRH" { taken[directory] += $2 }
    END {
        for (d in lines)
            printf "%-28s %7d %10d %6.1f %% %7.1f %%\n", d, lines[d], unreached[d],
                100 - 100 * unreached[d] / lines[d], branches[d] ? 100 * taken[d] / branches[d] : 100
    }' all.lcov | sort
echo "The unreached lines are in $build/unreached.txt"
exit $status
