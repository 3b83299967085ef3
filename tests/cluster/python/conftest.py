"""The places in which the scripts of these tests run: `local`, `remote`, or `site` for both."""

import pytest

from python_site import Site, two_hosts


@pytest.fixture
def local(build, scratch):
    return Site(build, scratch, None, ['--cluster', 'none', '-j', '2'])


@pytest.fixture
def remote(build, scratch, lan):
    with two_hosts(build, scratch, lan) as site:
        yield site


@pytest.fixture(params=['local', pytest.param('remote', marks=pytest.mark.twin)])
def site(request):
    return request.getfixturevalue(request.param)
