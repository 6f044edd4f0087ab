import json
from dataclasses import replace
from typing import Any, get_args

from coordinator.groups.capacity import free_bytes
from coordinator.leadership.leading import Phase
from coordinator.migration import machine
from coordinator.migration.attempts import Measurements
from coordinator.migration.machine import Transferring
from coordinator.migration.orchestrator import ActiveAttempt
from coordinator.status.attempts import MIGRATION_STATES
from coordinator.status.snapshot import StatusSnapshot
from coordinator.status.vm_table import VmTable
from protocol.messages import RoundRecord
from protocol.names import AttemptId, Decision, NetworkName, NodeName, Outcome, Step, VmName
from protocol.workload import parse_workload
from tests.coordinator.builders import MIB
from tests.coordinator.plan_harness import WEB, PlanHarness
from tests.coordinator.status.snapshots import build_snapshot

# The words of the contract for scripts: stable, in this order where people read them.
STATUS = ["cluster", "leader", "term", "quorum", "nodes", "networks", "groups", "volumes"]
STATUS_SINCE = [
    "steady_offset_s",
    "cluster_id",
    "leader_api",
    "followers",
    "elected",
    "coordinators",
    "etcd_members",
    "no_spare",
    "waits",
    "isolation_waits",
    "out_of_space",
    "rejected_by_nodes",
    "state",
    "unclustered",
]
QUORUM = [
    "mode",
    "votes",
    "present",
    "needed",
    "has_quorum",
    "forced",
    "may_fail",
    "witness",
    "known",
]
FLAGS = "status_information"
NODE = ["name", "state", "votes", "vms"]
NETWORK = ["name", "state", "role", "metric", "subnet", "display_name", "failed_interfaces"]
GROUP = ["name", "state", "owner", "epoch"]
VM = ["name", "state", "node", "epoch", "memory_bytes", "workload", "steps", "dirty_bytes_per_s"]
ATTEMPT = [
    *("attempt", "vm", "source", "target", "network", "outcome", "reason", "total_s"),
    *("blackout_s", "blackout", "rounds", "wire_bytes", "goodput_bytes_per_s", "verified"),
    "predicted",
]
ROUND = [
    *("round", "phase", "dirty_bytes_per_s"),
    *("pages", "zero_pages", "wire_bytes", "seconds", "dirty_pages_at_end"),
    *("compressed_pages", "delta_pages", "cached_pages", "deferred_pages", "cpu_s", "throttle"),
    *(
        "resumed",
        "stalled_s",
        "resumed_over",
        "faulted_pages",
        "median_wait_s",
        "p99_wait_s",
        "nic_bytes",
        "compared_pages",
        "compare_s",
        "resent_bytes",
        "round_trip_s",
        "guest_wait_s",
        "overlap_s",
    ),
]
SEEN = Measurements(NetworkName("migration"), (RoundRecord(0, 100, 1, 400_000, 0.1, 7),))


def snapshot(harness: PlanHarness, phase: Phase = Phase.LEADING) -> StatusSnapshot:
    return build_snapshot(harness.state, phase, {})


def lived_in() -> PlanHarness:
    harness = PlanHarness()
    harness.vm()
    harness.vm(WEB, owner="c", on=False, live=False)
    harness.attempt(
        decision=Decision.COMMITTED,
        outcome=Outcome.COMPLETED,
        ended_at=101.5,
        rounds=SEEN.rounds,
        parts=(("pause", 0.001), ("commit", 0.003)),
        verified=True,
        network="migration",
    )
    return harness


def test_status_has_exactly_the_public_fields() -> None:
    status = snapshot(lived_in()).status

    assert [key for key in status if key not in STATUS_SINCE] == STATUS
    assert list(status["quorum"]) == QUORUM
    assert {tuple(node) for node in status["nodes"]} == {
        (*NODE[:3], FLAGS, "join_reason", *NODE[3:])
    }
    assert {tuple(network) for network in status["networks"]} == {tuple(NETWORK)}
    assert {tuple(group) for group in status["groups"]} == {(*GROUP, FLAGS)}
    assert status["volumes"] == []


def test_vm_attempt_and_round_have_the_public_fields() -> None:
    seen = snapshot(lived_in())

    assert list(seen.vms[0])[: len(VM)] == VM
    assert list(seen.attempts[0])[: len(ATTEMPT)] == ATTEMPT
    assert list(seen.attempts[0]["rounds"][0]) == ROUND
    assert list(seen.groups[0])[:4] == GROUP


def test_workload_is_shown_with_its_block_size() -> None:
    harness, text = PlanHarness(), "ledger:rate=100/s,entry=4KiB"
    row = harness.vm()
    row = replace(row, spec=replace(row.spec, workload=parse_workload(text)))

    assert snapshot(harness).vm_of(row)["workload"] == text


def test_snapshot_is_json_serialisable_and_unaffected_by_later_changes() -> None:
    harness = lived_in()
    seen = snapshot(harness)
    before = json.dumps([seen.status, seen.vms, seen.nodes, seen.attempts, seen.view])

    harness.vm(epoch=9)
    harness.agent("a").vms.clear()
    harness.die("b")
    assert json.dumps([seen.status, seen.vms, seen.nodes, seen.attempts, seen.view]) == before


def test_lazy_vms_equal_the_eager_ones_and_are_built_once() -> None:
    harness = lived_in()
    lazy = StatusSnapshot(harness.state, Phase.LEADING, {}, VmTable())

    assert lazy.vms == snapshot(harness).vms
    assert lazy.vms is lazy.vms


def test_status_of_healthy_cluster() -> None:
    status = snapshot(lived_in()).status

    assert (status["cluster"], status["leader"], status["term"]) == ("test", "c1", 3)
    assert status["quorum"] == {
        "mode": "NodeMajority",
        "votes": 3,
        "present": 3,
        "needed": 2,
        "has_quorum": True,
        "known": True,
        "forced": False,
        "may_fail": 1,
        "witness": None,
    }
    assert status["nodes"][0] == {
        "name": "a",
        "state": "Up",
        "votes": 1,
        "vms": ["sql01"],
        FLAGS: [],
        "join_reason": "",
    }
    assert status["groups"] == [
        {"name": "sql01", "state": "Online", "owner": "a", "epoch": 1, FLAGS: []},
        {"name": "web01", "state": "Offline", "owner": "c", "epoch": 1, FLAGS: []},
    ]
    assert {network["state"] for network in status["networks"]} == {"Up"}


def test_vm_is_not_online_once_its_stop_is_reported_although_the_row_lags() -> None:
    harness = lived_in()
    harness.agent("a").on_vm_started("sql01", 1)
    harness.agent("a").on_vm_stopped("sql01", 1)

    assert snapshot(harness).vm("sql01")["state"] == "OnlinePending"


def test_status_without_quorum_shows_no_leader_and_the_reason() -> None:
    harness = PlanHarness()
    harness.die("b")
    harness.die("c")
    seen = snapshot(harness, Phase.GATHERING)

    assert (seen.leads, seen.status["leader"]) == (False, None)
    assert (seen.status["quorum"]["present"], seen.status["quorum"]["has_quorum"]) == (1, False)
    assert "1 vote present, 2 needed" in seen.waiting
    assert snapshot(harness).waiting == ""


def test_vm_is_shown_running_only_if_owner_reports_current_epoch() -> None:
    harness = PlanHarness()
    harness.vm(epoch=2)
    shown: dict[str, Any] = snapshot(harness).vms[0]
    assert (shown["state"], shown["node"], shown["epoch"]) == ("Online", "a", 2)
    assert (shown["memory_bytes"], shown["steps"], shown["running"]) == (64 * MIB, 7, True)

    harness.report("a", epoch=1)
    assert snapshot(harness).vms[0]["running"] is None
    harness.report("b", epoch=2)
    harness.agent("a").vms.clear()
    assert (snapshot(harness).vms[0]["running"], snapshot(harness).vms[0]["steps"]) == (None, 0)


def test_a_vm_that_waits_or_failed_says_why() -> None:
    harness = PlanHarness()
    harness.vm(live=False, waiting="no room")
    harness.vm(VmName("vm2"), live=False, failed="its worker ended")

    shown = snapshot(harness).vms
    assert [(vm["state"], vm["reason"]) for vm in shown] == [
        ("Offline", "no room"),
        ("Failed", "its worker ended"),
    ]


def test_free_memory_excludes_migration_reservations() -> None:
    harness = PlanHarness(memory_bytes=100 * MIB)
    harness.vm()
    harness.attempt()

    free = {node["name"]: node["memory_free_bytes"] for node in snapshot(harness).nodes}
    assert free == {"a": 36 * MIB, "b": 36 * MIB, "c": 100 * MIB}


def test_cached_images_count_as_free_memory() -> None:
    harness = PlanHarness(memory_bytes=100 * MIB)
    agent = harness.state.agents.by_node(NodeName("b"))
    assert agent is not None
    agent.cached_images = {VmName("gone"): 30 * MIB, VmName("away"): 20 * MIB}

    node = snapshot(harness).nodes[1]
    assert (node["memory_free_bytes"], node["memory_kept_bytes"]) == (100 * MIB, 50 * MIB)
    assert free_bytes(harness.state, NodeName("b")) == 100 * MIB


def test_active_attempt_shows_live_progress() -> None:
    harness = PlanHarness()
    harness.vm()
    row = harness.attempt()
    conducted = ActiveAttempt(
        Transferring(), 98.0, SEEN, Step.ROUND, pages_sent=40, pages_total=100
    )
    shown = build_snapshot(harness.state, Phase.LEADING, {AttemptId(1): conducted}).attempts[0]

    assert shown["state"] == "Transferring"
    assert shown["live"] == {
        "step": "S6",
        "round": 0,
        "pages_sent": 40,
        "pages_total": 100,
        "fraction": 0.0,
        "seconds": 2.0,
    }
    assert (shown["network"], shown["wire_bytes"], shown["outcome"]) == ("migration", 400_000, None)
    assert row.rounds == (), "no row holds it yet"
    assert snapshot(harness).attempts[0]["state"] == "Open"


def test_connected_node_without_cluster_is_listed_as_available() -> None:
    harness = PlanHarness()
    assert snapshot(harness).available == ()
    harness.names = "abcd"
    agent = harness.connect("d")
    agent.welcomed = False
    agent.hello = replace(agent.hello, cluster=None)

    assert [node["name"] for node in snapshot(harness).available] == ["d"]
    assert [node["name"] for node in snapshot(harness).nodes] == ["a", "b", "c"]


def test_view_status_lists_acknowledging_nodes() -> None:
    harness = PlanHarness()
    held = harness.state.committed_view
    newest = harness.view("a", "b", "c", number=2, held=held)
    harness.agent("b").acked = newest.number

    view = snapshot(harness).view
    assert view is not None
    assert (view["number"], view["held"], view["committed"]) == (2, 1, False)
    assert (view["members"], view["acknowledged"]) == (["a", "b", "c"], ["b"])


def test_every_migration_state_has_its_api_name():
    names = ["Reserving", "Transferring", "Deciding", "Settled", "Reconciling", "Closed"]

    assert [MIGRATION_STATES[state] for state in get_args(machine.State)] == names
