"""Imports inside `windows` point down, and the rest of hvlab names it only to start it."""

import re

from protocol.io.packages import PACKAGES
from tests.support.imports import ROOT, import_graph

# Lowest first. A module may import its own layer and those before it.
LAYERS = ("pwsh", "winrm", "importing", "whatif", "rehearsal", "doctor", "commands")


def layer(module):
    name = module.split(".")[1]
    assert name in LAYERS, f"{module} is in no layer: add its folder to LAYERS"
    return LAYERS.index(name)


def test_no_module_imports_a_higher_layer():
    upward = {
        (module, name)
        for module, imported in import_graph("windows").items()
        for name in imported
        if name.startswith("windows.") and layer(name) > layer(module)
    }

    assert upward == set()


def test_only_entry_points_import_or_start_the_windows_tools():
    module_name = re.compile(rf"(?<![\w.])windows\.({'|'.join(LAYERS)})\b(?!`)")

    naming = {
        str(path.relative_to(ROOT))
        for package in set(PACKAGES) - {"windows"}
        for path in (ROOT / package).rglob("*.py")
        if module_name.search(path.read_text())
    }

    assert naming == {
        "lab/commands/program.py",  # loads a command's module when it is asked for
        "lab/doctor.py",
        # These only name a program to run in another process.
        "lab/containers/machine_image.py",
        "lab/deploy/winrm.py",
        "lab/process/preloading.py",
        "protocol/io/fork_server.py",
    }
