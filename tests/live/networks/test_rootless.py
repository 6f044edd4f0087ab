"""A lab with its own network namespaces, run without root."""

from pathlib import Path

import pytest

from cli.errors import EXIT_OK
from lab.net.netns.naming import Names
from lab.net.netns.records import find_by_lab, folder
from lab.process.namespaces import list_namespaces
from tests.live.cli import Cli
from tests.support.needs import needs_program, skip_without_user_namespaces

TOPOLOGY = """
name: rootless
timing: {delay: 250ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {n1: , n2: }
"""

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", autouse=True)
def _user_namespaces() -> None:
    skip_without_user_namespaces()


def test_rootless_lab_is_queried_faulted_and_stopped_by_later_commands(tmp_path: Path) -> None:
    cli = Cli(tmp_path, TOPOLOGY)
    code, _, err = cli.run("up", str(cli.topology), "--rootless")
    assert code == EXIT_OK, err
    try:
        made = find_by_lab(cli.home, "rootless")
        assert made is not None
        assert not any(
            map(Names(made.tag).owns, list_namespaces())
        )  # out here nobody sees any of it
        assert cli.run("status")[0] == EXIT_OK
        code, out, err = cli.run("fault", "cut", "n1", "--peer", "n2", "--direction", "out")
        assert (code, out) == (EXIT_OK, "Cut: n1 to n2 on lan.\n"), err
        assert cli.run("fault", "heal", "n1")[0] == EXIT_OK
    finally:
        code, out, err = cli.run("down", "--all", "--yes")
    assert (code, out) == (EXIT_OK, "Stopped: rootless.\n"), err
    assert list(folder(cli.home).iterdir()) == []


def test_rootless_requires_the_netns_fabric(tmp_path: Path) -> None:
    cli = Cli(tmp_path, TOPOLOGY)
    code, _, err = cli.run("up", str(cli.topology), "--rootless", "--fabric", "loopback")
    assert code == 2
    assert "only with the netns fabric" in err


@needs_program("etcd", "etcd-server")
def test_rootless_lab_starts_with_etcd(tmp_path: Path) -> None:
    cli = Cli(tmp_path, f"{TOPOLOGY}store: etcd\n")
    try:
        assert len(cli.data("up", str(cli.topology), "--rootless", apart=True)["stores"]) == 3
    finally:
        cli.run("down", "--all", "--yes")
