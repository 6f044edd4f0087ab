"""Imports inside `lab` point from higher layers to lower ones."""

from tests.support.imports import import_graph

# Folders and top-level modules, lowest first. Each may import itself and those before it.
LAYERS = (
    *(
        "errors",
        "polling",
        "process",
        "oci",
        "home",
        "topologies",
        "incidents",
        "topology",
        "report",
        "net",
    ),
    *("deploy", "hosts", "winrm", "cluster", "faults"),
    *("checker", "simulation", "recording", "scenarios", "whatif", "rehearsal", "chaos"),
    *(
        "experiment",
        "console_host",
        "demo",
        "completion",
        "bench",
        "selftest",
        "commands",
        "__main__",
        "start",
    ),
    *("command_reference", "settings_reference"),
    *("diagrams", "relay", "vmswitch", "exploration", "chaos_storage"),
)
# One of the two ways to launch a lab. It is not inside `deploy/`, because compose files name its
# modules.
PART_OF = {"containers": "deploy"}
COMPOSE_MAIN = "lab.containers.__main__"
FOLDER_SERVICE = "lab.containers.folder_service"
SELFTEST_ENTRY_POINTS = {
    "lab.commands.verify.simulations",
    "lab.exploration",
}


def layer(module):
    name = "__main__" if module in (COMPOSE_MAIN, FOLDER_SERVICE) else module.split(".")[1]
    name = PART_OF.get(name, name)
    assert name in LAYERS, f"{module} is in no layer: add {name!r} to LAYERS"
    return LAYERS.index(name)


def test_no_module_imports_a_higher_layer():
    upward = {
        (module, name)
        for module, imported in import_graph("lab").items()
        for name in imported
        if module != "lab" and name.startswith("lab.") and layer(name) > layer(module)
    }

    assert upward == set()


def test_only_entry_points_import_the_self_tests():
    importers = {
        module
        for module, imported in import_graph("lab").items()
        for name in imported
        if name.startswith("lab.verify.selftest") and not module.startswith("lab.verify.selftest")
    }

    assert importers == SELFTEST_ENTRY_POINTS
