"""The keys of memoized Python calls: equal calls get one key, different ones never do, and released keys are found."""

import collections
import functools
import hashlib
import pathlib
import shutil
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tools/python'))
from peerexecutor import memo  # noqa: E402
from peerexecutor.calls import Call  # noqa: E402
from peerexecutor.pickles import dumps, loads  # noqa: E402
from peerexecutor.settings import Options  # noqa: E402

pytest.importorskip('cloudpickle')
SOURCES = {'/w/a.py': b'import pack.b', '/w/pack/__init__.py': b'', '/w/pack/b.py': b'', '/w/other.py': b''}


def key_of(value, version=True, sources=SOURCES, is_session=True):
    code = memo.Code('origin', sources, ['argv'], {}, is_session)
    call = Call(code, [], False, None, Options(memoize=version), False)
    call.digest = memo.digest_call(dumps(value), call.options)
    return memo.Memo().find_key(call)


def cell(text, file='cell'):
    exec(compile(text, file, 'exec'), names := {'__name__': 'session', 'functools': functools})
    return names['f']


DEFINITIONS = [
    'def f(): return 1', 'def f(): return 1.0', 'def f(): return True', 'def g(): return 1\nf = g', 'f = lambda: 1',
    'f = lambda: 2', 'def f(a=1): return a', 'def f(a=2): return a', 'def f(*, a=1): return a',
    'def f(*, a=2): return a', 'N = 1\ndef f(): return N', 'N = 2\ndef f(): return N',
    'import math as m\ndef f(): return m.e', 'import cmath as m\ndef f(): return m.e',
    'def g(): return 1\ndef f(): return g()', 'def g(): return 2\ndef f(): return g()',
    'def f(): return f()', 'def f(): pass\nf.size = 1', 'def f(): pass\nf.size = 2',
    'f = (lambda n: lambda: n)(1)', 'f = (lambda n: lambda: n)(2)',
    'class f: n = 1', 'class f: n = 2', 'class f: m = 2', 'class f(dict): n = 1', 'class f: __slots__ = ["n"]',
    *(f'class A:\n @{kind}\n def m(self): return {n}\nf = A()' for kind in ('property', 'classmethod') for n in (1, 2)),
    *(f'class A({base}): pass\nf = A({items})'
      for base in ('list', 'dict', 'set') for items in ('', [(1, 2)], [(1, 3)])),
    *(f'class A: pass\nf = A()\nf.me, f.n = f, {n}' for n in (1, 2)),
    *(f'import enum\nclass E(enum.Enum): A, B = 1, {n}\nf = E.{name}' for n in (2, 3) for name in 'AB'),
    *(f'import abc, typing\nclass f(abc.ABC, typing.Generic[typing.TypeVar("T")]): n = {n}' for n in (1, 2))]


def test_only_the_meaning_of_a_definition_counts():
    keys = [key_of(cell(text)) for text in DEFINITIONS]
    assert dict(zip(DEFINITIONS, keys)) == {text: key_of(cell(f'\n\n{text}', 'other')) for text in DEFINITIONS}
    assert len(set(keys)) == len(keys)


@pytest.mark.parametrize('version', [True, 'v'])
def test_loading_an_instance_does_not_change_its_class(version):
    function, instances = cell('''import dataclasses, enum
def helper(): pass
@dataclasses.dataclass
class A:
    n: int = 0
    def m(self): return helper(), super()
@dataclasses.dataclass(frozen=True)
class B:
    n: int = 0
    def m(self): return helper(), A
class C(enum.Enum):
    X = 1
f = lambda: (helper, A, B, C), (A(), B(), C.X)''')
    before = key_of(function, version)
    for instance in instances:
        loads(memoryview(b''.join(dumps(instance).parts)))
    assert key_of(function, version) == before


def test_a_version_stands_only_for_the_code_of_named_functions():
    wrap = 'def d(g):\n @functools.wraps(g)\n def w(): return g() + %d\n return w\n@d\ndef f(): return 0'
    assert key_of(cell('def f(): return 1'), 'v') == key_of(cell('import os\ndef f(): return os.sep'), 'v')
    for text in ('f = lambda: %d', 'N = %d\ndef f(): return N', 'def f(a=%d): pass', 'def g%d(): pass\nf = g%d', wrap,
                 'def g(): return %d\nclass A:\n def m(self): return g()\nf = g, A'):
        assert key_of(cell(text.replace('%d', '1')), 'v') != key_of(cell(text.replace('%d', '2')), 'v'), text


def test_data_beside_a_set():
    same = []
    values = [1, 1.0, '1', b'1', bytearray(b'1'), bytearray(b'2'), (1,), [1], {1}, frozenset([1]), {1: 2}, {2: 1},
              {1: 0, 2: 0}, {2: 0, 1: 0}, [same, same], [[], []], [[1], 2], [[1, 2]], 0.0, -0.0, 1j, 2j, min, max,
              collections.OrderedDict(a=1), collections.OrderedDict(a=2), collections.deque([1]),
              collections.deque([2]), functools.partial(min, 1), functools.partial(min, 2), '\ud800', '\ud801']
    assert list(set([0, 8])) != list(set([8, 0]))
    keys = [key_of((set([0, 8]), value)) for value in values]
    assert keys == [key_of((set([8, 0]), value)) for value in values] and len(set(keys)) == len(keys)


def test_arrays_count():
    numpy = pytest.importorskip('numpy')
    arrays = [numpy.zeros(4), numpy.ones(4), numpy.zeros((2, 2)), numpy.zeros(4, 'i8'), numpy.array([{1}, 2], object)]
    keys = [key_of(({0}, array)) for array in arrays]
    assert len(set(keys)) == len(keys) and all(key != key.released for key in keys)


@pytest.mark.parametrize('text, counted', [
    ('def f(): pass', []), ('def f(): import a', ['/w/a.py', '/w/pack/__init__.py', '/w/pack/b.py']),
    ('def f(name): __import__(name)', list(SOURCES))])
def test_a_session_depends_on_the_modules_that_a_call_may_import(text, counted):
    key = key_of(cell(text))
    assert [path for path in SOURCES if key_of(cell(text), sources={**SOURCES, path: b'new'}) != key] == counted


def test_the_keys_of_release_0_4_0():
    plain, with_set = key_of((abs, (-1,), {}), is_session=False), key_of((len, ({1},), {}), 'v1')
    assert plain == plain.released == '8711da21390e587c30e03defe5d918e65767565830c6acde80057cbab469339e'
    assert with_set != with_set.released == '71d3c46ee75f1c984cca951809b6cd45357cdf034ec0d4ed8b238e8b74a7e124'


def test_a_result_under_a_released_key_is_found(tmp_path):
    key, stored = key_of({1}), memo.Memo()
    stored.directory = tmp_path
    shutil.copy(pathlib.Path(__file__).parents[1] / 'compat/stored/memoized-call-1', tmp_path / key.released)
    assert b'answer' in stored.read(key)


@pytest.mark.parametrize('is_imported', [False, True], ids=['only by the call', 'also by the session'])
def test_a_released_key_is_used_only_if_it_covers_the_modules_of_the_call(tmp_path, monkeypatch, is_imported):
    monkeypatch.setenv('CACHE_DIRECTORY', str(tmp_path))
    monkeypatch.syspath_prepend(tmp_path)
    function, module = cell('def f():\n import far\n return far.VALUE'), tmp_path / 'far.py'

    def find_key(value):
        module.write_text(f'VALUE = {value}')
        return key_of(function, sources={str(module): module.read_bytes()} if is_imported else {})

    # The name under which 0.4.0 stored the call: it knew only the modules that the session had imported.
    key = find_key(1)
    files = [(str(module), hashlib.sha256(module.read_bytes()).digest())] if is_imported else []
    name = memo.digest_of('origin', memo.digest_of((['argv'], {}), files),
                          hashlib.sha256(b''.join(dumps(function).parts)).digest(), [], []).hex()
    (tmp_path / 'calls').mkdir()
    (tmp_path / 'calls' / name).write_bytes(memo.HEAD + hashlib.sha256(b'old').digest() + b'old')
    assert memo.Memo().read(find_key(2)) is None
    assert memo.Memo().read(key) == (b'old' if is_imported else None)
