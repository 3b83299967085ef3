"""Jobs that need something of the hosts that run them.

    needs.py BUILD_ROOT      writes TAP

Waits for events only."""

import json
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, run, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
SELF = BUILD / 'examples/uts'
RUN = BUILD / 'tools/peer-run'
MODULE = [BUILD / 'examples/uts.so', 'uts.tree']
TREE = '-t 1 -a 3 -d 9 -b 4 -r 19 -g 4'


def shares(scratch, *options):
    """Run a tree: exit code, what was printed, and how many subtasks each peer did."""
    summary = scratch / 'summary'
    summary.unlink(missing_ok=True)
    done = run(RUN, '--slots', 1, '--name', 'mine', '--json', summary, *options, *MODULE, TREE)
    found = json.loads(summary.read_text()) if summary.exists() else {'shares': [], 'bystanders': []}
    return done, {one['peer']: one['subtasks'] for one in found['shares']}, found['bystanders']


def hosts(scratch):
    log = ['--log-level', 'info']
    user = harness.user_at(None, scratch / 'home')  # no program is kept there yet
    with Peerd(BUILD, scratch, 'plain', *log, **user) as plain, \
            Peerd(BUILD, scratch, 'old', *log, '--attribute', 'gpu=v100', '--join', plain.address,
                  **user) as old, \
            Peerd(BUILD, scratch, 'new', *log, '--attribute', 'gpu=a100', '--attribute', 'rack=7', '--join',
                  old.address, **user) as new:
        wait_for(lambda: len(harness.top(BUILD, plain.address)) == 3)
        facts = {one['name']: one['facts'] for one in harness.top(BUILD, plain.address)}
        yield facts['new']['gpu'] == 'a100' and facts['new']['rack'] == '7' and 'gpu' not in facts['plain'], \
            'peer-top --json has the attributes', facts
        yield all(int(one['memory']) > 1 << 20 and one['slots'] == '1' and one['arch'] for one in facts.values()), \
            'and what peers measure', facts
        join = ['--join', plain.address]
        done, worked, bystanders = shares(scratch, *join, '--need', 'gpu=A100 rack<8')
        yield done.returncode == 0 and set(worked) == {'mine', 'new'} and worked['new'] > 10 * worked['mine'], \
            'only the host that fits runs subtasks: here runs the root', f'{worked} {done.stderr}'
        yield '2 of 3 other peers were not used: 2 do not match --need\n' in done.stderr, 'the others are counted', \
            done.stderr
        yield {one['peer']: (one['cause'], one['why']) for one in bystanders} == {
            'plain': ('unfit', 'no gpu, no rack'), 'old': ('unfit', 'gpu=v100, no rack')}, \
            'the summary has what they lack', bystanders
        done, worked, _ = shares(scratch, *join, '--need', 'name=mine')
        yield done.returncode == 0 and set(worked) == {'mine'}, 'a need that only this host fits', \
            f'{worked} {done.stderr}'
        done, worked, _ = shares(scratch, *join, '--need', 'gpu=h100 rack=7')
        yield done.returncode == 5 and "--need 'gpu=h100 rack=7' matches no host: this host has no gpu, " \
            'no rack, and the closest match, new, has gpu=a100' in done.stderr, \
            'no host fits: the job fails at once and says what is nearest', \
            f'{done.returncode} {done.stderr}'
        done = run(SELF, *(word for peer in (plain, old, new) for word in ('--px-join', peer.address)),
                   '--px-need', 'gpu=a100', TREE, env={**harness.ENVIRONMENT, **harness.fixed('detection')})
        yield done.returncode == 0 and ': 2 of 3 other peers were not used: 2 do not match --need\n' in done.stderr, \
            'a program travels only to the host that fits', f'{done.returncode} {done.stderr}'
        yield new.says('KiB from') and 'KiB from' not in plain.log.read_text() + old.log.read_text(), \
            'as the logs say', plain.log.read_text()
        done = run(SELF, '--px-join', plain.address, '--px-need', 'gpu=h100', TREE)
        yield done.returncode == 5 and 'matches no host' in done.stderr, 'so does a program of px_main ()', \
            f'{done.returncode} {done.stderr}'


def alone(scratch):
    done, _, _ = shares(scratch, '--cluster', 'none', '--need', 'memory>=900000T')
    yield done.returncode == 5 and 'matches no host: this host has memory=' in done.stderr, \
        'without any other peer', done.stderr
    done, worked, _ = shares(scratch, '--cluster', 'none', '--need', 'memory>=1M slots=1')
    yield done.returncode == 0 and worked, 'a need that this host fits changes nothing', done.stderr


def slow_login(scratch):
    """The login takes longer than the two seconds for which a program waits for peers that are already running."""
    launcher = scratch / 'launcher'
    launcher.write_text('#!/bin/sh\nsleep 4; touch "$0.done"; shift; exec "$@"\n')
    launcher.chmod(0o755)
    user = harness.user_at(None, scratch / 'home')
    user['env']['PATH'] = f'{BUILD}/tools:{user["env"]["PATH"]}'
    done = run(SELF, '--px-launcher', f'{launcher} {{}}', '--px-ssh', ':,localhost', '--px-want', 1, '-d', 3, **user)
    yield done.returncode == 0 and launcher.with_suffix('.done').exists(), '--px-want waits for a slow login', done


def wrong(scratch):
    """Nothing starts."""
    for need, says in (('memory>=lots', 'not a number or size'), ('memmory>=4G', 'did you mean memory?'),
                       ('gpu', 'has no operator'), ('gpu=', 'has no value'), ('', 'is empty')):
        done = run(RUN, '--need', need, *MODULE, TREE)
        yield done.returncode == 2 and says in done.stderr and 'processors' in done.stderr, f'--need "{need}"', \
            f'{done.returncode} {done.stderr}'
        done = run(SELF, '--px-need', need, TREE)
        yield done.returncode == 2 and says in done.stderr and not done.stdout, f'--px-need "{need}"', \
            f'{done.returncode} {done.stderr}'
    for attribute in ('memory=4G', 'gpu', 'gpu=a 100', 'procesors=4'):
        done = run(BUILD / 'tools/peerd', '--attribute', attribute)
        yield done.returncode != 0 and f"'{attribute}'" in done.stderr, f'peerd --attribute "{attribute}"', done.stderr
    config = scratch / 'peerd.conf'
    config.write_text('attribute = "gpu=a100"\nattribute = "disk=fast"\n')
    with Peerd(BUILD, scratch, 'told', '--config', config) as peer:
        found = harness.top(BUILD, peer.address)[0]['facts']
        yield found['gpu'] == 'a100' and found['disk'] == 'fast', 'attributes of a configuration file', found


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(hosts(scratch), alone(scratch), slow_login(scratch), wrong(scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
