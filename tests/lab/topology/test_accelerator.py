"""The accelerator comes from the topology, or else from the environment."""

import pytest

from lab.common.errors import LabError, TopologyError
from lab.containers.complete_file import compose_text
from lab.deploy.launch import Programs
from lab.net.fabric.layout import Ports
from lab.net.loopback.fabric import lay_out
from lab.topology.changes import Kind, compare, settings_of
from lab.topology.topology import dump_topology, parse_topology

LAB = "name: lab\nnetworks: {lan: {subnet: 10.0.1.0/24}}\nnodes: {node1: {}}\n"


@pytest.mark.parametrize(
    ("line", "variable", "uses_kvm"),
    [
        ("", "", False),
        ("", "tcg", False),
        ("", " KVM ", True),
        ("accelerator: kvm", "tcg", True),
        ("accelerator: tcg", "kvm", False),
    ],
)
def test_topology_comes_before_the_environment(tmp_path, line, variable, uses_kvm):
    chosen = parse_topology(LAB + line).with_accelerator_of({"HVLAB_ACCELERATOR": variable})
    stored = parse_topology(dump_topology(chosen))

    argv = Programs().agent_argv(stored, lay_out(stored, 42, Ports()), "node1", tmp_path, [])

    assert ("--accelerator kvm" in " ".join(argv)) == uses_kvm


def test_unknown_accelerator_is_refused():
    with pytest.raises(TopologyError, match="HVLAB_ACCELERATOR is 'hvf'"):
        parse_topology(LAB).with_accelerator_of({"HVLAB_ACCELERATOR": "hvf"})
    with pytest.raises(TopologyError, match="kvm"):
        parse_topology(LAB + "accelerator: hvf")


def test_change_needs_a_start_and_naming_the_default_is_none():
    def changes(line):
        return compare(settings_of(parse_topology(LAB)), settings_of(parse_topology(LAB + line)))

    assert [change.kind for change in changes("accelerator: kvm")] == [Kind.START]
    assert changes("accelerator: tcg") == []


def test_containers_refuse_kvm():
    with pytest.raises(LabError, match="KVM"):
        compose_text(parse_topology(LAB + "accelerator: kvm"), "lab.yaml")
