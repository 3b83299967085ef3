"""Typical mistakes with the C++17 interface. Each is one compile error, which says what to do.

    parallel_wrong.py SOURCE_ROOT      writes TAP"""

import concurrent.futures
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, installed  # noqa: E402

PROGRAM = '''#include <peerexec/peerexec.hpp>
#include <set>
struct with_pointer { std::string name; int *cell; };
class hidden { std::string text; };
struct labelled { explicit labelled (int); std::string text; template <class A> void serialize (A &a) { a (text); } };
class base { std::string text; };
class derived : public base { int n; }; template <class A> void serialize (A &, base &);
void use (int n, int *pointer, std::string text, std::vector<int> numbers) { %s; }
'''
MISTAKES = {
    'no mistake': ('px::map (numbers, [n] (int i, const std::string &) { return i + n; }, text)', None),
    'a pointer as an argument': ('px::spawn ([] (int *p) { return *p; }, pointer)', 'a pointer: pass the value'),
    'a string literal': ('px::spawn ([] (std::string s) { return s; }, "text")', 'a pointer: pass the value'),
    'a smart pointer as a result': ('px::spawn ([] { return std::make_shared<int> (); })', 'a pointer'),
    'a pointer in a struct': ('px::spawn ([] (with_pointer) {}, with_pointer ())', 'a pointer'),
    'views in a vector': ('px::map (std::vector<std::string_view> (), [] (std::string_view) {})', 'pass a std::string'),
    'a capture by reference': ('px::for_each (0, 9, [&] (int i) { numbers[i] = n; })', 'capture or pass by value'),
    'std::ref ()': ('px::spawn ([] (int) {}, std::ref (n))', 'capture or pass by value'),
    'a captured vector': ('px::for_each (0, 9, [=] (int i) { return numbers[i]; })', 'pass others as arguments'),
    'a class without serialize ()': ('px::spawn ([] { return hidden (); })', 'void serialize (A &archive)'),
    'a free serialize () of the base class': ('px::spawn ([] { return derived (); })', 'or a free function'),
    'no default constructor': ('px::spawn ([] { return labelled (1); })', 'needs a default constructor'),
    'a function that changes its item': ('px::map (numbers, [] (int &i) { i++; })', 'by const reference'),
    'a missing argument': ('int sum = px::spawn ([] (int a, int b) { return a + b; }, 1).get ()', 'these arguments'),
    'a missing operand': ('px::reduce (numbers, 0, [] (int a) { return a; })', 'these arguments'),
    'a temporary table': ('px::broadcast (std::vector<int> (9))', 'give it a variable'),
    'a comparison with a state': ('px::spawn ([] (auto) {}, std::set<int, bool (*) (int, int)> ())', 'has a state'),
}


def has_bit_cast(compiler):
    return subprocess.run([compiler, '-E', '-P', '-xc++', '-'], input='__has_builtin (__builtin_bit_cast)',
                          capture_output=True, text=True, check=True).stdout.strip() != '0'


def check(compiler, name):
    if name == 'a capture by reference' and not has_bit_cast(compiler):
        return True, f'{compiler}: {name} # SKIP before g++ 11, such a call compiles and runs locally'
    code, advice = MISTAKES[name]
    done = subprocess.run([compiler, '-std=c++17', '-fsyntax-only', '-Iinclude', '-xc++', '-'], cwd=sys.argv[1],
                          input=PROGRAM % code, capture_output=True, text=True)
    errors = re.findall(r'(?m)^\S.*?error: (.*)', done.stderr)  # g++ indents the explanations of an error
    is_right = len(errors) == 1 and advice in errors[0] and '<stdin>:8:' in done.stderr if advice else not errors
    return is_right, f'{compiler}: {name}', done.stderr


def check_without_builtin_test(compiler):
    """GCC 8 and 9 lack __has_builtin. The standard library may need it, so only a copy of our headers loses it."""
    headers = pathlib.Path(sys.argv[1], 'include')
    with tempfile.TemporaryDirectory() as copy:
        for header in headers.rglob('*.h*'):
            to = copy / header.relative_to(headers)
            to.parent.mkdir(parents=True, exist_ok=True)
            to.write_text(header.read_text().replace('__has_builtin', '__absent_before_gcc_10'))
        done = subprocess.run([compiler, '-std=c++17', '-fsyntax-only', f'-I{copy}', '-xc++', '-'],
                              input=PROGRAM % MISTAKES['no mistake'][0], capture_output=True, text=True)
    return done.returncode == 0, f'{compiler}: the headers need no __has_builtin', done.stderr


tap = Tap()
with concurrent.futures.ThreadPoolExecutor(2) as pool:
    cases = [(compiler, name) for compiler in ('g++', 'clang++') if installed(compiler) for name in MISTAKES]
    tap.run(pool.map(check, *zip(*cases)))
    tap.run(pool.map(check_without_builtin_test, filter(installed, ['g++'])))
sys.exit(tap.end())
