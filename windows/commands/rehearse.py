"""`hvlab rehearse`: find out what a maintenance script does when the cluster fails under it."""

import contextlib
import os
import shlex
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from cli.errors import Interrupted, UsageError, error_json
from cli.io.event_loop import STOPPED
from cli.io.runner import run
from cli.session import Json, examples
from lab.commands.labs import PersonalityOption, home, print_json, progress_printer
from lab.commands.verify.scenarios import check_folders
from lab.process.interrupts import cancel_on_signals
from protocol.io.fork_server import use_fork_server
from protocol.units import parse_seconds
from windows.commands.inventory import check_groups
from windows.commands.script_arguments import CommandWithScriptArguments

if TYPE_CHECKING:
    from lab.topology.topology import Topology
    from windows.rehearsal.stubs import Stubs
    from windows.rehearsal.subject import Subject

TOPOLOGY, TIMEOUT, HANG_AFTER = "sample", "5min", "65min"


def rehearse(
    ctx: typer.Context,
    script: Annotated[
        str,
        typer.Argument(
            metavar="SCRIPT",
            help="PowerShell script, or the built-in name example; with --command, a program.",
        ),
    ],
    arguments: Annotated[
        list[str] | None, typer.Argument(metavar="[-- ARGS...]", help="Its arguments.")
    ] = None,
    topology: Annotated[
        str, typer.Option(metavar="FILE", help="Topology file, or a built-in name.")
    ] = TOPOLOGY,
    personality: PersonalityOption = None,
    strict: Annotated[
        bool | None,
        typer.Option(
            "--strict/--no-strict",
            help="Refuse what that version of Windows refuses, and use its defaults. Default: "
            "strict, unless the topology has strict: false.",
            show_default=False,
        ),
    ] = None,
    cluster_name: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="Name of the cluster. Default: as in the topology."),
    ] = None,
    node_names: Annotated[
        str | None,
        typer.Option(
            metavar="NAME,...", help="Give the default topology these nodes, such as HV01,HV02."
        ),
    ] = None,
    setup_name: Annotated[
        str | None,
        typer.Option(
            "--setup",
            metavar="FILE",
            help="Script that runs once. Every run starts from the files, VMs and settings that "
            "it leaves.",
        ),
    ] = None,
    stub_names: Annotated[
        list[str] | None,
        typer.Option(
            "--stubs",
            metavar="FILE",
            help="Script whose functions replace commands of the same names, in every "
            "PowerShell session. Repeatable.",
        ),
    ] = None,
    answers: Annotated[
        list[str] | None,
        typer.Option(
            "--answer", metavar="TEXT", help="Answer the script's next question. Repeatable."
        ),
    ] = None,
    function: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="Load the script, and call this function with ARGS."),
    ] = None,
    is_offline: Annotated[
        bool,
        typer.Option(
            "--offline/--online",
            help="Run without a network, and record mail and web requests. With --online, every "
            "run really sends them.",
        ),
    ] = True,
    accepted: Annotated[
        list[str] | None,
        typer.Option(
            "--accept",
            metavar="NAME=REASON",
            help="Let a finding, a gap or a case without a result pass. The report prints its "
            "name. Repeatable.",
        ),
    ] = None,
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
    node: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            help="Run the script on this node, so that it dies when the node goes off. Default: "
            "it survives, as on a management machine.",
        ),
    ] = None,
    names: Annotated[
        list[str] | None,
        typer.Option("--case", metavar="NAME", help="Run only this case. Repeatable."),
    ] = None,
    every_call: Annotated[
        bool, typer.Option("--all", help="Try every pass of a loop, and every node and VM.")
    ] = False,
    shard: Annotated[
        str, typer.Option(metavar="I/N", help="Run only part I of N of the cases, for a CI matrix.")
    ] = "1/1",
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
    annotations: Annotated[
        bool,
        typer.Option(
            "--annotations",
            help="Also print the findings as annotations for GitHub Actions, on standard error.",
        ),
    ] = False,
    as_json: Json = False,
) -> None:
    """Run a script on a healthy lab, and then on a new lab for each fault that fits it.

    Reports outages, lost data, false successes and hangs, each with its line and how to mend it.
    Each run has a private copy of your files. Ctrl-C reports the cases so far.

    Exit codes: 0 no finding, 1 a finding, 4 inconclusive.
    """
    from lab.report.page import Machine
    from lab.verify.scenarios.results import EXIT_CODES
    from protocol.windows.personalities import Personality
    from windows.rehearsal import labs, report, surroundings
    from windows.rehearsal.acceptances import Acceptances
    from windows.rehearsal.annotations import as_annotations
    from windows.rehearsal.findings import Code
    from windows.rehearsal.inspection import inspect
    from windows.rehearsal.own_node import find_node
    from windows.rehearsal.rehearsal import Rehearsal
    from windows.rehearsal.results import Results
    from windows.rehearsal.selection import Selection, Shard
    from windows.rehearsal.setup_file import load_setup_file, set_up
    from windows.rehearsal.stubs import load_stub_file
    from windows.rehearsal.subject import typed_path
    from windows.rehearsal.trial import Setup

    if function and is_program:
        raise UsageError("--function calls a function of a script: leave out --command")
    subject = _subject(script, arguments or [], is_program=is_program)
    setup = Setup(
        subject=replace(subject, function=function or "", answers=answers or ()),
        topology=_topology(topology, personality, cluster_name, node_names, is_strict=strict),
        timeout_s=_duration("--timeout", timeout),
        hang_after_s=_duration("--hang-after", hang_after),
        is_real_time=is_real_time,
        groups=groups or (),
    )
    acceptances = Acceptances.parse(accepted or (), Code)
    if node is not None:
        setup = replace(setup, node=find_node(node, setup.topology, is_program=is_program))
    check_groups(setup.groups)
    check_folders(junit, html)
    stub_files = [load_stub_file(name) for name in stub_names or ()]
    inputs = [setup.subject.path, typed_path(topology), *(file.path for file in stub_files)]
    setup_file = None if setup_name is None else load_setup_file(setup_name)
    inputs += [setup_file.path] if setup_file else []
    _check_not_overwritten(inputs, [junit, html])
    options = [
        *(["--command"] if is_program else []),
        *(["--topology", topology] if topology != TOPOLOGY else []),
        *(["--personality", personality] if personality else []),
        *([] if strict is None else ["--strict" if strict else "--no-strict"]),
        *([] if is_offline else ["--online"]),
        *(["--cluster-name", cluster_name] if cluster_name else []),
        *(["--node-names", node_names] if node_names else []),
        *([f"--setup={setup_file.name}"] if setup_file else []),
        *(f"--stubs={file.name}" for file in stub_files),
        *(f"--answer={answer}" for answer in answers or ()),
        *(["--function", function] if function else []),
        *(f"--accept={text}" for text in accepted or ()),
        *(f"--group={group}" for group in setup.groups),
        *(["--node", setup.node] if setup.node else []),
        *(["--timeout", timeout] if timeout != TIMEOUT else []),
        *(["--hang-after", hang_after] if hang_after != HANG_AFTER else []),
        *(["--real-time"] if is_real_time else []),
    ]
    selection = Selection(
        names=names or (), every_call=every_call, cases_max=max_cases, shard=Shard.parse(shard)
    )
    fitting = labs.count_fitting(setup.topology)
    note = progress_printer(as_json)
    surroundings.check_isolation(home(), is_offline=is_offline)
    labs.prepare_machine(setup.topology, note)  # it may download
    junit = junit and ctx.with_resource(_kept_writable(junit))
    html = html and ctx.with_resource(_kept_writable(html))
    files = ctx.with_resource(surroundings.isolated(home(), inputs, is_offline=is_offline))
    subject, stubs, outline = inspect(setup.subject, stub_files, files, setup.timeout_s)
    if function:
        outline = replace(outline, uncalled=())
    setup = replace(setup, stub_files=stubs.files, files=files)
    _warn(subject, stubs, is_offline=is_offline)
    results = Results(
        subject=subject,
        personality=Personality(setup.topology.personality),
        topology=topology,
        is_strict=setup.topology.strict,
        options=options,
        stubs=stubs,
        outline=outline,
        acceptances=acceptances,
    )
    if is_offline:
        results.notes.append(surroundings.OFFLINE_NOTE)
    machine = Machine.current()
    os.environ.pop("HVLAB_TOKEN", None)  # it is another lab's, and the new labs would refuse it
    rehearsal = Rehearsal(setup, results, lambda line: note(report.printable(line)))
    note(report.printable(f"The labs have {results.lab}."))
    interruption = {}
    try:
        with (
            labs.private_homes(home(), jobs or fitting) as homes,
            surroundings.installed(stubs),
            use_fork_server(),
            set_up(setup, setup_file, home(), note) as prepared,
        ):
            rehearsal.setup = prepared
            run(cancel_on_signals(rehearsal.run(selection, homes)))
    except (Interrupted, KeyboardInterrupt):  # the results so far are worth a report
        interruption = error_json(Interrupted(STOPPED))
    finally:
        if junit is not None:
            junit.write_text(report.as_junit(results), encoding="utf-8")
        if html is not None:
            from windows.rehearsal.page import as_html

            command = shlex.join(["hvlab", *sys.argv[1:]])
            html.write_text(as_html(results, machine, command), encoding="utf-8")
        if annotations:
            repository = Path(os.environ.get("GITHUB_WORKSPACE", "")).resolve()
            for line in as_annotations(results, repository):
                typer.echo(line, err=True)
    if as_json:
        print_json(report.as_json(results) | interruption)
    else:
        note("")
        typer.echo(report.as_text(results))
    raise typer.Exit(EXIT_CODES[results.verdict])


def _subject(name: str, arguments: list[str], *, is_program: bool) -> "Subject":
    from windows.rehearsal.example import is_example, listing, load_example
    from windows.rehearsal.subject import load_program, load_script

    if is_program:
        return load_program(name, arguments)
    if not is_example(name):
        return load_script(name, arguments)
    example = load_example(arguments)
    typer.echo(listing(example), err=True)
    return example


def _topology(
    name: str,
    personality: str | None,
    cluster_name: str | None,
    node_names: str | None,
    *,
    is_strict: bool | None,
) -> "Topology":
    from lab.topology.topology import builtin, find_topology
    from windows.rehearsal.node_names import with_node_names
    from windows.rehearsal.subject import typed_path

    if node_names is None:
        topology = find_topology(typed_path(name), personality=personality)
    elif name == TOPOLOGY:
        topology = builtin(name, personality=personality)
    else:
        raise UsageError(f"--node-names changes only the default topology: name them in {name}")
    if is_strict is not None:
        topology = topology.with_strict(is_strict)
    elif "strict" not in topology.model_fields_set:
        topology = topology.with_strict()
    if cluster_name is not None:
        topology = topology.with_name(cluster_name)
    if node_names is not None:
        topology = with_node_names(topology, [node.strip() for node in node_names.split(",")])
    return topology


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


@contextlib.contextmanager
def _kept_writable(report: Path) -> Iterator[Path]:
    """Yield a path by which this process can write a report after it has isolated itself."""
    if report.exists() and not report.is_file():  # such as /dev/stdout
        yield report
        return
    report = report.resolve()
    folder = os.open(report.parent, os.O_PATH)
    try:
        yield Path(f"/proc/self/fd/{folder}", report.name)
    finally:
        os.close(folder)


def _warn(subject: "Subject", stubs: "Stubs", *, is_offline: bool) -> None:
    """Say what the runs can do to the world, also with --json."""
    from windows.rehearsal.report import printable
    from windows.rehearsal.surroundings import describe_outside_commands

    if commands := printable(", ".join(describe_outside_commands(subject, stubs))):
        effect = "will find no network" if is_offline else "may reach outside the lab, each time"
        typer.echo(f"These {effect}: {commands}", err=True)


def add_to(app: typer.Typer) -> None:
    app.command(
        cls=CommandWithScriptArguments,
        epilog=examples(
            "hvlab rehearse example",
            "hvlab rehearse patch-node.ps1 -- -Node node2",
            "hvlab rehearse patch.ps1 --personality 2022 --node-names HV01,HV02",
            "hvlab rehearse patch-node.ps1 --topology cluster.yaml --html report.html",
            "hvlab rehearse --command ansible-playbook --junit results.xml -- patch.yml",
        ),
    )(rehearse)
