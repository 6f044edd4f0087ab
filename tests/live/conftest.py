"""Fixtures: a module-wide lab for non-destructive tests, and a private home per test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.net.netns import records
from lab.process.home import Home
from tests.live.bad_input_lab import TOPOLOGY, BadInputLab


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BadInputLab]:
    """A lab with one running VM and one stopped VM; node3 is paused."""
    lab = BadInputLab(tmp_path_factory.mktemp("bad"), TOPOLOGY)
    with lab.running():
        lab.data("vm", "create", "off01", "--memory", "16MiB", "--node", "node2", "--off")
        lab.data("drain", "node3")
        yield lab
        assert lab.tracebacks() == []
    assert lab.home.labs() == ()


@pytest.fixture
def unchanged_lab(lab: BadInputLab) -> Iterator[BadInputLab]:
    """Check that the test leaves the cluster, VMs, processes and folders unchanged."""
    before = lab.steady()
    yield lab
    assert lab.settled(before) == before


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    """A private home; networks created from it are removed after the test."""
    home = Home(tmp_path / "home")
    yield home
    assert [made.lab for made in records.read_all(home)] == []
