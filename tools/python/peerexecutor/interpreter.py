"""Settings of the interpreter and of libraries that a call can observe, such as the precision of `decimal`.

The table serves two comparisons: between the submitter and a worker (variables.py), and between the calls that share a
worker while one of them waits (threads.py). It need not say which settings belong to a thread, since each is read and
written on the thread of its call."""

import contextlib
import os
import resource
import signal
import sys
from typing import Any, Callable, NamedTuple, Optional

TIMERS = signal.SIGALRM, signal.SIGVTALRM, signal.SIGPROF
SIGNALS = *TIMERS, signal.SIGTERM, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2
LIMITS = resource.RLIMIT_AS, resource.RLIMIT_DATA, resource.RLIMIT_CPU, resource.RLIMIT_FSIZE, resource.RLIMIT_NOFILE
CATEGORIES = 'LC_NUMERIC', 'LC_COLLATE', 'LC_TIME', 'LC_MONETARY'  # LC_CTYPE depends on the host
TOOLS = frozenset(['IPython', 'pytest', '_pytest', 'peerexecutor'])
DECIMAL_FIELDS = 'prec', 'rounding', 'Emin', 'Emax', 'capitals', 'clamp'


class Setting(NamedTuple):
    module: str  # it exists once this is imported
    read: Callable[[Any], Any]  # gets the module
    write: Callable[[Any, Any], object]
    # A difference from the submitter matters if the called code has one of these names. None = always.
    names: Optional[frozenset[str]] = None
    outline: Callable[[Any], Any] = lambda value: value  # the part of the value that matters
    is_sent: bool = True       # with inherit=True
    is_switched: bool = True   # between the calls of one worker


def read_decimal(decimal: Any) -> dict[str, Any]:
    context = decimal.getcontext()
    return {**{name: getattr(context, name) for name in DECIMAL_FIELDS},
            'traps': sorted((trap for trap, is_set in context.traps.items() if is_set), key=str)}


def write_filters(warnings: Any, filters: list[Any]) -> None:
    warnings.resetwarnings()  # which also invalidates the record of warnings that were shown
    warnings.filters[:] = filters


def find_errors(filters: list[Any]) -> set[Any]:
    """Only a filter that raises can change a result. Tools have such filters for their own warnings."""
    return {one for one in filters if one[0] == 'error' and TOOLS.isdisjoint(one[2].__module__.split('.'))}


def write_handlers(_: object, handlers: dict[int, Any]) -> None:
    for number, handler in handlers.items():
        if handler is not None and handler is not signal.getsignal(number):
            signal.signal(number, handler)


def write_locale(locale: Any, names: dict[str, str]) -> None:
    for category, name in names.items():
        locale.setlocale(getattr(locale, category), name)


def write_limits(_: object, limits: list[int]) -> None:
    for which, soft in zip(LIMITS, limits):
        with contextlib.suppress(ValueError):  # the hard limit was lowered
            resource.setrlimit(which, (soft, resource.getrlimit(which)[1]))


def read_umask(_: object = None) -> int:
    """os.umask () would change it for other threads."""
    with contextlib.suppress(OSError, ValueError, IndexError), open('/proc/self/status', 'rb', 0) as status:
        return int(status.read(256).partition(b'Umask:')[2].split()[0], 8)
    return -1


def only_for(*names: str) -> frozenset[str]:
    return frozenset(names)


SETTINGS = {
    'the context of decimal': Setting('decimal', read_decimal, lambda m, new: m.setcontext(m.Context(**new))),
    'numpy.seterr()': Setting('numpy', lambda m: m.geterr(), lambda m, new: m.seterr(**new)),
    'numpy.seterrcall()': Setting('numpy', lambda m: m.geterrcall(), lambda m, new: m.seterrcall(new)),
    'numpy.set_printoptions()': Setting('numpy', lambda m: m.get_printoptions(),
                                        lambda m, new: m.set_printoptions(**new)),
    'the precision of mpmath': Setting('mpmath', lambda m: m.mp.prec, lambda m, new: setattr(m.mp, 'prec', new)),
    'sklearn.set_config()': Setting('sklearn', lambda m: m.get_config(), lambda m, new: m.set_config(**new)),
    'torch.set_grad_enabled()': Setting('torch', lambda m: m.is_grad_enabled(), lambda m, new: m.set_grad_enabled(new)),
    'torch.set_default_dtype()': Setting('torch', lambda m: m.get_default_dtype(),
                                         lambda m, new: m.set_default_dtype(new), outline=str),
    'the locale': Setting('locale', lambda m: {name: m.setlocale(getattr(m, name)) for name in CATEGORIES},
                          write_locale),
    'the warning filters': Setting('warnings', lambda m: list(m.filters), write_filters, outline=find_errors),
    'the signal handlers': Setting('signal', lambda _: {number: signal.getsignal(number) for number in SIGNALS},
                                   write_handlers, only_for('alarm', 'setitimer', 'getsignal', 'raise_signal')),
    'logging.disable()': Setting('logging', lambda m: m.root.manager.disable, lambda m, new: m.disable(new),
                                 only_for('isEnabledFor')),
    # A lower limit would fail a waiting call that is deep in a recursion.
    'the recursion limit': Setting('sys', lambda _: sys.getrecursionlimit(), lambda _, new: sys.setrecursionlimit(new),
                                   only_for('getrecursionlimit', 'RecursionError'), is_switched=False),
    # Workers inherit these as processes do, or have their own.
    'the streams': Setting('sys', lambda _: (sys.stdout, sys.stderr),
                           lambda _, new: vars(sys).update(stdout=new[0], stderr=new[1]), is_sent=False),
    'the umask': Setting('os', read_umask, lambda _, new: os.umask(new), is_sent=False),
    'the limits': Setting('os', lambda _: [resource.getrlimit(which)[0] for which in LIMITS], write_limits,
                          is_sent=False),
}
FILTERS, HANDLERS, RECURSION_LIMIT = 'the warning filters', 'the signal handlers', 'the recursion limit'
SENT = [name for name, setting in SETTINGS.items() if setting.is_sent]
SWITCHED = [name for name, setting in SETTINGS.items() if setting.is_switched]


def read_settings(names: list[str]) -> dict[str, Any]:
    """Leave out those whose modules are not imported, or not completely."""
    found = {}
    for name in names:
        setting = SETTINGS[name]
        if module := sys.modules.get(setting.module):
            try:
                found[name] = setting.read(module)
            except Exception:
                pass
    return found


def is_equal(one: Any, other: Any) -> bool:
    try:
        return one is other or bool(one == other)
    except Exception:
        return False


def write_settings(values: dict[str, Any]) -> None:
    """Only the main thread can set signal handlers, and a host may lack a locale. Such a setting stays as it is."""
    for name, present in read_settings(list(values)).items():
        if not is_equal(present, values[name]):
            with contextlib.suppress(Exception):
                SETTINGS[name].write(sys.modules[SETTINGS[name].module], values[name])
