"""Forming a cluster through its API alone, without a local lab record."""

import asyncio
from pathlib import Path

import pytest

from cli.io.client import Client
from lab.containers.bootstrap import form_at, form_once
from lab.containers.demo import hvlab
from lab.containers.readiness import until_ready
from lab.deploy.applied import replace_topology
from lab.deploy.cluster import ANY_PORT
from lab.deploy.launch import Programs
from lab.deploy.supervisor import start_lab, stop_lab
from lab.process.home import Home
from lab.topology.topology import parse_topology

pytestmark = pytest.mark.live

LAB = """
name: unknown
timing: {delay: 250ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24}, storage: {subnet: 10.0.2.0/24}}
nodes: {node1: {memory: 256MiB}, node2: {memory: 256MiB}}
coordinator: {networks: [lan]}
quorum: {witness: {disk: quorum1}}
san:
  networks: [storage]
  luns: [{name: data1, size: 256MiB, use: volume}, {name: quorum1, size: 16MiB}]
vms: {idler: {memory: 16MiB}}
"""


async def test_an_api_is_enough_to_form_a_cluster_with_its_disks_and_vms(tmp_path: Path) -> None:
    topology = parse_topology(LAB)
    record = await start_lab(topology, Home(tmp_path), ANY_PORT, Programs())
    try:
        notes: list[str] = []
        racing = (form_at(record.api, topology, notes.append) for _ in range(2))
        assert sorted(await asyncio.gather(*racing)) == [False, True]

        api = Client(record.api)
        status = await api.get("/status")
        assert status["cluster"] == "unknown"
        assert [volume["name"] for volume in status["volumes"]] == ["Volume1"]
        assert [group["state"] for group in status["groups"] if group["name"] == "idler"] == [
            "Online"
        ]

        assert not await form_at(record.api, topology, notes.append), "it had formed before"

        for names in (["one"], ["one", "two"]):  # as if the first run had been interrupted
            longer = parse_topology(LAB.replace("16MiB}}", f"16MiB, checkpoints: {names}}}}}"))
            await form_at(record.api, longer, notes.append, resume=True)
        tree = await api.get("/vms/idler/checkpoints")
        assert [checkpoint["name"] for checkpoint in tree["checkpoints"]] == ["one", "two"]
    finally:
        await stop_lab(record)


class Interrupted(Exception):
    pass


async def test_first_start_is_resumed_and_never_restores_what_was_deleted(tmp_path: Path) -> None:
    vms = "{first: {memory: 1MiB}, second: {memory: 1MiB}}"
    topology = parse_topology(LAB.replace("{idler: {memory: 16MiB}}", vms))
    record = await start_lab(topology, Home(tmp_path), ANY_PORT, Programs())
    api, progress = Client(record.api), tmp_path / "progress"
    progress.mkdir()

    async def start(interrupt_at="never"):
        def note(line):
            if interrupt_at in line:
                raise Interrupted

        await form_once(record.api, topology, note, progress, record.state_dir)
        return [row["name"] for row in await api.get("/vms")]

    async def delete(vm):
        for args in (("stop", vm), ("delete", vm)):
            await hvlab(record.api, "vm", *args)

    try:
        for step in ("adding data1", "creating second"):
            with pytest.raises(Interrupted):
                await start(step)
        await delete("first")
        assert await start() == ["second"]
        assert [row["name"] for row in await api.get("/volumes")] == ["Volume1"]
        await delete("second")
        assert await start() == []

        topology = parse_topology(LAB.replace("idler", "third") + "strict: true\n")
        replace_topology(record.state_dir, topology)
        assert await start() == ["third"]
        lines = []
        await until_ready(api, lines.append, record.state_dir)
        assert lines[-2].startswith("Not applied: strict")
        assert "ready" not in lines[-1]
    finally:
        await stop_lab(record)
