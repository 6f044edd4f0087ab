"""`hvlab fault arm`: hold a fault ready for a cmdlet call or a migration step."""

import asyncio
import contextlib
import shlex
import signal
import sys
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import EXIT_FAILED, EXIT_OK, UsageError
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.faults import NetworkOption, fault, parse_slowdown
from lab.commands.inject import live_fault_name
from lab.commands.labs import LabName, as_in_lab, enter_lab, find_api, print_json

if TYPE_CHECKING:
    from lab.faults.armed import ArmedFault

Report = Callable[[str, str], None]


def arm(
    name: Annotated[
        str, typer.Argument(metavar="FAULT", help="Name of the fault (see hvlab fault --list).")
    ],
    target: Annotated[
        str,
        typer.Argument(
            metavar="[TARGET]",
            help="A node, a coordinator or a role; for a fault of migrations also a VM.",
        ),
    ] = "",
    at: Annotated[
        str | None,
        typer.Option(
            metavar="CMDLET|STEP",
            help="A cmdlet, or a migration step from S3 to S14. Default: at once.",
        ),
    ] = None,
    nth: Annotated[int, typer.Option(min=1, help="Which call or migration, from now on.")] = 1,
    line: Annotated[
        int | None, typer.Option(min=1, help="Count only the calls from this line of a script.")
    ] = None,
    after: Annotated[bool, typer.Option("--after", help="Fire when the call returns.")] = False,
    times: Annotated[
        int, typer.Option(min=1, help="With call-fails and reply-lost: how many calls in a row.")
    ] = 1,
    error: Annotated[
        str | None,
        typer.Option(
            help="With call-fails and reply-lost: rpc-unavailable, rpc-failed, access-denied or "
            "timeout."
        ),
    ] = None,
    rate: Annotated[
        str | None, typer.Option(metavar="RATE", help="Bandwidth limit, such as 2MB/s.")
    ] = None,
    delay: Annotated[str | None, typer.Option(help="Added delay, such as 20ms.")] = None,
    fraction: Annotated[
        str | None, typer.Option(help="Fraction of packets to drop, such as 20%.")
    ] = None,
    network: NetworkOption = None,
    command: Annotated[
        str | None,
        typer.Option(
            "--while",
            metavar="COMMAND",
            help="Run this command line, without a shell, and end with it. Default: until Ctrl-C.",
        ),
    ] = None,
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Apply a fault exactly at a cmdlet call or a migration step, and heal it at the end.

    Exits with 4 if the fault never fired or had no effect, and otherwise as the command of --while
    did. With --json, there is a line for each state: armed, fired or failed, verified and healed.
    """
    from lab.faults.armed import Trigger, armed  # deferred: slow to import
    from lab.faults.live import LIVE_FAULTS
    from lab.topology.values import parse_fraction

    name = live_fault_name(name, LIVE_FAULTS, "arm")
    if at is None and (nth != 1 or times != 1 or line or after):
        raise UsageError("--nth, --line, --after and --times need --at")
    trigger = None if at is None else Trigger(at, nth=nth, line=line, after=after, times=times)
    try:
        argv = shlex.split(command or "")
        lost = fraction and parse_fraction(fraction)
    except ValueError as exc:
        raise UsageError(f"invalid --while or --fraction: {exc}") from exc
    if command is not None and not argv:
        raise UsageError("--while is empty: pass a command line")
    rate_bytes_per_s, delay_s = parse_slowdown(rate, delay)
    find_api(lab)  # refuses a lab that has stopped
    record = enter_lab(lab)
    options = {
        "error": error,
        "rate_bytes_per_s": rate and rate_bytes_per_s,
        "delay_s": delay and delay_s,
        "fraction": lost,
        "network": network and as_in_lab(record, network),
    }
    parameters = {key: value for key, value in options.items() if value is not None}
    if not all(parameters.values()):
        raise UsageError("an option that is 0 or empty has no effect: choose another value")

    def report(state: str, text: str) -> None:
        with contextlib.suppress(BrokenPipeError):  # the fault must be healed all the same
            if as_json:
                print_json({"fault": name, "lab": record.name, "state": state, "text": text})
            else:
                typer.echo(f"{state.capitalize()}: {text}.", err=True)

    async def hold() -> int:
        victim = as_in_lab(record, target)
        async with armed(record, name, victim, trigger, parameters=parameters) as armed_fault:
            code = await _watch(armed_fault, argv, report, as_json=as_json)
            report("verified", await armed_fault.verify())
        report("healed", name)
        return code

    raise typer.Exit(run(hold()))


async def _watch(
    armed_fault: "ArmedFault", argv: Sequence[str], report: Report, *, as_json: bool
) -> int:
    """Wait for the command's end or for a signal, and return the exit code."""

    async def report_firing() -> None:
        await armed_fault.fired.wait()
        if armed_fault.problem:
            report("failed", armed_fault.problem)
        else:
            report("fired", " ".join((armed_fault.name, *armed_fault.victims)))

    loop = asyncio.get_running_loop()
    waiting: asyncio.Future[int] = (
        asyncio.create_task(_run(argv, as_json=as_json)) if argv else loop.create_future()
    )
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(number, waiting.cancel)
    report("armed", str(armed_fault))
    firing = asyncio.create_task(report_firing())
    await asyncio.wait([waiting])
    firing.cancel()
    if waiting.cancelled():
        return EXIT_FAILED if argv else EXIT_OK
    return waiting.result()


async def _run(argv: Sequence[str], *, as_json: bool) -> int:
    try:
        process = await asyncio.create_subprocess_exec(
            *argv, stdout=sys.__stderr__ if as_json else None
        )
    except OSError as exc:
        raise UsageError(f"cannot run {argv[0]}: {exc.strerror}") from exc
    try:
        code = await process.wait()
    except asyncio.CancelledError:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.wait()
        raise
    return code if code >= 0 else EXIT_FAILED


def add_to(_app: typer.Typer) -> None:
    """Register the command in the existing `hvlab fault` group."""
    fault.command(
        epilog=examples(
            "hvlab fault arm kill target --at S5 --nth 2 --while 'hvlab drain node1'",
            "hvlab fault arm reply-lost --at New-VM --while 'ansible-playbook site.yml'",
            "hvlab fault arm migration-fails sql01",
        )
    )(arm)
