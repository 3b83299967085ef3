"""Tasks on all hosts use the shared libraries that the submitting process has loaded.

    libraries.py SOURCE_ROOT BUILD_ROOT      writes TAP

Without the shipped library, the other peer would find another version of it, or none."""

import os
import pathlib
import resource
import shutil
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import ENVIRONMENT, Peerd, Tap, run, run_until_unused, wait_for  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
PEEREXEC = [f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']
PEER_RUN = BUILD / 'tools/peer-run'
FILE_SIZE_MAX = 8 << 20


def cc(*words, **more):
    done = run('cc', '-fPIC', f'-I{SOURCE / "include"}', *words, **more)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)


def library(path, body, *words, function='helps'):
    path.parent.mkdir(exist_ok=True)
    path.with_suffix('.c').write_text(f'int inner (void);\nint {function} (void) {{ return {body}; }}\n')
    cc('-shared', path.with_suffix('.c'), '-o', path, *words)
    return path


class Site:
    """A directory with two versions of a library: `old` returns 1, and `new` returns 2."""

    def __init__(self, scratch):
        self.scratch = scratch
        self.env = {**ENVIRONMENT, 'HOME': str(scratch), 'XDG_CACHE_HOME': str(scratch / 'cache')}
        self.env.pop('CACHE_DIRECTORY', None)
        self.old, self.new = (library(scratch / name / 'libhelps.so', value, '-Wl,-soname,libhelps.so')
                              for name, value in (('old', 1), ('new', 2)))
        cc('-c', '-DPROGRAM', '-DPIECE_MS=20', SOURCE / 'tests/cluster/programs/carries.c', '-o', scratch / 'carries.o')

    def link(self, name, *words):
        shared = ['-shared'] if name.endswith('.so') else []
        cc(*shared, 'carries.o', '-o', name, *words, *PEEREXEC, cwd=self.scratch)
        return self.scratch / name

    def peer(self, name, *options, **more):
        return Peerd(BUILD, self.scratch, name, *options, **{'slots': 1, 'modules': (), 'env': self.env, **more})

    def run(self, path, peer, *options, n_peers=2, by_peer_run=False, **env):
        if by_peer_run or path.suffix:
            command = [PEER_RUN, '--quiet', '--slots', 1, '--join', peer.address, path, 'carries.all', n_peers]
        else:
            command = [path, n_peers, '--px-slots', 1, '--px-join', peer.address]
        return run(*command, *options, env={**self.env, **env}, cwd=self.scratch)


def uses(value, done, name):
    values = [line.split()[1] for line in done.stdout.replace('\0', '').splitlines()]
    return done.returncode == 0 and len(values) >= 2 and set(values) == {str(value)}, name, done


def selected_by_the_environment(site, far, program, module):
    new = str(site.new.parent)
    yield uses(2, site.run(program, far, LD_LIBRARY_PATH=new), 'LD_LIBRARY_PATH')
    yield uses(1, site.run(program, far), 'the same program without it is another program')
    yield uses(2, site.run(module, far, LD_LIBRARY_PATH='new'), 'a module, and a relative directory')
    yield uses(2, site.run(program, far, by_peer_run=True, LD_LIBRARY_PATH=new), 'a program under peer-run')
    yield uses(2, site.run(program, far, '--px-processes', LD_LIBRARY_PATH=new), '--px-processes')
    yield uses(2, site.run(program, far, '--px-with', site.scratch / 'carries.o', LD_LIBRARY_PATH=new), '--px-with')
    if 'libasan' in run('ldd', PEER_RUN).stdout:
        yield True, '# SKIP LD_PRELOAD: AddressSanitizer must be the first library'
        return
    other = library(site.scratch / 'other/libother.so', 3)
    for path in program, module:
        yield uses(2, site.run(path, far, LD_PRELOAD=str(site.new)), f'{path.name}: LD_PRELOAD of the same soname')
        yield uses(3, site.run(path, far, LD_PRELOAD=str(other)), f'{path.name}: LD_PRELOAD of another library')


def selected_by_the_file(site, far):
    """The other peer's working directory contains `old` under the relative paths that lead to `new` here."""
    inner = library(site.scratch / 'deep/libinner.so', 5, function='inner')
    library(site.scratch / 'deep/libhelps.so', 'inner ()', f'-L{inner.parent}', '-linner', '-Wl,-rpath,$ORIGIN')
    for name in 'origin', 'origin.so':
        path = site.link(name, '-Ldeep', '-lhelps', '-Wl,-rpath,$ORIGIN/deep')
        yield uses(5, site.run(path, far), f'{name}: $ORIGIN, and an indirect library')
    yield uses(2, site.run(site.link('rpath', site.new, '-Wl,--disable-new-dtags,-rpath,new'), far), 'DT_RPATH')
    library(site.scratch / 'new/libbare.so', 2)
    yield uses(2, site.run(site.link('slash', 'new/libbare.so'), far), 'a library that is linked by its path')


def names_cause(site, program, peer, directory, cause, **more):
    done = run_until_unused(1, BUILD, peer.address, program, 1, '--px-slots', 1, '--px-join', peer.address,
                            env={**site.env, 'LD_LIBRARY_PATH': str(directory)}, **more)
    return done.returncode == 0 and cause in done.stderr, f'an unused peer is named: {cause}', done


def limit_files():
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (FILE_SIZE_MAX, FILE_SIZE_MAX))


def unused_hosts_are_named(site, far, program, module):
    with site.peer('own', '--programs', 'loaded', '--module', module) as own:
        yield uses(1, site.run(module, own), 'a peer with the same module and library is used')
        own.process.send_signal(signal.SIGHUP)
        wait_for(lambda: 'has reloaded' in own.log.read_text())
        yield uses(1, site.run(module, own), 'also after it has reloaded its configuration')
        yield names_cause(site, program, own, site.new.parent, "the job needs the submitter's libhelps.so")
    unseen = library(site.scratch / 'unseen/libhelps.so', 7)
    os.truncate(unseen, 2 * FILE_SIZE_MAX)
    yield names_cause(site, program, far, unseen.parent, 'libhelps.so cannot be shipped', preexec_fn=limit_files)


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        site = Site(pathlib.Path(directory))
        program, module = (site.link(name, site.old, f'-Wl,--enable-new-dtags,-rpath,{site.old.parent}')
                           for name in ('carries', 'carries.so'))
        shutil.copytree(site.old.parent, site.scratch / 'elsewhere/new')
        shutil.copy(site.old, site.scratch / 'elsewhere/new/libbare.so')
        os.chdir(site.scratch / 'elsewhere')
        with site.peer('far') as far:
            tap.run(selected_by_the_environment(site, far, program, module), selected_by_the_file(site, far),
                    unused_hosts_are_named(site, far, program, module))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
