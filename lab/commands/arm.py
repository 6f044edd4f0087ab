"""`hvlab fault add` and `arm`: any fault, at once or at a cmdlet call or a migration step."""

import asyncio
import contextlib
import json
import os
import shlex
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from cli.errors import EXIT_FAILED, EXIT_OK, UsageError
from cli.io.runner import run
from cli.session import Json, NoWait, examples
from lab.commands.fault_adding import HEALED, add_fault, print_result, summarize, wait_for_recovery
from lab.commands.fault_options import EFFECT_OPTIONS, TIMING_OPTIONS, FaultName, with_options
from lab.commands.faults import fault
from lab.commands.inject import prepare_fault
from lab.commands.labs import LabName, print_json
from lab.process.interrupts import cancel_on_signals

if TYPE_CHECKING:
    from lab.faults.armed import ArmedFault

Report = Callable[[str, str], None]
TARGET_HELP = "A host or a role; for some faults a VM, a network, or groups such as 'a,b c'."


@with_options(EFFECT_OPTIONS, TIMING_OPTIONS)
def add(
    name: FaultName,
    targets: Annotated[
        list[str] | None, typer.Argument(metavar="[TARGET]", help=TARGET_HELP)
    ] = None,
    *,
    options: Mapping[str, Any],
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Inject any fault of hvlab fault --list, and leave it until it is healed.

    The word add is optional, as in hvlab fault witness-down. Exits with 4, and heals the fault, if
    it cannot be put in place. To require that it hits something, use hvlab fault arm.
    """
    from lab.faults.options import parse_lifetime  # deferred: slow to import

    target = " ".join(targets or ())
    parse_lifetime(options)  # a mistake is reported even if no lab runs
    chosen, record = prepare_fault("add", name, target, options, lab)
    added = add_fault(record, chosen, target, options)
    if chosen.fired.is_set():
        target = added["target"]
    evidence = "".join(f"; {text}" for text in dict.fromkeys(chosen.evidence.values()))
    text = f"{'Armed' if chosen.trigger else 'Injected'} fault {added['id']}: {chosen}{evidence}."
    print_result(record, {"fault": chosen.name, "target": target, "id": added["id"]}, text, as_json)


@with_options(TIMING_OPTIONS, EFFECT_OPTIONS)
def arm(
    name: FaultName,
    target: Annotated[str, typer.Argument(metavar="[TARGET]", help=TARGET_HELP)] = "",
    *,
    options: Mapping[str, Any],
    ready_fd: Annotated[int | None, typer.Option(hidden=True)] = None,
    command: Annotated[
        str | None,
        typer.Option(
            "--while",
            metavar="COMMAND",
            help="Run this command line, without a shell, and end with it. Default: until Ctrl-C.",
        ),
    ] = None,
    no_wait: NoWait = False,
    lab: LabName = None,
    as_json: Json = False,
) -> None:
    """Apply a fault exactly at a cmdlet call or a migration step, and heal it at the end.

    Exits with 4 if the fault never fired or had no effect, and otherwise as the command of --while
    did. With --json, there is a line for each state: armed, fired or failed, verified and healed.
    If no other fault is active, it ends only once the cluster has settled.
    """
    from lab.faults.options import parse_lifetime  # deferred: slow to import

    lifetime_s = parse_lifetime(options)
    try:
        argv = shlex.split(command or "")
    except ValueError as exc:
        raise UsageError(f"invalid --while: {exc}") from exc
    if command is not None and not argv:
        raise UsageError("--while is empty: pass a command line")
    chosen, record = prepare_fault("arm", name, target, options, lab)

    def report(state: str, text: str) -> None:
        with contextlib.suppress(BrokenPipeError):  # the fault must be healed all the same
            if as_json:
                data = {"fault": chosen.name, "lab": record.name, "id": chosen.id}
                print_json({**data, "state": state, "text": text})
            else:
                typer.echo(f"{state.capitalize()}: {text}.", err=True)

    async def wait_for_end() -> int:
        if argv:
            return await _run(argv, as_json=as_json)
        if ready_fd is not None:
            os.write(ready_fd, f"ready {json.dumps(summarize(chosen))}\n".encode())
        waits_for_signal = ready_fd is None and lifetime_s is None
        await (asyncio.Event() if waits_for_signal else chosen.ended).wait()
        return EXIT_OK

    async def hold() -> int:
        async with chosen.held():
            waiting = asyncio.create_task(wait_for_end())
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                asyncio.get_running_loop().add_signal_handler(number, waiting.cancel)
            report("armed", str(chosen))
            following = asyncio.create_task(_follow(chosen, lifetime_s, report))
            await asyncio.wait([waiting])
            following.cancel()
            interrupted_code = EXIT_FAILED if argv else EXIT_OK
            code = interrupted_code if waiting.cancelled() else waiting.result()
            report("verified", await chosen.verify())
        if not no_wait:
            await cancel_on_signals(wait_for_recovery(record, HEALED))
        report("healed", chosen.name)
        return code

    raise typer.Exit(run(hold()))


async def _follow(chosen: "ArmedFault", lifetime_s: float | None, report: Report) -> None:
    """Report when the fault fires, and heal it after its lifetime."""
    await chosen.fired.wait()
    if chosen.problem:
        report("failed", chosen.problem)
    else:
        report("fired", " ".join((chosen.name, *chosen.victims)))
    if lifetime_s is not None:
        await asyncio.sleep(lifetime_s)
        await asyncio.shield(chosen.heal_early())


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
    """Register the commands in the existing `hvlab fault` group."""
    fault.command(
        epilog=examples(
            "hvlab fault add partition node1 node2,node3",
            "hvlab fault add flap node1 --network migration --for 30s",
        )
    )(add)
    fault.command(
        epilog=examples(
            "hvlab fault arm kill target --at S5 --nth 2 --while 'hvlab drain node1'",
            "hvlab fault arm reply-lost --at New-VM --while 'ansible-playbook site.yml'",
            "hvlab fault arm migration-fails sql01",
        )
    )(arm)
