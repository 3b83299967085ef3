"""A periodic job survives a power cut at any point of its journal."""

import json
import os
import random
import shutil

import harness

SNAPSHOT_BYTES = 1 << 16  # in the record of each occurrence


def test_a_series_survives_any_cut(build, scratch):
    def start(journal):
        return harness.Peerd(build, scratch, 'lab', '--cluster', 'none', '--journal', journal, modules=())

    def series(peer):
        listing = harness.wait_for(
            lambda: harness.run(build / 'tools/peer-jobs', '--json', '--join', peer.address).stdout)
        return [job['periodic'] for job in json.loads(listing)['jobs'] if 'periodic' in job]

    (project := scratch / 'project').mkdir()
    (project / 'input').write_bytes(random.Random(1).randbytes(SNAPSHOT_BYTES))
    with start(whole := scratch / 'whole') as peer:
        harness.run(build / 'tools/peer-run', '--join', peer.address, '--every', 1, *harness.remote_options(), '--',
                    'true', ':::', 'input', cwd=project, check=True)
        file, = whole.glob('journal-*')
        promised = file.stat().st_size
        harness.wait_for(lambda: file.stat().st_size > promised + 4 * SNAPSHOT_BYTES)
    for size in range(promised, promised + 4 * SNAPSHOT_BYTES, SNAPSHOT_BYTES // 2):
        torn = shutil.copytree(whole, scratch / str(size))
        os.truncate(torn / file.name, size)
        with start(torn) as peer:
            assert harness.wait_for(lambda: series(peer))[0]['every'] == 1
