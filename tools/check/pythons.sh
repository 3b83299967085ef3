# shellcheck shell=sh disable=SC2154 # tools/check.sh sets the variables
# The stage that runs the tests of the Python package with the oldest and the newest supported Python. Both come from
# conda-forge, and are kept in $out/pythons.

python_oldest=3.9 python_newest=3.15
python_libraries='pytest cloudpickle numpy joblib dask-core'
# conda-forge does not have these for the newest Python yet.
python_science='scipy pandas scikit-learn xarray netcdf4 zarr astropy emcee numba py-xgboost-cpu'

# install_python VERSION PACKAGES
install_python ()
{
    prefix=$out/pythons/$1
    [ "$(cat "$prefix/complete" 2>/dev/null)" != "$2" ] || return 0
    rm -rf "$prefix"
    # shellcheck disable=SC2086 # a list of words
    micromamba create --yes --quiet --override-channels --channel conda-forge --prefix "$prefix" "python=$1" $2 &&
        say "$2" >"$prefix/complete"
}

# run_with_python VERSION LIST
run_with_python ()
{
    export PX_TEST_PYTHON="$out/pythons/$1/bin/python"
    "$PX_TEST_PYTHON" -m compileall -q tools/python
    run_tests "python-$1" gcc --only "$2" --wrapper "$root/tests/lib/other_python.sh"
}

compute_pythons ()
{
    if ! command -v micromamba >/dev/null; then
        result skipped "pythons: all tests" "micromamba is not installed"
        return 1
    fi
    log=$out/pythons.log
    try "pythons: install $python_oldest" "$log" install_python $python_oldest "$python_libraries $python_science" &&
        try "pythons: install $python_newest" "$log" install_python $python_newest "$python_libraries" &&
        try "pythons: configure" "$log" configure_gcc && test_pythons
}

test_pythons ()
{
    { cat tests/pythons.txt && echo cluster-python-science; } >"$results/oldest.txt"
    run_with_python $python_oldest "$results/oldest.txt" && run_with_python $python_newest tests/pythons.txt
}
