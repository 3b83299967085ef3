# shellcheck shell=sh
# Sourced by quickstart.sh, manual.sh and check.sh: installs the Debian packages that are missing, and only those.
# Sets no options, and defines the lists and this function:
#
#     install_missing build             what is needed to build and run
#     install_missing build package     and to make Debian packages
#     install_missing build test        and to run the quick check
#     install_missing build test check  and to run every stage
#     install_missing manual            what is needed to build the manual as HTML
#
# packages_installed is then the list of packages that were missing.
#
# The names must be valid on Debian 12 and 13, so name no version of a compiler or of Python.
# tests/packages/test_dependencies.py resolves them for Debian 13.

# Without dpkg-dev, meson installs into lib64, where Debian's pkg-config and CMake do not search.
packages_build="gcc libc6-dev meson ninja-build pkg-config python3 binutils dpkg-dev
    libzmq3-dev libczmq-dev libprotobuf-c-dev protobuf-c-compiler nettle-dev libsodium-dev libfuse3-dev
    libgnutls28-dev libzstd-dev libjansson-dev libpng-dev libmicrohttpd-dev opencl-c-headers"

packages_package="build-essential debhelper"

packages_manual="mkdocs mkdocs-material"

# The compiler cache, the test framework, network namespaces, plots, and what users call peerexec from: C++, make,
# Python; a library whose types need a free serialize ().
packages_test="ccache libcriterion-dev iproute2 tzdata gnuplot-nox g++ make python3-cloudpickle python3-venv strace
    python3-pytest libeigen3-dev"

# clang with its sanitizers and fuzzer; linters; checks of man pages, completion and the binary interface; two
# OpenCL implementations and their loader; a rival for peer-bench; a browser for the dashboard; a fresh Debian for the
# packages; other linkers, and an editor of ELF files; programs that run in a virtual root; libraries that use the
# Python executor; GNU parallel, rsync, curl and jq, for the examples of the manual; ACLs, and a file system that caches
# attributes; a compiler for the Fortran module.
packages_check="clang libclang-rt-dev llvm clang-format cppcheck shellcheck flake8 mypy mandoc groff-base zsh
    abigail-tools pocl-opencl-icd oclgrind ocl-icd-libopencl1 libtbb-dev chromium $packages_package lintian
    mmdebstrap openssh-client nftables lld patchelf cmake git sqlite3 samtools python3-joblib python3-dask
    python3-numpy parallel rsync curl jq acl bindfs clang-tidy binutils-gold gfortran"

# These packages start services, so only CI installs them. Without them, the tests of ssh and Slurm are skipped.
packages_servers="openssh-server slurmctld slurmd slurm-client munge"

# These packages serve one test each, so only CI installs them: CPython's tests of its executors, libraries that use the
# Python executor, programs that run as commands, and a locale with a decimal comma.
# python3-full depends on CPython's tests, whose own package has the version in its name.
packages_extra="python3-full python3-sklearn python3-pandas ffmpeg texlive-latex-base default-jdk-headless
    r-base-core locales python3-ipykernel python3-jupyter-client python3-tqdm"

# These packages of the lists above are left out where apt does not offer them. Debian 13 has no Oclgrind.
packages_optional="oclgrind"

# Print the packages that are neither installed nor provided by an installed package.
not_installed ()
{
    present=$(dpkg-query -W -f '${db:Status-Status} ${Package} ${Provides}\n' |
        sed -n 's/^installed//p' | tr ',\n' '  ')
    for package in $1; do
        case $present in
        *" $package "*) ;;
        *) echo "$package" ;;
        esac
    done
}

# Print the packages, without the optional ones that apt does not offer.
without_unavailable ()
{
    for package in $1; do
        case " $packages_optional " in
        *" $package "*) apt-cache show "$package" 2>/dev/null | grep -q '^Filename:' || continue ;;
        esac
        echo "$package"
    done | xargs
}

install_missing ()
{
    packages='' packages_installed=''
    for list in "$@"; do
        case $list in
        build) packages="$packages $packages_build" ;;
        package) packages="$packages $packages_package" ;;
        test) packages="$packages $packages_test" ;;
        manual) packages="$packages $packages_manual" ;;
        check) packages="$packages $packages_check $packages_manual" ;;
        extra) packages="$packages $packages_extra" ;;
        servers) packages="$packages $packages_servers" ;;
        esac
    done
    if ! command -v dpkg-query >/dev/null 2>&1; then
        echo "this system is not Debian: install the equivalents of these packages yourself:$packages" >&2
        return 0
    fi
    packages=$(not_installed "$packages")
    missing=$(without_unavailable "$packages")
    [ -n "$missing" ] || return 0
    as_root=
    if [ "$(id -u)" != 0 ]; then
        if ! command -v sudo >/dev/null 2>&1; then
            echo "missing packages: $missing; install them as root, or install sudo" >&2
            return 1
        fi
        as_root=sudo
    fi
    $as_root apt-get -qq update || return
    packages_installed=$(without_unavailable "$packages") # a fresh system had no index before
    echo "installing: $packages_installed"
    # shellcheck disable=SC2086 # a list of words
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install \
        $packages_installed >/dev/null
}
