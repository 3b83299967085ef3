"""Daemons with OpenCL devices or mock GPUs, and the programs that launch kernels on them."""

import contextlib
import os
import pathlib
import signal
import subprocess

import harness
import opencl

NO_DEVICE = 12  # the exit code for PX_ENOBODY
LIMIT_S = 400  # a cold compiler on a loaded machine


class OddGpu:
    """The habits and the log of tests/cluster/programs/odd_gpu.c."""

    def __init__(self, build, directory):
        self.directory = directory
        self.variables = {'OPENCL_LAYERS': str(build / 'tests/cluster/odd_gpu.so'), 'ODD_GPU': str(directory)}
        directory.mkdir()

    def set(self, **habits):
        for name, value in habits.items():
            (self.directory / 'next').write_text(str(value))
            (self.directory / 'next').replace(self.directory / name)

    def total(self, what):
        lines = map(str.split, (self.directory / 'log').read_text().splitlines())
        return sum(int(size) for kind, size in lines if kind == what)


class Rig:
    """Runs a program and daemons with one OpenCL implementation."""

    def __init__(self, build, scratch, vendor, program='tests/cluster/launches'):
        self.build, self.scratch, self.program = build, scratch, build / program
        self.vendor, self.environment = vendor, opencl.environment(build, vendor)

    def words(self, peers):
        return ['--px-cluster', 'none', *(word for peer in peers for word in ('--px-join', peer.address))]

    def run(self, *words, peers=(), program=None, cwd=None):
        return harness.run(program or self.program, *self.words(peers), *words, env=self.environment, timeout_s=LIMIT_S,
                           cwd=cwd)

    def start(self, *words, peers):
        return harness.start(self.program, *self.words(peers), *words, env=self.environment, stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE, stdin=subprocess.PIPE)

    def plain(self, *cases):
        done = self.run('plain', *cases)
        assert done.returncode == 0 and len(done.stdout.splitlines()) == len(cases), done.stderr
        return done.stdout

    def daemon(self, name, *words, devices='0', **variables):
        return harness.Peerd(self.build, self.scratch, name, '--cluster', 'none', '--devices', devices, *words,
                             modules=(), cwd=self.scratch, env=dict(self.environment, **variables))

    @contextlib.contextmanager
    def daemons(self, n):
        with contextlib.ExitStack() as stack:
            first = stack.enter_context(self.daemon('w0'))
            yield [first] + [stack.enter_context(self.daemon(f'w{i}', '--join', first.address)) for i in range(1, n)]

    def set_speed(self, name, units, wave, wave_us):
        """Describe a mock GPU (bench/mock_gpu.c), and return the variables that make a peer's device that GPU."""
        (self.scratch / 'next.gpu').write_text(f'{units} {wave} {wave_us}\n')
        path = (self.scratch / 'next.gpu').replace(self.scratch / f'{name}.gpu')
        return {'OPENCL_LAYERS': str(self.build / 'bench/mock_gpu.so'), 'MOCK_GPU': str(path),
                'POCL_MAX_PTHREAD_COUNT': '1'}

    def odd_gpu(self):
        return OddGpu(self.build, self.scratch / 'odd-gpu')

    def gpu(self, name, units, wave, wave_us, *words):
        return self.daemon(name, *words, **self.set_speed(name, units, wave, wave_us))

    @contextlib.contextmanager
    def gpus(self, n, *speed):
        with contextlib.ExitStack() as stack:
            first = stack.enter_context(self.gpu('g0', *speed))
            yield [first] + [stack.enter_context(self.gpu(f'g{i}', *speed, '--join', first.address))
                             for i in range(1, n)]

    def items(self, peer):
        return sum(task['items'] for device in self.status(peer)['devices'] for task in device['tasks'])

    def status(self, peer):
        return harness.wait_for(lambda: harness.look(self.build, peer.address, None))

    def chunks(self, peer):
        return sum(task['chunks'] for device in self.status(peer)['devices'] for task in device['tasks'])

    def hold_a_chunk(self, peer):
        """Stop the peer's device helper once it works, and wait until the peer has a chunk that cannot end."""
        harness.wait_for(lambda: self.chunks(peer), LIMIT_S)
        for pid in harness.descendants_of(peer.process.pid):
            with contextlib.suppress(OSError):
                if b'--device\0' in pathlib.Path(f'/proc/{pid}/cmdline').read_bytes():
                    os.kill(pid, signal.SIGSTOP)
        harness.wait_for(lambda: self.status(peer)['stats']['attempts_here'])


class Stencil:
    """A running bench/stencil, which is the rig's program."""

    def __init__(self, rig, mode, size, *options, peers=()):
        self.rig, self.size, self.n_steps = rig, size, 0
        self.errors, self.sent, self.received = '', 0, 0
        self.process = rig.start(mode, size, *options, peers=peers)

    def step(self, n):
        """Return the milliseconds that n steps took."""
        self.n_steps += max(n, 0)
        print(n, file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        return float(line)

    def end(self):
        """Return the hash of the grid."""
        out, self.errors = self.process.communicate(timeout=LIMIT_S)
        assert self.process.returncode == 0, self.errors
        self.sent, self.received = map(int, out.split()[1:])
        return out.split()[0]

    def expected(self):
        with Stencil(self.rig, 'plain', self.size) as plain:
            plain.step(self.n_steps)
            return plain.end()

    def grids_moved(self, peers):
        """Return the traffic of the submitter and that of all hosts, after the end."""
        others = sum(self.rig.status(peer)['stats']['bytes_sent'] for peer in peers)
        return [(self.sent + n) / (4 * self.size ** 2) for n in (self.received, others)]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self.process:
            self.process.kill()
