"""`test_kept_labs.py` runs these in a network of their own, where no other lab takes addresses."""

import asyncio
import json
import logging
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from hvlab import Lab, Refused

NOTE = Path(__file__).with_name("note.txt")
TOPOLOGY = """
name: kept
timing: {threshold: 20}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 256MiB}}
san: {luns: [{name: data1, size: 256MiB, use: volume}]}
"""


@pytest.fixture(autouse=True)
def cache(tmp_path, monkeypatch, caplog):
    monkeypatch.setenv("HVLAB_KEPT_LABS", str(tmp_path / "cache"))
    caplog.set_level(logging.INFO, "hvlab")
    NOTE.write_text("first")
    return tmp_path / "cache"


def remaining_labs():
    return list(Path(os.environ["HVLAB_HOME"]).glob("labs/*"))


def run_cache_command(verb):
    command = [sys.executable, "-m", "lab", "cache", verb, "--json"]
    return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)


async def set_up(lab):
    await lab.create_vm(NOTE.read_text(), "16MiB", disk="1MiB")


@pytest.fixture
def start(caplog):
    """Open a lab, check that it has the result of the set-up, and return the summary's line."""

    async def start_lab(**options):
        async with Lab(topology=TOPOLOGY, set_up=set_up, **options) as lab:
            assert (await lab.vm(NOTE.read_text())).state == "Online"
            assert await lab.events(id=1135) == []
        return [line for line in caplog.messages if "::set_up: " in line][-1]

    return start_lab


async def test_lab_is_built_again_only_for_a_reason(start, cache, monkeypatch):
    assert "because no lab is kept" in await start(check=True)
    assert "restored in" in await start(check=True)

    NOTE.write_text("second")
    assert "because a file that the set-up's code names has changed" in await start()
    assert "because the cache_key has changed" in await start(cache_key=2)
    assert len(run_cache_command("list")) == 3

    monkeypatch.setenv("HVLAB_REBUILD", "1")
    assert "because a rebuild was asked for" in await start()
    monkeypatch.delenv("HVLAB_REBUILD")
    assert len(run_cache_command("list")) == 3

    for data in cache.glob("*/data"):
        os.truncate(data, 100)
    assert "because the kept lab is damaged" in await start()
    assert "restored in" in await start()

    assert run_cache_command("clear") == {"deleted": 3}
    assert list(cache.iterdir()) == []


async def test_two_runs_build_one_key_at_once_and_each_gets_a_copy_later(start):
    await asyncio.gather(start(), start())

    assert len(run_cache_command("list")) == 2
    for line in await asyncio.gather(start(), start()):
        assert "restored in" in line


async def test_read_only_or_full_cache_costs_only_speed(start, cache, monkeypatch):
    await start()
    paths = [cache, *cache.rglob("*")]
    for path in paths:
        path.chmod(0o500)
    assert "restored in" in await start()
    assert "not kept: cannot write to" in await start(cache_key=2)

    for path in paths:
        path.chmod(0o700)
    monkeypatch.setenv("HVLAB_KEPT_LABS_MAX", "1KiB")
    assert "HVLAB_KEPT_LABS_MAX is 1 KiB" in await start(cache_key=2)


async def fails(lab):
    raise ZeroDivisionError


async def is_interrupted(lab):
    raise asyncio.CancelledError


async def returns_a_value(lab):
    return lab.api


async def leaves_a_fault(lab):
    await lab.fault("pause", "node1")


@pytest.mark.parametrize(
    ("function", "error"),
    [
        (fails, ZeroDivisionError),
        (is_interrupted, asyncio.CancelledError),
        (returns_a_value, TypeError),
        (leaves_a_fault, Refused),
    ],
)
async def test_set_up_that_does_not_end_well_keeps_nothing(cache, function, error):
    with pytest.raises(error):
        async with Lab(nodes=1, set_up=function):
            pass

    assert list(cache.glob("*")) == []
    assert remaining_labs() == []


async def replicate(lab):
    for vm in ("db1", "db2"):
        await lab.create_vm(vm, "128MiB", guest="linux")
    await asyncio.gather(lab.wait_for_port("db1", 6379), lab.wait_for_port("db2", 6379))
    client = await lab.add_client("app")
    await client.run("redis-cli -h db1 config set repl-diskless-sync-delay 0")
    await client.run("redis-cli -h db2 replicaof db1 6379")
    await lab.ssh("db2", "until redis-cli info | grep -q link_status:up; do sleep 0.2; done")


async def test_linux_guests_keep_their_connection_in_a_moved_cache(cache, monkeypatch, caplog):
    async def observe():
        options = {"nodes": 2, "set_up": replicate, "check": True, "fabric": os.environ["FABRIC"]}
        async with Lab(**options) as lab:
            random = await lab.ssh("db1", "head -c 16 /dev/urandom | md5sum")
            await lab.reset_between_tests()
            client = await lab.add_client("app")
            script = "printf 'set a 1\nwait 1 20000\n' | redis-cli -h db1"
            assert (await client.run(["sh", "-c", script])).stdout.split() == ["OK", "1"]
            replicas = await client.run("redis-cli -h db1 client list type replica")
            connection = replicas.stdout.split()[:2]
            return connection, random.stdout, (lab.logs.parent / "api-token").read_text()

    first_connection, first_random, first_token = await observe()
    moved = shutil.copytree(cache, cache.with_name("moved"))
    shutil.rmtree(cache)
    monkeypatch.setenv("HVLAB_KEPT_LABS", str(moved))
    monkeypatch.setenv("HVLAB_HOME", str(cache.with_name("home")))
    connection, random, token = await observe()

    assert "restored in" in [line for line in caplog.messages if "::replicate: " in line][-1]
    assert connection == first_connection
    assert random != first_random
    assert token != first_token
