"""Fixtures for tests beside the builds of releases, which released.sh makes in the directory PX_RELEASED."""

import os
import pathlib

import pytest

import releases

DEFAULT = pathlib.Path(__file__).resolve().parents[2] / 'build-check/released'


@pytest.fixture(scope='session')
def build_of(build):
    """A function that returns the build directory of a release or of 'today', or skips the test if there is none."""
    def find(version):
        if version == 'today':
            return build
        found = releases.built(os.environ.get('PX_RELEASED', DEFAULT), [version])
        return found[0] if found else pytest.skip(releases.skip_reason(version))

    return find
