"""Names are case-preserving and case-insensitive in a lab of real processes."""

import pytest

from tests.live.cli import Cli

VM = "Caf\u00e9 Server 01"
TYPED_VM = "CAFE\u0301 server 01"
TOPOLOGY = """\
name: Prod-A
timing: {delay: 200ms, threshold: 10}
networks: {Lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {HV1: {memory: 64MiB, clock: 1.0}, HV2: {memory: 64MiB}}
san: {networks: [LAN], luns: [{name: Data1, size: 64MiB, use: volume}]}
"""


@pytest.fixture
def cli(tmp_path):
    cli = Cli(tmp_path, TOPOLOGY)
    yield cli
    cli.data("down", "--all", "--yes", apart=True)
    assert cli.home.labs() == ()


def test_every_kind_of_name_is_found_case_insensitively(cli):
    assert cli.data("up", str(cli.topology), apart=True)["lab"] == "Prod-A"
    cli.data("vm", "create", VM, "--memory", "1MiB", "--node", "hv1", "--volume", "VOLUME1")

    moved = cli.data("migrate", TYPED_VM, "--to", "hv2", "--name", "PROD-a")
    cli.data("fault", "clock", "hv1", "--rate", "0.999")
    cli.data("fault", "inject", "pause-agent", "hv1", "--for", "100ms", apart=True)
    probed = cli.run("network", "probe", "--network", "lAN", "--json")
    cli.data("down", "--keep", "--name", "prod-a", apart=True)
    resumed = cli.data("up", "--name", "PROD-A", apart=True)

    assert (moved["vm"], moved["target"]) == (VM, "HV2")
    assert probed[0] == 0, probed
    assert '"Lan"' in probed[1]
    assert resumed["lab"] == "Prod-A"
    assert [row["lab"] for row in cli.data("list")] == ["Prod-A"]
    assert [vm["name"] for vm in cli.data("vm", "list")] == [VM]
