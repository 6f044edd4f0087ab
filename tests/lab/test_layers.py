"""Imports inside `lab` point from higher layers to lower ones."""

from collections import defaultdict
from graphlib import TopologicalSorter

from tests.support.imports import ROOT, import_graph

# Lowest first. A module may import its own layer and those before it. Its longest prefix counts.
LAYERS = (
    *("common", "process", "oci", "topologies", "incidents", "topology", "report", "net"),
    *("deploy", "hosts", "faults", "cache", "containers", "console_host"),
    *("verify.checker", "verify.simulation", "verify.recording", "verify.scenarios", "verify"),
    *("bench.experiment", "bench", "commands"),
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


def folders(module):
    parts = module.split(".")
    return parts if ROOT.joinpath(*parts).is_dir() else parts[:-1]


def test_no_layer_hides_a_circle_of_its_folders():
    """A folder's `io` counts apart, because it may use what is built on the folder's pure code."""

    def part(path, depth):
        return ".".join(path[: depth + 1]) + (".io" if "io" in path[depth + 1 :] else "")

    graph = defaultdict(set)
    for module, imported in import_graph("lab").items():
        for name in imported:
            ours, theirs = folders(module), folders(name)
            are_same = [one == other for one, other in zip(ours, theirs, strict=False)]
            if False in are_same and (depth := are_same.index(False)) > 1:
                graph[part(ours, depth)].add(part(theirs, depth))

    assert graph["lab.net.netns"]
    TopologicalSorter(graph).prepare()  # raises CycleError, which names the folders
