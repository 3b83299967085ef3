"""Home directories on NFS: a server with root_squash, and two clients. alice submits on one, and the other is the
only worker. The three machines have different kernels."""

import types

import pytest

# The version of NFS, and the account of the worker's peerd. Under alice's account, commands use the shared files.
SETUPS = (4, 'alice'), (3, 'bob')
SERVE = '''modprobe nfsd; echo 10 >/proc/sys/fs/nfs/nlm_grace_period; mount -t nfsd none /proc/fs/nfsd
mkdir /run/rpcbind; rpcbind; rpc.statd --no-notify
exportfs -i -o rw,root_squash,no_subtree_check 10.9.0.0/24:/home
rpc.mountd; rpc.nfsd --grace-time 10 --lease-time 60 4'''
# Commands that make copy/file from tree/file, with its attributes.
COPIES = {'cp -a': 'cp -a tree copy',
          'cp -p': 'mkdir copy; cp -p tree/file copy',
          'mv': 'mkdir copy; t=$(mktemp -d); cp -p tree/file $t; mv $t/file copy; rmdir $t',
          'sed -i': 'mv tree copy; sed -i s/1/one/ copy/file; touch -d 2020-02-02 copy/file',
          'install': 'install -D -p -m 750 tree/file copy/file',
          'rsync -a': 'rsync -a tree/ copy',
          'tar': 'mkdir copy; tar -C tree -c . | tar -C copy -xp',
          'copy2': 'mkdir copy; python3 -Sc \'import shutil; shutil.copy2("tree/file", "copy")\''}
ADD = 'flock lock sh -c "expr \\$(cat count) + $1 >next; mv next count"; uname -n\n'
ADD_WITH_FCNTL = '''import fcntl, os, sys
with open('count', 'r+') as file:
    fcntl.lockf(file, fcntl.LOCK_EX)
    total = int(file.read()) + int(sys.argv[1])
    file.seek(0)
    print(total, file=file)
print(os.uname().nodename)
'''
READ_WITH_FCNTL = '''import fcntl, os
with open('count') as file:
    fcntl.lockf(file, fcntl.LOCK_SH)
    print(file.read(), os.uname().nodename)
'''
PROJECT = {'Makefile': '''SAY = echo $@ $$(uname -n)
app: main.o libshapes.a
\t@$(CC) -o $@ $^ && $(SAY)
libshapes.a: square.o cube.o
\t@$(AR) rcs $@ $^ && $(SAY)
%.o: %.c
\t@$(CC) -MMD -c $< && $(SAY)
-include *.d
''',
           'shapes.h': 'int square (void);\nint cube (void);\n',
           'side.h': '#define SIDE 2\n',
           'square.c': '#include "shapes.h"\n#include "side.h"\nint square (void) { return SIDE * SIDE; }\n',
           'cube.c': '#include "shapes.h"\nint cube (void) { return 2 * square (); }\n',
           'main.c': '#include "shapes.h"\n#include <stdio.h>\nint main (void) { printf ("%d\\n", cube ()); }\n'}


@pytest.fixture(scope='module')
def machines(site):
    made = types.SimpleNamespace(server=site.boot('server', '6.1'), desk=site.boot('desk', '6.12'),
                                 node=site.boot('node', '5.10'))
    made.server.run(SERVE, 'root')
    for client in made.desk, made.node:
        client.run('modprobe nfs; mkdir /run/rpcbind; rpcbind; rpc.statd --no-notify', 'root')
    return made


@pytest.fixture(scope='module', params=SETUPS, ids=lambda setup: 'v{}-{}'.format(*setup))
def nfs(request, machines):
    version, account = request.param
    for client in machines.desk, machines.node:
        client.run(f'mount -t nfs -o vers={version} server:/home /home', 'root')
    machines.desk.join(machines.node.start_peerd(account))
    yield machines
    for client, user in (machines.desk, 'alice'), (machines.node, account):
        client.kill_processes(user)
        client.run('umount -l /home', 'root')


@pytest.fixture
def desk(nfs):
    """The submitting machine, on which alice has the empty directory `work`."""
    nfs.desk.run('if [ -e work ]; then mv work $(mktemp -d old-XXXXXX); fi; mkdir work')
    return nfs.desk


def test_root_is_squashed(desk):
    assert desk.run('stat -f -c %T work') == 'nfs\n'
    assert 'Permission denied' in desk.attempt('touch /home/alice/work/file', 'root').stderr


def test_large_outputs_and_rewrites_are_committed(desk):
    output = desk.run('''cd work; seq 200000 >large; seq 9 >small; echo first >log
        peer-run -k -- 'tac {} >{}.out; sort -rn -o {} {}; echo {} >>log; uname -n' ::: large small
        seq 200000 -1 1 | cmp - large; cmp large large.out; cmp small small.out; sort log; ls -A''')
    assert output.split() == 'node node first large small large large.out log small small.out'.split()


@pytest.mark.parametrize('command, script', [('sh add', ADD), ('python3 -S add', ADD_WITH_FCNTL)],
                         ids=['flock', 'fcntl'])
def test_an_exclusive_lock_keeps_a_counter_exact(desk, command, script):
    desk.put('work/add', script)
    output = desk.run(f'''cd work; echo 0 >count; touch lock
        (for i in 100 200 300; do {command} $i; done >/dev/null) &
        peer-run -- {command} ::: 1 2 3 4; wait $!; cat count''')
    assert output.split() == ['node'] * 4 + ['610']


@pytest.mark.parametrize('command', ["flock -s count sh -c 'cat count; uname -n'", 'python3 -S read.py'],
                         ids=['flock', 'fcntl'])
def test_a_shared_lock_is_granted_beside_another(desk, command):
    desk.put('work/read.py', READ_WITH_FCNTL)
    desk.put('work/read', command)
    assert desk.run('cd work; echo 7 >count; flock -o -s count peer-run -- sh ::: read').split() == ['7', 'node']


@pytest.mark.parametrize('kind', ['-x', '-s'], ids=['exclusive', 'shared'])
def test_a_lock_is_refused_while_the_submitter_holds_it(desk, kind):
    output = desk.run(f'''cd work; touch lock
        flock -o lock peer-run -- 'flock -n -E 9 {kind} {{}} true; echo $?; uname -n' ::: lock''')
    assert output.split() == ['9', 'node']


@pytest.mark.parametrize('command', COPIES.values(), ids=COPIES)
def test_attributes_are_copied_as_by_a_local_command(desk, command):
    """With --once, an aborted command fails, and is not repeated outside the virtual root."""
    desk.put('work/script', f'cd "$1"; {command}; uname -n\n')
    output = desk.run('''cd work
        for place in local remote; do
            mkdir -p $place/tree; seq 3 >$place/tree/file; chmod 640 $place/tree/file
            touch -d 2020-01-01 $place/tree/file
        done
        sh -e script local; peer-run --once -- sh -e script ::: remote
        cmp local/copy/file remote/copy/file; stat -c '%a %U %G %Y' local/copy/file remote/copy/file''')
    first, second, local, remote = output.splitlines()
    assert (first, second, remote) == ('desk', 'node', local)


@pytest.fixture(params=[-5, 5], ids=['server behind', 'server ahead'])
def wrong_clock(request, nfs):
    """Put the server's clock five hours off. The clients' clocks move, because NFS needs the server's to be steady."""
    for client in nfs.desk, nfs.node:
        client.run(f'date -s @{int(nfs.server.run("date +%s", "root")) - request.param * 3600}', 'root')


@pytest.mark.parametrize('options', ['', '--copy'], ids=['virtual root', 'copy mode'])
def test_outputs_have_the_time_of_the_server(desk, wrong_clock, options):
    """A worker that shares the home directory writes the large output itself."""
    host, *times = desk.run(f'''cd work; echo 1 >rewritten; echo 1 >appended; touch before
        peer-run {options} -- 'seq 3 >small; seq 50000 >large; seq 2 >{{1}}; seq 2 >>{{2}}; uname -n' \
            ::: rewritten ::: appended
        touch after; stat -c %.9Y before small large rewritten appended after''').split()
    assert (host, min(times), max(times)) == ('node', times[0], times[-1]), times


def test_make_rebuilds_exactly_what_depends_on_an_edit(desk, wrong_clock):
    def make():
        """Return the targets that were made before the program was linked, and the output of the program."""
        with desk.busy():
            lines = desk.run('cd work; make -s -j 4 SHELL=peer-sh main.o libshapes.a')
        lines += desk.run('cd work; make -s SHELL=peer-sh')  # linking needs the local slot
        *remote, linked = map(str.split, lines.splitlines())
        assert {host for _, host in remote} == {'node'} and linked[0] == 'app', lines
        assert desk.attempt('cd work; make -q').returncode == 0, desk.run('cd work; ls -l --full-time')
        return sorted(target for target, _ in remote), desk.run('work/app')

    for name, text in PROJECT.items():
        desk.put(f'work/{name}', text)

    assert make() == (['cube.o', 'libshapes.a', 'main.o', 'square.o'], '8\n')
    desk.run('sed -i s/2/3/ work/side.h')
    assert make() == (['libshapes.a', 'square.o'], '18\n')
    desk.run('sed -i "s/cube ()/cube () + 1/" work/main.c')
    assert make() == (['main.o'], '19\n')
