"""HTTP API for quorum, against a real core."""

from pathlib import Path
from typing import Any

import pytest

from coordinator.quorum.io.schemas import QuorumInFull
from tests.coordinator.io.scripted import ScriptedAgent, check_shape, coordinator, form_three_nodes

SHARE = "NodeAndFileShareMajority"
CLOUD = {"kind": "Cloud", "account": "contoso"}


async def test_quorum_lists_voters_and_failure_tolerance() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        quorum = await bench.get("/quorum")

    check_shape(QuorumInFull, quorum)
    assert (quorum["mode"], quorum["votes"], quorum["needed"]) == ("NodeMajority", 3, 2)
    assert (quorum["may_fail"], quorum["outlook"]) == (1, "The cluster can lose 1 more vote.")
    assert [(v["name"], v["votes"], v["counted"]) for v in quorum["nodes"]] == [
        *(("node1", 1, True), ("node2", 1, True), ("node3", 1, True)),
    ]


async def test_before_there_is_a_cluster_there_is_no_quorum() -> None:
    async with coordinator() as bench:
        quorum = await bench.get("/quorum")

    check_shape(QuorumInFull, quorum)
    assert (quorum["mode"], quorum["has_quorum"]) == (None, False)


async def test_node_weight_zero_removes_its_vote() -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        status, quorum = await bench.call("PATCH", "/nodes/node3", json={"weight": 0})

        assert status == 200, quorum
        assert (quorum["votes"], quorum["needed"], quorum["may_fail"]) == (2, 2, 0)
        assert (await bench.get("/nodes/node3"))["weight"] == 0


@pytest.mark.parametrize(
    ("body", "status", "wrong"),
    [
        ({"mode": "NodeAndDiskMajority"}, 422, "witness"),
        ({"mode": "NodeAndFileShareMajority"}, 422, "witness"),
        ({"mode": "DiskOnly"}, 422, "witness"),
        (
            {"mode": "NodeAndDiskMajority", "witness": {"kind": "FileShare", "path": "/w"}},
            *(422, "witness"),
        ),
        ({"mode": "NodeMajority", "witness": {"kind": "Disk", "path": "/w"}}, 422, "witness"),
        (
            {"mode": "NodeAndDiskMajority", "witness": {"kind": "Disk", "path": "w"}},
            404,
            "no disk 'w'",
        ),
        (
            {
                "mode": "NodeAndDiskMajority",
                "witness": {"kind": "Disk", "path": "/ClusterStorage/Volume1/w"},
            },
            *(422, "ClusterStorage"),
        ),
        ({"mode": "Majority"}, 422, "NodeMajority, NodeAndDiskMajority"),
        ({}, 422, "Missing field 'mode'"),
        ({"mode": "DiskOnly", "witness": {"path": "/w"}}, 422, "Missing field 'witness.kind'"),
        ({"mode": "DiskOnly", "witness": {"kind": "Tape", "path": "/w"}}, 422, "Disk or FileShare"),
        ({"mode": "DiskOnly", "witness": {"kind": "Disk", "path": ""}}, 422, "'witness.path'"),
        ({"mode": "DiskOnly", "witness": {"kind": "Disk", "size": 1}}, 422, "'witness.path'"),
        (
            {"mode": "DiskOnly", "witness": {"kind": "Disk", "path": "/w", "size": 1}},
            *(422, "Unknown field 'size': expected name, kind, path"),
        ),
        ({"mode": SHARE, "witness": {"kind": "Cloud"}}, 422, "storage account name"),
        ({"mode": SHARE, "witness": {**CLOUD, "endpoint": "http://x/"}}, 422, "invalid endpoint"),
        ({"mode": SHARE, "witness": {**CLOUD, "key": "secret"}}, 422, "Unknown field 'key'"),
        ({"mode": SHARE, "witness": {**CLOUD, "kind": "FileShare", "path": "/w"}}, 422, "only a"),
        ({"mode": "DiskOnly", "witness": CLOUD}, 422, "is a cloud witness"),
        ({"mode": SHARE, "witness": CLOUD}, 409, "personality 2016"),
        ({"mode": "DiskOnly", "witness": "/w"}, 422, "Invalid field 'witness'"),
    ],
)
async def test_invalid_quorum_mode_or_witness_is_refused(
    body: Any, status: int, wrong: str
) -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)
        before = await bench.get("/quorum")

        got, reply = await bench.call("PUT", "/quorum", json=body)

        assert got == status, reply
        assert wrong in reply["error"]["message"]
        assert await bench.get("/quorum") == before


async def test_a_cluster_is_formed_with_a_witness_and_a_personality(tmp_path: Path) -> None:
    wanted: dict[str, Any] = {
        **{"name": "lab", "nodes": ["node1", "node2"], "personality": "2012r2"},
        **{"mode": "NodeAndFileShareMajority"},
        "witness": {"name": "w", "kind": "FileShare", "path": str(tmp_path)},
    }
    async with coordinator() as bench:
        await bench.join(ScriptedAgent("node1"), ScriptedAgent("node2"))

        unfit = {**wanted, "mode": "NodeMajority"}
        status, reply = await bench.call("POST", "/cluster", json=unfit)
        assert status == 422, reply

        status, reply = await bench.call("POST", "/cluster", json=wanted)

        assert status == 201, reply
        quorum = await bench.get("/quorum")
        check_shape(QuorumInFull, quorum)
        assert (quorum["personality"], quorum["witness"]["path"]) == ("2012r2", str(tmp_path))
        assert quorum["witness"]["state"] == "Unknown"


@pytest.mark.parametrize(
    ("body", "status", "wrong"),
    [
        ({"nodes": ["node1"]}, 422, "Missing field 'confirm'"),
        ({"nodes": ["node1"], "confirm": "yes"}, 422, "Invalid field 'confirm'"),
        ({"nodes": [], "confirm": True}, 422, "Invalid field 'nodes'"),
        ({"confirm": True}, 422, "Missing field 'nodes'"),
        ({"nodes": ["node1"], "confirm": True}, 409, "already has quorum"),
    ],
)
async def test_force_quorum_requires_nodes_confirmation_and_lost_quorum(
    body: Any, status: int, wrong: str
) -> None:
    async with coordinator() as bench:
        await form_three_nodes(bench)

        got, reply = await bench.call("POST", "/quorum/force", json=body)

        assert got == status, reply
        assert wrong in reply["error"]["message"]
