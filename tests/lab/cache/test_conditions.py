"""Each thing that a kept lab depends on makes it stale, and is named."""

import dataclasses
import shutil
from types import SimpleNamespace

import pytest

from lab.cache import conditions
from lab.cache.conditions import Conditions, SetUp
from lab.topology.topology import find_topology

TOPOLOGY = """
name: app
accelerator: kvm
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {memory: 1GiB}}
vms: {vm1: {memory: 128MiB, guest: linux, kernel: vmlinuz}}
"""


@dataclasses.dataclass
class Project:
    folder: object
    code: str = "code"
    key: str = "key"
    fabric: str = "loopback"

    def write(self, name, text):
        (self.folder / name).write_text(text)

    def conditions(self):
        files = [str(self.folder / "app.tar")]
        set_up = SetUp(name="s", folder=str(self.folder), code=self.code, files=files, key=self.key)
        return Conditions(set_up, find_topology(str(self.folder / "lab.yaml")), self.fabric)

    def stored(self, *, has_linux=True):
        return self.conditions().of_new_entry(["seed.sql", "conf"], has_linux=has_linux)


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """The programs and the files of this machine that a lab depends on."""
    machine = SimpleNamespace(image=SimpleNamespace(digest="image"), qemu=tmp_path / "qemu")
    machine.cpu_info = tmp_path / "cpuinfo"
    machine.qemu.write_text("#!/bin/sh\necho QEMU emulator version 7.2\n")
    machine.qemu.chmod(0o700)
    machine.cpu_info.write_text("flags: sse2\ncpu MHz: 2000\n")
    monkeypatch.setattr(conditions, "require_image", lambda: machine.image)
    monkeypatch.setattr(conditions, "find_qemu", lambda: machine.qemu)
    monkeypatch.setattr(conditions, "CPU_INFO", machine.cpu_info)
    return machine


@pytest.fixture
def project(tmp_path, machine):
    project = Project(tmp_path / "project")
    (project.folder / "conf").mkdir(parents=True)
    project.write("lab.yaml", TOPOLOGY)
    for name in ("app.tar", "seed.sql", "vmlinuz", "conf/a"):
        project.write(name, name)
    return project


@pytest.mark.parametrize(
    ("file", "text", "changed"),
    [
        ("lab.yaml", TOPOLOGY.replace("1GiB", "2GiB"), "the topology"),
        ("lab.yaml", TOPOLOGY.replace("name: app", "name: other  # a comment"), None),
        ("vmlinuz", "edited", "the topology"),
        ("app.tar", "edited", "a file that the set-up's code names"),
        ("seed.sql", "edited", "the file seed.sql"),
        ("seed.sql", "seed.sql", None),
        ("conf/b", "new", "the file conf"),
        ("test_app.py", "edited", None),
    ],
)
def test_content_of_a_file(project, file, text, changed):
    stored = project.stored()

    project.write(file, text)

    assert project.conditions().find_changed(stored) == changed


@pytest.mark.parametrize(
    ("field", "changed"),
    [("code", "the set-up's code"), ("key", "the cache_key"), ("fabric", "the fabric")],
)
def test_argument_of_the_lab(project, field, changed):
    stored = project.stored()

    setattr(project, field, "other")

    assert project.conditions().find_changed(stored) == changed


@pytest.mark.parametrize("has_linux", [True, False])
@pytest.mark.parametrize("changed", [conditions.GUEST_IMAGE, conditions.QEMU, conditions.PROCESSOR])
def test_machine_matters_to_linux_guests(project, machine, changed, has_linux):
    stored = project.stored(has_linux=has_linux)

    if changed == conditions.GUEST_IMAGE:
        machine.image.digest = "rebuilt"
    elif changed == conditions.QEMU:
        machine.qemu.write_text(machine.qemu.read_text().replace("7.2", "10.0"))
    else:
        machine.cpu_info.write_text("flags: sse2 avx\n")

    assert project.conditions().find_changed(stored) == (changed if has_linux else None)


def test_release(project, monkeypatch):
    stored = project.stored()

    monkeypatch.setattr(conditions, "VERSION", "99.0.0")

    assert project.conditions().find_changed(stored) == "hvlab's release"


def test_missing_file_is_never_unchanged(project):
    (project.folder / "seed.sql").unlink()

    assert project.conditions().find_changed(project.stored()) == "the file seed.sql"


def test_other_checkout_has_the_same_conditions(project, tmp_path):
    other = Project(shutil.copytree(project.folder, tmp_path / "elsewhere"))

    assert other.stored() == project.stored()
