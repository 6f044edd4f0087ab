"""Plays run over each of Ansible's connections: the example, and one of the basic modules.

HVLAB_TEST_ANSIBLE_ROUNDS repeats the example, each time on the node that runs the VM.
"""

import asyncio
import json
import os
import re
import sys

import pytest
import yaml

from lab.process.home import Home
from protocol.client.io.journal import JournalReader
from protocol.io.packages import ROOT
from tests.support.figures import flatten, is_zero, unexplained, zeroed
from tests.support.pwsh import needs_pwsh
from tests.windows.live.winrm_clients import POWER_COMMANDS, assert_shadowed, winrm_lab

pytestmark = [needs_pwsh, pytest.mark.slow]

PLAY = ROOT / "docs/examples/ansible/restart-nodes.yml"
BASICS = ROOT / "tests/windows/live/ansible/basics.yml"
ROUNDS = int(os.environ.get("HVLAB_TEST_ANSIBLE_ROUNDS", "1"))
PLAY_TIMEOUT_S = 400
MIGRATION_COMPLETED = 20418
TOPOLOGY = """
name: ansible
networks: {management: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}, node3: {memory: 1GiB}}
vms: {sql01: {memory: 4MiB, node: node1, workload: "uniform:rate=100kB/s"}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with winrm_lab(tmp_path_factory.mktemp("ansible"), topology=TOPOLOGY) as lab:
        yield lab


async def ansible_playbook(inventory, play, node, folder):
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "ansible", "playbook", "-v"),
        *("--inventory", inventory, "--limit", node, play),
        env={**os.environ, "ANSIBLE_HOME": str(folder), "LC_ALL": "C.UTF-8"},
        cwd=folder,
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        output, _ = await asyncio.wait_for(process.communicate(), PLAY_TIMEOUT_S)
    finally:
        if process.returncode is None:
            process.kill()
    assert process.returncode == 0, output.decode()
    return output.decode()


@pytest.fixture(scope="module")
def checked():
    """The connections through which the power commands have been seen to be the node's."""
    return set()


async def check_power_commands(inventory, connection, checked, folder):
    """Look the commands up in win_powershell's runspace, and in the shell that win_reboot uses."""
    if connection in checked:
        return
    tasks = [
        {"ansible.windows.win_powershell": {"script": POWER_COMMANDS}, "register": "module"},
        {"ansible.builtin.raw": POWER_COMMANDS, "register": "raw"},
        {"ansible.builtin.debug": {"msg": "{{ (module.output + raw.stdout_lines) | to_json }}"}},
    ]
    play = folder / "look.yml"
    play.write_text(yaml.safe_dump([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    output = await ansible_playbook(inventory, play, "node1", folder)
    lines = json.loads(json.loads(output.rpartition('"msg": ')[2].splitlines()[0]))
    assert_shadowed(lines[:4])
    assert_shadowed(lines[4:])
    checked.add(connection)


@pytest.mark.parametrize("connection", ["winrm", "psrp"])
@pytest.mark.parametrize("_round", range(ROUNDS))
async def test_play_restarts_a_node_and_its_guest_never_stops(
    lab, checked, connection, _round, tmp_path, failure_logs
):
    failure_logs.append(lab.logs)
    inventory = lab.inventory(connection)
    await check_power_commands(inventory, connection, checked, tmp_path)
    before = await lab.vm("sql01")
    agent = Home.from_env(os.environ).lab(lab.name).node(before.node).pid
    last_event = (await lab.events())[-1].index
    gaps = JournalReader(lab.logs, "gaps")
    gaps.read()

    await ansible_playbook(inventory, PLAY, before.node, tmp_path)

    assert Home.from_env(os.environ).lab(lab.name).node(before.node).pid != agent
    state = await lab.state()
    assert {node.state for node in state.nodes.values()} == {"Up"}
    # The epoch counts migrations and starts, so one migration leaves no room for a restart.
    after, events = state.vms["sql01"], await lab.events(after=last_event, group="sql01")
    assert (after.state, after.epoch) == ("Online", before.epoch + 1)
    assert after.node != before.node
    assert after.steps > before.steps
    assert [event.id for event in events].count(MIGRATION_COMPLETED) == 1
    assert {event.level for event in events} == {"info"}
    assert gaps.read() == [], "Ansible's own probes would make a rehearsal inconclusive"


@pytest.mark.parametrize(("connection", "node"), [("winrm", "node2"), ("psrp", "node3")])
async def test_basic_modules_give_the_results_of_windows(
    lab, checked, connection, node, tmp_path, failure_logs
):
    failure_logs.append(lab.logs)
    inventory = lab.inventory(connection, https=True)
    await check_power_commands(inventory, connection, checked, tmp_path)
    agent = Home.from_env(os.environ).lab(lab.name).node(node).pid

    output = await ansible_playbook(inventory, BASICS, node, tmp_path)

    # Ansible says this of any Windows before Server 2016.
    (warning,) = re.findall(r"^\[WARNING\].*", output, re.MULTILINE)
    assert "'6.1' is no longer supported" in warning
    assert Home.from_env(os.environ).lab(lab.name).node(node).pid != agent


EMPTY_FACTS = {
    ".reboot_pending": "no restart is pending",
    ".pagefile*_mb .swaptotal_mb": "a node has no page file",
    ".user_gecos .system_description .owner_*": "they are empty on a new Windows too",
    ".env.*": "a variable may be empty",
}


async def gather_facts(lab, folder):
    play = folder / "facts.yml"
    task = {"ansible.builtin.debug": {"msg": "{{ ansible_facts | to_json }}"}}
    play.write_text(yaml.safe_dump([{"hosts": "all", "tasks": [task]}]))
    output = await ansible_playbook(lab.inventory("winrm"), play, "node1", folder)
    return flatten(json.loads(json.loads(output.rpartition('"msg": ')[2].splitlines()[0])))


async def test_no_fact_is_zero_because_it_is_unknown(lab, tmp_path):
    """It comes last, because it leaves the lab without quorum."""
    healthy = await gather_facts(lab, tmp_path)
    await lab.fault("kill", "node2")
    await lab.fault("kill", "node3")
    await lab.expect(lambda now: not now.has_quorum, PLAY_TIMEOUT_S)

    without_quorum = await gather_facts(lab, tmp_path)

    empty = {path for path, value in healthy.items() if is_zero(value)}
    assert unexplained(empty, EMPTY_FACTS) == []
    assert healthy[".interfaces[0].speed"] == 10_000
    assert unexplained(zeroed(healthy, without_quorum), {".date_time.*": "it is the time"}) == []
