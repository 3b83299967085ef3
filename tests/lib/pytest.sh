#!/bin/sh
# Runs pytest for meson, which starts tests in the build directory. Debian's pytest-3 comes first: the python3 on PATH
# may be one without pytest.
for pytest in pytest-3 pytest; do
    if command -v $pytest >/dev/null; then
        PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 exec $pytest --tap --build="$PWD" "$@"
    fi
done
echo '1..0 # SKIP not installed: pytest'
