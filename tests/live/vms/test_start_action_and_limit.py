"""Real agents follow a VM's start action, and real workers its processor limit."""

import time

import pytest

from tests.live.cli import Cli
from tests.support.polling import wait_for

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: starts
timing: {delay: 250ms, threshold: 20}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {}, node2: {}, node3: {}}
vms:
  always: {memory: 1MiB, node: node3, ha: false, start: false, start_action: Start}
  never: {memory: 1MiB, node: node3, ha: false, start_action: Nothing, stop_action: TurnOff}
"""
STEPS_PER_S = 1000


@pytest.fixture(scope="module")
def cli(tmp_path_factory):
    cli = Cli(tmp_path_factory.mktemp("starts"), TOPOLOGY)
    with cli.running():
        yield cli


def state_of(cli, vm):
    return cli.data("vm", "show", vm)["power_state"]


def test_start_action_follows_a_restart_of_the_node_but_not_of_its_service(cli):
    cli.data("node", "stop", "node3")
    cli.data("node", "start", "node3")
    wait_for(lambda: cli.data("node", "show", "node3")["state"], lambda state: state == "Up")
    wait_for(lambda: state_of(cli, "never"), lambda state: state == "Running")
    assert state_of(cli, "always") == "Off"

    cli.data("power", "restart", "node3", apart=True)

    wait_for(lambda: state_of(cli, "always"), lambda state: state == "Running")
    wait_for(lambda: cli.data("vm", "show", "never")["wish"], lambda wish: wish == "off")


def test_guest_cannot_outrun_its_limit(cli):
    """A busy machine only slows the guest further."""
    workload = f"uniform:rate={4 * STEPS_PER_S}KiB/s"
    began_s = time.monotonic()
    cli.data(
        "vm", "create", "slow", "--memory", "4MiB", "--workload", workload, "--processor-limit", "5"
    )

    steps = wait_for(lambda: cli.data("vm", "show", "slow")["steps"] or 0, lambda n: n >= 200)

    allowed = (time.monotonic() - began_s) * STEPS_PER_S * 0.05
    assert steps < 2 * allowed
