from cli.render import tables
from tests.support.cli.render_tables import RECORD, printed


def test_blackout_without_a_total_shows_the_measured_parts() -> None:
    half = {"blackout": {"resume": 0.004}, "blackout_s": None}

    assert tables.blackout(half) == "Blackout: total unknown; measured parts: resume 4.0 ms"


def test_record_shows_rounds_blackout_throughput_and_verification() -> None:
    text = printed(tables.record(RECORD))

    assert "Migration 3 of sql01 from node1 to node2: completed in 1,250 ms.\n" in text
    assert "Reason for the switchover: The rest fits" in text
    rounds = next(line.split() for line in text.splitlines() if "262,144" in line)
    assert rounds == ["0", "262,144", "1,024", "1,020.0", "800.0", "1,342", "16,384", "84"]
    assert "Blackout: 15.0 ms = pause 1.0 ms + last pages 10.5 ms + commit 3.5 ms" in text
    assert "1,342 MB/s of guest memory, 1,020 MiB sent on network migration" in text
    assert "byte-identical" in text


def test_a_failed_attempt_says_that_the_guest_was_not_stopped() -> None:
    failed = {**RECORD, "outcome": "failed", "reason": "node2 is gone", "blackout": {}}

    text = printed(tables.record(failed))

    assert "failed in 1,250 ms. Reason: node2 is gone." in text
    assert "Blackout: none, the guest was not paused." in text
    assert "1,020 MiB sent" in text


def test_memory_that_differs_is_never_called_verified() -> None:
    assert "Verification FAILED" in printed(tables.record({**RECORD, "verified": False}))
    assert "Not verified: use" in printed(tables.record({**RECORD, "verified": None}))


def test_a_cluster_without_quorum_says_so() -> None:
    data = {
        "cluster": "demo",
        "leader": "coordinator",
        "term": 4,
        "quorum": {
            "mode": "NodeMajority",
            "votes": 4,
            "present": 2,
            "needed": 3,
            "has_quorum": False,
        },
        "nodes": [{"name": "node1", "state": "Up", "votes": 1, "vms": ["sql01", "web01"]}],
        "networks": [],
        "groups": [],
        "volumes": [{"name": "V1", "state": "direct", "owner": "a", "path": "ClusterStorage/V1"}],
    }

    text = printed(tables.status(data))

    assert "Cluster demo: NO QUORUM, 2 of 4 votes (3 needed, NodeMajority)" in text
    assert "sql01, web01" in text
    assert r"C:\ClusterStorage\V1" in text


def test_status_shows_witness_forced_quorum_standbys_and_waiting_vms() -> None:
    data = {
        **{"cluster": "demo", "leader": None, "term": 4, "followers": ["c2", "c3"]},
        "quorum": {
            **{"mode": "NodeAndDiskMajority", "votes": 5, "present": 2, "needed": 3},
            **{"has_quorum": False, "forced": True, "may_fail": 0},
            "witness": {"name": "W", "kind": "Disk", "state": "Held", "holder": "node1"},
        },
        "waiting": "There is no quorum: start more nodes.",
        "isolation_waits": [{"message": "VM web01 waits: 9 s left."}],
        "waits": [{"group": "sql01", "reason": "no node has the memory."}],
        **{"nodes": [], "networks": [], "groups": [], "volumes": []},
    }

    text = printed(tables.status(data))

    assert "Witness W: Held by node1" in text
    assert "VM web01 waits: 9 s left." in text
    assert "Quorum is FORCED" in text
    assert "No coordinator is the leader; the latest term is 4; standby: c2, c3" in text
    assert "and guests run only on nodes that have quorum: There is no quorum" in text
    assert "sql01 is waiting: no node has the memory." in text


def test_before_a_cluster_is_formed_the_free_nodes_are_named() -> None:
    assert "Available nodes: node1, node2" in printed(
        tables.status({"cluster": None, "available": ["node1", "node2"]})
    )


def test_brackets_in_a_text_are_not_taken_for_markup() -> None:
    assert " [red]:smile: " in printed([tables.vms([{"name": "[red]:smile:", "state": "Online"}])])


def test_a_record_says_how_long_it_waited_for_a_coordinator() -> None:
    assert "Waited 7,500 ms" in printed(tables.record({**RECORD, "waited_s": 7.5}))
    assert "Waited" not in printed(tables.record({**RECORD, "waited_s": 0.0}))


def test_pause_that_a_lost_source_never_reported_is_unknown() -> None:
    failed = {**RECORD, "outcome": "failed", "blackout": {}, "steps": {"S9": 1.0}}

    assert "unknown" in tables.blackout(failed)


def test_round_that_a_cancel_cut_short_is_pointed_out() -> None:
    partial = {**RECORD["rounds"][0], "phase": "cut-short", "dirty_bytes_per_s": None}
    aborted = {"outcome": "cancelled", "decision": "aborted", "blackout": {}, "steps": {"S5": 0.1}}

    text = printed(tables.record({**RECORD, **aborted, "rounds": [partial]}))

    assert "Round 0 was cut short" in text
