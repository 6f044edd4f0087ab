"""Imports inside `coordinator` point from higher layers to lower ones."""

import ast
from importlib.util import resolve_name
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

# Folders and top-level modules, lowest first. Each may import itself and those before it.
# The `io` folders of all subjects count as the layer "io".
LAYERS = (
    "access",
    "config",
    "requests",
    "unemulated",
    "store",
    "events",
    "actions",
    "eventlog",
    "connectivity",
    "txn",
    "preconditions",
    "hot_plug",
    "networks",
    "drives",
    "storage",
    "properties",
    "history",
    "quorum",
    "groups",
    "vms",
    "jobs",
    "resources",
    "membership",
    "migration",
    "leadership",
    "status",
    "validation",
    "why",
    "error_numbers",
    "multicluster",
    "dispatch",
    "responder",
    "registration",
    "follower_core",
    "core",
    "io",
    "__main__",
)

# (importer, imported): why the import may point upward.
EXCEPTIONS = {
    ("coordinator.storage.disks.reconciler", "coordinator.vms.reconciler"): (
        "The disk reconciler calls the VM reconciler to start or fail a VM when its disk changes"
        " state. It belongs with the disk modules that it drives, and VMs depend on those."
    ),
}


def layer(module):
    parts = module.split(".")[1:]
    name = "io" if "io" in parts else parts[0]
    assert name in LAYERS, f"{module} is in no layer: add {name!r} to LAYERS"
    return LAYERS.index(name)


def upward_imports(module, source):
    """Return (importer, imported) pairs, including imports in functions and for type checking."""
    own, imported = layer(module), set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            imported.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), module.rpartition(".")[0])
            is_package = ROOT.joinpath(*base.split(".")).is_dir()
            imported.update(f"{base}.{alias.name}" if is_package else base for alias in node.names)
    return {
        (module, name) for name in imported if name.startswith("coordinator.") and layer(name) > own
    }


def test_only_the_listed_exceptions_import_a_higher_layer():
    violations = set()
    for path in (ROOT / "coordinator").rglob("*.py"):
        module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
        if module != "coordinator.__init__":
            violations |= upward_imports(module, path.read_text())

    assert violations == set(EXCEPTIONS)


@pytest.mark.parametrize(
    "source",
    [
        "import coordinator.core",
        "from coordinator import core",
        "from coordinator.core import CoordinatorCore",
        "from .. import core",
        "def later():\n    from coordinator import core",
    ],
)
def test_upward_import_is_detected(source):
    module = "coordinator.store.rows"

    assert upward_imports(module, source) == {(module, "coordinator.core")}
