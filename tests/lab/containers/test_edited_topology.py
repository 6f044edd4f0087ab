"""An edit of the topology file reaches the Compose lab through the image's build."""

import re
import shutil

import pytest
import yaml

from lab.common.errors import LabError
from lab.console_host.extensions import not_applied_banners
from lab.containers.complete_file import compose_text
from lab.containers.edited_topology import hold_back, store_in_image, topology_to_start
from lab.deploy.applied import not_applied, replace_topology
from lab.topology.topology import load_topology
from protocol.io.packages import ROOT

SLOWER = ("10.0.2.0/24, rate: 1Gbit/s", "10.0.2.0/24, rate: 100Mbit/s")


class Checkout:
    def __init__(self, folder):
        self.folder = folder
        self.file = shutil.copytree(ROOT / "compose", folder / "compose") / "topology.yaml"
        self.image = folder / "image"
        self.warnings = []
        self.generate()

    def generate(self):
        text = compose_text(load_topology(self.file), str(self.file), build_context="..")
        with_defaults = re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", text)
        self.service = yaml.safe_load(with_defaults)["services"]["lab_folder"]

    def edit(self, old, new):
        assert old in self.file.read_text()
        self.file.write_text(self.file.read_text().replace(old, new))

    def build(self):
        store_in_image(self.service["build"]["args"], self.file.parent, self.image)
        return {path: path.read_text() for path in self.image.iterdir()}

    def start(self, **variables):
        environ = self.service["environment"] | variables
        return topology_to_start(environ, self.image, self.folder, self.warnings.append)


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)


@pytest.mark.parametrize("edit", [SLOWER, ("vms:", "vms:\n  new: {memory: 8MiB}")])
def test_edit_changes_the_image_and_is_started(checkout, edit):
    before = checkout.build()
    checkout.edit(*edit)

    assert checkout.build() != before
    assert checkout.start() == load_topology(checkout.file)
    assert checkout.warnings == []


def test_comment_does_not_change_the_image(checkout):
    before = checkout.build()
    checkout.edit("vms:", "vms:  # mine")

    assert checkout.build() == before


def test_variables_move_the_subnets(checkout):
    checkout.build()

    topology = checkout.start(HVLAB_MIGRATION_PREFIX="10.7.7")

    assert str(topology.networks["migration"].subnet) == "10.7.7.0/24"


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("coordinator:", "  node5:\ncoordinator:", r"(?s)new: node5.*--output compose\.yaml"),
        ("  node4:", "  # node4:", "drain node4 and use hvlab node evict"),
        ("10.0.2.0", "10.0.9.0", "changed: .*network migration"),
        ("memory: 128MiB", "memory: much", "topology.yaml.*much"),
    ],
)
def test_build_refuses_what_the_containers_cannot_run(checkout, old, new, message):
    checkout.edit(old, new)

    with pytest.raises(LabError, match=message):
        checkout.build()


def test_image_of_another_build_undoes_no_edit(checkout):
    checkout.edit(*SLOWER)
    checkout.build()
    edited = checkout.start()
    shutil.rmtree(checkout.image)

    assert checkout.start() == edited
    assert "topology.yaml was not read" in checkout.warnings[0]


@pytest.mark.parametrize(
    "edit", [("name: containers", "name: other"), ("size: 1GiB", "size: 2GiB")]
)
def test_existing_lab_starts_without_the_changes_that_it_cannot_follow(checkout, edit):
    replace_topology(checkout.folder, load_topology(checkout.file))
    checkout.edit(*SLOWER)
    possible = load_topology(checkout.file)
    checkout.edit(*edit)

    topology = hold_back(load_topology(checkout.file), checkout.folder)

    assert topology == possible
    (problem,) = not_applied(checkout.folder)
    assert edit[1].split()[-1] in problem


def test_refused_personality_keeps_the_threshold(checkout):
    stored = load_topology(checkout.file)
    replace_topology(checkout.folder, stored)
    checkout.edit("vms:", "personality: 2022\nvms:")

    assert hold_back(load_topology(checkout.file), checkout.folder) == stored


def test_change_is_held_back_and_shown_until_a_command_has_made_it(checkout):
    stored = load_topology(checkout.file)
    replace_topology(checkout.folder, stored)
    checkout.edit("quorum: {", "quorum: {mode: DiskOnly, ")
    wanted = load_topology(checkout.file)

    assert hold_back(wanted, checkout.folder, {("quorum", "mode"): "run this"}) == stored
    (banner,) = not_applied_banners(checkout.folder)
    assert banner.text.endswith("run this")
    assert hold_back(wanted, checkout.folder, {("quorum", "mode"): None}) == wanted
    assert not not_applied_banners(checkout.folder)


def test_relative_paths_stay_those_of_the_host(checkout):
    (checkout.folder / "policy.py").touch()
    checkout.edit("vms:", "policies: [../policy.py]\nvms:")
    checkout.generate()
    checkout.edit(*SLOWER)
    checkout.build()

    assert checkout.start() == load_topology(checkout.file)
