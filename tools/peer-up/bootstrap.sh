# shellcheck shell=sh disable=SC2154,SC3067
# The script that peer-up sends to the shell of a host, after $mark, $build and $same_path. A shell reads ahead, so
# all of this is one command, and peer-up sends further input only when it is asked for:
#
#     need MACHINE      answered by the digest and the size of the archive
#     lacks ID          the directory with this id does not contain it; answered when no other host is uploading to it
#     send              answered by the archive
{
    umask 022
    for program in "$same_path" "$(command -v peer-up)"; do
        [ "$("$program" --print-build 2>/dev/null </dev/null)" != "$build" ] || exec "$program" --remote
    done

    say ()
    {
        printf '\n%s%s\n' "$mark" "$*"
    }

    # Return whether only this user decides what the cache directory contains.
    is_own ()
    {
        [ -O "$cache" ] && [ -O "$cache/bundles" ]
    }

    # Print the checksums of the programs and libraries in the directory $1, with the first tool that the host has.
    list_sums ()
    (
        cd "$1" || exit
        LC_ALL=C
        set --
        for file in bin/peer-up libexec/*/* lib/* lib/*/* host-lib/*; do
            [ ! -f "$file" ] || set -- "$@" "$file"
        done
        cksum "$@" || md5sum "$@" || wc -c "$@"
    ) 2>/dev/null </dev/null

    # An upload is verified at each login and never synced, because an old `sync` waits for all disks of the host.
    is_whole ()
    {
        [ -x "$at/bin/peer-up" ] && [ -s "$at/sums" ] && [ "$(list_sums "$at")" = "$(cat "$at/sums")" ]
    } 2>/dev/null

    # Become the peer if the directory contains the archive. library_forget () hides host-lib from tasks.
    run ()
    {
        at=$cache/bundles/$digest
        is_own && is_whole || return
        touch "$at" 2>/dev/null
        if [ -d "$at/host-lib" ]; then
            export PEEREXEC_HOST_LIB="$at/host-lib" LD_LIBRARY_PATH="$at/host-lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
        fi
        export PEEREXEC_BUNDLE_CACHE="$cache/bundles"
        exec "$at/bin/peer-up" --remote
    }

    # Create a directory from which programs can run. This also makes an NFS client forget that a name was missing.
    make_new ()
    {
        new=$(mktemp -d "$cache/bundles/new.XXXXXX") || return
        echo '#!/bin/sh' >"$new/probe" && chmod +x "$new/probe" && "$new/probe" </dev/null && rm "$new/probe" && return
        rm -rf "$new"
        return 1
    }

    # The whole archive is read even if the disk fills up, so that another directory can be tried.
    receive ()
    {
        say send
        head -c "$size" | { tar -C "$new" --strip-components=1 -xozf - || { cat >/dev/null; false; }; } || return
        # Libraries of an ordinary installation are found by LD_LIBRARY_PATH, and must not hide those of the host.
        known=$(/sbin/ldconfig -p 2>/dev/null | grep -v libpeerexec)
        for library in "$new"/host-lib/*; do
            case $known in *"/${library##*/}"*) rm -f "$library" ;; esac
        done
        list_sums "$new" >"$new/sums" || return
        # Another run that shares this directory may have been faster, and an upload without sums may be in use.
        is_whole || { cp "$new/sums" "$at/sums" 2>/dev/null && is_whole; } ||
            { rm -rf "$at"; mv -T "$new" "$at" 2>/dev/null; }
        # Without this estimate, the peer measures the cache again, and evicts old entries.
        rm -f "$cache/.usage"
    }

    upload ()
    {
        { mkdir -p "$cache/bundles" && is_own; } 2>/dev/null || return
        make_new 2>/dev/null || return
        rmdir "$new"
        ln -s "${new##*.}$$" "$cache/bundles/id" 2>/dev/null
        say lacks "$(readlink "$cache/bundles/id" || echo "${new##*.}")"
        read -r _ || exit
        make_new 2>/dev/null || return
        is_whole || receive
        rm -rf "$new"
        run
    }

    say need "$(uname -m)"
    read -r digest size || exit
    own=peerexec-$(id -u)
    # The order of src/store/locator.c.
    set -- ${CACHE_DIRECTORY:+"$CACHE_DIRECTORY"} "${XDG_CACHE_HOME:-$HOME/.cache}/peerexec" ${TMPDIR:+"$TMPDIR/$own"} \
        "/tmp/$own" "/var/tmp/$own" "/dev/shm/$own"
    for cache; do run; done
    for cache; do at=$cache/bundles/$digest; upload; done
    echo "it has no writable directory with free space from which programs can run:" \
        "set TMPDIR there, or install peerexec" >&2
    exit 1
}
