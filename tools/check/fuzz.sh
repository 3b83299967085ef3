# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# The stage fuzz of tools/check.sh.

fuzz_seconds=40

# fuzz_one PROGRAM SECONDS
fuzz_one ()
{
    name=$(basename "$1")
    work=$out/tmp/fuzz/$name
    mkdir -p "$work/corpus"
    seeds=tests/fuzz/corpus/$name
    [ -d "$seeds" ] || seeds=
    timeout --foreground -k 5 $(($2 + 60)) "$1" -seed=1 -max_total_time="$2" -rss_limit_mb=2048 \
        -print_final_stats=1 -artifact_prefix="$work/" "$work/corpus" ${seeds:+"$seeds"}
}

# is_caught PROGRAM SECONDS: the fuzzer found an input that it objects to, and kept it.
is_caught ()
{
    ! fuzz_one "$@" && ls "$out/tmp/fuzz/$(basename "$1")"/crash-*
}

# has_ended PID LOG: with success; show what it said.
has_ended ()
{
    wait "$1"
    status=$?
    cat "$2"
    return $status
}

compute_fuzz ()
{
    log=$out/fuzz.log
    try "fuzz: configure" "$log" configure_asan || return
    flock "$out/asan.lock" ninja -C "$out/asan" -t targets all |
        sed -n 's|^\(tests/fuzz/fuzz-[^/.: ]*\): .*|\1|p' >"$out/tmp/targets"
    try "fuzz: there are targets" "$log" test -s "$out/tmp/targets" || return
    try "fuzz: build" "$log" xargs -a "$out/tmp/targets" flock "$out/asan.lock" ninja -C "$out/asan" || return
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
