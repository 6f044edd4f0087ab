"""The demo's steps: a cluster migrates VMs, refuses a migration, and recovers from two failures.

```text
            node1    node2    node3    node4
clients                        www01 <---- www01
create      sql01
migrate       ------> sql01
two at once sql01 <----        app01 ----> app01   web01 on node4 is refused
target      sql01 ----> X killed in mid-copy
node        sql01    (back)                 X killed: app01 and web01 start elsewhere
```
"""

import asyncio
import contextlib
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

import typer

from cli.errors import CliError
from cli.io.client import Client
from cli.io.runner import run
from cli.io.terminal import Terminal
from cli.render.progress import current_step
from lab.cluster import Data, prepare_linux_guests
from lab.console.launch import listen, start_console
from lab.demo import checks
from lab.demo import linux as linux_demo
from lab.demo.checks import MID_COPY, Check
from lab.demo.driver import WAIT_S, DemoDriver, Watchdog
from lab.demo.report import Report, Result, exit_code, to_json
from lab.deploy.form_cluster import bring_up, keep_logs
from lab.deploy.supervisor import kill_node, restart_node, stop_lab
from lab.errors import LabError
from lab.home import Home, LabRecord
from lab.net.vmswitch.config import running_switch
from lab.process.interrupts import cancel_on_signals, uninterrupted
from lab.process.procfs import descendants, is_running
from lab.topology.topology import Timing, Topology, builtin
from protocol.api.attempts import Attempt
from protocol.names import Step as MigrationStep

MID_COPY_S = 0.05
"""This long after copying is first observed, the first pages are certainly in flight."""

RATE = "300MB/s"
"""At this limit a copy lasts long enough on any machine to overlap another, or to be cut short."""

QUICK_TIMING = Timing.model_validate({"delay": "250ms", "threshold": 8})
"""The steps mostly wait for leases to expire and for nodes to report, once per heartbeat."""

CLIENTS = 20
SWITCH = "external"

Tour = TypeVar("Tour")
Step = Callable[["Demo"], Awaitable[tuple[Check, Data]]]


class Demo:
    """One run of the demo. Each step leaves the cluster in the state that the next one needs."""

    def __init__(self, driver: DemoDriver, topology: Topology, results: list[Result]) -> None:
        self.driver, self.topology, self.results = driver, topology, results
        self.refusal: tuple[Check, Data] | None = None

    async def migrate_under_clients(self) -> tuple[Check, Data]:
        driver = self.driver
        await driver.add_vm("www01", "128MiB", "node4", "service", switch=SWITCH)
        async with driver.clients("www01", CLIENTS) as load:
            await driver.wait_online("www01", steps=0)
            driver.report.detail(f"{CLIENTS} clients send requests over TCP and check every reply")
            (record,) = await driver.follow(await driver.migrate("www01", "node3"))
            arrived = await driver.vm("www01")
            await driver.wait_online("www01", arrived["steps"])
        driver.report.record(record)
        result = load.result()
        facts = {"record": record, "client_gap_s": result.gap_s(1.0)}
        return checks.check_served(record, result), facts

    async def create(self) -> tuple[Check, Data]:
        driver = self.driver
        load = "hotspot:rate=64MB/s,set=64MiB"
        vm = await driver.add_vm("sql01", "256MiB", "node1", load, fill="files")
        later = await driver.wait_online("sql01", vm["steps"])
        return checks.check_created(vm, later), {"vm": later}

    async def migrate(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        before = await driver.vm("sql01")
        (record,) = await driver.follow(await driver.migrate("sql01", "node2", "full"))
        driver.report.record(record, show_rounds=True)
        after = await driver.vm("sql01")
        if record["outcome"] == "completed":
            after = await driver.wait_online("sql01", before["steps"], not_on="node1")
        later = await driver.wait_online("sql01", after["steps"])
        vms = [before, after, later]
        events = await driver.events(last_event)
        steps = [vm["steps"] for vm in vms]
        return checks.check_migrated(record, vms, events), {"record": record, "steps": steps}

    async def migrate_concurrently(self) -> tuple[Check, Data]:
        driver = self.driver
        _, web = await asyncio.gather(
            driver.add_vm("app01", "128MiB", "node3", "hotspot:rate=32MB/s,set=32MiB"),
            driver.add_vm("web01", "64MiB", "node4", "hotspot:rate=8MB/s,set=16MiB"),
        )
        attempts = [
            await driver.migrate("sql01", "node1", rate=RATE),
            await driver.migrate("app01", "node4", rate=RATE),
        ]
        answer = await driver.refusal("web01", "node2")
        records = await driver.follow(*attempts)
        check = checks.check_refused(answer, "web01", web, await driver.vm("web01"))
        self.refusal = check, {"refusal": answer}
        return checks.check_concurrent(records), {"records": records}

    async def report_refusal(self) -> tuple[Check, Data]:
        assert self.refusal is not None, "the previous step requests the third migration"
        return self.refusal

    async def kill_target(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        killed_in = ""
        driver.samples.clear()
        await driver.sample("sql01")

        async def on_poll(rows: Sequence[Attempt]) -> None:
            nonlocal killed_in
            if not killed_in and current_step(rows[0]) in MID_COPY:
                await asyncio.sleep(MID_COPY_S)
                await kill_node(driver.lab, "node2")
                killed_in = current_step(rows[0])
                driver.report.detail(
                    f"node2 was killed while {MigrationStep(killed_in).description}"
                )
            await driver.sample("sql01")

        attempt = await driver.migrate("sql01", "node2", rate=RATE)
        (record,) = await driver.follow(attempt, on_poll=on_poll)
        steps = max(sample.steps for sample in driver.samples)
        vm = await driver.wait_online("sql01", steps)
        driver.samples.append(checks.Sample(time.monotonic(), vm["steps"]))
        events = await driver.events(last_event)
        check = checks.check_target_killed(record, killed_in, driver.samples, vm, events)
        facts = {"record": record, "killed_in": killed_in}
        return check, {**facts, "longest_stall_s": checks.longest_stall_s(driver.samples)}

    async def rejoin(self) -> tuple[Check, Data]:
        """Restart node2 and wait out its earlier lease grants.

        Until then node2 grants no new leases.
        """
        driver = self.driver
        driver.lab = await restart_node(driver.lab, "node2")
        timing = self.topology.clocks
        grants_resume_at = time.monotonic() + timing.grant_expiry_s + timing.delay_s
        node = await driver.wait_for_node("node2", "Up", WAIT_S)
        await asyncio.sleep(max(0.0, grants_resume_at - time.monotonic()))
        status = await driver.api.get("/status")
        return checks.check_rejoined(node, status["quorum"]["has_quorum"]), {"node": node["name"]}

    async def kill_node(self) -> tuple[Check, Data]:
        driver = self.driver
        last_event = await driver.newest_event()
        lost = [await driver.vm(name) for name in ("app01", "web01")]
        lost = [vm for vm in lost if vm["node"] == "node4"]
        bystander = await driver.vm("sql01")
        began = time.monotonic()
        await kill_node(driver.lab, "node4")
        driver.report.detail(
            "node4 was killed; its VMs restart once its lease has certainly expired"
        )
        now = [await driver.wait_online(vm["name"], steps=0, not_on="node4") for vm in lost]
        failover_s = time.monotonic() - began
        victim = await driver.wait_for_node("node4", "Down", WAIT_S)
        await asyncio.sleep(self.topology.clocks.delay_s)  # time for a second start to show
        later = [await driver.wait_online(vm["name"], vm["steps"]) for vm in now]
        bystander_rows = [bystander, await driver.wait_online("sql01", bystander["steps"])]
        events = await driver.events(last_event)
        check = checks.check_failed_over(victim, lost, now, later, events, bystander_rows)
        return check, {"failover_s": failover_s, "vms": later}


STEPS: tuple[tuple[str, str, Step], ...] = (
    ("clients", "Live-migrate a server while clients use it", Demo.migrate_under_clients),
    ("create", "Create a VM with real data and a guest that writes to memory", Demo.create),
    (
        "migrate",
        "Live-migrate it, and compare its memory on both nodes while it is paused",
        Demo.migrate,
    ),
    (
        "two-at-once",
        "Run two migrations at once, on separate pairs of nodes",
        Demo.migrate_concurrently,
    ),
    ("refused", "Request a third migration that involves a busy node", Demo.report_refusal),
    ("target-killed", "Kill the target of a migration during the copy", Demo.kill_target),
    ("rejoined", "Restart the killed node", Demo.rejoin),
    ("node-killed", "Kill a node that runs two VMs", Demo.kill_node),
)


async def run_steps(
    demo: Tour,
    steps: Sequence[tuple[str, str, Callable[[Tour], Awaitable[tuple[Check, Data]]]]],
    watchdog: Watchdog,
    report: Report,
    results: list[Result],
) -> None:
    """Run the steps in order, stopping at the first that does not pass."""
    for number, (name, title, step) in enumerate(steps, start=1):
        report.title(number, title)
        began = time.monotonic()
        facts: Data = {}
        try:
            async with watchdog.watching():
                check, facts = await step(demo)
        except (CliError, LabError) as exc:
            check = Check(False, str(exc))
        results.append(Result(name, check, time.monotonic() - began, facts))
        report.verdict(results[-1])
        if not check.ok:
            return


async def run_on_lab(
    topology: Topology,
    lab_home: Home,
    report: Report,
    *,
    keep: bool,
    console: bool = False,
    linux: bool = False,
) -> tuple[int, Data]:
    """Start the lab, run the steps, and stop the lab even on error, unless `keep` applies."""
    began = time.monotonic()
    timing = topology.clocks
    report.note(
        f"Starting {len(topology.nodes)} nodes, with a heartbeat every {timing.delay_s:g} s "
        f"and leases of {timing.grant_s:g} s"
    )
    lab = await bring_up(topology, lab_home, "loopback", report.detail)
    results: list[Result] = []
    finished, url = False, None
    count = len(linux_demo.STEPS if linux else STEPS)
    try:
        if console:
            url = await show_console(lab, report)
        driver = DemoDriver(lab, Client(lab.api), report)
        if linux:
            async with contextlib.aclosing(linux_demo.LinuxDemo(driver)) as tour:
                await run_steps(tour, linux_demo.STEPS, driver.watchdog, report, results)
        else:
            demo = Demo(driver, topology, results)
            await run_steps(demo, STEPS, driver.watchdog, report, results)
        finished = True
    finally:
        if not (keep and finished):
            with uninterrupted():
                if exit_code(results, count):
                    keep_logs(lab, lab_home)
                await shut_down(lab, report, results, count + 1)
    seconds = time.monotonic() - began
    code = exit_code(results, count + (0 if keep else 1))
    if keep:
        report.note(
            f"{lab.name} is still running at {lab.api}; stop it with hvlab down --name {lab.name}"
        )
    report.end(code, seconds, str(lab_home.failed_logs(lab.name)) if code and not keep else "")
    return code, to_json(lab.name, results, code, seconds) | ({"console": url} if url else {})


async def show_console(lab: LabRecord, report: Report) -> str:
    """Start the console and return its address. On a terminal, give the user time to open it."""
    is_attended = not report.silent and sys.stdin.isatty() and sys.stdout.isatty()
    url = await start_console(lab, listen(), browser=is_attended)
    typer.echo(f"Console: {url}", err=report.silent)
    if is_attended:
        typer.echo("Press Enter to start the tour.")
        loop, pressed = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(sys.stdin.fileno(), pressed.set)
        try:
            await pressed.wait()
        finally:
            loop.remove_reader(sys.stdin.fileno())
            os.set_blocking(sys.stdin.fileno(), True)  # the event loop changed the terminal's mode
        sys.stdin.readline()
    return url


async def shut_down(lab: LabRecord, report: Report, results: list[Result], number: int) -> None:
    """Stop the lab and check that nothing remains."""
    began = time.monotonic()
    report.title(number, "Stop the lab")
    lab = Home.containing(lab).lab(lab.name)  # reload, to include restarted processes
    leaders = (*lab.processes, *filter(None, [running_switch(lab.state_dir)]))
    processes = (*leaders, *descendants(*leaders))
    await stop_lab(lab)
    left = [process.pid for process in processes if is_running(process)]
    result = Result(
        "ended", checks.check_shut_down(left, lab.state_dir.exists()), time.monotonic() - began
    )
    results.append(result)
    report.verdict(result)


def with_switch(topology: Topology) -> Topology:
    """Return a copy whose nodes have the virtual switch that a VM with clients needs."""
    update = {"switches": (SWITCH,)}
    nodes = {name: node.model_copy(update=update) for name, node in topology.nodes.items()}
    return topology.model_copy(update={"nodes": nodes})


def run_demo(
    *, keep: bool, console: bool, as_json: bool, linux: bool = False, verbose: bool = False
) -> int:
    """Run the demo in a dedicated lab and return the exit code."""
    report = Report(Terminal(), silent=as_json, verbose=verbose)
    if linux:
        prepare_linux_guests(report.note)
    topology = builtin("two-nodes") if linux else with_switch(builtin("demo"))
    if not (linux or keep or console):  # a lab that is kept or watched has Windows' timing
        topology = topology.model_copy(update={"timing": QUICK_TIMING})
    topology = topology.with_name(f"demo-{os.getpid()}")
    tour = run_on_lab(
        topology, Home.from_env(os.environ), report, keep=keep, console=console, linux=linux
    )
    code, data = run(cancel_on_signals(tour))
    if as_json:
        typer.echo(json.dumps(data))
    elif code:
        typer.echo("Run hvlab demo --json to see the measurements.", err=True)
    return int(code)
