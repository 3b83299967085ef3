#!/bin/sh
# Runs commands in a new, minimal Debian system, so that no package or cache of this machine can affect them:
#
#     sh tools/minimal-debian.sh 12 'sh tools/quickstart.sh' 'sh tools/check.sh'
#     sh tools/minimal-debian.sh --reuse 12 bash       enter the system of the last call again
#     sh tools/minimal-debian.sh --update 12 bash      the same, with today's sources and the builds of the last call
#
# The system is Debian 12, 13 or testing, with only the required packages and apt. It stays in build-debian-VERSION/
# until the next call. The commands run as root in /root/peerexec, a copy of this repository with its uncommitted
# changes. The first command that fails ends the script with its exit status. The script needs root.
set -eu

top=$(cd "$(dirname "$0")/.." && pwd)
cd "$top"
. tools/install-deps.sh

fail ()
{
    echo "minimal-debian.sh: $*" >&2
    exit 2
}

mode=new
case ${1-} in
--reuse | --update)
    mode=${1#--}
    shift
    ;;
esac
[ $# -ge 2 ] || fail "usage: sh tools/minimal-debian.sh [--reuse|--update] 12|13|testing COMMAND..."
case $1 in
12) suite=bookworm ;;
13) suite=trixie ;;
testing) suite=testing ;;
*) fail "there is no system '$1'; choose 12, 13 or testing" ;;
esac
name="Debian $1" system=$top/build-debian-$1
copy=$system/root/peerexec
shift
[ "$(id -u)" = 0 ] || fail "only root can install another system; run this script with sudo"

make_system ()
{
    rm -rf --one-file-system "$system"
    # The system reaches the mirror in the same way as this machine.
    network=$(apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until Acquire::Check-Date)
    mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io --aptopt="$network" "$suite" "$system" ||
        fail "cannot install $name in $system; the messages above give the cause"
    echo "127.0.0.1 localhost $(uname -n)" >"$system/etc/hosts"
    # Debian has no micromamba, with which GCC 16, CMake, and the tests' older headers and Pythons are installed.
    if micromamba=$(command -v micromamba); then
        cp "$micromamba" "$system/usr/local/bin"
        cp "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "$system/etc/mamba-certificates.crt"
        echo 'ssl_verify: /etc/mamba-certificates.crt' >"$system/root/.mambarc"
    fi
    # It shares this machine's network, so its packages must not start services.
    printf '#!/bin/sh\nexit 101\n' >"$system/usr/sbin/policy-rc.d"
    chmod 755 "$system/usr/sbin/policy-rc.d"
}

# The history is needed to tell new code from old code.
copy_repository ()
{
    git clone --quiet --no-local --no-checkout . "$copy"
    git -C "$copy" reset --quiet
    git ls-files -z --cached --others --exclude-standard |
        tar -c --null --ignore-failed-read --warning=no-failed-read --files-from=- | tar -x --no-same-owner -C "$copy"
}

# Unchanged files keep their times, so that ninja rebuilds only what has changed.
update_repository ()
{
    git -C "$copy" fetch --quiet "$top" HEAD
    git -C "$copy" reset --quiet --hard FETCH_HEAD
    git -C "$copy" clean --quiet --force -d
    git diff-index --patch --binary HEAD | git -C "$copy" apply --allow-empty
    git ls-files -z --others --exclude-standard | tar -c --null --files-from=- |
        tar -x --touch --no-same-owner -C "$copy"
}

# A process in a plain chroot cannot create user namespaces. The PID namespace ends whatever a command leaves running,
# also if this script is killed.
# shellcheck disable=SC2016 # the inner shell expands it
enter='set -e
mount --bind "$1" "$1" && cd "$1"
mount --rbind /dev dev && mount -t tmpfs none dev/shm && mount --rbind /sys sys && mount -t proc proc proc
pivot_root . mnt && umount -l /mnt && cd /root/peerexec
sh -c "$2"
exit'

run_inside ()
{
    env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root ${TERM:+"TERM=$TERM"} \
        ${http_proxy:+"http_proxy=$http_proxy"} \
        setpriv --pdeathsig KILL unshare --mount --pid --kill-child sh -c "$enter" sh "$system" "$1"
}

umask 022
exec 9>"$system.lock"
flock -n 9 || fail "another call is using $system; wait until it has ended"
if [ "$mode" != new ]; then
    [ -d "$copy" ] || fail "$system contains no system yet; leave out --$mode"
    [ "$mode" = reuse ] || update_repository
else
    install_missing system
    git rev-parse --verify HEAD >/dev/null || fail "git cannot read $top (see above); the script needs a clone"
    echo "Installing a minimal $name in $system"
    make_system
    copy_repository
fi
for command in "$@"; do
    began=$(date +%s) status=0
    run_inside "$command" 9>&- || status=$?
    echo "$name: '$command' took $(($(date +%s) - began)) s, and exited with $status" >&2
    [ $status = 0 ] || exit $status
done
