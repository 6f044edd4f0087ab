"""`hvlab doctor` and `hvlab up --fabric netns` on a kernel that lacks a family of nftables."""

import subprocess
import sys

import pytest

from lab.deploy.doctor import check_netns_kernel
from tests.live.cli import Cli
from tests.live.wires import needs_rights

pytestmark = needs_rights

NFPROTO_DECNET = 12
"""No kernel has nftables for this family, and it is refused like one that was not compiled in."""

TOPOLOGY = "name: one\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {node1: }\n"


@pytest.fixture
def remove_family(tmp_path, monkeypatch):
    """Return a function after which new interpreters ask the kernel for DECnet instead."""

    def remove(family):
        (tmp_path / "sitecustomize.py").write_text(
            "from pyroute2.netlink.nfnetlink import nftsocket\n"
            f"nftsocket.{family} = {NFPROTO_DECNET}\n"
        )
        monkeypatch.setenv("PYTHONPATH", str(tmp_path))

    return remove


def test_doctor_finds_every_option_in_a_kernel_that_runs_the_fabric():
    assert check_netns_kernel().problem is None


def test_doctor_tries_the_options_without_capabilities():
    code = "from lab.deploy.doctor import check_netns_kernel; print(check_netns_kernel().problem)"
    without_capabilities = ["setpriv", "--bounding-set=-net_admin,-sys_admin"]

    output = subprocess.check_output([*without_capabilities, sys.executable, "-c", code], text=True)

    assert output == "None\n"


@pytest.mark.parametrize(
    ("family", "option"),
    [("NFPROTO_BRIDGE", "NF_TABLES_BRIDGE"), ("NFPROTO_NETDEV", "NFT_FWD_NETDEV")],
)
def test_doctor_names_only_the_missing_option(family, option, remove_family):
    remove_family(family)

    problem = check_netns_kernel().problem

    assert f"lacks {option}" in problem
    assert problem.count("lacks") == 1


def test_up_names_the_missing_option_and_leaves_no_lab(tmp_path, remove_family):
    remove_family("NFPROTO_BRIDGE")
    (tmp_path / "one.yaml").write_text(TOPOLOGY)
    cli = Cli(tmp_path, topology="")
    argv = [sys.executable, "-m", "lab", "up", tmp_path / "one.yaml", "--fabric", "netns"]

    try:
        done = subprocess.run(argv, env=cli.env, capture_output=True, text=True)
        left = cli.home.labs()
    finally:
        cli.call("down", "--all", "--yes")

    assert done.returncode == 1
    assert "NF_TABLES_BRIDGE" in done.stderr
    assert "--fabric loopback" in done.stderr
    assert not left
