"""With SHELL=peer-sh, each command gets the shell that a plain make gives it, or peer-sh warns."""

import os
import shutil
import signal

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
    'tests-all-flags': ('ifeq ($(findstring n,$(MAKEFLAGS)),)\n' + BASH + 'endif\n' + ALL,),
    'reads-flags': ("X := $(shell echo ' $(MAKEFLAGS)' | grep -c ' -j')\n" + ALL,),
    'reads-flags-with-shell': ('MAKEFLAGS += -r\nX := $(shell echo ran >> log; : $(MAKEFLAGS) $(MFLAGS); which bash)\n'
                               'SHELL := $(X) -o pipefail\n' + ALL,),
    'reads-long-flags': ('SHELL := $(shell : $(MAKEFLAGS); which bash)\n' + ALL, '--no-print-directory'),
    'reads-eval-flags': ('SHELL := $(shell : $(MAKEFLAGS); which bash)\n' + ALL, '--eval=Y=1'),
    'reads-gpath': ('X := $(GPATH)\n' + ALL,),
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


WARNING = 'peer-sh: warning: cannot tell which shell make would use, so '
PIPED = {'stdin': None, 'input': TWO}


@pytest.mark.parametrize('makefile, words, shell, cause', [
    ('', ['-f', '-'], '/bin/sh', 'the makefile comes from standard input'),
    ('', ['-f', '/dev/stdin'], '/bin/sh', 'only make itself can read /dev/stdin'),
    ('', ['-f', '-', '-fbash.mk'], '/bin/bash', 'the makefile comes from standard input'),
    ('', ['-f', '-', 'env:PEEREXEC_SHELL=bash'], 'bash', 'the makefile comes from standard input'),
    ('SHELL = $(shell which bash)\n' + TWO, [], 'bash', "Recursive variable 'SHELL' references itself"),
    ('ifeq ($(SHELL),/bin/sh)\nSHELL := $(shell which bash)\nendif\n' + TWO, [], 'bash', 'call another $(shell ...)'),
    ('X := $(GPATH)\ninclude bash.mk\n' + TWO, [], '/bin/bash', 'reads or overrides GPATH'),
    ('X := $(GPATH)\nifndef Y\n\tinclude bash.mk\nendif\n' + TWO, [], '/bin/bash', 'reads or overrides GPATH'),
    ('X := $(GPATH)\nNAME = bash\ninclude $(NAME).mk\n' + TWO, [], '/bin/sh', 'reads or overrides GPATH')])
def test_an_unknown_shell_is_guessed_with_one_warning(alone, makefile, words, shell, cause):  # noqa: F811
    def shown(name):
        return ''.join(f'{target} {name}0\n' for target in ('c', 'a', 'b', 'all'))

    code, output, errors, _ = outcome(alone, makefile, f'SHELL={alone.shell}', *words, **PIPED)
    assert (code, output) == (0, shown('bash ' * ('bash' in shell))) and errors.count('\n') == 1
    assert errors.startswith(f'{WARNING}{shell} is used') and cause in errors
    assert "SHELL='peer-sh --shell /bin/bash'" in errors
    remedy = f'SHELL={alone.shell} --shell /bin/bash'
    assert outcome(alone, makefile, remedy, *words, **PIPED) == (0, shown('bash '), '', '')


@pytest.mark.parametrize('start, warnings', [
    ('cat Makefile | make -s -j4 -f -', 1), ('make -s -j4 -f <(cat Makefile)', 1), ('make -s -j4 -f - <Makefile', 0),
    ('make -s -j4 -f /dev/stdin <Makefile', 0), ('make -s -j4', 0)])
def test_a_stale_target_is_remade_wherever_the_makefile_comes_from(alone, start, warnings):  # noqa: F811
    alone.write(Makefile='IN := $(shell echo ran >> log; : $(MAKEFLAGS); ls *.in)\nout: $(IN)\n\tcat $^ | cat >$@\n',
                out='stale\n', a_in='new\n')
    os.utime(alone.work / 'out', (1, 1))
    code, output, errors = alone.run('bash', '-c', f'{start} SHELL={alone.shell}')
    assert (code, output, alone.read('out'), alone.read('log')) == (0, '', 'new\n', 'ran\n')
    assert errors.count(WARNING) == errors.count('\n') == warnings


@pytest.mark.parametrize('rules', [
    'all: a b\na b:\n\techo {1..2}\n', 'all: b a\nb:\n\techo "{1..2}"; touch made.c\na: made.c\n\techo {1..2}\n'])
def test_a_recipe_of_an_unknown_target_gets_the_global_shell_and_a_warning(alone, rules):  # noqa: F811
    code, output, errors, _ = outcome(alone, 'a: ' + BASH + rules, f'SHELL={alone.shell}')
    assert (code, output) == (0, '{1..2}\n' * 2) and errors.count("Write 'override' before each SHELL") == 1
    assert outcome(alone, 'a: override ' + BASH + rules, f'SHELL={alone.shell}') == outcome(alone, 'a: ' + BASH + rules)


def test_inner_makes_that_read_pipes_get_the_outer_shell_and_one_warning(alone):  # noqa: F811
    inner = 'cat plain.mk | $(MAKE) -s -f - SHELL=$(SHELL)'
    makefile = BASH + f'X := $(shell {inner} 2>&1)\nall: a b\n\techo "$(X)"\na b:\n\t{inner}\n'
    code, output, errors, _ = outcome(alone, makefile, f'SHELL={alone.shell}')
    assert (code, output) == (0, 'all bash 0\n' * 3)
    assert errors.startswith(WARNING + '/bin/bash is used') and errors.count('\n') == 1
    harness.wait_for(lambda: not any('peer-sh' in command for command in harness.marked().values()))


def test_the_warning_of_an_inner_make_reaches_the_log_of_the_build(alone):  # noqa: F811
    alone.write(Makefile='all:\n\techo before; cat plain.mk | $(MAKE) -f - 2>/dev/null; echo after\n', plain_mk=ALL)
    assert alone.run('sh', '-c', f'make -s SHELL={alone.shell} >log 2>&1')[0] == 0
    before, warning, *rest = alone.read('log').splitlines()
    assert (before, rest) == ('before', ['all 0', 'after']) and warning.startswith(WARNING)


@pytest.mark.parametrize('head', ['', BASH])
def test_without_its_library_peer_sh_reads_the_makefile(alone, build, scratch, head):  # noqa: F811
    shutil.copy(build / 'tools/peer-sh', scratch)
    (scratch / 'px_make.so').write_text('no library')
    code, output, errors, log = outcome(alone, head + 'X := $(shell echo {1..2} >> log)\nall: ;\n',
                                        f'SHELL={scratch}/peer-sh')
    assert (code, output, log) == (0, '', '1 2\n' if head else '{1..2}\n')
    assert 'cannot preload px_make.so' in errors if head else not errors


@pytest.mark.parametrize('option, code', [('--jbos 2', -signal.SIGTERM), ('--shell /absent', -signal.SIGTERM),
                                          ('--with /absent', 2)])
def test_a_wrong_option_in_a_function_does_not_let_make_succeed(alone, option, code):  # noqa: F811
    alone.write(Makefile='out: $(shell ls *.in)\n\tcat $^ >$@\n', out='stale\n', a_in='new\n')
    os.utime(alone.work / 'out', (1, 1))
    done = alone.run('make', f'SHELL={alone.shell} {option}')
    assert done[0] == code and option.split('/')[-1].split()[0] in done[2]


@pytest.mark.parametrize('tool', ['peer-sh', 'peer-cc'])
def test_a_tool_that_starts_for_each_recipe_loads_no_network_library(build, tool):
    """Loading libzmq, GnuTLS and their dependencies takes longer than the rest of a short recipe."""
    libraries = harness.run('ldd', build / 'tools' / tool, check=True).stdout
    assert 'libc.so' in libraries and 'libzmq' not in libraries and 'libgnutls' not in libraries, libraries
