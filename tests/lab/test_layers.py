"""Imports inside `lab` point from higher layers to lower ones."""

from tests.support.imports import import_graph

# Folders and top-level modules, lowest first. Each may import itself and those before it.
LAYERS = (
    *("errors", "polling", "process", "home", "topologies", "topology", "report", "net"),
    *("deploy", "hosts", "winrm", "cluster", "containers", "faults", "doctor", "verify", "bench"),
    *("console", "demo", "completion", "commands", "__main__", "start"),
    *("command_reference", "diagrams", "relay", "vmswitch", "exploration", "chaos_storage"),
)

# (importer, imported): the imports that may point upward.
EXCEPTIONS = {
    ("lab.commands.batch", "lab.__main__"),
    ("lab.commands.completion", "lab.__main__"),
    ("lab.completion.names", "lab.commands.labs"),
    ("lab.containers.compose_file", "lab.faults.clock_control"),
    ("lab.containers.launch", "lab.faults.clock_control"),
    ("lab.containers.process_ops", "lab.faults.process_ops"),
    ("lab.demo.steps", "lab.commands.labs"),
    ("lab.deploy.launch", "lab.faults.clock_control"),
    ("lab.deploy.resume", "lab.faults.witness_folders"),
    ("lab.deploy.supervisor", "lab.console.record"),
    ("lab.deploy.supervisor", "lab.containers.launch"),
    ("lab.deploy.supervisor", "lab.faults.clock_control"),
    ("lab.net.fabric.registry", "lab.containers.fabric"),
    ("lab.net.netns.fabric", "lab.deploy.relay"),
    ("lab.net.netns.rewiring", "lab.deploy.relay"),
    ("lab.net.netns.rewiring", "lab.deploy.supervisor"),
    ("lab.net.wires.faults", "lab.containers.faults"),
    ("lab.process.reaper", "lab.deploy.supervisor"),
    ("lab.process.reaper", "lab.home"),
    ("lab.process.reaper", "lab.net.fabric.registry"),
    ("lab.process.spawn", "lab.net.netns.namespaces"),
    ("lab.topology.topology", "lab.faults.clock_control"),
    ("lab.topology.values", "lab.faults.clock_control"),
}


def layer(module):
    name = module.split(".")[1]
    assert name in LAYERS, f"{module} is in no layer: add {name!r} to LAYERS"
    return LAYERS.index(name)


def test_only_the_listed_exceptions_import_a_higher_layer():
    upward = {
        (module, name)
        for module, imported in import_graph("lab").items()
        for name in imported
        if module != "lab" and name.startswith("lab.") and layer(name) > layer(module)
    }

    assert upward == EXCEPTIONS
