"""Programs with many inputs, by peer-run -- COMMAND ::: INPUTS, on several hosts of which some are lost meanwhile. What
is printed must be what a loop prints that runs one command after the other.

    commands_hosts.py BUILD_DIRECTORY [RUNS]      writes TAP; between hosts only where network namespaces are permitted

Each run has faults at other moments, drawn from its number."""

import pathlib
import random
import re
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, without_programs, workers  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUNS = int(next((word for word in sys.argv[2:] if word.isdigit()), 3))
RUN = BUILD / 'tools/peer-run'
COMMAND = 'seq {} $(({} * 7 + 20)); printf "%03d " {} >&2; sleep 0.03; echo "end of {}"'
INPUTS = [str(number) for number in range(1, 81)]


def serial():
    """Standard output and standard error of each command."""
    return [subprocess.run(['sh', '-c', COMMAND.replace('{}', name)], capture_output=True, check=True)
            for name in INPUTS]


def whole(output, pieces):
    """Return whether the output is these pieces, in any order and never interleaved."""
    left = {piece: piece for piece in pieces}
    lines, piece = output.splitlines(keepends=True), b''
    for line in lines:
        piece += line
        if line.startswith(b'end of '):
            if not left.pop(piece, None):
                return False
            piece = b''
    return not left and not piece


def disturb(process, peers, chance):
    """Read the output. After some commands freeze a peer, and after some more kill another one."""
    faults = [(peers[0], signal.SIGSTOP), (peers[1], signal.SIGKILL)]
    moments = sorted(chance.sample(range(1, 40), len(faults)))
    read, n_ended = b'', 0
    for line in process.stdout:
        read += line
        n_ended += line.startswith(b'end of ')
        while moments and n_ended >= moments[0]:
            moments.pop(0)
            peer, number = faults.pop(0)
            peer.signal(number)
    return read


def hosts_in(log):
    return {line.split('\t')[1] for line in log.read_text().split('\n')[1:-1]}


def warm_up(process, piece, log):
    """Send the first input until both hosts that will fail have run a command. Return how often it was sent."""
    n_sent, batch = 0, 8

    def have_worked():
        nonlocal n_sent
        process.stdin.write(f'{INPUTS[0]}\n'.encode() * batch)
        process.stdin.flush()
        n_sent += batch
        assert process.stdout.read(len(piece.stdout) * batch) == piece.stdout * batch
        return hosts_in(log) >= {'w1', 'w2'}

    harness.wait_for(have_worked)
    return n_sent


def compare(scratch, number, wanted, *options, hosts=(None, None, None), key=()):
    """Run all commands while the last two of these hosts fail. Return whether the output is as wanted."""
    errors, log = scratch / 'errors', scratch / 'log'
    with workers(BUILD, scratch, hosts, *key) as peers, errors.open('wb') as to:
        process = harness.start(RUN, *options, *key, '-j', '1', '--joblog', log, '--join', peers[0].address, '--',
                                COMMAND, host=hosts[0], text=False, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=to)
        with process.stdin:
            ran = [wanted[0]] * warm_up(process, wanted[0], log) + wanted
            process.stdin.write('\n'.join(INPUTS).encode())
        output = disturb(process, peers[1:], random.Random(number))
        code = process.wait()
    pieces = [piece.stdout for piece in wanted]
    told = re.sub(b'peer-run: w[12] was (not used|lost): it did not respond\n', b'', errors.read_bytes())
    if '-k' in options:
        good = output == b''.join(pieces) and told == b''.join(piece.stderr for piece in ran)
    else:
        good = whole(output, pieces) and sorted(told.split()) == sorted(piece.stderr.strip() for piece in ran)
    return good and code == 0, (code, len(output), hosts_in(log), told[-400:])


def interrupted(scratch):
    """Commands of other peers end with peer-run, and hear of it, as its user would expect of Ctrl-C. The files that
    they write until then are committed."""
    command = 'trap "echo > ended; exit" TERM; (echo begun; exec sleep 60) & wait; : {}'
    with workers(BUILD, scratch, (None,)) as peers, \
            harness.start(RUN, '--not-here', '--line-buffer', '--termseq', 'TERM,30000', '--join', peers[0].address,
                          '--', command, ':::', 'x', cwd=scratch, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        process.send_signal(signal.SIGINT)
        code = process.wait(timeout=harness.TIMEOUT_S)
    return code == -signal.SIGINT and (scratch / 'ended').exists(), code


def on_one_host(scratch, wanted):
    yield interrupted(scratch), 'a signal ends the commands of all hosts'
    for number in range(RUNS):
        yield compare(scratch, number, wanted, '-k'), f'run {number}: a peer frozen, one killed; in the order of inputs'
        yield compare(scratch, number, wanted), f'run {number}: the same as commands end'
    done = harness.run(RUN, '--local', '2', '--not-here', '-k', '--joblog', scratch / 'log', '--',
                       'echo', ':::', 'a', 'b')
    where = {line.split('\t')[1] for line in (scratch / 'log').read_text().splitlines()[1:]}
    yield (done.stdout == 'a\nb\n' and where <= {'w1', 'w2'}, (done, where)), '--not-here keeps this host free'
    file = scratch / 'cluster.conf'
    with Peerd(BUILD, scratch, 'c', '--new-cluster', '--cluster', file, '--listen', harness.free_address(), modules=(),
               env=without_programs(scratch)):
        done = harness.run(RUN, '--cluster', file, '--need', 'name=c', '--', 'echo', ':::', 'a')
        yield (done.stdout == 'a\n' and not done.stderr, done), 'the hosts of a cluster file are used'
        done = harness.run(RUN, '--cluster', file, '--not-here', '--', 'echo', ':::', 'a')
        yield (done.returncode == 255 and not done.stdout, done), '--not-here keeps the peerd of this host free, too'
    done = harness.run(RUN, '--cluster', file, '--', 'echo', ':::', 'a')
    yield (done.stdout == 'a\n' and 'commands run locally' in done.stderr, done), 'if none answers, that is said'
    with Peerd(BUILD, scratch, 'w', '--cluster', 'none', '--commands', 'no', modules=()) as peer:
        done = harness.run(RUN, '--not-here', '--join', peer.address, '--', 'echo', ':::', 'a')
    yield (done.returncode == 255 and 'does not allow the module' in done.stderr, done), 'peerd --commands no'
    done = harness.run(RUN, '--cluster', 'none', '--not-here', '--', 'echo', ':::', 'a')
    yield (done.returncode == 255 and 'there is no other host' in done.stderr, done), '--not-here wants another host'
    done = harness.run(RUN, '--cluster', 'none', '--need', 'slots>100000', '--', 'echo', ':::', 'a')
    yield (done.returncode == 255 and 'no reachable host' in done.stderr, done), 'no host fits: that is said at once'


def large_inputs(scratch, host, there, *key):
    """Another host's only slot is held for an input for as long as it takes to arrive."""
    file, line = scratch / 'large', b'x' * 1023 + b'\n'
    file.write_bytes(line * (64 << 10))
    with workers(BUILD, scratch, (there,), *key, slots=1) as (peer,), file.open('rb') as source:
        done = harness.run(RUN, *key, '--join', peer.address, '--not-here', '--pipe', '--block', '32M', '--',
                           'wc', '-c', host=host, stdin=source)
    return done.returncode == 0 and done.stdout == f'{32 << 20}\n' * 2, done


def between_hosts(scratch, wanted):
    key = scratch / 'key'
    harness.run(BUILD / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        hosts = [lan.host(), lan.host(), lan.host()]
        yield compare(scratch, 1, wanted, '-k', *harness.remote_options(), hosts=hosts, key=('--key', key)), \
            'three hosts, of which two fail'
        yield large_inputs(scratch, hosts[0], hosts[1], '--key', key), 'inputs of 32 MiB, and none is done here'


def main():
    part = between_hosts if 'between_hosts' in sys.argv else on_one_host
    if part is between_hosts:
        harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run((good, what, detail) for (good, detail), what in part(pathlib.Path(directory), serial()))
    return tap.end()


sys.exit(main())
