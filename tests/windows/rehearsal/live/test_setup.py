"""`--setup`: copies of a lab have its state, and share nothing with it or with each other."""

import asyncio
import contextlib
import json
import shlex
import subprocess
from pathlib import Path

import psutil
import pytest

from cli.errors import UsageError
from lab.common.polling import until
from lab.process.home import Home
from lab.process.procfs import descendants
from lab.topology.topology import parse_topology
from tests.live.cli import ROOT, Cli
from tests.support.pwsh import needs_pwsh
from windows.rehearsal.labs import SLOW_IN_USE_BYTES, new_cluster, shortened
from windows.rehearsal.observer import ClusterObserver
from windows.rehearsal.run import Run
from windows.rehearsal.setup_file import load_setup_file
from windows.rehearsal.template import Template

WITHIN_S = 600
BAD = ("error", "critical")
SECRETS = ("cluster-secret", "api-token", "api-token-read-only")
TOPOLOGY = """
name: c1
networks: {management: {subnet: 10.0.1.0/24, gateway: true, role: ClusterAndClient}}
nodes: {node1: {memory: 1GiB, switches: [lan]}, node2: {memory: 1GiB, switches: [lan]}}
quorum: {witness: {share: witness}}
san: {luns: [{name: data, size: 64GiB, use: volume}]}
vms:
  web: {memory: 32MiB, node: node1, switch: lan, workload: service}
  vm1: {memory: 32MiB, node: node2, group: {PersistentState: 0}}
condition: {paused: [node2]}
"""


def files_of(folder):
    files = (path for path in folder.rglob("*") if path.is_file())
    return {path: path.stat() for path in files}


def listeners_of(lab):
    found = set()
    for process in (*lab.processes, *descendants(*lab.processes)):
        with contextlib.suppress(psutil.NoSuchProcess):
            sockets = psutil.Process(process.pid).net_connections()
            found |= {socket.laddr for socket in sockets if not socket.raddr}
    return found


async def state_of(cluster):
    observer = ClusterObserver(cluster, lease_s=10)

    async def is_at_rest():
        return await observer.look() or None

    await until("the cluster did not settle", is_at_rest, WITHIN_S, 0.2)
    return await observer.snapshot()


async def test_copies_have_the_state_of_their_template_and_share_nothing(tmp_path):
    topology = shortened(parse_topology(TOPOLOGY), is_patient=False)
    slow = shortened(parse_topology(TOPOLOGY), is_patient=True, slow_vm="vm1")
    async with contextlib.AsyncExitStack() as stack:
        original = await stack.enter_async_context(new_cluster(topology, Home(tmp_path / "0")))
        folder = original.lab.state_dir
        (folder / "drives").mkdir()
        (folder / "drives/list").write_text("vm1")
        (folder / "drives/link").symlink_to(folder / "drives/list")
        await original.api.post("/vms/vm1/pause")
        state = await state_of(original)
        template = await Template.keep(original, topology, Run(before=state, after=state))
        kept = files_of(folder)

        async with asyncio.TaskGroup() as starts:
            labs = [
                new_cluster(each, Home(tmp_path / name), template)
                for name, each in (("1", topology), ("2", slow))
            ]
            tasks = [starts.create_task(stack.enter_async_context(lab)) for lab in labs]
        first, second = (task.result() for task in tasks)
        folders = [folder, first.lab.state_dir, second.lab.state_dir]

        copied = await state_of(first)
        assert [event["text"] for event in await first.events() if event["level"] in BAD] == []
        assert copied.vms == state.vms
        assert copied.owners == state.owners
        assert copied.settings == state.settings
        assert copied.nodes["node2"].is_paused
        assert (await first.api.get("/groups/vm1"))["settings"]["PersistentState"] == 0
        assert (await second.vm("vm1"))["memory_in_use"] == SLOW_IN_USE_BYTES
        assert (await state_of(second)).settings["the cluster", "SameSubnetThreshold"] == 10

        secrets = [(each / name).read_bytes() for each in folders for name in SECRETS]
        assert len(set(secrets)) == len(secrets)
        assert listeners_of(first.lab)
        assert listeners_of(first.lab).isdisjoint(listeners_of(second.lab))
        assert (await first.vm("web"))["address"] != (await second.vm("web"))["address"]
        assert (folders[1] / "drives/link").resolve() == folders[1] / "drives/list"
        inodes = [{info.st_ino for info in files_of(each / "san").values()} for each in folders]
        assert inodes[1].isdisjoint(inodes[0] | inodes[2])
        assert sum(info.st_blocks * 512 for info in files_of(folders[1] / "san").values()) < 2**30

        async def holds_witness():
            return (await first.api.get("/quorum"))["witness"]["holder"]

        await until("the copy did not take its witness", holds_witness, WITHIN_S)
        changed_at = {path: info.st_mtime_ns for path, info in files_of(folder).items()}
        assert changed_at == {path: info.st_mtime_ns for path, info in kept.items()}


def rehearse(tmp_path, script, setup, *options):
    cli = Cli(tmp_path, Path(__file__).with_name("lab.yaml").read_text())
    (tmp_path / "script.ps1").write_text(script)
    (tmp_path / "set up.ps1").write_text(setup)
    files = (str(tmp_path / "script.ps1"), "--setup", str(tmp_path / "set up.ps1"))
    argv = cli.argv("rehearse", *files, "--topology", str(cli.topology), "--json", *options)
    result = subprocess.run(
        argv, cwd=ROOT, env=cli.env, stdout=subprocess.PIPE, timeout=WITHIN_S, check=False
    )
    assert [path for path in cli.home.root.glob("rehearsals/*") if path.is_dir()] == []
    return result.returncode, json.loads(result.stdout)


@needs_pwsh
def test_set_up_runs_once_is_not_judged_and_is_in_the_repeat_command(tmp_path):
    setup = (
        f"Add-Content '{tmp_path}/runs' once\n"
        "Set-Content C:\\node.txt node3\n"
        "Stop-VM vm1 -ComputerName node2 -TurnOff -Force"
    )
    script = "Move-ClusterGroup 'Cluster Group' -Node (Get-Content C:\\node.txt)\n"
    script += f"'runs=' + (Get-Content '{tmp_path}/runs')"

    _, report = rehearse(tmp_path, script, setup, "--case=call-fails@Move-ClusterGroup:1")

    (finding,) = report["findings"]
    assert finding["code"] == "false-success"
    assert f"--setup={tmp_path}/set up.ps1" in shlex.split(finding["repeat"])
    assert "runs=once" in finding["output"].splitlines()
    assert not (tmp_path / "runs").exists()


@needs_pwsh
def test_error_in_the_set_up_stops_the_rehearsal_with_its_line(tmp_path):
    code, report = rehearse(tmp_path, "'never'", "'begin'\nGet-ClusterNode node9\n'goes on'")

    assert code == 2
    assert "set up.ps1:2" in report["error"]["message"]
    assert "node9" in report["error"]["message"]


@pytest.mark.parametrize("name", ["missing.ps1", "set-up.txt"])
def test_set_up_that_is_no_readable_script_is_refused(tmp_path, name):
    with pytest.raises(UsageError, match=name):
        load_setup_file(str(tmp_path / name))
