"""peerd --task-group: what the command of one user can reach of the peer and of another user. The packaged service
is in tests/packages/fresh.py.

    isolation.py BUILD_ROOT [PART]      writes TAP"""

import os
import pathlib
import re

from department import ALICE, BOB, BUILD, CAROL, main, states
import harness
from harness import Masked, run, wait_for

ACCOUNTS = ['daemon', 'bin', 'sys', 'games']  # two of them are for users


def pool(at):
    group = at.directory / 'group'
    group.write_text(pathlib.Path('/etc/group').read_text() + f'tasks:x:64999:{",".join(ACCOUNTS)}\n')
    host = Masked(at.lan.host(), script=f'mount --bind {group} /etc/group')
    peer = at.peer('lab', '--task-group', 'tasks', host=host, slots=2)

    def there(user, script, how=at.run):
        """Files that the command line names would be copied."""
        return how(user, '--not-here', '--copy', '--env', 'SECRET', '--', 'sh', '-c', 'eval "$SCRIPT"', ':::', 'x',
                   variables={'SECRET': f'of-{user}', 'SCRIPT': script})

    done = there(ALICE, 'id -un')
    yield done.stdout.startswith('sys\n'), 'a user gets an account', done
    there(ALICE, 'exec sleep 600', at.start)
    pid, = wait_for(lambda: states(peer, '600'))
    homes = at.directory / 'lab.cache/accounts/.homes'
    home, = homes.iterdir()
    directory = os.readlink(f'/proc/{pid}/cwd')
    for what, script in (('read the key', f'cat {at.key}'), ('read secrets', f'cat /proc/{pid}/environ'),
                         ('signal a task', f'kill -0 {pid}'), ('list files', f'ls {directory}'),
                         ('enter a cache', f'ls {home}'), ('list the homes', f'ls {homes}'),
                         ('change cached programs', f'touch {at.directory}/lab.cache/programs/x')):
        done = there(BOB, f'id -un; {script}')
        yield done.stdout == 'games\n' and re.search('denied|not permitted', done.stderr), \
            f'another user cannot {what}', done
    others, = set(homes.iterdir()) - {home}
    wait_for(lambda: len(harness.children_of(peer.process.pid)) == 1)
    done = there(CAROL, 'id -un')
    yield done.stdout == 'games\n' and not others.exists(), 'a third user gets the idle account, and a new home', done
    peer.kill()
    at.peer('lab', '--task-group', 'tasks', host=host)
    done = there(CAROL, 'id -un')
    yield done.stdout == 'games\n' and home.exists(), 'a restart keeps the assignments', done


if os.geteuid() != 0 or run('cat', BUILD / 'tools/px_exec', user='games', text=False).returncode != 0:
    harness.skip('needs root, and a build that other users can read')
main(pool)
