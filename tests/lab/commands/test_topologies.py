import json
from pathlib import Path

from typer.testing import CliRunner

from lab.commands.program import program
from lab.topology.topology import builtin_names, parse_topology


def test_topology_list_shows_all_builtins_with_descriptions() -> None:
    shown = CliRunner().invoke(program(), ["topology", "list"])
    assert shown.exit_code == 0
    for name in builtin_names():
        assert any(line.startswith(f"{name} ") for line in shown.output.splitlines()), name

    rows = json.loads(CliRunner().invoke(program(), ["topology", "list", "--json"]).output)
    assert [row["name"] for row in rows] == list(builtin_names())
    assert {row["name"]: row["nodes"] for row in rows}["sixteen-nodes"] == 16
    assert all(row["about"].endswith(".") for row in rows)


def test_processor_list_matches_the_docs() -> None:
    rows = json.loads(CliRunner().invoke(program(), ["topology", "processors", "--json"]).output)
    shown = CliRunner().invoke(program(), ["topology", "processors"]).output.splitlines()
    document = (Path(__file__).parents[3] / "docs/reference/topology.md").read_text()
    for row, line in zip(rows, shown, strict=True):
        assert line.startswith(row["name"])
        assert line.endswith(" ".join(row["features"]))
    for maker in ("Intel", "AMD"):
        names = ", ".join(f"`{row['name']}`" for row in rows if row["maker"] == maker)
        assert f"| {maker} | {names} |" in document


def test_topology_show_output_can_be_parsed() -> None:
    shown = CliRunner().invoke(program(), ["topology", "show", "one-wire"])
    assert parse_topology(shown.output).networks["lan"].classes["heartbeat"].priority == 7

    data = json.loads(
        CliRunner().invoke(program(), ["topology", "show", "stretched", "--json"]).output
    )
    assert data["sites"] == ["east", "west"]
    assert data["topology"]["sites"]["east"]["wan"]["delay"] == "0.0025s"
