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

# test_python VERSION PACKAGES LIST
test_python ()
{
    try "pythons: install $1" "$out/pythons.log" install_python "$1" "$2" || return
    export PX_TEST_PYTHON="$out/pythons/$1/bin/python"
    run_tests "python-$1" gcc --only "$3" --wrapper "$root/tests/lib/other_python.sh" --jobs $(($(nproc) * 2))
}

stage_pythons ()
{
    if ! command -v micromamba >/dev/null; then
        result skipped "pythons: all tests" "micromamba is not installed"
        return
    fi
    try "pythons: configure" "$out/pythons.log" configure_gcc || return
    { cat tests/pythons.txt && echo cluster-python-science; } >"$results/oldest.txt"
    test_python $python_oldest "$python_libraries $python_science" "$results/oldest.txt"
    test_python $python_newest "$python_libraries" tests/pythons.txt
}
