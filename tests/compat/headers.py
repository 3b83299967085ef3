"""A program that was written for a release finds all of it in today's headers.

    headers.py SOURCE_ROOT BUILD_DIRECTORY [RELEASED]      writes TAP

Its sources compile. Each struct has its fields where they were, each constant its value, each initialiser its
contents: both sets of headers are asked by a program that is made from their text. With the builds of
releases that released.sh has made in RELEASED, abidiff compares the functions."""

import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import releases  # noqa: E402
from grown.grow import GROWING  # noqa: E402
from harness import Tap, installed, released_headers, run, skip  # noqa: E402

ROOT, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
HERE = ROOT / 'tests/compat/released'
TODAY = ROOT / 'include'
RELEASES = [released_headers(BUILD, version) for version in releases.VERSIONS]
INCLUDES = '#include <peerexec/peerexec.h>\n#include <peerexec/executor.h>\n'
CPP17 = 'mergesort', 'wordcount', 'loops-0.5.0', 'loops-0.6.0'

# A struct's initialiser, by the type's name or a name of its own.
INITIALISERS = {'PX_BEGIN': 'px_arg', 'PX_COUNT': 'px_arg', 'PX_BIND_NONE': 'px_bind'}
WITH_ARGUMENTS = {'PX_SHARED': '(float)', 'PX_IN': '(float)', 'PX_OUT': '(float)', 'PX_VALUE': '(float)',
                  'PX_OUT_FLOAT': '(0.5)', 'PX_OUT_DOUBLE': '(0.5)', 'PX_REDUCED_FLOAT': '(NULL, 0.5)',
                  'PX_REDUCED_DOUBLE': '(NULL, 0.5)', 'PX_BIND_IN': '((void *)7, 8)', 'PX_BIND_OUT': '((void *)7, 8)'}
NOT_COMPARED = re.compile(r'PX_VERSION_|PX_API$|PX_EXTERN_C$|PX_INLINE$|PX_FAST$|PX_SLOWLY$|PX_DEFINE_LINKED_CALLS$')


def preprocessed(include, *options):
    done = run('gcc', '-E', '-P', *options, f'-I{include}', '-x', 'c', '-', stdin=None, input=INCLUDES)
    assert done.returncode == 0, done.stderr
    return done.stdout


def fields_of(body):
    for declaration in body.split(';'):
        pointer = re.search(r'\(\*(\w+)\)', declaration)
        if pointer:
            yield pointer[1]
            continue
        for part in re.sub(r'\[[^]]*\]', '', declaration).split(','):
            words = re.findall(r'\w+', part)
            if words:
                yield words[-1]


def structs(text):
    found = re.findall(r'struct (?:__attribute__ \(\(\w+\)\) )?(px_\w+) \{(.*?)\}', text, re.S)
    return {name: list(fields_of(body)) for name, body in found}


def constants(text):
    for body in re.findall(r'enum(?: px_\w+)? \{(.*?)\}', text, re.S):
        yield from re.findall(r'\b(PX_\w+)\b(?= *[=,]| *$)', body)


def macros(include):
    """name -> text; those with arguments have none"""
    found = {}
    for line in preprocessed(include, '-dM').splitlines():
        match = re.match(r'#define (PX_\w+)(\(.*?\))? ?(.*)', line)
        if match:
            found[match[1]] = None if match[2] else match[3]
    return found


def initialised(name, text):
    """The type that a macro initialises; None = it is no initialiser."""
    if name in WITH_ARGUMENTS:
        return 'px_bind' if name.startswith('PX_BIND') else 'px_arg'
    if not text or not text.startswith('{'):
        return None
    return INITIALISERS.get(name, name.removesuffix('_INIT').lower())


def questions(include, known_fields):
    """Lines of a program that print "KEY VALUE"."""
    text, defined = preprocessed(include), macros(include)
    for name, fields in structs(text).items():
        yield f'printf ("sizeof {name} %zu\\n", sizeof ({name}));'
        for field in fields:
            yield f'printf ("offset {name}.{field} %zu\\n", offsetof ({name}, {field}));'
            yield f'printf ("size {name}.{field} %zu\\n", sizeof ((({name} *)0)->{field}));'
    for name in constants(text):
        yield f'printf ("value {name} %lld\\n", (long long){name});'
    for name, text in defined.items():
        of_type = initialised(name, text)
        if of_type:
            for field in known_fields.get(of_type, []):
                if field != 'size' or of_type == 'px_bind':
                    value = f'({of_type}){name}{WITH_ARGUMENTS.get(name, "")}'
                    yield f'show ("initial {name}.{field}", &({value}).{field}, ' \
                          f'sizeof ((({of_type} *)0)->{field}));'
        elif text and text.startswith('"') and not NOT_COMPARED.match(name):
            yield f'show ("macro {name}", {name}, sizeof {name});'
        elif text and not NOT_COMPARED.match(name):
            yield f'printf ("macro {name} %lld\\n", (long long)({name}));'


PROGRAM = '''#include <stddef.h>
#include <stdio.h>
%s
static void show (const char *key, const void *bytes, size_t size)
{
    printf ("%%s ", key);
    for (size_t i = 0; i < size; i++)
        printf ("%%02x", ((const unsigned char *)bytes)[i]);
    printf ("\\n");
}
int main (void)
{
%s
}
'''


def answers(include, known_fields, scratch):
    """key -> value, as these headers have it"""
    source, program = scratch / 'ask.c', scratch / 'ask'
    source.write_text(PROGRAM % (INCLUDES, '\n'.join(questions(include, known_fields))))
    done = run('gcc', '-std=gnu11', '-w', f'-I{include}', source, '-o', program)
    assert done.returncode == 0, done.stderr
    return dict(line.rsplit(' ', 1) for line in run(program).stdout.splitlines())


def changes(released, today):
    for key, value in released.items():
        kind, name = key.split()
        if key not in today:
            yield f'{name} is gone'
        elif today[key] != value and not (kind == 'sizeof' and name in GROWING and int(today[key]) > int(value)):
            yield f'{key}: {value} became {today[key]}'


def misplaced(released, today):
    """New fields that an older program's struct has no room for, or only bytes that it never set."""
    for key, value in today.items():
        kind, name = key.split()
        struct = name.split('.')[0]
        size = released.get(f'sizeof {struct}')
        if kind == 'offset' and key not in released and size and int(value) < int(size):
            yield f'{name} begins at {value}: older programs have {size} bytes, whose last ones may be padding'


def compare(release, scratch):
    known = structs(preprocessed(release))
    released, today = answers(release, known, scratch), answers(TODAY, known, scratch)
    for kind in ('sizeof', 'offset', 'size', 'value', 'macro', 'initial'):
        some = {key: value for key, value in released.items() if key.startswith(kind + ' ')}
        found = list(changes(some, today))
        yield some and not found, f'{len(some)} of "{kind}" are as in {release.name}', '\n'.join(found)
    found = list(misplaced(released, today))
    yield not found, f'new fields come behind the structs of {release.name}', '\n'.join(found)
    gone = set(macros(release)) - set(macros(TODAY))
    yield not gone, f'every macro of {release.name} is still there', gone


def compile_sources():
    sources = sorted((HERE / 'examples').rglob('*.c')) + [ROOT / 'tests/compat/program.c']
    flags = ['-fsyntax-only', '-Wall', '-Wextra', '-Wno-unused-parameter', '-Werror', f'-I{TODAY}',
             f'-I{HERE / "examples"}']
    for compiler in ('gcc', 'clang'):
        if installed(compiler):
            done = run(compiler, '-std=gnu11', *flags, *sources)
            yield done.returncode == 0, f'{len(sources)} released sources compile with {compiler}', done.stderr
    done = run('g++', '-std=c++11', *flags, '-x', 'c++', HERE / 'examples/app.c', HERE / 'examples/collatz.cpp')
    yield done.returncode == 0, 'and two as C++', done.stderr
    done = run('g++', '-std=c++17', *flags, *(HERE / f'examples/{name}.cpp' for name in CPP17))
    yield done.returncode == 0, 'and those for the C++17 headers', done.stderr


SUPPRESSED = f'''[suppress_type]
  type_kind = struct
  name_regexp = ^({"|".join(sorted(GROWING))})$
  has_data_member_inserted_at = end
  has_size_change = yes
[suppress_type]
  name_regexp = ^px_(peer|job)$
[suppress_type]
  type_kind = enum
  name_regexp = ^px_
'''  # These two are opaque, but their headers have names of public ones. Enumerations are compared above
# src/api/released.c defines this symbol under another name, which abidiff 2.6 reports as a change. program.c calls it.
SUPPRESSED += '''[suppress_function]
  symbol_name = px_peer_others
  change_kind = function-subtype-change
'''


def functions(today, builds, scratch):
    """Exit codes of abidiff: 4 = a change, 8 = that breaks programs, 1 and 2 = it could not look."""
    suppressions = scratch / 'abidiff.ini'
    suppressions.write_text(SUPPRESSED)
    yield from releases.skips(builds)
    for build in releases.built(builds) if installed('abidiff') else ():
        version = build.parent.name
        done = run('abidiff', '--exported-interfaces-only', '--no-added-syms', '--suppressions', suppressions,
                   '--headers-dir1', released_headers(BUILD, version), '--headers-dir2', TODAY,
                   build / 'src/libpeerexec.so', today, timeout_s=300)
        yield done.returncode == 0, f'abidiff finds every function of {version}', done.stdout + done.stderr


def main():
    if not all(RELEASES):
        skip('needs the git history')
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(*(compare(release, scratch) for release in RELEASES), compile_sources())
        if sys.argv[3:]:
            tap.run(functions(BUILD / 'src/libpeerexec.so', pathlib.Path(sys.argv[3]), scratch))
    return tap.end()


sys.exit(main())
