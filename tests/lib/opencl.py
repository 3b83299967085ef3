"""Asks the OpenCL loader for a device. A test that asked peerexec would be skipped whenever peerexec is broken."""

import ctypes
import pathlib
import sys

import harness

PLATFORMS_MAX, DEVICE_TYPE_ALL = 16, 0xffffffff
DISABLED = 'built without OpenCL'
VENDORS = {'pocl': pathlib.Path('/etc/OpenCL/vendors/pocl.icd'),
           'oclgrind': pathlib.Path('/usr/lib/oclgrind/liboclgrind-rt-icd.so'),
           'rusticl': pathlib.Path('/etc/OpenCL/vendors/rusticl.icd')}


def count_devices():
    try:
        loader = ctypes.CDLL('libOpenCL.so.1')
    except OSError:
        return 0
    platforms, total = (ctypes.c_void_p * PLATFORMS_MAX)(), 0
    loader.clGetPlatformIDs(PLATFORMS_MAX, platforms, None)
    for platform in filter(None, platforms):
        n = ctypes.c_uint()
        loader.clGetDeviceIDs(ctypes.c_void_p(platform), ctypes.c_uint64(DEVICE_TYPE_ALL), 0, None, ctypes.byref(n))
        total += n.value
    return total


def without_device(what, message):
    """Return the check for a test in which peerexec found no device: a skip, or a failure if the loader finds one."""
    if DISABLED in message:
        return True, f'{what} # SKIP {DISABLED}'
    if int(harness.run(sys.executable, __file__, env=harness.with_devices(), check=True).stdout):
        return False, f'{what}: the OpenCL loader has a device, but peerexec finds none', message
    return True, f'{what} # SKIP the OpenCL loader has no device'


def environment(build, vendor):
    """Return the environment of a pytest test whose only device is the vendor's. tests/run.py empties its cache."""
    if not VENDORS[vendor].exists():
        import pytest  # the script runs without it
        pytest.skip(f'{vendor} is not installed')
    return dict(harness.ENVIRONMENT, OCL_ICD_VENDORS=str(VENDORS[vendor]), XDG_CACHE_HOME=str(build / 'tests/cache'),
                RUSTICL_ENABLE='llvmpipe')


if __name__ == '__main__':
    print(count_devices())
