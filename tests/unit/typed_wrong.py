"""Compilers complain of a wrong type in a typed call, and of nothing else.

    typed_wrong.py SOURCE_ROOT      writes TAP"""

import pathlib
import re
import shutil
import subprocess
import sys

SOURCE = 'tests/unit/typed_wrong.c'
# Errors are said to be where a macro is used, and none is left out.
COMPILERS = [('gcc', '-std=gnu23', '-ftrack-macro-expansion=0'),
             ('gcc', '-std=gnu11', '-ftrack-macro-expansion=0'), ('clang', '-std=c11', '-ferror-limit=0'),
             ('g++', '-xc++', '-std=c++11', '-ftrack-macro-expansion=0'),
             ('clang++', '-xc++', '-std=c++11', '-ferror-limit=0')]


def marked(root):
    """line -> what the compiler says there"""
    lines = (root / SOURCE).read_text().splitlines()
    marks = ((number, re.search(r'/\* (error|warning) \*/', line)) for number, line in enumerate(lines, 1))
    return {number: mark[1] for number, mark in marks if mark}


def said(root, command):
    done = subprocess.run([*command, '-fsyntax-only', '-Iinclude', SOURCE], cwd=root, capture_output=True, text=True)
    found = {}
    for number, kind in re.findall(rf'^{SOURCE}:(\d+):\d+: (error|warning):', done.stderr, re.M):
        if found.get(int(number)) != 'error':
            found[int(number)] = kind
    return found, done.stderr


FIRST = '''#include <peerexec/peerexec.h>
%s
int run (px_peer *peer, long *n, px_range *total) { return %s; }
'''
CALLS = ('PX_MAP (peer, fib, n, 4, n)', 'PX_RUN (peer, fib, 1, n)', 'PX_SUM (peer, fib, 0, 4, n)',
         'PX_MAP_SHARED (peer, fib, n, 4, n, total, 16)')
TYPES = {'std::string': True, 'std::vector<int>': True, 'const char *': True, 'pair': False,
         'std::array<int, 3>': False}


def complaints(root, command, text):
    done = subprocess.run([*command, '-fsyntax-only', '-Iinclude', *([] if '-xc++' in command else ['-xc']), '-'],
                          cwd=root, input=text, capture_output=True, text=True)
    return set(re.findall('(?:error|warning): .*', done.stderr))


def first_mistakes(root, command):
    """Return what is wrong with the words for a function that is not registered, and for types that cannot travel."""
    found = complaints(root, command, FIRST % ('long fib (long n);', ' + '.join(CALLS)))
    if len(found) != 1 or 'PX_FUNCTION_is_missing_for_fib' not in min(found):
        return found or 'no error'
    if '-xc++' not in command:
        head = 'static long fib (long n) { return n; } PX_FUNCTION (fib, long, long)'
        found = complaints(root, command, FIRST % (head, 'PX_MAP (peer, fib, &(long){*n}, 1, total)'))
        return None if len(found) == 1 and 'px_wrong_result_type' in min(found) else found or 'no error'
    heads = '#include <array>\n#include <string>\n#include <vector>\ntypedef std::pair<int, int> pair;\n'
    functions = ''.join(f'typedef {name} t{i}; static int f{i} (t{i}) {{ return 0; }} PX_FUNCTION (f{i}, t{i}, int)\n'
                        for i, name in enumerate(TYPES))
    done = subprocess.run([*command, '-fsyntax-only', '-Iinclude', '-'], cwd=root, capture_output=True, text=True,
                          input=FIRST % (heads + functions, '0'))
    n = len(set(re.findall('.*warning: .*this type cannot be sent', done.stderr)))  # g++ 10 prints each twice
    return None if n == sum(TYPES.values()) and done.returncode == 0 else done.stderr


def main(root):
    wanted, n_failed = marked(root), 0
    print(f'1..{len(COMPILERS)}')
    for number, command in enumerate(COMPILERS, 1):
        if not shutil.which(command[0]):
            print(f'ok {number} - {command[0]} # SKIP not here')
            continue
        found, text = said(root, command)
        # C++ and newer compilers of C take for an error what others warn of.
        right = found.keys() == wanted.keys() and all(found[line] in (kind, 'error') for line, kind in wanted.items())
        if wrong := first_mistakes(root, command):
            right, text = False, str(wrong)
        print(f'{"ok" if right else "not ok"} {number} - {command[0]} complains of {len(wanted)} wrong types')
        if not right:
            n_failed += 1
            print(f'# lines {sorted(found.keys() ^ wanted.keys())}\n' + re.sub('^', '# ', text, flags=re.M))
    return 1 if n_failed else 0


if __name__ == '__main__':
    sys.exit(main(pathlib.Path(sys.argv[1])))
