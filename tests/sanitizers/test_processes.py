"""Work for the sanitizers: many commands at once keep the client's threads, its file server, the virtual roots and the
commits busy side by side. No check depends on time or order. The daemon exits normally, so its leaks are found, too."""

import os

import pytest

import harness

NUMBERS = range(1, 13)


@pytest.fixture
def submit(build, scratch, lan):
    """A function that runs a program in scratch/home/work, with its tasks on another host, and returns its output."""
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    user, far, key = harness.user_at(lan.host(), scratch / 'home'), lan.host(), scratch / 'key'
    user['env']['PATH'] = '/usr/bin:/bin'
    (scratch / 'home/work').mkdir()
    harness.run(build / 'tools/peerd', '--new-key', key, check=True)

    def run(*words, program='tools/peer-run', prefix='--', where='not-here', **more):
        done = harness.run(build / program, f'{prefix}key', key, f'{prefix}join', peer.address,
                           *[prefix + where] * bool(where), *words, cwd=scratch / 'home/work',
                           timeout_s=3 * harness.TIMEOUT_S, **user, **more)
        assert done.returncode == 0, done.stderr
        return done.stdout

    with harness.Peerd(build, scratch, 'far', '--key', key, '--listen', f'tcp://{far.address}:*', '--journal',
                       scratch / 'journal', host=harness.Masked(far, scratch / 'home'), slots=4, modules=(), cwd='/',
                       env=harness.without_programs(scratch)) as peer:
        run.namespace = os.readlink(f'/proc/{far.holder.pid}/ns/net')
        yield run
        assert peer.end() == 0


@pytest.fixture
def work(submit, scratch):
    """The current directory of the submitter, with an input file for each number."""
    directory = scratch / 'home/work'
    (directory / 'common').write_text('x' * 300_000)
    for n in NUMBERS:
        (directory / f'{n}.in').write_text(f'{n}\n')
    return directory


def lines(values):
    return ''.join(f'{value}\n' for value in values)


@pytest.mark.parametrize('options', [[], ['--line-buffer', '--joblog', '../log'], ['--copy']], ids=' '.join)
def test_commands_read_and_commit(submit, work, options):
    script = 'mkdir {.}.d && cat {} common >{.}.d/new && mv {.}.d/new {.}.d/out && cat {} && rm {}'
    output = submit('-k', *options, '--', script, stdin=None, input=lines(f'{n}.in' for n in NUMBERS))
    assert output == lines(NUMBERS)
    assert all((work / f'{n}.d/out').read_text() == f'{n}\n' + 'x' * 300_000 for n in NUMBERS)
    assert not list(work.glob('*.in'))


def test_conflicting_commands_run_again(submit, work):
    (work / 'count').write_text('0\n')
    submit('--', 'read n <count; echo $((n + 1)) >count; echo {} >>list', ':::', *NUMBERS[:6])
    assert (work / 'count').read_text() == '6\n'
    assert sorted(map(int, (work / 'list').read_text().split())) == list(NUMBERS[:6])


def test_an_unused_virtual_root_expires_during_a_command(submit):
    """The root of the first command is destroyed after a second, and its thread ends before the executor."""
    assert submit('-k', '--', 'sleep {}; echo {}', ':::', 0, 3) == lines([0, 3])


def test_large_outputs_arrive_in_chunks(submit, work):
    submit('--', 'yes {} | head -c 17000000 >{}.out', ':::', 1, 2)
    assert all((work / f'{n}.out').read_text() == f'{n}\n' * 8_500_000 for n in (1, 2))


def test_persistent_workers(submit, work):
    script = 'while read n; do cp $n.in $n.out; cat $n.in; done'
    assert submit('-k', '--server', '--', script, ':::', *NUMBERS) == lines(NUMBERS)
    assert all((work / f'{n}.out').read_text() == f'{n}\n' for n in NUMBERS)


def test_detached_commands(submit, work):
    job = submit('--detach', '-k', '--', 'tee {.}.out <{}', ':::', *(f'{n}.in' for n in NUMBERS), where='').strip()
    assert submit('--attach', job, where='') == lines(NUMBERS)
    assert all((work / f'{n}.out').read_text() == f'{n}\n' for n in NUMBERS)


def test_shipped_program(submit):
    assert submit(8, program='tests/cluster/meet', prefix='--px-') == lines([submit.namespace] * 8)
