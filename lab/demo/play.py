"""The demo's steps: a cluster migrates VMs, refuses a migration, and recovers from two failures.

```text
            node1    node2    node3    node4
create      sql01
migrate       ------> sql01
two at once sql01 <----        app01 ----> app01   web01 on node4 is refused
target      sql01 ----> X killed in mid-copy
node        sql01    (back)                 X killed: app01 and web01 start elsewhere
```
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Sequence

import rich.console
import typer

from cli.errors import ShellError
from cli.io.client import Client
from cli.io.runner import run
from cli.render.progress import step_of
from lab.commands.labs import ending_in_order, home, print_data
from lab.demo import checks
from lab.demo.checks import MID_COPY, Check
from lab.demo.report import Report, Result, as_data, exit_code
from lab.demo.scene import Data, Scene
from lab.deploy.form_cluster import bring_up, keep_logs
from lab.deploy.supervisor import kill_node, restart_node, stop_lab
from lab.errors import LabError
from lab.home import Home, LabRecord
from lab.process.interrupts import uninterrupted
from lab.process.procfs import runs
from lab.topology.topology import Topology, builtin
from protocol.names import Step as MigrationStep

PLAY_WITHIN_S = 80.0
"""The demo's budget is 90 s; the rest is reserved for shutdown."""

MID_COPY_S = 0.05
"""This long after copying is first observed, the first pages are certainly in flight."""

SETTLE_S = 1.0

Step = Callable[["Demo"], Awaitable[tuple[Check, Data]]]


class Demo:
    """One run of the demo. Each step leaves the cluster in the state that the next one needs."""

    def __init__(self, scene: Scene, topology: Topology, results: list[Result]) -> None:
        self.scene, self.topology, self.results = scene, topology, results
        self.refusal: tuple[Check, Data] | None = None

    async def create(self) -> tuple[Check, Data]:
        scene = self.scene
        load = "hotspot:rate=64MB/s,set=128MiB"
        vm = await scene.create("sql01", "1GiB", "node1", load, fill="files")
        later = await scene.working("sql01", vm["steps"])
        return checks.created(vm, later), {"vm": later}

    async def migrate(self) -> tuple[Check, Data]:
        scene = self.scene
        mark = await scene.newest_event()
        before = await scene.vm("sql01")
        (record,) = await scene.watched(await scene.migrate("sql01", "node2", "full"))
        scene.report.record(record)
        after = await scene.vm("sql01")
        if record["outcome"] == "completed":
            after = await scene.working("sql01", before["steps"], off="node1")
        later = await scene.working("sql01", after["steps"])
        vms = [before, after, later]
        events = await scene.events(mark)
        steps = [vm["steps"] for vm in vms]
        return checks.migrated(record, vms, events), {"record": record, "steps": steps}

    async def two_at_once(self) -> tuple[Check, Data]:
        scene = self.scene
        _, web = await asyncio.gather(
            scene.create("app01", "512MiB", "node3", "hotspot:rate=32MB/s,set=64MiB"),
            scene.create("web01", "128MiB", "node4", "hotspot:rate=8MB/s,set=16MiB"),
        )
        attempts = [await scene.migrate("sql01", "node1"), await scene.migrate("app01", "node4")]
        answer = await scene.refusal("web01", "node2")
        records = await scene.watched(*attempts)
        check = checks.refused(answer, "web01", web, await scene.vm("web01"))
        self.refusal = check, {"refusal": answer}
        return checks.two_at_once(records), {"records": records}

    async def busy(self) -> tuple[Check, Data]:
        assert self.refusal is not None, "the previous step requests the third migration"
        return self.refusal

    async def target_killed(self) -> tuple[Check, Data]:
        scene = self.scene
        mark = await scene.newest_event()
        killed_in = ""
        scene.samples.clear()
        await scene.sample("sql01")

        async def on_poll(rows: Sequence[Data]) -> None:
            nonlocal killed_in
            if not killed_in and step_of(rows[0]) in MID_COPY:
                await asyncio.sleep(MID_COPY_S)
                await kill_node(scene.lab, "node2")
                killed_in = step_of(rows[0])
                scene.report.note(f"node2 was killed while {MigrationStep(killed_in).description}")
            await scene.sample("sql01")

        attempt = await scene.migrate("sql01", "node2")
        (record,) = await scene.watched(attempt, on_poll=on_poll)
        steps = max(sample.steps for sample in scene.samples)
        vm = await scene.working("sql01", steps)
        scene.samples.append(checks.Sample(time.monotonic(), vm["steps"]))
        events = await scene.events(mark)
        check = checks.target_killed(record, killed_in, scene.samples, vm, events)
        facts = {"record": record, "killed_in": killed_in}
        return check, {**facts, "longest_stall_s": checks.longest_stall_s(scene.samples)}

    async def rejoin(self) -> tuple[Check, Data]:
        """Restart node2 and wait out its earlier lease grants; until then it grants no new ones."""
        scene = self.scene
        scene.lab = await restart_node(scene.lab, "node2")
        promises_from = time.monotonic() + self.topology.clocks.outlast_s + SETTLE_S
        node = await scene.until_node("node2", "Up")
        await asyncio.sleep(max(0.0, promises_from - time.monotonic()))
        status = await scene.api.get("/status")
        return checks.rejoined(node, status["quorum"]["has_quorum"]), {"node": node["name"]}

    async def node_killed(self) -> tuple[Check, Data]:
        scene = self.scene
        mark = await scene.newest_event()
        lost = [await scene.vm(name) for name in ("app01", "web01")]
        lost = [vm for vm in lost if vm["node"] == "node4"]
        bystander = await scene.vm("sql01")
        began = time.monotonic()
        await kill_node(scene.lab, "node4")
        scene.report.note("node4 was killed; its VMs restart once its lease has certainly expired")
        now = [await scene.working(vm["name"], off="node4") for vm in lost]
        failover_s = time.monotonic() - began
        victim = await scene.until_node("node4", "Down")
        await asyncio.sleep(SETTLE_S)
        later = [await scene.working(vm["name"], vm["steps"]) for vm in now]
        beside = [bystander, await scene.working("sql01", bystander["steps"])]
        events = await scene.events(mark)
        check = checks.failed_over(victim, lost, now, later, events, beside)
        return check, {"failover_s": failover_s, "vms": later}


STEPS: tuple[tuple[str, str, Step], ...] = (
    ("create", "Create a VM with real data and a guest that writes to memory", Demo.create),
    ("migrate", "Live-migrate it from node1 to node2", Demo.migrate),
    ("two-at-once", "Run two migrations at once, on separate pairs of nodes", Demo.two_at_once),
    ("refused", "Request a third migration that involves a busy node", Demo.busy),
    ("target-killed", "Kill the target of a migration during the copy", Demo.target_killed),
    ("rejoined", "Restart the killed node", Demo.rejoin),
    ("node-killed", "Kill a node that runs two VMs", Demo.node_killed),
)


async def play_steps(demo: Demo) -> None:
    """Run the steps in order, stopping at the first that does not pass."""
    loop = asyncio.get_running_loop()
    give_up_at = loop.time() + PLAY_WITHIN_S
    for number, (name, title, step) in enumerate(STEPS, start=1):
        demo.scene.report.title(number, title)
        began = time.monotonic()
        facts: Data = {}
        try:
            async with asyncio.timeout_at(give_up_at):
                check, facts = await step(demo)
        except TimeoutError:
            check = Check(False, f"the demo took more than {PLAY_WITHIN_S:g} s")
        except (ShellError, LabError) as exc:
            check = Check(False, str(exc))
        demo.results.append(Result(name, check, time.monotonic() - began, facts))
        demo.scene.report.verdict(demo.results[-1])
        if not check.ok:
            return


async def live(topology: Topology, place: Home, report: Report, *, keep: bool) -> tuple[int, Data]:
    """Start the lab, run the steps, and stop the lab even on error, unless `keep` applies."""
    began = time.monotonic()
    lab = await bring_up(topology, place, "loopback", report.note)
    results: list[Result] = []
    played = False
    try:
        api = Client(lab.api)
        await play_steps(Demo(Scene(lab, api, report), topology, results))
        played = True
    finally:
        if not (keep and played):
            with uninterrupted():
                if exit_code(results, len(STEPS)):
                    keep_logs(lab, place)
                await end(lab, report, results)
    seconds = time.monotonic() - began
    code = exit_code(results, len(STEPS) + (0 if keep else 1))
    if keep:
        report.note(
            f"{lab.name} is still running at {lab.api}; stop it with hvlab down --name {lab.name}"
        )
    report.end(code, seconds, str(place.failed_logs(lab.name)) if code and not keep else "")
    return code, as_data(lab.name, results, code, seconds)


async def end(lab: LabRecord, report: Report, results: list[Result]) -> None:
    """Stop the lab and check that nothing remains."""
    began = time.monotonic()
    report.title(len(STEPS) + 1, "Stop the lab")
    lab = Home.of(lab).lab(lab.name)  # reload, to include restarted processes
    processes = lab.processes
    await stop_lab(lab)
    left = [process.pid for process in processes if runs(process)]
    result = Result("ended", checks.ended(left, lab.state_dir.exists()), time.monotonic() - began)
    results.append(result)
    report.verdict(result)


def play(*, keep: bool, as_json: bool) -> int:
    """Run the demo in a dedicated lab and return the exit code."""
    report = Report(rich.console.Console(), silent=as_json)
    topology = builtin("demo").called(f"demo-{os.getpid()}")
    code, data = run(ending_in_order(live(topology, home(), report, keep=keep)))
    if as_json:
        print_data(data)
    elif code:
        typer.echo("Run hvlab demo --json to see the measurements.", err=True)
    return int(code)
