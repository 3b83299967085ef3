"""Jobs between a submitter and a worker of different versions, from release 0.4.0 on: commands and Python calls in a
virtual root, detached commands, and periodic jobs.

    remote.py BUILD_DIRECTORY RELEASED      writes TAP; released.sh makes the builds in RELEASED"""

import json
import os
import pathlib
import random
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import harness  # noqa: E402
import releases  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
VERSIONS = releases.since('0.4.0')
TODAY, RELEASES = pathlib.Path(sys.argv[1]).resolve(), releases.built(sys.argv[2], VERSIONS)
NAMES = {TODAY: 'today', **{release: release.parent.name for release in RELEASES}}
SOURCES = {TODAY: HERE.parents[1], **{release: release.parent / 'source' for release in RELEASES}}
# Every kind of change in a write log. The first line of output identifies the host.
SCRIPT = '''set -e
readlink /proc/self/ns/net
cat head.csv >>a.log
mkdir -p made/inner; cat large large >made/inner/larger
printf X | dd of=large bs=1 seek=70000 conv=notrunc status=none
cp pets.csv backup; sed s/cat/lion/ backup >pets.csv; rm backup
mv pics pictures; rm b.log; truncate -s 3 answer.c; chmod 700 answer.h
ln -s a.log symbolic; ln double.py hard
flock lock ls pictures
'''


def tree(directory):
    return {str(path.relative_to(directory)): (path.lstat().st_mode, path.lstat().st_nlink,
                                               path.is_file() and path.read_bytes())
            for path in directory.rglob('*')}


class Site:
    """A user's project, and the key and journal of a worker on a host that does not see the project."""

    def __init__(self, scratch, here=None, far=None):
        self.here, self.far = here, far
        self.home = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        self.project = shutil.copytree(HERE / 'released/user', self.home / 'project')
        (self.project / 'large').write_bytes(random.Random(1).randbytes(3 << 20))
        (self.project / 'change').write_text(SCRIPT)
        self.environment = harness.user_at(None, self.home)['env']
        self.key, self.address = self.home / 'key', None
        harness.run(TODAY / 'tools/peerd', '--new-key', self.key)

    def worker(self, build, is_shared=False, **variables):
        peer = harness.Peerd(build, self.home, 'worker', '--key', self.key, '--journal', self.home / 'journal',
                             '--listen', f'tcp://{self.far.address}:*', modules=(), slots=2,
                             host=self.far if is_shared else harness.Masked(self.far, self.project),
                             env={**harness.without_programs(self.home), **variables})
        self.address = peer.address
        return peer

    def call(self, program, *arguments, **variables):
        return harness.run(*program, '--key', self.key, '--join', self.address, *arguments, cwd=self.project,
                           host=self.here, env=dict(self.environment, **variables))

    def run(self, build, *arguments, **variables):
        return self.call([build / 'tools/peer-run'], *arguments, **variables)

    def series(self):
        listed = json.loads(harness.wait_for(lambda: self.call([TODAY / 'tools/peer-jobs'], '--json').stdout))
        return [job['periodic'] for job in listed['jobs'] if 'periodic' in job]

    def check(self, done, what):
        """Compare the project with the result of a run in place."""
        local = Site(self.home).project
        output = harness.run('sh', 'change', cwd=local, host=self.far, env=self.environment).stdout
        differing = {name for name, _ in tree(local).items() ^ tree(self.project).items()}
        return output and (done.returncode, done.stdout) == (0, output) and not differing, what, (done, differing)


def commands(site, submitter, worker):
    with site.worker(worker):
        yield site.check(site.run(submitter, '--not-here', '--', 'sh', ':::', 'change'),
                         f'a command of {NAMES[submitter]} changes files from a worker of {NAMES[worker]}')
        (site.project / 'count').write_text('0\n')
        done = site.run(submitter, '--not-here', '--', 'n=$(cat count); echo $((n + {})) >count', ':::', *range(6))
        yield (site.project / 'count').read_text() == '15\n', 'no update of a file is lost', done


ALONE = 'mkdir "$LOCK" && sleep 0.05 && rmdir "$LOCK" && echo {}$CUDA_VISIBLE_DEVICES'


def resources(site, submitter, worker):
    between = f'from {NAMES[submitter]} to {NAMES[worker]}'
    command = '--shared', site.home, '--', ALONE.replace('$LOCK', f'{site.home}/lock'), ':::', *'xxxx'
    with site.worker(worker, is_shared=True, CUDA_VISIBLE_DEVICES='5'):
        for options in ('--cpus', 2, '--memory', '1M'), ('--gpu',):
            done = site.run(submitter, '--not-here', *options, *command)
            yield done.stdout == 'x5\n' * 4, f'commands with {options[0]} take turns, {between}', done
        done = site.run(submitter, '--attach', site.run(submitter, '--detach', '--gpu', *command).stdout.strip())
        yield done.stdout == 'x5\n' * 4, 'and so do detached ones', done
    with site.worker(worker, is_shared=True, CUDA_VISIBLE_DEVICES=''):
        done = site.run(submitter, '--not-here', '--gpu', *command)
        yield done.returncode == 255 and 'GPU' in done.stderr, f'a missing GPU ends the run, {between}', done


def neighbours(site, release):
    environment = dict(site.environment, CUDA_VISIBLE_DEVICES='5', LOCK=f'{site.home}/lock')
    runs = [harness.start(build / 'tools/peer-run', '--cluster', 'none', '--gpu', '--', f'{ALONE} >/dev/null', ':::',
                          *range(10), env=environment) for build in (TODAY, release)]
    codes = [run.wait(harness.TIMEOUT_S) for run in runs]
    yield codes == [0, 0], f'today and {NAMES[release]} on one host take turns at its GPU', codes


def calls(site, package, submitter, worker):
    wanted = (HERE / 'released/command_lines-0.4.0.txt').read_text().split('$ python3 trees.py\n')[1]
    shutil.copytree(SOURCES[package] / 'tools/python/peerexecutor', site.project / 'peerexecutor')
    with site.worker(worker):
        done = site.call([sys.executable, 'trees.py'], '--not-here', PATH=f'{submitter}/tools:{os.environ["PATH"]}')
    yield done.stdout == wanted and not done.returncode, \
        f'the Python package of {NAMES[package]}, peer-run of {NAMES[submitter]}, a worker of {NAMES[worker]}', done


def detached(site, submitter, worker):
    """The worker is upgraded before the user attaches."""
    with site.worker(worker) as peer:
        job = site.run(submitter, '--detach', '--', 'sh', ':::', 'change').stdout.strip()
        harness.wait_for(lambda: '"done",' in site.call([TODAY / 'tools/peer-jobs'], '--all', '--json').stdout)
        peer.end()
    with site.worker(TODAY):
        yield site.check(site.run(TODAY, '--attach', job),
                         f'--attach commits what {NAMES[submitter]} has left to a worker of {NAMES[worker]}')
        yield site.check(site.run(TODAY, '--attach', job), 'a second --attach changes nothing')


def periodic(site, submitter, worker):
    with site.worker(worker) as peer:
        done = site.run(submitter, '--every', 1, '--', 'true', ':::', 1)
        last = harness.wait_for(lambda: max((one['last'] for one in site.series()), default=0))
        yield not done.returncode, f'a worker of {NAMES[worker]} repeats a job of {NAMES[submitter]}', done
        if NAMES[worker] == '0.4.0':  # which loses the series if it is killed between two occurrences
            peer.end()
    with site.worker(TODAY):
        later = harness.wait_for(lambda: [one for one in site.series() if one['last'] > last + 1])
        yield later[0]['every'] == 1, 'the series continues from its journal', later


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan:
        where = scratch, lan.host(), lan.host()
        for release in RELEASES:
            for pair in (release, TODAY), (TODAY, release):
                tap.run(*(part(Site(*where), *pair) for part in (commands, resources, detached, periodic)))
                tap.run(calls(Site(*where), pair[0], *pair))
            tap.run(calls(Site(*where), release, TODAY, TODAY), neighbours(Site(*where), release),
                    *(part(Site(*where), release, release) for part in (detached, periodic)))
    tap.run(releases.skips(sys.argv[2], VERSIONS))
    return tap.end()


sys.exit(main())
