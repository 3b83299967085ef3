#!/bin/sh
# Runs a test with a loopback interface of its own, if the user may create a network namespace:
#
#     isolated.sh COMMAND...
#
# Peers keep calling the port of a peer that was killed. If a peer of another test got that port, two clusters without
# a key would merge.
#
# If PX_TEST_HOMES names a directory, the test gets a new home directory in it.
[ -z "${PX_TEST_HOMES-}" ] || HOME=$(mktemp -d "$PX_TEST_HOMES/XXXXXX") || exit
unset PX_TEST_HOMES
unshare -n ip link set lo up 2>/dev/null || exec "$@"
exec unshare -n sh -c 'ip link set lo up && exec "$@"' sh "$@"
