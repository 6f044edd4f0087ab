"""One lab and one pwsh for each test file. The file's TOPOLOGY describes the lab."""

import pytest

from tests.live.cli import Cli
from tests.support.pwsh import PowerShell


@pytest.fixture(scope="module")
def lab(request, tmp_path_factory):
    lab = Cli(tmp_path_factory.mktemp("lab"), request.module.TOPOLOGY)
    with lab.running():
        yield lab


@pytest.fixture(scope="module")
def ps(lab):
    with PowerShell(lab.api, default_node="node1", environ=lab.env) as session:
        session(f"Set-Location '{lab.topology.parent}'")
        session("""
            function global:Wait-Until([scriptblock]$Condition) {
                $deadline = (Get-Date).AddSeconds(90)
                while (-not (& $Condition)) {
                    if ((Get-Date) -gt $deadline) { throw "timed out: $Condition" }
                    Start-Sleep -Milliseconds 50
                }
            }""")
        yield session
