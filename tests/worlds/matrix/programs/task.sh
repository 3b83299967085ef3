#!/bin/sh
# The matrix's command: task.sh NUMBER INPUT [TABLE]
#
# It prints "NUMBER ANSWER", and changes the files data/NUMBER.*. Like a careful user's script, it has a complete copy
# of its input or of its result at each moment. $USES lists the parts of the user's home that it needs.
set -e
attend "$1"
stem=${2%.in} answer=$1

# add FILE: settings are optional, so a hidden file changes the answer and causes no error.
add ()
{
    [ -e "$1" ] || return 0
    read -r value <"$1"
    answer=$answer-$value
}

case $USES in *settings*) add settings ;; esac
case $USES in *settings*) [ ! -e reference ] || answer=$answer-$(cksum <reference | tr ' ' -) ;; esac
case $USES in *dotfiles*) add "$HOME/.gitconfig" ;; esac
case $USES in *caches*) rmdir "$(mktemp -d "$HOME/.cache/tool/XXXXXX")" ;; esac
add "${3-}"
case $((($1 + SHIFT) % 7)) in
0) gzip -1nf "$2" ;;
1)
    cp "$2" "$stem.bak"
    sed "s/^/$answer /" "$stem.bak" >"$2"
    rm "$stem.bak"
    ;;
2) sed -i "s/1/$answer/" "$2" ;;
3)
    tac "$2" >"$stem.tmp"
    mv "$stem.tmp" "$stem.out"
    ;;
4)
    mkdir -p "$stem.parts"
    split -n 2 "$2" "$stem.parts/"
    ;;
5) cat "$2" >>"$stem.out" ;;
6) cat "$2" "$2" >"$stem.out" ;;
esac
echo "$1" >>data/log
echo "$1 $answer"
