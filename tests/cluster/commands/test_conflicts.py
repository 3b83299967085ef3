"""Remote commands meet changes, locks and new directories of others, and restart only after real conflicts."""

import contextlib
import fcntl
import os
import select
import signal
import socket
import sqlite3
import subprocess
import types

import pytest

import harness

ADDRESS = '10.9.0.200'


class Site:
    """A project, and a remote host. The command `meet` waits until the test lets it go on."""

    def __init__(self, build, scratch, lan, stack, slots):
        self.stack, self.work, key, there = stack, scratch / 'home/project', scratch / 'key', lan.host()
        self.work.mkdir(parents=True)
        harness.run(build / 'tools/peerd', '--new-key', key)
        self.peer = stack.enter_context(harness.Peerd(
            build, scratch, 'worker', '--key', key, '--listen', f'tcp://{there.address}:*', modules=(), cwd='/',
            slots=slots, host=harness.Masked(there, self.work.parent), env=harness.without_programs(scratch)))
        self.words = build / 'tools/peer-run', '--key', key, '--join', self.peer.address, '--not-here'
        self.user = harness.user_at(lan.host(), self.work.parent)
        self.user['env']['PATH'] = '/usr/bin:/bin'
        harness.ip(f'addr replace {ADDRESS}/24 dev lan')
        self.server = stack.enter_context(socket.create_server((ADDRESS, 0)))
        self.server.settimeout(harness.TIMEOUT_S)
        self.port = self.server.getsockname()[1]

    def __truediv__(self, name):
        return self.work / name

    def launch(self, *words, **keywords):
        process = self.stack.enter_context(harness.start(
            *self.words, *words, cwd=self.work, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **self.user,
            **keywords))
        self.stack.callback(process.kill)
        return process

    def start(self, script, *options, inputs=(1,)):
        meet = f'meet () {{ exec 8<>/dev/tcp/{ADDRESS}/{self.port}; echo "$*" >&8; read -r <&8; exec 8<&-; }}'
        (self / 'script').write_text(f'{meet}\n{script}\n')
        return self.launch('-k', *options, '--', 'bash', 'script', ':::', *inputs)

    def meet(self):
        """Wait for a command to call `meet`. Return its argument, and a function that lets the command go on."""
        connection = self.stack.enter_context(self.server.accept()[0])
        with connection.makefile() as lines:
            return types.SimpleNamespace(said=lines.readline().strip(), go=connection.close)

    def finish(self, process):
        output, errors = process.communicate(timeout=harness.TIMEOUT_S)
        assert process.returncode == 0, errors
        return output

    def fail(self, process):
        errors = process.communicate(timeout=harness.TIMEOUT_S)[1]
        assert process.returncode == 1, errors
        return errors

    def replace(self, name, content):
        (self / 'next').write_bytes(content)
        (self / 'next').rename(self / name)

    def is_locked(self, name, lock=fcntl.flock):
        with open(self / name, 'r+') as file:
            try:
                lock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return True
        return False


@pytest.fixture
def site(build, scratch, lan, request):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    with contextlib.ExitStack() as stack:
        made = Site(build, scratch, lan, stack, slots=1 if 'call' in request.fixturenames else 3)
        (made / 'data').write_text('old\n')
        (made / 'lock').touch()
        yield made


# With --once, any conflict fails the command.

@pytest.mark.parametrize('change', ['write', 'replace', 'remove'])
def test_a_file_may_change_after_it_was_read(site, change):
    run = site.start('x=$(cat data); meet; echo $x > out', '--once')
    command = site.meet()
    {'write': lambda: (site / 'data').write_text('new\n'), 'replace': lambda: site.replace('data', b'new\n'),
     'remove': (site / 'data').unlink}[change]()
    command.go()
    site.finish(run)
    assert (site / 'out').read_text() == 'old\n'


@pytest.mark.parametrize('script, path', [
    ('echo > out; cat data; meet', 'data'),
    ('x=$(cat data); meet; echo $x+ > data', 'data'),
    ('x=$(cat data); meet; until [ -e late ]; do sleep 0.05; done; echo $x+ > data', 'data'),
    ('echo > out; [ -e late ]; meet', 'late'),
    ('echo > out; [ -e late ]; meet; sleep 0.2; [ -e late ] || :', 'late'),
    ('echo > out; [ -e late ]; [ -e late ]; meet; flock lock true; [ -e late ] || :', 'late'),
    ('[ -e late ] || { meet; echo > late; }', 'late'),
    ('flock lock cat data; meet; echo > out', 'data'),
    ('mkdir mutex; cat data; cat data; meet; sleep 0.2; cat data; rmdir mutex', 'data')])
def test_a_real_conflict_names_its_path(site, script, path):
    run = site.start(script, '--once')
    command = site.meet()
    for name in 'data', 'late':
        (site / name).write_text('new\n')
    command.go()
    assert f'it uses {path}, which changed' in site.fail(run)
    assert (site / 'data').read_text() == (site / 'late').read_text() == 'new\n' and not (site / 'out').exists()


@pytest.mark.parametrize('edits', [False, True])
def test_a_new_ctime_alone_is_no_conflict(site, edits):
    (site / 'large').write_bytes(b'.' * 3000000)
    run = site.start('cat data > out; exec 3< large; head -c 1 <&3; meet; cat <&3 | wc -c', '--once')
    command, before = site.meet(), (site / 'data').stat()
    for name in 'data', 'large':
        (site / f'{name}.link').hardlink_to(site / name)
    if edits:
        (site / 'data').write_text('new\n')
        os.utime(site / 'data', ns=(before.st_atime_ns, before.st_mtime_ns))
    command.go()
    assert 'it uses data' in site.fail(run) if edits else site.finish(run) == '.2999999\n'


def test_an_environment_may_be_copied_with_hard_links(site):
    prefix = site.work.parent / 'env'
    (prefix / 'bin').mkdir(parents=True)
    (prefix / 'bin/library').write_bytes(b'.' * 1500000)
    (prefix / 'bin/link').symlink_to('library')
    site.user['env']['PATH'] += f':{prefix}/bin'
    run = site.start(f'wc -l < {prefix}/bin/link > out; meet', '--once')
    command = site.meet()
    harness.run('cp', '-al', prefix, site.work.parent / 'copy', check=True)
    command.go()
    site.finish(run)


@pytest.mark.parametrize('script, fails', [('cat link; meet; echo > out', False), ('cat link > out; meet', True)])
def test_a_symbolic_link_is_read_like_a_file(site, script, fails):
    (site / 'link').symlink_to('data')
    run = site.start(script, '--once')
    command, before = site.meet(), (site / 'link').lstat()
    (site / 'link').unlink()
    (site / 'link').symlink_to('lock')
    os.utime(site / 'link', ns=(before.st_atime_ns, before.st_mtime_ns), follow_symlinks=False)
    command.go()
    assert 'it uses link' in site.fail(run) if fails else site.finish(run) == 'old\n'


def test_compiling_a_module_is_no_write(site):
    (site / 'module.py').touch()
    run = site.start('python3 -ES -c "import module"; x=$(cat data); meet; echo $x > out', '--once')
    command = site.meet()
    (site / 'data').write_text('new\n')
    command.go()
    site.finish(run)
    assert (site / 'out').read_text() == 'old\n' and os.listdir(site / '__pycache__')


ENTRY = 'print("entry", sys.argv[1], file=log)'


@pytest.mark.parametrize('exists', [False, True])
@pytest.mark.parametrize('program, options, restarts', [
    (ENTRY, (), False), ('logging.basicConfig(stream=log); logging.error("entry %s", sys.argv[1])', (), False),
    (f'log.tell() or print("head", sys.argv[1], file=log); {ENTRY}', (), True),
    (f'log.tell() or print("head", file=log, flush=True); {ENTRY}', (), True),
    (f'open("out", "w"); os.fstat(log.fileno()); {ENTRY}', (), True), (ENTRY, ('-j', 1), True)],
    ids=['print', 'logging', 'header', 'flushed header', 'after a write', 'ordered'])
def test_python_appends_to_an_empty_log(site, program, options, restarts, exists):
    (site / 'append.py').write_text(f'import logging, os, sys\nwith open("log", "a") as log: {program}')
    if exists:
        (site / 'log').touch()
    run = site.start('python3 -IS append.py $1; meet', *options, *(() if restarts else ('--once',)))
    command = site.meet()
    harness.run('python3', '-IS', 'append.py', 'local', cwd=site.work, check=True)
    command.go()
    if restarts:
        site.meet().go()
    site.finish(run)
    log = (site / 'log').read_text()
    assert log.count('entry') == 2 and log.count('head') == program.count('head')


@pytest.mark.parametrize('test, options', [('[ -e STOP ]', ()), ('ls | grep -q STOP', ()), ('grep -q new data', ()),
                                           ('[ -e STOP ]', ('-j', 1))])
def test_a_running_command_sees_a_stop_file(site, test, options):
    run = site.start(f'n=0; until {test}; do echo step >> steps; [ $((n += 1)) = 3 ] && meet; sleep 0.05; done',
                     '--once', *options)
    command = site.meet()
    site.replace('data', b'new\n') if 'data' in test else (site / 'STOP').touch()
    command.go()
    site.finish(run)
    assert (site / 'steps').read_text().count('step') >= 3


def wait_for_stop(site, script, *options):
    """Let a command write, and poll until STOP appears. Return the run, and the command's next `meet`."""
    run = site.start('poll () { for ((n = 0; n < 40; n++)); do "$@"; done; meet; until "$@"; do sleep 0.05; done; }; '
                     f'echo > steps; {script}; echo saved > out', '--once', *options)
    command = site.meet()
    site.replace('STOP', b'stop\n')
    command.go()
    return run, site.meet()


@pytest.mark.parametrize('script, change, options', [
    ('poll [ -e STOP ]; meet', 'rm STOP', ()), ('poll [ -e STOP ]; meet', 'touch -d @1 STOP', ()),
    ('poll [ -e STOP ]; meet', 'rm STOP', ('-j', 1)), ('poll grep -qs stop STOP; meet', 'echo go > STOP', ()),
    ('mkdir results; poll [ -e STOP ]; echo > results/a; [ -e STOP ]; meet', 'rm STOP', ())])
def test_an_awaited_file_may_change_again(site, script, change, options):
    run, command = wait_for_stop(site, script, *options)
    harness.run('sh', '-c', change, cwd=site.work, check=True)
    command.go()
    site.finish(run)
    assert (site / 'out').read_text() == 'saved\n'


@pytest.mark.parametrize('decision', ['flock lock test -e STOP', 'mkdir mutex; [ -e STOP ]; rmdir mutex',
                                      'echo > done; read -r < STOP'])
def test_a_decision_after_a_wait_is_validated(site, decision):
    run, command = wait_for_stop(site, f'poll [ -e STOP ]; {decision}; meet')
    (site / 'STOP').unlink()
    command.go()
    assert 'it uses STOP, which changed' in site.fail(run)


def test_a_marker_never_appears_beside_old_data(site):
    (site / 'unread').write_text('old\n')
    run = site.start('exec 3< data; cat data; [ -e done ]; meet; until [ -e done ]; do sleep 0.05; done; '
                     'cat data unread - <&3', '--once')
    command = site.meet()
    for name in 'data', 'unread', 'done':
        (site / name).write_text('newer\n')
    command.go()
    assert site.finish(run) == 'old\n' + 'newer\n' * 3


def test_an_open_file_that_is_replaced_keeps_its_version(site):
    (site / 'large').write_bytes(b'.' * 5000000)
    run = site.start('exec 3< large; head -c 1 <&3; [ -e done ]; meet; until [ -e done ]; do sleep 0.05; done; '
                     'cat large; tr -cd . <&3 | wc -c', '--once')
    command = site.meet()
    site.replace('large', b'new')
    (site / 'done').touch()
    command.go()
    assert site.finish(run) == '.new4999999\n'


MKDIR = 'python3 -IS -c "import os, sys; os.makedirs(sys.argv[1], exist_ok=True)"'


@pytest.mark.parametrize('mkdir', ['mkdir -p', MKDIR], ids=['mkdir', 'python'])
def test_commands_share_a_new_directory(site, mkdir):
    run = site.start(f'meet $1; {mkdir} results; meet $1; echo $1 > results/$1; meet $1', inputs=(1, 2, 3))
    commands = []
    for first in [site.meet() for _ in range(3)]:
        first.go()
        commands.append(site.meet())
    assert not (site / 'results').exists()
    for command in reversed(commands):
        command.go()
        site.meet().go()
    site.finish(run)
    assert sorted(os.listdir(site / 'results')) == ['1', '2', '3']


@pytest.mark.parametrize('options', [(), ('--once',), ('-j', 1)])
def test_new_directories_can_be_listed_and_removed(site, options):
    run = site.start('for d in made $(mktemp -u); do mkdir -p $d/a; touch $d/a/x; ls $d/a; rm -r $d; done', *options)
    assert site.finish(run) == 'x\nx\n'
    assert not (site / 'made').exists()


def test_only_one_command_claims_a_directory(site):
    run = site.start('mkdir claim 2> /dev/null && echo mine; meet', inputs=(1, 2, 3))
    for command in [site.meet() for _ in range(3)]:
        command.go()
    assert site.finish(run) == 'mine\n'


def test_a_reservation_ends_with_its_attempt(site):
    run = site.start('meet $1; mkdir claim 2> /dev/null && echo $1 > claim/owner; meet $1; '
                     '[ $1 = 2 ] || cat ~/.secret', inputs=(1, 2))
    (site.work.parent / '.secret').touch()
    commands = []
    for first in sorted([site.meet(), site.meet()], key=lambda command: command.said):
        first.go()
        commands.append(site.meet())
    for command in commands:
        command.go()
    for _ in range(2):
        site.meet().go()
    site.fail(run)
    assert (site / 'claim/owner').read_text() == '2\n'


LOCKF = 'python3 -IS -c "import fcntl, os, sys; fcntl.lockf(f := open(sys.argv[1], \'r+\'), fcntl.LOCK_EX); ' \
    'os.spawnlp(os.P_WAIT, \'bash\', \'bash\', \'-c\', sys.argv[2])"'


@pytest.mark.parametrize('words, lock', [('flock lock bash -c', fcntl.flock), (f'{LOCKF} lock', fcntl.lockf)],
                         ids=['flock', 'fcntl'])
def test_the_submitter_takes_and_releases_a_lock(site, words, lock):
    with open(site / 'lock', 'r+') as held:
        lock(held, fcntl.LOCK_EX)
        run = site.start(f'export -f meet; cat data; meet; {words} "cat data; meet"; meet', '--once')
        site.meet().go()
        (site / 'data').write_text('new\n')
    inside = site.meet()
    assert site.is_locked('lock', lock)
    inside.go()
    after = site.meet()
    harness.wait_for(lambda: not site.is_locked('lock', lock))
    after.go()
    assert site.finish(run) == 'old\nnew\n'


def test_a_busy_lock_can_be_refused_or_given_up(site):
    with open(site / 'lock') as held:
        fcntl.flock(held, fcntl.LOCK_SH)
        run = site.start('flock -s lock echo shared; flock -n lock true || echo busy; '
                         'flock -w 0.1 lock true || echo late; timeout 0.1 flock lock true || echo killed', '--once')
        assert site.finish(run) == 'shared\nbusy\nlate\nkilled\n'


def test_processes_of_one_command_wait_for_each_other(site):
    run = site.start('echo 0 > count; for i in 1 2 3 4; do flock own sh -c "echo \\$((\\$(cat count) + 1)) > count" & '
                     'done; wait; rm own; cat count', '--once')
    assert site.finish(run) == '4\n'


@pytest.mark.parametrize('accident', ['lost host', 'timeout'])
def test_no_lock_is_left_behind(site, accident):
    run = site.start('[ $1 = 2 ] || { exec 9< lock; flock 9; }; meet $1', inputs=(1, 2))
    site.meet(), site.meet()
    assert site.is_locked('lock')
    if accident == 'timeout':
        run.send_signal(signal.SIGTERM)
    else:
        site.peer.kill()
    harness.wait_for(lambda: not site.is_locked('lock'))


STEP = 'n=$(cat count); echo $((n + 1)) > count'
COUNTERS = {'flock': f"flock lock sh -c '{STEP}'", 'new file': f'exec 9> new; flock 9; {STEP}',
            'mkdir': f'until mkdir mutex 2> /dev/null; do sleep 0.01; done; {STEP}; rmdir mutex'}


@pytest.mark.parametrize('name', COUNTERS)
def test_a_counter_stays_exact_beside_local_commands(site, name):
    (site / 'count').write_text('0\n')
    run, n_local = site.start(COUNTERS[name], inputs=range(12)), 0
    while n_local < 30 and run.poll() is None:
        harness.run('sh', '-c', f'sleep 0.02; {COUNTERS[name]}', cwd=site.work, check=True)
        n_local += 1
    site.finish(run)
    assert int((site / 'count').read_text()) == 12 + n_local


def test_with_one_job_locks_are_taken_in_order(site):
    run = site.start('flock lock sh -c "echo \\$(cat data) $1 > data"', '-j', 1, inputs=range(6))
    site.finish(run)
    assert (site / 'data').read_text() == 'old 0 1 2 3 4 5\n'


@pytest.mark.parametrize('mode', ['delete', 'wal'])
def test_sqlite_runs_remotely(site, mode):
    with contextlib.closing(sqlite3.connect(site / 'db')) as database:
        database.executescript(f'pragma journal_mode = {mode}; create table t (n)')
    (site / 'insert.py').write_text('''import sqlite3, sys
database = sqlite3.connect('db', timeout=60, isolation_level=None)
for _ in range(3):
    database.execute('insert into t select count (*) from t')
database.close()''')
    site.finish(site.start('python3 -IS insert.py', '--once'))
    site.finish(site.start('python3 -IS insert.py', inputs=range(5)))
    with contextlib.closing(sqlite3.connect(site / 'db')) as database:
        assert [n for n, in database.execute('select n from t order by n')] == list(range(18))
        assert database.execute('pragma integrity_check').fetchall() == [('ok',)]


@pytest.fixture
def call(site):
    """A function that has a persistent worker run a line of Python, and returns what it printed."""
    (site / 'worker.py').write_text('import fcntl, os, sys, time\nfor line in sys.stdin:\n'
                                    '    exec(line.replace("|", "\\n"))\n    sys.stdout.flush()')
    run = site.launch('--once', '--persistent', '--line-buffer', '--', 'python3', '-IS', 'worker.py',
                      stdin=subprocess.PIPE)

    def answer():
        assert select.select([run.stdout], [], [], harness.TIMEOUT_S)[0], 'the call has failed'
        return run.stdout.readline().strip()

    def answer_to(line):
        print(line.replace('meet()', f'__import__("socket").create_connection(("{ADDRESS}", {site.port}))'
                           '.makefile("rwb", 0).__enter__().write(b"\\n")'), file=run.stdin, flush=True)
        return answer
    yield answer_to
    site.finish(run)


def test_appends_of_calls_are_no_conflict(site, call):
    for i in range(4):
        answer = call(f'with open("data", "a") as file: file.write("call\\n")|meet()|'
                      f'while not os.path.exists("go{i}"): time.sleep(0.02)|print("done")')
        site.meet()
        with open(site / 'data', 'a') as file:
            file.write('local\n')
        (site / f'go{i}').touch()
        assert answer() == 'done'
    assert (site / 'data').read_text() == 'old\n' + 'local\ncall\n' * 4


def test_a_call_opens_a_file_for_appending_again_after_it_has_grown(site, call):
    def grow_and_go(name):
        site.meet()
        with open(site / 'data', 'a') as file:
            file.write('local\n')
        (site / name).touch()

    wait = 'meet()|while not os.path.exists("{}"): time.sleep(0.02)'.format
    answer = call(f'open("data", "a").close()|{wait("go")}|with open("data", "a") as file: file.write("call\\n")|'
                  f'{wait("end")}|print("done")')
    grow_and_go('go')
    grow_and_go('end')
    assert answer() == 'done'
    assert (site / 'data').read_text() == 'old\nlocal\nlocal\ncall\n'


def test_a_call_takes_a_lock(site, call):
    for i in range(2):
        with open(site / 'lock') as held:
            fcntl.flock(held, fcntl.LOCK_EX)
            answer = call('meet()|with open("lock") as file: fcntl.flock(file, fcntl.LOCK_EX); '
                          'print(open("data").read().strip())')
            site.meet()
            (site / 'data').write_text(f'round {i}')
        assert answer() == f'round {i}'
        harness.wait_for(lambda: not site.is_locked('lock'))


def test_a_call_keeps_its_database_and_its_own_locked_file_open(site, call):
    assert call('own = open("own", "w"); fcntl.flock(own, fcntl.LOCK_EX); print("locked")')() == 'locked'
    assert call('import sqlite3; db = sqlite3.connect("db", isolation_level=None); '
                'print(*db.execute("pragma journal_mode = wal").fetchone())')() == 'wal'
    assert call('db.execute("create table t (n)"); print("made")')() == 'made'
    for i in range(1, 4):
        assert call('db.execute("insert into t values (1)"); print(len(db.execute("select n from t").fetchall()))')() \
            == str(i)
    assert call('db.close(); print("closed")')() == 'closed'
    with contextlib.closing(sqlite3.connect(site / 'db')) as database:
        assert database.execute('select count (*) from t').fetchone() == (3,)


def test_an_open_for_appending_shows_that_the_file_exists(site):
    run = site.start('echo > out; exec 3>> data; [ -e late ]; meet; until [ -e late ]; do sleep 0.05; done; '
                     '[ -e data ] || :', '--once')
    command = site.meet()
    (site / 'data').unlink()
    (site / 'late').touch()
    command.go()
    assert 'it uses data, which changed' in site.fail(run)


def test_a_write_into_a_replaced_file_is_a_conflict(site):
    run = site.start('exec 3<> data; meet; until grep -q new data; do sleep 0.05; done; echo late >&3', '--once')
    command = site.meet()
    site.replace('data', b'new\n')
    command.go()
    assert 'it uses data, which changed' in site.fail(run)
    assert (site / 'data').read_text() == 'new\n'
