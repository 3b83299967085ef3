"""The releases that released.sh lists, and which of them it has built."""

import pathlib
import re

VERSIONS = re.findall(r'^build (\d\S+) ', pathlib.Path(__file__).with_name('released.sh').read_text(), re.M)


def since(version):
    """Return this version and the later ones."""
    return VERSIONS[VERSIONS.index(version):]


def pairs(version):
    """Return today's version with itself, and in both orders with this release and each later one."""
    return [('today', 'today'), *(pair for other in since(version) for pair in ((other, 'today'), ('today', other)))]


def built(directory, versions=VERSIONS):
    """Return the build directories of those versions that are completely built, the oldest first."""
    directory = pathlib.Path(directory).resolve()
    return [directory / version / 'build' for version in versions if (directory / version / 'built').exists()]


def skip_reason(version):
    return f'release {version} is not built: tests/compat/released.sh builds it'


def skips(directory, versions=VERSIONS):
    """Yield a skipped check for each of the versions that is not built."""
    for version in versions:
        if not built(directory, [version]):
            yield True, f'checks with {version} # SKIP {skip_reason(version)}'
