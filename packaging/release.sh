#!/bin/sh
# Makes all files of a release from the last commit:
#
#     sh packaging/release.sh [-a x86_64|aarch64]... [DIRECTORY]
#
#     -a MACHINE    make the bundle and the wheel only for this architecture; default: for both
#     DIRECTORY     where the files go; default: build-release. It gets no files unless all of them were made
#
# The files are the Debian packages for this host, a bundle and a wheel for each architecture, the sdist, the source
# archive, and SHA256SUMS. The compilers and objects of the bundles stay in build-bundle for the next run.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
machines=''
while getopts a: option; do
    case $option in
    a) machines="$machines $OPTARG" ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
if [ ! -e "$root/.git" ] || ! changes=$(git -C "$root" status --porcelain) || [ -n "$changes" ]; then
    echo "release.sh: $root is not a git clone, or has uncommitted changes; a release must match a commit" >&2
    exit 2
fi
out=${1:-$root/build-release}
mkdir -p "$out"
version=$(sed -n "s/^  version: '\(.*\)',/\1/p" "$root/meson.build")
files=$(mktemp -d)
trap 'rm -rf "$files"' EXIT
trap 'exit 1' INT TERM

for machine in ${machines:-aarch64 x86_64}; do
    sh "$root/packaging/bundle.sh" -a "$machine"
    cp "$root/build-bundle/peerexec-$version-$machine.tar.gz" \
        "$root/build-bundle/peerexecutor-$version"-*"_$machine.whl" "$files"
done
sh "$root/packaging/build.sh" -v "$version" "$files"
python3 "$root/packaging/python/backend.py" sdist "$files"
git -C "$root" archive --prefix="peerexec-$version/" -o "$files/peerexec-$version.tar.gz" HEAD
sums=$(cd "$files" && sha256sum -- *)
printf '%s\n' "$sums" >"$files/SHA256SUMS"
mv "$files"/* "$out"
printf '%s\n' "$sums"
