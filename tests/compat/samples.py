"""Files that a release has written still work. These are the samples of stored/ that no test of a feature opens.

    samples.py BUILD_DIRECTORY      writes TAP"""

import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Peerd, run  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN, STORED = BUILD / 'tools/peer-run', pathlib.Path(__file__).resolve().parent / 'stored'


def logs(copy):
    again = '--', 'echo again: {}', ':::', *'abc'
    done = run(RUN, '--joblog', copy / 'joblog', '--resume-failed', *again)
    yield done.stdout == 'again: b\n', 'a job log says what has failed', done
    run(RUN, '--results', copy / 'results-directory', '--resume', *again)
    found = [(copy / 'results-directory/1' / name / 'stdout').read_text() for name in 'abc']
    yield found == ['a\n', 'b\n', 'again: c\n'], 'a results directory says what has run', found


def service(copy):
    """A name with another host name counts as cloned, so the sample gets that of this host."""
    state, ready = copy / 'service-1', copy / 'ready'
    host = re.match(r'[a-zA-Z0-9-]{1,20}', socket.gethostname())[0]
    (state / 'name').write_text((state / 'name').read_text().replace('host-a', host))
    (state / 'http-token').chmod(0o600)
    peer = harness.start(BUILD / 'tools/peerd', '--cluster', 'none', '--http', '127.0.0.1:*', '--ready-file', ready,
                         env=dict(ENVIRONMENT, STATE_DIRECTORY=str(state)), stderr=subprocess.DEVNULL)
    harness.wait_for(lambda: ready.exists() or peer.poll() is not None)
    status = harness.wait_for(lambda: harness.look(BUILD, ready.read_text().strip(), None))
    found = status['name'], (state / 'http-token').read_text()
    peer.terminate()
    peer.wait(timeout=harness.TIMEOUT_S)
    yield found == (f'{host}-0d375ff8', (STORED / 'service-1/http-token').read_text()), \
        'a service keeps its name and its token', found


def managed_cluster(copy):
    conf = copy / 'cluster-managed-1.conf'
    conf.chmod(0o600)
    with Peerd(BUILD, copy, 'worker', '--cluster', conf, '--listen', 'tcp://127.0.0.1:*', modules=()) as peer:
        done = run(RUN, '--cluster', conf, '--join', peer.address, '--joblog', '-', '--', 'true', ':::', *'ab')
    hosts = [line.split('\t')[1] for line in done.stdout.splitlines()[1:]]
    yield hosts == ['worker'] * 2, 'a managed cluster file needs no address, and not-here applies', done


def attached(copy):
    """The sample says that the files of detached-2, which a task returns here, have been committed."""
    folder, module = copy / 'project', BUILD / 'tests/cluster/work.so'
    folder.mkdir()
    where = {'cwd': folder, 'env': harness.without_programs(copy)}
    cache = pathlib.Path(where['env']['XDG_CACHE_HOME']) / 'peerexec'
    cache.mkdir(0o700)
    (copy / 'attached-1').rename(cache / 'attached').chmod(0o700)
    with Peerd(BUILD, copy, 'keeper', modules=(module,)) as peer, (STORED / 'detached-2').open() as result:
        job = run(RUN, '--join', peer.address, '--detach', module, 'echo', '-', stdin=result, **where)
        done = run(RUN, '--join', peer.address, '--attach', job.stdout.strip(), **where)
    yield (done.returncode, done.stdout) == (0, 'a\tthen\nb\tthen\n') and not list(folder.iterdir()), \
        '--attach does not commit recorded commands again', (job, done)


def main():
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as scratch:
        copy = shutil.copytree(STORED, pathlib.Path(scratch) / 'stored')
        tap.run(*(part(copy) for part in (logs, service, managed_cluster, attached)))
    return tap.end()


sys.exit(main())
