import json
from pathlib import Path

from typer.testing import CliRunner

from lab.commands.program import program
from lab.topology.topology import builtin_names, parse_topology
from tests.support.container_images import save_image


def test_topology_list_shows_all_builtins_with_descriptions() -> None:
    shown = CliRunner().invoke(program(), ["topology", "list"])
    assert shown.exit_code == 0
    for name in builtin_names():
        assert any(line.startswith(f"{name} ") for line in shown.output.splitlines()), name

    rows = json.loads(CliRunner().invoke(program(), ["topology", "list", "--json"]).output)
    assert [row["name"] for row in rows] == list(builtin_names())
    assert {row["name"]: row["nodes"] for row in rows}["sixteen-nodes"] == 16
    assert all(row["about"].endswith(".") for row in rows)


def test_processor_list_shows_the_features_of_each_model() -> None:
    rows = json.loads(CliRunner().invoke(program(), ["topology", "processors", "--json"]).output)
    shown = CliRunner().invoke(program(), ["topology", "processors"]).output.splitlines()
    for row, line in zip(rows, shown, strict=True):
        assert line.startswith(row["name"])
        assert line.endswith(" ".join(row["features"]))


def test_topology_show_output_can_be_parsed() -> None:
    shown = CliRunner().invoke(program(), ["topology", "show", "one-wire"])
    assert parse_topology(shown.output).networks["lan"].classes["heartbeat"].priority == 7

    data = json.loads(
        CliRunner().invoke(program(), ["topology", "show", "stretched", "--json"]).output
    )
    assert data["sites"] == ["east", "west"]
    assert data["topology"]["sites"]["east"]["wan"]["delay"] == "0.0025s"


def test_compose_names_an_image_that_its_containers_cannot_read(tmp_path: Path) -> None:
    image = save_image(tmp_path / "db.tar", [])
    topology = tmp_path / "lab.yaml"
    topology.write_text(f"""
        name: lab
        networks: {{lan: {{subnet: 10.0.1.0/24, gateway: true}}}}
        nodes: {{node1: {{}}}}
        vms: {{db: {{memory: 256MiB, local: true, container_image: {image}}}}}
    """)
    command = ["topology", "compose", str(topology), "--console"]
    image.chmod(0o600)

    result = CliRunner().invoke(program(), command)

    assert result.exit_code == 0, result.output
    assert f"{image} has mode 600" in result.stderr
    image.chmod(0o644)
    assert CliRunner().invoke(program(), command).stderr == ""
