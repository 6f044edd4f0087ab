"""The subjects of the agent form layers: each imports only from the layers below it."""

import ast
from pathlib import Path

import pytest

AGENT = Path(__file__).parents[2] / "agent"

# Lowest first. A module belongs to the longest entry that is a prefix of its name.
LAYERS = (
    "io.clock",
    "io.log",
    "policies",
    "config",
    "network",
    "guests",
    "memory",
    "storage",
    "membership",
    "witness",
    "validation",
    "vm",
    "migration",
    "forecast",
    "core",
    "io",
    "__main__",
)
# These collect the events and actions of all subjects, and all subjects use them.
UNIONS = ("events", "actions")


def layer_of(name):
    matches = [layer for layer in (*LAYERS, *UNIONS) if f"{name}.".startswith(f"{layer}.")]
    assert matches, f"agent.{name} is in no layer: add its subject to LAYERS"
    return max(matches, key=len)


def imported_names(source):
    """Every name imported from the agent, also inside functions and under TYPE_CHECKING."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom):
            assert not node.level, "use absolute imports"
            names = [f"{node.module}.{alias.name}" for alias in node.names]
        elif isinstance(node, ast.Import):
            names = [alias.name for alias in node.names]
        else:
            continue
        yield from (name.removeprefix("agent.") for name in names if name.startswith("agent."))


def upward_imports(module, source):
    own = layer_of(module)
    if own in UNIONS:
        return []
    higher = LAYERS[LAYERS.index(own) + 1 :]
    return [name for name in imported_names(source) if layer_of(name) in higher]


def test_no_module_imports_from_a_higher_layer():
    sources = {
        ".".join(path.relative_to(AGENT).with_suffix("").parts): path.read_text()
        for path in AGENT.rglob("*.py")
        if path != AGENT / "__init__.py"
    }
    assert "core" in sources

    violations = [
        f"agent.{module} imports agent.{name}"
        for module, source in sorted(sources.items())
        for name in upward_imports(module, source)
    ]

    assert violations == []


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("from agent.vm.registry import VmRegistry", ["vm.registry.VmRegistry"]),
        ("from agent import core", ["core"]),
        ("def f():\n    import agent.io.driver", ["io.driver"]),
        ("from agent.io import clock\nfrom agent import events, memory, storage", []),
    ],
)
def test_only_upward_imports_are_reported(source, expected):
    assert upward_imports("storage.machine", source) == expected
