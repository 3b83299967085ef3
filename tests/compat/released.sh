#!/bin/sh
# Build the releases from the history, for the tests beside them:
#
#     sh tests/compat/released.sh DIRECTORY [latest|headers]
#
# DIRECTORY/VERSION/build then has the library, the tools and the modules that they need. It is kept: a second call does
# nothing. With "latest", only the last release of the list below is built. releases.py reads that list, too.
# With "headers", nothing is built, and DIRECTORY/VERSION gets only the release's public headers; meson does that.
# Exit status: 77 without the history (a shallow clone, a tarball).
set -eu

only='' mode=${2-}
case $#:$mode in
1: | 2:headers) ;;
2:latest) only=$(sed -n 's/^build \([0-9][^ ]*\) .*/\1/p' "$0" | tail -n 1) ;;
*)
    echo "usage: sh $0 DIRECTORY [latest|headers]" >&2
    exit 2
    ;;
esac

root=$(cd "$(dirname "$0")/../.." && pwd)
mkdir -p "$1"
directory=$(cd "$1" && pwd)

# build VERSION COMMIT [TARGET...]
build ()
{
    if [ -n "$only" ] && [ "$1" != "$only" ]; then
        return
    fi
    to=$directory/$1 commit=$2
    shift 2
    if [ -e "$to/built" ] && [ "$(cat "$to/built")" = "$commit" ]; then
        return
    fi
    if ! git -C "$root" cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "release ${to##*/} ($commit) is not in the history here" >&2
        exit 77
    fi
    rm -rf "$to"
    if [ "$mode" = headers ]; then
        mkdir -p "$to"
        git -C "$root" archive "$commit" include | tar -x --strip-components=1 -C "$to"
    else
        mkdir -p "$to/source"
        git -C "$root" archive "$commit" | tar -x -C "$to/source"
        # Warnings of later compilers are no matter here; abidiff reads the debug information.
        # Not with gold, which gives a thread-local variable of 0.6.0 a wrong address.
        meson setup "$to/build" "$to/source" --buildtype=debug -Dwerror=false -Dtests=disabled
        ninja -C "$to/build" tools/peerd tools/peer-run tools/px_exec tools/peer-top examples/bogosity.so "$@"
    fi
    echo "$commit" >"$to/built"
}

build 0.1.0 d2300d7fbc45f94329b86233e531598a0cbc3eab
build 0.2.0 e616c4c64ddd1235c7d695f8cd1455bda9bfc1a5
build 0.3.0 72aac0ea9a44465a48478b96cc1bce6c46831663 tools/peer-cc tools/px_dispatch
build 0.4.0 024304c866ee6387a626c35b8222266050dc7d2a tools/peer-cc tools/px_dispatch tools/peer-up tools/peer-jobs
build 0.5.0 ad474e847e8624d13bcf144db6d4335e108ea7ab tools/peer-cc tools/px_dispatch tools/peer-up tools/peer-jobs \
    tools/peer-sh tools/peer-cache
build 0.6.0 58c36b656fcba2c15832939d9e26725a9eaddc07 tools/peer-cc tools/px_dispatch tools/peer-up tools/peer-jobs \
    tools/peer-sh tools/peer-cache tools/peer-tune
