"""A lab with the test file's `TOPOLOGY`, and a PowerShell on its first node."""

import pytest

from tests.live.cli import Cli
from tests.support.pwsh import PowerShell


@pytest.fixture(scope="module")
def lab(request, tmp_path_factory):
    with Cli(tmp_path_factory.mktemp("lab"), request.module.TOPOLOGY).running() as lab:
        yield lab


@pytest.fixture(scope="module")
def ps(lab):
    drives = lab.topology.with_name("c")
    with PowerShell(lab.api, default_node="node1", drives=drives, environ=lab.env) as ps:
        yield ps
