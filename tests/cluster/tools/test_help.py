"""The help of every tool, and what new users meet first: spellings of values, a new cluster, a worker that is ready."""

import json
import re
import shlex
import subprocess

import pytest

import harness

TOOLS = ['peerd', 'peer-run', 'peer-cache', 'peer-cc', 'peer-sh', 'peer-up', 'peer-jobs', 'peer-top', 'peer-tune',
         'peer-bench', 'peer-sim', 'peer-figures']


def output(build, form, option):
    """`form` is a tool with its subcommand, or with "-- COMMAND"."""
    tool, *words = form.split()
    words.insert(0 if '--' in words else len(words), option)
    done = harness.run(build / 'tools' / tool, *words)
    assert (done.returncode, done.stderr) == (0, ''), form
    return done.stdout


def table_of(build, form):
    return json.loads(output(build, form, '--help=json').splitlines()[0])


@pytest.fixture
def forms(build):
    lines = output(build, 'peer-bench', '--help=json').splitlines()[1:]
    return [*TOOLS, 'peer-run -- COMMAND', *(f'peer-bench {json.loads(line)["command"]}' for line in lines)]


def test_the_short_help_fits_one_screen(build, forms):
    for form in forms:
        lines = output(build, form, '-h').splitlines()
        assert lines[0] == 'Examples:' and '--help' in lines[-1], form
        assert len(lines) < 24 and max(map(len, lines)) <= 80, form
        assert form == 'peer-bench' or any(line.startswith('  -') for line in lines), form


def test_the_help_begins_with_examples_and_has_each_option_in_one_group(build, forms):
    for form in forms:
        text, table = output(build, form, '--help'), table_of(build, form)
        names = sorted(option['name'] for option in table['options'])
        assert text.startswith('Examples:\n  # '), form
        assert set(names) <= set(re.findall(r'^  (?:-\w, )*--([\w-]+)', text, re.M)), form
        if form != 'peer-bench':  # which groups its commands
            assert sorted(name for group in table['groups'] for name in group['names'].split()) == names, form
            assert all(f'\n\n{group["heading"]}:\n  -' in text for group in table['groups']), form


def test_the_examples_have_valid_options(build, forms):
    """Options are checked in their order, so --version after them succeeds only if they are all valid."""
    for form in forms:
        tool = form.split()[0]
        for line in re.findall(f'^{tool} .*', table_of(build, form)['examples'], re.M):
            words = shlex.split(line)[1:]
            if tool == 'peer-sh':
                continue  # its options are those of the shell
            end = next((n for n, word in enumerate(words) if word in ('--', 'model.so')), len(words))
            done = harness.run(build / 'tools' / tool, *words[:end], '--version', *words[end:])
            assert done.returncode == 0 and re.fullmatch(r'peer.* [\d.]+\n', done.stdout), (line, done.stderr)


@pytest.mark.parametrize('words', [['--help'], ['-h'], ['-k', '--help'], ['-k', '-h']])
def test_peer_run_shows_the_form_with_a_command_first(build, words):
    done = harness.run(build / 'tools/peer-run', *words)
    assert 'peer-run -- gzip -9 {} ::: *.log' in done.stdout.splitlines()[2] and '--keep-order' in done.stdout


def test_peer_sh_leaves_h_before_a_command_to_the_shell(build, scratch):
    done = harness.run(build / 'tools/peer-sh', '--cluster', 'none', '--shell', 'bash', '-h', '-c', 'echo ran',
                       **harness.user_at(None, scratch))
    assert done.stdout == 'ran\n', done.stderr


def test_the_help_of_a_program_begins_with_examples(build):
    text = harness.run(build / 'examples/uts', '--px-help').stdout
    assert text.startswith('Examples:\n  # ') and '\nChoosing hosts:\n  --px-' in text


@pytest.mark.parametrize('size', ['1000G', '1000GB', '1000GiB'])
def test_a_large_memory_size_reaches_the_constraint(build, size):
    done = harness.run(build / 'tools/peer-run', '--cluster', 'none', '--memory', size, '--', 'echo', ':::', 1)
    assert 'memory>=1000G' in done.stderr


@pytest.mark.parametrize('yes, no', [('TRUE', 'False'), ('Yes', 'NO'), ('on', 'off')])
def test_truth_values_have_many_spellings(build, scratch, yes, no):
    """Limits do not go with in-process, so the error shows that both values were read as true."""
    def error(value):
        (scratch / 'conf').write_text(f'in-process = {yes}\nconfine = {value}\ncommands = {no}\nlog-level = loud\n')
        return harness.run(build / 'tools/peerd', '--cluster', 'none', '--config', scratch / 'conf').stderr

    assert '--in-process' in error(yes) and '--log-level' in error(no) and "'maybe'" in error('maybe')


def test_a_new_cluster_does_not_join_the_peers_of_a_removed_one(build, scratch):
    path = scratch / 'lab.conf'
    harness.run(build / 'tools/peerd', '--new-key', scratch / 'old.key')
    with harness.Peerd(build, scratch, 'old', '--key', scratch / 'old.key', modules=()) as old:
        entry = scratch / f'lab.conf.peers/peer-{old.address.removeprefix("tcp://")}'
        entry.parent.mkdir()
        entry.touch()
        with harness.Peerd(build, scratch, 'new', '--new-cluster', '--cluster', path, '--listen',
                           harness.free_address(), modules=()) as new:
            done = harness.run(build / 'tools/peer-run', '--cluster', path, '--', 'echo', ':::', 1, cwd=scratch)
            assert done.stdout == '1\n' and not entry.exists()
        assert old.address not in new.log.read_text() + done.stderr and 'refused' not in old.log.read_text()


def test_a_serving_program_says_when_it_is_ready(build):
    with harness.start(build / 'examples/uts', '--px-serve', '--px-cluster', 'none', '--px-name', 'worker',
                       stderr=subprocess.PIPE) as server:
        try:
            ready = re.fullmatch(r'.*: ready: serving tasks as worker at (\S+)\n', server.stderr.readline())
            assert ready and [peer['name'] for peer in harness.observe(bool, lambda: harness.top(build, ready[1]))] \
                == ['worker']
        finally:
            server.terminate()
    assert server.returncode == 0


def test_the_exit_codes_of_a_health_check(build, scratch):
    def check(*words):
        done = harness.run(build / 'tools/peer-top', '--join', peer.address, *words)
        return done.returncode, done.stdout.partition(' - ')[0]

    with harness.Peerd(build, scratch, 'only', '--cluster', 'none', modules=()) as peer:
        assert harness.observe(lambda seen: not seen[0], lambda: check('--nagios')) == (0, 'PEEREXEC OK')
        assert check('--nagios', '--expect', 2) == (2, 'PEEREXEC CRITICAL')
        assert check('--expect', 2) == (3, 'PEEREXEC CRITICAL')
        assert check('--expect', 'many', '--nagios') == (3, 'PEEREXEC UNKNOWN')
        assert check('--nagios', '--key', scratch / 'missing') == (3, 'PEEREXEC UNKNOWN')
    assert check('--nagios') == (2, 'PEEREXEC CRITICAL')
