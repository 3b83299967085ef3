"""Repeats in a worker what the session has done to a module (edits.py).

After a change in place, names that other modules have imported and objects that the initializer has made get the new
code too, as they do in the session."""

import ast
import collections
import contextlib
import gc
import importlib
import sys
import weakref
from types import FunctionType, MemberDescriptorType, ModuleType
from typing import Any

from .edits import Edit, bound_names, functions_in, is_own_class, parse, qualify
from .importer import SentLoader, sent
from .sources import attribute

REOPEN = '__peerexecutor_reopen__'
# By module and name: functions and classes that a reload has replaced, and that something still uses.
replaced: dict[tuple[str, str], 'weakref.WeakSet[Any]'] = collections.defaultdict(weakref.WeakSet)


def upgrade_function(old: Any, new: Any, takes_closure: bool) -> bool:
    """Return False if the old function cannot take the new code. IPython replaces a closure only when it patches."""
    if old.__globals__ is not new.__globals__ or len(old.__closure__ or ()) != len(new.__closure__ or ()):
        return False
    for name, ours, theirs in zip(new.__code__.co_freevars, old.__closure__ or (), new.__closure__ or ()):
        if takes_closure:
            with contextlib.suppress(ValueError):  # an empty cell
                ours.cell_contents = theirs.cell_contents
    for name in '__code__', '__defaults__', '__kwdefaults__', '__doc__', '__dict__':
        setattr(old, name, getattr(new, name))
    return True


def upgrade(old: Any, new: Any, takes_closure: bool = False) -> bool:
    """Return whether a function, method or property now behaves like the new one."""
    olds, news = functions_in(old), functions_in(new)
    return type(old) is type(new) and len(olds) == len(news) > 0 and \
        all(upgrade_function(*pair, takes_closure) for pair in zip(olds, news))


def upgrade_class(old: type, new: type) -> None:
    for name in {*vars(old), *vars(new)} - {'__dict__', '__weakref__'}:
        ours, theirs = vars(old).get(name), vars(new).get(name)
        with contextlib.suppress(AttributeError, TypeError):
            if name not in vars(new):
                delattr(old, name)
            elif is_own_class(ours, old.__module__, f'{old.__qualname__}.{name}') and isinstance(theirs, type):
                upgrade_class(ours, theirs)  # type: ignore[arg-type]
            elif not upgrade(ours, theirs) and type(theirs) is not MemberDescriptorType:
                setattr(old, name, theirs)
    for instance in gc.get_referrers(old):
        if type(instance) is old:
            with contextlib.suppress(TypeError):
                object.__setattr__(instance, '__class__', new)


def reload(module: ModuleType, is_in_place: bool) -> None:
    own = module.__name__
    for name, value in vars(module).items():
        if type(value) is FunctionType and value.__module__ == own or is_own_class(value, own, name):
            replaced[own, name].add(value)
    importlib.reload(module)
    for name, new in vars(module).copy().items() if is_in_place else ():
        for old in [old for old in replaced.get((own, name), ()) if old is not new]:
            if isinstance(old, type) and isinstance(new, type):
                upgrade_class(old, new)
            else:
                upgrade(old, new)


class Reopened(type):
    """The metaclass of a statement that adds its members to the existing class `old`."""

    @classmethod
    def __prepare__(cls, name: str, bases: Any, /, **keywords: Any) -> dict[str, Any]:
        return dict(vars(keywords['old']))

    def __new__(cls, name: str, bases: Any, members: dict[str, Any], old: type) -> Any:
        if cell := members.pop('__classcell__', None):
            cell.cell_contents = old
        for key, new in members.items():
            if key in ('__qualname__', '__module__', '__classdictcell__') or vars(old).get(key, cls) is new:
                continue
            if not upgrade(vars(old).get(key), new, True):
                setattr(old, key, new)
                if hasattr(type(new), '__set_name__'):
                    new.__set_name__(old, key)
        return old


def select(body: list[ast.stmt], names: frozenset[str], owner: Any, prefix: str = '') -> list[ast.stmt]:
    """Return the statements that define these names, and delete the names that none defines any longer."""
    selected, defined = [], set()
    for node in body:
        defined |= (own := {qualify(prefix, name) for name in bound_names(node)})
        if own & names:
            selected.append(node)
        elif isinstance(node, ast.ClassDef) and isinstance(old := vars(owner).get(node.name), type) and (
                members := select(node.body, names, old, f'{prefix}{node.name}.')):
            head: Any = ast.parse(f'class _(metaclass={REOPEN}, old={node.name}): pass').body[0]
            node.bases, node.keywords, node.decorator_list, node.body = [], head.keywords, [], members
            selected.append(node)
    for name in names - defined:
        if name.startswith(prefix) and name[len(prefix):] in vars(owner):
            delattr(owner, name[len(prefix):])
    return selected


def rebind(old: Any, new: Any) -> None:
    """Replace a function that cannot be upgraded in the user's modules that have imported it."""
    for module in sys.modules.copy().values():
        if attribute(module, '__file__') in sent:
            vars(module).update({name: new for name, value in vars(module).items() if value is old})


def patch(module: ModuleType, names: frozenset[str]) -> None:
    """Run only the statements that define these names, so that the module keeps its other state."""
    path, namespace = str(module.__file__), vars(module)
    tree = parse(SentLoader(module.__name__, path).get_data(path), path)
    futures = [node for node in tree.body if isinstance(node, ast.ImportFrom) and node.module == '__future__']
    olds = {name: namespace[name] for name in names if name in namespace}
    tree.body = [*futures, *select([node for node in tree.body if node not in futures], names, module)]
    namespace[REOPEN] = Reopened
    try:
        exec(compile(tree, path, 'exec', dont_inherit=True), namespace)
    finally:
        del namespace[REOPEN]
    for name, old in olds.items():
        new = namespace.get(name, old)
        if new is old or not callable(old) or getattr(old, '__module__', None) != module.__name__ or \
                getattr(old, '__qualname__', None) != name:
            continue
        if isinstance(old, type) and isinstance(new, type):
            upgrade_class(old, new)
        elif getattr(new, '__qualname__', None) == name and upgrade(old, new, True):
            namespace[name] = old
        else:
            rebind(old, new)


def apply(module: ModuleType, edits: list[Edit]) -> bool:
    """Bring a module to the source that was sent last. Return whether all of it has run again."""
    if all(edit.names is not None for edit in edits):
        patch(module, frozenset(name for edit in edits for name in edit.names or ()))
        return False
    reload(module, any(edit.is_in_place for edit in edits))
    return True
