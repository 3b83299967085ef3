"""The manual's persistent worker in R. Its page is part of the quick check, which does not install R."""

import pathlib
import re
import shutil

import pytest

import harness

PAGE = pathlib.Path(__file__).resolve().parents[3] / 'docs/reference/commands.md'


@pytest.mark.skipif(not shutil.which('Rscript'), reason='not installed: R')
def test_the_worker_reverses_packets(build, scratch):
    (scratch / 'reverse.R').write_text(re.search('```r\n(.*?)```', PAGE.read_text(encoding='utf-8'), re.S)[1])
    done = harness.run(build / 'tools/peer-run', '--cluster', 'none', '-k', '-j', 1, '--persistent', '--packets', '--',
                       'Rscript', 'reverse.R', cwd=scratch, stdin=None, input='\0\0\0\3abc\0\0\0\2xy')
    assert (done.returncode, done.stdout) == (0, '\0\0\0\3cba\0\0\0\2yx'), done.stderr
