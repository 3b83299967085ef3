"""Keep Dask, Ray and TaskVine from addressing any host outside the benchmark's network namespaces.

Call isolate () before one of them is imported or started. Whoever starts a rival also switches its dashboard off."""

import atexit
import functools
import importlib
import os
import pathlib
import shutil
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / 'tests/lib'))
import harness  # noqa: E402


@functools.cache
def isolate() -> None:
    """Change this process and the environment of all that it starts later."""
    tables = ''.join(harness.run('ip', family, 'route', check=True).stdout for family in ('-4', '-6'))
    routes = [line for line in tables.splitlines() if line.split()[0] not in ('10.9.0.0/24', 'fe80::/64', '::1')]
    if routes or harness.INSIDE not in os.environ:
        sys.exit(f'other tools run only in a network namespace of the benchmark, without a route out; found {routes}')
    home = pathlib.Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, home, ignore_errors=True)
    # Without this file in its home, Ray queries the metadata services of clouds, even with usage statistics off.
    (home / 'ray_bootstrap_config.yaml').write_text('max_workers: 1\n')
    if os.path.exists('/etc/resolv.conf'):  # the rivals look up the names of their addresses
        (home / 'resolv.conf').write_text('nameserver 127.0.0.1\n')
        harness.call_libc('unshare', harness.CLONE_NEWNS)
        harness.run('mount', '--make-rprivate', '/', check=True)
        harness.run('mount', '--bind', home / 'resolv.conf', '/etc/resolv.conf', check=True)
    for environment in os.environ, harness.ENVIRONMENT:
        environment.update(HOME=str(home), PYTHONPATH=f'{HERE / "rival_site"}{os.pathsep}{HERE}',
                           RAY_USAGE_STATS_ENABLED='0', CATALOG_HOST='127.0.0.1')
    importlib.import_module('rival_site.sitecustomize')
