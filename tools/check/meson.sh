# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# The builds of tools/check.sh, and the stages that run meson's tests.

# configure STAGE COMPILER OPTION...: two stages may share a build, so this holds its lock.
configure ()
(
    stage=$1 compiler=$2
    shift 2
    exec 9>"$out/$stage.lock" && flock 9
    if [ -f "$out/$stage/build.ninja" ]; then
        ninja -C "$out/$stage" build.ninja || return
        grep -q 'POINTS 1' "$out/$stage/src/base/delay_config.h" ||
            meson setup --reconfigure "$out/$stage" -Ddelay_points=true
        return
    fi
    linker=lld # the quicker one; the stage gcc has the one of users
    [ "$stage" != gcc ] || linker=bfd
    CC_LD=$linker CXX_LD=$linker CC=$compiler CXX=$(echo "$compiler" | sed 's/gcc/g++/; s/clang/clang++/') \
        meson setup "$out/$stage" -Dwerror=true -Ddelay_points=true "$@" || {
        rm -rf "${out:?}/$stage"
        return 1
    }
)

# All stages with gcc share one build. No test asks where a variable is at each instruction.
configure_gcc ()
{
    configure gcc gcc -Dprefix="$out/installed" -Dc_args='-fno-var-tracking -fno-var-tracking-assignments'
}

build_gcc ()
{
    configure_gcc && flock "$out/gcc.lock" ninja -C "$out/gcc"
}

# run_tests NAME BUILD OPTION...: in the first phase, build the selected tests, and run those that only compute. In the
# second, run the others. These wait much of the time, so two run for each CPU. Return an error if the build fails.
run_tests ()
{
    label=$1 build=$out/$2 counts=$results/$1.counts jobs=$(nproc)
    shift 2
    [ "$phase" = computing ] || jobs=$((jobs * 2))
    : >"$counts"
    pages=$GLIBC_TUNABLES
    [ "$build" != "$out/gcc" ] || pages= # its tests measure memory
    GLIBC_TUNABLES=$pages timeout --foreground -k 10 4500 python3 tests/run.py "$build" "$label" "$counts" \
        --phase "$phase" --jobs "$jobs" "$@"
    status=$?
    add_counts "$counts" || result failed "$label: the tests crashed, or took over 75 minutes"
    return $status
}

compute_quick ()
{
    try "quick: configure" "$out/quick.log" configure_gcc && run_tests quick gcc --only tests/quick.txt
}

test_quick ()
{
    run_tests quick gcc --only tests/quick.txt --jobs $(($(nproc) * 3))
}

compute_gate ()
{
    try "gate: configure" "$out/gate.log" configure_gcc || return
    # This test downloads headers. In tests/gate.txt, it would cost all tests their own network namespaces.
    echo packages-old-glibc >"$results/glibc.txt"
    run_tests gate gcc --only tests/gate.txt && run_tests gate-glibc gcc --only "$results/glibc.txt"
}

test_gate ()
{
    run_tests gate gcc --only tests/gate.txt --jobs $(($(nproc) * 3))
}

compute_gcc ()
{
    try "gcc: build" "$out/gcc.log" build_gcc || return
    try "gcc: pages of options" "$out/gcc.log" python3 packaging/reference/options.py "$out/gcc" --check
    test_gcc
}

test_gcc ()
{
    run_tests gcc gcc --no-suite cluster --no-suite compat --no-suite packages --no-suite worlds --no-suite matrix \
        --no-suite machines
}

compute_cluster ()
{
    try "cluster: build" "$out/cluster.log" build_gcc && test_cluster
}

test_cluster ()
{
    run_tests cluster gcc --suite cluster --suite worlds
}

compute_compat ()
{
    try "compat: build" "$out/compat.log" build_gcc && test_compat
}

test_compat ()
{
    run_tests compat gcc --suite compat --no-suite excerpts
}

compute_matrix ()
{
    try "matrix: build" "$out/matrix.log" build_gcc
}

test_matrix ()
{
    run_tests matrix gcc --suite matrix
}

compute_packages ()
{
    try "packages: build" "$out/packages.log" build_gcc && test_packages
}

# These tests build packages before they start peers, so they run one at a time.
test_packages ()
{
    run_tests packages gcc --suite packages --jobs 1
}

# The stages asan and fuzz share a build. Without optimisation the compiler takes a third of the time, and sanitizers
# see more. Of debug information, only names of functions and lines are needed.
configure_asan ()
{
    configure asan clang-22 -Db_sanitize=address,undefined -Db_lundef=false -Dfuzz=true -Doptimization=0 -Dc_args=-g1 \
        -Dcpp_args=-g1
}

# run_processes asan|tsan: tests with real processes, which fail if any process has a sanitizer's report.
run_processes ()
{
    run_tests "$1-processes" "$1" --only "tests/sanitizers/$1.txt" --wrapper "$root/tests/sanitizers/watch.py" \
        --jobs "$(nproc)"
}

compute_asan ()
{
    try "asan: configure" "$out/asan.log" configure_asan && test_asan || return
    try "asan: warnings elsewhere" "$out/asan.log" flock "$out/asan.lock" python3 tests/clang_warnings.py "$out/asan"
    return 0
}

# The suite "computing" has only scripts, of which a sanitizer would see nothing.
test_asan ()
{
    run_tests asan asan --suite unit --suite trace --suite sim --suite tune --suite conform --suite alloc \
        --no-suite computing && run_processes asan
}

compute_tsan ()
{
    try "tsan: configure" "$out/tsan.log" configure tsan clang-22 -Db_sanitize=thread -Db_lundef=false \
        -Doptimization=0 -Dc_args=-g1 -Dcpp_args=-g1 && test_tsan
}

test_tsan ()
{
    run_tests tsan tsan --suite stress --jobs "$(nproc)" && run_processes tsan
}

# The system of the guests is made once, and kept.
compute_machines ()
{
    if [ "$(id -u)" != 0 ] || [ "$(uname -m)" != x86_64 ]; then
        result skipped "machines: all tests" "needs root on x86-64"
        return 1
    fi
    log=$out/machines.log
    try "machines: system of the guests" "$log" timeout 1800 python3 tests/machines/image.py "$out/machines" &&
        try "machines: configure" "$log" configure_gcc && test_machines
}

# Each test program runs two or three guests, of which mostly one is busy.
test_machines ()
{
    run_tests machines gcc --suite machines --jobs "$(nproc)"
}

# soak NAME COMMAND...: like try (), but show the output as it appears.
soak ()
{
    name="soak: $1"
    shift
    if GLIBC_TUNABLES='' "$@"; then result passed "$name"; else result failed "$name"; fi
}

compute_soak ()
{
    try "soak: build" "$out/soak.log" build_gcc
}

test_soak ()
{
    half=$(awk -v minutes="${soak_minutes-30}" 'BEGIN { print minutes / 2 }')
    soak matrix pytest-3 --build="$out/gcc" tests/worlds -v -rfEs -o console_output_style=classic --soak="$half"
    soak scenarios sh tests/lib/isolated.sh python3 tests/worlds/worlds.py "$out/gcc" "$half"
}
