"""Functions that the tests on real processes share: waiting for events, looking at processes, peers, TAP, and a LAN of
the test's own.

The LAN is a bridge in a network namespace that the test moves into, with a namespace per host behind it. Each
lives as long as a process in it, so nothing of it is ever seen outside, and nothing is left even of a test
that was killed."""

import contextlib
import ctypes
import functools
import json
import os
import pathlib
import re
import select
import shutil
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import traceback

import failures
import tap_format

TIMEOUT_S, EXIT_S = 60, 10
TICK_S = 1 / os.sysconf('SC_CLK_TCK')
MARK = 'PX_TEST_MARK'  # inherited by everything that a test starts
# Profiles of the user who runs the test are not the test's. Peers find OpenCL devices only with_devices ().
ENVIRONMENT = dict(os.environ, XDG_DATA_HOME='/dev/null', OCL_ICD_VENDORS='/nonexistent', **{MARK: str(os.getpid())})
FIXED, DECISIONS = 'PX_FIXED', {'placement', 'speculation', 'compression', 'detection', 'patience'}
ENVIRONMENT[FIXED] = ALWAYS_FIXED = 'patience'
ENVIRONMENT.pop('LD_LIBRARY_PATH', None)  # with which the tools would load another library
for secret in [name for name in ENVIRONMENT if re.search('(?i)SECRET|PASS|CREDENTIAL|TOKEN|KEY|AUTH|PAT$|_PWD', name) or
               re.search('://[^/ ]*@', ENVIRONMENT[name])]:
    del ENVIRONMENT[secret]  # peer-run would warn that it is not sent
ADDRESSES_MAX = 40  # of a LAN; a host has the one of its number, until it moves
INSIDE = 'PX_TEST_NETWORK'
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000
# pytest_scripts.py selects parts with this variable, a JSON object of name: bool. Each result then names its part.
PARTS, PART_TAG = 'PX_TEST_PARTS', 'part: '
SELECTION = json.loads(ENVIRONMENT.pop(PARTS, '{}'))
MISSING: set[str] = set()  # programs that installed () has not found
TERMINATED = 'the test received SIGTERM, probably at its time limit'
for ignored in signal.SIGINT, signal.SIGQUIT:  # by a shell's background job; unlike that, a handler is not inherited
    if signal.getsignal(ignored) == signal.SIG_IGN:
        signal.signal(ignored, lambda *_: None)


def read_each(paths, read):
    """Return read(path) by path, without the files that a running process has removed since they were listed."""
    found = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found[path] = read(path)
    return found


def pause_s(look_s, waited_s):
    """Return how long to pause before the next look. Some conditions start a program, so looking takes at most a third
    of the time, and a twentieth in a long wait."""
    return max(0.005, 2 * look_s, min(waited_s / 8, 20 * look_s))


def wait_for(condition, timeout_s=TIMEOUT_S):
    """A file, a process: things without a descriptor to wait on."""
    began = looked = time.monotonic()
    while not (value := condition()):
        now = time.monotonic()
        if now > began + timeout_s:
            raise TimeoutError(failures.expiry(sys._getframe(1), condition, timeout_s))
        select.select([], [], [], pause_s(now - looked, now - began))
        looked = time.monotonic()
    return value


def observe(good, look):
    """Like wait_for (), but return the last observation instead of raising, so that a failed check can show it. `look`
    only reads state: it must not repeat what the test is about."""
    seen = []
    with contextlib.suppress(TimeoutError):
        wait_for(lambda: seen.append(look()) or good(seen[-1]))
    return seen[-1]


def fixed(*decisions):
    """Return the variable that fixes these decisions of peers, beside those that are fixed by default. Each peer of the
    test should get it. src/base/fixed.h describes the decisions."""
    assert set(decisions) <= DECISIONS, decisions
    return {FIXED: ','.join([ENVIRONMENT[FIXED], *decisions])}


# ---- TAP ------------------------------------------------------------------------------------------------

def name_of(part):
    """Return the name of the generator function behind a part, also through generator expressions; or "main"."""
    while getattr(part, '__name__', '') == '<genexpr>' and part.gi_frame:
        part = part.gi_frame.f_locals.get('.0')
    return getattr(part, '__name__', 'main')


class Tap:
    """Reports the checks of a script, from any thread. A part is a generator of checks. A check is (good, what) or
    (good, what, detail). A failure shows the detail and the peers' logs, and retains the temporary directories."""

    def __init__(self):
        self.n = self.failed = self.skipped = 0
        self.lock, self.thread = threading.RLock(), threading.local()
        self.checked = time.monotonic()  # a check has taken the time since the one before it
        tempfile.TemporaryDirectory = failures.Directory
        sys.excepthook = lambda _, error, __: self.raised(error)
        signal.signal(signal.SIGTERM, self.terminate)
        # Python drops a signal that a child catches just after the fork, and Pool.terminate () would wait forever.
        block, unblock = (lambda how=how: signal.pthread_sigmask(how, [signal.SIGTERM])
                          for how in (signal.SIG_BLOCK, signal.SIG_UNBLOCK))
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
        os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=unblock)

    def check(self, good, what, detail=''):
        with self.lock:
            self.n += 1
            self.failed += not good
            if good and '# SKIP' in what:
                self.skipped += 1
            elif good:
                self.thread.passed = what
            details = [] if good else [*self.place(), str(detail)[:20000], *failures.evidence()]
            tag = [PART_TAG + getattr(self.thread, 'name', 'main')] if SELECTION else []
            before, self.checked = self.checked, time.monotonic()
            print(tap_format.line(self.n, good, what, tag + details, self.checked - before), end='', flush=True)

    def place(self):
        """Yield the lines at which the current part and the generators that it delegates to are suspended."""
        part = getattr(self.thread, 'part', None)
        while frame := getattr(part, 'gi_frame', None):
            if part.__name__ != '<genexpr>':
                yield f'{frame.f_code.co_filename}:{frame.f_lineno}: in {part.__name__}'
            part = part.gi_yieldfrom or frame.f_locals.get('.0')

    def stopped(self, why, stack):
        self.check(False, f'{getattr(self.thread, "name", "main")}: {why}',
                   f'last check that passed: {getattr(self.thread, "passed", "none")}\n{"".join(stack)}')

    def raised(self, error):
        output = [f'{name}: {text[-2000:]!r}\n' for name in ('stdout', 'stderr')
                  if isinstance(error, subprocess.SubprocessError) and (text := getattr(error, name, None))]
        self.stopped(type(error).__name__, traceback.format_exception(None, error, error.__traceback__) + output)

    def terminate(self, _, frame):
        self.stopped(TERMINATED, traceback.format_stack(frame))
        sys.exit(1)  # what was started is ended on the way out

    def run(self, *parts):
        for part in parts:
            if not SELECTION.get(name_of(part), SELECTION.get('main', True)):
                continue
            self.thread.part, self.thread.name = part, name_of(part)
            failures.LOGS.forget_ended()
            try:
                for check in part:
                    self.check(*check)
            except Exception as error:
                self.raised(error)
            self.thread.part, self.thread.name = None, 'main'

    def end(self):
        """The exit code. Nothing that was started may be left."""
        for program in sorted(MISSING):
            self.check(True, f'checks with {program} # SKIP not installed')
        if (left := left_behind()) or self.n > self.skipped:  # a pass here must not make a skipped script look OK
            self.check(not left, 'no process is left behind', '\n'.join(left.values()))
        print(f'1..{self.n}' if self.n else '1..0 # SKIP no check ran')
        return 1 if self.failed else 0


def installed(program):
    """Return whether a program is on PATH. If it is not, Tap.end () reports a skip for the checks that need it."""
    if not shutil.which(program):
        MISSING.add(program)
    return program not in MISSING


def static_libraries(build):
    """Return the linker's arguments for libpeerexec.a."""
    names = run('pkg-config', '--print-requires-private', build / 'meson-private/peerexec.pc', check=True).stdout
    private = run('pkg-config', '--libs', *names.splitlines(), check=True).stdout
    return [build / 'src/libpeerexec.a', *private.split(), '-ldl', '-lm']


def skip(why):
    print(f'1..0 # SKIP {why}')
    sys.exit(0)


# ---- processes ------------------------------------------------------------------------------------------

def marked():
    """Processes that this test started, however indirectly: pid and command."""
    found, mark = {}, f'{MARK}={os.getpid()}'.encode()
    for name in filter(str.isdigit, os.listdir('/proc')):  # glob () would fail for a process that is ending
        path = pathlib.Path('/proc', name, 'environ')
        try:
            pid = int(path.parent.name)
            if pid != os.getpid() and mark in path.read_bytes().split(b'\0'):
                found[pid] = (path.parent / 'cmdline').read_bytes().replace(b'\0', b' ').decode()
        except OSError:
            pass
    return found


def left_behind(lasting=()):
    """Return the marked processes that do not exit soon, except the `lasting` ones and their descendants."""
    def left():
        found, allowed = marked(), {pid for parent in lasting for pid in [parent, *descendants_of(parent)]}
        return {pid: f'{command}(pid {pid})' for pid, command in found.items() if pid not in allowed}

    with contextlib.suppress(TimeoutError):
        wait_for(lambda: not left(), EXIT_S)
    return left()


def dispatchers():
    return [pid for pid, command in marked().items() if 'px_dispatch' in command]


def times_of(pid):
    """Processor time."""
    try:
        fields = pathlib.Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()
    except OSError:
        return 0
    return (int(fields[11]) + int(fields[12])) * TICK_S


def children_of(pid):
    try:
        threads = list(pathlib.Path(f'/proc/{pid}/task').iterdir())
        return [int(child) for thread in threads for child in (thread / 'children').read_text().split()]
    except OSError:
        return []


def descendants_of(pid):
    """Return all processes below this one, children before their own children."""
    found = children_of(pid)
    for child in found:
        found += children_of(child)
    return found


def signal_all(pids, number):
    """Send a signal to each process that is still there: a process can end between a listing and the signal."""
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def start(*command, host=None, **more):
    """A process with the mark, on a host of the LAN if one is given."""
    command = (host.enter if host else []) + list(map(str, command))
    return subprocess.Popen(command, **{'stdin': subprocess.DEVNULL, 'text': True, 'env': ENVIRONMENT, **more})


def run(*command, host=None, timeout_s=TIMEOUT_S, **more):
    command = (host.enter if host else []) + list(map(str, command))
    return subprocess.run(command, capture_output=True, timeout=timeout_s,
                          **{'stdin': subprocess.DEVNULL, 'text': True, 'env': ENVIRONMENT, **more})


def is_public(path):
    return all(step.stat().st_mode & 0o001 for step in (path, *path.parents))


def public_tmp():
    """Return a directory for temporary files that every user can reach: TMPDIR may be in a closed home. tools/check.sh
    has a link to one that it cleans up."""
    path = pathlib.Path(tempfile.gettempdir()).resolve()
    return next(each for each in (path, (path / 'public').resolve(), pathlib.Path('/tmp'))
                if each.exists() and is_public(each))


def public_build(path):
    """Prepare a script that changes users, and return a path of the build that they can reach. If the build is in a
    closed home, root mounts it elsewhere, in a mount namespace of the script's own."""
    tempfile.tempdir = ENVIRONMENT['TMPDIR'] = str(public_tmp())
    build, public = pathlib.Path(path).resolve(), pathlib.Path('/run/peerexec-test-build')
    if is_public(build) or not os.access(public.parent, os.W_OK) or run('unshare', '-m', 'true').returncode:
        return build
    call_libc('unshare', CLONE_NEWNS)
    run('mount', '--make-rprivate', '/', check=True)
    public.mkdir(exist_ok=True)
    run('mount', '--bind', build, public, check=True)
    return public


def user_at(host, home):
    """A user with an empty home on a host: what start () and run () take."""
    home.mkdir(exist_ok=True)
    environment = {**ENVIRONMENT, 'HOME': str(home)}
    for name in ('XDG_CACHE_HOME', 'XDG_CONFIG_HOME', 'XDG_STATE_HOME', 'CACHE_DIRECTORY'):
        environment.pop(name, None)
    return {'host': host, 'env': environment}


class Peerd:
    """One peerd; its address is known when the constructor returns. What it says is kept in a file."""

    must_start = False  # True in pytest tests. Scripts see the address None if the daemon has exited

    def __init__(self, build, directory, name, *arguments, host=None, slots=1, modules=('examples/uts.so',),
                 **more):
        self.name, self.host = name, host
        modules = [word for module in modules for word in ('--module', build / module)]
        self.ready, self.log = pathlib.Path(directory) / name, pathlib.Path(directory) / f'{name}.log'
        # The last peers of earlier tests are not this one's.
        more['env'] = {**more.get('env', ENVIRONMENT), 'XDG_STATE_HOME': str(self.ready.parent.absolute() / 'state')}
        with self.log.open('a') as log:
            self.process = start(build / 'tools/peerd', '--name', name, *(['--slots', slots] if slots else []),
                                 '--ready-file', self.ready, *modules, *arguments, host=host, stderr=log, **more)
        failures.LOGS.watch(self.log, self.process)
        wait_for(lambda: self.ready.exists() or self.process.poll() is not None)
        self.address = self.ready.read_text().strip() if self.ready.exists() else None
        assert self.address or not self.must_start, f'peerd {name} has exited with {self.process.returncode}'

    def says(self, words):
        """Whether they are in its log. A line is written a little later than the peer says it."""
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: words in self.log.read_text() or self.process.poll() is not None)
        return words in self.log.read_text()

    def signal(self, number):
        self.process.send_signal(number)

    def used_s(self):
        """Processor time of the peer and its executors."""
        return sum(times_of(pid) for pid in [self.process.pid] + descendants_of(self.process.pid))

    def end(self):
        """Told to leave; its exit code."""
        self.signal(signal.SIGTERM)
        return self.process.wait(timeout=TIMEOUT_S)

    def kill(self):
        if self.process.poll() is None:
            self.signal(signal.SIGKILL)
            self.process.ending = 'killed by the test'
        self.process.wait()
        self.ready.unlink(missing_ok=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()


def with_devices():
    """The environment of a peer that finds the devices of this host. It loads their drivers for that, which takes more
    processor time than most tests."""
    return {name: value for name, value in ENVIRONMENT.items() if name != 'OCL_ICD_VENDORS'}


@functools.cache
def has_virtual_root():
    """Whether this user can mount FUSE in a user namespace, as a remote command needs."""
    script = 'exec 3<>/dev/fuse && mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 none /tmp'
    return bool(shutil.which('unshare')) and run('unshare', '-Urm', 'sh', '-c', script).returncode == 0


def remote_options():
    """Return the options with which peer-run uses remote hosts, also where they cannot make a virtual root."""
    return [] if has_virtual_root() else ['--copy']


def need_virtual_root():
    if not has_virtual_root():
        skip('no virtual root here: it needs user namespaces and /dev/fuse')


def without_programs(scratch):
    """The environment of a peer that has kept no program of earlier runs."""
    return {**ENVIRONMENT, 'XDG_CACHE_HOME': tempfile.mkdtemp(dir=scratch)}


@contextlib.contextmanager
def workers(build, scratch, hosts, *arguments, slots=2):
    """A peer on each of these hosts, None = here; all but the first join it. None has the program of commands."""
    with contextlib.ExitStack() as stack:
        peers = []
        for number, host in enumerate(hosts):
            join = ['--join', peers[0].address] if peers else []
            listen = ['--listen', f'tcp://{host.address}:*'] if host else []
            peers.append(stack.enter_context(Peerd(build, scratch, f'w{number}', '--cluster', 'none', *listen, *join,
                                                   *arguments, host=host, slots=slots, modules=(),
                                                   env=without_programs(scratch))))
        yield peers


def free_address():
    """Return an unused loopback address for a cluster file, which cannot have the port "*"."""
    with socket.create_server(('127.0.0.1', 0)) as server:
        return 'tcp://%s:%d' % server.getsockname()


def top(build, address, *options, host=None):
    """Return the status of every peer in reach of this one; empty when nobody answers."""
    done = run(build / 'tools/peer-top', '--once', '--json', '--join', address, *options, host=host)
    return json.loads(done.stdout) if done.returncode == 0 else []


def knows_unused(n_unused, build, address):
    """Return whether a running job in reach of this peer knows why this many peers are not used."""
    return any(job['bystanders'].startswith(f'{n_unused} of ') for peer in top(build, address) for job in peer['jobs'])


def run_until_unused(n_unused, build, address, *command, env, **more):
    """Run travels.c or carries.c, whose local tasks are held until the job knows why this many peers are not used. A
    short job may otherwise end before the peers have answered."""
    pipes = dict.fromkeys(('stdin', 'stdout', 'stderr'), subprocess.PIPE)
    with start(*command, env={**env, 'HELD': '1'}, **pipes, **more) as process:
        wait_for(lambda: process.poll() is not None or knows_unused(n_unused, build, address))
        output, errors = process.communicate(timeout=TIMEOUT_S)
    return subprocess.CompletedProcess(command, process.returncode, output, errors)


def look(build, address, host):
    """Return the peer's status, asked on its own host, so that the network does not matter. None = no answer."""
    answers = top(build, address, '--only', host=host)
    return answers[0] if answers else None


def holds(found):
    """Return what a peer of this status has in hand; nothing when it is idle. Every peer has timers."""
    return {name: n for name, n in found['sizes'].items() if n and name not in ('timers', 'memory_bytes')}


# ---- a LAN of the test's own ----------------------------------------------------------------------------

def network_flags():
    """Return the options with which unshare gives this user a network namespace."""
    return ['-n'] if run('unshare', '-n', 'true').returncode == 0 else ['-U', '-r', '-n']


@functools.cache
def network_obstacle():
    """Return why this user cannot have a LAN, or None."""
    if missing := [tool for tool in ('unshare', 'nsenter', 'ip') if not shutil.which(tool)]:
        return f'not installed: {", ".join(missing)} (util-linux, iproute2)'
    tried = run('unshare', *network_flags(), 'ip', 'link', 'add', 'lan', 'type', 'bridge')
    return f'no network namespace with a bridge here: {" ".join(tried.stderr.split())}' if tried.returncode else None


def enter_own_network(*arguments):
    """Begin anew in a network namespace of our own, as root of it, with further arguments; skips the test where
    that is not allowed. For scripts only: pytest tests have the fixture `lan`."""
    if INSIDE in os.environ:
        return
    if obstacle := network_obstacle():
        skip(obstacle)
    os.environ[INSIDE] = '1'
    os.execvp('unshare', ['unshare', *network_flags(), sys.executable, *sys.argv, *arguments])


def call_libc(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments):
        raise OSError(ctypes.get_errno(), f'{name}: {os.strerror(ctypes.get_errno())}')


@contextlib.contextmanager
def own_network():
    """Move the main thread into a new network namespace for a while. Without the privilege for that, the process first
    becomes root of a user namespace with only a loopback interface, for good; it must have no other thread then."""
    if '-U' in network_flags():
        maps = {'setgroups': 'deny', 'uid_map': f'0 {os.geteuid()} 1', 'gid_map': f'0 {os.getegid()} 1'}
        call_libc('unshare', CLONE_NEWUSER | CLONE_NEWNET)
        for name, text in maps.items():
            pathlib.Path('/proc/self', name).write_text(text)
        ip('link set lo up')
    with open('/proc/self/ns/net') as outer:
        call_libc('unshare', CLONE_NEWNET)
        try:
            yield
        finally:
            call_libc('setns', outer.fileno(), CLONE_NEWNET)


def ip(*words, host=None):
    """Run commands of ip, which are separated by semicolons, in one process."""
    commands = ' '.join(map(str, words))
    done = run('ip', '-batch', '-', host=host, stdin=None, input=commands.replace(';', '\n') + '\n')
    if done.returncode != 0:
        raise RuntimeError(f'ip {commands}: {done.stderr}')


class Host:
    """A namespace with one interface on the LAN; a far one has none, see relay.py."""

    def __init__(self, lan, number, first_interface=False, far=False):
        self.number, self.address, self.port = number, lan.addresses[number], f'port{number}'
        self.holder = start('unshare', '-n', 'cat', stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        here = os.readlink('/proc/self/ns/net')
        wait_for(lambda: os.readlink(f'/proc/{self.holder.pid}/ns/net') != here)
        self.enter = ['nsenter', '-t', str(self.holder.pid), '-n']
        self.interfaces = []  # in the namespace of the LAN
        if first_interface:  # one on another network, that comes first
            ip('link add', f'other{number}', 'type veth peer name other netns', self.holder.pid)
            self.interfaces.append(f'other{number}')
            ip('link set', f'other{number}', 'up')
            ip(f'addr add 10.8.{number}.1/24 brd + dev other', host=self)
            ip('link set other up', host=self)
        if far:
            ip(f'addr add {self.address}/24 dev lan')
            ip('link set lo up', *(f'; addr add {address}/32 dev lo' for address in lan.addresses), host=self)
            return
        ip(f'link add {self.port} type veth peer name eth0 netns {self.holder.pid}; link set {self.port} master lan up')
        self.interfaces.append(self.port)
        ip(f'link set lo up; addr add {self.address}/24 brd + dev eth0; link set eth0 up', host=self)

    def link(self, up):
        """Pull the cable, or plug it in."""
        ip('link set', self.port, 'up' if up else 'down')

    def move(self, address):
        """To another address."""
        ip(f'addr flush dev eth0; addr add {address}/24 brd + dev eth0', host=self)
        self.address = address

    def close(self):
        """The kernel removes a namespace, and the other ends of its interfaces, some time after its last process: the
        next LAN would find their names taken."""
        for interface in self.interfaces:
            ip('link del', interface)
        self.holder.stdin.close()
        self.holder.wait()


class Masked:
    """A host on which these folders are empty. `script` may mount more."""

    def __init__(self, host, *folders, script=':'):
        masks = ''.join(f'mount -t tmpfs none {shlex.quote(str(folder))} && ' for folder in folders)
        self.address = host.address
        self.enter = [*host.enter, 'unshare', '-m', 'sh', '-c', f'{masks}{script} && exec "$@"', 'sh']


class Lan:
    def __init__(self):
        self.addresses = [f'10.9.0.{number}' for number in range(1, ADDRESSES_MAX + 1)]
        ip('link set lo up; link add lan type bridge; link set lan up')
        self.hosts = []

    def host(self, **more):
        self.hosts.append(Host(self, len(self.hosts), **more))
        return self.hosts[-1]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in self.hosts:
            host.close()
        ip('link del lan')
