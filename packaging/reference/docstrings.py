"""Writes docs/reference/python.md from the docstrings and signatures of the peerexecutor package.

    docstrings.py              write the page
    docstrings.py --check      fail if the page is out of date

A docstring is Markdown. It may end with a section "Args:", which must then describe every parameter."""

import ast
import importlib
import inspect
import os
import pathlib
import re
import sys
import textwrap
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = ROOT / 'docs/reference/python.md'
NOTICE = '<!-- Generated from the docstrings by "python3 packaging/reference/docstrings.py". Do not edit. -->'
GUIDE = os.path.relpath(ROOT / 'docs/guides/python.md', PAGE.parent)
INTRODUCTION = f'This page lists the interface of the `peerexecutor` package. The [Python guide]({GUIDE}) ' \
    'has examples, and describes the limits. Attributes that are not listed here are internal.'
# The public objects in the order of the page, each with its public members. Helper methods have no underscore.
PUBLIC = {
    'PeerExecutor': 'submit map imap_unordered share with_options shutdown terminate_workers page __call__',
    'futures.Result': 'result cancel', 'options': '', 'current_executor': '', 'Shared': '',
    'Pool': 'apply apply_async map map_async starmap starmap_async imap imap_unordered close terminate join',
    'outcomes.AsyncResult': 'get wait ready successful', 'RemoteTraceback': '', 'PeerExecutorWarning': ''}
CONSTRUCTED = 'PeerExecutor', 'Pool'  # users get the instances of the other classes from the package


def wrap(text: str, first: str = '') -> str:
    text = re.sub('`.+?`', lambda code: code[0].replace(' ', '\0'), ' '.join(text.split()))
    return textwrap.fill(text, 120, initial_indent=first, subsequent_indent=' ' * len(first), break_long_words=False,
                         break_on_hyphens=False).replace('\0', ' ')


def parameters_of(function: Any) -> list[str]:
    """Return the parameters as the source spells them, without annotations, so that all Pythons make one page."""
    definition: Any = ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]
    for node in ast.walk(definition.args):
        if isinstance(node, ast.arg):
            node.annotation = None
    return [word for word in ast.unparse(definition.args).split(', ') if word != 'self']


def signature(name: str, parameters: list[str]) -> str:
    text = textwrap.fill(f'{name}({", ".join(parameters)})', 100, subsequent_indent='    ', break_on_hyphens=False)
    return f'```text\n{text}\n```'


def entry(heading: str, value: Any, function: Any = None) -> list[str]:
    """`function` has the parameters of `value`, if users call it."""
    if not value.__doc__:
        sys.exit(f'{heading} is public, so it needs a docstring')
    prose, _, section = inspect.cleandoc(value.__doc__).partition('\n\nArgs:\n')
    described = re.findall(r'^    (\w+): (.*(?:\n {8}.*)*)', section, re.M)
    parameters = parameters_of(function) if function else []
    names = re.findall(r'(?m)^\**(\w+)', '\n'.join(parameters))
    if heading == 'options':
        names = list(importlib.import_module('peerexecutor.settings').RULES)
    if section and [name for name, _ in described] != names:
        sys.exit(f'the section "Args:" of {heading} must describe these parameters in order: {", ".join(names)}')
    return [f'{"###" if "." in heading else "##"} `{heading}`', signature(heading, parameters) if function else '',
            *map(wrap, prose.split('\n\n')), '\n'.join(wrap(f'`{name}`: {text}', '- ') for name, text in described)]


def page() -> str:
    sys.path.insert(0, str(ROOT / 'tools/python'))
    package = importlib.import_module('peerexecutor')
    if missing := set(package.__all__) - PUBLIC.keys():
        sys.exit(f'add {", ".join(sorted(missing))} to PUBLIC in {__file__}')
    blocks = ['# Python API', NOTICE, wrap(INTRODUCTION), *map(wrap, str(package.__doc__).split('\n\n'))]
    for path, members in PUBLIC.items():
        module, _, name = f'peerexecutor.{path}'.rpartition('.')
        value = getattr(importlib.import_module(module), name)
        blocks += entry(name, value, value.__init__ if name in CONSTRUCTED else inspect.isfunction(value) and value)
        for member in members.split():
            method = getattr(value, member)
            blocks += entry(f'{name}.{member}', method, inspect.isfunction(method) and method)
    return '\n\n'.join(filter(None, blocks)) + '\n'


if __name__ == '__main__':
    sys.dont_write_bytecode = True
    if sys.argv[1:] != ['--check']:
        PAGE.write_text(page(), encoding='utf-8')
    elif PAGE.read_text(encoding='utf-8') != page():
        sys.exit(f'{PAGE} is out of date. To update it: python3 {sys.argv[0]}')
