"""`hvlab power`: restart a node, shut it down or start it. Restart-Computer runs this."""

import asyncio
import contextlib
import json
import os
import sys
import time
from enum import StrEnum
from pathlib import Path
from typing import Annotated

import typer

from cli.docker_commands import ManualFault, compose_command
from cli.errors import CliError, error_json
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.fault_adding import wait_for_recovery
from lab.commands.labs import (
    LabName,
    as_in_lab,
    compose_lab_at,
    lab_at,
    print_json,
    reach_lab,
    unreachable_compose_project,
)
from lab.common.errors import LabError
from lab.common.polling import Poll
from lab.process.home import LabRecord, locked
from lab.process.procfs import is_running


class Operation(StrEnum):
    RESTART = "restart"
    OFF = "off"
    ON = "on"
    SHOW = "show"


REPLY_TIMEOUT_S = 30.0
RESULTS = {Operation.RESTART: "was restarted", Operation.OFF: "is off", Operation.ON: "is on"}


def power(
    operation: Annotated[
        Operation, typer.Argument(metavar="restart|off|on|show", help="What to do.")
    ],
    node: Annotated[str, typer.Argument(metavar="NODE", help="Name of the node.")],
    delay_s: Annotated[
        int,
        typer.Option(
            "--delay",
            min=0,
            metavar="SECONDS",
            help="Wait this long first, and up to 30 s for the node's WinRM commands to reply.",
        ),
    ] = 0,
    detach: Annotated[
        bool,
        typer.Option(
            "--detach",
            help="Return at once and go on in the background. With --json, a second line "
            "follows at the end.",
        ),
    ] = False,
    late_service: Annotated[bool, typer.Option("--late-service", hidden=True)] = False,
    reports_vacated: Annotated[bool, typer.Option("--report-vacated", hidden=True)] = False,
    name: LabName = None,
    api: Annotated[
        str | None,
        typer.Option("--api", metavar="URL", help="Choose the lab by the URL of its API."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Restart a node, shut it down or start it, as Restart-Computer and Stop-Computer do.

    A shutdown first stops the node's cluster service, which moves its groups away: with
    DrainOnShutdown, by live migration. A node that the quorum needs saves its VMs instead, as their
    OfflineAction says. The command fails if a VM's memory is lost, or if no coordinator can say.
    For a power failure, use hvlab fault kill. show says since when the node has been on.
    """
    if project := unreachable_compose_project():
        verb = {Operation.OFF: "stop", Operation.ON: "start"}.get(operation, "restart")
        raise ManualFault((compose_command(project, verb, node),)).error()
    record = reach_lab(name if api is None else _local_lab(api).name)
    node = record.node(as_in_lab(record, node)).name
    if operation is Operation.SHOW:
        _show(record, node, as_json)
        return
    if is_running(record.node(node).process) == (operation is Operation.ON):
        raise LabError(f"{node} is already {'on' if operation is Operation.ON else 'off'}")
    from lab.faults.power import NodePower  # deferred: slow to import

    button = NodePower(record, node)
    # With a delay, the caller may be a command on that node, whose client must get its reply.
    pending = list(record.pending_replies_path(node).glob("*")) if delay_s else []

    async def operate() -> None:
        async for _ in Poll(REPLY_TIMEOUT_S):
            if not any(map(Path.exists, pending)):
                break
        await asyncio.sleep(delay_s)
        if operation is Operation.RESTART:
            await button.restart(report_boot if late_service else None)
        elif operation is Operation.OFF:
            await button.shut_down()
        else:
            await button.start()

    def report_boot() -> None:
        """Restart-Computer -Wait returns on this line, and its script may restart the node again.

        That restart is not refused, but waits for the other lock.
        """
        claim.close()
        report_progress()

    def report_progress() -> None:
        with contextlib.suppress(OSError):
            report(done=False)

    def report(done: bool, error: CliError | None = None) -> None:
        if as_json:
            data = {"power": operation, "node": node, "lab": record.name, "done": done}
            if button.memory_given_up:
                data["memory_given_up"] = button.memory_given_up
            if button.left_without_quorum:
                data["left_without_quorum"] = button.left_without_quorum
            if warnings := button.warnings():
                data["warnings"] = warnings
            print_json(data if error is None else data | error_json(error))
            sys.stdout.flush()
        elif done:
            typer.echo(f"{node} {RESULTS[operation]}.")
            for line in button.warnings():
                typer.echo(line)

    if reports_vacated:
        button.on_vacated = report_progress
    with contextlib.ExitStack() as claim, contextlib.ExitStack() as locks:
        if not claim.enter_context(locked(record.state_dir / f"power-{node}.lock", wait=False)):
            raise LabError(f"{node} is already being shut down or started: wait for that to end")
        locks.enter_context(locked(record.power_busy_path(node)))
        if not detach:
            run(operate())
            if operation is not Operation.OFF:
                run(wait_for_recovery(record, f"{node} {RESULTS[operation]}"))
            error = button.error()
            report(done=True, error=error)
            if error is not None:
                raise typer.Exit(error.exit_code)
            return
        if not _detach(record, keeps_stdout=as_json):
            return
        report_progress()  # only now, because the caller may end its session on this line
        try:
            run(operate())
        except LabError as exc:
            print(f"power {operation} {node}: {exc}", file=sys.stderr, flush=True)
            with contextlib.suppress(OSError):  # nobody may be reading any more
                print(json.dumps(error_json(exc)), flush=True)
            os._exit(1)
    for line in button.warnings():
        print(f"power {operation} {node}: {line}", file=sys.stderr, flush=True)
    with contextlib.suppress(OSError):
        report(done=True)
    os._exit(0)


def _show(record: LabRecord, node: str, as_json: bool) -> None:
    import psutil  # deferred: slow to import

    process, started_at = record.node(node).process, None
    with contextlib.suppress(psutil.Error):
        if is_running(process):
            started_at = psutil.Process(process.pid).create_time()
    if as_json:
        print_json({"node": node, "on": started_at is not None, "started_at": started_at})
    elif started_at is None:
        typer.echo(f"{node} is off.")
    else:
        typer.echo(
            f"{node} has been on since {time.strftime('%F %T', time.localtime(started_at))}."
        )


def _local_lab(api: str) -> LabRecord:
    record = lab_at(api) or compose_lab_at(api)
    if record is None:
        raise LabError(
            "only a lab of your own on this machine can have its nodes powered off and on, and "
            "none has this API: run hvlab power where the lab was started"
        )
    return record


def _detach(record: LabRecord, *, keeps_stdout: bool) -> bool:
    """Fork a daemon, and return True in it. It outlives the node that asked for the shutdown."""
    if child := os.fork():
        os.waitpid(child, 0)
        return False
    os.setsid()
    if os.fork():
        os._exit(0)
    os.chdir("/")
    # The caller may wait for the end of a pipe that it passed on, as Ansible's win_powershell does.
    for descriptor in map(int, os.listdir("/proc/self/fd")):  # noqa: PTH208
        with contextlib.suppress(OSError):
            if descriptor > 2 and os.get_inheritable(descriptor):
                os.close(descriptor)
    null = os.open(os.devnull, os.O_RDWR)
    os.dup2(null, 0)
    if not keeps_stdout:
        os.dup2(null, 1)
    os.dup2(os.open(record.log_path("power"), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600), 2)
    return True


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab power restart node2", "hvlab power off node2", "hvlab power on node2"
        )
    )(power)
