"""A node tries a new witness without changing it."""

import asyncio

import pytest

from agent.witness.io.folder import WitnessFolder
from agent.witness.io.locator import WitnessLocator
from agent.witness.io.prober import start_probe
from agent.witness.record import WitnessRecord
from protocol.disks import witness_path
from protocol.messages import ProbeWitness
from protocol.names import Witness, WitnessKind


async def problem_of(path, kind=WitnessKind.SHARE):
    answered = asyncio.get_running_loop().create_future()
    order = ProbeWitness("ours", 1, "node1-1", 5, Witness("Witness", kind, str(path)))
    start_probe(order, WitnessLocator(None), answered.set_result)
    return (await answered).answer.problem


async def test_empty_folder_passes_and_stays_empty(tmp_path):
    assert await problem_of(tmp_path) == ""
    assert not list(tmp_path.iterdir())


async def test_missing_folder_fails_and_is_not_created(tmp_path):
    assert "No such file or directory" in await problem_of(tmp_path / "missing")
    assert not list(tmp_path.iterdir())


async def test_folder_that_takes_no_file_fails():
    assert "must be able to write" in await problem_of("/proc/self")


async def test_damaged_record_fails(tmp_path):
    (tmp_path / "record-1").write_bytes(b"damaged")

    assert "cannot be read" in await problem_of(tmp_path)


@pytest.mark.parametrize(("owner", "problem"), [("ours", ""), ("b", "it belongs to cluster b")])
async def test_only_a_record_of_another_cluster_fails(tmp_path, owner, problem):
    record = WitnessRecord(owner, 1, 1, "node1-1", "node1", 5.0, None)
    WitnessFolder(tmp_path).write_if(0, record)

    assert await problem_of(tmp_path) == problem


async def test_disk_fails_on_a_node_without_a_san():
    assert "no access to a SAN" in await problem_of(witness_path("0" * 16), WitnessKind.DISK)
