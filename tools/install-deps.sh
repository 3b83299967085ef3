# shellcheck shell=sh
# Sourced by the scripts that build and test: installs the Debian packages that are missing, and only those.
# Sets no options, and defines the lists and this function:
#
#     install_missing build             what is needed to build and run
#     install_missing build package     and to make Debian packages
#     install_missing build test        and to run the quick check
#     install_missing build test gate   and to run the stage gate
#     install_missing build test loops  and to run the tests of parallel loops, also with clang
#     install_missing build test lint   and to run the linters
#     install_missing build test check  and to run every stage of the whole check
#     install_missing machines          what the stage machines needs besides the lists build and test
#     install_missing manual            what is needed to build the manual as HTML
#     install_missing system            what is needed to install a minimal Debian in a directory
#
# packages_installed is then the list of packages that were missing.
#
# The list build also needs GCC 16, and the list check CMake 4.4. Debian 12 and 13 have neither. If the system's are
# older, conda-forge's are installed in /opt, and become the system's defaults.
#
# The names must be valid on Debian 12 and 13, so name no version of GCC or of Python.
# tests/packages/test_dependencies.py resolves them for Debian 13.

# Without dpkg-dev, meson installs into lib64, where Debian's pkg-config and CMake do not search.
packages_build="gcc libc6-dev meson ninja-build pkg-config python3 binutils dpkg-dev
    libzmq3-dev libczmq-dev libprotobuf-c-dev protobuf-c-compiler nettle-dev libsodium-dev libfuse3-dev
    libgnutls28-dev libzstd-dev libjansson-dev libpng-dev libmicrohttpd-dev opencl-c-headers"

packages_package="build-essential debhelper"

packages_system="mmdebstrap debian-archive-keyring git"

packages_manual="mkdocs mkdocs-material"

# The compiler cache, the test frameworks, network namespaces, and what users call peerexec from: C++, make, Python; a
# program that runs as a command.
packages_test="ccache libcriterion-dev python3-pytest iproute2 tzdata strace g++ make python3-cloudpickle python3-venv
    sqlite3"

# A compiler for the Fortran module; a library whose types need a free serialize (); allocators and numerical libraries
# that the items of loops call; a memory checker.
packages_loops="gfortran libeigen3-dev libjemalloc-dev libgoogle-perftools-dev libmimalloc-dev libtbb-dev
    libopenblas0-serial libopenblas0-pthread libopenblas0-openmp libfftw3-dev libgsl-dev valgrind"

# The history and a fast linker; an OpenCL implementation and its loader; ssh; ACLs, and a file system that caches
# attributes; a firewall; plots; users of the Python executor.
packages_gate="git binutils-gold pocl-opencl-icd ocl-icd-libopencl1 openssh-client openssh-server acl
    bindfs nftables gnuplot-nox python3-dask python3-joblib python3-numpy $packages_loops"

packages_lint="git clang-format clang-tidy-22 shellcheck flake8 mypy"

# The file systems that lose power in tests.
packages_disks="e2fsprogs xfsprogs btrfs-progs"

# The emulator, and the client with which tests log in to its guests. tests/machines/image.py has the guests' packages.
packages_machines="$packages_package $packages_system $packages_disks qemu-system-x86 openssh-client"

# clang 22 with its sanitizers and fuzzer; Debian's default clang, as a compiler of users' programs;
# checks of man pages and completion; two more OpenCL drivers; a rival for
# peer-bench; a browser for the dashboard; checks of the packages; another linker, and an editor of ELF files;
# Slurm; programs that run as commands; libraries that use the Python executor; GNU parallel, rsync, curl and jq, for
# the examples of the manual; a locale with a decimal comma.
# python3-full depends on CPython's tests of its executors, whose own package has the version in its name.
packages_check="$packages_gate $packages_lint $packages_manual $packages_package $packages_system
    clang-22 libclang-rt-22-dev llvm-22 clang libclang-rt-dev llvm
    mandoc groff-base zsh oclgrind mesa-opencl-icd chromium lintian lld patchelf slurmctld slurmd slurm-client
    munge golang-go samtools ffmpeg texlive-latex-base default-jdk-headless r-base-core python3-full
    python3-sklearn python3-pandas python3-ipykernel python3-jupyter-client python3-tqdm parallel rsync curl jq locales
    $packages_disks"

# These packages of the lists above start services. They are left out unless the system forbids that, as containers and
# the systems of minimal-debian.sh do. Without them, the tests of ssh and Slurm are skipped.
servers="openssh-server slurmctld slurmd slurm-client munge"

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

# Return whether the system forbids packages to start services, as containers do.
is_container ()
{
    ! { /usr/sbin/policy-rc.d ssh start >/dev/null 2>&1 || [ $? != 101 ]; }
}

# Print the packages once each, without those that would start a service here.
without_servers ()
{
    left_out=$servers
    ! is_container || left_out=
    for package in $1; do
        case " $left_out " in
        *" $package "*) ;;
        *) echo "$package" ;;
        esac
    done | sort -u
}

# as_root COMMAND...
as_root ()
{
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

# can_install WHAT
can_install ()
{
    [ "$(id -u)" = 0 ] || command -v sudo >/dev/null 2>&1 || {
        echo "missing packages: $1; install them as root, or install sudo" >&2
        return 1
    }
}

install_from_debian ()
{
    packages=$(not_installed "$(without_servers "$1")")
    missing=$(without_unavailable "$packages")
    [ -n "$missing" ] || return 0
    can_install "$missing" && as_root apt-get -qq update || return
    packages_installed=$(without_unavailable "$packages") # a fresh system had no index before
    echo "installing: $packages_installed"
    # shellcheck disable=SC2086 # a list of words
    as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install \
        $packages_installed >/dev/null
}

# is_at_least VERSION COMMAND...: whether the first number that the command prints is this version or a later one.
is_at_least ()
{
    dpkg --compare-versions "$(shift && "$@" 2>/dev/null | grep -Eo '[0-9][0-9.]*' | head -n 1)" ge "$1"
}

# install_from_conda ROOT NAME PROGRAMS PACKAGE...: install into ROOT/opt/NAME, unless the caller would then have
# to overwrite one of the programs in ROOT/usr/local/bin.
install_from_conda ()
(
    bin=$1/usr/local/bin prefix=$1/opt/$2 name=$2 programs=$3
    shift 3
    for program in $programs; do
        [ ! -e "$bin/$program" ] || {
            echo "peerexec needs $name or later: put it first in PATH, or remove $bin/$program" >&2
            return 1
        }
    done
    micromamba=$(command -v micromamba) || {
        echo "peerexec needs $name or later: put it first in PATH, or install micromamba, with which this script" \
            "gets it from conda-forge" >&2
        return 1
    }
    if [ "$bin" = /usr/local/bin ] && [ -t 0 ] && ! is_container; then
        printf 'peerexec needs %s. Install it in %s as the default of this system? [y/N] ' "$name" "$prefix" >&2
        read -r answer
        case $answer in
        [yY]*) ;;
        *)
            echo "$name was not installed; docs/reference/building.md has other ways to build" >&2
            return 1
            ;;
        esac
    fi
    can_install "$name" && cache=$(mktemp -d) || return
    trap 'as_root rm -rf "$cache"' EXIT
    echo "installing: $name from conda-forge in $prefix, as the default of that system"
    umask 022
    as_root "$micromamba" create --yes --quiet --root-prefix "$cache" --override-channels --channel conda-forge \
        --prefix "$prefix" "$@" >/dev/null
)

# install_gcc_16 ROOT: make GCC 16 the default of the Debian in this directory; '' = this system. The compiler uses
# Debian's headers and libraries. Its packages come without their dependencies, which would hide those.
install_gcc_16 ()
(
    home=/opt/gcc-16 programs='cc gcc c++ g++ cpp gcov gcc-ar gcc-nm gcc-ranlib' machine=$(uname -m)
    platform=linux-${machine#x86_}
    install_from_conda "$1" gcc-16 "$programs" --no-deps "gcc_impl_$platform=16" "gxx_impl_$platform=16" \
        "libgcc-devel_$platform=16" "libstdcxx-devel_$platform=16" libgcc=16 libstdcxx=16 libgomp=16 libsanitizer=16 \
        "binutils_impl_$platform" "ld_impl_$platform" || return
    umask 022
    # Use GCC's own specs, with Debian's multiarch directories. conda-forge's give every program a run path.
    { cat "$1$home"/lib/gcc/*/*/builtin.specs && printf '*multilib:\n.:../lib:%s-linux-gnu ;\n\n' "$machine"; } |
        as_root tee "$1$home"/lib/gcc/*/*/specs >/dev/null || return
    # A run path would not do: a peer has loaded libstdc++ for ZeroMQ before it loads a C++ module.
    echo "$home/lib" | as_root tee "$1/etc/ld.so.conf.d/00-gcc-16.conf" >/dev/null &&
        as_root /sbin/ldconfig -r "$1/" || return
    for program in $programs; do
        case $program in gcov | gcc-*) sysroot= ;; *) sysroot=' --sysroot=/' ;; esac
        printf '#!/bin/sh\nexec %s "$@"\n' "$home/bin/$machine-conda-linux-gnu-$program$sysroot" |
            as_root tee "$1/usr/local/bin/$program" >/dev/null || return
        as_root chmod 755 "$1/usr/local/bin/$program"
    done
)

install_cmake ()
{
    install_from_conda '' cmake-4.4 'cmake ctest' cmake=4.4 &&
        as_root ln -s /opt/cmake-4.4/bin/cmake /opt/cmake-4.4/bin/ctest /usr/local/bin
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
        gate) packages="$packages $packages_gate" ;;
        loops) packages="$packages $packages_loops clang libclang-rt-dev" ;;
        lint) packages="$packages $packages_lint" ;;
        check) packages="$packages $packages_check" ;;
        machines) packages="$packages $packages_machines" ;;
        system) packages="$packages $packages_system" ;;
        esac
    done
    if ! command -v dpkg-query >/dev/null 2>&1; then
        echo "this system is not Debian: install the equivalents of these packages yourself:$packages" >&2
        return 0
    fi
    install_from_debian "$packages" || return
    for list in "$@"; do
        case $list in
        build) is_at_least 16 cc -dumpversion || install_gcc_16 '' ;;
        check) is_at_least 4.4 cmake --version || install_cmake ;;
        esac || return
    done
}
