"""The cells of the table of settings. tests/live/links/test_settings.py measures the links."""

from pathlib import Path

import pytest
import yaml

from lab.common.errors import NotEmulated
from lab.containers.complete_file import compose_text
from lab.deploy.fabrics import FABRICS
from lab.deploy.supervisor import start_lab
from lab.manual import fabric_reference
from lab.process.home import Home
from lab.topology.constants import COMPOSE
from lab.topology.fabric_support import (
    FABRIC_NAMES,
    SETTINGS,
    Applied,
    Unsupported,
    fabric_refusals,
)
from lab.topology.networks import Network, Nic, Wire
from lab.topology.topology import builtin, builtin_names, parse_topology
from tests.support.fabric_settings import EXAMPLES, cells, document

ROOT = Path(__file__).parents[3]


def example(setting):
    return parse_topology(yaml.safe_dump(document("lab", **EXAMPLES[setting])))


@pytest.mark.parametrize(("setting", "fabric"), cells(Unsupported))
async def test_refusal_names_the_key_and_another_fabric_and_creates_nothing(
    setting, fabric, tmp_path
):
    topology = example(setting)
    (key,) = SETTINGS[setting].find(topology)

    with pytest.raises(NotEmulated) as refusal:
        await start_lab(topology, Home(tmp_path / "home"), FABRICS[fabric]())

    problem, _, others = str(refusal.value).partition("--fabric ")
    assert problem.startswith(f"{key}: ")
    for other in others.split(" or "):
        assert list(fabric_refusals(topology, other)) == []
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(("setting", "fabric"), cells(Applied))
def test_applied_setting_is_found_and_accepted(setting, fabric):
    topology = example(setting)

    assert any(SETTINGS[setting].find(topology))
    assert list(fabric_refusals(topology, fabric)) == []


@pytest.mark.parametrize("console", [False, True])
@pytest.mark.parametrize("setting", SETTINGS)
def test_compose_file_has_the_setting_or_is_refused(setting, console):
    if isinstance(SETTINGS[setting].cells[COMPOSE], Unsupported):
        with pytest.raises(NotEmulated):
            compose_text(example(setting), "lab.yaml", console)
        return
    services = yaml.safe_load(compose_text(example(setting), "lab.yaml", console))["services"]

    if console:
        carried = services["lab_folder"]["environment"]["HVLAB_TOPOLOGY"]
        carried = carried.replace("${HVLAB_LAN_PREFIX:-10.0.1}", "10.0.1")
    else:
        carried = services["n1"]["environment"]["HVLAB_LINKS"]
    assert parse_topology(carried) == example(setting)


def test_table_has_every_fabric_and_every_key_of_a_link():
    of_the_cluster = {"subnet", "address", "display_name", "role", "metric", "gateway"}
    keys = {*Wire.model_fields, *Nic.model_fields, *Network.model_fields} - of_the_cluster

    assert keys <= SETTINGS.keys()
    assert set(FABRICS) == set(FABRIC_NAMES)


@pytest.mark.parametrize("fabric", FABRIC_NAMES)
@pytest.mark.parametrize("name", builtin_names())
def test_builtin_topology_runs_on_every_fabric(name, fabric):
    assert list(fabric_refusals(builtin(name), fabric)) == []


def test_manual_has_the_table():
    page = (ROOT / "docs/concepts/networks.md").read_text()

    assert f"\n{fabric_reference.render()}\n" in page, "run make docs"
