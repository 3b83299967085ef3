"""Point the route probes of Dask and Ray at a host of the benchmark's own network.

Both find their own address by connecting a UDP socket to a public DNS server, Ray even if it is given an address.
rival_isolation.py loads this file into the client, and puts its directory on PYTHONPATH, from which every Python
process of the rivals loads it. A module is changed as soon as it is imported, before another module can use it. If a
version lacks one of the functions, the import fails."""

import importlib.machinery
import inspect
import sys
from typing import Any

TARGET = '10.9.0.40'


def redirect_dask(module: Any) -> None:
    for function, host in (module.get_ip, TARGET), (module.get_ipv6, f'::ffff:{TARGET}'):
        inspect.unwrap(function).__defaults__ = host, 80


def redirect_ray(module: Any) -> None:
    probe = module.node_ip_address_from_perspective
    module.node_ip_address_from_perspective = lambda address=None: probe(address or f'{TARGET}:53')


REDIRECTS = {'distributed.utils': redirect_dask, 'ray._common.network_utils': redirect_ray,
             'ray._private.services': redirect_ray}


class Finder:
    @staticmethod
    def find_spec(name: str, path: Any = None, target: Any = None) -> Any:
        spec: Any = importlib.machinery.PathFinder.find_spec(name, path) if name in REDIRECTS else None
        if spec:
            execute = spec.loader.exec_module

            def execute_and_redirect(module: Any) -> None:
                execute(module)
                REDIRECTS[name](module)

            spec.loader.exec_module = execute_and_redirect
        return spec


if early := [name for name in REDIRECTS if name in sys.modules]:
    raise RuntimeError(f'{early[0]} was imported before its route probe could be redirected')
sys.meta_path.insert(0, Finder)
