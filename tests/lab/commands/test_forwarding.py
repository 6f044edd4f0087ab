"""Which commands the host runs in the console of a Compose lab."""

import pytest

from lab.commands.forwarding import console_at, needs_default_lab


@pytest.mark.parametrize(
    "line",
    ["fault kill node1", "logs -f", "network probe --json", "client web01 -- redis-cli -h {}"],
)
def test_command_that_needs_the_processes_is_forwarded(line):
    assert needs_default_lab(line.split())


@pytest.mark.parametrize(
    "line", ["", "network list", "logs --name a", "logs --name=a", "fault --list", "client --help"]
)
def test_other_command_stays_on_the_host(line):
    assert not needs_default_lab(line.split())


@pytest.mark.parametrize("api", ["", "http://["])
def test_invalid_api_has_no_console(api):
    assert console_at(api) is None
