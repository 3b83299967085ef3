"""Options for single calls and for functions."""

import functools
import math
import re
from typing import Any, Callable, NamedTuple, Optional, TypeVar, Union, cast

from .protocol import HAS_CALL, HAS_PRIORITY, LOCAL, ONCE, REQUEST_HEAD

F = TypeVar('F', bound=Callable[..., Any])
ATTRIBUTE = '_peerexecutor_options'
UNITS = {'k': 10**3, 'm': 10**6, 'g': 10**9, 't': 10**12, 'K': 1 << 10, 'M': 1 << 20, 'G': 1 << 30, 'T': 1 << 40}


class Options(NamedTuple):
    cpus: int = 1
    memory: Union[int, str, None] = None
    gpu: bool = False
    need: Optional[str] = None
    once: bool = False
    retries: int = 0
    timeout: Optional[float] = None
    memoize: Union[bool, str] = False
    priority: Optional[int] = None

    def memory_bytes(self) -> int:
        size = str(self.memory or 0)
        return int(min(float(size[:-1]) * UNITS[size[-1]] if size[-1] in UNITS else int(size), 1 << 60))

    def encode(self, is_local: bool) -> bytes:
        """Return the beginning of a request. `peer-run` refuses a constraint that is invalid or too long."""
        need = (self.need or '').encode(errors='replace')[:0xffff]
        flags = HAS_CALL | ONCE * bool(self.once) | LOCAL * is_local | HAS_PRIORITY * (self.priority is not None)
        return REQUEST_HEAD.pack(self.cpus * (self.cpus > 1), bool(self.gpu), self.memory_bytes(), self.priority or 0,
                                 flags, len(need)) + need


DEFAULTS = Options()
SYNONYMS = {**dict.fromkeys(['n_jobs', 'jobs', 'processes', 'workers', 'n_workers', 'num_workers'], 'max_workers'),
            **dict.fromkeys(['host', 'hosts', 'nodes', 'sshlogin'], 'ssh'), 'env': 'environment', 'address': 'cluster'}
RULES: dict[str, tuple[Callable[[Any], object], str]] = {
    'cpus': (lambda n: type(n) is int and 1 <= n <= 1024, 'a whole number from 1 to 1024'),
    'memory': (lambda size: size is None or re.fullmatch(r'[1-9]\d*|\d+(\.\d+)?[kKmMgGtT]', str(size)),
               "a number of bytes, or a size such as '4G'"),
    'gpu': (lambda flag: flag in (False, True), 'True or False'),
    'need': (lambda text: text is None or isinstance(text, str), "a constraint such as 'gpu=a100'"),
    'once': (lambda flag: flag in (False, True), 'True or False'),
    'retries': (lambda n: type(n) is int and n >= 0, 'a whole number, 0 or more'),
    'timeout': (lambda seconds: seconds is None or isinstance(seconds, (int, float)) and 0 < seconds < math.inf,
                'a positive number of seconds, or None'),
    'memoize': (lambda key: isinstance(key, (bool, str)), "True, False, or the function's version as a string"),
    'priority': (lambda n: n is None or type(n) is int and abs(n) <= 1000, 'a whole number from -1000 to 1000'),
}


def check(given: dict[str, Any]) -> dict[str, Any]:
    for name, value in given.items():
        if name not in RULES:
            raise TypeError(f'there is no option {name!r}: choose from {", ".join(RULES)}')
        if not RULES[name][0](value):
            raise ValueError(f'{name} must be {RULES[name][1]}, not {value!r}')
    if given.get('once') and given.get('retries'):
        raise ValueError('a call with once=True cannot have retries')
    return given


def explain_keywords(function: F) -> F:
    """Decorate a constructor, so that it suggests a replacement for a keyword that it does not have."""
    code = function.__code__
    known = code.co_varnames[code.co_argcount:code.co_argcount + code.co_kwonlyargcount]

    def advise(name: str, spellings: dict[str, str]) -> str:
        if name in RULES:
            way = 'decorate the function with @peerexecutor.options' if spellings else 'use executor.with_options'
            return f'this option is set per call, so {way}({name}=...)'
        import difflib  # only here, because it would slow down the start of each worker
        names = [spellings.get(one, one) for one in known]
        meant = difflib.get_close_matches(spellings.get(usual := SYNONYMS.get(name, name), usual), names, 1, 0.75)
        return f'did you mean {meant[0]!r}?' if meant else f'leave it out, or choose from {", ".join(names)}'

    @functools.wraps(function)
    def checked(self: Any, *arguments: Any, **keywords: Any) -> None:
        faults = [f'an unexpected keyword argument {name!r}: {advise(name, self.spellings)}'
                  for name in keywords if name not in known]
        if faults:
            raise TypeError(f'{self.interface}() got ' + '\nIt also got '.join(faults))
        function(self, *arguments, **keywords)
    return cast(F, checked)


def options(**given: Any) -> Callable[[F], F]:
    """Return a decorator that sets options for all calls of a function. The function itself is not changed.

    Args:
        cpus: The number of slots to reserve. The default is 1.
        memory: The memory to reserve, in bytes or as a size such as `'4G'`.
        gpu: Whether to reserve one of the host's GPUs, and name it in `CUDA_VISIBLE_DEVICES`.
        need: A constraint on hosts, such as `'memory>=64G gpu=a100'`.
        once: Whether to run the call at most once, even if its host is lost. It cannot be combined with `retries`.
        retries: The number of further attempts after an exception, a crash or a timeout. The default is 0.
        timeout: The seconds of running time after which the worker is killed and the call raises `TimeoutError`.
        memoize: Whether to store the result on disk, and reuse it in later runs. With `True`, a result is valid while
            the script and its modules are unchanged. With a version string, it is valid while that string is unchanged.
        priority: The priority among your own jobs and calls, from -1000 to 1000. Hosts run higher ones first."""
    def decorate(function: F) -> F:
        setattr(function, ATTRIBUTE, check({**getattr(function, ATTRIBUTE, {}), **given}))
        return function
    check(given)
    return decorate
