"""Imports inside `lab` point from higher layers to lower ones."""

from tests.support.imports import import_graph

# Lowest first. A module may import its own layer and those before it. Its longest prefix counts.
LAYERS = (
    *("common", "process", "oci", "topologies", "incidents", "topology", "report", "net"),
    *("deploy", "hosts", "winrm", "faults", "containers", "console_host"),
    *("verify.checker", "verify.simulation", "verify.recording", "verify.scenarios", "verify"),
    *("windows.whatif", "windows", "bench.experiment", "bench", "verify.selftest"),
    *("commands", "manual"),
)


def layer(module):
    name = module.removeprefix("lab.")
    prefixes = [prefix for prefix in LAYERS if f"{name}.".startswith(f"{prefix}.")]
    assert prefixes or "." not in name, f"{module} is in no layer: add its folder to LAYERS"
    return LAYERS.index(max(prefixes, key=len)) if prefixes else len(LAYERS)  # an entry point


def test_no_module_imports_a_higher_layer():
    upward = {
        (module, name)
        for module, imported in import_graph("lab").items()
        for name in imported
        if name.startswith("lab.") and layer(name) > layer(module)
    }

    assert upward == set()


def test_only_entry_points_import_the_self_tests():
    importers = {
        module
        for module, imported in import_graph("lab").items()
        for name in imported
        if name.startswith("lab.verify.selftest") and not module.startswith("lab.verify.selftest")
    }

    assert importers == {"lab.commands.verify.simulations"}
