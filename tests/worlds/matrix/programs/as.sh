#!/bin/sh
# The hosts' assembler. It lets the witness see compilations, whose output is named after the task's number.
for word; do
    [ "${last-}" != -o ] || output=${word##*/}
    last=$word
done
case ${output-} in [0-9]*.out) exec attend "${output%.out}" /usr/bin/as "$@" ;; esac
exec /usr/bin/as "$@"
