"""A setting that hvlab ignores is logged as an event, and listed in the pytest plugin's summary."""

import os
import subprocess
import sys
from itertools import takewhile

from tests.support.pwsh import needs_pwsh

PROJECT = """
import asyncio
import pytest

pytestmark = pytest.mark.hvlab(nodes=1, accept_gaps=["Set-VMHost -FibreChannelWwnn"])
SCRIPT = '''
    $WarningPreference = 'SilentlyContinue'
    1..3 | ForEach-Object { Set-VMHost -FibreChannelWwnn C003FF0000FFFF00 }
    Set-VMHost -FibreChannelWwpnMinimum C003FF0000FFFF00 -WhatIf
    Set-VMHost -NumaSpanningEnabled $false
'''

def test_ignored(cluster):
    asyncio.run(cluster.powershell(SCRIPT))
    (event,) = asyncio.run(cluster.events(id=9160))
    assert ("-FibreChannelWwnn" in event.text, event.node) == (True, "node1")

def test_clean(cluster):
    assert asyncio.run(cluster.run("node", "show", "node1"))["numa_spanning"] is False
"""


@needs_pwsh
def test_summary_names_an_ignored_setting_once_with_the_test_that_asked_for_it(tmp_path):
    (tmp_path / "test_project.py").write_text(PROJECT)

    run = subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        env={**os.environ, "HVLAB_HOME": str(tmp_path / "home")},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )

    assert "2 passed" in run.stdout, run.stdout + run.stderr
    summary = run.stdout.partition("gaps between hvlab and Windows")[2].splitlines()
    assert list(takewhile(lambda line: line and line[0] != "=", summary[1:])) == [
        "line 3: ignored: -FibreChannelWwnn of Set-VMHost has no effect in hvlab. (accepted)",
        "    test_project.py::test_ignored",
    ]
