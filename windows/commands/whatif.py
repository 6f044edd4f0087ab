"""`hvlab whatif`: fail each part of a topology's cluster in simulation, and drain each node."""

import math
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from cli.errors import UsageError
from cli.session import Json, examples
from lab.commands.labs import print_json, progress_printer
from lab.commands.verify.scenarios import check_folders
from protocol.units import parse_seconds, plural


def whatif(
    topology: Annotated[
        str, typer.Argument(metavar="TOPOLOGY", help="Topology file, or a built-in name.")
    ],
    names: Annotated[
        list[str] | None,
        typer.Option(
            "--case",
            metavar="NAME",
            help="Only this case, such as fail-NODE, fail-NETWORK, fail-link-NODE-NETWORK, "
            "drain-NODE or drain-NODE-fail-NODE. May be repeated.",
        ),
    ] = None,
    skip: Annotated[
        list[str] | None,
        typer.Option(
            metavar="KIND",
            help="Leave out these cases: node, network, witness, drain, link, site, maintenance, "
            "volume or san. May be repeated.",
        ),
    ] = None,
    max_down: Annotated[
        str | None,
        typer.Option(metavar="DURATION", help="Fail a case in which a VM is down for longer."),
    ] = None,
    script: Annotated[
        bool, typer.Option("--script", help="Print one case as a script for hvlab play.")
    ] = False,
    html: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write an HTML report to this file.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Simulate the failure of each part of a cluster, and the drain of each node.

    Says what the cluster survives. Then reports whether quorum holds, which VMs stay down, how long
    the others are down, and what blocks a drain, each with its remedy. The cluster is that of a
    strict lab, but no lab is started.

    Exit codes: 0 all cases passed, 1 one failed, 4 one was inconclusive. The loss of a volume or of
    the SAN, which no VM survives, counts only if --case names it. To judge only single failures,
    add --skip maintenance --skip site.
    """
    from lab.topology.topology import find_topology
    from lab.topology.unemulated import require_emulated
    from lab.verify.scenarios.results import EXIT_CODES
    from windows.whatif import report, summary
    from windows.whatif.answers import answer_cases, overall_verdict
    from windows.whatif.cases import cases_of
    from windows.whatif.findings import condition_findings
    from windows.whatif.page import render_html

    try:
        max_down_s = math.inf if max_down is None else parse_seconds(max_down)
    except ValueError as exc:
        raise UsageError(f"--max-down: {exc}") from None
    if script and (len(names or ()) != 1 or as_json):
        raise UsageError("--script needs one --case, and no --json: that has each case's script")
    check_folders(html)
    lab = find_topology(topology)
    require_emulated(lab)
    cases = cases_of(lab, names or (), skip or ())
    source = str(Path(topology).absolute()) if Path(topology).is_file() else topology
    progress_printer(as_json or script)(f"{lab.name}: simulating {plural(len(cases), 'case')}")
    answers = list(answer_cases(lab, source, cases, max_down_s))
    verdict = overall_verdict(answers)
    if html is not None:
        page = render_html(lab, answers, datetime.now().astimezone().date())
        html.write_text(page, encoding="utf-8")
    if script:
        typer.echo(answers[0].script, nl=False)
        return
    if as_json:
        head = {"topology": lab.name, "personality": lab.personality, "verdict": verdict.value}
        notes = {
            "times": report.TIMES,
            "summary": summary.headline(lab, answers),
            "condition": [finding.to_json() for finding in condition_findings(lab)],
            "not_simulated": report.not_modelled(lab, answers),
            "not_tried": [case.name for case in report.not_tried(lab, answers)],
            "not_carried_over": [entry.model_dump(mode="json") for entry in lab.not_carried_over],
        }
        print_json({**head, "cases": [answer.to_json() for answer in answers], **notes})
    else:
        typer.echo("\n".join(report.text_lines(lab, answers)))
    raise typer.Exit(EXIT_CODES[verdict])


def add_to(app: typer.Typer) -> None:
    app.command(
        epilog=examples(
            "hvlab whatif cluster.yaml --html report.html",
            "hvlab whatif cluster.yaml --max-down 1min --skip maintenance --skip site --json",
            "hvlab whatif cluster.yaml --case fail-node1 --script",
        )
    )(whatif)
