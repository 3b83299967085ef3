"""Sizes of appended files, directory listings, live files and /dev/stdout: what commands that run at the same time
observe is what some interleaving under xargs -P gives, and they are restarted only if that needs it."""

import pytest

PYTHON = '#!/usr/bin/python3\nimport fcntl, glob, os, pathlib, subprocess, sys\nn = sys.argv[1]\n' \
         'def attend():\n    subprocess.run(["attend", n], check=True)\n'
SHELL = '#!/bin/bash\nn=$1\nattend () { command attend $n; }\n'


def run_together(cluster, script, *options, before=None, has_fuse=True):
    """Run two remote commands that both reach `attend` before either ends. Return the process and the restarts."""
    cluster.add_worker('--slots', 2, has_fuse=has_fuse)
    cluster.put('step', script)
    for name, text in (before or {}).items():
        cluster.put(name, text)
    run = cluster.start('peer-run', '--not-here', '--no-learn', '-k', *options, '--', './step', ':::', 1, 2)
    cluster.held(2)
    cluster.release_all()
    return cluster.finish(run), len(cluster.witness.attempts) - 2


def lines_of(cluster, name):
    return sorted((cluster.project / name).read_text().splitlines())


# ---- sizes and offsets

LOCKED = 'file = open("log", "ab", 0)\nfcntl.flock(file, fcntl.LOCK_EX)\n'
OFFSETS = {
    'seek under a lock': (PYTHON + LOCKED + 'print(file.seek(0, 2))\nfile.write(b"entry\\n")\nfile.close()\n', ()),
    'tell under a lock': (PYTHON + LOCKED + 'file.write(b"entry\\n")\nprint(file.tell() - 6)\nfile.close()\n', ()),
    'another lock file': (PYTHON + 'lock = open("lock", "a")\nfcntl.flock(lock, fcntl.LOCK_EX)\n'
                          'with open("log", "a") as file:\n    print(file.tell())\n    file.write("entry\\n")\n'
                          'lock.close()\n', ()),
    'a directory as lock': (PYTHON + 'os.mkdir("lock" + n)\nwith open("log", "a") as file:\n    print(file.tell())\n'
                            '    file.write("entry\\n")\nos.rmdir("lock" + n)\n', ()),
    'a look after the write': (PYTHON + 'file = open("log", "ab", 0)\nfile.write(b"entry\\n")\n'
                               'print(os.fstat(file.fileno()).st_size - 6)\n', ()),
    'in order': (PYTHON + 'with open("log", "a") as file:\n    print(file.tell())\n    file.write("entry\\n")\n',
                 ('-j', 1)),
    'stat under flock': (SHELL + 'flock log sh -c "stat -c %s log; echo entry >>log"\n', ()),
    'the descriptor of flock': (SHELL + 'flock log sh -c "stat -Lc %s /dev/fd/3; echo entry >>log"\n', ()),
}


def in_both_modes(cases, only_with_fuse=()):
    return pytest.mark.parametrize('case, has_fuse', [(case, has_fuse) for case in cases for has_fuse in (True, False)
                                                      if has_fuse or case not in only_with_fuse])


@in_both_modes(OFFSETS, only_with_fuse=('a directory as lock', 'a look after the write', 'in order'))
def test_offsets_in_a_shared_file_are_exact(cluster, case, has_fuse):
    script, options = OFFSETS[case]
    run, _ = run_together(cluster, script + ('attend()\n' if script.startswith(PYTHON) else 'attend\n'), *options,
                          before={'log': 'head\n'}, has_fuse=has_fuse)
    assert (run.code, sorted(map(int, run.output.split()))) == (0, [5, 11])
    assert lines_of(cluster, 'log') == ['entry', 'entry', 'head']


def test_offsets_are_those_of_a_serial_loop_in_copy_mode(cluster):
    cluster.add_worker('--slots', 2, has_fuse=False)
    cluster.put('log', 'head\n')
    cluster.put('step', OFFSETS['in order'][0])
    run = cluster.run('peer-run', '--not-here', '-k', '-j', 1, '--', './step', ':::', *range(8))
    assert (run.code, [*map(int, run.output.split())]) == (0, [*range(5, 53, 6)])


LOGGERS = {
    'flock and sh': 'log () { flock log sh -c "echo $1 $n >>log"; }',
    'flock and tee': 'log () { echo $1 $n | flock log tee -a log >/dev/null; }',
    'a descriptor': 'log () { (flock 9; echo $1 $n >&9) 9>>log; }',
    'a lock file': 'log () { (flock 9; date "+$1 $n" >>log) 9>lock; }',
    'no lock': 'log () { python3 -c "import sys; print(*sys.argv[1:], file=open(\'log\', \'a\'))" $1 $n; }',
}


@pytest.mark.parametrize('logger, before', [(logger, before) for logger in LOGGERS for before in ('head\n', None)
                                            if before or logger not in ('a descriptor', 'no lock')])
def test_commands_that_only_append_run_once(cluster, logger, before):
    """bash and Python examine the log, so they might write a header if it is empty."""
    run, n_restarts = run_together(cluster, SHELL + LOGGERS[logger] + '\nlog start; attend; log end\n',
                                   before=before and {'log': before})
    assert (run.code, run.errors, n_restarts) == (0, '', 0)
    assert lines_of(cluster, 'log') == ['end 1', 'end 2', *['head'] * bool(before), 'start 1', 'start 2']


@pytest.mark.parametrize('has_fuse', [True, False])
@pytest.mark.parametrize('encoding, n_marks', [('utf-8-sig', 1), ('utf-8', 0)])
def test_a_new_log_gets_at_most_one_byte_order_mark(cluster, encoding, n_marks, has_fuse):
    script = f'with open("log", "a", encoding="{encoding}") as log:\n    log.write("\\u00fc" + n + "\\n")\nattend()\n'
    run, n_restarts = run_together(cluster, PYTHON + script, has_fuse=has_fuse)
    assert (run.code, n_restarts) == (0, n_marks), run.errors
    assert (cluster.project / 'log').read_bytes().count(b'\xef\xbb\xbf') == n_marks


def test_a_serial_loop_sees_the_links_of_earlier_commands(cluster):
    run, _ = run_together(cluster, SHELL + 'stat -c %h data; attend; ln data copy$n\n', '-j', 1, before={'data': 'x'})
    assert (run.code, run.output) == (0, '1\n2\n')


# ---- listings

NUMBERS = {
    'mkdir -p': SHELL + 'mine=runs/$(ls runs | wc -l); mkdir -p $mine; attend; echo $n >$mine/result\n',
    'makedirs': PYTHON + 'mine = f"runs/{len(os.listdir(\'runs\'))}"\nattend()\nos.makedirs(mine, exist_ok=True)\n'
                         'open(mine + "/result", "w").write(n)\n',
    'a suffix': SHELL + 'mine=runs/$(ls runs | wc -l)-$n; mkdir $mine; attend; echo $n >$mine/result\n',
    'a file': SHELL + 'mine=runs/$(ls runs | wc -l); attend; echo $n >$mine\n',
    'a renamed file': SHELL + 'mine=runs/$(ls runs | wc -l); attend; echo $n >tmp$n; mv -T tmp$n $mine\n',
}


SERIES = {
    'an absolute path': 'mine = f"run{len(glob.glob(os.getcwd() + \'/run*\'))}"\nattend()\n'
                        'os.makedirs(mine, exist_ok=True)\nopen(mine + "/result", "w").write(n)\n',
    'a file': 'mine = f"run{len(glob.glob(\'run*\'))}"\nattend()\nopen(mine, "w").write(n)\n',
    'a log': 'mine = f"run{len(glob.glob(\'run*\'))}"\nattend()\nopen(mine, "a").write(n + "\\n")\n',
    'a later listing': 'mine = f"run{len(glob.glob(os.getcwd() + \'/run*\'))}"\nlog = open(mine, "w")\n'
                       'subprocess.run("ls")\nattend()\nlog.write(n)\n',
}


@in_both_modes(SERIES)
@pytest.mark.parametrize('options', [(), ('--once',)])
def test_a_run_number_beside_python_modules_is_not_taken_twice(cluster, case, has_fuse, options):
    run, _ = run_together(cluster, PYTHON + SERIES[case], *options, has_fuse=has_fuse,
                          before={'helper.py': '', 'run0': '', 'run1': ''})
    taken = sorted(path.name for path in cluster.project.glob('run*'))
    assert (bool(run.code), taken) == (bool(options), [f'run{n}' for n in range(3 if options else 4)]), run.errors


@in_both_modes(NUMBERS)
def test_each_command_takes_a_run_number_of_its_own(cluster, case, has_fuse):
    run, _ = run_together(cluster, NUMBERS[case], before={'runs/0': '0'}, has_fuse=has_fuse)
    assert run.code == 0, run.errors
    assert sorted(path.name[0] for path in (cluster.project / 'runs').iterdir()) == ['0', '1', '2']
    assert sorted(path.read_text().strip() for path in (cluster.project / 'runs').rglob('*') if path.is_file()) == \
        ['0', '1', '2']


@pytest.mark.parametrize('has_fuse', [True, False])
def test_a_run_number_is_not_shared_with_a_directory_that_appears_after_the_listing(cluster, has_fuse):
    cluster.add_worker(has_fuse=has_fuse)
    cluster.put('runs/0/result', '0')
    cluster.put('step', SHELL + 'mine=runs/$(ls runs | wc -l); attend; mkdir -p $mine; echo mine >$mine/result\n')
    run = cluster.start('peer-run', '--not-here', '--no-learn', '--', './step', ':::', 1)
    cluster.held()
    cluster.put('runs/1/result', 'other\n')
    cluster.release_all()
    assert cluster.finish(run).code == 0, run.errors
    assert [lines_of(cluster, f'runs/{n}/result') for n in (1, 2)] == [['other'], ['mine']]


COUNTERS = {
    'ls': SHELL + 'echo $n >parts/$n; ls parts | grep -c "^[12]"; attend\n',
    'a pattern': SHELL + 'echo $n >part$n; set -- part[12]; echo $#; attend\n',
    'find': SHELL + 'touch parts/of$n/done; find parts -name done | wc -l; attend\n',
    'glob': PYTHON + 'open("part" + n, "w").close()\nprint(len(glob.glob("part[12]")))\nattend()\n',
    'pathlib': PYTHON + 'open("part" + n, "w").close()\nprint(len(list(pathlib.Path().glob("part[12]"))))\nattend()\n',
    'an absolute path': PYTHON + 'open("part" + n, "w").close()\n'
                                 'print(len(glob.glob(os.getcwd() + "/part[12]")))\nattend()\n',
    'directories': SHELL + 'mkdir part$n; set -- part[12]; echo $#; attend\n',
    'a lock': SHELL + 'flock lock sh -c "ls parts | grep -c ^[ab] | xargs expr 1 +; touch parts/$(tr 12 ab <<<$n)"\n'
                      'attend\n',
}


@in_both_modes(COUNTERS, only_with_fuse=('glob', 'pathlib', 'an absolute path'))
def test_the_last_command_counts_all_parts(cluster, case, has_fuse):
    run, _ = run_together(cluster, COUNTERS[case], before={'parts/of1/in': '', 'parts/of2/in': '', 'lock': ''},
                          has_fuse=has_fuse)
    assert (run.code, max(run.output.split())) == (0, '2'), run.errors


UNDISTURBED = {
    'a redirection': SHELL + '{ ls; attend; } >out$n\n',
    'a pattern before the output': SHELL + 'cat *.py >/dev/null; attend; echo $n >out$n\n',
    'a common directory': SHELL + 'ls >/dev/null; mkdir -p results; attend; echo $n >results/$n\n',
    'a sweep': SHELL + 'mkdir case$n; cp *.py case$n; attend\n',
    'a sweep with a common number': SHELL + 'mkdir v1-case$n; cp *.py v1-case$n; attend\n',
    'a numbered directory': SHELL + 'cat *.py >/dev/null; attend; mkdir out$n\n',
    'a common directory with a number': PYTHON + 'import helper\nattend()\nos.makedirs("resnet50", exist_ok=True)\n',
    'a common log': SHELL + 'echo $n >>log; ls >/dev/null; attend\n',
    'an import after a write': PYTHON + 'open("out" + n, "w").close()\nimport helper\nattend()\n',
    'an import before mkdir': PYTHON + 'import helper\nattend()\nos.mkdir("out" + n)\n',
    'python -c': SHELL + 'echo $n >out$n; python3 -c "import helper"; attend\n',
    'package metadata': PYTHON + 'open("out" + n, "w").close()\nimport importlib.metadata as m\nm.entry_points()\n'
                                 'attend()\n',
}


@in_both_modes(UNDISTURBED, only_with_fuse=('a common directory', 'a common directory with a number'))
def test_a_listing_that_decides_nothing_is_no_conflict(cluster, case, has_fuse):
    run, n_restarts = run_together(cluster, UNDISTURBED[case], before={'helper.py': ''}, has_fuse=has_fuse)
    assert (run.code, n_restarts) == (0, 0), run.errors


@pytest.mark.parametrize('has_fuse', [True, False])
def test_a_listing_after_a_write_does_not_fail_a_command_that_starts_once(cluster, has_fuse):
    run, _ = run_together(cluster, SHELL + 'echo $n >in$n; cat *.py; attend; mkdir out$n\n', '--once',
                          before={'helper.py': ''}, has_fuse=has_fuse)
    assert run.code == 0, run.errors


# ---- listings for a known pattern

def run_both(cluster, *words, has_fuse=True, **environment):
    """Like run_together (), for a whole command line."""
    cluster.add_worker('--slots', 2, has_fuse=has_fuse)
    run = cluster.start(*words, **environment)
    cluster.held(2)
    cluster.release_all()
    return cluster.finish(run), len(cluster.witness.attempts) - 2


def run_line(cluster, line, *options, inputs=('1', '2'), has_fuse=True):
    cluster.put('sub/in', '')
    return run_both(cluster, 'peer-run', '--not-here', '--no-learn', *options, '--', line + '; attend {#}', ':::',
                    *inputs, has_fuse=has_fuse, SHELL='/bin/bash')


def names_of(cluster, pattern):
    return sorted(path.name for path in cluster.project.rglob(pattern))


SCRATCH = 'echo a >{}.tmp1; echo b >{}.tmp2; cat {}.tmp1 {}.tmp2 >{}.out; '
OWN_FILES = {
    'rm': SCRATCH + 'rm -f {}.tmp*',
    'a loop': SCRATCH + 'for f in {}.tmp[12]; do rm "$f"; done',
    'a pipeline': SCRATCH + 'cat {}.tmp? | sort >{}.out && rm {}.tmp?',
    'cd': 'cd sub && ' + SCRATCH + 'cd .. && rm sub/{}.tmp*',
    'an absolute path': SCRATCH + 'rm "$PWD"/{}.tmp*',
    'a trap': '(trap "rm {#}.tmp*" EXIT; ' + SCRATCH.replace('{}.tmp', '{#}.tmp') + ')',
    'bash': SCRATCH + '[[ -s {}.out ]] && cat {}.tmp* | sort >{}.out; rm {}.{tmp,log}* 2>&-',
    'no extension': SCRATCH.replace('{}.tmp', '{.}.tmp') + 'rm {.}.tmp*',
    'a quoted variable': 'f=$(basename {}); ' + SCRATCH + 'rm -f -- "$f".tmp*',
    'a variable': 'f={#}; ' + SCRATCH.replace('{}.tmp', '$f.tmp') + 'rm $f.tmp*',
    'the same with -j 1': SCRATCH + 'rm {}.tmp*',
}


@in_both_modes(OWN_FILES, only_with_fuse=('the same with -j 1',))
def test_a_pattern_for_its_own_files_restarts_no_command(cluster, case, has_fuse):
    run, n_restarts = run_line(cluster, OWN_FILES[case], *('-j', 1) * ('-j 1' in case), inputs=('a *.x', 'a b.x'),
                               has_fuse=has_fuse)
    assert (run.code, n_restarts, names_of(cluster, '*.tmp*')) == (0, 0, []), run.errors
    assert [path.read_text() for path in cluster.project.rglob('*.out')] == ['a\nb\n'] * 2


PART = 'echo {} >{}.tmp1; cat {}.tmp* >part{}; '
MERGERS = {
    'both patterns': PART + 'cat part* | wc -l; rm {}.tmp*',
    'a character of two bytes': PART + 'mv part{} \u00fc{}; LC_ALL=C.UTF-8; [[ 1 ]] && cat ?[12] | wc -l',
    'another program': PART + 'ls | grep -c ^part; rm {}.tmp*',
    'a variable': PART + 'p="part*"; cat $p | wc -l',
    'a quoted prefix': PART + 'p=./pa; cat "$p"rt* | wc -l',
    'a sourced file': PART + '. ./count',
    'a script that bash runs itself': PART + '[[ -e part{} ]] && cp count run{} && chmod +x run{} && ./run{}',
}


@in_both_modes(MERGERS)
def test_the_last_command_merges_all_parts_beside_its_own_pattern(cluster, case, has_fuse):
    cluster.put('count', 'cat part* | wc -l\n')
    run, _ = run_line(cluster, MERGERS[case], has_fuse=has_fuse)
    assert (run.code, sorted(run.output.split())) == (0, ['1', '2']), run.errors


@pytest.mark.parametrize('first', [PART, 'echo {} >part{}; touch {}.tmp1; cat {}.tmp*; '])
def test_a_later_listing_excuses_no_merge_and_is_no_polling(cluster, first):
    """The last listing has the other command's part. It comes after the second that polling takes."""
    cluster.add_worker('--slots', 2)
    run = cluster.start('peer-run', '--not-here', '--no-learn', '-k', '--',
                        first + 'cat part* | wc -l; attend {}; sleep 1; rm {}.tmp*',
                        ':::', 1, 2)
    cluster.release(min(cluster.held(2), key=lambda attempt: attempt.number))
    cluster.wait_for((cluster.project / 'part1').exists)
    cluster.release_all()
    assert (cluster.finish(run).code, run.output.split()) == (0, ['1', '2']), run.errors


@pytest.mark.parametrize('waits', ['until cat go* 2>&-; do sleep 0.1; done',
                                   'until sh -c "cat go*" 2>&-; do sleep 0.1; done'])
def test_a_command_that_polls_with_a_pattern_runs_once(cluster, waits):
    cluster.add_worker()
    run = cluster.start('peer-run', '--not-here', '--no-learn', '--',
                        PART + 'for i in 1 2 3 4 5 6 7 8 9; do : go*; done; sleep 1; attend {}; ' + waits, ':::', 1)
    cluster.held()
    cluster.put('go1', '')
    cluster.release_all()
    assert (cluster.finish(run).code, len(cluster.witness.attempts)) == (0, 1), run.errors


def test_a_serial_loop_sees_the_matching_files_of_earlier_commands(cluster):
    run, _ = run_line(cluster, 'echo part*; echo >part{}', '-j', 1)
    assert (run.code, run.output) == (0, 'part*\npart1\n'), run.errors


@pytest.mark.parametrize('line, n_restarts', [(SCRATCH + 'rm {}.tmp*', 0), (MERGERS['both patterns'], 1)])
def test_a_detached_command_runs_again_only_for_matching_names(cluster, line, n_restarts):
    left, _ = run_line(cluster, line, '--detach')
    run = cluster.run('peer-run', '--attach', left.output.strip())
    assert (run.code, run.errors.count('must run again'), run.output.count('2')) == (0, n_restarts, n_restarts)


def test_a_recipe_with_a_pattern_for_its_own_files_runs_once(cluster):
    cluster.put('Makefile', 'all: 1.out 2.out 3.out\n%.out:\n\techo a >$*.tmp1; cat $*.tmp* >$@; \\\n'
                            '\trm $*.tmp*; attend $*; echo >$*.log\n')
    worker = cluster.add_worker('--slots', 2)
    run = cluster.start('make', '-j', 3, 'SHELL=peer-sh -j 1')
    cluster.held(2, on=worker)
    cluster.release_all()
    assert (cluster.finish(run).code, len(cluster.witness.attempts), names_of(cluster, '*.tmp*')) == (0, 3, [])


@pytest.mark.parametrize('removal, is_restarted', [
    ('touch $n.tmp1 out$n; rm $n.tmp*', True), ('touch $n.tmp1 out$n; rm $n.tmp1', False),
    ('mkdir $n.tmp; touch $n.tmp/1 out$n; rm $n.tmp/*; rm -r $n.tmp', False)])
def test_the_remedies_for_an_unknown_pattern_work(cluster, removal, is_restarted):
    run, n_restarts = run_together(cluster, SHELL + removal + '; attend\n')
    assert (run.code, n_restarts) == (0, is_restarted), run.errors
    assert ('name them without wildcards, or keep them in a directory' in run.errors) == is_restarted


CALLER = """import glob, os, pathlib, subprocess
from peerexecutor import PeerExecutor
def call(n, directory):
    os.chdir(directory)
    for name in f'{n}.tmp1', f'{n}.tmp2', f'part{n}':
        open(name, 'w').close()
    found = len(%s)
    for name in glob.glob(f'{n}.tmp*'):
        os.remove(name)
    subprocess.run(['attend', str(n)], check=True)
    os.chdir('.' if directory == '.' else '..')
    return found
if __name__ == '__main__':
    with PeerExecutor('--not-here', '--no-learn') as executor:
        futures = [executor.submit(call, n, os.environ['FOLDER']) for n in (1, 2)]
        print(*sorted(future.result() for future in futures))
"""
CALLS = {  # with the two results
    'glob': ('glob.glob(f"{n}.tmp[12]")', '2 2'),
    'iglob': ('list(glob.iglob(f"{n}.tmp?".encode()))', '2 2'),
    'pathlib': ('list(pathlib.Path().glob(f"{n}.tmp*"))', '2 2'),
    'all parts': ('glob.glob(f"{n}.tmp1*") * 0 + glob.glob("part*")', '1 2'),
    'all parts with pathlib': ('list(pathlib.Path().glob("part?"))', '1 2'),
    'listdir inside iglob': ('[x for _ in glob.iglob(f"{n}.*1") for x in os.listdir() if "part" in x]', '1 2'),
}


@in_both_modes(CALLS)
def test_only_the_names_that_match_restart_a_python_call(cluster, case, has_fuse):
    """The files are in a directory without modules, since copy mode validates no other listing of Python."""
    expression, expected = CALLS[case]
    cluster.put('script.py', CALLER % expression)
    cluster.put('sub/in', '')
    run, n_restarts = run_both(cluster, 'python3', 'script.py', has_fuse=has_fuse,
                               FOLDER='.' if has_fuse else 'sub')
    assert (run.code, run.output.strip(), n_restarts) == (0, expected, expected == '1 2'), run.errors


# ---- live files

def start_live(cluster, script, *inputs):
    cluster.add_worker('--slots', 2)
    cluster.put('step', script)
    return cluster.start('peer-run', '--not-here', '--no-learn', '--live', 'out', '--', './step', ':::', *inputs)


def await_text(cluster, name, text):
    cluster.wait_for(lambda: (cluster.project / name).exists() and text in (cluster.project / name).read_text())


@pytest.mark.parametrize('later', ['text=$(cat out/summary); echo "$text done" >out/summary', 'wc -l out/summary',
                                   'sed -i s/started/done/ out/summary'])
def test_a_live_file_that_another_process_has_changed_is_not_read(cluster, later):
    cluster.put('out/summary', '')
    run = start_live(cluster, SHELL + f'echo started >out/summary; attend; {later}\n', 1)
    cluster.held()
    await_text(cluster, 'out/summary', 'started')
    cluster.put('out/summary', 'started\nother\n')
    cluster.release_all()
    assert cluster.finish(run).code != 0 and 'it reads or updates the --live file out/summary' in run.errors
    assert (lines_of(cluster, 'out/summary'), len(cluster.witness.attempts)) == (['other', 'started'], 1)


def test_a_command_reads_and_then_replaces_its_own_checkpoint(cluster):
    run = start_live(cluster, SHELL + 'echo first >out; attend; sed -i s/first/second/ out; command attend 2\n', 1)
    for text in 'first', 'second':
        attempts = cluster.held()
        await_text(cluster, 'out', text)
        cluster.release(*attempts)
    assert (cluster.finish(run).code, lines_of(cluster, 'out')) == (0, ['second']), run.errors


def test_commands_append_to_one_live_file_and_reread_their_own(cluster):
    run = start_live(cluster, SHELL + 'mkdir -p out; echo $n >out/own$n\n'
                                      'flock out/log sh -c "echo start $n >>out/log"\n'
                                      'attend; cat out/own$n; flock out/log sh -c "echo end $n >>out/log"\n', 1, 2)
    cluster.held(2)
    for n in '12':
        await_text(cluster, 'out/log', f'start {n}')
    cluster.release_all()
    assert (cluster.finish(run).code, sorted(run.output.split())) == (0, ['1', '2']), run.errors
    assert lines_of(cluster, 'out/log') == ['end 1', 'end 2', 'start 1', 'start 2']


@pytest.mark.parametrize('takes', ['mkdir out/busy', '(set -C; : >out/busy)', 'ln -s $$ out/my.lock',
                                   'mkdir out/lock && echo $$ >out/lock/owner'])
def test_a_discarded_attempt_leaves_no_lock_in_a_live_directory(cluster, takes):
    cluster.put('out/log', '')
    cluster.put('input', 'old\n')
    run = start_live(cluster, SHELL + f'until {takes}; do sleep 0.1; done\necho locked >>out/log; cat input; attend\n'
                                      'rm -rf out/busy out/*lock\n', 1)
    cluster.held()
    await_text(cluster, 'out/log', 'locked')
    assert [path.name for path in (cluster.project / 'out').iterdir()] == ['log']
    cluster.put('input', 'newer\n')
    cluster.release_all()
    assert (cluster.finish(run).code, run.output) == (0, 'newer\n')


def test_commands_take_turns_with_a_directory_in_a_live_directory(cluster):
    cluster.put('out/log', '')
    run = start_live(cluster, SHELL + 'log () { until mkdir out/busy 2>/dev/null; do sleep 0.05; done\n'
                                      '    echo $1 $n >>out/log; sleep 0.5; rmdir out/busy; }\n'
                                      'log start; attend; log end\n', 1, 2)
    cluster.held(2)
    cluster.release_all()
    assert cluster.finish(run).code == 0, run.errors
    assert set(lines_of(cluster, 'out/log')) == {'end 1', 'end 2', 'start 1', 'start 2'}
    assert not (cluster.project / 'out/busy').exists()


# ---- /dev/stdout

@pytest.mark.parametrize('options, has_fuse', [(('--cluster', 'none'), True), (('--not-here',), True),
                                               (('--not-here',), False), (('--not-here', '--copy'), True)])
def test_opening_standard_output_by_name_erases_nothing(cluster, options, has_fuse):
    cluster.add_worker(has_fuse=has_fuse)
    run = cluster.run('peer-run', *options, '--', 'echo a; echo b >/dev/stdout; echo c; seq {} >/dev/fd/1; '
                      'echo d >&2; echo e >/dev/stderr; echo f >&2', ':::', 300000)
    assert (run.code, run.output.split()) == (0, ['a', 'b', 'c', *map(str, range(1, 300001))])
    assert run.errors.endswith('d\ne\nf\n')


def test_a_persistent_worker_may_open_standard_error_by_name(cluster):
    run = cluster.run('peer-run', '--cluster', 'none', '-j', 1, '--persistent', '--', 'sh', '-c',
                      'while read n; do echo long line $n >&2; echo $n >/dev/stderr; echo; done', ':::', 1, 2)
    assert (run.code, run.errors) == (0, 'long line 1\n1\nlong line 2\n2\n')


def test_output_that_passes_through_a_background_process_is_kept(cluster):
    cluster.put('step', SHELL + 'exec > >(tee log$n) 2>&1\necho $n\n')
    run = cluster.run('peer-run', '--cluster', 'none', '-k', '--', './step', ':::', *range(20))
    assert (run.code, run.output.split()) == (0, [*map(str, range(20))])


def test_a_background_process_may_print_after_its_command_has_ended(cluster):
    cluster.put('step', SHELL + 'case $n in\n1) (attend; seq 100000 && seq 100000 >&2 && touch finished) & ;;\n'
                                '2) attend; until test -e finished; do sleep 0.05; done ;;\nesac\n')
    run = cluster.start('peer-run', '--cluster', 'none', '-j', 1, '--', './step', ':::', 1, 2)
    cluster.held(2)
    cluster.release_all()
    assert (cluster.finish(run).code, run.output) == (0, '')
