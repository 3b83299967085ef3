"""Each line of a cluster file or key file that has no effect gives a warning, and the file still works."""

import pathlib
import re
import signal

import harness
import namespaces
import pytest

FILE = f'/home/alice/{namespaces.CLUSTER_FILE}'
PROGRAM = '''#include <peerexec/peerexec.h>
static int squares[4];
static void square (size_t i, void *context) { squares[i] = i * i; }
int main (int argc, char **argv)
{
    px_start (&argc, &argv);
    return px_parallel_for (0, 4, square, NULL, PX_WRITES (squares));
}
'''
# The lines that are added to the section "cluster", and the warning for each of them.
MISTAKES = {
    'not indented': {'detect-ms = 30000': "'detect-ms' is ignored: the line is not indented; indent it"},
    'misspelt': {'    detect_ms = 30000': "'detect_ms' is ignored: .*no such key; did you mean detect-ms"},
    'capitals': {'\tNot-Here = yes': "'Not-Here' is ignored: .*did you mean not-here"},
    'both': {'detectms=30000': "'detectms' is ignored: .*did you mean detect-ms"},
    'an option of peerd': {'    slots = 4': "'slots' is ignored: it is an option of peerd"},
    'unknown': {'    colour = red': "'colour' is ignored: this release has no such key; correct the line"},
    'a bare address': {'    tcp://127.0.0.1:1': "'tcp' is ignored: an address needs its key"},
    'a wrong section': {'    cluster': "'cluster' is ignored: .*stand alone", 'cluster:': "'cluster' is .*stand alone"},
    'no equals sign': {'    detect-ms 30000': "'detect-ms' is ignored: the line has no '='"},
    'a colon': {'    detect-ms: 30000': "'detect-ms' is ignored: .*key = value"},
    'twice': {'    tune = no': None, '    tune = yes': r"'tune' is ignored: line \d+ has already set this key"},
    'a unit': {'    detect-ms = 300 s': "the text after the first value of 'detect-ms' is ignored"},
    'two addresses': {'    address = "tcp://127.0.0.1:1", "tcp://127.0.0.1:2"': "the text after the first value"},
    'after a mistake': {'tune = no': "'tune' is ignored",
                        '    not-here = no': r"'not-here' is ignored: line \d+ is not"},
    'another section': {'metadata': None, '    tune = yes': "'tune' is ignored: .*outside the section 'cluster'"},
    'as in INI files': {'[cluster]': 'this line is ignored', '; a comment': 'this line is ignored'},
    'beside the section': {'cluster detect-ms = 30000': "the text after 'cluster' is ignored"},
    'no mistake': {'    detect-ms = "30000"  # slow hosts': None, '': None, '  # tune = yes': None, 'cluster': None,
                   '\ttune=no': None},
}


@pytest.fixture
def file(build, scratch):
    """A cluster file whose peer is running."""
    path = scratch / 'lab.conf'
    harness.run(build / 'tools/peerd', '--new-key', path, check=True)
    with harness.Peerd(build, scratch, 'worker', '--key', path, '--listen', 'tcp://127.0.0.1:*', modules=()) as peer:
        path.write_text(f'{path.read_text()}\ncluster\n    format = 1\n    address = "{peer.address}"\n')
        yield path


def append(path, *lines):
    """Return the number of the first new line."""
    text = path.read_text()
    path.write_text(text + ''.join(f'{line}\n' for line in lines))
    return text.count('\n') + 1


@pytest.mark.parametrize('mistake', MISTAKES)
def test_each_ignored_line_is_named(build, file, mistake):
    first = append(file, *MISTAKES[mistake])
    done = harness.run(build / 'tools/peer-jobs', '--cluster', file, check=True)
    expected = [f'peer-jobs: warning: {re.escape(str(file))}:{number}: {warning}'
                for number, warning in enumerate(MISTAKES[mistake].values(), first) if warning]
    warnings = [line for line in done.stderr.splitlines() if 'warning' in line]
    assert len(warnings) == len(expected) and all(map(re.match, expected, warnings)), done.stderr


@pytest.mark.parametrize('value', ['127.0.0.1', 'tpc://127.0.0.1:1', '127.0.0.1:70001', '""',
                                   '\u201c127.0.0.1:1\u201d'])
def test_a_malformed_address_is_named(build, file, value):
    number = append(file, f'    address = {value}')
    done = harness.run(build / 'tools/peer-run', '--cluster', file, '--', 'true', ':::', 1, check=True)
    assert f'{file}:{number}: this address cannot be used' in done.stderr


def test_a_line_has_its_number_in_a_file_from_windows(build, file):
    number = append(file, 'detect-ms = 30000')
    file.write_bytes(file.read_text().replace('\n', '\r\n').encode('utf-16'))
    done = harness.run(build / 'tools/peer-jobs', '--cluster', file, check=True)
    assert re.findall(r'lab.conf:(\d+): ', done.stderr) == [str(number)]


def test_a_warning_shows_no_key_and_no_control_character(build, file):
    secret = re.search('secret-key = "(.*)"', file.read_text())[1]
    append(file, f'    secretkey = "{secret}"', f'    "{secret}"', '\x1b[2Jname = 1')
    done = harness.run(build / 'tools/peer-jobs', '--cluster', file, check=True)
    assert done.stderr.count('is ignored') == 3 and secret[:8] not in done.stderr and '\x1b' not in done.stderr


def test_thousands_of_ignored_lines_are_counted(build, file):
    append(file, *['address = "tcp://127.0.0.1:1"'] * 4000)
    done = harness.run(build / 'tools/peer-jobs', '--cluster', file, check=True)
    assert done.stderr.count('is ignored') == 20 and f'{file}: 3980 more lines are ignored' in done.stderr


def test_the_error_about_a_missing_line_names_the_misplaced_one(build, file):
    file.write_text(file.read_text().replace('    address', 'address'))
    done = harness.run(build / 'tools/peer-jobs', '--cluster', file)
    assert done.returncode != 0 and re.search(r"no address.*; line \d+: 'address' is .*not indented", done.stderr)


@pytest.mark.parametrize('command', [
    ('peer-run', '--', 'true', ':::', '1'), ('peer-run', '--key', FILE, '--cluster', FILE, '--', 'true', ':::', '1'),
    ('peer-run', '--local', '2', '--key', FILE, '--', 'true', ':::', '1'), ('peer-top', '--once'), ('peer-jobs',),
    ('make', '-s', '-j', '2', 'SHELL=peer-sh'), ('peer-cc', 'gcc', '-c', 'program.c'), ('./program',),
    ('peer-up', '--ssh', 'x', '--launcher', 'env X={}', '--', 'true'),
    ('python3', '-c', 'import peerexecutor; peerexecutor.PeerExecutor().submit(abs, 1).result()')], ids=' '.join)
def test_each_program_warns_once(cluster, command):
    cluster.add_worker()
    cluster.put('Makefile', 'all: a b\na b:\n\techo | cat >$@\n')
    cluster.put('program.c', PROGRAM)
    if command == ('./program',):
        assert cluster.run('sh', '-c', 'cc program.c -o program $(pkg-config --cflags --libs peerexec)').code == 0
    append(cluster.near.root / FILE[1:], 'detect-ms = 30000')
    done = cluster.run(*command)
    assert done.code == 0 and done.errors.count("'detect-ms' is ignored") == 1, done.errors


def test_a_daemon_warns_at_its_start_and_at_a_reload(build, scratch, file):
    good = file.read_text()
    number = append(file, 'detect-ms = 30000')
    with harness.Peerd(build, scratch, 'second', '--cluster', file, '--listen', 'tcp://127.0.0.1:*',
                       modules=()) as peer:
        assert peer.says(f"{file}:{number}: 'detect-ms' is ignored")
        file.write_text(f'{good}    detect-ms = 30000\n    tuned = yes\n')
        peer.process.send_signal(signal.SIGHUP)
        assert peer.says(f"{file}:{number + 1}: 'tuned' is ignored")
        assert peer.says("restart this peer to apply the new value of 'detect-ms'")


def test_a_setting_of_a_file_that_gives_only_its_key_is_named(build, scratch, file):
    append(file, '    detect-ms = 30000')
    with harness.Peerd(build, scratch, 'second', '--key', file, '--listen', 'tcp://127.0.0.1:*', modules=()) as peer:
        assert peer.says("'detect-ms' is ignored: this process takes only the key from the file")
        assert peer.log.read_text().count('is ignored') == 1


@pytest.mark.parametrize('command', [('peer-sh', '-c', 'echo | cat >a'), ('peer-cc', 'gcc', '-c', 'empty.c'),
                                     ('peer-run', '--', 'true', ':::', '1')], ids=' '.join)
def test_with_join_a_setting_of_the_default_file_is_named(cluster, command):
    cluster.add_worker()
    cluster.put('empty.c', 'int empty;\n')
    append(cluster.near.root / FILE[1:], '    detect-ms = 30000')
    done = cluster.run(command[0], '--join', cluster.workers[0].address, *command[1:])
    assert done.code == 0 and done.errors.count('this process takes only the key from the file') == 1, done.errors


def test_every_key_that_is_called_known_is_read(build, scratch, file):
    """A wrong value is an error only if a reader looks at its key."""
    source = (pathlib.Path(__file__).resolve().parents[3] / 'src/store/unread.c').read_text()
    keys = set(re.findall(r'\{"([a-z-]+)", CLUSTER', source)) - {'format', 'name', 'address'}
    good = file.read_text()
    assert len(keys) >= 5
    for key in keys:
        file.write_text(f'{good}    {key} = wrong\n')
        assert f"the value of '{key}' must be" in harness.run(build / 'tools/peer-jobs', '--cluster', file).stderr
