"""Tuning whole programs: peer-tune -- PROGRAM, profiles that apply by themselves, and self-tuning.
The quality of the choices is tested on models (tests/tune, tests/unit/api_steps.c), not by times.

    tune_programs.py BUILD_DIRECTORY      writes TAP"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
PROGRAM, EMBEDDED = BUILD / 'tests/cluster/tuned', BUILD / 'tests/cluster/tuned-embedded'
LOCAL = ('--px-local', 2, '--px-slots', 1)


class User:
    """A user with an empty home."""

    def __init__(self, scratch):
        self.home = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        self.env = {**harness.ENVIRONMENT, 'XDG_DATA_HOME': str(self.home), 'XDG_CONFIG_HOME': str(self.home)}

    def run(self, *command, **more):
        return harness.run(*command, env=self.env, timeout_s=120, **more)

    def tune(self, *words, budget=3, **more):
        return self.run(BUILD / 'tools/peer-tune', '--budget', budget, *words, **more)

    def start(self, *words):
        """Start the program, and return when it waits between its jobs."""
        process = harness.start(PROGRAM, *words, 'wait', env=self.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.PIPE)
        process.stdout.readline()
        return process

    def files(self, pattern='*.zpl'):
        return sorted((self.home / 'peerexec/profiles').glob(pattern))


def set_number(profile, name, number):
    profile.write_text(re.sub(rf'(name = "{name}"\n    number = )\d+', rf'\g<1>{number}', profile.read_text()))


def mistakes(user):
    for words, code, says in (
            (('--', user.home / 'none'), 2, 'no such program'),
            (('--', 'true'), 2, 'the program ran no job'),
            (('--', 'sh', '-c', 'echo oops >&2; exit 3'), 1, 'exit code 3\noops'),
            (('--', PROGRAM), 5, 'without other peers'),
            (('--with', PROGRAM, '--', PROGRAM), 2, '--px-with'),
            ((PROGRAM,), 2, '-- and a program')):
        done = user.tune(*words)
        yield done.returncode == code and says in done.stderr, f'peer-tune says: {says.splitlines()[0]}', done
    for words, says in ((('--px-profile', user.home / 'none'), 'No such file'),
                        (('--px-profile', 'none', '--px-tune'), 'cannot be combined with')):
        done = user.run(PROGRAM, *words)
        yield done.returncode == 2 and says in done.stderr, f'a program says: {says}', done
    done = user.tune('--local', 2, '--slots', 1, '--json', '-', '--', BUILD / 'examples/bogosity.so', 'tree',
                     '--width 6 --depth 1 --sleep 30')
    yield json.loads(done.stdout)['task'] == 'bogosity.tree', 'a module and its task may follow --', done


def preparing(user):
    task = '--local', 2, '--slots', 1, BUILD / 'examples/bogosity.so', 'tree', '--width 6 --depth 1 --sleep 30'
    user.env['PATH'] = str(user.home)
    done = user.tune('--plot', user.home / 'plots', '--prepare', 'echo prepared', *task)
    yield done.stderr.count('prepared\n') >= 3, '--prepare also precedes the runs of a task', done
    yield 0 <= done.stderr.find('needs gnuplot') < done.stderr.find('prepared') and done.returncode == 2 and \
        len(user.files()) == 1, 'a missing gnuplot is reported before the search, which still saves its profile', done
    done = user.tune('--prepare', 'kill -INT $PPID; while :; do :; done', *task)
    yield done.returncode == 130 and 'failed' not in done.stderr, 'Ctrl-C ends the command of --prepare', done


def whole_program(user):
    done = user.tune('--json', '-', '--grain', '--', PROGRAM, *LOCAL, 'time', 'exit', stdin=None, input='x\n' * 99999)
    summary = json.loads(done.stdout)
    yield {point['name'] for point in summary['points']} == {'square', 'cube', 'tuned.grain'}, \
        'the loops of all jobs are found', done
    yield 'default settings: 1.' in done.stderr, 'each run gets the input, and a time is not compared', done
    profile, = user.files()
    set_number(profile, 'tuned.grain', 7)
    set_number(profile, 'cube', 0)
    done = user.run(PROGRAM, *LOCAL, 'grain')
    yield done.stdout == '64 512\ngrain 7\n' and not done.stderr, 'a plain run uses the profile silently', done
    done = user.run(PROGRAM, *LOCAL, '--px-report', 'exit')
    yield all(words in done.stderr for words in (
        '3 jobs in', 'overhead', str(profile), 'cube: branch number 0, from the profile; 0 subtasks ran remotely',
        'tuned.grain: grain 7, from the profile')), '--px-report names numbers and sources, also after exit ()', done
    done = user.run(PROGRAM, *LOCAL, 'grain', '--px-profile', 'none')
    yield 'grain 32' in done.stdout, '--px-profile none', done
    done = user.run(PROGRAM, 'grain', '--px-report')
    yield 'grain 32' in done.stdout and 'tuned for another cluster' in done.stderr, \
        'another cluster has its defaults', done
    profile.write_text(re.sub('digest = "....', 'digest = "0000', profile.read_text()))
    done = user.run(PROGRAM, *LOCAL, 'grain')
    yield 'grain 7' in done.stdout and not done.stderr, 'a profile survives a recompilation', done
    moved = profile.rename(user.home / 'moved')
    done = user.run(PROGRAM, *LOCAL, 'grain', '--px-profile', moved)
    yield 'grain 7' in done.stdout, '--px-profile FILE', done
    profile.write_text(moved.read_text().replace('runs =', 'rnus ='))
    done = user.run(PROGRAM, *LOCAL, 'grain')
    yield done.returncode == 0 and 'grain 32' in done.stdout and f'{profile}: line 7: rnus' in done.stderr, \
        'a damaged profile is a warning', done
    done = user.run(BUILD / 'tools/peer-run', '--local', 1, '--json', '-', BUILD / 'examples/bogosity.so', 'tree',
                    '--width 6 --depth 1 --sleep 30')
    yield done.returncode == 0 and f'{profile}: line 7' in done.stderr, 'for peer-run, too', done
    yield '"overhead_percent"' in done.stderr and 'scheduling and transfers' in done.stderr, \
        'whose summary has the overhead', done


def changing_output(user):
    """A trial that is cut off for being slow has no output to compare, so the budget allows for several."""
    done = user.tune('--grain', '--', PROGRAM, 'grain', budget=24)
    yield done.returncode == 6 and "only the run with the default settings prints 'grain 32'" in done.stderr and \
        not user.files(), \
        'output that depends on a number ends the search', done
    done = user.tune('--grain', '--ignore-output', '--', PROGRAM, 'grain')
    yield done.returncode == 0 and user.files(), '--ignore-output', done


def embedded(user):
    done = user.tune('--slots', 1, '--grain', '--ignore-output', '--', 'sh', '-c', '"$0" && true', EMBEDDED, 'a', 'b')
    yield done.returncode == 0 and 'slots-here = 1' in user.files()[0].read_text(), \
        'an application that embeds the library is tuned, also below a script', done
    set_number(user.files()[0], 'tuned.grain', 7)
    done = user.run(EMBEDDED)
    yield 'grain 32' in done.stdout, 'it reads no profile by itself', done
    done = user.run(EMBEDDED, '')
    yield 'grain 7' in done.stdout, 'but with px_peer_options.profile', done


def self_tuning(user):
    first = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield first.stdout == '64 512\n' and 'continues after run 1' in first.stderr, 'the first run begins a search', first
    (profile,), (history,) = user.files(), user.files('*.runs')
    before = profile.read_text(), history.read_text()
    killed = user.start(*LOCAL, '--px-tune')
    killed.kill()
    killed.communicate()
    yield (profile.read_text(), history.read_text()) == before, 'a run that is killed changes nothing'
    waiting = user.start(*LOCAL, '--px-tune')
    said = user.run(PROGRAM, *LOCAL, '--px-tune').stderr + waiting.communicate('')[1]
    yield said.count('another run of the program') == 2 and (profile.read_text(), history.read_text()) == before, \
        'nor do concurrent runs', said
    said = ''.join(user.run(PROGRAM, *LOCAL, '--px-tune', 'exit').stderr for _ in range(3))
    runs = [json.loads(line) for line in history.read_text().splitlines()[1:]]
    yield runs[-1]['numbers'] and profile.read_text().count('number = 64') == 2, \
        'a trial is recorded, and does not change the profile', said
    history.write_text(json.dumps({'format': 2, 'phase': 'watch', 'round': 0, 'saved': {}, 'other': {}}))
    before = profile.read_text(), history.read_text()
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield not done.stderr and (profile.read_text(), history.read_text()) == before, \
        'a search that has ended with the defaults writes nothing more', done
    set_number(profile, 'cube', 0)
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield re.search('after run 1: .*cube = 0', done.stderr), 'an edited profile starts a new search', done
    history.write_text(history.read_text() + 'garbage')
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield f'{history}: line 3' in done.stderr and 'after run 1' in done.stderr, 'so does a damaged history', done
    profile.write_text('garbage')
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield done.returncode == 0 and profile.read_text() == 'garbage', 'a damaged profile is not overwritten', done


def fallback(user):
    """A history says that the default is faster than any run can be, so the trial falls behind at once."""
    scan = BUILD / 'examples/scan', 80, '--px-local', 3, '--px-slots', 1, '--px-tune', '--px-report'
    user.run(*scan)
    history, = user.files('*.runs')
    history.write_text('{"format":1}\n' + 3 * '{"elapsed_ns":1000,"subtasks":81,"numbers":{}}\n')
    done = user.run(*scan)
    yield 'branch number 1, tried in this run' in done.stderr and 'then 64' in done.stderr, \
        'a slow trial returns to the best number while its job runs', done


def write_history(path, phase, saved, other, seconds):
    """Write the first runs of a confirmation. `seconds` has the times of the saved and the other setting."""
    order = [bin(run).count('1') % 2 for run in range(11)]
    runs = [{'elapsed_ns': int(seconds[at] * 1e9), 'subtasks': 1, 'numbers': (saved, other)[at]} for at in order]
    head = {'format': 2, 'phase': phase, 'round': 0, 'saved': saved, 'other': other}
    path.write_text(''.join(json.dumps(line) + '\n' for line in (head, *runs)))


def confirmation(user):
    """Five pairs agree, so the sixth is trimmed, however long its real run takes."""
    user.run(PROGRAM, *LOCAL, '--px-tune')
    (profile,), (history,) = user.files(), user.files('*.runs')
    write_history(history, 'confirm', {}, {'cube': 1}, (20, 20))
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield 'tuning continues' in done.stderr and 'comparing' not in done.stderr and \
        'number = 1' not in profile.read_text(), \
        'a winner that the pairs refute is not saved', done
    write_history(history, 'confirm', {}, {'cube': 1}, (20, 10))
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield 'cube = 1, 50 % less time in 6 pairs' in done.stderr and 'number = 1' in profile.read_text(), \
        'a confirmed one is saved', done
    before = profile.read_text()
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield not done.stderr and profile.read_text() == before and history.read_text().count('elapsed_ns') == 1, \
        'later runs are measured silently', done
    done = user.tune('--json', '-', '--', PROGRAM, *LOCAL, budget=4)
    summary = json.loads(done.stdout)
    yield profile.read_text() == before and 'profile is unchanged' in done.stderr and summary['profile_kept'] and \
        summary['numbers']['cube'] == 1, 'peer-tune keeps a profile if it cannot confirm a gain', done
    write_history(history, 'recheck', {'cube': 1}, {}, (20, 10))
    done = user.run(PROGRAM, *LOCAL, '--px-tune')
    yield 'was removed' in done.stderr and 'number = 1' not in profile.read_text(), \
        'a number that has stopped paying is withdrawn', done


def released_files(user):
    """Release 0.4.0 wrote this profile and its history, under another name than today's. The speed is changed to one
    that load may cause."""
    shutil.copytree(pathlib.Path(__file__).parents[2] / 'compat/stored/self-tuning-1', user.home / 'peerexec/profiles')
    profile, = user.files()
    profile.write_text(profile.read_text().replace('speed = 100', 'speed = 7'))
    done = user.run(BUILD / 'examples/scan', 40, '--px-local', 3, '--px-slots', 4, '--px-tune', '--px-report')
    yield f'profile {profile}' in done.stderr and user.files() == [profile], 'a profile of 0.4.0 is found', done
    yield 'run 9: file = 3 took' in done.stderr and 'number = 1 ' in profile.read_text() and \
        '# hosts = ' in profile.read_text(), 'and its search continues', done


def by_cluster_file(user):
    path = user.home / 'peerexec/cluster.conf'
    path.parent.mkdir()
    user.run(BUILD / 'tools/peerd', '--new-key', path)
    with harness.Peerd(BUILD, user.home, 'w', '--cluster', 'none', '--key', path, '--listen', 'tcp://127.0.0.1:*',
                       modules=(), slots=2, env={**user.env, 'XDG_CACHE_HOME': str(user.home)}) as peer:
        text = f'{path.read_text()}\ncluster\n    format = 1\n    address = "{peer.address}"\n'
        path.write_text(text + '    tune = yes\n')
        done = user.run(PROGRAM, '--px-slots', 1, '--px-not-here', '--px-want', 1)
    yield user.files() and not done.stderr, 'the cluster file turns self-tuning on', done
    path.write_text(text + '    tune = perhaps\n')
    done = user.run(PROGRAM)
    yield done.returncode == 1 and "'tune' must be yes or no" in done.stderr, 'a wrong value there is an error', done


def main():
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as scratch:
        tap.run(*(part(User(scratch)) for part in (mistakes, preparing, whole_program, changing_output, embedded,
                                                   self_tuning, fallback, confirmation, released_files,
                                                   by_cluster_file)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
