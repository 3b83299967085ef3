"""apt can install the lists of tools/install-deps.sh on Debian 13. Only the index is fetched."""

import os
import pathlib
import re
import shutil

import pytest

from harness import ENVIRONMENT, run

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / 'tools/install-deps.sh'
KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'
# An empty system. This host's apt.conf.d still applies, since it may name a proxy.
CONFIGURATION = '''Dir::State "{0}"; Dir::State::status "/dev/null"; Dir::Cache "{0}";
Dir::Etc::sourcelist "{0}/sources.list"; Dir::Etc::sourceparts "/dev/null";
Dir::Cache::pkgcache "packages.bin"; Dir::Cache::srcpkgcache ""; Acquire::GzipIndexes "false";
#clear APT::Update;
'''


@pytest.mark.skipif(not shutil.which('apt-get') or not os.path.exists(KEYRING), reason='this is not a Debian')
def test_the_lists_resolve_on_debian_13(scratch):
    (scratch / 'lists/partial').mkdir(parents=True)
    (scratch / 'sources.list').write_text(
        f'deb [signed-by={KEYRING} target=Packages] http://deb.debian.org/debian trixie main\n')
    (scratch / 'last.conf').write_text(CONFIGURATION.format(scratch))
    (scratch / 'apt.conf').write_text(f'Dir::Etc::main "{scratch}/last.conf";\n')  # read after apt.conf.d
    options = {'env': {**ENVIRONMENT, 'APT_CONFIG': str(scratch / 'apt.conf'), 'LC_ALL': 'C'}, 'timeout_s': 600}
    done = run('apt-get', '--error-on=any', 'update', **options)
    if 'Failed to fetch' in done.stderr:
        pytest.skip('no mirror of Debian can be reached')
    assert done.returncode == 0, done.stderr
    lists = ' '.join(f'${name}' for name in re.findall(r'^(packages_\w+)=', SCRIPT.read_text(), re.M))
    resolve = 'apt-get -qq --print-uris --no-install-recommends install'  # much quicker than --simulate
    done = run('sh', '-c', f'. "$0"; {resolve} $(without_unavailable "{lists}")', SCRIPT, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"/libpython3[.\d]+-testsuite_", done.stdout)
