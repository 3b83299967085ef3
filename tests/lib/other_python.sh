#!/bin/sh
# Runs a test of meson with the Python that PX_TEST_PYTHON names:
#
#     other_python.sh PYTHON SCRIPT ARGUMENT...
#     other_python.sh pytest.sh ARGUMENT...
case $1 in
*/pytest.sh)
    shift
    PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 exec "$PX_TEST_PYTHON" -m pytest --tap --build="$PWD" -m 'not twin' "$@"
    ;;
esac
shift
exec "$PX_TEST_PYTHON" "$@"
