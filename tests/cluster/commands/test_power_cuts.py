"""A power cut on the submitter loses no file of a remote command that the same local command keeps.

PX_POWER_CUTS=N sets the number of cuts on each file system. `sh tools/check.sh machines` makes 100."""

import gzip
import os
import random
import shutil
import signal

import pytest

import cluster_fixture
import namespaces
import power

N_CUTS = int(os.environ.get('PX_POWER_CUTS', 4))
WORK = f'{cluster_fixture.PROJECT}/work'
# Each script replaces the content of the file $1 by that of `tac`.
REWRITES = {
    'redirect': 'tac "$1.in" >"$1"',
    'output-option': 'sort -rn -o "$1" "$1"',
    'edit': "sed -i '1!G;h;$!d' \"$1\"",
    'rename': 'tac "$1" >"$1.tmp" && mv "$1.tmp" "$1"',
    'remove-first': 'tac "$1" >"$1.tmp" && rm "$1" && mv "$1.tmp" "$1"',
    'backup': 'mv "$1" "$1.bak" && tac "$1.bak" >"$1" && rm "$1.bak"',
    'copy': 'tac "$1" >"$1.tmp" && cp "$1.tmp" "$1" && rm "$1.tmp"',
    'linked': 'tac "$1.in" >"$1"',
    'read-only': 'tac "$1" >"$1.tmp" && chmod 200 "$1.tmp" && mv "$1.tmp" "$1"',
}
# These make the new file $1.out, or append to $1. What survives depends on the file system.
CREATIONS = {
    'new': 'tac "$1" >"$1.out"',
    'temporary': 't=$(mktemp "$1.XXXXXX") && tac "$1" >"$t" && mv "$t" "$1.out"',
    'twice': 'echo >"$1.out" && tac "$1" >"$1.tmp" && mv "$1.tmp" "$1.out"',
}
SCRIPTS = {**REWRITES, **CREATIONS, 'compress': 'gzip "$1"'}
DISPATCH = '#!/bin/sh\ncase ${1##*/} in\n' + ''.join(f'{name}) {text};;\n' for name, text in SCRIPTS.items()) + 'esac\n'


@pytest.fixture(params=power.KINDS)
def disk(request, cluster, scratch):
    if obstacle := power.obstacle(request.param):
        pytest.skip(obstacle)
    cluster.put('work/.keep', '')
    with power.Disk(scratch, WORK, request.param, host=cluster.near) as made:
        yield made


def fill(cluster, disk, old, names):
    for side in 'local', 'remote':
        shutil.rmtree(disk.path / side, ignore_errors=True)
        for name in names:
            cluster.put(f'work/{side}/{name}', old)
            cluster.put(f'work/{side}/{name}.in', old)
        if 'linked' in names:
            os.link(disk.path / side / 'linked', disk.path / side / 'second name')
    disk.sync()


def content_of(path):
    return path.read_text(errors='replace') if path.exists() else None


def has_compressed(path, old):
    packed = path.with_suffix('.gz')
    return content_of(path) == old or (packed.exists() and packed.read_bytes()[:2] == b'\x1f\x8b' and
                                       gzip.decompress(packed.read_bytes()).decode() == old)


def versions(n_lines):
    lines = [f'{number}\n' for number in range(n_lines)]
    return ''.join(lines), ''.join(reversed(lines))


def test_no_file_is_lost_that_a_local_command_keeps(cluster, disk):
    cluster.add_worker('--slots', 4)
    cluster.put('script', DISPATCH)
    n_replaced = 0
    for seed in range(N_CUTS):
        draw = random.Random(seed)
        old, new = versions(draw.choice((3, 700, 3000)))
        names = list(SCRIPTS) if seed < 2 else draw.sample(list(SCRIPTS), 4)
        is_interrupted, commits_journal = seed % 4 == 3, seed % 8 != 2
        fill(cluster, disk, old, names)
        job = cluster.start('peer-run', '--not-here', '--', './script', ':::', *(f'work/remote/{n}' for n in names))
        if is_interrupted:  # after the first of the commits
            cluster.wait_for(lambda: job.has_ended() or any(
                content_of(disk.path / 'remote' / n) != old or (disk.path / f'remote/{n}.out').exists() for n in names))
            job.signal(signal.SIGKILL)
        assert cluster.finish(job).code == 0 or is_interrupted, job.errors
        if not is_interrupted:
            assert cluster.run('sh', '-ec', 'for n; do ./script work/local/$n; done', 'sh', *names).code == 0

        disk.cut(commits_journal)

        if is_interrupted:  # finishes what was changed in place
            assert cluster.run('peer-run', '--cluster', 'none', '--', 'true', ':::', 'x').code == 0
        for name in names:
            local, remote = disk.path / 'local' / name, disk.path / 'remote' / name
            if name in REWRITES:
                assert content_of(remote) in (old, new), (seed, name)
                n_replaced += content_of(remote) == new
            elif name in CREATIONS and content_of(local.with_suffix('.out')) == new:
                assert content_of(remote.with_suffix('.out')) == new, (seed, name)
            elif name == 'compress':
                assert has_compressed(remote, old), seed
    assert n_replaced >= len(REWRITES)


@pytest.mark.parametrize('disk', ['xfs'], indirect=True)
def test_files_that_linux_would_have_written_long_ago_are_synced(cluster, disk):
    """The commit writes everything at once, whereas the early outputs of a local command reach the disk as it runs."""
    cluster.add_worker('--slots', 2)
    script = 'echo early >work/{}; sleep 31'
    jobs = [cluster.start('peer-run', '--not-here', *options, '--', script, ':::', name)
            for name, options in (('root', ()), ('copy', ('--copy', '--with', 'work')))]
    assert [cluster.finish(job).code for job in jobs] == [0, 0]

    disk.cut(commits_journal=False)

    assert [content_of(disk.path / name) for name in ('root', 'copy')] == ['early\n'] * 2
    assert (disk.path / 'root').stat().st_uid == namespaces.USERS['alice']
