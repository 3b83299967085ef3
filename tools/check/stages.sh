# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# Runs the stages of tools/check.sh, and keeps a record of each one in $records, from which a check can be resumed.
#
# A stage is two functions. compute_STAGE builds, lints and runs the tests that only compute. test_STAGE runs the tests
# with real peers; it is left out if the stage has none, or if compute_STAGE has returned an error.
#
# A record is the directory $records/STAGE, with the stage's failures, skipped tests and times of tests. Its file
# "ended" is written last, and has the six counts of add_counts (), the elapsed seconds, the CPU seconds and the digest
# of the sources. The file "computed" has the same after the first phase, with its exit status in place of the digest.

# Print a short digest of the sources. The quick check has no git.
digest_sources ()
{
    find . '(' -path './build*' -o -name .git -o -name __pycache__ -o -name '.*_cache' ')' -prune -o -type f -print0 |
        sort -z | xargs -0 cksum | cksum | cut -d ' ' -f 1
}

# forget_stages STAGES: remove their records. One that stayed would be taken for the result of this call.
forget_stages ()
{
    for forgotten in $1; do
        rm -rf "${records:?}/$forgotten" && mkdir -p "$records/$forgotten" && continue
        echo "check.sh: cannot write to $records; give $out to this user, or remove it" >&2
        exit 2
    done
}

# begin_phase STAGE PHASE
# shellcheck disable=SC2034 # run_tests () reads the phase
begin_phase ()
{
    phase=$2 results=$records/$1 last=$records/$1/last.log began=$(date +%s) elapsed_s=0 used_s=0
}

# end_phase FILE WORD: add the times of this shell to those so far, and write the record.
end_phase ()
{
    times >"$last" # in a command substitution, it would report the children of that subshell
    used_s=$((used_s + $(sed -n '2s/[ms]/ /gp' "$last" | awk '{ printf "%.0f", ($1 + $3) * 60 + $2 + $4 }')))
    elapsed_s=$((elapsed_s + $(date +%s) - began))
    say "$n_passed $n_failed $n_skipped $n_seeds_passed $n_seeds_failed $n_xfailed $elapsed_s $used_s $2" >"$results/$1"
}

# Each phase of a stage runs in a shell of its own, so that its counts and its CPU time start at zero.
compute_stage ()
(
    begin_phase "$1" computing
    : >"$out/$1.log"
    say "$1: computing"
    "compute_$1"
    end_phase computed $?
)

finish_stage ()
(
    begin_phase "$1" peers
    add_counts "$results/computed" 2>/dev/null || exit
    read -r _ _ _ _ _ _ elapsed_s used_s status <"$results/computed"
    if [ "$status" = 0 ] && command -v "test_$1" >/dev/null; then
        say "$1: testing with real peers"
        "test_$1"
    fi
    check_skips
    end_phase ended "$sources"
    say "$1: $n_passed passed, $((n_failed + n_seeds_failed)) failed, $n_skipped skipped ($elapsed_s s)"
)

# has_passed STAGE: whether the record shows that the stage ended without a failure, and with --strict also without
# an unlisted skip.
has_passed ()
{
    [ -s "$records/$1/ended" ] && awk '{ exit $2 + $5 != 0 }' "$records/$1/ended" || return
    [ -z "$is_strict" ] || [ ! -s "$records/$1/skipped" ] ||
        python3 tests/skips.py tests/skips.txt "$records/$1/skipped" >/dev/null 2>&1
}

# report_slowest STAGES: print the test programs and the single tests that took longest.
report_slowest ()
{
    for kind in programs tests; do
        for reported in $1; do
            cat "$records/$reported/times-of-$kind" 2>/dev/null
        done | sort -rn >"$out/times-of-$kind"
        [ -s "$out/times-of-$kind" ] || continue
        say "The slowest $kind, in seconds (all are in $out/times-of-$kind):"
        head -n 15 "$out/times-of-$kind" | cut -c 1-160
    done
}

# report_stages STAGES DUE: add up the records of STAGES, and print their times. Only the stages DUE ran in this call.
report_stages ()
{
    outdated=
    printf '%-9s %8s %8s %8s %8s %8s\n' stage passed failed skipped seconds 'CPU s'
    for reported in $1; do
        if ! add_counts "$records/$reported/ended" 2>/dev/null; then
            result failed "$reported: the stage did not end"
            continue
        fi
        read -r passed failed skipped _ seeds_failed _ elapsed_s used_s checked <"$records/$reported/ended"
        case "$2 " in
        *" $reported "*) note= ;;
        *) note='  from an earlier call' ;;
        esac
        [ "$checked" = "$sources" ] || note="$note, with other sources" outdated="$outdated $reported"
        printf '%-9s %8s %8s %8s %8s %8s%s\n' "$reported" "$passed" $((failed + seeds_failed)) "$skipped" \
            "$elapsed_s" "$used_s" "$note"
    done
    [ -z "$outdated" ] || say "The sources have changed since these stages ran, and 'all' runs them again:$outdated"
}
