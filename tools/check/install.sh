# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# The stages install and parent of tools/check.sh, which use peerexec as another project does.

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

compute_install ()
{
    try "install: build" "$out/install.log" build_gcc
}

test_install ()
{
    log=$out/install.log moved=$out/moved
    rm -rf "$out/installed" "$moved"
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
compute_parent ()
{
    log=$out/parent.log parent=$out/tmp/parent
    try "parent: make" "$log" make_parent "$parent" &&
        try "parent: configure" "$log" env CC=gcc meson setup "$parent/build" "$parent" \
            --force-fallback-for=peerexec -Dpeerexec:werror=true &&
        try "parent: build" "$log" ninja -C "$parent/build" app &&
        try "parent: no delay points by default" "$log" has_no_delay_points "$parent"/build/subprojects/*/src/*.so
}

test_parent ()
{
    try "parent: run" "$out/parent.log" timeout 60 "$out/tmp/parent/build/app"
}
