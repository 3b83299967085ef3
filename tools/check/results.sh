# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# Counts the results of tools/check.sh.

n_passed=0 n_failed=0 n_skipped=0 n_seeds_passed=0 n_seeds_failed=0 n_xfailed=0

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

# add_counts FILE: it begins with six numbers, as tests/run.py writes them.
add_counts ()
{
    read -r passed failed skipped seeds_passed seeds_failed xfailed _ <"$1" || return
    n_passed=$((n_passed + passed)) n_failed=$((n_failed + failed)) n_skipped=$((n_skipped + skipped))
    n_seeds_passed=$((n_seeds_passed + seeds_passed)) n_seeds_failed=$((n_seeds_failed + seeds_failed))
    n_xfailed=$((n_xfailed + xfailed))
}

# Show the skipped tests of a stage. With --strict, those that tests/skips.txt does not list are a failure.
check_skips ()
{
    [ -s "$results/skipped" ] || return 0
    python3 tests/skips.py tests/skips.txt "$results/skipped" 2>"$last" && return
    cat "$last"
    [ -z "$is_strict" ] || result failed "tests were skipped that tests/skips.txt does not list" "$last"
}
