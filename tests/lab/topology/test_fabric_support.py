"""The cells of the table of settings. tests/live/links/test_settings.py measures the links."""

from pathlib import Path

import pytest
import yaml

from lab.common.errors import NotEmulated
from lab.containers.complete_file import compose_text
from lab.deploy.fabrics import FABRICS
from lab.deploy.supervisor import start_lab
from lab.hosts.folders import ExistingEtcd, write_folders
from lab.process.home import Home
from lab.topology.constants import COMPOSE
from lab.topology.fabric_support import (
    FABRIC_NAMES,
    HOSTS,
    LEFT_OUT,
    PLAIN_COMPOSE,
    SETTINGS,
    WAYS,
    Applied,
    Unsupported,
    fabric_refusals,
    find_uses,
)
from lab.topology.hosts import Host
from lab.topology.topology import builtin, builtin_names, parse_topology
from lab.verify.simulation.topology.model import left_out
from tests.rigs.manual import fabric_reference
from tests.support.fabric_settings import EXAMPLES, cells, document

ROOT = Path(__file__).parents[3]


def example(setting):
    return parse_topology(yaml.safe_dump(document("lab", **EXAMPLES[setting])))


def keys(setting):
    return [use.key for use in find_uses(example(setting)) if SETTINGS[setting].covers(use)]


def test_every_setting_that_is_refused_somewhere_has_an_example():
    refused = {
        name
        for name, setting in SETTINGS.items()
        if any(isinstance(cell, Unsupported) for cell in setting.cells.values())
    }

    assert refused == EXAMPLES.keys()


@pytest.mark.parametrize(("setting", "fabric"), cells(Unsupported))
async def test_refusal_names_the_key_and_another_fabric_and_creates_nothing(
    setting, fabric, tmp_path
):
    topology = example(setting)
    key = keys(setting)[0]

    with pytest.raises(NotEmulated) as refusal:
        await start_lab(topology, Home(tmp_path / "home"), FABRICS[fabric]())

    problem, _, others = str(refusal.value).partition("--fabric ")
    assert problem.startswith(f"{key}: ")
    for other in filter(None, others.split(" or ")):
        assert list(fabric_refusals(topology, other)) == []
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(("setting", "fabric"), cells(Applied, ways=WAYS))
def test_applied_setting_is_found_and_accepted(setting, fabric):
    topology = example(setting)

    assert keys(setting)
    assert list(fabric_refusals(topology, fabric)) == []


@pytest.mark.parametrize(("setting", "way"), cells(Unsupported, ways=[HOSTS]))
def test_hosts_get_no_folders_for_a_setting_that_they_would_ignore(setting, way, tmp_path):
    hosts = {"alpha": Host(addresses=["10.0.1.11"], runs=["n1"])}
    topology = example(setting).model_copy(update={"hosts": hosts})

    with pytest.raises(NotEmulated) as refusal:
        write_folders(topology, tmp_path, ExistingEtcd())

    refusals = list(fabric_refusals(topology, way))
    assert str(refusal.value) in refusals
    assert SETTINGS[setting].refusal(keys(setting)[0], way) in refusals
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    "setting", [name for name in EXAMPLES if LEFT_OUT in SETTINGS[name].cells.values()]
)
def test_simulation_lists_what_it_leaves_out(setting):
    assert left_out(example(setting))


@pytest.mark.parametrize("console", [False, True])
@pytest.mark.parametrize("setting", EXAMPLES)
def test_compose_file_has_the_setting_or_is_refused(setting, console):
    if isinstance(SETTINGS[setting].cells[COMPOSE if console else PLAIN_COMPOSE], Unsupported):
        with pytest.raises(NotEmulated):
            compose_text(example(setting), "lab.yaml", console)
        return
    services = yaml.safe_load(compose_text(example(setting), "lab.yaml", console))["services"]

    if console:
        carried = services["lab_folder"]["environment"]["HVLAB_TOPOLOGY"]
        carried = carried.replace("${HVLAB_LAN_PREFIX:-10.0.1}", "10.0.1")
    elif setting == "address":
        assert services["n1"]["networks"]["lan"]["ipv4_address"] == "10.0.1.77"
        return
    else:
        carried = services["n1"]["environment"]["HVLAB_LINKS"]
    assert parse_topology(carried) == example(setting)


def test_table_has_every_fabric():
    assert set(FABRICS) == set(FABRIC_NAMES)


@pytest.mark.parametrize("fabric", FABRIC_NAMES)
@pytest.mark.parametrize("name", builtin_names())
def test_builtin_topology_runs_on_every_fabric(name, fabric):
    assert list(fabric_refusals(builtin(name), fabric)) == []


def test_manual_has_the_table():
    page = (ROOT / "docs/concepts/networks.md").read_text()

    assert f"\n{fabric_reference.render()}\n" in page, "run make docs"
