"""Source files do not import each other in a cycle. Imports inside functions count too."""

from graphlib import CycleError, TopologicalSorter

import pytest

from protocol.io.packages import PACKAGES
from tests.support.imports import import_graph, imported_modules

# Modules with a class whose parts refer back to it. They may import it for annotations only.
OWNERS = {
    "agent.storage.iscsi.io.targets",
    "console.frame.page",
    "lab.net.relay.io.vm_ports",
    "lab.net.vmswitch.io.network",
    "lab.topology.topology",
    "lab.verify.simulation.agent",
    "lab.verify.simulation.cluster",
    "lab.verify.simulation.node",
    "lab.verify.simulation.storage.disks",
    "lab.verify.simulation.storage.volume_clients",
    "san.io.target",
}


def find_cycle(graph):
    edges = {
        module: [name for name, for_types in imported.items() if not (for_types and name in OWNERS)]
        for module, imported in graph.items()
    }
    try:
        TopologicalSorter(edges).prepare()
    except CycleError as error:
        return error.args[1][::-1]
    return []


def test_source_files_have_no_import_cycle():
    assert find_cycle(import_graph(*PACKAGES)) == []


@pytest.mark.parametrize(
    ("module", "source", "is_cycle"),
    [
        ("san.core", "from san import core", True),
        ("san.core", "def later():\n    from .core import Core", True),
        ("san.core", "if TYPE_CHECKING:\n    import san.core", True),
        ("san.io.target", "import san.io.target", True),
        ("san.io.target", "if TYPE_CHECKING:\n    import san.io.target", False),
    ],
)
def test_import_back_is_a_cycle_unless_it_annotates_an_owner(module, source, is_cycle):
    graph = {module: {"san.units": False}, "san.units": imported_modules(source, "san")}

    assert bool(find_cycle(graph)) == is_cycle
