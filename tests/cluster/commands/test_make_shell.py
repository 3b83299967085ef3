"""With SHELL=peer-sh, each command gets the shell that a plain make gives it, or peer-sh refuses."""

import shutil

import pytest

import harness
from test_shell import alone  # noqa: F401

# Prints the shell's name and options, and the variable that the wrapper sets.
SHOW = 'echo $@ $${BASH_VERSION:+bash} $$SEED $$(set -o | grep -c "pipefail.*on")'
ALL = f'all:\n\t{SHOW}\n'
BASH = 'SHELL := /bin/bash\n'
TWO = f'all: a b\n\t{SHOW}\na: c\n\t{SHOW}\nb c:\n\t{SHOW}\n'
WRAPPER = '#!/bin/sh\necho wrapped >> log; SEED=7 exec /bin/sh "$@"\n'

CASES = {
    'function': ('SHELL := $(shell which bash) -o pipefail\n' + ALL,),
    'conditional': ('ifeq ($(shell uname),Darwin)\nSHELL := /bin/sh\nelse\n' + BASH + 'endif\n' + ALL,),
    'false-conditional': ('ifdef ABSENT\n' + BASH + 'endif\n' + ALL,),
    'last-one': (BASH + 'SHELL := /bin/sh\n' + ALL,),
    'unused-define': ('define NEVER\n' + BASH + 'endef\n' + ALL,),
    'variable': ('SHELL = $(MINE)\nMINE = /bin/sh\n' + ALL, 'MINE=/bin/bash'),
    'if-unset': ('SHELL ?= /bin/bash\n' + ALL,),
    'appended': (BASH + 'SHELL += -o pipefail\n' + ALL,),
    'override': ('override ' + BASH + ALL,),
    'wrapper': ('SHELL := ./wrapper\nX := $(shell echo $$SEED)\n' + ALL + '\techo $(X)\n',),
    'quotes': ("SHELL := env SEED='a b' bash\n" + ALL,),
    'assignment': ('SHELL := SEED=3 /bin/bash\n' + ALL,),
    'flags': (BASH + '.SHELLFLAGS := -o pipefail -c\n' + ALL,),
    'target': ('a: ' + BASH + TWO,),
    'private': ('a: private ' + BASH + TWO,),
    'pattern': ('%.x: ' + BASH + f'all: a.x a.y\na.x a.y:\n\t@{SHOW}\n',),
    'variable-of-target': ('SHELL = $(MINE)\nMINE = /bin/sh\nb: MINE = /bin/bash\n' + TWO,),
    'target-and-function': ('a: ' + BASH + f'all: a b\na b:\n\t{SHOW} $(shell echo $@ {{1..2}})\n',),
    'target-and-shell': ('a: ' + BASH + 'all: a b\na b:\n\t$(SHELL) -c \'echo $@ {1..2}\'\n',),
    'target-and-sync': ('MAKEFLAGS += -Otarget\na: ' + BASH + TWO,),
    'target-and-oneshell': ('.ONESHELL:\na: ' + BASH + f'all: a b\na b:\n\t@x=$@\n\t@{SHOW}\n',),
    'python': ('.ONESHELL:\nSHELL := python3\nall:\n\tif 1:\n\t    print(2\n\t    -1)\n',),
    'include': ('NAME = bash\ninclude $(NAME).mk\n' + ALL,),
    'makefiles': (ALL, 'env:MAKEFILES=bash.mk'),
    'eval': (ALL, '--eval', BASH.strip()),
    'two-files': (ALL, '-f', 'Makefile', '--file=bash.mk', '--', 'all'),
    'directory': (ALL, '-C', 'sub'),
    'recursive': ('all:\n\t$(MAKE) -C sub\n',),
    'not-inherited': (BASH + 'all:\n\t$(MAKE) -f plain.mk\n',),
    'passed-on': (BASH + 'all:\n\t$(MAKE) -f plain.mk SHELL=$(SHELL)\n',),
    'remade': ('include made.mk\n' + ALL + 'made.mk:\n\techo remade >> log; cp bash.mk $@\n',),
    'functions-in-order': ('A := $(shell echo {1..2})\n' + BASH + 'B != echo {1..2}\nall:\n\techo "$(A)" $(B)\n',),
    'status': ('X := $(shell exit 3)\nifeq ($(.SHELLSTATUS),3)\n' + BASH + 'endif\n' + ALL,),
    'tests-flags': ('ifeq ($(findstring n,$(firstword $(MAKEFLAGS))),)\n' + BASH + 'endif\n' + ALL,),
    'effects': ('X := $(shell echo function >> log; wc -l < log)\n$(file >>log,file)\nifeq ($(X),1)\n' + BASH +
                'endif\n' + ALL + '\t+echo plus >> log $(shell echo inner >> log)$(file >>log,recipe)\n',),
    'large-output': ('X := $(shell seq 100000)\nifeq ($(lastword $(X)),100000)\n' + BASH + 'endif\n' + ALL,),
    'not-reached': (BASH + f'all: a b\na:\n\ttouch made.c\nb: made.c\n\t{SHOW}\n',),
}


def outcome(site, makefile, *words, **more):
    """Run make in a new directory, and return its exit code, its outputs and its side effects."""
    shutil.rmtree(site.work)
    site.work.mkdir()
    site.write(Makefile=makefile, bash_mk=BASH, plain_mk=ALL, sub__Makefile=BASH + ALL, wrapper=WRAPPER, log='')
    (site.work / 'wrapper').chmod(0o755)
    variables = [word[4:] for word in words if word.startswith('env:')]
    words = [word for word in words if not word.startswith('env:')]
    return *site.run('env', *variables, 'make', '-s', *words, **more), site.read('log')


@pytest.mark.parametrize('name', CASES)
def test_the_result_is_that_of_a_plain_make(alone, name):  # noqa: F811
    makefile, *words = CASES[name]
    plain = outcome(alone, makefile, *words)
    assert plain[0] == 0 and plain[1], plain
    assert outcome(alone, makefile, f'SHELL={alone.shell}', *words) == plain


def test_parallel_recursive_makes_keep_their_shells(alone, build):  # noqa: F811
    makefile = 'all: 1 2 3 4\n1 2:\n\t$(MAKE) -C sub\n3 4:\n\t$(MAKE) -f plain.mk\n'
    code, output, errors, _ = outcome(alone, makefile, '-j8', f'SHELL={build}/tools/peer-sh --cluster none')
    assert (code, sorted(output.splitlines()), errors) == (0, ['all 0'] * 2 + ['all bash 0'] * 2, '')
    harness.wait_for(lambda: not any('peer-sh' in command for command in harness.marked().values()))


@pytest.mark.parametrize('words', [[], ['SHELL=../../far-sh']])
def test_a_makefile_may_name_peer_sh_itself(alone, words):  # noqa: F811
    assert outcome(alone, f'SHELL := {alone.shell}\n' + ALL, *words) == (0, 'all 0\n', '', '')


@pytest.mark.parametrize('head, words, output', [
    ('', ['env:PEEREXEC_SHELL=bash'], 'all bash 0'), ('export PEEREXEC_SHELL = bash\n', [], 'all bash 0'),
    ('SHELL = /bin/sh\n', ['env:PEEREXEC_SHELL=bash'], 'all 0')])
def test_the_variable_replaces_only_the_default_shell(alone, head, words, output):  # noqa: F811
    assert outcome(alone, head + ALL, f'SHELL={alone.shell}', *words) == (0, output + '\n', '', '')


def test_a_very_long_shell_is_only_an_error(alone):  # noqa: F811
    code, _, errors, _ = outcome(alone, f'SHELL := {"/" * 30000}\n' + ALL, f'SHELL={alone.shell}')
    assert code == 2 and 'Error 126' in errors


@pytest.mark.parametrize('makefile, words, cause', [
    (ALL, ['-f', '-'], 'the makefile comes from standard input'),
    (ALL, ['-f', '/dev/stdin'], 'only make itself can read /dev/stdin'),
    ('SHELL = $(shell which bash)\n' + ALL, [], "Recursive variable 'SHELL' references itself"),
    ('ifeq ($(SHELL),/bin/sh)\nSHELL := $(shell which bash)\nendif\n' + ALL, [], 'call another $(shell ...) before'),
    ('X := $(GPATH)\n' + ALL, [], 'reads or overrides GPATH')])
def test_an_unknown_shell_is_refused_with_a_remedy(alone, makefile, words, cause):  # noqa: F811
    more = {'stdin': None, 'input': BASH + ALL}
    code, output, errors, _ = outcome(alone, makefile, f'SHELL={alone.shell}', *words, **more)
    assert (code, output) == (2, '') and cause in errors and "SHELL='peer-sh --shell /bin/bash'" in errors
    remedy = f'SHELL={alone.shell} --shell /bin/bash'
    assert outcome(alone, makefile, remedy, *words, **more) == (0, 'all bash 0\n', '', '')


@pytest.mark.parametrize('rules', [
    'all: a b\na b:\n\techo {1..2}\n', 'all: b a\nb:\n\techo "{1..2}"; touch made.c\na: made.c\n\techo {1..2}\n'])
def test_a_recipe_of_an_unknown_target_is_refused_with_a_remedy(alone, rules):  # noqa: F811
    code, output, errors, _ = outcome(alone, 'a: ' + BASH + rules, f'SHELL={alone.shell}')
    assert code == 2 and '1 2' not in output and "Write 'override' before each SHELL" in errors
    assert outcome(alone, 'a: override ' + BASH + rules, f'SHELL={alone.shell}') == outcome(alone, 'a: ' + BASH + rules)


def test_an_inner_make_that_reads_a_pipe_gets_the_outer_shell_and_a_warning(alone):  # noqa: F811
    code, output, errors, _ = outcome(alone, BASH + 'all:\n\tcat plain.mk | $(MAKE) -f -\n', f'SHELL={alone.shell}')
    assert (code, output) == (0, 'all bash 0\n') and 'using /bin/bash, as the outer make does' in errors


def test_a_missing_library_is_refused(alone, build, scratch):  # noqa: F811
    shutil.copy(build / 'tools/peer-sh', scratch)
    (scratch / 'px_make.so').write_text('no library')
    code, output, errors, log = outcome(alone, 'X := $(shell echo ran >> log)\n' + ALL,
                                        f'SHELL={scratch}/peer-sh')
    assert (code, output, log) == (2, '', '') and 'cannot preload px_make.so' in errors
