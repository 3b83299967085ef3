# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# The stages lint and manual of tools/check.sh.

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
        mypy --cache-dir="$out/tmp/mypy" --explicit-package-bases --namespace-packages --follow-imports=silent \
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
check_new_code ()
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

compute_lint ()
{
    has_version clang-format 14 && try "lint: clang-format" "$out/lint.log" check_format
    has_version shellcheck 0.9 && try "lint: shellcheck" "$out/lint.log" check_scripts
    has_version flake8 5 &&
        try "lint: flake8" "$out/lint.log" flake8 --max-line-length 120 bench docs examples packaging tests tools
    has_version mypy 1.0 && try "lint: mypy" "$out/lint.log" check_types
    check_new_code
}

compute_manual ()
{
    rm -rf "$out/manual"
    try "manual: build" "$out/manual.log" sh tools/manual.sh "$out/manual" &&
        try "manual: search" "$out/manual.log" python3 tests/site/search.py "$out/manual/html"
    try "manual: broken manuals are refused" "$out/manual.log" python3 tests/site/faults.py
}
