"""A lab for all questions of a module that do not hurt it; a home for labs of a test's own."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from cli.errors import EXIT_OK
from lab.home import Home
from lab.net.netns import records
from lab.process.fork_server import use_fork_server
from tests.live.bad_lab import TOPOLOGY, Bad


@pytest.fixture(scope="session", autouse=True)
def _fork_server() -> Iterator[None]:
    """Importing their modules is most of what programs do when they start: once is enough."""
    with use_fork_server():
        yield


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bad]:
    """A VM that runs and one that is off; node3 is paused."""
    lab = Bad(tmp_path_factory.mktemp("bad"), TOPOLOGY)
    try:
        code, _, err = lab.run("up", str(lab.topology))
        assert code == EXIT_OK, err
        lab.data("vm", "create", "off01", "--memory", "16MiB", "--node", "node2", "--off")
        lab.data("drain", "node3")
        yield lab
        assert lab.tracebacks() == []
    finally:
        # Also what bad input may have started after all.
        lab.data("down", "--all", apart=True)
    assert lab.home.labs() == ()


@pytest.fixture
def unhurt(lab: Bad) -> Iterator[Bad]:
    """What is asked inside leaves the cluster, its VMs, its processes and its folders alone."""
    before = lab.steady()
    yield lab
    assert lab.settled(before) == before


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Home]:
    """What networks a test makes from here is gone when it ends."""
    home = Home(tmp_path / "home")
    yield home
    assert [made.lab for made in records.read_all(home)] == []
