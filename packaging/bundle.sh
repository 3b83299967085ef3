#!/bin/sh
# Builds the relocatable bundle, and the Python wheel that contains it:
#
#     sh packaging/bundle.sh [-a x86_64|aarch64] [DIRECTORY]
#
# The compiler and the libraries come from conda-forge, through micromamba, and are made for glibc 2.28. The results go
# into DIRECTORY (default: build-bundle), which also keeps the compiler and the objects for the next run.
set -eu

root=$(cd "$(dirname "$0")/.." && pwd)
machine=$(uname -m)
while getopts a: option; do
    case $option in
    a) machine=$OPTARG ;;
    *) exit 2 ;;
    esac
done
shift $((OPTIND - 1))
case $machine in
x86_64) platform=linux-64 ;;
aarch64) platform=linux-aarch64 ;;
*)
    echo "bundle.sh: there is no bundle for '$machine'; choose x86_64 or aarch64" >&2
    exit 2
    ;;
esac
for program in micromamba meson ninja patchelf pkg-config protoc-c; do
    command -v $program >/dev/null || {
        echo "bundle.sh: $program is not in PATH; docs/guides/install.md lists what the bundle needs" >&2
        exit 2
    }
done
mkdir -p "${1:-$root/build-bundle}"
out=$(cd "${1:-$root/build-bundle}" && pwd)
work=$out/$machine
name=peerexec-$(sed -n "s/^  version: '\(.*\)',/\1/p" "$root/meson.build")-$machine
tree=$work/$name libraries=$work/libraries tool=$work/compiler/bin/$machine-conda-linux-gnu

# install DIRECTORY PACKAGE...
install ()
{
    [ -e "$1/complete" ] && return
    rm -rf "$1"
    CONDA_OVERRIDE_GLIBC=2.28 micromamba create --yes --override-channels --channel conda-forge --prefix "$@" >/dev/null
    touch "$1/complete"
}

install "$work/compiler" "gcc_impl_$platform=16" "sysroot_$platform=2.28"
# Later builds of ZeroMQ need Kerberos, and a newer libstdc++ than old hosts have.
install "$libraries" --platform $platform zeromq=4.3.4 gnutls nettle jansson protobuf-c libsodium libfuse3 \
    zstd libmicrohttpd opencl-headers

# The bundle has no C++. Without an entry, meson would take this host's compiler, also for another architecture.
cat >"$work/cross.ini" <<EOF
[binaries]
c = '$tool-gcc'
cpp = 'false'
ar = '$tool-ar'
strip = '$tool-strip'
pkgconfig = 'pkg-config'
[properties]
pkg_config_libdir = ['$libraries/lib/pkgconfig', '$libraries/share/pkgconfig']
[built-in options]
c_args = ['-isystem$libraries/include', '-ffile-prefix-map=$root=.']
c_link_args = ['-Wl,-rpath-link,$libraries/lib', '-Wl,--allow-shlib-undefined']
[host_machine]
system = 'linux'
cpu_family = '$machine'
cpu = '$machine'
endian = 'little'
EOF
[ -e "$work/build/build.ninja" ] ||
    meson setup "$work/build" "$root" --cross-file "$work/cross.ini" --prefix=/bundle --libdir=lib -Doptimization=2 \
        -Ddebug=false -Dtests=disabled -Dexamples=false -Dbeacon=disabled
rm -rf "$tree" "$work/bundle"
ninja -C "$work/build"
meson install -C "$work/build" --no-rebuild --quiet --strip --destdir "$work"
mv "$work/bundle" "$tree"
rm "$tree/lib/libpeerexec.a"
sed -i '/\.private:/d' "$tree/lib/pkgconfig/peerexec.pc"
python3 "$root/packaging/relocate.py" "$tree" "$libraries" "$tool-strip"
cp "$root/LICENSE" "$tree/share/licenses/peerexec"
echo "$name" >"$tree/bundle"

tar -C "$work" --sort=name --owner=0 --group=0 --numeric-owner -czf "$out/$name.tar.gz" "$name"
python3 "$root/packaging/python/backend.py" wheel "$out" "$tree"
echo "$out/$name.tar.gz"
