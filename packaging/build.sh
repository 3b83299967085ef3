#!/bin/sh
# Makes the Debian packages libpeerexec0, libpeerexec-dev, peerexec and python3-peerexecutor:
#
#     sh packaging/build.sh [-b BUILD] [-v VERSION] [DIRECTORY]
#
#     -b BUILD      a build directory of this source: what it has compiled is taken and not compiled again. It stays as
#                   it is. The packages then have its compiler options, and none with debug information beside them
#     -v VERSION    default: the release and the number of commits, such as 0.8.0+1100
#     DIRECTORY     where the packages go; default: build-packages
#
# The source has no debian/ at its top: the packages are made in a temporary folder that has links to the source.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
build='' version=''
while getopts b:v: option; do
    case $option in
    b) build=$(cd "$OPTARG" && pwd) ;;
    v) version=$OPTARG ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
out=${1:-$root/build-packages}

cd "$root"
. tools/install-deps.sh
install_missing build package
if [ -z "$version" ]; then
    version=$(sed -n "s/^  version: '\(.*\)',/\1/p" meson.build)
    commits=$(git rev-list --count HEAD 2>/dev/null) && version=$version+$commits
fi
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
trap 'exit 1' INT TERM
tree=$temporary/peerexec
mkdir "$tree"
for name in * .git; do
    case $name in
    build* | debian) continue ;;
    esac
    if [ -d "$name" ]; then
        ln -s "$root/$name" "$tree"
    elif [ -f "$name" ]; then
        cp "$name" "$tree"
    fi
done
cp -R packaging/debian "$tree/debian"
cp packaging/systemd/peerd.service "$tree/debian/peerexec.peerd.service"
{
    printf 'peerexec (%s) unstable; urgency=medium\n\n  * Build of the source as it is.\n\n' "$version"
    printf ' -- %s  %s\n\n' "$(sed -n 's/^Maintainer: //p' packaging/debian/control)" \
        "$(git log -1 --format=%aD 2>/dev/null || date -R)"
    cat packaging/debian/changelog
} >"$tree/debian/changelog"

if [ -n "$build" ]; then
    # The copy is as deep below the source as the original: commands name files from there, and stay the same.
    BUILD=${build#"$root"/}
    case $BUILD in
    /*) echo "build.sh: $build is not below $root" >&2 && exit 2 ;;
    esac
    mkdir -p "$tree/$BUILD"
    # This format has exact times, from which ninja sees what is there.
    tar -C "$build" --format=posix --exclude=./tests -cf - . | tar -C "$tree/$BUILD" -xf -
    export BUILD DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS-} noautodbgsym"
fi
(cd "$tree" && dpkg-buildpackage --build=binary --no-sign --no-pre-clean)
mkdir -p "$out"
mv "$temporary"/*.deb "$temporary"/*.changes "$temporary"/*.buildinfo "$out"
ls "$out"
