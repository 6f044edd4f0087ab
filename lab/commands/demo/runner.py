"""Starts the lab of the demo, runs its steps, and stops it."""

import asyncio
import contextlib
import json
import os
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TypeVar

import typer

from cli.io.client import Client
from cli.io.runner import run
from cli.io.terminal import Terminal
from lab.commands.demo import checks
from lab.commands.demo import linux as linux_demo
from lab.commands.demo.checks import Check
from lab.commands.demo.driver import DemoDriver, Watchdog
from lab.commands.demo.report import Report, Result, exit_code, to_json
from lab.commands.demo.steps import INDEPENDENT_STEPS, STEPS, Demo
from lab.common.errors import LabError
from lab.console_host.launch import listen, start_console
from lab.deploy.cluster import Data, prepare_linux_guests
from lab.deploy.form_cluster import bring_up, keep_logs
from lab.deploy.supervisor import stop_lab
from lab.net.fabric.switch_config import running_switch
from lab.process.home import Home, LabRecord
from lab.process.interrupts import cancel_on_signals, uninterrupted
from lab.process.procfs import descendants, is_running
from lab.topology.topology import Timing, Topology, builtin, load_topology
from protocol.advice import advise
from protocol.io.fork_server import use_fork_server

TOPOLOGY_FILE = Path(__file__).with_name("topology.yaml")
QUICK_TIMING = Timing.model_validate({"delay": "250ms", "threshold": 8})
"""The steps mostly wait for leases to expire and for nodes to report, once per heartbeat."""

Tour = TypeVar("Tour")


async def run_steps(
    demo: Tour,
    steps: Sequence[tuple[str, str, Callable[[Tour], Awaitable[tuple[Check, Data]]]]],
    watchdog: Watchdog,
    report: Report,
    results: list[Result],
) -> None:
    """Run the steps in order. Stop at the first that does not pass, unless it is independent."""
    for number, (name, title, step) in enumerate(steps, start=1):
        report.title(number, title)
        began = time.monotonic()
        facts: Data = {}
        try:
            async with watchdog.watching():
                check, facts = await step(demo)
        except LabError as exc:
            check = Check(False, str(exc))
        results.append(Result(name, check, time.monotonic() - began, facts))
        report.verdict(results[-1])
        if not check.ok and name not in INDEPENDENT_STEPS:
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
            f"{lab.name} is still running at {lab.api}; delete it and its VMs with "
            f"{advise('down --name', lab.name)}"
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


def run_demo(
    *, keep: bool, console: bool, as_json: bool, linux: bool = False, verbose: bool = False
) -> int:
    """Run the demo in a dedicated lab and return the exit code."""
    report = Report(Terminal(), silent=as_json, verbose=verbose)
    if linux:
        prepare_linux_guests(report.note)
    topology = builtin("two-nodes") if linux else load_topology(TOPOLOGY_FILE)
    if not (linux or keep or console):  # a lab that is kept or watched has Windows' timing
        topology = topology.model_copy(update={"timing": QUICK_TIMING})
    topology = topology.with_name(f"demo-{os.getpid()}")
    tour = run_on_lab(
        topology, Home.from_env(os.environ), report, keep=keep, console=console, linux=linux
    )
    with use_fork_server():
        code, data = run(cancel_on_signals(tour))
    if as_json:
        typer.echo(json.dumps(data))
    elif code:
        typer.echo("Run hvlab demo --json to see the measurements.", err=True)
    return int(code)
