"""Scenarios on real processes match the simulation; guests are sampled in shared memory."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from agent.guests import MAX_STEP_PAGES
from lab.deploy.cluster import ANY_PORT
from lab.net.clients.ssh import wait_for_ssh
from lab.net.fabric.layout import Fabric
from lab.net.netns.fabric import NetnsFabric
from lab.process.home import Home
from lab.verify.scenarios.execution import run_live, run_simulated
from lab.verify.scenarios.judged.following import AT_END, Checkpoint
from lab.verify.scenarios.lab_state import LabState
from tests.live.frozen import Frozen
from tests.live.wires import needs_rights
from tests.support.needs import needs_linux_guest

SCENARIOS = Path(__file__).parents[2] / "scenarios"

ON_LOOPBACK = (
    "the-owner-dies-and-its-guests-start-elsewhere",
    "the-source-dies-in-round-1-and-the-vm-starts-once-elsewhere",
    "the-target-dies-in-round-1-and-the-guest-stays",
    "a-target-that-dies-in-mid-round-costs-no-guest",
    "the-coordinator-restarts-in-mid-migration-and-it-goes-on",
    "guests-end-with-the-majority-and-come-back-with-it",
    "with-a-disk-either-of-two-nodes-may-die",
    "with-a-share-two-of-four-nodes-may-die",
    "with-disk-only-one-node-is-enough",
    "a-forced-quorum-runs-once-it-is-confirmed",
    "an-evicted-node-comes-back-as-a-stranger",
    "a-stopped-node-gives-its-groups-away",
    "the-quorum-mode-changes-while-guests-run",
    "a-guest-that-dies-twice-fails-over",
    "the-link-dies-while-handing-over-and-the-guest-runs-once",
    "clocks-that-run-apart-cost-no-guest",
)
ON_NETNS = (
    "the-link-dies-before-the-consent-and-the-guest-stays",
    "a-witness-decides-a-split-of-halves",
)
"""All others come true as well, played by hand: `hvlab play`."""


@pytest.mark.parametrize("name", ON_LOOPBACK)
async def test_live_run_reaches_the_same_state_as_the_simulation(
    name: str, tmp_path: Path, failure_logs: list[Path]
) -> None:
    check(await play(name, ANY_PORT, tmp_path, failure_logs))


@needs_rights
@pytest.mark.parametrize("name", ON_NETNS)
async def test_netns_run_reaches_the_same_state_as_the_simulation(
    name: str, tmp_path: Path, failure_logs: list[Path]
) -> None:
    check(await play(name, NetnsFabric(), tmp_path, failure_logs))


def check(seen: LabState) -> None:
    assert {len(nodes) for nodes in seen.running_on.values()} == {1}
    assert seen.running_on == seen.copies


async def test_guest_makes_no_progress_after_its_frozen_agents_lease_expires(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    with Frozen("node1", "sql01") as guest:
        name = "a-frozen-agent-loses-its-guests-before-they-start-elsewhere"
        looks: dict[str, Checkpoint] = {
            "heal fault pause-agent node1": guest.look,
            AT_END: guest.look_again,
        }
        await play(name, ANY_PORT, tmp_path, failure_logs, looks)

        assert (guest.outlets, guest.files_changed) == ([], [])
        assert (guest.steps_made, guest.pages_changed) == (0, 0)


async def test_guest_frozen_past_its_lease_finishes_at_most_one_batch(
    tmp_path: Path, failure_logs: list[Path]
) -> None:
    with Frozen("node1", "sql01") as guest:
        name = "a-frozen-node-wakes-without-a-step"
        looks: dict[str, Checkpoint] = {
            "heal fault pause node1": guest.wake,
            AT_END: guest.look_again,
        }
        await play(name, ANY_PORT, tmp_path, failure_logs, looks)

        assert (guest.outlets, guest.files_changed) == ([], [])
        assert 0 <= guest.steps_made <= MAX_STEP_PAGES
        assert 0 <= guest.pages_changed <= MAX_STEP_PAGES + 1, "the batch, and its registers"


@needs_linux_guest
async def test_linux_guest_of_a_scenario_migrates_and_writes_its_ledger(tmp_path, failure_logs):
    script, lines = tmp_path / "script", []
    script.write_text(
        "with nodes 2 guest linux volumes 1\n0 vm web01 on node1\n10 migrate web01 to node2\n"
    )

    async def read_ledger(cluster):
        target = await wait_for_ssh(cluster.lab, cluster.api.url, "web01")
        output = await asyncio.to_thread(subprocess.check_output, target.argv("cat /data/ledger"))
        lines.extend(map(int, output.split()))

    end = await play(script, ANY_PORT, tmp_path, failure_logs, {AT_END: read_ledger})

    assert list(end.running_on["web01"]) == ["node2"]
    assert lines
    assert lines == list(range(1, len(lines) + 1))


async def play(
    name: str | Path,
    fabric: Fabric,
    tmp_path: Path,
    logs: list[Path],
    looks: dict[str, Checkpoint] | None = None,
) -> LabState:
    """Run the scenario in the simulation, which must pass, then on real processes."""
    home = Home(tmp_path / "home")
    logs.append(home.failed_logs(LAB))
    simulated = run_simulated(SCENARIOS / name)
    result = await run_live(simulated, home, fabric, checkpoints=looks, name=LAB)
    assert result.history is not None, result.doubt
    return result.history.end


LAB = "test"
