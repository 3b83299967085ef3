# shellcheck shell=sh
# Sourced by quickstart.sh and check.sh: installs the Debian packages that are missing, and only those.
# Sets no options and defines three lists and one function:
#
#     install_missing build          what is needed to build and run
#     install_missing build package  and to make Debian packages
#     install_missing build check    and to check

packages_build="gcc libc6-dev meson ninja-build pkg-config python3 binutils
    libzmq3-dev libczmq-dev libprotobuf-c-dev protobuf-c-compiler nettle-dev libgnutls28-dev libjansson-dev libpng-dev
    libmicrohttpd-dev opencl-c-headers"

packages_package="build-essential debhelper dpkg-dev"

# A cache for compilers; the other compiler, its formatter, sanitizers, fuzzer and symbolizer; C++ callers, tests;
# static analysis of C, shell, Python and man pages; a shell that completes options; comparison of binary interfaces;
# plots of figures; an OpenCL device made of the CPU, and the loader that finds it; a runtime that peer-bench
# compares with; a browser for the page of peerd. Packages are linted, and installed on a fresh Debian. Functions of a
# Python session need cloudpickle. Programs are also linked with lld and edited with patchelf, and Oclgrind is a second
# OpenCL implementation.
packages_check="ccache g++ clang clang-format libclang-rt-14-dev llvm libcriterion-dev cppcheck shellcheck flake8 mypy
    mandoc groff-base zsh abigail-tools gnuplot-nox pocl-opencl-icd ocl-icd-libopencl1 libtbb-dev chromium
    $packages_package lintian mmdebstrap openssh-client nftables make python3-cloudpickle python3-venv
    lld patchelf oclgrind"

install_missing ()
{
    packages=
    for list in "$@"; do
        case $list in
        build) packages="$packages $packages_build" ;;
        package) packages="$packages $packages_package" ;;
        check) packages="$packages $packages_check" ;;
        esac
    done
    if ! command -v dpkg-query >/dev/null 2>&1; then
        echo "this is not a Debian: the packages that are needed have to be there:$packages" >&2
        return 0
    fi
    set --
    for package in $packages; do
        case "$(dpkg-query -W -f '${Status}' "$package" 2>/dev/null)" in
        *" ok installed") ;;
        *) set -- "$@" "$package" ;;
        esac
    done
    [ $# -gt 0 ] || return 0
    as_root=
    if [ "$(id -u)" != 0 ]; then
        if ! command -v sudo >/dev/null 2>&1; then
            echo "missing packages: $*; install them as root, or install sudo" >&2
            return 1
        fi
        as_root=sudo
    fi
    echo "installing: $*"
    $as_root apt-get -qq update &&
        $as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install \
            "$@" >/dev/null
}
