# shellcheck shell=sh disable=SC2154,SC3067
# The script that peer-up sends to the shell of a host, after $mark, $build and $same_path. A shell reads ahead, so
# all of this is one command, and peer-up sends further input only when it is asked for.
{
    umask 022
    for program in "$same_path" "$(command -v peer-up)"; do
        [ "$("$program" --print-build 2>/dev/null </dev/null)" != "$build" ] || exec "$program" --remote
    done

    # A directory of this user from which programs can run.
    bundles=
    for cache in "${XDG_CACHE_HOME:-$HOME/.cache}/peerexec" "${TMPDIR:-/tmp}/peerexec-$(id -u)" \
        "/var/tmp/peerexec-$(id -u)" "/dev/shm/peerexec-$(id -u)"; do
        probe=$cache/bundles/probe
        if mkdir -p "$cache/bundles" && [ -O "$cache" ] && [ -O "$cache/bundles" ] && touch "$probe" &&
            chmod +x "$probe" && [ -x "$probe" ]; then
            bundles=$cache/bundles
            break
        fi
    done 2>/dev/null
    if [ -z "$bundles" ]; then
        echo "it has no writable directory from which programs can run: set TMPDIR there, or install peerexec" >&2
        exit 1
    fi

    printf '\n%sneed %s\n' "$mark" "$(uname -m)"
    read -r digest size || exit
    at=$bundles/$digest
    if [ ! -x "$at/bin/peer-up" ]; then
        find "$bundles" -mindepth 1 -maxdepth 1 -mtime +30 -exec rm -rf {} + 2>/dev/null
        new=$(mktemp -d "$bundles/new.XXXXXX") || exit
        printf '\n%ssend\n' "$mark"
        if head -c "$size" | tar -C "$new" --strip-components=1 -xozf -; then
            # Libraries of an ordinary installation are found by LD_LIBRARY_PATH, and must not hide those of the host.
            known=$(/sbin/ldconfig -p 2>/dev/null | grep -v libpeerexec)
            for library in "$new"/host-lib/*; do
                case $known in *"/${library##*/}"*) rm -f "$library" ;; esac
            done
            # Another host that shares this directory may have been faster.
            [ -x "$at/bin/peer-up" ] || { rm -rf "$at"; mv -T "$new" "$at" 2>/dev/null; }
        fi
        rm -rf "$new"
        [ -x "$at/bin/peer-up" ] || exit
    fi
    touch "$at"
    [ ! -d "$at/host-lib" ] || export LD_LIBRARY_PATH="$at/host-lib${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"
    exec "$at/bin/peer-up" --remote
}
