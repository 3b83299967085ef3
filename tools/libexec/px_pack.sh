#!/bin/sh
# Finds or makes the archive that peer-up sends to a host without peerexec, and prints its digest and its path:
#
#     px_pack MACHINE VERSION PEER_UP CACHE
#
# An archive of packaging/bundle.sh comes first. Without one, this installation is packed with the libraries that it
# loads. That works on hosts with the same CPU, and with a glibc at least as new as the one that it was built for.
set -eu

machine=$1 name=peerexec-$2-$1.tar.gz program=$3 cache=$4
libexec=$(dirname "$0") prefix=$(dirname "$(dirname "$3")")
bundles=${XDG_DATA_HOME:-${HOME-}/.local/share}/peerexec/bundles

digest_of ()
{
    sha256sum <"$1" | cut -c 1-32
}

found ()
{
    printf '%s %s\n' "$digest" "$archive"
    exit
}

# Testing an archive takes longer than a login, so an empty file records the digest of one that has passed.
for directory in "${PEEREXEC_BUNDLES:-$bundles}" "$prefix/share/peerexec/bundles"; do
    archive=$directory/$name
    [ -e "$archive" ] || continue
    digest=$(digest_of "$archive")
    if [ ! -e "$cache/$digest.tested" ] && ! gzip -t <"$archive" 2>/dev/null; then
        echo "$archive is damaged or unreadable: copy it there again, or remove it" >&2
        exit 1
    fi
    [ -z "$cache" ] || touch "$cache/$digest.tested" 2>/dev/null || true
    found
done
if [ "$machine" != "$(uname -m)" ]; then
    echo "its CPU needs another bundle: put $name into ${PEEREXEC_BUNDLES:-$bundles}" >&2
    exit 1
fi

# px_command.so loads libfuse3 at run time, by one of the names that it contains. With a name in LD_PRELOAD, ldd prints
# the file that the dynamic linker chooses, and the libraries that this file needs.
find_fuse ()
{
    grep -ao 'libfuse3\.so\.[0-9][0-9]*' "$libexec/px_command.so" | sort -u | while read -r soname; do
        LD_PRELOAD=$soname ldd "$libexec/px_command.so" 2>/dev/null
    done
}

# Print each file, and after it the directory that it gets in the archive.
list ()
{
    printf '%s\nbin\n' "$program"
    for helper in px_exec px_device px_program.so px_command.so; do
        printf '%s\nlibexec/peerexec\n' "$libexec/$helper"
    done
    if [ -e "$prefix/bundle" ]; then
        printf '%s\nlib\n' "$prefix/lib/libpeerexec.so.0" "$prefix"/lib/libpx-* "$prefix/lib/runtime"
        return
    fi
    # glibc is the host's.
    { ldd "$program" "$libexec/px_command.so" && find_fuse; } |
        sed -n 's/ (0x.*//; s/.* => \(\/.*\)/\1/p' | grep -Ev '/lib(c|m|dl|rt|pthread|resolv)\.so' |
        sort -u | sed 's/$/\nhost-lib/'
}

# Print the status of each file in the format $1.
describe ()
{
    printf '%s\n' "$files" | sed -n 'p;n' | tr '\n' '\0' | xargs -0 stat -L -c "$1"
}

files=$(list)
key=$(describe '%n %s %y %z' | sha256sum | cut -c 1-16)
if [ -z "$cache" ]; then
    echo "this host has no writable directory for the archive: set CACHE_DIRECTORY or TMPDIR" >&2
    exit 1
fi

# The name of an archive is the key and the first half of its digest, so a damaged one does not match its name.
name_archive ()
{
    printf '%s/%s%.16s.tar.gz' "$cache" "$key" "$digest"
}

for archive in "$cache/$key"*.tar.gz; do
    touch -c "$archive" 2>/dev/null || true # the time of its last use
    [ -e "$archive" ] || continue
    digest=$(digest_of "$archive")
    [ "$archive" != "$(name_archive)" ] || found
done

stage=$(mktemp -d "$cache/new.XXXXXX")
trap 'rm -rf "$stage"' EXIT
printf '%s\n' "$files" | while IFS= read -r file && read -r directory; do
    mkdir -p "$stage/peerexec/$directory"
    ln -sf "$file" "$stage/peerexec/$directory"
done
# The same files give the same digest, so hosts keep their copy when the archive is made again.
# tar also exits with 1 if a file has only got a new hard link, for example from a backup program.
before=$(describe '%i %s %y')
tar -C "$stage" -I 'gzip -1n' --sort=name --mtime=@1000000000 -chf "$stage/archive" peerexec 2>"$stage/errors" ||
    { [ $? = 1 ] && [ "$(describe '%i %s %y')" = "$before" ]; } || { cat "$stage/errors" >&2 && exit 1; }
digest=$(digest_of "$stage/archive")
archive=$(name_archive)
mv -f "$stage/archive" "$archive"
found
