"""The manual lists the faults and roles that tests and scenarios can name."""

from pathlib import Path

import pytest
import typer

from lab.commands.program import program
from lab.faults.catalog import CATALOG
from lab.faults.live import LIVE_FAULTS, TargetKind
from lab.faults.roles import ROLES
from lab.verify.simulation.faults.catalog import FAULTS
from lab.verify.simulation.faults.storage import STORAGE_FAULTS

PAGE = (Path(__file__).parents[3] / "docs/reference/faults.md").read_text()
TARGETS = {
    TargetKind.NODE: "node",
    TargetKind.PROGRAM: "program",
    TargetKind.ALL: "yes",
    TargetKind.VM: "VM",
    TargetKind.NETWORK: "network",
    TargetKind.GROUPS: "groups",
}


def table(heading):
    """Return the rows under a heading by their first cell, without backticks or header rows."""
    level = heading.split()[0]
    section = PAGE.split(f"\n{heading}\n")[1].split(f"\n{level} ")[0]
    lines = section.replace("`", "").splitlines()
    rows = [
        line.strip("| ").split(" | ")
        for line, following in zip(lines, [*lines[1:], ""], strict=True)
        if line.startswith("| ") and not following.startswith("|-")
    ]
    return {first: rest for first, *rest in rows}


def pairs(heading):
    return {first: second for first, (second,) in table(heading).items()}


@pytest.fixture(scope="module")
def subcommands():
    return typer.main.get_command(program()).commands["fault"].commands


def test_catalogue_lists_every_fault_and_where_it_is_available():
    expected = {}
    for name, fault in CATALOG.items():
        if name not in LIVE_FAULTS and not fault.script:
            continue  # only the simulation has it, and `hvlab fault --list` describes it
        modes = {
            "seeds": name in FAULTS,
            "storage": name in STORAGE_FAULTS,
            "matrix": bool(fault.simulation_id),
        }
        expected[name] = [
            fault.summary,
            TARGETS[LIVE_FAULTS[name].target_kind] if name in LIVE_FAULTS else "-",
            fault.script or "-",
            ", ".join(mode for mode, has_fault in modes.items() if has_fault) or "-",
        ]

    listed = {name: cells for name, cells in table("## Catalogue").items() if len(cells) > 1}

    assert listed == expected


def test_roles_and_requirements_are_listed():
    rows = pairs("## Targets and requirements")
    with_needs = {name for cell in rows.keys() - ROLES.keys() for name in cell.split(", ")}

    assert ROLES.items() <= rows.items()
    assert with_needs == {name for name, fault in LIVE_FAULTS.items() if fault.needs}


def test_every_live_fault_has_its_evidence_listed():
    listed = [name for cell in pairs("## What counts as a hit") for name in cell.split(", ")]

    assert sorted(listed) == sorted(LIVE_FAULTS)


def test_every_subcommand_is_listed(subcommands):
    rows = table("## Lasting faults on a running lab")
    listed = {name for cell in rows for name in cell.split(", ")}
    listed |= {undo.split()[0] for _, undo in rows.values()}

    assert listed | {"inject", "arm", "list"} == {
        name for name, command in subcommands.items() if not command.hidden
    }
