"""`hvlab rehearse`: find out what a maintenance script does when the cluster fails under it."""

import os
import shlex
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import Interrupted, UsageError
from cli.io.runner import prompt_terminal, run
from cli.session import Json, examples
from lab.commands.inventory import check_groups
from lab.commands.labs import home, print_json, progress_printer
from lab.commands.verify.scenarios import check_folders
from lab.process.fork_server import use_fork_server
from lab.process.interrupts import cancel_on_signals
from protocol.units import parse_seconds

if TYPE_CHECKING:
    from lab.rehearsal.subject import Subject

TOPOLOGY, TIMEOUT, HANG_AFTER = "sample", "5min", "65min"


def rehearse(
    script: Annotated[
        str, typer.Argument(metavar="SCRIPT", help="PowerShell script; with --command, a program.")
    ],
    arguments: Annotated[
        list[str] | None, typer.Argument(metavar="[-- ARGS...]", help="Its arguments.")
    ] = None,
    topology: Annotated[
        str, typer.Option(metavar="FILE", help="Topology file, or a built-in name.")
    ] = TOPOLOGY,
    is_program: Annotated[
        bool,
        typer.Option(
            "--command", help="Run a program, such as ansible-playbook, against labs with WinRM."
        ),
    ] = False,
    groups: Annotated[
        list[str] | None,
        typer.Option(
            "--group", metavar="GROUP", help="Put the nodes into this Ansible group. Repeatable."
        ),
    ] = None,
    names: Annotated[
        list[str] | None,
        typer.Option("--case", metavar="NAME", help="Run only this case. Repeatable."),
    ] = None,
    every_call: Annotated[
        bool, typer.Option("--all", help="Try every call of a line and every node, not only one.")
    ] = False,
    max_cases: Annotated[int, typer.Option(min=1, help="Run at most this many cases.")] = 100,
    jobs: Annotated[
        int | None,
        typer.Option(min=1, max=64, help="Labs side by side. Default: as many as fit, up to 8."),
    ] = None,
    timeout: Annotated[
        str, typer.Option(metavar="DURATION", help="Real time that one run may take.")
    ] = TIMEOUT,
    hang_after: Annotated[
        str,
        typer.Option(
            metavar="DURATION", help="Waiting for this long on the script's clock is a hang."
        ),
    ] = HANG_AFTER,
    is_real_time: Annotated[
        bool, typer.Option("--real-time", help="Do not cut the script's sleeps short.")
    ] = False,
    junit: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write the results to this file as JUnit XML."),
    ] = None,
    html: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Write an HTML report: the script beside a time line."),
    ] = None,
    as_json: Json = False,
) -> None:
    """Run a script on a healthy lab, and then on a new lab for each fault that fits it.

    Reports outages, lost data, false successes and hangs, each with its line. A script that stops
    and says so has passed. The script runs many times, with your rights on this machine.

    Exit codes: 0 no finding, 1 a finding, 4 inconclusive.
    """
    from lab.rehearsal import labs, report
    from lab.rehearsal.rehearsal import Rehearsal, Selection
    from lab.rehearsal.results import Results
    from lab.rehearsal.subject import load_program, load_script
    from lab.rehearsal.trial import Setup
    from lab.report.page import Machine
    from lab.scenarios.results import EXIT_CODES
    from lab.topology.effects import unused_keys
    from lab.topology.topology import find_topology

    setup = Setup(
        subject=(load_program if is_program else load_script)(script, arguments or ()),
        topology=find_topology(topology),
        timeout_s=_duration("--timeout", timeout),
        hang_after_s=_duration("--hang-after", hang_after),
        is_real_time=is_real_time,
        groups=groups or (),
    )
    check_groups(setup.groups)
    check_folders(junit, html)
    _check_not_overwritten([setup.subject.path, topology], [junit, html])
    options = [
        *(["--command"] if is_program else []),
        *(["--topology", topology] if topology != TOPOLOGY else []),
        *(f"--group={group}" for group in setup.groups),
        *(["--timeout", timeout] if timeout != TIMEOUT else []),
        *(["--hang-after", hang_after] if hang_after != HANG_AFTER else []),
        *(["--real-time"] if is_real_time else []),
    ]
    results, machine = Results(subject=setup.subject, options=options), Machine.current()
    selection = Selection(names=names or (), every_call=every_call, cases_max=max_cases)
    fitting = labs.count_fitting(setup.topology)
    for message in unused_keys(setup.topology):
        typer.echo(f"{setup.topology.name}: {message}", err=True)
    _warn(setup.subject, may_ask=not as_json)
    os.environ.pop("HVLAB_TOKEN", None)  # it is another lab's, and the new labs would refuse it
    note = progress_printer(as_json)
    rehearsal = Rehearsal(setup, results, lambda line: note(report.printable(line)))
    try:
        with use_fork_server(), labs.private_homes(home(), jobs or fitting) as homes:
            labs.prepare_machine(setup.topology, note)
            run(cancel_on_signals(rehearsal.run(selection, homes)))
    finally:  # an interrupted rehearsal leaves partial reports
        if junit is not None:
            junit.write_text(report.as_junit(results), encoding="utf-8")
        if html is not None:
            from lab.rehearsal.page import as_html

            command = shlex.join(["hvlab", *sys.argv[1:]])
            html.write_text(as_html(results, machine, command), encoding="utf-8")
    if as_json:
        print_json(report.as_json(results))
    else:
        note("")
        typer.echo(report.as_text(results))
    raise typer.Exit(EXIT_CODES[results.verdict])


def _duration(option: str, text: str) -> float:
    try:
        seconds = parse_seconds(text)
    except ValueError as exc:
        raise UsageError(f"{option}: {exc}") from None
    if seconds < 1:
        raise UsageError(f"{option}: {text} is too short: expected at least 1s")
    return seconds


def _check_not_overwritten(inputs: list[str], reports: list[Path | None]) -> None:
    taken = [Path(name).resolve() for name in inputs]
    for file in filter(None, reports):
        if file.resolve() in taken:
            raise UsageError(f"a report would overwrite {file}: choose another file")
        taken.append(file.resolve())


def _warn(subject: "Subject", *, may_ask: bool) -> None:
    """Say what the runs can do to the world, also with --json. A person is asked first."""
    from lab.rehearsal.report import printable
    from lab.rehearsal.subject import outside_commands

    warning = f"{subject.name} will run many times, with your rights on this machine."
    typer.echo(printable(warning), err=True)
    if commands := outside_commands(subject):
        listed = ", ".join(f"{name} (line {line})" for name, line in commands.items())
        typer.echo(f"These may reach outside the lab, each time: {listed}", err=True)
        answer = prompt_terminal("Go on? [y/N]") if may_ask else None
        if answer is not None and answer.lower() not in ("y", "yes"):
            raise Interrupted("the script was not run")


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab rehearse patch-node.ps1 -- -Node node2",
            "hvlab rehearse patch-node.ps1 --topology cluster.yaml --html report.html",
            "hvlab rehearse --command ansible-playbook --junit results.xml -- patch.yml",
        )
    )(rehearse)
